// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The decisions of a member about the entries that it keeps, drops and reads again.

#include "replicated/consensus/records.hpp"
#include "replicated/group/core_group.hpp"
#include "support/catch.hpp"
#include <perdure/replicated/detail/group/group_core.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

using namespace test::cores;

TEST_CASE("group core: entries stay in memory while a snapshot or a backup may need them",
          "[replicated][core]")
{
    group g(false, 0);
    auto& m = g.leader();
    auto const& log = m.core.consensus().log();
    auto const work = [&] {
        for (int i = 0; i != 5; ++i, g.run(30ms))
            REQUIRE(!g.propose(m));
        return m.core.consensus().point().index;
    };
    work();
    CHECK(log.base() == 0); // As with a shared log.
    m.core.older().enable();
    auto const point = work();
    CHECK(log.base() + 1 == point);
    SECTION("a snapshot")
    {
        m.core.begin_saving();
        work();
        CHECK(log.base() == point);
        bool const is_saved = GENERATE(true, false);
        is_saved ? m.core.on_saved({}) : m.core.on_not_saved();
        CHECK(log.snapshot() == (is_saved ? point : 0));
    }
    SECTION("a backup")
    {
        auto const stream = m.core.older().follow(point + 1, nullptr);
        work();
        CHECK(log.base() == point);
        for (int i = 0; i != 30; ++i, g.run(30ms)) {
            REQUIRE(!g.propose(m, 1000));
            CHECK(log.memory() <= m.options.consensus.bytes_waiting_max);
        }
        CHECK(m.core.older().is_only_on_disk(point + 1));
    }
    SECTION("a backup that reads from the disk")
    {
        auto const stream = m.core.older().follow(2, nullptr);
        auto const save = [&] {
            auto const at = work();
            m.core.begin_saving();
            m.core.on_saved({});
            auto const last = work();
            CHECK(log.snapshot() == at);
            CHECK(log.base() + 1 == last); // It costs no memory.
            return at;
        };
        auto const trimmed = m.trimmed;
        auto saved = save();
        CHECK(m.core.older().is_only_on_disk(2));
        CHECK(m.trimmed == trimmed);
        SECTION("the member needs the space")
        {
            m.disk_is_full = true;
            g.run(50ms);
            m.disk_is_full = false;
        }
        SECTION("it reads, but never catches up")
        {
            for (int i = 0; i != 8; ++i) {
                CHECK(m.trimmed == trimmed);
                ++stream->first;
                saved = save();
            }
        }
        SECTION("it catches up after several snapshots")
        {
            for (int i = 0; i != 3; ++i) {
                ++stream->first;
                saved = save();
                CHECK(m.core.older().is_only_on_disk(stream->first));
            }
            CHECK(m.trimmed == trimmed);
            stream->first = saved;
            g.run(10ms);
            CHECK(m.core.older().is_only_on_disk(saved));
            CHECK(!m.core.older().is_only_on_disk(2));
            ++stream->first;
            g.run(10ms);
        }
        SECTION("its storage stays down")
        {
            saved = save();
        }
        CHECK(m.trimmed > trimmed);
        CHECK(m.core.older().first() == saved + 1);
    }
    SECTION("a disk that stalls")
    {
        m.disk_stalls = true;
        work();
        CHECK(log.base() <= point);
        m.disk_stalls = false;
    }
    auto const last = work();
    CHECK(log.base() + 1 == last);
    CHECK(!m.failed);
}

TEST_CASE("group core: a read of the log is repeated after a shortage, but not at once",
          "[replicated][core]")
{
    namespace system = boost::system::errc;
    group g(GENERATE(false, true), 0);
    auto& m = g.leader();
    auto& older = m.core.older();
    older.enable();
    for (int i = 0; i != 5; ++i, g.run(30ms))
        REQUIRE(!g.propose(m));
    g.run(2s);
    auto const stream = older.follow(2, nullptr);
    stream->wants_more = true;
    std::vector<log_index> reported;
    auto const fail_read = [&](system::errc_t why) {
        g.run(election_timeout);
        REQUIRE(m.reads.size() == 1);
        reported.push_back(
            older.on_read(*std::exchange(m.reads, {}).front(), make_error_code(why), 0).failed);
        g.run(10ms);
        CHECK(m.reads.empty());
    };
    for (auto const why : {system::too_many_files_open, system::not_enough_memory}) {
        fail_read(why);
        CHECK(older.is_only_on_disk(2));
        CHECK(!m.core.is_quiescent()); // Else no step would repeat it.
    }
    fail_read(system::io_error);
    CHECK(!older.is_only_on_disk(2));
    CHECK(reported == std::vector<log_index>{2, 0, 2}); // One event for the whole shortage.
}

