// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/fleet_ring.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/jump_hash.hpp>
#include <perdure/ring/published.hpp>
#include <perdure/simulation.hpp>
#include <perdure/world/metrics.hpp>

#include <chrono>
#include <map>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace perdure;
using namespace std::chrono_literals;
using followed_ring = basic_hash_ring<node_id>;

TEST_CASE("follow_event: readers get a new ring only if it has changed", "[detector]")
{
    published shared{failover_ring(followed_ring{1, 2, 3})};
    decltype(shared)::reader view(shared);
    auto const* const first = &view.get();
    CHECK(!follow_event(shared, {2, peer_change::suspect}));
    CHECK(&view.get() == first);

    CHECK(follow_event(shared, {2, peer_change::down}));
    CHECK(!first->is_down(2));
    CHECK(view.get().is_down(2));
    CHECK(!follow_event(shared, {2, peer_change::down}));
}

TEST_CASE("follow_event: a failover_ring keeps its nodes and their weights", "[detector]")
{
    followed_ring ring{1, 2};
    ring.add(3, 4);
    published shared{failover_ring(ring)};
    CHECK(!follow_event(shared, {3, peer_change::suspect}));
    CHECK(!follow_event(shared, {4, peer_change::up}));
    for (auto const back : {peer_change::up, peer_change::restarted}) {
        CHECK(follow_event(shared, {3, peer_change::down}));
        CHECK(!follow_event(shared, {3, peer_change::suspect}));
        CHECK(shared.latest().is_down(3));
        CHECK(follow_event(shared, {3, back}));
        for (int key = 0; key != 100; ++key)
            REQUIRE(shared.latest().node_for(key) == ring.node_for(key));
    }

    failover_ring shards(jump_hash(3));
    CHECK(!follow_event(shards, {(node_id{1} << 32) + 1, peer_change::down}));
    CHECK(follow_event(shards, {1, peer_change::down}));
    CHECK(shards.size() == 2);
}

TEST_CASE("follow_event: live availability counts the time from down to up", "[detector]")
{
    namespace av = perdure::availability;
    av::assumption const plan{av::two_state(av::mtbf(100s), av::mttr(1s))};
    time_point const begin{};
    av::live<> seen([](auto parts) { return av::series(parts); }, {{"a", plan}, {"b", plan}},
                    begin);

    follow_event(seen, 1, {7, peer_change::suspect, begin + 1s});
    CHECK(seen.works_now());
    follow_event(seen, 1, {7, peer_change::down, begin + 2s});
    follow_event(seen, 1, {7, peer_change::suspect, begin + 3s});
    CHECK(!seen.works_now());
    follow_event(seen, 1, {7, peer_change::restarted, begin + 5s});
    follow_event(seen, 1, {7, peer_change::down, begin + 6s});
    follow_event(seen, 1, {7, peer_change::up, begin + 7s});
    CHECK(seen.seen(1, begin + 10s) == av::evidence(2, 2, 6s, 4s));
    CHECK(seen.seen(0, begin + 10s) == av::evidence(0, 0, 10s, 0s));
    CHECK_THROWS_AS(follow_event(seen, 2, {8, peer_change::down, begin + 11s}), std::out_of_range);
}

TEST_CASE("follow_event: units are found by id, and keep their evidence when members change",
          "[detector]")
{
    namespace av = perdure::availability;
    av::assumption const plan{av::two_state(av::mtbf(100s), av::mttr(1s))};
    time_point const begin{};
    av::live<> seen([](auto parts) { return av::series(parts); }, {{"7", plan}, {"30", plan}},
                    begin);
    CHECK(!follow_event(seen, {4, peer_change::down, begin + 1s}));
    CHECK(seen.works_now());
    CHECK(follow_event(seen, {30, peer_change::down, begin + 2s}));

    CHECK_THROWS_AS(seen.assign({{"4", plan}, {"4", plan}}, begin + 3s), std::invalid_argument);
    CHECK(seen.index_of("30") == 1U);
    seen.assign({{"30", plan}, {"5", plan}, {"4", plan, false}}, begin + 3s);
    CHECK(!follow_event(seen, {7, peer_change::down, begin + 4s}));
    CHECK(follow_event(seen, {30, peer_change::up, begin + 5s}));
    CHECK(!seen.works_now());
    CHECK(follow_event(seen, {4, peer_change::up, begin + 6s}));
    CHECK(seen.seen(0, begin + 10s) == av::evidence(1, 1, 7s, 3s));
    CHECK(seen.seen(2, begin + 10s) == av::evidence(0, 0, 4s, 3s)); // An arrival is no repair.
}

// The loop of the manual. The detector has only a seed, and the ring and the model have nodes 1 to 3.
struct follower {
    using detector = basic_heartbeats<phi_accrual, simulation::world>;

