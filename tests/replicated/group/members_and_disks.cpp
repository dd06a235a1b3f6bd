// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Groups under an operator's calls and mistakes, and with disks that are lost, damaged or set back.

#include "replicated/group/site.hpp"
#include "support/catch.hpp"
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

using namespace test::operation;

TEST_CASE("operation: every member refuses an impossible change, and names the reason")
{
    site s(3);
    member_id const on = GENERATE(1U, 2U);
    auto const reason = [&](pending const& p) {
        auto const before = s.machines.now();
        auto const ec = *s.wait(p).ec;
        CHECK(ec == asio::error::invalid_argument);
        CHECK(s.machines.now() - before < 100ms);
        return ec.what();
    };
    CHECK_THAT(reason(s.add(on, {0, s.address_of(4).address})), Catch::Contains("must not be 0"));
    CHECK_THAT(reason(s.add(on, {4, s.address_of(3).address})),
               Catch::Contains("member 3 answers"));
    CHECK_THAT(reason(s.hand_over(on, 9)), Catch::Contains("member 9, which is not in the group"));
    CHECK_THAT(reason(s.add(on, {4, std::string(251, 'x') + ":7000"})),
               Catch::Contains("at most 255 bytes"));
    auto const without_role = [&](auto done) { s[on].async_add_member(4, "four:1", {}, done); };
    CHECK_THAT(reason(site::call(without_role)), Catch::Contains("role, which is 0"));
    CHECK(s[1].status().members.size() == 3);
}

