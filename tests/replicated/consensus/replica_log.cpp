// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/running.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

using namespace test;
using namespace test::known_cases;

// -- the log

TEST_CASE("replica: an entry is chosen when a quorum has it on disk, the leader's among them (B11, "
          "B12, B13, B14)",
          "[replicated][core]")
{
    running g(5);
    auto const leader = g.leader();
    auto const before = g.chosen();
    unsigned acceptances = 0;
    g.on_message = [&](member_id to, detail::message const& m) {
        return m.kind != detail::message_kind::accepted || to != leader || m.length <= before ||
               acceptances++ < 1;
    };
    g.execute(leader);
    g.run_for(timeout / 2);
    CHECK(g.chosen() == before); // Two of five.
    g.on_message = nullptr;
    CHECK(g.run(2 * timeout, [&] { return g.settled() && g.chosen() == before + 1; }));
}

TEST_CASE("replica: what an earlier ballot left behind counts only when the present one has "
          "brought it to a quorum (B20, B21)",
          "[replicated][core]")
{
    running g(5);
    auto const old = g.leader();
    auto const before = g.chosen();
    // Its next entry reaches one other member, and no acceptance comes back.
    auto const witness = g.follower();
    g.on_message = [&](member_id to, detail::message const& m) {
        return !(m.from == old && m.kind == detail::message_kind::accept && to != witness) &&
               m.kind != detail::message_kind::accepted;
    };
    g.execute(old);
    g.run_for(5ms);
    CHECK(g.core(witness).log().length() == before + 1);
    g.crash(old);
    g.crash(g.follower(1) == witness ? g.follower(2) : g.follower(1));

    // The witness is one of the three that are needed, so whoever leads finds the entry and chooses it anew, at its own ballot.
    g.on_message = nullptr;
    CHECK(g.works(witness));
    CHECK(g.chosen() == before + 2);
    CHECK(g.core(witness).log().proposed(before + 1).member == old);
    CHECK(g.core(witness).log().accepted().member != old);
}

TEST_CASE("replica: entries that nobody else got are replaced (B21, B24)", "[replicated][core]")
{
    running g(3);
    auto const old = g.leader();
    g.isolate(old);
    g.execute(old);
    g.run_for(5ms);
    auto const other = g.follower();
    CHECK(g.works(other));
    g.heal();
    CHECK(g.run(10 * timeout,
                [&] { return g.settled() && g.value() == 5; })); // The command was given again.
    CHECK(g.core(old).log().proposed(g.core(old).log().length()).member != old);
}

TEST_CASE("replica: storage that is slow does not mix up ballots (B32, B33)", "[replicated][core]")
{
    // A write of one ballot's entries is under way while the next ballot replaces them.
    auto o = of(3);
    running g(o);
    auto const old = g.leader(), slow = g.follower(0), next = g.follower(1);
    g.options().disk_min = 40ms;
    g.on_message = [&](member_id to, detail::message const& m) {
        return !(m.from == old && to == next);
    };
    g.execute(old);
    g.run_for(5ms);
    CHECK(g.core(slow).log().length() > g.chosen());
    g.isolate(old);
    g.on_message = nullptr;
    CHECK(g.works(next));
    g.heal();
    CHECK(g.run(2s, [&] { return g.settled(); }));
}

TEST_CASE("replica: messages to a follower that does not answer are bounded (B30)",
          "[replicated][core]")
{
    auto o = of(3);
    o.core.messages_under_way = 4;
    o.core.message_bytes = 1;
    running g(o);
    auto const leader = g.leader(), deaf = g.follower();
    g.cut(deaf, leader);
    unsigned sent = 0;
    g.on_message = [&](member_id to, detail::message const& m) {
        sent += to == deaf && m.kind == detail::message_kind::accept && !m.entries.empty();
        return true;
    };
    for (int i = 0; i != 50; ++i)
        g.execute(leader);
    g.run_for(3 * timeout / 4);
    CHECK(g.value() == 53);
    CHECK(sent <= 4);
    CHECK(sent >= 3);
    g.heal();
    CHECK(g.run(20 * timeout, [&] { return g.settled(); }));
}

