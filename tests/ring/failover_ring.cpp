// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "ring/hashes.hpp"
#include "ring/outages.hpp"
#include "support/catch.hpp"
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/fleet_ring.hpp>

#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

// compatible.cpp does the same for the rings of other programs.
TEMPLATE_TEST_CASE("failover_ring: the order of failures and returns does not matter",
                   "[ring][core]", perdure::hash_ring, perdure::dx_hash, perdure::maglev,
                   perdure::rendezvous_hash, perdure::weighted_rendezvous_hash,
                   perdure::multi_probe_hash, perdure::slot_table, perdure::jump_hash,
                   perdure::choose_k)
{
    auto const ring = ring_test::make<TestType>(5);
    ring_test::check_outages(ring);

    perdure::failover_ring each(ring), all_but(ring);
    for (perdure::node_index const n : {0U, 2U, 3U})
        each.mark_down(ring.node(n));
    all_but.mark_down(ring.node(3));
    all_but.mark_down_except(std::vector{ring.node(4), ring.node(3), ring.node(1), ring.node(4)});
    CHECK(all_but.size() == 2);
    for (int key = 0; key != 50; ++key)
        REQUIRE(all_but.nodes_for(key, 5) == each.nodes_for(key, 5));
}

// A walk over all nodes in a key's order would take hours here.
TEST_CASE("failover_ring: marking all others costs nothing for each of them", "[ring][core]")
{
    perdure::failover_ring shards(perdure::jump_hash(100'000));
    shards.mark_down_except(std::vector<perdure::jump_hash::node_type>{7, 200'000});
    CHECK(shards.size() == 1);
    shards.assign(perdure::jump_hash(300'000));
    CHECK(shards.mark_up(8));
    CHECK(shards.size() == 3);
}

TEST_CASE("failover_ring: keys keep their owners when all nodes are down", "[ring][core]")
{
    perdure::failover_ring nodes(perdure::hash_ring{"a"});
    CHECK(!nodes.mark_up("a"));
    CHECK(nodes.mark_down("a"));
    CHECK(!nodes.mark_down("a"));
    CHECK(nodes.index_for("key") == perdure::no_node);
    CHECK(nodes.nodes_for("key", 2).empty());
    CHECK_THROWS_WITH(nodes.node_for("key"),
                      "perdure: there is no node for a key: all nodes are down");
    CHECK(nodes.owner_of("key").node == "a");
    nodes.assign(perdure::hash_ring());
    CHECK_THROWS_AS(nodes.owner_of("key"), std::out_of_range);
    CHECK_THROWS_AS(nodes.node_for("key"), std::out_of_range);
}

TEST_CASE("failover_ring: a mark belongs to a node, not to its index", "[ring][core]")
{
    perdure::failover_ring nodes(perdure::hash_ring{"a", "b"});
    nodes.mark_down("a");
    nodes.mark_down("joins later");
    CHECK(nodes.size() == 1);
    nodes.assign({"b", "joins later", "a"});
    CHECK(nodes.size() == 1);
    for (int key = 0; key != 100; ++key)
        REQUIRE(nodes.node_for(key) == "b");

    nodes.assign({"b"});
    CHECK(nodes.mark_up("a"));
    CHECK(nodes.size() == 1);
}

TEST_CASE("failover_ring: processes agree on the light nodes behind a heavy one", "[ring][core]")
{
    perdure::slot_table table({.slots = 256});
    for (auto const* const name : {"d", "gone", "b", "a", "c"})
        table.add(name);
    table.remove("gone");
    table.set_weight("a", 100);
    perdure::failover_ring here(table);
    perdure::failover_ring there(perdure::slot_table{table.assignment()});
    here.mark_down("a");
    there.mark_down("a");
    for (int key = 0; key != 200; ++key)
        REQUIRE(here.nodes_for(key, 3) == there.nodes_for(key, 3));
}

TEST_CASE("fleet_ring: equal nodes give equal owners, whatever came before", "[ring][core]")
{
    static_assert(perdure::consistent_hash<perdure::fleet_ring>);
    struct offer {
        char const* data;
        char const* address;
        double weight;
    };
    std::vector<offer> const offers = {
        {"", "", 0},         {"a:1", "a:1", 1},           {"a:1 2.5", "a:1", 2.5},
        {"b 100", "b", 100}, {"b .25 zone-1", "b", 0.25}, {"[::1]:80 3.000000", "[::1]:80", 3}};
    perdure::fleet_ring ring;
    std::vector<std::size_t> chosen(4);
    for (std::uint64_t step = 0; step != 300; ++step) {
        CAPTURE(step);
        auto const node = perdure::hash_key(step) % chosen.size();
        auto const next = perdure::hash_key(~step) % offers.size();
        REQUIRE(ring.set(node, offers[next].data) == (chosen[node] != next));
        chosen[node] = next;
        perdure::hash_ring expected;
        for (auto const i : chosen) {
            auto const [data, address, weight] = offers[i];
            if (weight > 0 && !expected.contains(address))
                expected.add(address, weight);
            else if (weight > 0 && expected.weight(expected.index_of(address)) < weight)
                expected.set_weight(address, weight);
        }
        REQUIRE(ring.ring().fingerprint() == expected.fingerprint());
        REQUIRE(ring.nodes_for(step, 3) == expected.nodes_for(step, 3));
    }
}

TEST_CASE("fleet_ring: refuses data that it cannot read", "[ring][core]")
{
    perdure::fleet_ring ring;
    ring.set(1, "a");
    for (std::string const data :
         {" 1", "b ", "b 0", "b -1", "b 100.5", "b 1.2.3", "b .", "b nan", "b 1e2", "b 1,5"})
        CHECK_THROWS_WITH(ring.set(1, data),
                          "perdure::fleet_ring: a node's data is '" + data +
                              "'; it must be an address, then optionally a space and a decimal "
                              "weight above 0 and up to 100");
    CHECK_THROWS_AS(ring.set(1, "b 1." + std::string(400, '0')), std::invalid_argument);
    CHECK(ring.node_for("key") == "a");
}
