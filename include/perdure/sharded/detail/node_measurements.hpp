// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_MEASUREMENTS_HPP
#define PERDURE_SHARDED_DETAIL_NODE_MEASUREMENTS_HPP

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/error.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The calls of one kind that a program has made on its node, for any shard.
struct call_counts {
    static constexpr std::array<std::string_view, 5> outcomes{"succeeded", "unavailable",
                                                              "timed_out", "overloaded", "failed"};

    std::array<std::uint64_t, outcomes.size()> by_outcome{};
    latency_histogram latency{};

    void add(error_code const& ec, std::chrono::nanoseconds took)
    {
        ++by_outcome.at(!ec                       ? 0
                        : ec == errc::unavailable ? 1
                        : ec == errc::timed_out   ? 2
                        : ec == errc::overloaded  ? 3
                                                  : 4);
        latency.add(took);
    }
};

/// What a node exports besides its status.
struct node_measurements {
    struct copy {
        std::uint32_t shard = 0;
        double entries_per_second = 0;
        std::uint64_t bytes = 0; ///< Of its encoded state, as of its newest snapshot.
    };

    call_counts commands{}, queries{};
    std::vector<copy> copies{};
    std::uint64_t elections = 0;
    std::chrono::nanoseconds election_timeout{}, round_trip{}; ///< The longest of any copy.
    std::size_t diverged = 0, outdated = 0; ///< Other nodes' copies, as this node's see them.
};

} // namespace perdure::detail

#endif