TEST_CASE("replica: commands that cannot be taken are refused, and those that were not sent can be "
          "taken back (B31)",
          "[replicated][core]")
{
    auto o = of(3);
    o.core.command_bytes_max = 100;
    o.core.bytes_waiting_max = 150;
    o.core.bytes_under_way = 10;
    running g(o);
    auto const id = g.follower();
    g.isolate(id);
    g.run_for(2 * timeout);
    error_code ec;
    std::vector<std::byte> const large(101), fits(100), small(10);
    CHECK(g.core(id).execute(large, ec) == 0);
    CHECK(ec == errc::too_large);
    auto const first = g.core(id).execute(fits, ec);
    CHECK(!ec);
    CHECK(g.core(id).execute(fits, ec) == 0);
    CHECK(ec == errc::overloaded);
    CHECK(g.core(id).withdraw(first)); // Nobody leads here, so it never left.
    CHECK_FALSE(g.core(id).withdraw(first));

    // One larger than what may be under way goes alone.
    std::vector<std::byte> const one(20);
    auto const sent = g.core(g.leader()).execute(one, ec);
    auto const waits = g.core(g.leader()).execute(one, ec);
    disk_requests unwritten;
    g.core(g.leader()).step(g.clock(g.at(g.leader())), unwritten);
    CHECK_FALSE(g.core(g.leader()).withdraw(sent));
    CHECK(g.core(g.leader()).withdraw(waits));
}

TEST_CASE("replica: leadership is handed over (B29)", "[replicated][core]")
{
    running g(3);
    auto const old = g.leader(), heir = g.follower();
    auto const hand = [&](member_id to) { return g.core(old).hand_over(to, g.clock(g.at(old))); };
    CHECK_FALSE(hand(old));
    CHECK_FALSE(hand(77));
    SECTION("to one that has everything: without an election timeout")
    {
        CHECK(hand(heir));
        g.wake(g.at(old));
        g.run(timeout / 2, [&] { return g.leader() == heir; });
        CHECK(g.leader() == heir);
        CHECK(g.works(old));
    }
    SECTION("to one that lags: it gets the rest first, and commands wait")
    {
        g.isolate(heir);
        for (int i = 0; i != 5; ++i)
            CHECK(g.works(old));
        g.heal();
        CHECK(hand(heir));
        g.execute(old);
        g.run(timeout, [&] { return g.leader() == heir; });
        CHECK(g.leader() == heir);
        CHECK(g.run(timeout, [&] { return g.value() == 9; }));
    }
    SECTION("to one that does not answer: the leader goes on after an election timeout")
    {
        g.crash(heir);
        CHECK(g.works(old));
        CHECK(hand(heir));
        CHECK(g.gap(old) >= timeout / 2);
        CHECK(g.leader() == old);
        CHECK_FALSE(hand(heir)); // Now it is known to be away, and nobody waits for it.
        CHECK(g.gap(old) < timeout / 5);
    }
    SECTION("to one whose disk stands still: asking again and again holds nobody up")
    {
        g.on_message = [&](member_id, detail::message const& m) {
            return m.kind != detail::message_kind::accepted || m.from != heir;
        };
        REQUIRE(g.works(old));
        nanoseconds longest{0};
        for (int i = 0; i != 100; ++i) {
            hand(heir);
            longest = std::max(longest, g.gap(old));
            g.run_for(timeout / 20);
        }
        CHECK(longest < 3 * timeout / 2);
        CHECK(g.leader() == old);
    }
}

