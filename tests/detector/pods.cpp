// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What an autoscaled fleet needs, with and without observers.

#include "membership/simulated_fleet.hpp"
#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/metrics.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <sstream>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct pods : bench::simulated_fleet {
    explicit pods(simulation::options const& faults = {})
        : simulated_fleet(GENERATE(false, true), 1, faults)
    {
        UNSCOPED_INFO("observers: " << common.observers);
        on_event = [this](node_id, peer_event const& e) { events.push_back(e); };
    }
    bool has_problem(node_id id, std::string const& text)
    {
        return std::ranges::any_of((*this)[id].problems(),
                                   [&](std::string const& p) { return p.starts_with(text); });
    }
    auto count(peer_change change) const
    {
        return std::ranges::count(events, change, &peer_event::change);
    }

    std::vector<peer_event> events;
};

struct toy_key {
    static constexpr std::size_t tag_size = 8;
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const
    {
        store_little<std::uint64_t>(tag.data(), crc32c(message));
    }
};

// The published test vectors of FNV-1a.
static_assert(id_of("") == 0xcbf29ce484222325 && id_of("foobar") == 0x85944171f73967e8);

} // namespace

TEST_CASE("pods: a description comes with the first event, and each change with another",
          "[detector][sim]")
{
    pods f;
    node_description const longest{std::string(255, 'n'), std::string(511, '\0') + '\xff'};
    f.common.description = longest;
    f.common.keys = authentication(toy_key{});
    REQUIRE(f.form(4));
    CHECK(f[1].description(2) == longest);
    CHECK(f.events.size() == 12);

    f.events.clear();
    f.describe(2, "");
    REQUIRE(f.until_agreed(200ms));
    REQUIRE(f.events.size() == 3);
    CHECK((std::ostringstream() << f.events[0]).str() ==
          "node 2 up (was up): changed its description");

    CHECK(test::thrown([&] { f[2].describe({.data = std::string(513, 'x')}); }) %
          "node_description::data is 513");
    CHECK(test::thrown([&] { f[2].describe({.name = std::string(256, 'x')}); }) %
          "node_description::name is 256");
    f.leave(3);
    REQUIRE(f.until_agreed(200ms));
    CHECK(f[1].description(3) == longest);
    CHECK(f[1].description(9) == node_description());
}

TEST_CASE("pods: events and metrics show names, and a leave is no failure", "[detector][sim]")
{
    pods f;
    for (auto const* name : {"", "orders-2", "orders\n3"}) {
        f.common.description.name = name;
        f.start(f.running.size() + 1);
    }
    REQUIRE(f.until_agreed(5s));
    f.events.clear();
    f.leave(2);
    f.crash(3);
    REQUIRE(f.until_agreed(5s));
    std::ostringstream out;
    for (auto const& e : f.events)
        out << e << '\n';
    write_metrics(out, static_cast<pods::node const&>(f[1]));
    for (auto const* text :
         {"node orders-2 down (was up): said that it leaves", "node orders?3 down",
          "perdure_members{state=\"down\"} 1\n", "perdure_members{state=\"left\"} 1\n",
          "perdure_detector_suspicion{peer=\"2\",peer_name=\"orders-2\"}"})
        CHECK_THAT(out.str(), Catch::Contains(text));
    CHECK(f[1].status(2) == peer_status::down);
}

TEST_CASE("pods: a node that joins lists its heard peers once, after its startup grace",
          "[detector][sim]")
{
    pods f;
    std::ostringstream out;
    f.on_grace_end = [&](peer_event const& e) {
        if (e.observer == 1U && e.heard == std::vector<node_id>{2})
            out << f.machines.now() / 100ms << ' ' << e << '\n';
    };
    f.common.monitor.startup_grace = 8250ms;
    REQUIRE(f.form(3));
    f.crash(3);
    f.machines.run_for(20s);
    CHECK(out.str() == "82 node 2 up (was up): still heard after the startup grace\n");
}

