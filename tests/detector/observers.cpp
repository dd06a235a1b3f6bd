// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "membership/simulated_fleet.hpp"
#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "support/thrown.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct observed : bench::simulated_fleet {
    explicit observed(std::uint64_t seed = 1, double loss = 0)
        : simulated_fleet(true, seed, {.network = {.loss = loss}})
    {
        on_event = [this](node_id viewer, peer_event const& e) {
            if (e.change == peer_change::down && running.contains(viewer))
                downs.insert(e.node);
            if (viewer == 1)
                log << e << '\n';
        };
    }
    std::string take_log()
    {
        auto text = log.str();
        log.str({});
        return text;
    }

    std::set<node_id> downs;
    std::ostringstream log; // of node 1
};

} // namespace

TEST_CASE("observers: a quiet node sends one small datagram in each interval", "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(GENERATE(2U, 40U)));
    auto const traffic = f.measure(5s);
    CHECK(traffic.datagrams == 10);
    CHECK(traffic.bytes == 580);
}

TEST_CASE("observers: a shorter pause is never down, and a longer one is down for all",
          "[detector][sim]")
{
    auto const [count, option, pause] =
        GENERATE(table<node_id, std::optional<std::chrono::nanoseconds>, std::chrono::milliseconds>(
            {{2, {}, 500ms}, {3, {}, 500ms}, {25, {}, 659ms}, {8, 300ms, 300ms}, {8, 2s, 2s}}));
    for (auto const seed : searched_seeds(20)) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/observers");
        CAPTURE(count, pause.count());
        observed f(seed);
        f.common.tolerated_pause = option;
        REQUIRE(f.form(count));
        for (int i = 0; i != 5; ++i) {
            f.machines.run_for(f.machines.random().between(500ms, 600ms));
            f.machines.freeze("2");
            f.machines.run_for(pause - 1ms);
            f.machines.thaw("2");
        }
        f.machines.run_for(1s);
        REQUIRE(f.downs.empty());

        f.machines.freeze("2");
        f.running.erase(2);
        REQUIRE(f.until_agreed(pause + 170ms));
        f.machines.thaw("2");
        f.running.insert(2);
        REQUIRE(f.until_agreed(500ms));
        CHECK(f.downs == std::set<node_id>{2}); // The frozen node blames nobody.
    }
}

TEST_CASE("observers: a closed port is no worse than a pause, by default", "[detector][sim]")
{
    observed f;
    f.common.watches_closed_ports = GENERATE(false, true);
    REQUIRE(f.form(5));
    f[2].close(); // A firewall that rejects packets looks the same.
    f.machines.run_for(490ms);
    f[2].open();
    f.machines.run_for(1s);
    CHECK(f.downs.contains(2) == f.common.watches_closed_ports);
    CHECK(f.until_agreed(0s));
}

TEST_CASE("observers: half of a fleet is down within twice the time for one node",
          "[detector][sim]")
{
    for (auto const seed : searched_seeds(10)) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/observers");
        observed f(seed, 0.01);
        REQUIRE(f.form(61));
        std::set<node_id> dead{61};
        f.crash(61);
        auto const for_one = f.until_agreed(2s).value();
        while (dead.size() != 31)
            if (auto const id = 1 + f.machines.random().below(60); dead.insert(id).second)
                f.crash(id);
        CHECK(f.until_agreed(2 * for_one));
        CHECK(f.downs == dead);
    }
}

TEST_CASE("observers: a dead node goes down even if no witness can be asked", "[detector][sim]")
{
    observed f;
    node_id const count = GENERATE(3U, 4U);
    REQUIRE(f.form(count));
    for (node_id id = 1; id != count; ++id) // Three survivors can only send in a circle.
        if (id == 1 || count == 4)
            f.machines.block(f.name(id), f.name(id % (count - 1) + 1));
    f.machines.run_for(5s);
    f.crash(count);
    f.machines.run_for(5s);
    for (auto const id : f.running)
        CHECK(f[id].status(count) == peer_status::down);
    f.take_log();
    f.machines.run_for(5s);
    CHECK(f.take_log().empty());
}

TEST_CASE("observers: a node that missed a leave brings no removed node back", "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(30));
    f.running.erase(30);
    f.split({2});
    f.machines.block("30", "2");
    f.leave(30);
    f.machines.run_for(20ms);
    for (auto const id : f.running)
        CHECK((id == 2 || f[id].remove_peer(30)));
    f.take_log();
    f.machines.heal();
    f.machines.run_for(2s);
    CHECK(f.until_agreed(0s));
    CHECK(f.take_log().empty());
    CHECK(f[2].evidence(30)->cause == peer_cause::left);
    CHECK_FALSE(f[1].status(30));
    CHECK(f[1].peers_count() == 28);

    SECTION("it may start again")
    {
        f.start(30);
        CHECK(f.until_agreed(2s));
    }
    SECTION("it may be listed")
    {
        CHECK(f[1].add_peer(heartbeat_peer{30}));
        CHECK(f[1].status(30) == peer_status::down);
    }
}

