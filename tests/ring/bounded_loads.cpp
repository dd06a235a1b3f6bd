// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "ring/hashes.hpp"
#include "ring/support.hpp"
#include "support/catch.hpp"
#include <perdure/ring/bounded_loads.hpp>
#include <perdure/ring/failover_ring.hpp>

#include <cmath>
#include <limits>
#include <string>
#include <vector>

using namespace ring_test;
using perdure::bounded_loads;
using perdure::node_index;

TEMPLATE_TEST_CASE("bounded_loads: no node ever has more than factor times its share, rounded up",
                   "[ring][core]", perdure::hash_ring, perdure::dx_hash, perdure::maglev,
                   perdure::choose_k)
{
    auto const seed = Catch::rngSeed();
    CAPTURE(seed);
    generator random(seed);
    auto const h = make<TestType>(20);
    for (double factor : {1.001, 1.25, 2.0}) {
        bounded_loads<TestType> loads(h, {.factor = factor});
        std::vector<node_index> busy;
        for (int step = 0; step != 20000; ++step) {
            if (busy.size() > 10 && random.below(3) == 0) {
                auto const i = random.below(busy.size());
                loads.release(busy[i]);
                busy[i] = busy.back();
                busy.pop_back();
                continue;
            }
            // Half of the traffic is one hot key.
            std::uint64_t const key = random.below(2) == 0 ? 0 : random.below(100);
            auto const n = loads.acquire(key);
            busy.push_back(n);
            auto const limit = std::ceil(factor * static_cast<double>(busy.size()) / 20);
            REQUIRE(static_cast<double>(loads.load(n)) <= limit);
        }
        REQUIRE(loads.total() == busy.size());
        CHECK(loads.spilled() > 100);
    }
}

TEST_CASE("bounded_loads: a key goes to the first node in its order that has room", "[ring][core]")
{
    auto const h = make<perdure::hash_ring>(10);
    auto const seed = Catch::rngSeed();
    CAPTURE(seed);
    generator random(seed);
    bounded_loads<perdure::hash_ring> loads(h);
    std::vector<std::uint64_t> naive(10);
    std::uint64_t total = 0, spilled = 0;
    for (int step = 0; step != 20000; ++step) {
        auto const key = random.below(50);
        auto expected = perdure::no_node;
        auto const order = h.ranked(key);
        for (auto i = order.begin(); i != order.end() && expected == perdure::no_node; ++i) {
            REQUIRE(loads.capacity(i.index()) == static_cast<std::uint64_t>(std::ceil(
                                                     1.25 * static_cast<double>(total + 1) / 10)));
            if (naive[i.index()] + 1 <= loads.capacity(i.index()))
                expected = i.index();
        }
        REQUIRE(loads.acquire(key) == expected);
        spilled += expected != h.index_for(key);
        ++naive[expected];
        ++total;
        // Much of the work ends now and then, so that there is room where there was none, and none
        // where there was.
        if (step % 997 == 996)
            for (node_index n = 0; n != 10; ++n)
                for (auto ends = random.below(naive[n] + 1); ends != 0; --ends, --total, --naive[n])
                    loads.release(n);
    }
    CHECK(loads.spilled() == spilled);
}

TEST_CASE("bounded_loads: a node's share follows its weight", "[ring][core]")
{
    perdure::hash_ring ring;
    ring.add("small", 1);
    ring.add("large", 4);
    bounded_loads<perdure::hash_ring> loads(ring, {.factor = 1.001});
    for (int k = 0; k != 10000; ++k)
        loads.acquire(k);
    CHECK(loads.load(ring.index_of("small")) <= 2003);
    CHECK(loads.load(ring.index_of("large")) <= 8009);
    CHECK(loads.total() == 10000);
}

TEST_CASE("bounded_loads: with a hundred points a node hardly any key is displaced", "[ring][core]")
{
    // 10^6 keys on 100 nodes: 0.02 % at factor 1.25 in the mean of rings; this ring is one of them.
    auto const ring = make<perdure::hash_ring>(100);
    bounded_loads<perdure::hash_ring> loads(ring);
    for (int k = 0; k != 300000; ++k)
        loads.acquire(k);
    CHECK(static_cast<double>(loads.spilled()) < 300000 * 0.01);
}