TEST_CASE("pods: departed nodes cost little, and a first node without seeds is found among them",
          "[detector][sim]")
{
    pods f;
    REQUIRE(f.form(3));
    auto const before = f.measure(10s).datagrams;
    for (node_id id = 4; id != 44; ++id) {
        f.start(id);
        f.machines.run_for(1500ms);
        id % 2 == 0 ? f.leave(id) : f.crash(id);
    }
    f.machines.run_for(10s);
    CHECK(f[1].peers_count() == 42);
    CHECK(f.measure(10s).datagrams < before + 4.5);

    // Node 3 is nobody's seed, and now has only a dead one.
    f.kill(3);
    for (node_id id = 44; id != 74; ++id) {
        f.start(id);
        f.machines.run_for(1500ms);
        f.leave(id);
    }
    f.common.join.seeds = {f.machines.address("5").to_string() + ":7100"};
    f.start(3);
    CHECK(f.until_agreed(7s));

    f.split({1});
    f.machines.run_for(1min);
    f.machines.heal();
    CHECK(f.until_agreed(5s));
}

TEST_CASE("pods: a leave survives lost datagrams", "[detector][sim]")
{
    pods f;
    REQUIRE(f.form(6));
    f.events.clear();
    // Node 1 gets nothing of the first messages.
    for (auto const other : f.running)
        f.machines.block(f.name(other), "1");
    f[6].leave();
    f.running.erase(6);
    f.machines.run_for(1ms);
    f.machines.heal();
    REQUIRE(f.until_agreed(350ms));
    for (auto const& e : f.events)
        CHECK(e.evidence.cause == peer_cause::left);
}

TEST_CASE("pods: a leave just before the end reaches nearly all, despite loss", "[detector][sim]")
{
    simulation::options faults;
    faults.network.loss = 0.1;
    pods f(faults);
    f.common.monitor.down_after = 1h;
    REQUIRE(f.form(16));
    for (node_id id = 16; id != 1; --id) {
        f.leave(id);
        f.machines.run_for(50ms);
    }
    CHECK(f.count(peer_change::down) >= 118); // Of 120. A single datagram would reach about 108.
}

TEST_CASE("pods: a node that has left still follows the fleet while it drains", "[detector][sim]")
{
    pods f;
    REQUIRE(f.form(4));
    f[4].leave();
    f.running.erase(4);
    f.events.clear();
    f.machines.run_for(30s);
    CHECK(f.events.size() == 3);
    f.crash(3);
    f.machines.run_for(3s);
    CHECK(f.sees(4, {1, 2}));
    CHECK(f[4].problems().empty());

    f[4].close();
    f[4].open();
    f.machines.run_for(1s);
    CHECK(f[1].status(4) == peer_status::up);
}

TEST_CASE("pods: a repeated leave is one event, even if the program removes the node",
          "[detector][sim]")
{
    bench::simulated_fleet f(false);
    f.common.monitor.admit_unknown = true;
    REQUIRE(f.form(2));
    int downs = 0;
    f.on_event = [&](node_id viewer, peer_event const& e) {
        if (viewer == 1 && e.change == peer_change::down)
            downs += f[1].remove_peer(e.node) ? 1 : 0;
    };
    f[2].leave();
    f.machines.run_for(3s);
    CHECK(downs == 1);
}

TEST_CASE("pods: problems() names a deaf or mute node, silent seeds and refused joins",
          "[detector][sim]")
{
    pods f;
    REQUIRE(f.form(4));
    for (auto const* other : {"1", "2", "3"})
        f.machines.block(other, "4");
    f.machines.run_for(20s);
    CHECK(f.has_problem(4, "this node hears none of its peers"));
    CHECK(f.has_problem(4, "no seed answers: '" + f.machines.address("1").to_string() + ":7100'"));
    CHECK(f.sees(1, {2, 3}));
    CHECK(f[1].problems().empty());
    f.machines.heal();
    REQUIRE(f.until_agreed(5s));
    CHECK(f[4].problems().empty());

    for (auto const* other : {"1", "2", "3"}) // Now it is mute.
        f.machines.block("4", other);
    f.machines.run_for(30s);
    CHECK(f.has_problem(4, "this node hears none of its peers"));
    f.machines.heal();
    REQUIRE(f.until_agreed(5s));

    f.common.monitor.peers_max = 3;
    f.crash(1);
    f.start(1);
    REQUIRE(f.until_agreed(10s));
    f.start(5);
    f.machines.run_for(3s);
    CHECK(f.has_problem(1, "a node was refused"));
}