    follower(simulation::world const& w, detector::options_type const& o)
        : peers(w, o),
          all_up([](auto parts) { return availability::series(parts); },
                 {{"1", plan}, {"2", plan}, {"3", plan}, {"switch", plan}}, w.now())
    {
        services.set(o.node, o.description.data);
        peers.open();
        follow();
    }
    void follow()
    {
        peers.async_wait_event([this](error_code ec, peer_event const& event) {
            if (ec)
                return;
            if (event.observer == event.node)
                own_events << event.change << ": " << event << '\n';
            follow_event(ring, event);
            follow_event(all_up, event);
            follow_event(services, peers, event);
            has_moved_keys = has_moved_keys || ring.latest().size() != 3;
            follow();
        });
    }

    availability::assumption plan{
        availability::two_state(availability::mtbf(720h), availability::mttr(10min))};
    detector peers;
    published<failover_ring<followed_ring>> ring{failover_ring(followed_ring{1, 2, 3})};
    availability::live<> all_up;
    fleet_ring services;
    std::ostringstream own_events;
    bool has_moved_keys = false;
};

struct followers {
    void start(node_id id)
    {
        machines.add(std::to_string(id), [this, id](simulation::world const& w) {
            follower::detector::options_type o{.node = id, .listen = "0.0.0.0:7100"};
            if (is_seed_listed)
                o.peers = {{1, {machines.address("1"), 7100}}};
            else
                o.join.seeds = {seed};
            for (auto const other : expected)
                o.peers.push_back({other});
            o.description.data = "pod-" + std::to_string(id) + ' ' + std::to_string(id);
            o.observers = has_observers;
            auto const made = std::make_shared<follower>(w, o);
            at[id] = made.get();
            return made;
        });
    }
    void restart(std::string const& name)
    {
        machines.crash(name);
        machines.restart(name);
    }

    bool has_observers;
    bool is_seed_listed = false;
    std::vector<node_id> expected{};
    std::map<node_id, follower*> at{};
    simulation::cluster machines{1};
    std::string seed = machines.address("1").to_string() + ":7100";
};

TEST_CASE("follow_event: a node that joins knows which members are missing", "[detector]")
{
    using availability::unit_state;
    followers fleet{GENERATE(false, true)};
    CAPTURE(fleet.has_observers);
    auto& at = fleet.at;
    auto const now = [&] { return fleet.machines.world_of("2").now(); };

    // A slow start: node 1 is alone beyond its grace, and then misses node 3.
    fleet.start(1);
    fleet.machines.run_for(10s);
    fleet.start(2);
    fleet.machines.run_for(4s);
    CHECK(at[1]->ring.latest().size() == 2);
    CHECK(at[1]->all_up.status(now()).units ==
          std::vector{unit_state::unobserved, unit_state::up, unit_state::down, unit_state::up});
    CHECK(at[1]->all_up.seen(1, now()).down >= 10s);
    CHECK(at[2]->all_up.works_now());
    fleet.machines.run_for(2s);
    CHECK(!at[2]->all_up.works_now());
    fleet.start(3);
    fleet.machines.run_for(10s);
    CHECK(at[1]->ring.latest().size() == 3);
    CHECK(at[1]->all_up.works_now());
    CHECK(at[1]->all_up.value(fleet.machines.world_of("1").now()) < 1e-3);

    fleet.restart("2");
    fleet.machines.run_for(10s);
    CHECK(!at[2]->has_moved_keys);
    CHECK(at[2]->all_up.measured(now()).down == 0s);

    fleet.machines.crash("3");
    fleet.restart("2");
    fleet.start(4);
    fleet.machines.run_for(10s);
    CHECK(at[2]->ring.latest().is_down(3));
    CHECK(at[2]->ring.latest().size() == 2);
    CHECK(at[2]->all_up.state(2) == unit_state::down);

    // Of the later members, node 4 runs already and node 5 never starts.
    auto ring = at[2]->ring.latest();
    ring.assign({1, 2, 4, 5});
    CHECK(ring.size() == 3);
    CHECK(ring.is_down(5));
    at[2]->all_up.assign({{"2", at[2]->plan}, {"4", at[2]->plan}, {"5", at[2]->plan}}, now());
    at[1]->peers.leave();
    at[4]->peers.leave();
    fleet.machines.run_for(1s);
    CHECK(at[2]->all_up.status(now()).units ==
          std::vector{unit_state::unobserved, unit_state::left, unit_state::down});
    CHECK(at[2]->all_up.seen(1, now()).failures == 0);
}