TEST_CASE("observers: a node whose loop blocks again and again keeps the fleet's view",
          "[detector][sim]")
{
    auto const runs_for = GENERATE(1ms, 120ms);
    CAPTURE(runs_for.count());
    observed f;
    REQUIRE(f.form(6));
    for (int turn = 0; turn != 40; ++turn) {
        if (turn == 20) {
            f.crash(3);
            f.start(7);
        }
        f.machines.freeze("5");
        f.machines.run_for(700ms);
        f.machines.thaw("5");
        f.machines.run_for(runs_for);
    }
    CHECK(f.sees(5, f.running));
    CHECK(f.downs == std::set<node_id>{3, 5});
}

TEST_CASE("observers: the events of a silence and of a restart", "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(4));
    f.take_log();
    f.crash(3);
    f.machines.run_for(2s);
    CHECK(f.take_log() == "node 3 suspect (was up): silent for 400.0 ms, silent peers 1 of 3\n"
                          "node 3 down (was suspect): silent for 500.0 ms, silent peers 1 of 3\n");
    f.start(3);
    f.machines.run_for(2s);
    CHECK(f.take_log().starts_with("node 3 restarted (was down): boot "));
    CHECK(f[1].address(3) == asio::ip::udp::endpoint(f.machines.address("3"), 7100));
}

TEST_CASE("observers: loss, a bad link, or a deaf or mute node convicts no healthy node",
          "[detector][sim]")
{
    for (auto const seed : searched_seeds(20)) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/observers");
        observed f(seed, seed % 2 == 0 ? 0.1 : 0.01);
        REQUIRE(f.form(seed % 4 < 2 ? 5 : 12));
        auto const observer = f.name(f.observer_of(2));
        f.machines.block("2", observer);
        f.machines.block(observer, "2");
        f.machines.run_for(10s);
        REQUIRE(f.downs.empty());
        f.machines.heal();

        for (bool const is_deaf : {true, false}) {
            f.running.erase(2);
            for (auto const id : f.running)
                f.machines.block(is_deaf ? f.name(id) : "2", is_deaf ? "2" : f.name(id));
            f.machines.run_for(5s);
            REQUIRE(f.until_agreed(0s));
            f.machines.heal();
            f.machines.run_for(5s);
            f.running.insert(2);
            REQUIRE(f.until_agreed(0s));
        }
        CHECK(f.downs == std::set<node_id>{2});
    }
}

TEST_CASE("observers: each side of a partition agrees, and so do all after it", "[detector][sim]")
{
    std::set<node_id> side, rest;
    observed f(1, 0.01);
    REQUIRE(f.form(20));
    for (auto const size = GENERATE(1U, 2U, 10U); auto const id : f.running)
        (id > 20 - size ? side : rest).insert(id);
    f.split(side);
    f.machines.run_for(8s);
    CHECK(f.until_agreed(0s, side));
    CHECK(f.until_agreed(0s, rest));
    f.downs.clear();
    f.machines.heal();
    CHECK(f.until_agreed(3s));
    f.machines.run_for(3s);
    CHECK(f.downs.empty());
}

TEST_CASE("observers: a lone survivor passes no dead node on to a new one", "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(3));
    f.crash(2);
    f.crash(3);
    REQUIRE(f.until_agreed(3s));
    f.take_log();
    f.start(4);
    f.machines.run_for(3s);
    CHECK(f.take_log() == "node 4 up (was unknown): heard after 0.0 ms\n");
    CHECK(f[4].peers() == std::vector<node_id>{1});
}

TEST_CASE("observers: a node that slept very long brings no forgotten node back", "[detector][sim]")
{
    observed f;
    f.common.join.forget_after = 10s;
    REQUIRE(f.form(5));
    f.machines.freeze("2");
    f.crash(3);
    f.machines.run_for(15s);
    CHECK(f[1].peers() == std::vector<node_id>{4, 5});
    f.take_log();
    f.machines.thaw("2");
    REQUIRE(f.until_agreed(3s));
    CHECK(f.take_log().find("node 3") == std::string::npos);
}

TEST_CASE("observers: listed peers are seeds, and are never forgotten", "[detector][sim]")
{
    observed f;
    f.common.join = {.forget_after = 5s};
    for (node_id id = 1; id <= 3; ++id)
        f.common.peers.push_back({id, {f.machines.address(f.name(id)), 7100}});
    f.common.peers.push_back({9});
    REQUIRE(f.form(4));
    f.crash(3);
    f.crash(4);
    f.machines.run_for(15s);
    CHECK(f[1].peers() == std::vector<node_id>{2, 3, 9});
    CHECK(f[1].evidence(9)->cause == peer_cause::never_heard);
    CHECK(f[1].status(9) == peer_status::down);
    CHECK(f[1].problems().empty());
    CHECK(f[1].remove_peer(9));
    f[1].set_estimator_options({});
    f[1].hear(3);
    CHECK(f[1].status(3) == peer_status::down);
    CHECK(f[1].problems() ==
          std::vector<std::string>{
              "hear() has no effect with `observers`; remove the call",
              "set_estimator_options() has no effect with `observers`; remove the call"});
}