namespace {

void receive(member& to, detail::message const& m, time_point now)
{
    std::vector<std::byte> bytes;
    detail::encode_message(m, bytes);
    to.core.receive(m.from, detail::group_message::kind::consensus, bytes, now);
}

/// Makes `response` answer the last heartbeat of `to`.
void respond(member& to, detail::message const& response, time_point now)
{
    detail::heartbeat_response const body{.round = to.core.consensus().others().round(),
                                          .heartbeat_sent_at = now};
    receive(to, body.into(response), now);
}

/// `to` gets a promise of its ballot, which `from` has made at this commit index.
void promise(member const& from, member& to, log_index chosen, time_point now)
{
    auto m = message_of(from, detail::message_kind::promise, chosen);
    m.attempt = to.core.consensus().log().promised();
    receive(to, detail::promise_response{.only_requests_sync = true}.into(m), now);
}

} // namespace

TEST_CASE("group core: a member gets a sync under load, although its promises wait for its disk",
          "[replicated][core]")
{
    group g(false, 0);
    auto &leader = g.leader(), &slow = g.follower();
    leader.core.older().enable();
    slow.is_cut_off = true;
    for (int i = 0; i != 100; ++i, g.run(5ms))
        REQUIRE(!g.propose(leader));
    REQUIRE(!progress_of(slow, leader).synced);
    slow.is_cut_off = false;
    slow.sync_time = GENERATE(2, 3) * election_timeout;
    for (int i = 0; i != 400 && !progress_of(slow, leader).synced; ++i, g.run(5ms))
        REQUIRE(!g.propose(leader));
    CHECK(progress_of(slow, leader).synced);
    g.run(5s);
    CHECK(progress_of(slow, leader).through == leader.core.consensus().log().length());
}

TEST_CASE("group core: a member that catches up holds a limited backlog for its disk",
          "[replicated][core]")
{
    constexpr std::size_t size = 1000;
    group g(false, 0, 1ms);
    auto &leader = g.leader(), &slow = g.follower(), &third = g.at(slow.options.self % 3 + 1);
    auto const &all = third.core.consensus().log(), &log = slow.core.consensus().log();
    leader.core.older().enable();
    slow.is_cut_off = true;
    for (int i = 0; i != 1000; ++i, g.run(6ms))
        for (int j = 0; j != 4; ++j)
            REQUIRE(!g.propose(leader, size));
    g.run(10ms);
    slow.is_cut_off = false;
    slow.sync_time = GENERATE(10ms, 60ms, 150ms, 250ms, 380ms); // A tick has 25 ms.
    CAPTURE(slow.sync_time.count());
    log_index most = 0;
    for (int i = 0; i != 100'000 && log.chosen() != all.length(); ++i, g.run(1ms)) {
        for (auto const& scan : std::exchange(leader.reads, {})) {
            scan->found = all.entries(scan->next, scan->committed.last(), 500 * size);
            scan->next += scan->found.size();
            leader.core.older().on_read(*scan, {}, 0);
        }
        most = std::max(most, log.length() - std::min(log.length(), slow.core.stored()));
    }
    CHECK(log.chosen() == all.length());
    auto const& o = slow.options.consensus;
    CHECK(most * size > o.bytes_waiting_max);
    // A promise acknowledges entries too, so it may fetch a second window.
    CHECK(most * size <= o.bytes_waiting_max + (o.message_bytes + size) * o.messages_under_way * 2);
}

TEST_CASE("group core: no snapshot is fetched while an earlier one waits for the state",
          "[replicated][core]")
{
    group g(false, 0);
    auto &leader = g.leader(), &away = g.follower();
    auto const work = [&] {
        for (int i = 0; i != 50; ++i, g.run(30ms))
            REQUIRE(!g.propose(leader, 1000));
    };
    away.is_cut_off = true;
    work();
    for (member_id id = 1; id <= 3; ++id)
        if (auto& m = g.at(id); &m != &away) {
            m.core.begin_saving();
            m.core.on_saved({});
        }
    work();
    REQUIRE(leader.core.consensus().log().base() > away.core.consensus().log().length());
    away.core.on_installing(true);
    away.is_cut_off = false;
    g.run(2s);
    CHECK(away.fetches == 0);
    away.core.on_installing(false);
    g.run(2s);
    CHECK(away.fetches != 0);
}