TEST_CASE("pods: the last pod, which is its own seed, has no problem", "[detector][sim]")
{
    pods f;
    f.common.join.seeds = {f.machines.address("1").to_string() + ":7100"};
    REQUIRE(f.form(3));
    f.leave(2);
    f.leave(3);
    f.machines.run_for(1min);
    CHECK(f[1].problems().empty());
}

TEST_CASE("pods: nodes that differ in `observers` report that", "[detector][sim]")
{
    pods f;
    f.start(1);
    f.common.observers = !f.common.observers;
    f.start(2);
    f.machines.run_for(2s);
    CHECK(f.has_problem(1, "a node of this cluster runs with"));
    CHECK(f[1].peers().empty());
}

TEST_CASE("pods: a running fleet gets its first key in three rolling restarts", "[detector][sim]")
{
    pods f;
    REQUIRE(f.form(4));
    for (auto const& keys : {authentication(no_key()).accept(toy_key{}),
                             authentication(toy_key{}).accept(no_key()), authentication(toy_key{})})
        for (node_id id = 1; id <= 4; ++id) {
            f.common.keys = keys;
            f.kill(id);
            f.start(id);
            f.machines.run_for(3s);
            REQUIRE(f.until_agreed(0s));
            CHECK(f[id].listener_counters().not_authentic == 0);
        }
    f.common.keys = {};
    f.start(5);
    f.machines.run_for(3s);
    CHECK(f.sees(1, {2, 3, 4}));
}

TEST_CASE("pods: a closed port shortens the wait for a killed process only", "[detector][sim]")
{
    pods f;
    f.common.watches_closed_ports = true;
    REQUIRE(f.form(5));
    f.machines.run_for(6s);
    f.events.clear();
    f.kill(5);
    CHECK(f.until_agreed(f.common.observers ? 200ms : 360ms));
    REQUIRE(f.events.size() == 4);
    CHECK((std::ostringstream() << f.events[0]).str() ==
          "node 5 down (was up): its port is closed, silent peers 1 of 4");
    f.crash(4);
    CHECK_FALSE(f.until_agreed(450ms));
    CHECK(f.until_agreed(2s));
}

TEST_CASE("pods: a forged \"port unreachable\" convicts no node that still answers",
          "[detector][sim]")
{
    simulation::options faults;
    faults.network.loss = 0.1;
    pods f(faults);
    f.common.watches_closed_ports = true;
    struct forgery {
        forgery() { bench::counting_socket::forges_closed_ports = true; }
        ~forgery() { bench::counting_socket::forges_closed_ports = false; }
    } const forged;
    REQUIRE(f.form(5));
    f.machines.run_for(1min);
    CHECK(f.count(peer_change::down) == 0);
}

TEST_CASE("pods: real sockets report a closed port, which costs other peers no heartbeat",
          "[detector][asio]")
{
    asio::io_context io;
    heartbeats::options_type o{.node = 1, .listen = "127.0.0.1:0", .join = {.enabled = true}};
    o.observers = GENERATE(false, true);
    o.watches_closed_ports = true;
    o.interval = 20ms;
    std::vector<heartbeats> all;
    for (; o.node <= 3; ++o.node) {
        all.emplace_back(io, o).open();
        o.join.seeds = {"127.0.0.1:" + std::to_string(all[0].local_endpoint().port())};
    }
    auto const run_until = [&](auto is_done) {
        for (auto const end = std::chrono::steady_clock::now() + 60s; !is_done(); io.run_for(5ms))
            REQUIRE(std::chrono::steady_clock::now() < end);
    };
    run_until(
        [&] { return all[0].status(2) == peer_status::up && all[2].status(2) == peer_status::up; });
    bool is_port_closed = false;
    all[1].close();
    run_until([&] {
        all[0].async_wait_event(
            [&](error_code, peer_event const& e) { is_port_closed |= e.evidence.port_closed; });
        return is_port_closed;
    });
    CHECK(all[0].status(2) == peer_status::down);
    CHECK(all[0].sender().counters().failed == 0);
    for (auto& n : all)
        n.close();
    io.run_for(60s);
    CHECK(io.stopped());
}