TEST_CASE("observers: of two processes with one id, the earlier reports the problem",
          "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(4));
    auto o = f.common;
    o.node = 3;
    o.join.seeds = {f.machines.address("1").to_string() + ":7100"};
    std::shared_ptr<observed::node> twin;
    f.machines.add("twin", [&](simulation::world const& w) {
        twin = std::make_shared<observed::node>(bench::counting_world(w), o);
        twin->open();
    });
    f.machines.run_for(3s);
    f.take_log();
    f.machines.run_for(10s);
    CHECK(f.take_log().empty()); // The two do not take turns.
    auto& earlier = f[1].evidence(3)->boot == twin->sender().boot() ? f[3] : *twin;
    CHECK(earlier.problems().at(0).starts_with("another process also runs as node 3"));
}

TEST_CASE("observers: only a node's observers judge its progress", "[detector][sim]")
{
    observed f;
    std::size_t reports = 0;
    f.common.on_work = [&](work_event const& e) { reports += e.status == work_status::hung; };
    REQUIRE(f.form(12));
    f[2].set_progress({.done = 1, .pending = 5});
    f.machines.run_for(15s);
    std::size_t observers = 0;
    for (auto const id : f.running)
        observers += f[id].work(2).has_value();
    CHECK(reports == observers);
    CHECK((observers >= 1 && observers <= 4));

    // Node 2 had other observers meanwhile.
    for (node_id id = 13; id != 40; ++id)
        f.start(id);
    f.machines.run_for(2s);
    f[2].set_progress({.done = 6});
    for (node_id id = 13; id != 40; ++id)
        f.leave(id);
    f.machines.run_for(2s);
    for (auto const id : f.running)
        CHECK(f[id].work(2).value_or(work_event()).status != work_status::hung);
}

TEST_CASE("observers: the rate of a node's work is right", "[detector][sim]")
{
    observed f;
    f.common.progress = [&] {
        return work_progress{static_cast<std::uint64_t>(f.machines.now() / 10ms), 1000};
    };
    REQUIRE(f.form(12));
    auto const work = f[f.observer_of(2)].work(2).value();
    CHECK(work.status == work_status::working);
    CHECK((work.rate > 99 && work.rate < 101));
}

TEST_CASE("observers: a node that has left is no company for a lone survivor", "[detector][sim]")
{
    observed f;
    REQUIRE(f.form(4));
    auto const survivor = GENERATE(range<node_id>(1, 4));
    f[4].leave();
    f.running.erase(4);
    f.machines.run_for(1s);
    for (node_id id = 1; id != 4; ++id)
        if (id != survivor)
            f.crash(id);
    CHECK(f.until_agreed(3s));
}

TEST_CASE("observers: a bad tolerated_pause is named", "[detector][asio]")
{
    asio::io_context io;
    for (auto const pause : {299ms, 10'001ms})
        CHECK(test::thrown([&] {
                  heartbeats(
                      io, {.listen = "localhost:0", .observers = true, .tolerated_pause = pause});
              }) %
              "tolerated_pause is");
    CHECK(heartbeats(io, {.node = 1, .tolerated_pause = 1s})
              .problems()
              .at(0)
              .starts_with("`tolerated_pause` needs `observers`"));
}

TEST_CASE("observers: each protocol reports the options that it ignores", "[detector][asio]")
{
    using options = heartbeats::options_type;
    auto [o, with_observers, without] = GENERATE(table<options, std::string, std::string>(
        {{{.monitor = {.startup_grace = 1s}}, "", ""},
         {{.monitor = {.down_after = 5s}}, "`monitor.down_after`", ""},
         {{.monitor = {.pulse = 5s}}, "`monitor.pulse`", ""},
         {{.monitor = {.stall_patience = 5}}, "`monitor.stall_patience`", ""},
         {{.monitor = {.earlier_boot_after = 5s}}, "`monitor.earlier_boot_after`", ""},
         {{.estimator = {.threshold = 9}}, "`estimator`", ""},
         {{.join = {.forget_after = 5s}}, "", "`join`"}}));
    o.node = 1;
    o.listen = "127.0.0.1:0";
    o.observers = GENERATE(false, true);
    asio::io_context io;
    std::string named;
    for (auto const& problem : heartbeats(io, o).problems())
        named += problem.substr(0, problem.find(' '));
    CHECK(named == (o.observers ? with_observers : without));
}
