// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The decisions of a member, without a World.

#include "replicated/group/core_group.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/detail/group/group_core.hpp>
#include <perdure/replicated/detail/group/network/member_links.hpp>
#include <perdure/replicated/detail/group/network/read_link.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <stdexcept>
#include <utility>
#include <vector>

using namespace test::cores;

TEST_CASE("group core: a command commits only on the disks of a quorum", "[replicated][core]")
{
    group g;
    auto& caller = g.follower();
    for (member_id id = 1; id <= 3; ++id)
        g.at(id).disk_stalls = &g.at(id) != &g.leader();
    REQUIRE(!g.propose(caller));
    g.run(50ms);
    CHECK(caller.commands.empty());
    caller.disk_stalls = false;
    g.run(10ms);
    CHECK(caller.commands == outcomes{error_code()});
}

TEST_CASE("group core: the commit index waits for the next command, unless somebody needs it",
          "[replicated][core]")
{
    group g;
    auto& leader = g.leader();
    auto& follower = g.follower();
    auto const& log = leader.core.consensus().log();
    // Commits a command, and stops the time right after the leader's step that has done that.
    auto const commit = [&](member& caller) {
        auto const before = log.chosen();
        REQUIRE(!g.propose(caller));
        while (log.chosen() == before)
            g.run(1ms);
        g.now -= 1ms;
    };
    auto const informed = [&] {
        return std::ranges::count(leader.core.consensus().lead().followers(), log.chosen(),
                                  &detail::follower_progress::told);
    };
    auto const step = [&] { return leader.core.step(g.now, false).consensus; };

    commit(leader);
    REQUIRE(informed() == 0);
    CHECK(step().empty());
    SECTION("the next command carries it")
    {
        REQUIRE(!g.propose(leader));
        CHECK(step().size() == 2);
        CHECK(informed() == 2);
        CHECK(leader.core.deadline() > g.now + 1ms);
    }
    SECTION("it leaves alone after a millisecond")
    {
        g.now += 500us;
        CHECK(step().empty());
        g.now += 500us;
        CHECK(leader.core.deadline() == g.now);
        step();
        CHECK(informed() == 2);
    }
    SECTION("a follower has forwarded the command")
    {
        commit(follower);
        CHECK(informed() == 1);
        g.run(1ms);
        CHECK(follower.commands == outcomes{error_code()});
    }
    SECTION("a follower reads")
    {
        follower.core.read(g.now);
        g.step_and_deliver(follower);
        step();
        CHECK(informed() == 2);
    }
    SECTION("a follower's read has a shared round")
    {
        CHECK(leader.core.hurry_followers());
        step();
        CHECK(informed() == 2);
        CHECK(!leader.core.hurry_followers());
    }
    SECTION("the members change")
    {
        leader.core.change({.who = 4, .address = "four:1"}, g.now);
        while (!leader.core.consensus().members().find(4))
            g.run(1ms);
        CHECK(informed() == 2);
    }
    SECTION("the leader hands over")
    {
        REQUIRE(leader.core.recovering_replica().hand_over(follower.options.self, g.now));
        step();
        CHECK(informed() == 2);
    }
    SECTION("the leader closes without a successor")
    {
        leader.core.close(g.now - election_timeout); // The time for a transfer is over.
        CHECK(leader.core.step(g.now, false).closes);
        CHECK(informed() == 2);
    }
}