TEST_CASE("replica: after a restart commands are given out in parts (B35)", "[replicated][core]")
{
    auto o = of(1);
    o.snapshot_every = 1'000'000;
    running g(o);
    error_code ec;
    auto& core = g.core(1);
    for (int i = 0; i != 70'000; ++i)
        core.execute(as_bytes("12345678"), ec);
    std::size_t applied = 0;
    for (std::uint64_t change = 2; applied != 70'000; ++change) {
        disk_requests unwritten;
        auto const& todo = core.step(g.clock(g.at(1)), unwritten);
        CHECK(todo.commands.size() <= 65536);
        applied += todo.commands.size();
        core.stored(on_disk(1000));
        REQUIRE(change < 100);
    }
}

namespace {

/// The only member of a group, which the test drives by itself. Its log has `count` more commands of
/// one byte, which are not on disk yet.
struct backlog {
    backlog(std::size_t count, std::size_t bytes_kept)
        : core({.self = 1,
                .members = {{.id = 1}},
                .commands_under_way = count,
                .bytes_kept = bytes_kept},
               7, detail::no_delays)
    {
        core.start(now);
        while (!core.lead().settled(core.log()))
            store_and_step();
        error_code ec;
        for (std::size_t i = 0; i != count; ++i)
            core.execute(as_bytes("x"), ec);
        store_and_step();
        REQUIRE(core.log().length() == count + 1);
    }
    detail::replica_effects const& store_and_step()
    {
        core.stored(on_disk(change));
        return step();
    }
    detail::replica_effects const& step()
    {
        detail::disk_requests ignored;
        auto const& todo = core.step(now, ignored);
        change = std::max(change, todo.change);
        return todo;
    }

    detail::replica_core core;
    time_point now{1s};
    std::uint64_t change = 0;
};

} // namespace

TEST_CASE("replica: a change of members that is committed and not applied blocks the next one",
          "[replicated][core]")
{
    backlog b(66'000, 0); // More than one step applies.
    REQUIRE(b.core.add(2, "", b.now, member_role::observer) == detail::change_outcome::begun);
    b.step();
    b.store_and_step();
    REQUIRE(b.core.log().chosen() == b.core.log().length());
    REQUIRE_FALSE(b.core.members().find(2));
    // A configuration that started from members() would drop member 2.
    CHECK(b.core.add(3, "", b.now, member_role::observer) == detail::change_outcome::under_way);
    b.store_and_step();
    CHECK(b.core.add(3, "", b.now, member_role::observer) == detail::change_outcome::begun);
    b.store_and_step();
    b.store_and_step();
    CHECK(b.core.members().members.size() == 3);
}

// -- compaction

TEST_CASE("replica: bytes_kept counts the memory of entries, and each step frees only some",
          "[replicated][core]")
{
    constexpr std::size_t count = 40'000, limit = 1 << 20;
    backlog b(count, limit);
    b.store_and_step();
    REQUIRE(b.core.point().index == count + 1);
    auto const& log = b.core.log();
    b.core.snapshot_taken(b.core.point());
    CHECK(log.base() > 0);
    CHECK(log.base() < count / 2);
    for (int steps = 1; b.store_and_step().deadline == b.now; ++steps)
        REQUIRE(steps < 10);
    auto const memory = (log.length() - log.base()) * sizeof(detail::log_entry);
    CHECK(memory <= limit);
    CHECK(memory >= limit / 4);
}

TEST_CASE(
    "replica: entries stay for a member that catches up, while it responds and within a limit",
    "[replicated][core]")
{
    bool const has_room = GENERATE(true, false);
    auto o = of(3);
    o.snapshot_every = 20;
    o.core.bytes_kept = 0;
    o.reads_disk = false;
    o.core.bytes_waiting_max = has_room ? 100'000 : 100;
    running g(o);
    auto const leader = g.leader(), late = g.follower();
    g.on_message = [&](member_id to, detail::message const& m) {
        return to != late || m.kind == detail::message_kind::ask ||
               m.kind == detail::message_kind::answer;
    };
    for (int i = 0; i != 100; ++i)
        REQUIRE(g.works(leader));
    g.run_for(timeout);
    auto const& log = g.core(leader).log();
    REQUIRE(log.snapshot() > 80);
    CHECK((log.base() < 40) == has_room);
    g.crash(late);
    g.run_for(2 * timeout);
    CHECK(log.base() == log.snapshot());
}

// -- catching up

TEST_CASE("replica: who lags behind what the others hold gets a snapshot, and the rest as entries "
          "(E1, E3, E4, E5, E6, E9, E11)",
          "[replicated][core]")
{
    auto o = of(3);
    o.snapshot_every = 20;
    o.core.bytes_kept = 0;
    o.core.message_bytes = 200;
    running g(o);
    auto const late = g.follower();
    auto const promised = g.core(late).log().promised();
    SECTION("it was cut off")
    {
        g.isolate(late);
    }
    SECTION("it was down")
    {
        g.crash(late);
    }
    for (int i = 0; i != 100; ++i)
        CHECK(g.works(g.leader()));
    g.run_for(20ms);
    CHECK(g.core(g.leader()).log().base() > 60);
    g.heal();
    g.start(late);
    auto const fetched = g.fetched;
    // While it catches up, commands go on.
    for (int i = 0; i != 30; ++i)
        CHECK(g.works(g.leader()));
    CHECK(g.run(30 * timeout, [&] { return g.settled(); }));
    CHECK(g.fetched > fetched);
    CHECK(g.core(late).log().promised() >= promised);
    CHECK(g.works(late));
}

TEST_CASE("replica: who lags leads only if nobody else can (F10, J2)", "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        running g(5, seed);
        auto const old = g.leader(), late = g.follower();
        g.isolate(late);
        for (int i = 0; i != 20; ++i)
            CHECK(g.works(old));
        g.heal();
        SECTION("others are up to date" + std::to_string(seed))
        {
            g.on_message = [&](member_id to, detail::message const& m) {
                return to != late || m.entries.empty();
            };
            g.run_for(timeout);
            g.crash(old);
            CHECK(g.wait_for_leader() != late);
        }
        SECTION("all others have lost one another" + std::to_string(seed))
        {
            for (auto const& [a, x] : g.nodes())
                for (auto const& [b, y] : g.nodes())
                    if (a < b && a != late && b != late)
                        g.cut_both(a, b);
            CHECK(g.gap(late) < 4 * timeout);
            CHECK(g.leader() == late);
        }
    }
}

// -- disks that lose entries

TEST_CASE("replica: entries that a disk lost come back from the others (F1, F3, F4, F16)",
          "[replicated][core]")
{
    running g(3);
    for (int i = 0; i != 20; ++i)
        CHECK(g.works(1 + static_cast<member_id>(i) % 3));
    REQUIRE(g.run(1s, [&] { return g.settled(); }));
    for (auto const& [id, n] : g.nodes())
        g.crash(id);
    // Each loses others.
    for (auto& [id, n] : g.nodes())
        n.records[3 + 2 * id].clear();
    for (auto const& [id, n] : g.nodes())
        g.start(id);
    CHECK(g.run(20 * timeout, [&] { return g.settled() && g.leader() != 0; }));
    for (auto const& [id, n] : g.nodes())
        CHECK(n.core->log().whole());
    CHECK(g.value() == 23);
    CHECK(g.works(1));
}

TEST_CASE("replica: a hole that the only other voter can fill costs no vote", "[replicated][core]")
{
    // The hole is committed; or not, in a log that is longer than the other one; or not longer.
    int committed = 0, longer = 0, not_longer = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        INFO("seed " << seed);
        random_stream random(seed, "holes");
        auto o = of(3, seed);
        o.core.message_bytes = random.chance(0.5) ? 1 : 1000;
        running g(o);
        auto damaged = g.leader(), intact = g.follower(0);
        g.crash(g.follower(1));
        for (int i = 0; i != 8; ++i) {
            if (i == 6 && random.chance(0.5))
                g.cut(damaged, intact);
            g.execute(damaged);
            g.run_for(random.exponential(1500us));
        }
        g.crash(damaged);
        g.crash(intact);
        g.heal();
        if (random.chance(0.2))
            std::swap(damaged, intact);
        auto& records = g.at(damaged).records;
        records[records.size() - 2 - random.below(3)].clear();
        auto const own = g.kept(damaged), other = g.kept(intact);
        auto hole = own.length(); // The last one.
        while (hole != 0 && own.at(hole).kind() != detail::entry_kind::lost)
            --hole;
        if (hole <= other.chosen() || hole > other.length())
            continue;
        ++(hole <= own.chosen() ? committed : own.length() > other.length() ? longer : not_longer);
        g.start(damaged);
        g.start(intact);
        CHECK(g.works(damaged, 10 * timeout));
    }
    CHECK(committed >= 3);
    CHECK(longer >= 3);
    CHECK(not_longer >= 3);
}