TEST_CASE("group core: only a leader that has dropped the entries raises a promise's commit index",
          "[replicated][core]")
{
    group g(false, 0);
    auto &leader = g.leader(), &other = g.follower();
    auto const& log = leader.core.consensus().log();
    auto const work = [&] {
        for (int i = 0; i != 5; ++i, g.run(30ms))
            REQUIRE(!g.propose(leader));
    };
    auto const taken = [&](log_index promised) {
        promise(other, leader, promised, g.now);
        return progress_of(other, leader).chosen;
    };
    work();
    if (GENERATE(false, true)) { // Only a snapshot replaces them, as with a shared log.
        leader.core.begin_saving();
        leader.core.on_saved({});
        work();
        REQUIRE(log.base() > 1);
        CHECK(taken(1) >= log.base());
        return;
    }
    for (member_id id = 1; id <= 3; ++id)
        g.at(id).core.older().enable();
    work();
    REQUIRE(log.base() > 3);
    REQUIRE(log.base() < log.chosen());
    auto response = message_of(other, detail::message_kind::answer, log.chosen());
    respond(leader, response, g.now);
    CHECK(taken(1) == log.chosen());
    SECTION("it has them")
    {
        CHECK(taken(log.base()) == log.base());
    }
    SECTION("the heartbeat response is older than the promise")
    {
        respond(leader, message_of(other, detail::message_kind::answer, 2), g.now);
        CHECK(taken(3) == 3);
    }
    SECTION("the member has learned entries of a later leader")
    {
        respond(leader, message_of(other, detail::message_kind::answer, log.length() + 5), g.now);
        CHECK(taken(1) == log.chosen());
    }
    SECTION("the heartbeat response comes from another disk")
    {
        ++response.disk;
        respond(leader, response, g.now);
        CHECK(taken(1) == 1);
    }
    SECTION("the member has committed other entries since, which a sync would hide")
    {
        auto heartbeat = message_of(other, detail::message_kind::ask, log.chosen());
        detail::set_commit_ballot(heartbeat, log.promised().next(other.options.self));
        receive(leader, heartbeat, g.now);
        CHECK(taken(1) == 1);
    }
    SECTION("it is a candidate")
    {
        auto& third = g.at(other.options.self % 3 + 1);
        leader.is_cut_off = other.disk_stalls = third.disk_stalls = true;
        g.run(1s);
        REQUIRE(other.core.consensus().lead().preparing());
        REQUIRE(other.core.consensus().log().base() > 1);
        promise(third, other, 1, g.now);
        CHECK(progress_of(third, other).chosen == 1);
    }
}

TEST_CASE("group core: a member that has less than its heartbeat response said refuses the sync",
          "[replicated][core]")
{
    group g(false, 0);
    auto &first = g.leader(), &behind = g.follower(), &third = g.at(behind.options.self % 3 + 1);
    auto const& log = behind.core.consensus().log();
    auto const length = log.length();
    behind.is_cut_off = true;
    auto& leader = GENERATE(false, true) ? third : first; // It has missed the ballot, or not.
    if (&leader != &first)
        first.core.change({.what = change_request::kind::hand_over, .who = third.options.self},
                          g.now);
    leader.core.older().enable();
    for (int i = 0; i != 10; ++i, g.run(50ms))
        REQUIRE(!g.propose(leader));
    auto const& all = leader.core.consensus().log();
    REQUIRE(all.base() > length);

    // A restart may take a member back to the commit index on its disk.
    respond(leader, message_of(behind, detail::message_kind::answer, all.chosen()), g.now);
    promise(behind, leader, length, g.now);
    g.step_and_deliver(leader);
    REQUIRE(progress_of(behind, leader).synced);
    behind.is_cut_off = false;
    g.run(3ms);
    CHECK(log.length() == length);
    CHECK(log.chosen() == length);
    CHECK((log.accepted() == all.accepted()) == (&leader == &first));
    CHECK(progress_of(behind, leader).through <= length);

    g.run(2s);
    CHECK(progress_of(behind, leader).through == all.length());
}

TEST_CASE("entry scan: it finds the committed entries in order, in as many passes as it takes",
          "[replicated][core]")
{
    auto const entries = [](std::uint64_t round, std::size_t count) {
        return std::vector<detail::log_entry>(count, {.proposed = {round, 1}});
    };
    detail::replicated_log log;
    log.begin(7);
    log.learn(1, entries(1, 2));
    log.learn(3, entries(3, 4));
    detail::entry_scan scan{.disk = 7, .next = 2};
    scan.committed.extend(log, 6);
    auto const take = [&](log_index first, std::vector<detail::log_entry> some,
                          std::uint64_t disk = 7) {
        scan.take(test::encode_log_record(
            {.disk = disk, .length = 9, .first = first, .entries = std::move(some)}));
        return scan.next;
    };
    CHECK(take(1, entries(1, 2), 8) == 2);
    CHECK(take(1, entries(1, 4)) == 3); // A later leader has replaced two of them.
    CHECK(take(3, entries(2, 1)) == 3);
    CHECK(take(5, entries(3, 2)) == 3); // The log has begun anew, and the parts follow.
    CHECK(take(3, entries(3, 1)) == 4);
    CHECK(scan.can_find(4));
    CHECK(take(4, entries(3, 1)) == 5);
    CHECK(!scan.can_find(5));
    CHECK(take(5, entries(3, 4)) == 7); // Two of them may not be committed.
    CHECK(scan.found.size() == 5);
}