TEST_CASE("group core: a spare follower gets batches, unless somebody needs it",
          "[replicated][core]")
{
    constexpr auto limit = 6ms, round = 4ms;
    group g(false, 1 << 24, limit);
    auto& leader = g.leader();
    auto& spare = g.follower();
    auto& fast = g.at(6 - leader.options.self - spare.options.self);
    auto const& log = leader.core.consensus().log();
    auto const unsent = [&](member const& m) {
        auto const& all = leader.core.consensus().lead().followers();
        return log.length() + 1 -
               std::ranges::find(all, m.options.self, &detail::follower_progress::id)->next;
    };
    auto const submit = [&](std::size_t size = 10) {
        REQUIRE(!g.propose(leader, size));
        g.run(1ms);
    };
    auto const keep_busy = [&](std::chrono::milliseconds time) {
        for (; time != 0ms; --time)
            submit();
    };
    // Continues until the step in which the spare follower begins to miss entries.
    auto const begin_holding = [&] {
        for (int i = 0; unsent(spare) != 1; ++i) {
            REQUIRE(i != 100);
            submit();
        }
    };
    spare.sync_time = 1ms;
    keep_busy(GENERATE(20ms, 32ms)); // In one of them, no heartbeat is near.
    begin_holding();

    SECTION("it needs fewer syncs, and gets all entries in the end")
    {
        auto const spare_before = spare.appended, fast_before = fast.appended;
        keep_busy(300ms);
        CHECK(fast.appended - fast_before == 300);
        CHECK(spare.appended - spare_before < 120);
        begin_holding();
        g.run(limit + round);
        CHECK(spare.core.consensus().point().index == log.length());
    }
    SECTION("a quiet group holds nothing back")
    {
        for (int i = 0; i != 10; ++i) {
            g.run(limit);
            submit();
            CHECK(unsent(spare) == 0);
        }
    }
    SECTION("it stands in for a member that stalls, and then is no longer spare")
    {
        (GENERATE(true, false) ? leader : fast).disk_stalls = true;
        auto const due = g.now + limit;
        for (submit(); unsent(spare) != 0; g.run(1ms))
            REQUIRE((g.now < due && leader.core.deadline() < due));
        g.run(round);
        CHECK(log.chosen() == log.length());
        for (int i = 0; i != 20; ++i) {
            submit();
            CHECK(unsent(spare) == 0);
        }
    }
    SECTION("it lags, and gets entries as soon as its window has room")
    {
        spare.disk_stalls = true;
        keep_busy(300ms);
        REQUIRE(unsent(spare) > 20);
        auto const behind = log.length();
        spare.disk_stalls = false;
        auto const& all = leader.core.consensus().lead().followers();
        auto const& f = *std::ranges::find(all, spare.options.self, &detail::follower_progress::id);
        for (auto const before = f.through; f.through == before;)
            submit();
        CHECK(f.next > behind);
    }
    SECTION("the next entry waits too")
    {
        submit();
        CHECK(unsent(spare) == 2);
    }
    SECTION("the entries fill a message")
    {
        submit(leader.options.consensus.message_bytes);
        CHECK(unsent(spare) == 0);
    }
    SECTION("it forwards a command, or reads")
    {
        if (GENERATE(true, false))
            REQUIRE(!g.propose(spare));
        else
            spare.core.read(g.now);
        g.step_and_deliver(spare);
        g.run(1ms);
        CHECK(unsent(spare) == 0);
    }
    SECTION("its read has a shared round")
    {
        CHECK(leader.core.hurry_followers());
        g.run(1ms);
        CHECK(unsent(spare) == 0);
    }
    SECTION("the members change, or the leader hands over or closes")
    {
        auto const what = GENERATE(0, 1, 2);
        if (what == 0)
            REQUIRE(leader.core.recovering_replica().add(4, "four:1", g.now) ==
                    detail::change_outcome::begun);
        else if (what == 1)
            REQUIRE(leader.core.recovering_replica().hand_over(spare.options.self, g.now));
        else
            leader.core.close(g.now - election_timeout); // The time for a transfer is over.
        g.run(1ms);
        CHECK(unsent(spare) == 0);
    }
}