TEST_CASE("replica: an earlier leader's entry fills no hole", "[replicated][core]")
{
    bool const knows_commit = GENERATE(false, true);
    running g(3);
    auto const stale = g.leader();
    g.isolate(stale);
    g.execute(stale);
    g.run_for(20ms);
    g.crash(stale);
    g.heal();
    auto const damaged = g.wait_for_leader(), intact = 6 - stale - damaged;
    g.run_for(timeout);
    auto const record = g.at(damaged).records.size();
    g.cut(intact, damaged, !knows_commit);
    for (int i = 0; i != 2; ++i) {
        g.execute(damaged);
        g.run_for(20ms);
    }
    g.crash(damaged);
    g.crash(intact);
    g.heal();
    g.at(damaged).records.at(record).clear();
    REQUIRE(g.kept(damaged).at(g.kept(stale).length()).kind() == detail::entry_kind::lost);
    REQUIRE(g.kept(damaged).tells_all() == knows_commit);
    g.start(damaged);
    g.start(stale);
    CHECK(g.wait_for_leader(10 * timeout) == 0);
    CHECK_FALSE(g.core(damaged).log().whole());
    g.start(intact);
    CHECK(g.works(damaged));
}

TEST_CASE("replica: an entry that fills a hole stays in memory until it is stored",
          "[replicated][core]")
{
    auto o = of(3);
    o.core.bytes_kept = 0;
    running g(o);
    auto const id = g.follower();
    g.run_for(timeout);
    auto const record = g.at(id).records.size();
    auto const hole = g.chosen() + 1;
    for (int i = 0; i != 5; ++i)
        REQUIRE(g.works(id));
    g.run_for(timeout);
    g.crash(id);
    g.at(id).records.at(record).clear();
    REQUIRE(g.kept(id).at(hole).kind() == detail::entry_kind::lost);
    g.options().disk_min = timeout;
    g.start(id);
    REQUIRE(g.run(2s, [&] { return g.core(id).log().base() >= hole; }));
    CHECK(g.kept(id).whole());
}

