// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Nodes of a sharded state that come, go and fail.

#include "fleet.hpp"
#include "support/depth.hpp"

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>
#include <vector>

namespace {

using namespace sharded_tests;

/// The copies that `after` has in other places than `before`.
std::size_t moved(std::vector<std::vector<member_id>> const& before,
                  std::vector<std::vector<member_id>> const& after)
{
    std::size_t count = 0;
    for (std::size_t n = 0; n != after.size(); ++n)
        for (auto const id : after[n])
            count += std::ranges::count(before[n], id) == 0;
    return count;
}

} // namespace

TEST_CASE("sharded: three nodes become five and three, and no call fails")
{
    fleet f(24, GENERATE(1U, 3U));
    f.found(3);
    CHECK(f.run<long>(f[1]["a"].async_execute_once("early", "a", 1)).second == 1);
    f.start(4);
    f.start(5);
    load calls(f, {1, 2, 3, 4, 5});
    f.machines.run_for(2s);
    CHECK(!f.problem(4, problem_kind::not_a_member).empty());

    REQUIRE(!f.add(4));
    REQUIRE(!f.add(5, 2));
    f.await([&] {
        auto const s = f[1].status();
        for (auto const& g : s.shards)
            REQUIRE(g.voters.size() - g.lagging.size() >= 3);
        return s.nodes.size() == 5 && s.misplaced == 0;
    });
    f.await([&] {
        auto const nodes = f[1].status().nodes;
        auto const [least, most] =
            std::ranges::minmax(nodes, {}, &perdure::sharded_node_status::leads);
        return most.leads - least.leads <= 2 && least.copies >= 9;
    });

    REQUIRE(!f.error_of(f[1].async_drain(1)));
    REQUIRE(!f.error_of(f[5].async_drain(2)));
    CHECK(f.error_of(f[5].async_drain(3)) == boost::asio::error::invalid_argument);
    f.machines.run_for(10s);
    calls.stop();
    CHECK(calls.errors.empty());
    CHECK(calls.longest < 100ms);
    CHECK(f.directories(1).empty());
    CHECK(f.directories(2).empty());

    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.crash("node3");
    CHECK(f.run<long>(f[4]["a"].async_execute_once("early", "a", 1)).second == 1);
    CHECK(f.sum(5) == calls.succeeded + 1);
}

