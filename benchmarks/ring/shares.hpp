// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_RING_SHARES_HPP
#define PERDURE_BENCHMARKS_RING_SHARES_HPP

// What points buy, and what they cost. These figures do not depend on the machine's speed.

#include "support.hpp"
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/moved_ranges.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

namespace ring_benchmark {

inline void bench_shares(settings const& s)
{
    for (std::uint32_t const points : {100U, 1000U}) {
        for (std::size_t const count : {10U, 100U, 1000U}) {
            if (s.smoke && count > 10)
                break;
            int rings = 0; // Each has other names.
            auto const excess = median_of(s, [&] {
                auto all = nodes(count);
                for (auto& n : all)
                    n.node += "." + std::to_string(rings);
                ++rings;
                perdure::hash_ring ring({.points_per_weight = points});
                ring.add_all(all);
                return std::ranges::max(perdure::key_shares(ring)) * static_cast<double>(count) - 1;
            });
            print_row("the busiest node above the mean, " + std::to_string(points) +
                          " points, N = " + std::to_string(count),
                      100 * excess, "%");
        }
    }
    auto three = nodes(3);
    int const weight = s.smoke ? 16 : 65536;
    for (auto& n : three)
        n.weight = weight;
    perdure::hash_ring heavy;
    heavy.add_all(three);
    print_row("memory of three nodes of weight " + std::to_string(weight),
              static_cast<double>(heavy.memory()) / 1e6, "MB");
}

} // namespace ring_benchmark

#endif
