// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RING_OUTAGES_HPP
#define PERDURE_TESTS_RING_OUTAGES_HPP

#include "support/catch.hpp"
#include <perdure/ring/failover_ring.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace ring_test {

/// Three nodes fail and return in every order. After each step, the answers follow from the ring and the set of down nodes alone.
template <class Ring>
void check_outages(Ring const& ring)
{
    using perdure::node_index;
    static_assert(perdure::consistent_hash<perdure::failover_ring<Ring>>);
    perdure::failover_ring nodes(ring);
    std::vector<bool> down(ring.size());
    std::array<node_index, 6> steps{0, 0, 2, 2, 3, 3};
    std::uint64_t keys = 0;
    do {
        CAPTURE(steps);
        for (auto const changed : steps) {
            auto const& node = ring.node(changed);
            REQUIRE((down[changed] ? nodes.mark_up(node) : nodes.mark_down(node)));
            down[changed].flip();
            for (int i = 0; i != 4; ++i) {
                perdure::key_hash const key{perdure::hash_key(++keys)};
                std::vector<node_index> expected(ring.size()), found(ring.size());
                ring.indexes_for(key, expected);
                REQUIRE(nodes.owner_of(key).node == ring.node(expected[0]));
                REQUIRE(nodes.owner_of(key).down == static_cast<bool>(down[expected[0]]));

                std::erase_if(expected, [&](node_index n) -> bool { return down[n]; });
                found.resize(nodes.indexes_for(key, found).size());
                REQUIRE(found == expected);
                REQUIRE(nodes.size() == expected.size());
                REQUIRE(nodes.node_for(key) == ring.node(expected[0]));
            }
        }
    } while (std::next_permutation(steps.begin(), steps.end()));
}

} // namespace ring_test

#endif