TEST_CASE("sharded: a fourth node gets 26 small shards a second")
{
    auto const shards = by_depth(1024U, 128U, 128U);
    fleet f(shards);
    f.found(3);
    f.fill(1, 100);
    f.start(4);
    auto& first = f[1];
    auto const began = f.machines.now();
    REQUIRE(!f.add(4));
    while (first.status().misplaced != 0 && f.machines.now() - began < 1min)
        f.machines.run_for(100ms);
    auto const took = (f.machines.now() - began) / 1ms;
    CAPTURE(took);
    CHECK(first.status().nodes[3].copies > shards * 2 / 3);
    CHECK(took <= 30'000 * shards / 1024);
    CHECK(f.sum(4) == 100);
}

TEST_CASE("sharded: large shards move at the rate of the option")
{
    constexpr std::uint64_t shard_bytes = 200'000, rate = 100'000;
    fleet f(16);
    f.options.move_bytes_per_second = rate;
    f.found(3);
    for (std::uint32_t n = 0; n != 16; ++n) {
        auto const shard = f[1][perdure::shard_key::of_shard(n)];
        REQUIRE(!f.run<long>(shard.async_execute(std::string(shard_bytes, 'x'), 1)).first);
    }
    if (GENERATE(false, true)) { // The sizes then come from the snapshots.
        for (member_id id = 1; id <= 3; ++id) {
            REQUIRE(!f.error_of(f[id].async_close()));
            f.machines.restart(fleet::name(id));
            f.machines.run_for(5s);
        }
    }
    f.start(4);
    auto const began = f.machines.now();
    auto const seconds = [&] {
        return static_cast<std::uint64_t>((f.machines.now() - began) / 1s);
    };
    auto const moved_bytes = [&] { return f[1].status().nodes[3].copies * shard_bytes; };
    REQUIRE(!f.add(4));
    f.await([&] {
        REQUIRE(moved_bytes() <= (seconds() + 2) * rate + shard_bytes);
        return f[1].status().misplaced == 0;
    });
    CHECK(moved_bytes() >= 8 * shard_bytes);
    CHECK(seconds() <= moved_bytes() * 3 / 2 / rate);
}

TEST_CASE("sharded: one node with one copy grows, and hands everything over")
{
    fleet f(5);
    f.options.copies = 1;
    f.found(1);
    f.fill(1);
    f.start(2);
    auto const refused = f.add(2);
    CHECK(refused == boost::asio::error::invalid_argument);
    f.options.joins = f[1].status().identity;
    CHECK_THAT(refused.what(), Catch::Contains(".joins = " + std::to_string(f.options.joins)));

    f.machines.restart("node1");
    f.machines.restart("node2");
    f.machines.run_for(10s);
    REQUIRE(!f.add(2));
    REQUIRE(!f.error_of(f[1].async_drain(1)));
    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.restart("node2");
    CHECK(f.sum(2) == 40);
    f.settle(2);
}

TEST_CASE("sharded: a first node gets its missing copies as the cluster grows")
{
    fleet f(3);
    f.found(1);
    f.fill(1);
    f.options.joins = f[1].status().identity;
    f.machines.restart("node1");
    f.machines.run_for(10s);
    for (member_id const id : {2U, 3U}) {
        f.start(id);
        REQUIRE(!f.add(id));
    }
    f.settle();
    f.machines.crash("node1");
    CHECK(f.sum(2) == 40);
    f.machines.run_for(15s);
    CHECK(f[3].status().current);
}

TEST_CASE("sharded: a lost node is replaced after five minutes, and not before")
{
    fleet f;
    f.found(4);
    f.fill(1);
    auto const before = f.voters();
    f.machines.crash("node4");
    f.fill(2);
    f.machines.run_for(290s);
    CHECK(f.voters() == before);
    f.await([&] { return f.voters() == std::vector(8, std::vector<member_id>{1, 2, 3}); }, 1min);
    CHECK_THAT(f.problem(1, problem_kind::member_unreachable),
               Catch::Contains("has given up node 4"));

    SECTION("it returns, and gets its share back")
    {
        f.machines.restart("node4");
        f.await([&] { return f[1].status().nodes[3].copies == 6; });
    }
    SECTION("it is drained while it is down")
    {
        CHECK(!f.error_of(f[1].async_drain(4)));
        CHECK(f[1].problems().empty());
        f.machines.restart("node4");
        f.await([&] { return f.directories(4).empty(); });
    }
    CHECK(f.sum(4) == 80);
}

TEST_CASE("sharded: restarts, a partition and the loss of most nodes move nothing")
{
    fleet f;
    f.options.replace_after = 10s;
    f.found(5);
    f.fill(1);
    auto const before = f.voters();
    auto const watch = [&](perdure::simulation::duration time) {
        for (auto const end = f.machines.now() + time; f.machines.now() < end;
             f.machines.run_for(100ms))
            REQUIRE(f[1].status().misplaced == 0);
    };
    for (member_id id = 2; id <= 5; ++id) {
        f.await([&] { return f[1].status().nodes[id - 1].can_stop; });
        REQUIRE(!f.error_of(f[id].async_close()));
        watch(5s);
        f.machines.restart(fleet::name(id));
        watch(2s);
    }
    f.machines.partition({{"node1", "node2", "node3"}, {"node4", "node5"}});
    watch(40s);
    f.machines.heal();
    watch(10s);
    for (member_id id = 3; id <= 5; ++id)
        f.machines.freeze(fleet::name(id));
    watch(30s);
    for (member_id id = 3; id <= 5; ++id) {
        f.machines.thaw(fleet::name(id));
        watch(3s);
    }
    watch(20s);
    CHECK(f.voters() == before);
    CHECK(f.sum(5) == 40);
}

TEST_CASE("sharded: a node that has lost its disk gets its copies back")
{
    fleet f;
    f.found(3);
    f.fill(1);
    for (member_id id = 1; id <= 3; ++id) {
        f.machines.crash(fleet::name(id));
        f.machines.wipe(fleet::name(id));
        f.machines.restart(fleet::name(id));
        f.machines.run_for(10s);
        f.settle(id);
    }
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: copies spread over the zones, and follow the weights")
{
    fleet f(32);
    f.zones = 3;
    f.found(6);
    auto const check_zones = [&] {
        for (auto const& voters : f.voters()) {
            std::set<member_id> zones;
            for (auto const id : voters)
                zones.insert(id % 3);
            REQUIRE(zones.size() == 3);
        }
    };
    auto const before = f.voters();
    auto const had = f[1].status().nodes[3].copies;
    REQUIRE(!f.error_of(f[1].async_set_weight(4, 10)));
    f.await([&] {
        check_zones();
        return f[1].status().misplaced == 0;
    });
    auto const has = f[1].status().nodes[3].copies;
    CHECK(has >= 26);
    CHECK(moved(before, f.voters()) == has - had);
    CHECK(f.error_of(f[1].async_set_weight(7, 1)) == boost::asio::error::invalid_argument);
    CHECK(f.error_of(f[1].async_set_weight(4, 0)) == boost::asio::error::invalid_argument);
}

TEST_CASE("sharded: a move to a node that never returns is given up")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.start(4);
    REQUIRE(!f.add(4));
    f.await([&] { return f[1].status().moves != 0; });
    f.machines.crash("node4");
    f.machines.run_for(5s);
    CHECK(!f.error_of(f[1].async_drain(4)));
    f.settle();
    CHECK(f.voters() == std::vector(8, std::vector<member_id>{1, 2, 3}));
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a long timeout of calls delays no drain")
{
    fleet f(8, GENERATE(1, 2, 3));
    f.options.patience = 1h;
    f.found(3);
    for (member_id id = 1; id <= 3; ++id) { // One of them is the planner.
        f.start(id + 3);
        REQUIRE(!f.add(id + 3, id));
        REQUIRE(!f.error_of(f[id].async_drain(id)));
        f.await([&] { return f.directories(id).empty(); }, 30s);
    }
}

TEST_CASE("sharded: a long timeout of calls does not prolong a move to a dead node")
{
    fleet f;
    f.options.patience = 1h;
    f.found(3);
    f.start(4);
    REQUIRE(!f.add(4));
    REQUIRE(f.machines.run_until([&] { return f[1].status().moves != 0; }, 1min));
    auto const delay = GENERATE(0ms, 10ms, 30ms, 100ms, 300ms);
    CAPTURE(delay.count());
    f.machines.run_for(delay);
    f.machines.crash("node4");
    f.machines.run_for(5s);
    auto const began = f.machines.now();
    SECTION("a drain of that node")
    {
        CHECK(!f.error_of(f[1].async_drain(4)));
    }
    SECTION("a close of the others")
    {
        for (member_id id = 1; id <= 3; ++id)
            CHECK(!f.error_of(f[id].async_close()));
    }
    CHECK((f.machines.now() - began) / 1s < 40);
}

TEST_CASE("sharded: a long timeout of calls does not prolong a hand-over to a dead node")
{
    fleet f(16);
    f.options.patience = 1h;
    f.found(3);
    f.start(4);
    REQUIRE(!f.add(4));
    // Its link fails just before the first leader of a shard hands over to it.
    auto& observer = f[1];
    REQUIRE(f.machines.run_until([&] { return observer.status().nodes[3].copies != 0; }, 1min));
    f.machines.run_for(GENERATE(range(0, 12)) * 100ms);
    f.machines.freeze("node4");
    f.machines.run_for(4s);
    auto const began = f.machines.now();
    CHECK(!f.error_of(f[1].async_drain(4)));
    CHECK((f.machines.now() - began) / 1s < 20);
}

TEST_CASE("sharded: a short timeout of calls also bounds the last close")
{
    fleet f;
    f.options.patience = 1s;
    f.found(3);
    for (member_id id = 1; id <= 3; ++id) {
        f.machines.run_for(5s);
        auto const began = f.machines.now();
        CHECK(!f.error_of(f[id].async_close()));
        CHECK((f.machines.now() - began) / 1ms < 2000);
    }
}

TEST_CASE("sharded: one bad link stops no move, and is named")
{
    member_id const other = GENERATE(1U, 2U, 3U);
    CAPTURE(other);
    fleet f(16);
    f.found(5);
    f.fill(1);
    f.machines.block("node4", fleet::name(other));
    f.machines.block(fleet::name(other), "node4");
    f.machines.run_for(20s);
    // If the link is the planner's, the other node counts as away until it is replaced.
    bool const is_planners = !f[5].status().nodes[3].reachable;
    CHECK_THAT(f.problem(other, problem_kind::member_unreachable),
               Catch::Contains(is_planners ? "no report from node 4" : "no answer from member 4"));
    auto const began = f.machines.now();
    CHECK(!f.error_of(f[5].async_drain(5)));
    // The drain may have made one of the two the planner.
    auto const nodes = f[5].status().nodes;
    bool const hears_all = std::ranges::all_of(nodes, &perdure::sharded_node_status::reachable);
    CAPTURE(hears_all);
    CHECK((f.machines.now() - began) / 1s < (hears_all ? 60 : 360));
    CHECK(f.sum(5) == 40);

    f.machines.heal();
    f.settle();
    f.await([&] { return f[4].problems().empty() && f[other].problems().empty(); });
}

TEST_CASE("sharded: a dead node is drained at once, even while others of its zone are dead")
{
    fleet f;
    f.zones = 3;
    f.found(9);
    f.fill(1);
    for (auto const* const dead : {"node3", "node6", "node9"})
        f.machines.crash(dead);
    f.machines.run_for(20s);
    auto const began = f.machines.now();
    for (member_id const id : {3U, 6U, 9U})
        REQUIRE(!f.error_of(f[1].async_drain(id)));
    CHECK(f.machines.now() - began < 1min);
    f.settle();
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a new node replaces a dead one at once")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.crash("node3");
    f.machines.run_for(20s);
    f.start(4);
    REQUIRE(!f.add(4));
    f.machines.run_for(10s);
    auto const began = f.machines.now();
    REQUIRE(!f.error_of(f[1].async_drain(3)));
    CHECK(f.machines.now() - began < 1min);
    CHECK(f.voters() == std::vector(8, std::vector<member_id>{1, 2, 4}));
}

TEST_CASE("sharded: a second node is replaced after the first")
{
    fleet f;
    f.options.replace_after = 5s;
    f.found(5);
    for (member_id const id : {5U, 4U}) {
        f.machines.crash(fleet::name(id));
        f.await([&] { return f[1].status().nodes[id - 1].copies == 0; });
        f.settle();
    }
}

TEST_CASE("sharded: the map survives the loss of the largest of three zones")
{
    fleet f;
    f.list(5);
    for (auto& n : f.options.nodes)
        n.zone = n.id <= 2 ? std::to_string(n.id) : "large";
    f.options.copies = 2;
    for (member_id id = 1; id <= 5; ++id)
        f.start(id);
    f.settle();
    for (member_id id = 3; id <= 5; ++id)
        f.machines.crash(fleet::name(id));
    f.machines.run_for(20s);
    CHECK(!f.error_of(f[1].async_set_weight(1, 2)));
}

TEST_CASE("sharded: the first node with a zone gets only its share")
{
    fleet f(16);
    f.found(5);
    f.start(6);
    auto zoned = f.place(6);
    zoned.zone = "b";
    REQUIRE(!f.error_of(f[1].async_add_node(zoned)));
    f.settle();
    CHECK(f[1].status().nodes[5].copies <= 12);
}

TEST_CASE("sharded: a leader that cannot reach the planner hands its shards over")
{
    fleet f(16);
    f.found(5);
    f.machines.run_for(5s);
    // One of these four is the planner, or node 5 itself.
    auto const other = fleet::name(GENERATE(1U, 2U, 3U, 4U));
    f.machines.block("node5", other);
    f.machines.block(other, "node5");
    f.machines.run_for(20s);
    auto const s = f[other == "node1" ? 2 : 1].status();
    for (auto const& n : s.nodes)
        CHECK((n.reachable || n.leads == 0));
    CHECK(std::ranges::count(s.shards, 0U, &perdure::shard_status::leader) == 0);
}

TEST_CASE("sharded: calls follow a node to its new address")
{
    fleet f;
    f.options.copies = 1;
    f.found(3);
    f.fill(1);
    auto moved_node = f.place(3);
    moved_node.address.back() = '1';
    f.before_construction = [&](world const&, perdure::sharded_options& o) {
        if (o.self == 3)
            o.nodes[2] = moved_node;
        return nullptr;
    };
    f.machines.restart("node3");
    f.machines.run_for(10s);
    REQUIRE(!f.error_of(f[1].async_add_node(moved_node)));
    f.start(0);
    CHECK(f.sum(0) == 40);
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: only nodes change the nodes, unless remote_admin is set")
{
    fleet f;
    f.options.remote_admin = GENERATE(false, true);
    f.found(3);
    f.start(0);
    f.start(4);
    auto const expected =
        f.options.remote_admin ? error_code() : boost::asio::error::invalid_argument;
    CHECK(f.add(4, 4) == expected);
    CHECK(f.error_of(f[0].async_set_weight(1, 2)) == expected);
    auto taken = f.place(5);
    taken.address = f.place(2).address;
    CHECK(f.error_of(f[1].async_add_node(taken)) == boost::asio::error::invalid_argument);
}

TEST_CASE("sharded: an idle node's traffic does not grow with the fleet")
{
    auto const segments_of_each = [](member_id nodes) {
        fleet f(nodes / 2);
        f.found(nodes);
        for (member_id id = 1; id <= nodes; ++id)
            CHECK(f.sum(id) == 0); // Its clients connect to the whole fleet.
        f.machines.run_for(70s);
        auto const before = f.machines.counters()[perdure::simulation::event::bytes_delivered];
        f.machines.run_for(10s);
        return (f.machines.counters()[perdure::simulation::event::bytes_delivered] - before) /
               nodes;
    };
    CHECK(segments_of_each(24) < segments_of_each(8) * 3 / 2);
}
