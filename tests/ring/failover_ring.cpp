// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "ring/hashes.hpp"
#include "ring/outages.hpp"
#include "support/catch.hpp"
#include <perdure/ring/failover_ring.hpp>

#include <stdexcept>

// compatible.cpp does the same for the rings of other programs.
TEMPLATE_TEST_CASE("failover_ring: the order of failures and returns does not matter",
                   "[ring][core]", perdure::hash_ring, perdure::dx_hash, perdure::maglev,
                   perdure::rendezvous_hash, perdure::weighted_rendezvous_hash,
                   perdure::multi_probe_hash, perdure::slot_table, perdure::jump_hash,
                   perdure::choose_k)
{
    ring_test::check_outages(ring_test::make<TestType>(5));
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
