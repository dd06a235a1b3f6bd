// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Transactions that a group decides. tests/search/transaction.cpp has the drawn faults.

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "transaction/branches.hpp"
#include <perdure/transaction/replicated_transactions.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

using namespace transaction_test;

TEST_CASE(
    "transaction group: G1 to G8 any machine is lost at any moment, and the others end what it "
    "has left",
    "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    int made = 0, given_up = 0;
    for (member_id lost = 1; lost <= 3; ++lost) // Machine 1 coordinates, and any may lead a group.
        for (int moment = 0; moment < 30; moment += by_depth(1, 2, 14)) {
            CAPTURE(lost, moment);
            branches<money> all(7, [](auto& c, world const& w, member_id id) {
                return std::make_shared<branch<money>>(
                    w, c.group(id, "a", 7000), c.group(id, "b", 7001), c.group(id, "money", 7002),
                    transaction_options{.silence_max = 2s});
            });
            all.until_open();
            all.fill(10, 10);
            all.machines.run_for(1s);
            auto const first = all.at(1);
            bool reported = false;
            first->money.async_commit("1", first->a.change(-5), first->b.change(5))(
                [&](error_code ec, transaction_result const& r) { reported = !ec && r; });
            all.machines.run_for(moment * 500us);
            bool const before = reported;
            all.machines.crash(all.name(lost));

            auto const left = all.at(lost == 3 ? 2 : 3);
            all.machines.run_for(15s);
            CHECK(left->a.in_doubt().empty());
            CHECK(left->b.in_doubt().empty());
            CHECK(left->money.untold().empty());
            CHECK(left->a.state().cents + left->b.state().cents == 20);
            CHECK((left->a.state().cents == 5 || !before));
            ++(left->a.state().cents == 5 ? made : given_up);
            CHECK(left->money.status().leader != lost);
        }
    CHECK(made > by_depth(10, 5, 0));
    CHECK(given_up > 0);
}

TEST_CASE("transaction group: settling does not flood a log that is slower than silence_max",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    simulation::options narrow;
    narrow.network.delay_min = 10ms;
    narrow.network.stream_window = 2048;
    auto const make = [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002),
                                               transaction_options{.silence_max = 100ms});
    };
    branches<money> all(1, make, narrow);
    all.until_open();
    all.machines.run_for(1s);

    // A coordinator stops before it has a vote, and leaves its promises to the others.
    constexpr std::size_t count = 200;
    auto const first = all.at(1), left = all.at(2);
    for (std::size_t id = 0; id != count; ++id)
        first->money.async_commit(std::to_string(id), first->a.change(1),
                                  first->b.change(1))([](error_code, auto const&) {});
    first->money.async_close([](error_code) {});
    auto const before = left->money.status().applied;
    all.until([&] { return !left->a.in_doubt().empty(); });
    all.machines.run_for(30s);
    CHECK(left->a.in_doubt().size() + left->b.in_doubt().size() == 0);
    // Two members write a fence and a release for two participants. A few releases may repeat.
    CHECK(left->money.status().applied - before < 12 * count);
}

TEST_CASE("transaction group: an id that is too large for the group leaves nothing in doubt",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        auto small = c.group(id, "money", 7002);
        small.consensus.command_bytes_max = 4096;
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               small, transaction_options{.silence_max = 2s});
    });
    all.until_open();
    all.fill(10, 10);
    auto const first = all.at(1);
    error_code why;
    first->money.async_commit(std::string(5000, 'i'), first->a.change(-5), first->b.change(5))(
        [&](error_code ec, transaction_result const&) { why = ec; });
    all.machines.run_for(15s);
    CHECK(why == errc::too_large);
    CHECK(first->a.in_doubt().empty());
    CHECK(first->a.state().held == 0);
    CHECK(first->a.state().cents == 10);
}

TEST_CASE("transaction group: transactions begin while a participant is rebuilt",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.fill(10, 10);
    auto const first = all.at(1);
    first->a.async_change(account::malformed)([](error_code, bool) {});
    all.until([&] {
        try {
            return first->a.state().cents != 10;
        } catch (boost::system::system_error const&) {
            return true;
        }
    });
    bool committed = false;
    first->money.async_commit("1", first->a.change(-5), first->b.change(5))(
        [&](error_code, transaction_result const& r) { committed = r.committed; });
    CHECK_THROWS(first->a.state());
    CHECK(first->a.in_doubt().empty()); // The metrics read it.
    all.machines.run_for(3s);
    CHECK(committed);
    CHECK(first->a.state().cents == 5);
}

TEST_CASE("transaction group: tries of one id do not refuse each other", "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.at(1)->a.async_hand_over(1, [](error_code) {});
    all.at(1)->b.async_hand_over(2, [](error_code) {});
    all.machines.run_for(1s);
    for (int id = 0; id != 10; ++id) {
        all.fill(5, 5); // Each account has enough for one try.
        int committed = 0;
        for (member_id i = 1; i <= 3; ++i) {
            auto const b = all.at(i);
            b->money.async_commit(std::to_string(id), b->a.change(-5), b->b.change(-5))(
                [&](error_code, transaction_result const& r) { committed += r.committed; });
        }
        all.machines.run_for(3s);
        REQUIRE(committed == 3);
        CHECK(all.at(1)->a.state().cents + all.at(1)->b.state().cents == 0);
    }
}