TEST_CASE("operation: an event names the right place for an option that a member ignores")
{
    using options = replicated_options;
    std::vector<std::pair<tuning, std::string>> const rows{
        {[](options&) {}, ""},
        {[](options& o) { o.consensus.self = o.network.self = o.self; }, ""},
        {[](options& o) { o.storage.log.segment_bytes = 65'536; }, ""},
        {[](options& o) { o.consensus.joins = 7; },
         "consensus.joins; set replicated_options::joins"},
        {[](options& o) { o.consensus.command_bytes_max = 100'000'000; },
         "consensus.command_bytes_max;"},
        {[](options& o) { o.network.cluster = "x"; },
         "network.cluster; set replicated_options::group"},
        {[](options& o) { o.storage.skip_commands = {1}; }, "storage.skip_commands;"},
        {[](options& o) { o.storage.log.retention.records_max = 1; }, "storage.log.retention;"},
        {[](options& o) { o.storage.log.record_bytes_max = 1; }, "storage.log.record_bytes_max;"},
        {[](options& o) {
             o.group = "a";
             o.log = std::make_shared<shared_log>(wal_options{.directory = "all"});
             o.storage.log.segment_bytes = 65'536;
         },
         "storage.log.segment_bytes; set it in the options of the shared_log"},
    };
    for (auto const& row : rows) {
        auto const& expected = row.second;
        INFO(expected);
        std::vector<std::string> events;
        site s(1, [&](options& o) {
            row.first(o);
            o.storage.on_event = [&](durable_event const& e) {
                events.push_back((std::ostringstream() << e).str());
            };
        });
        CHECK(s.result(s.execute(1, 5)) == 5);
        CHECK(s[1].problems().empty());
        REQUIRE(events.size() == (expected.empty() ? 0U : 1U));
        for (auto const& text : events)
            CHECK(text.starts_with("an option is ignored: " + expected));
    }
}

TEST_CASE("operation: a member may get its vote before the call that adds it as joining ends")
{
    site s(3);
    member_id const on = GENERATE(1U, 2U);
    s.listed.push_back(s.address_of(4));
    s.add_machine(4);
    bool const is_slow = GENERATE(false, true);
    if (is_slow) // The call waits for all voters that answer.
        s.occupy_disk(3, 1'000, [] {});
    s.result(site::call(
        [&](auto done) { s[on].async_add_member(s.listed.back(), member_role::joining, done); }));
    s.pass(2s);
    CHECK(s.seen(1, 4).role == member_role::voter);
}

TEST_CASE("operation: a wiped member that reaches nobody does not deny that its group exists")
{
    site s(3);
    s.crash(1);
    s.crash(2);
    s.wipe(3);
    s.start(3);
    s.pass(3s);
    CHECK_THAT(s[3].status().why_no_leader,
               Catch::Contains("directory is empty, and 1 of 3 members answer") &&
                   Catch::Contains("start the others"));
}

TEST_CASE("operation: a member can stop only while a majority of the others has caught up")
{
    site s(3);
    auto const stoppable = [&](member_id by) {
        std::string ids;
        for (auto const& m : s[by].status().members)
            ids += m.can_stop ? site::name(m.id) : "";
        return ids;
    };
    s.pass(1s);
    for (int i = 0; i != 100; ++i, s.pass(7ms)) { // Under load, all lag a little.
        s.result(s.execute(2, 1));
        REQUIRE(stoppable(1) + stoppable(2) == "123123");
    }
    SECTION("a member is down, and returns with an empty disk")
    {
        s.wipe(3);
        s.pass(400ms);
        CHECK(stoppable(1) + stoppable(2) == "33");
        s.start(3);
        REQUIRE(s.machines.run_until([&] { return stoppable(2) != "3"; }, 10s));
        CHECK(s.seen(2, 3).role == member_role::voter);
        CHECK(s[3].state().count == 100);
    }
    SECTION("a member answers, but its disk stalls")
    {
        s.occupy_disk(3, 3'000, [] {});
        s.result(s.execute(1, 1));
        s.pass(1s);
        CHECK(s.seen(1, 3).reachable);
        CHECK(!s.seen(1, 3).caught_up);
        CHECK(s.seen(1, 2).caught_up);
        CHECK(stoppable(1) == "3");
        s.pass(5s);
        CHECK(stoppable(1) == "123");
    }
    SECTION("there is no leader")
    {
        s.crash(2);
        s.crash(3);
        s.pass(1s);
        CHECK(stoppable(1).empty());
    }
}

TEST_CASE("operation: a quorum that is larger than a majority counts for stopping")
{
    site s(5, [](replicated_options& o) { o.consensus.sizes = {.promises = 4, .acceptances = 2}; });
    s.pass(1s);
    CHECK(s.seen(1, 2).can_stop);
    s.crash(5);
    s.pass(1s);
    CHECK(!s.seen(1, 2).can_stop);
    CHECK(s.seen(1, 5).can_stop);
}

TEST_CASE("operation: a program can wait for another leader, and metrics count the elections")
{
    site s(3);
    auto const changed = [&](member_id on, member_id known) {
        return site::call([&](auto done) { s[on].async_leader_changed(known, done); });
    };
    auto const elections = [&](member_id on) {
        metric_set metrics;
        collect_metrics(metrics, s[on], "a");
        std::ostringstream out;
        out << metrics;
        std::string const text = out.str(), name = "perdure_group_elections_total{name=\"a\"} ";
        REQUIRE_THAT(text, Catch::Contains(name));
        return std::stoi(text.substr(text.find(name) + name.size()));
    };
    auto const at_once = changed(3, 0);
    CHECK(!at_once->ec); // Never inline.
    CHECK(s.result(at_once) == 1);
    auto const waiting = changed(3, 1);
    s.result(s.execute(2, 1));
    s.pass(10s); // Longer than `patience`.
    REQUIRE(!waiting->ec);
    auto const before = elections(3);

    SECTION("the leader hands over, and gets the lead back")
    {
        s.result(s.hand_over(1, 2));
        s.pass(1s);
        CHECK(s.result(waiting) == 2);
        s.result(s.hand_over(1, 1));
        s.pass(1s);
        CHECK(elections(3) == before + 2);
    }
    SECTION("the member loses touch with the others")
    {
        s.machines.freeze("1");
        s.machines.freeze("2");
        CHECK(s.result(waiting) == 0);
        auto const next = changed(3, 0);
        s.pass(1s);
        CHECK(!next->ec);
        CHECK(elections(3) == before);
        s.machines.thaw("1");
        s.machines.thaw("2");
        CHECK(s.result(next) != 0);
    }
    SECTION("a wait is cancelled")
    {
        boost::asio::cancellation_signal signal;
        auto const cancelled = site::call([&](auto done) {
            s[3].async_leader_changed(1, boost::asio::bind_cancellation_slot(signal.slot(), done));
        });
        signal.emit(boost::asio::cancellation_type::total);
        CHECK(*s.wait(cancelled).ec == boost::asio::error::operation_aborted);
        CHECK(!waiting->ec);
    }
    SECTION("the member closes")
    {
        s[3].async_close([](error_code) {});
        CHECK(*s.wait(waiting).ec == errc::closed);
        CHECK(*s.wait(changed(3, 0)).ec == errc::closed);
    }
}

TEST_CASE("operation: a member takes a snapshot on request, unless it has no group")
{
    site s(3);
    auto const snapshot = [&](member_id on) {
        return *s.wait(site::call([&](auto const& done) {
                     s[on].async_snapshot(
                         [done](error_code ec, snapshot_info const&) { done(ec); });
                 })).ec;
    };
    s.result(s.execute(2, 5));
    CHECK(snapshot(2) == error_code());
    CHECK(snapshot(2) == error_code());
    s.crash(1);
    s.crash(2);
    s.wipe(3);
    s.start(3);
    CHECK(snapshot(3) == errc::unavailable);
    s.crash(3);
    s.start(2);
    CHECK(s[2].state().count == 5);
    CHECK(std::ranges::count_if(s.machines.disk("2").paths(), [](std::string const& path) {
              return path.ends_with(".snap");
          }) == 2);
}

TEST_CASE("operation: a member that lags does not judge a change by its old list")
{
    site s(3);
    s.crash(3);
    s.grow(4);
    s.start(3);
    s.result(s.remove(3, 4));
    CHECK(s[1].status().members.size() == 3);
}

TEST_CASE("operation: a removal succeeds only once a quorum of the new voters has stored it")
{
    site s(2);
    auto const removal = s.remove(1, 1);
    REQUIRE(s.machines.run_until([&] { return s[1].status().members.size() == 1; }, 1s));
    s.crash(2);
    CHECK(*s.wait(removal).ec == errc::timed_out);
    s.start(2);
    s.result(s.remove(1, 1));
    s.crash(1);
    s.start(2);
    CHECK(s.result(s.execute(2, 5)) == 5);
}

TEST_CASE("operation: a new disk gets its vote under load, although it always lags")
{
    auto const message_bytes = GENERATE(std::size_t{100}, std::size_t{100'000});
    std::function<void()> load, delay;
    site s(3, [=](replicated_options& o) { o.consensus.message_bytes = message_bytes; });
    load = [&] {
        s.owned(1)->async_execute(std::string(200, 'x'), [&](error_code ec, long) {
            if (!ec)
                load();
        });
    };
    delay = [&] { s.occupy_disk(3, 5, delay); };
    s.wipe(3);
    load();
    load();
    s.start(3);
    s[3];
    delay();
    s.pass(500ms);
    CHECK(s.seen(1, 3).role == member_role::joining);
    CHECK(s.seen(3, 3).role == member_role::joining);
    CHECK(s.machines.run_until([&] { return s.seen(1, 3).role == member_role::voter; }, 2s));
    delay = [] {};
}

TEST_CASE("operation: a member whose disk stalls stops taking entries")
{
    site s(3, [](replicated_options& o) { o.consensus.bytes_waiting_max = 10'000; });
    s.occupy_disk(3, 8'000, [] {});
    for (int i = 0; i != 40; ++i, s.pass(100ms))
        s.result(s.execute(1, 1'000));
    CHECK(s[3].state().count < 20'000);
    s.pass(10s);
    CHECK(s.result(s.query(3)) == 40'000);
}

TEST_CASE("operation: a stalled disk does not make a member hold ever more entries")
{
    member_id const stalled = GENERATE(1U, 3U);
    site s(3, [](replicated_options& o) { o.consensus.bytes_waiting_max = 10'000; });
    s.occupy_disk(stalled, 9'000, [] {});
    auto const held_after = [&](int commands) {
        for (int i = 0; i != commands; ++i, s.pass(100ms))
            s.result(s.execute(2, 1'000));
        return s.seen(stalled, stalled).length;
    };
    auto const held = held_after(30);
    CHECK(held < 30);
    CHECK(held_after(40) == held);
}

TEST_CASE("operation: a burst on a slow link costs neither the leader nor many copies")
{
    simulation::options slow; // About 50 kB/s.
    slow.network.stream_window = 2048;
    slow.network.delay_min = 20ms;
    auto const tune = [](replicated_options& o) {
        o.consensus.election_timeout = 600ms;
        o.consensus.message_bytes = 250'000; // The second hop overlaps with the first.
        o.patience = 1min;
    };
    site s(3, tune, slow);
    s.pass(2s);
    member_id const sender = GENERATE(1U, 2U);
    auto const began = s.machines.now();
    std::vector<pending> burst(10);
    std::ranges::generate(burst, [&] { return s.execute(sender, 50'000); });
    for (; !burst.back()->ec && s.machines.now() < began + 1min; s.pass(50ms))
        REQUIRE(s[1].status().leader == 1);
    CHECK(s.machines.now() - began < 20s);
    CHECK(s.result(burst.back()) == 500'000);
}

TEST_CASE("operation: the leader's log does not grow by commands that are sent again")
{
    site s(3, [](replicated_options& o) { o.patience = 1min; });
    s.pass(1s);
    auto const before = s.seen(1, 1).length;
    s.occupy_disk(2, 10'000, [] {});
    s.occupy_disk(3, 10'000, [] {});
    auto const stalled = s.execute(2, 5);
    s.pass(8s);
    CHECK(s.seen(1, 1).length == before + 1);
    CHECK(s.result(stalled) == 5);
}

TEST_CASE("operation: a member learns that it was removed while it was down")
{
    auto const needs_snapshot = GENERATE(false, true);
    site s(3, [=](replicated_options& o) {
        o.consensus.bytes_kept = 0;
        o.storage.snapshot_every_bytes = needs_snapshot ? 100 : 1'000'000;
    });
    member_id const gone = GENERATE(1U, 3U);
    s.crash(gone);
    s.result(s.remove(2, gone));
    for (int i = 0; i != 10; ++i, s.pass(200ms))
        s.result(s.execute(2, 500));
    s.start(2);
    s.start(4 - gone);
    s.pass(3s);
    s.start(gone);
    s.pass(5s);
    auto const listed = s[gone].status().members;
    CHECK(std::ranges::count(listed, gone, &member_status::id) == 0);
    CHECK(s[gone].state().count == 0);
}

TEST_CASE("operation: an outsider reads nothing, and adds itself only as an operator")
{
    bool const is_operator = GENERATE(false, true);
    member_id const outsider = GENERATE(1U, 3U, 4U); // The leader, a follower, and a stranger.
    site s(3, [=](replicated_options& o) { o.remote_admin = is_operator; });
    if (outsider == 4) {
        s.listed.push_back(s.address_of(4));
        s.add_machine(4);
    } else {
        s.result(s.remove(outsider, outsider));
    }
    s.result(s.execute(2, 5));
    s.pass(2s);
    CHECK(*s.wait(s.query(outsider)).ec == errc::unavailable);
    CHECK(*s.wait(s.execute(outsider, 1)).ec == errc::unavailable);
    CHECK(s[outsider].state().count == 0);
    REQUIRE(s[outsider].problems().size() == 1);
    CHECK(s[outsider].problems()[0].kind == problem_kind::not_a_member);

    auto const check_refused = [&](pending const& p) {
        auto const ec = *s.wait(p).ec;
        CHECK(ec == asio::error::invalid_argument);
        CHECK_THAT(ec.what(), Catch::Contains("make the change on one of its members"));
    };
    check_refused(s.remove(outsider, 2));
    check_refused(s.hand_over(outsider, s[2].status().leader == 2 ? 9 : 2));
    check_refused(s.add(outsider, s.address_of(outsider == 4 ? 3 : 2)));
    s.result(s.remove(outsider, outsider)); // A retry still succeeds.
    if (!is_operator)
        check_refused(s.add(outsider, s.address_of(outsider)));
    s.result(s.add(is_operator ? outsider : 2, s.address_of(outsider)));
    CHECK(s.result(s.query(outsider)) == 5);
    s.pass(1s);
    CHECK(s[outsider].problems().empty());
}

TEST_CASE("operation: a follower can remove itself, even if it never gets that entry")
{
    site s(3, [](replicated_options& o) { o.consensus.messages_under_way = 1; });
    s.occupy_disk(3, 200, [] {});
    s.result(s.execute(1, 5)); // It fills the window of member 3.
    s.result(s.remove(3, 3));
    CHECK(s[3].status().members.size() == 2);
    CHECK(s[3].status().applied < s[1].status().applied);
}

TEST_CASE("operation: a founder needs `joins` before its group outgrows its list")
{
    auto const founders = GENERATE(1U, 2U);
    auto const next = 2 * founders;
    site s(founders, [](replicated_options& o) { o.remote_admin = true; });
    if (founders == 2)
        s.grow(3);
    s.listed.push_back(s.address_of(next));
    s.add_machine(next);
    s.pass(2s);
    for (auto const on : {1U, next - 1}) { // Member 3 forwards it.
        auto const refused = *s.wait(s.add(on, s.address_of(next))).ec;
        CHECK(refused == asio::error::invalid_argument);
        CHECK_THAT(refused.what(),
                   Catch::Contains(".joins = " + std::to_string(s[1].status().identity)));
    }
    CHECK(s[1].problems().empty());

    s.secure_founders();
    s.result(s.add(1, s.address_of(next)));
    s.pass(1s);
    CHECK(s[1].problems().empty());
    s.start(1);
    CHECK(s.result(s.execute(1, 5)) == 5);
    CHECK(detail::find_problem(s[1].problems(), problem_kind::unsafe_founder) != nullptr);
}

TEST_CASE("operation: founders that have lost their disks join their group again")
{
    site s(2);
    s.result(s.execute(1, 100));
    for (member_id const id : {3U, 4U, 5U})
        s.grow(id);
    s.wipe(1);
    s.wipe(2);
    s.pass(20s);
    s.start(1);
    s.start(2);
    s.pass(5s);
    CHECK(s.result(s.query(1)) == 100);
    CHECK(s[1].status().identity == s[3].status().identity);
}

TEST_CASE("operation: with `joins`, members found no group and take no other")
{
    site s(3);
    s.result(s.execute(1, 7));
    auto const identity = s[1].status().identity;
    auto joins = identity + 1;
    s.tune = [&](replicated_options& o) { o.joins = joins; };
    s.start(3);
    s[3];
    CHECK(s.opened[3] == errc::wrong_cluster);

    s.wipe(3);
    s.start(3);
    s.pass(5s);
    CHECK(s[3].status().identity == 0);
    CHECK_THAT(s[3].status().why_no_leader, Catch::Contains("waits for a member of group"));

    joins = identity;
    s.start(3);
    CHECK(s.result(s.query(3)) == 7);

    for (member_id const id : {1U, 2U, 3U})
        s.wipe(id);
    for (member_id const id : {1U, 2U, 3U})
        s.start(id);
    s.pass(5s);
    CHECK(*s.wait(s.execute(1, 1)).ec == errc::unavailable);
}

TEST_CASE("operation: an empty member follows no caller that the others on its list do not know")
{
    site s(3);
    s.result(s.execute(1, 7));
    // Machine 3 is given to a new group, but the old one still has it as a member.
    s.wipe(3);
    s.listed = {s.address_of(3), s.address_of(4), s.address_of(5)};
    s.tune = [&](replicated_options& o) { o.members = s.listed; };
    s.add_machine(4);
    s.pass(2s);
    s.start(3);
    s.pass(3s);
    s.add_machine(5);
    s.pass(3s);
    CHECK(s[3].status().identity == 0);
    CHECK_THAT(s[4].status().why_no_leader, Catch::Contains("remove that member there"));
    s.result(s.remove(1, 3));
    s.pass(3s);
    CHECK(s.result(s.execute(3, 1)) == 1);
    CHECK(s.result(s.query(1)) == 7);
}

TEST_CASE("operation: an empty member prefers its list to callers with the same ids")
{
    site s(3);
    // A second group has the same ids on machines 4, 5 and 6.
    std::vector<member_address> second;
    for (member_id const id : {1U, 2U, 3U})
        second.push_back({id, s.address_of(id + 3).address});
    bool has_moved = false;
    s.tune = [&](replicated_options& o) {
        if (o.self > 3 || has_moved)
            o.members = second;
        if (o.self > 3)
            o.self -= 3;
    };
    for (member_id const machine : {4U, 5U, 6U})
        s.add_machine(machine);
    s.pass(2s);
    s.result(s.execute(5, 7));
    s.crash(4);
    s.pass(3s);

    // Its member 1 moves to an address that the first group still calls, and faster.
    s.wipe(1);
    second.front() = s.address_of(1);
    has_moved = true;
    s.machines.freeze("5");
    s.machines.freeze("6");
    s.start(1);
    s.pass(1s);
    s.machines.thaw("5");
    s.machines.thaw("6");
    s.pass(5s);
    CHECK(s[1].status().identity == s[5].status().identity);
}

TEST_CASE("operation: a command that has timed out does not come back after its key has expired")
{
    std::chrono::nanoseconds clock = 1000h;
    site s(3, [&](replicated_options& o) {
        o.storage.sessions.keys_for = 1min;
        o.storage.wall_clock = [&] { return clock.count(); };
    });
    s.pass(1s);
    s.machines.isolate("3");
    auto const first = s.once(3, std::string("pay"), 100);
    s.pass(1s);
    auto const unsent = s.execute(3, 1000);
    CHECK(*s.wait(first).ec == errc::timed_out);
    CHECK(s.result(s.once(1, std::string("pay"), 100)) == 100);
    CHECK(*s.wait(unsent).ec == errc::unavailable);
    clock += 2min;
    s.pass(2s); // The members learn that all clocks have moved.
    s.result(s.once(1, std::string("another"), 0));
    s.machines.heal();
    s.pass(3s);
    CHECK(s.result(s.execute(3, 1)) == 101);
}

TEST_CASE("operation: a key outlasts a copy of its command in a stalled connection")
{
    std::chrono::nanoseconds clock = 1000h;
    site s(3, [&](replicated_options& o) {
        o.patience = 500ms;
        o.network.silence_max = 10s;
        o.storage.sessions.keys_for = 1s;
        o.storage.wall_clock = [&] { return clock.count(); };
    });
    s.pass(3s);
    member_id const leader = s[1].status().leader, cut_off = leader == 3 ? 2 : 3;
    s.machines.isolate(std::to_string(cut_off));
    auto const stalled = s.once(cut_off, std::string("pay"), 100);
    CHECK(s.result(s.once(leader, std::string("pay"), 100)) == 100);
    CHECK(*s.wait(stalled).ec == errc::timed_out);
    clock += 4s;
    s.pass(3s);
    s.result(s.once(leader, std::string("another"), 0));
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.execute(leader, 1)) == 101);
}

TEST_CASE("operation: one wrong clock neither shortens nor prolongs the life of keys")
{
    std::chrono::nanoseconds clock = 10'000h, error = 0h;
    member_id const wrong = GENERATE(1U, 3U);
    site s(3, [&](replicated_options& o) {
        o.storage.wall_clock = [&, self = o.self] {
            return (self == wrong ? clock + error : clock).count();
        };
    });
    auto const pay = [&](member_id on, std::string const& key) {
        return s.result(s.once(on, key, 1));
    };
    CHECK(pay(2, "before") == 1);
    clock += 12h;
    s.pass(2s);
    error = std::chrono::hours(GENERATE(1000, -1000));
    CHECK(pay(wrong, "after") == 2);
    s.start(wrong);
    CHECK(pay(wrong, "before") == 1);

    clock += 13h;
    s.pass(2s);
    CHECK(pay(2, "before") == 3);
    CHECK(pay(2, "after") == 2);
    clock += 12h;
    s.pass(2s);
    CHECK(pay(wrong, "after") == 4);

    s.crash(2); // Of two clocks, the earlier one counts.
    s.start(wrong);
    CHECK(pay(wrong, "before") == 3);
}

TEST_CASE("operation: members that keep different numbers of results do not differ")
{
    site s(3, [](replicated_options& o) { o.storage.sessions.results = o.self == 3 ? 1 : 8; });
    for (std::uint64_t const number : {1U, 2U, 3U, 1U})
        s.result(s.once(1, client_command{7, number}, 1));
    s.pass(3s);
    CHECK(s.seen(1, 3).differs == 0);
    CHECK(s.result(s.query(3)) == 3);
}

TEST_CASE("operation: a member stops if a majority has chosen other entries")
{
    site s(3);
    s.pass(1s);
    std::map<std::string, std::vector<std::byte>> image;
    for (auto const& path : s.machines.disk("2").paths())
        image[path] = s.machines.disk("2").contents(path);
    s.machines.isolate("3");
    s.result(s.execute(1, 5));
    s.machines.isolate("1");
    s.wipe(2);
    for (auto const& [path, bytes] : image)
        s.machines.disk("2").put(path, bytes);
    s.start(2);
    s.pass(3s);
    CHECK(s.result(s.execute(3, 5)) == 5); // The results are equal, so only the logs show it.
    s.machines.heal();
    s.pass(3s);
    CHECK(*s.wait(s.query(1)).ec == errc::acknowledged_data_lost);
    CHECK(s.seen(3, 1).differs != 0);

    s.wipe(1);
    s.start(1);
    s.pass(5s);
    CHECK(s.result(s.execute(1, 1)) == 6);
    CHECK(s.seen(3, 1).differs == 0);
}

TEST_CASE("operation: a member with a damaged tail does not vouch for what it dropped")
{
    site s(3);
    s.machines.isolate("3");
    s.result(s.execute(1, 1000));
    s.crash(2);
    s.machines.isolate("1");
    s.damage_tail(2);
    for (int starts = 0; starts != 2; ++starts) { // The second one finds an intact log.
        s.start(2);
        s.pass(2s);
        CHECK(*s.wait(s.query(3)).ec == errc::unavailable);
        CHECK_THAT(s[2].status().why_no_leader, Catch::Contains("waits for member 1;"));
    }
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == 1000);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE(
    "operation: records that are lost earlier in a log neither hide a damaged tail nor feign one")
{
    bool const is_tail_damaged = GENERATE(true, false);
    site s(3);
    s.result(s.execute(1, 500));
    auto const [path, earlier] = s.log_end(2);
    s.result(s.execute(1, 1));
    s.pass(100ms);
    s.machines.isolate("3");
    s.result(s.execute(1, 1000));
    s.crash(2);
    s.machines.isolate("1");
    if (is_tail_damaged) // In its seal, so that nothing names the positions of the last write.
        s.machines.disk("2").flip(path, s.log_end(2).second - 1);
    s.machines.disk("2").flip(path, earlier - 300);
    s.start(2);
    s.pass(2s);
    auto const read = s.wait(s.query(3));
    CAPTURE(read.value);
    CHECK(*read.ec == (is_tail_damaged ? errc::unavailable : error_code()));
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == 1501);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("operation: a torn write does not pass for damage because of an earlier loss")
{
    site s(3);
    s.result(s.execute(1, 500));
    auto const [path, earlier] = s.log_end(2);
    s.result(s.execute(1, 1));
    s.pass(100ms);
    s.machines.isolate("3");
    s.result(s.execute(1, 1000));
    s.crash(2);
    s.crash(1);
    auto bytes = s.machines.disk("2").contents(path);
    auto const end = s.log_end(2).second;
    for (auto at = (end - 300) / 512 * 512; at != end; ++at)
        bytes[at] = std::byte{};
    s.machines.disk("2").put(path, bytes);
    s.machines.disk("2").flip(path, earlier - 300);
    s.machines.heal();
    s.start(2);
    s.pass(2s);
    CHECK(s.result(s.query(3)) == 501);
}

TEST_CASE("operation: a damaged tail counts even if the log has lost its list of members")
{
    site s(3);
    s.result(s.execute(1, 1));
    s.pass(100ms);
    s.machines.isolate("3");
    s.result(s.execute(1, 1000));
    s.crash(2);
    s.machines.isolate("1");
    auto const [path, end] = s.log_end(2);
    auto const bytes = s.machines.disk("2").contents(path);
    auto const text = as_text(bytes);
    REQUIRE(text.find(":7000") != text.npos);
    for (auto at = text.find(":7000"); at != text.npos; at = text.find(":7000", at + 1))
        s.machines.disk("2").flip(path, at);
    s.machines.disk("2").flip(path, end - 1);
    s.start(2);
    s.machines.heal();
    s.machines.isolate("1");
    s.pass(2s);
    CHECK(*s.wait(s.query(3)).ec == errc::unavailable);
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == 1001);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("operation: a member does not vouch for a last page that it cannot read")
{
    site s(3);
    auto const last_page = [&s] { return (s.log_end(2).second - 1) / 4096 * 4096; };
    s.machines.isolate("3");
    for (int i = 0; i != 50; ++i) // These fill the first page.
        s.result(s.execute(1, 1));
    auto const sum = s.result(s.execute(1, 1000));
    s.crash(2);
    s.machines.isolate("1");
    s.machines.disk("2").spoil(s.log_end(2).first, last_page());
    s.start(2);
    s.pass(2s);
    CHECK(*s.wait(s.query(3)).ec == errc::unavailable);
    s.machines.heal();
    s.pass(5s);
    CHECK(s.result(s.query(2)) == sum);
    CHECK(s.seen(3, 2).role == member_role::voter);
}

TEST_CASE("operation: a group whose tails are all damaged waits, unless it has one member")
{
    auto const count = GENERATE(1U, 3U);
    site s(count);
    s.result(s.execute(1, 10));
    s.pass(1s);
    s.result(s.execute(1, 1000));
    s.pass(20ms); // All members write it.
    for (member_id id = 1; id <= count; ++id)
        s.crash(id);
    for (member_id id = 1; id <= count; ++id)
        s.damage_tail(id);
    for (member_id id = 1; id <= count; ++id)
        s.start(id);
    s.pass(20s);
    if (count == 1) {
        CHECK(s.result(s.execute(1, 1)) >= 11);
    } else {
        CHECK(*s.wait(s.query(1)).ec == errc::unavailable);
        CHECK_THAT(s[1].status().why_no_leader, Catch::Contains("perdure-inspect alone"));
    }
}

TEST_CASE("operation: a change of members does not wait for the next regular heartbeat")
{
    site s(3);
    s.tune = [](replicated_options& o) {
        o.consensus.election_timeout = 4s;
        o.patience = 200ms;
    };
    for (member_id id = 1; id <= 3; ++id)
        s.start(id);
    s.pass(30s);
    for (member_id const id : {1U, 2U, 3U, 1U, 2U, 3U})
        CHECK(*s.wait(s.add(id, s.address_of(3))).ec == error_code());
}

TEST_CASE("operation: a damaged tail does not cost the vote that a group of two has just given")
{
    site s(1);
    s.secure_founders();
    s.listed.push_back(s.address_of(2));
    s.add_machine(2);
    s.add(1, s.address_of(2));
    REQUIRE(s.machines.run_until(
        [&] {
            return s[1].status().members.size() == 2 && s.seen(1, 2).role == member_role::voter;
        },
        5s));
    s.crash(2);
    s.damage_tail(2);
    s.start(2);
    s.pass(15s);
    CHECK(s.result(s.execute(2, 5)) == 5);
}

TEST_CASE("operation: a member catches up although each fetch outlasts several snapshots")
{
    std::function<void()> slow_down;
    site s(3, [](replicated_options& o) {
        o.storage.snapshot_every_bytes = o.self == 3 ? 1'000'000 : 1000;
        o.consensus.bytes_kept = 0;
        o.consensus.command_bytes_max = 1000;
        o.consensus.bytes_waiting_max = 2000;
    });
    auto const work = [&s] {
        s.result(s.execute(1, 200));
        s.pass(20ms);
    };
    s.wipe(3);
    for (int i = 0; i != 50; ++i)
        work();
    s.start(3);
    s[3];
    slow_down = [&] { s.occupy_disk(3, 150, slow_down); };
    slow_down();
    // A snapshot is far older than that when it has arrived.
    bool follows = false;
    for (int i = 0; i != 500 && !follows; ++i) {
        work();
        follows = s[3].state().count + 600 >= s[1].state().count;
    }
    CHECK(follows);
}

TEST_CASE("operation: a member that cannot load a fetched snapshot says so, and tries rarely")
{
    site s(3, [](replicated_options& o) {
        o.storage.snapshot_every_bytes = 1000;
        o.consensus.bytes_kept = 0;
    });
    s.machines.isolate("3");
    s.pass(30s); // Its connections end.
    for (int i = 0; i != 20; ++i)
        s.result(s.execute(1, 500));
    s.pass(1s);
    auto failures = std::make_shared<int>();
    letters::failures = failures;
    s.machines.heal();
    s.pass(20s);
    CHECK(*failures < 20);
    auto const problems = s[3].status().problems;
    CHECK(std::ranges::count(problems, problem_kind::snapshot_failed, &health_problem::kind) == 1);
    failures = nullptr;
    s.pass(6s);
    CHECK(s.result(s.query(3)) == 10'000);
    CHECK(s[3].status().problems.empty());
}
