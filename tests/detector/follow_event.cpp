// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/jump_hash.hpp>
#include <perdure/ring/published.hpp>

#include <chrono>
#include <stdexcept>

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
    CHECK(seen.seen(2, begin + 10s) == av::evidence(0, 1, 4s, 3s));
}

} // namespace