TEST_CASE("group options: the commands in flight fit the limit of messages", "[replicated][core]")
{
    constexpr std::size_t mib = 1 << 20;
    replicated_options o{.directory = "member", .self = 1, .members = {{1, "a:1"}, {2, "b:1"}}};
    CHECK(detail::checked(o).consensus.bytes_under_way == 4'000'000);
    o.consensus = {.election_timeout = 1s};
    CHECK(detail::checked(o).consensus.bytes_under_way == 4'000'000);
    CHECK(detail::checked(o).consensus.message_bytes == 500'000);
    o.network.message_bytes_max = 8 * mib;
    CHECK(detail::checked(o).consensus.bytes_under_way == mib);
    CHECK(detail::checked(o).consensus.message_bytes == mib / 4);
    o.consensus.command_bytes_max = 10'000;
    CHECK(detail::checked(o).network.message_bytes_max == 10 * mib);
    o.consensus.bytes_under_way = 4 * mib;
    CHECK(detail::checked(o).consensus.bytes_under_way == 4 * mib);
    o.spare_delay = -1ms;
    CHECK_THROWS_AS(detail::checked(o), std::invalid_argument);
}

TEST_CASE("group core: steps take turns with two lists of messages", "[replicated][core]")
{
    group g;
    auto& core = g.leader().core;
    auto const list = [&] { return core.step(g.now, false).consensus.data(); };
    auto const* const first = list();
    auto const* const second = list();
    CHECK(first != nullptr);
    CHECK(second != nullptr);
    CHECK(list() == first);
}

TEST_CASE("group core: requests end at their deadlines", "[replicated][core]")
{
    group g;
    auto& caller = g.follower();
    auto const confirmed = caller.core.read(g.now);
    g.run(10ms);
    CHECK(caller.confirmed_reads >= confirmed);

    caller.is_cut_off = true;
    REQUIRE(!g.propose(caller)); // It is sent, so its outcome is unknown.
    g.run(1s);
    REQUIRE(!g.propose(caller)); // No leader is known any more.
    auto const overdue = caller.core.read(g.now);
    auto const change = caller.core.change({.what = change_request::kind::remove, .who = 3}, g.now);
    g.run(patience - 1ms);
    CHECK(caller.commands == outcomes{errc::timed_out});
    CHECK(caller.overdue_reads == 0);
    CHECK(caller.core.deadline() <= g.now + 1ms);
    g.run(2ms);
    CHECK(caller.commands == outcomes{errc::timed_out, errc::unavailable});
    CHECK(caller.overdue_reads == overdue);
    CHECK(caller.changes.at(change) == errc::timed_out);
}

TEST_CASE("member sender: a batch arrives as the entries that it holds", "[replicated][core]")
{
    using bytes = std::vector<std::byte>;
    struct peers {
        std::map<member_id, std::vector<bytes>> got;

        static detail::channel_progress progress(member_id, std::uint8_t) { return {}; }
        error_code send_parts(member_id to, std::uint8_t, detail::message_parts message)
        {
            bytes all;
            for (auto const part : message)
                all.insert(all.end(), part.begin(), part.end());
            got[to].emplace_back(all.begin() + 1, all.end());
            return {};
        }
        static void on_queued(member_id, detail::message const&, std::uint64_t) {}
        static void on_dropped(member_id, detail::message const&) { FAIL("the queue has room"); }
        detail::replicated_log empty;
        detail::tail_exchange tails() const { return {empty, 1, 1}; }
    } network;
    detail::replicated_log log;
    for (std::size_t i = 1; i != 200; ++i)
        log.append({.bytes = detail::shared_bytes(bytes(i, static_cast<std::byte>(i)))});
    std::vector<detail::outgoing_message> all;
    std::map<member_id, std::vector<bytes>> expected;
    auto const accept = [&](member_id to, log_index first, log_index last) {
        detail::message m{.kind = detail::message_kind::accept, .first = first};
        all.push_back({to, m});
        all.back().message.batch = log.batch(first, last, 1 << 20);
        m.entries = log.entries(first, last);
        detail::encode_message(m, expected[to].emplace_back());
    };
    accept(2, 1, 150);
    accept(3, 3, 3);
    accept(2, 151, 199);
    accept(3, 4, 3);
    REQUIRE(all.front().message.batch.parts.size() > 1);
    detail::member_sender<peers>(network).send(all, network);
    CHECK(network.got == expected);
}

TEST_CASE("group core: a known loss is repaired before any timeout", "[replicated][core]")
{
    group g;
    bool const forwards = GENERATE(false, true), reconnects = GENERATE(false, true);
    CAPTURE(forwards, reconnects);
    auto& caller = forwards ? g.follower() : g.leader();
    REQUIRE(!g.propose(caller));
    auto const& todo = caller.core.step(g.now, false); // Its messages get lost.
    caller.appended += todo.records.size();
    for (auto const& [to, m] : todo.consensus) {
        if (reconnects)
            caller.core.on_connected(to, g.now);
        else
            caller.core.on_dropped(to, m);
    }
    g.run(election_timeout / 2);
    CHECK(caller.commands == outcomes(1));
}

TEST_CASE("group core: a member that cannot store neither leads nor takes entries",
          "[replicated][core]")
{
    bool const shares_heartbeats = GENERATE(false, true);
    group g(shares_heartbeats);
    auto& stalled = GENERATE(false, true) ? g.leader() : g.follower();
    auto& caller = g.at(stalled.options.self % 3 + 1);
    auto& third = g.at(caller.options.self % 3 + 1);
    auto const& own = stalled.core.consensus();
    auto const work = [&] {
        for (int i = 0; i != 20; ++i, g.run(election_timeout / 2))
            REQUIRE(!g.propose(caller));
    };
    stalled.disk_stalls = true;
    if (!shares_heartbeats) { // At first the group cannot do without it.
        third.is_cut_off = true;
        work();
        CHECK(!own.is_stalled());
        third.is_cut_off = false;
    }
    work();
    CHECK(own.is_stalled());
    CHECK(caller.core.consensus().others().find(stalled.options.self)->is_stalled);
    CHECK(&g.leader() != &stalled);

    auto const appended = stalled.appended;
    caller.commands.clear();
    REQUIRE(!g.propose(stalled));
    work();
    g.run(patience);
    CHECK(caller.commands == outcomes(20));
    CHECK(stalled.commands == outcomes{errc::unavailable});
    CHECK(stalled.appended == appended);

    stalled.disk_stalls = false;
    auto const sent = stalled.messages_sent;
    g.run(2ms);
    CHECK(stalled.messages_sent - sent < 40); // No repetitions have piled up.
    g.run(10 * election_timeout);
    CHECK(progress_of(stalled, g.leader()).through == caller.core.consensus().log().length());
}

TEST_CASE("group core: a group whose disks are all slow keeps its leader, and commits",
          "[replicated][core]")
{
    group g;
    auto const& log = g.follower().core.consensus().log();
    auto const elected = log.promised();
    for (member_id id = 1; id <= 3; ++id)
        g.at(id).sync_time = 7 * election_timeout;
    for (int i = 0; i != 10; ++i, g.run(3 * election_timeout))
        REQUIRE(!g.propose(g.follower()));
    g.run(patience);
    CHECK(log.promised() == elected);
    CHECK(g.follower().commands == outcomes(10));

    auto& lost = g.leader(); // All three take part in the next election.
    lost.is_cut_off = true;
    g.run(3 * election_timeout);
    lost.is_cut_off = false;
    g.run(100 * election_timeout);
    REQUIRE(!g.propose(lost));
    g.run(patience);
    CHECK(lost.commands == outcomes(1));
}

TEST_CASE("group core: a hand-over to a member that cannot store fails", "[replicated][core]")
{
    group g;
    auto &caller = g.leader(), &stalled = g.follower();
    stalled.disk_stalls = true;
    change_request request;
    request.what = change_request::kind::hand_over;
    request.who = stalled.options.self;
    auto const number = caller.core.change(request, g.now);
    g.run(patience + 1ms);
    CHECK(caller.changes.at(number) == errc::timed_out);
    CHECK(g.leader().core.consensus().lead().leading());
}

TEST_CASE("group core: any evidence of a higher ballot ends leadership", "[replicated][core]")
{
    group g;
    auto leader = g.leader().core.consensus();
    auto const higher = leader.log().promised().next(g.follower().options.self % 3 + 1);
    SECTION("a member has promised it")
    {
        auto const kind = GENERATE(detail::message_kind::ask, detail::message_kind::accepted,
                                   detail::message_kind::learned);
        auto m = message_of(g.follower(), kind, 1);
        m.attempt = higher;
        leader.receive(m, g.now);
    }
    SECTION("a member knows of its leader")
    {
        detail::heartbeat_response const response{
            .round = leader.others().round(), .heartbeat_sent_at = g.now, .known_leader = higher};
        leader.receive(response.into(message_of(g.follower(), detail::message_kind::answer, 1)),
                       g.now);
    }
    SECTION("a snapshot has entries that the leader has not committed")
    {
        auto point = leader.point();
        ++point.index;
        REQUIRE(leader.install(point));
    }
    CHECK(!leader.lead().leading());
}

TEST_CASE("group core: a leader limits its pending entries and its queue", "[replicated][core]")
{
    constexpr std::size_t size = 100;
    detail::append_queue queue;
    queue.set_limits(
        {.bytes_under_way = size, .bytes_waiting_max = 8 * size, .command_bytes_max = 1});
    detail::replicated_log log;
    detail::log_point applied;
    applied.members.members = {{.id = 1, .disk = 7}};
    auto const submit = [&](std::uint64_t last) {
        for (std::uint64_t number = 1; number <= last; ++number) {
            detail::log_entry e;
            e.from = {.disk = 7, .number = number, .boot = 1};
            e.bytes = detail::shared_bytes(std::vector<std::byte>(size - detail::entry_overhead));
            queue.push({e});
        }
        queue.filter(applied, log);
    };
    auto const length_after_commit = [&](log_index committed) {
        queue.release(committed);
        queue.drain(log, [&](detail::log_entry const& e) { log.append(e); });
        return log.length();
    };
    submit(3);
    submit(3); // Copies take no room.
    submit(20);
    CHECK(length_after_commit(0) == 5);
    CHECK(length_after_commit(0) == 5);
    CHECK(length_after_commit(5) == 8);
    submit(20); // The dropped ones come again.
    CHECK(length_after_commit(8) == 13);
    CHECK(log.at(13).from().number == 13);
}

TEST_CASE("group core: a budget's request lasts until the disk has the entries",
          "[replicated][core]")
{
    group g;
    auto& m = g.leader();
    m.core.older().enable();
    REQUIRE(!g.propose(m));
    g.run(election_timeout);
    auto const& log = m.core.consensus().log();
    CHECK(log.base() == 0);

    REQUIRE(!g.propose(m));
    g.run(1ms);
    m.core.reclaim_log();
    auto const requested = log.length();
    g.run(election_timeout);
    CHECK(log.base() < requested);
    REQUIRE(!g.propose(m)); // Its record also states that the earlier entries are committed.
    g.run(election_timeout);
    CHECK(log.base() == requested);
    CHECK(log.snapshot() == 0);
}

TEST_CASE("group core: a failed member ends all requests, and then is silent", "[replicated][core]")
{
    group g;
    auto& m = g.follower();
    REQUIRE(!g.propose(m));
    auto const change = m.core.change({.what = change_request::kind::remove, .who = 3}, g.now);
    m.core.on_written(errc::log_failed, 0, 0);
    auto const before = std::pair(m.appended, m.messages_sent);
    g.run(1s);
    REQUIRE(m.failed);
    CHECK(m.failed->ec == errc::log_failed);
    CHECK(m.commands == outcomes{errc::timed_out});
    CHECK(m.changes.at(change) == errc::timed_out);
    CHECK(g.propose(m) == errc::log_failed);
    CHECK(m.core.change_refusal() == errc::log_failed);
    CHECK(std::pair(m.appended, m.messages_sent) == before);

    CHECK(!m.has_closed);
    m.core.close(g.now);
    g.run(5ms);
    CHECK(m.has_closed);
}

TEST_CASE("group core: a member that has reconnected counts only once it has answered again",
          "[replicated][core]")
{
    group g(GENERATE(false, true));
    auto& core = g.leader().core;
    auto& restarted = g.follower();
    auto const id = restarted.options.self;
    auto const next = id % 3 + 1;
    auto const status_of = [&](member_id who) {
        return core.status(g.now, false).members.at(who - 1);
    };
    REQUIRE(status_of(next).can_stop);

    restarted.is_cut_off = true; // Its disk may be empty now.
    core.on_disconnected(id, g.now);
    core.on_connected(id, g.now);
    g.run(election_timeout / 10);
    CHECK(!status_of(id).reachable);
    CHECK(!status_of(id).caught_up);
    CHECK(!status_of(next).can_stop);
    CHECK(status_of(id).can_stop);

    restarted.is_cut_off = false;
    g.run(election_timeout / 2);
    CHECK(status_of(id).reachable);
    CHECK(status_of(next).can_stop);
}

TEST_CASE("group core: a leader hands over before it closes", "[replicated][core]")
{
    group g;
    auto& leaving = g.leader();
    auto& staying = g.follower();
    leaving.core.hurry();
    CHECK(leaving.core.change_refusal() == errc::closed);
    leaving.core.close(g.now);
    g.run(election_timeout / 2);
    CHECK(leaving.has_closed);
    auto const next = staying.core.consensus().leader(g.now);
    CHECK(next != 0);
    CHECK(next != leaving.options.self);
}

TEST_CASE("group core: the leader's refusal reaches the member that asked", "[replicated][core]")
{
    group g;
    auto& m = g.follower();
    auto const change = m.core.change({.what = change_request::kind::hand_over, .who = 9}, g.now);
    g.run(20ms);
    CHECK(m.changes.at(change) == asio::error::invalid_argument);
}

TEST_CASE("group core: only members may ask for a snapshot", "[replicated][core]")
{
    group g;
    auto const reaches_runner = [&](member_id from) {
        return !g.at(1).core.receive(from, detail::group_message::kind::snapshot_ask, {}, g.now);
    };
    CHECK(reaches_runner(2));
    CHECK(!reaches_runner(9));
}

TEST_CASE("group core: a leader whose state takes no entries makes way", "[replicated][core]")
{
    group g;
    auto& blocked = g.leader();
    auto& caller = g.follower();
    blocked.core.on_state_load(true);
    REQUIRE(!g.propose(caller));
    g.run(10 * election_timeout);
    CHECK(caller.commands == outcomes(1));
    CHECK(blocked.core.consensus().is_stalled());
    for (bool const is_overloaded : {true, false}) {
        for (member_id id = 1; id <= 3; ++id)
            g.at(id).core.on_state_load(is_overloaded);
        g.run(10 * election_timeout);
        CHECK(!caller.core.consensus().is_stalled());
    }
    REQUIRE(!g.propose(blocked));
    g.run(patience);
    CHECK(blocked.commands == outcomes(1));
}

TEST_CASE("group core: a probe does not end a change that was proved for the same members",
          "[replicated][core]")
{
    group g;
    auto& asking = g.follower();
    auto const proved_for = asking.core.consensus().members().index;
    g.delays_changes = true;
    auto const remove = asking.core.change({.what = change_request::kind::remove,
                                            .who = asking.options.self % 3 + 1,
                                            .based_on = proved_for},
                                           g.now);
    g.leader().core.change({.what = change_request::kind::remove}, g.now);
    g.run(election_timeout);
    REQUIRE(asking.core.consensus().members().index > proved_for);
    g.delays_changes = false;
    g.run(patience);
    CHECK(!asking.changes.at(remove));
}

TEST_CASE("group core: a waiting request does not undo a later change", "[replicated][core]")
{
    group g;
    // Member 4 never answers, so this request waits for its vote.
    auto const add = g.follower().core.change({.who = 4, .address = "four:1"}, g.now);
    g.run(3 * election_timeout);
    REQUIRE(g.leader().core.consensus().members().find(4));
    auto const remove =
        g.leader().core.change({.what = change_request::kind::remove, .who = 4}, g.now);
    g.run(patience);
    CHECK(!g.leader().changes.at(remove));
    CHECK(g.follower().changes.at(add) == errc::timed_out);
    CHECK(!g.leader().core.consensus().members().find(4));
}

TEST_CASE("group core: a request that has timed out does not undo a later one",
          "[replicated][core]")
{
    group g;
    auto& leader = g.leader();
    auto& caller = g.follower();
    auto& kept = g.at(caller.options.self % 3 + 1);
    change_request const remove{.what = change_request::kind::remove, .who = kept.options.self};
    change_request const keep{.who = remove.who,
                              .address = kept.options.members[remove.who - 1].address};
    auto const keeps = [&](member& m) {
        auto const number = m.core.change(keep, g.now);
        g.run(patience + 1ms);
        return !m.changes.at(number);
    };

    SECTION("its message arrives late")
    {
        g.delays_changes = true;
        auto const removal = caller.core.change(remove, g.now);
        g.run(patience + 1ms);
        REQUIRE(caller.changes.at(removal) == errc::timed_out);
        g.delays_changes = false;
        CHECK(keeps(GENERATE(true, false) ? leader : caller));
        g.deliver_delayed();
        g.run(1s);
        CHECK(leader.core.consensus().members().find(remove.who));
    }
    SECTION("its entry waits in the log of a leader that is cut off")
    {
        auto const removal = leader.core.change(remove, g.now);
        for (int ms = 0; ms != 50 && !leader.core.consensus().log().changes_members(); ++ms)
            g.run(1ms);
        REQUIRE(leader.core.consensus().log().changes_members());
        leader.is_cut_off = true;
        g.lose_messages();
        g.run(patience + 1ms);
        REQUIRE(leader.changes.at(removal) == errc::timed_out);
        CHECK(keeps(caller));
        CHECK(caller.core.consensus().members().index >= leader.core.consensus().log().length());
        leader.is_cut_off = false;
        g.run(1s);
        CHECK(leader.core.consensus().members().find(remove.who));
    }
}

TEST_CASE("group core: disks that are slower than the timeout elect a leader", "[replicated][core]")
{
    group g;
    auto& lost = g.leader();
    auto& slow = g.follower();
    auto& other = g.at(slow.options.self % 3 + 1);
    slow.sync_time = 3 * election_timeout;
    other.sync_time = GENERATE(0, 3, 5) * election_timeout;
    lost.is_cut_off = true;
    g.run(150 * election_timeout);
    auto const elected = slow.core.consensus().log().accepted();
    CHECK(elected.member != lost.options.self);
    g.run(30 * election_timeout);
    CHECK(slow.core.consensus().log().promised() == elected);
    CHECK(other.core.consensus().log().promised() == elected);
}

TEST_CASE("group core: steps without news do not wake an idle group", "[replicated][core]")
{
    group g(true);
    auto& caller = g.follower();
    auto const sent = [&g] {
        return g.at(1).messages_sent + g.at(2).messages_sent + g.at(3).messages_sent;
    };
    REQUIRE(!g.propose(caller));
    g.run(2s);
    CHECK(caller.commands == outcomes{error_code()});
    CHECK(caller.core.deadline() == (time_point::max)());

    auto const before = sent();
    g.run(1s);
    CHECK(sent() == before);
    // A read takes one round of heartbeats, which causes no others.
    auto const read = caller.core.read(g.now);
    g.run(1s);
    CHECK(caller.confirmed_reads == read);
    CHECK(sent() == before + 4);
    for (int i = 0; i != 2; ++i) // Neither of its lists of messages keeps memory.
        CHECK(caller.core.step(g.now, false).consensus.data() == nullptr);
}

namespace {

/// Starts a read, and its shared round. @returns its ticket, and the request for both others.
std::pair<std::uint64_t, detail::read_request> begin_shared_read(group& g, member& m)
{
    REQUIRE(m.core.can_share_reads());
    auto const ticket = m.core.read_shared(g.now + patience);
    std::vector<detail::read_request> sent;
    m.core.begin_shared_round(g.now, [&](member_id, auto const& r) { sent.push_back(r); });
    REQUIRE(sent.size() == 2);
    return {ticket, sent.front()};
}

} // namespace

TEST_CASE("group core: a shared round counts only a voter's response to it", "[replicated][core]")
{
    group g(true);
    REQUIRE(!g.propose(g.leader()));
    g.run(2s);
    auto &reader = g.leader(), &other = g.follower();
    auto const respond = [&](detail::read_request const& r) {
        return other.core.respond(reader.options.self, r, g.now);
    };
    auto const confirmed_by = [&](detail::read_response const& r) {
        reader.core.receive(r);
        return reader.core.confirm_reads(g.now);
    };
    auto const [first, first_request] = begin_shared_read(g, reader);
    auto const earlier = respond(first_request).value();
    auto const [second, request] = begin_shared_read(g, reader);
    auto const right = respond(request).value();
    CHECK(reader.core.confirm_reads(g.now) == 0);
    CHECK(confirmed_by(earlier) == first);
    reader.core.on_reads_done(first);

    auto const with = [&](auto change) {
        auto wrong = right;
        change(wrong);
        return confirmed_by(wrong);
    };
    CHECK(confirmed_by(earlier) == 0);
    CHECK(with([](auto& r) { ++r.round; }) == 0);
    CHECK(with([](auto& r) { ++r.disk; }) == 0);
    CHECK(with([](auto& r) { r.id = 9; }) == 0);
    CHECK(with([](auto& r) { // It follows a later leader, and has its entry.
              r.promised = r.promised.next(3);
              ++r.length;
          }) == 0);
    CHECK(with([](auto& r) { r.commit_ballot = r.commit_ballot.next(3); }) == 0);
    CHECK(confirmed_by(right) == second);

    auto other_history = request;
    other_history.commit_ballot = request.commit_ballot.next(3);
    CHECK(!respond(other_history));
}

TEST_CASE("group core: a shared round waits for the leader's commit index", "[replicated][core]")
{
    group g(true);
    auto &leader = g.leader(), &reader = g.follower();
    reader.is_cut_off = true;
    REQUIRE(!g.propose(leader));
    g.run(10ms);
    REQUIRE(leader.commands == outcomes{error_code()});

    auto const [ticket, request] = begin_shared_read(g, reader);
    reader.core.receive(leader.core.respond(reader.options.self, request, g.now).value());
    CHECK(reader.core.confirm_reads(g.now) == 0);
    reader.is_cut_off = false;
    g.run(1s);
    CHECK(reader.confirmed_reads == ticket);
    CHECK(reader.core.consensus().point().index == leader.core.consensus().point().index);
}

TEST_CASE("group core: heartbeats serve a read whose shared round is lost", "[replicated][core]")
{
    group g(true);
    g.run(2s);
    auto& reader = g.follower();
    std::uint64_t last = 0;
    for (int i = 0; i != 100; ++i) { // More rounds than a member remembers.
        last = begin_shared_read(g, reader).first;
        g.run(1ms);
    }
    CHECK(reader.confirmed_reads > last - 40);
    g.run(election_timeout);
    CHECK(reader.confirmed_reads == last);
}

TEST_CASE("group core: no shared round begins beside a member of 0.8", "[replicated][core]")
{
    group g(true);
    auto &reader = g.leader(), &other = g.follower();
    auto const ticket = reader.core.read_shared(g.now + patience);
    auto announced = other.core.settings().announce();
    announced.limits.level = detail::protocol_level::v0_8;
    reader.core.receive(other.options.self, detail::group_message::kind::announcement,
                        encode(announced), g.now);
    CHECK(!reader.core.can_share_reads());
    reader.core.begin_shared_round(g.now, [](member_id, auto const&) { FAIL("it is sent"); });
    g.run(election_timeout);
    CHECK(reader.confirmed_reads == ticket);
}

TEST_CASE("group core: the bytes of a batch of reads", "[replicated][core]")
{
    using detail::read_response;
    std::vector<std::byte> batch;
    detail::read_batch::append(batch, 1, detail::read_request{2, 3, {4, 5}});
    CHECK(batch == detail::encode_fields(1U, std::uint16_t{28}, std::uint64_t{2}, std::uint64_t{3},
                                         std::uint64_t{4}, 5U));
    batch.clear();
    detail::read_batch::append(batch, 1, read_response{9, 2, 3, {4, 5}, 6, 7, {8, 9}, true, false});
    CHECK(batch == detail::encode_fields(1U, std::uint16_t{58}, std::uint64_t{2}, std::uint64_t{3},
                                         std::uint64_t{4}, 5U, std::uint64_t{6}, std::uint64_t{7},
                                         std::uint64_t{8}, 9U, true, false));

    detail::read_batch::append(batch, 8, read_response{});
    for (std::size_t size = 0; size <= batch.size(); ++size) {
        std::size_t whole = 0;
        detail::read_batch::for_each<read_response>(std::span(batch).first(size),
                                                    [&](auto, auto const&) { ++whole; });
        CHECK(whole == size / 64);
    }
}

TEST_CASE("group core: an idle member stays awake while its write hangs", "[replicated][core]")
{
    group g(true);
    auto& hanging = GENERATE(false, true) ? g.leader() : g.follower();
    hanging.disk_stalls = true;
    REQUIRE(!g.propose(g.leader()));
    g.run(3 * election_timeout);
    CHECK(!hanging.core.consensus().is_stalled());
    CHECK(!hanging.core.is_quiescent()); // Only a later step can notice the stall.
    hanging.disk_stalls = false;
    g.run(2s);
    CHECK(hanging.core.is_quiescent());
}

TEST_CASE("group core: overload slows the heartbeats, and starts no election", "[replicated][core]")
{
    group g(true);
    auto& leader = g.leader();
    auto& busy = g.follower();
    busy.is_never_idle = true; // So the leader stays awake.
    leader.core.on_disconnected(busy.options.self, g.now);
    leader.core.on_connected(busy.options.self, g.now);
    busy.core.on_connected(leader.options.self, g.now);
    auto const sent_in_two_seconds = [&] {
        g.run(2s);
        auto const before = leader.messages_sent;
        g.run(2s);
        return leader.messages_sent - before;
    };
    auto const usual = sent_in_two_seconds();
    REQUIRE(usual > 100);
    auto const ballot = leader.core.consensus().log().promised();
    for (member_id id = 1; id <= 3; ++id) {
        g.at(id).heartbeats->serve(election_timeout);
        g.at(id).heartbeats->on_heartbeat(16 * election_timeout);
    }
    CHECK(sent_in_two_seconds() < usual / 2);
    CHECK(leader.core.consensus().log().promised() == ballot);
}

TEST_CASE("group core: a member that is too old is refused until it reconnects",
          "[replicated][core]")
{
    using kind = detail::group_message::kind;
    group g;
    auto& leader = g.leader().core;
    auto const old = g.follower().options.self;
    std::vector<std::byte> bytes;
    auto const age = GENERATE(0, 1, 2);
    if (age == 0) { // Its announcement has no level, as in perdure 0.7.
        leader.receive(old, kind::announcement, encode(detail::announcement()), g.now);
    } else if (age == 1) { // Its heartbeat response lacks the stored commit index.
        encode_message(message_of(g.at(old), detail::message_kind::answer, 1), bytes);
        leader.receive(old, kind::consensus, bytes, g.now);
    } else { // Its announcement ends after the versions.
        bytes = encode(detail::announcement());
        leader.receive(old, kind::announcement, std::span(bytes).first(38), g.now);
    }
    auto const seen = [&] { return leader.status(g.now, false).members.at(old - 1); };
    g.run(3s);
    CHECK(leader.refuses(old));
    CHECK(seen().older);
    CHECK_FALSE(seen().reachable);

    leader.on_disconnected(old, g.now);
    leader.on_connected(old, g.now);
    g.at(old).core.on_connected(leader.consensus().options().self, g.now);
    g.run(3s);
    CHECK_FALSE(seen().older);
    CHECK(seen().reachable);
}