TEST_CASE("transaction group: a call does not report an abort that is older than itself",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.fill(10, 10);
    std::vector<bool> committed;
    auto const commit = [&](member_id on, long cents) {
        auto const b = all.at(on);
        b->money.async_commit("1", b->a.change(-cents), b->b.change(cents))(
            [&](error_code, transaction_result const& r) { committed.push_back(r.committed); });
    };
    // Member 1 is frozen while the group aborts its try, and while member 2 commits another one.
    all.at(1)->a.async_hand_over(2, [](error_code) {});
    all.at(1)->b.async_hand_over(2, [](error_code) {});
    all.at(1)->money.async_hand_over(2, [](error_code) {});
    all.machines.run_for(1s);
    auto const before = all.at(2)->money.status().applied;
    commit(1, 15);
    all.until([&] { return all.at(2)->money.status().applied != before; });
    all.machines.freeze(all.name(1));
    all.at(2)->a.async_change(5)([](error_code, bool) {});
    all.machines.run_for(100ms);
    commit(2, 15);
    all.machines.run_for(100ms);
    REQUIRE(committed == std::vector{true});
    all.machines.thaw(all.name(1));
    commit(1, 15);
    all.machines.run_for(1s);
    CHECK(committed == std::vector{true, false, true});
}

TEST_CASE("transaction group: tries of one id do not refuse another transaction",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    for (int moment = 0; moment != 24; ++moment) {
        CAPTURE(moment);
        all.fill(10, 1); // Enough for two transactions, but not for three tries.
        int committed = 0;
        auto const commit = [&](member_id on, std::string const& id) {
            auto const b = all.at(on);
            b->money.async_commit(id + std::to_string(moment), b->a.change(-5), b->b.change(5))(
                [&](error_code, transaction_result const& r) { committed += r.committed; });
        };
        commit(1, "twice");
        // The second try comes beside the first one, or after its commit.
        all.machines.run_for(moment * 500us);
        commit(2, "twice");
        all.machines.run_for(1ms);
        commit(3, "other");
        all.machines.run_for(2s);
        REQUIRE(committed == 3);
        CHECK(all.at(1)->a.state().cents == 0);
    }
}

TEST_CASE("transaction group: a contradiction that is found in the background is reported",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    std::vector<std::string> heard;
    transaction_options options{.silence_max = 2s};
    options.on_contradiction = [&](std::string const& participant, std::string const& id) {
        heard.push_back(participant + ' ' + id);
    };
    branches<money> all(1, [&](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002), options);
    });
    all.until_open();
    all.at(1)->a.async_hand_over(2, [](error_code) {});
    all.machines.run_for(1s);
    all.at(1)->money.async_commit("order", all.at(1)->a.change(5), all.at(1)->b.change(5))(
        [](error_code, transaction_result const&) {});
    auto& a = all.at(2)->a;
    all.until([&] { return !a.in_doubt().empty(); });
    all.machines.crash(all.name(1));
    a.async_force(a.in_doubt().begin()->first, true)([](error_code, bool) {});
    all.machines.run_for(10s);
    REQUIRE(!heard.empty()); // Both members may have found it.
    CHECK(heard.front() == "a order");
    CHECK(all.at(2)->money.counters().contradicted + all.at(3)->money.counters().contradicted ==
          heard.size());
    std::size_t reported = 0;
    for (member_id const id : {2U, 3U, 2U, 3U}) {
        all.at(id)->money.async_settle(
            [&](error_code, transaction_report const& r) { reported += r.contradicted.size(); });
        all.machines.run_for(1s);
    }
    CHECK(reported == heard.size());
}

TEST_CASE("transaction group: a member that opens late as restored leaves no new try in doubt",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(
            w, c.group(id, "a", 7000), c.group(id, "b", 7001), c.group(id, "money", 7002),
            transaction_options{.silence_max = 2s, .restored = true});
    });
    all.until_open();
    all.machines.crash(all.name(3));
    all.machines.restart(all.name(3));
    all.until_open();
    all.fill(10, 10);
    all.machines.run_for(1s);

    auto const first = all.at(1);
    int committed = 0;
    auto const transfer = [&](char const* id) {
        first->money.async_commit(id, first->a.change(-1), first->b.change(1))(
            [&](error_code, transaction_result const& r) { committed += r.committed; });
    };
    transfer("1");
    transfer("2");
    all.machines.run_for(1s);
    CHECK(committed == 2);
    transfer("3");
    all.until([&] { return !first->a.in_doubt().empty(); });
    all.machines.crash(all.name(1));
    all.machines.run_for(15s);
    CHECK(all.at(2)->a.in_doubt().empty());
    CHECK(all.at(2)->b.in_doubt().empty());
    CHECK(all.at(2)->a.state().cents + all.at(2)->b.state().cents == 20);
}

TEST_CASE("transaction group: a reported abort stops a call that waits behind another one",
          "[transaction][sim]")
{
    using money = basic_replicated_transactions<world>;
    branches<money> all(1, [](auto& c, world const& w, member_id id) {
        return std::make_shared<branch<money>>(w, c.group(id, "a", 7000), c.group(id, "b", 7001),
                                               c.group(id, "money", 7002));
    });
    all.until_open();
    all.fill(10, 10);
    int ended = 0, aborted = 0, committed = 0;
    auto const commit = [&](member_id on) {
        auto const b = all.at(on);
        b->money.async_commit("1", b->a.change(-15),
                              b->b.change(15))([&](error_code, transaction_result const& r) {
            ++ended;
            aborted += r.aborted ? 1 : 0;
            committed += r.committed ? 1 : 0;
        });
    };
    all.machines.isolate(all.name(1));
    commit(1);
    all.machines.run_for(std::chrono::seconds(GENERATE(range(1, 13))));
    commit(1); // In some runs, the first call has proposed its abort by now.
    commit(2);
    all.until([&] { return aborted != 0; });
    all.at(2)->a.async_change(5)([](error_code, bool) {});
    all.machines.run_for(100ms);
    all.machines.heal();
    all.until([&] { return ended == 3; });
    CHECK(committed == 0);
}