TEST_CASE("bounded_loads: nodes come and go", "[ring][core]")
{
    auto ring = make<perdure::hash_ring>(3);
    bounded_loads<perdure::hash_ring> loads(ring);
    for (int k = 0; k != 30; ++k)
        loads.acquire(k);
    auto const kept = loads.load(ring.index_of(node_name(0)));
    auto const gone = loads.load(ring.index_of(node_name(2)));
    ring.remove(node_name(2));
    loads.refresh();
    CHECK(loads.total() == 30 - gone);
    CHECK(loads.load(ring.index_of(node_name(0))) == kept);
    ring.add("new");
    loads.refresh();
    for (int k = 0; k != 300; ++k)
        loads.acquire(k);
    CHECK(loads.load(ring.index_of("new")) > 50);
    perdure::hash_ring const empty;
    bounded_loads<perdure::hash_ring> none(empty);
    CHECK(none.acquire("k") == perdure::no_node);
}

TEST_CASE("bounded_loads: a factor that is no bound is refused", "[ring][core]")
{
    auto const h = make<perdure::hash_ring>(3);
    for (double factor : {1.0, 0.5, -2.0, std::nan(""), std::numeric_limits<double>::infinity()})
        CHECK_THROWS_AS(bounded_loads<perdure::hash_ring>(h, {.factor = factor}),
                        std::invalid_argument);
}

TEST_CASE("bounded_loads: work may end after its node was removed", "[ring][core]")
{
    for (node_index const gone : {1U, 2U}) { // The last index lies past the end afterwards.
        auto ring = make<perdure::hash_ring>(3);
        bounded_loads loads(ring);
        for (int k = 0; k != 30; ++k)
            loads.acquire(k);
        auto const late = loads.load(gone);
        REQUIRE(late > 0);
        ring.remove(std::string(ring.node(gone)));
        loads.refresh();
        for (std::uint64_t i = 0; i != late; ++i)
            loads.release(gone);
        loads.release(perdure::no_node);
        CHECK(loads.total() == 30 - late);
    }
}

TEST_CASE("bounded_loads: a down node gets no work, and keeps its load and weight", "[ring][core]")
{
    perdure::hash_ring ring{"a", "b"};
    auto const large = ring.add("large", 4);
    perdure::failover_ring nodes(ring);
    bounded_loads loads(nodes);
    for (int k = 0; k != 30; ++k)
        loads.acquire(k);
    auto const before = loads.load(large);
    nodes.mark_down("large");
    loads.refresh();
    for (int k = 0; k != 30; ++k)
        REQUIRE(loads.acquire(k) != large);
    loads.release(large);
    nodes.mark_up("large");
    loads.refresh();
    loads.release(large);
    CHECK(loads.load(large) == before - 2);
    CHECK(loads.total() == 58);
    CHECK(loads.capacity(large) == 50); // 1.25 * 59 * 4 / 6, rounded up

    for (auto const* name : {"a", "b", "large"})
        nodes.mark_down(name);
    loads.refresh();
    CHECK(loads.acquire(0) == perdure::no_node);
    CHECK(loads.total() == 58);
}

TEST_CASE("bounded_loads: refresh does not search for the nodes by lookups", "[ring]")
{
    struct counted : perdure::jump_hash {
        cursor_type cursor(std::uint64_t hash) const noexcept
        {
            ++walks;
            return perdure::jump_hash::cursor(hash);
        }
        mutable int walks = 0;
    };
    perdure::failover_ring shards(counted{perdure::jump_hash(3)});
    shards.mark_down(1);
    bounded_loads const loads(shards);
    CHECK(shards.ring().walks == 0);
    CHECK(loads.capacity(0) == 1);
    CHECK(loads.capacity(1) == 0);
}