TEST_CASE("follow_event: a node that is alone takes all keys when its grace ends", "[detector]")
{
    using availability::unit_state;
    followers fleet{GENERATE(false, true)};
    CAPTURE(fleet.has_observers);
    fleet.start(2);
    fleet.machines.run_for(4s);
    auto& lone = *fleet.at[2];
    CHECK(!lone.has_moved_keys);
    fleet.machines.run_for(2s);
    CHECK(lone.ring.latest().size() == 1);
    CHECK(lone.ring.latest().node_for(7) == 2U);
    CHECK(lone.services.size() == 1);
    CHECK(lone.all_up.status(fleet.machines.world_of("2").now()).units ==
          std::vector{unit_state::down, unit_state::unobserved, unit_state::down, unit_state::up});

    fleet.start(1);
    fleet.start(3);
    fleet.machines.run_for(10s);
    CHECK(lone.ring.latest().size() == 3);
    CHECK(lone.all_up.works_now());
    CHECK(lone.all_up.seen(0, fleet.machines.world_of("2").now()).failures == 0);
    CHECK(lone.own_events.str() == "suspect: this node hears no peer after its startup grace\n");
    CHECK(fleet.at[1]->own_events.str().empty());
}

TEST_CASE("follow_event: a node that stalls at its start moves no keys", "[detector]")
{
    followers fleet{GENERATE(false, true)};
    if (GENERATE(false, true))
        fleet.expected = {1, 2, 3};
    CAPTURE(fleet.has_observers, fleet.expected);
    fleet.start(1);
    fleet.start(2);
    fleet.machines.run_for(1s);
    fleet.start(3);
    fleet.machines.freeze("3");
    fleet.machines.run_for(10s);
    fleet.machines.thaw("3");
    fleet.machines.run_for(10s);
    CHECK(fleet.at[3]->services.size() == 3);
    CHECK(!fleet.at[3]->has_moved_keys);
    CHECK(fleet.at[3]->all_up.measured(fleet.machines.world_of("3").now()).down == 0s);
}

TEST_CASE(
    "follow_event: with observers, a node that failed before the start is down, and no failure",
    "[detector]")
{
    followers fleet{.has_observers = true, .is_seed_listed = true};
    if (GENERATE(false, true))
        fleet.expected = {2, 3};
    CAPTURE(fleet.expected);
    fleet.start(1);
    fleet.start(3);
    fleet.machines.run_for(1s);
    fleet.machines.crash("3");
    fleet.machines.run_for(2s);
    fleet.start(2);
    fleet.machines.run_for(6s);
    CHECK(fleet.at[2]->ring.latest().is_down(3));
    CHECK(fleet.at[2]->all_up.state(2) == availability::unit_state::down);
    CHECK(fleet.at[2]->all_up.seen(2, fleet.machines.world_of("2").now()).failures == 0);
}

TEST_CASE("follow_event: a fleet_ring has the data of the peers that are not down", "[detector]")
{
    followers fleet{GENERATE(false, true)};
    CAPTURE(fleet.has_observers);
    auto const expect = [&](hash_ring const& ring) {
        fleet.machines.run_for(10s);
        for (node_id const id : {1U, 2U})
            CHECK(fleet.at[id]->services.ring().fingerprint() == ring.fingerprint());
    };
    hash_ring ring;
    for (node_id id = 1; id <= 4; ++id) {
        fleet.start(id);
        ring.add("pod-" + std::to_string(id), static_cast<double>(id));
    }
    expect(ring);
    fleet.machines.crash("3");
    fleet.at[4]->peers.describe({.data = "pod-4 0.5"});
    ring.remove("pod-3");
    ring.set_weight("pod-4", 0.5);
    expect(ring);
    fleet.machines.restart("3");
    fleet.at[4]->peers.describe({.data = "pod-4 heavy"});
    ring.add("pod-3", 3);
    ring.remove("pod-4");
    expect(ring);
}

TEST_CASE("follow_event: live availability has metrics", "[detector]")
{
    namespace av = perdure::availability;
    time_point const begin{};
    av::live<> seen([](auto parts) { return av::series(parts); },
                    {{"7", {av::two_state(av::mtbf(9s), av::mttr(1s))}}}, begin);
    follow_event(seen, {7, peer_change::down, begin + 9s});
    follow_event(seen, {7, peer_change::up, begin + 10s});
    follow_event(seen, {7, peer_change::down, begin + 19s, {.cause = peer_cause::left}});
    std::ostringstream out;
    out << metric_set().add(seen.status(begin + 20s), "all");
    CAPTURE(out.str());
    for (auto const* const line :
         {"estimated_ratio{name=\"all\"} 0.9375\n", "measured_ratio{name=\"all\"} 0.95\n",
          "window_seconds{name=\"all\",state=\"left\"} 1\n",
          "parts{name=\"all\",state=\"left\"} 1\n"})
        CHECK(out.str().find(line) != std::string::npos);
}

} // namespace