TEST_CASE("replica: with one disk that lost its end and one member down, nothing is decided until "
          "a third helps (F1, F7, F9)",
          "[replicated][core]")
{
    running g(3);
    auto const whole = g.leader(), absent = g.follower(0), faulty = g.follower(1);
    g.crash(absent);
    CHECK(g.works(whole));
    g.crash(faulty);
    g.at(faulty).records.back().clear();
    g.start(faulty);
    CHECK_FALSE(g.works(whole, 10 * timeout));
    CHECK_FALSE(g.works(faulty, 10 * timeout));
    g.start(absent);
    CHECK(g.works(faulty));
}

TEST_CASE("replica: commands of a member whose disk is an older copy of itself count once",
          "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        INFO("seed " << seed);
        running g(3, seed);
        auto const id = seed % 2 == 0 ? g.leader() : g.follower();
        g.crash(id);
        auto const copy = g.at(id).records;
        g.start(id);
        for (int i = 0; i != 5; ++i)
            CHECK(g.works(id));
        REQUIRE(g.run(1s, [&g] { return g.settled(); }));
        g.crash(id);
        g.at(id).records = copy;
        // Some begin before there is a leader again.
        auto const absent = seed % 4 < 2 ? g.wait_for_leader() : 0;
        if (absent != 0)
            g.crash(absent);
        g.on_message = [&g, id](member_id to, detail::message const& m) {
            return to != id || m.kind != detail::message_kind::learned || g.leader() != 0;
        };
        g.start(id);
        auto const before = g.value();
        for (std::uint64_t i = 1; i <= 7; ++i) {
            CHECK(g.works(id));
            CHECK(g.value() == before + i);
        }
    }
}

TEST_CASE("replica: a leader whose disk is an older copy of itself does not reuse its ballot",
          "[replicated][core]")
{
    running g(3);
    for (member_id id = 1; id <= 3; ++id)
        g.crash(id);
    auto const copy = g.at(1).records;
    // Only member 1 gets responses, so no other one campaigns.
    g.on_message = [](member_id to, detail::message const& m) {
        return to == 1 || m.kind != detail::message_kind::answer;
    };
    auto const ballot_with = [&](member_id other) {
        g.at(1).records = copy;
        g.start(1);
        g.start(other);
        REQUIRE(g.wait_for_leader() == 1);
        auto const used = g.core(1).lead().attempt();
        g.crash(1);
        g.crash(other);
        return used;
    };
    auto const forgotten = ballot_with(2);
    CHECK(ballot_with(3) != forgotten);
}

TEST_CASE("replica: rounds that a candidate skips do not count as failed elections",
          "[replicated][core]")
{
    running g(3);
    for (member_id id = 1; id <= 3; ++id)
        g.crash(id);
    g.on_message = [](member_id, detail::message const& m) {
        return m.kind != detail::message_kind::promise;
    };
    g.start(1);
    g.start(2);
    REQUIRE(g.run(1s, [&g] { return g.kept(1).promised() > g.kept(1).accepted(); }));
    g.run_for(timeout / 2);
    g.on_message = nullptr;
    g.crash(1);
    g.crash(2);
    g.start(1);
    g.start(2);
    CHECK(g.wait_for_leader(8 * timeout) != 0);
}

TEST_CASE("replica: after a fetch has failed, the next one goes to another member",
          "[replicated][core]")
{
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        INFO("seed " << seed);
        auto o = of(3, seed);
        o.snapshot_every = 5;
        o.core.bytes_kept = 0;
        running g(o);
        auto const leader = g.leader(), lagging = g.follower();
        g.crash(lagging);
        g.run_for(3 * timeout);
        for (int i = 0; i != 30; ++i)
            REQUIRE(g.works(leader));
        g.run_for(3 * timeout);
        std::vector<member_id> sources;
        g.on_fetch = [&](member_id from) {
            sources.push_back(from);
            return from != leader && sources.size() > 4;
        };
        g.start(lagging);
        CHECK(g.works(lagging));
        CHECK(sources.size() > 4);
        CHECK(std::ranges::adjacent_find(sources) == sources.end());
    }
}
