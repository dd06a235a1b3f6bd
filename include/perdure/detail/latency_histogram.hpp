// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_LATENCY_HISTOGRAM_HPP
#define PERDURE_DETAIL_LATENCY_HISTOGRAM_HPP

#include <perdure/config.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace perdure::detail {

/// Counts durations in the buckets that docs/formats/metrics.md lists.
struct latency_histogram {
    static constexpr std::size_t bounded = 16;
    /// In microseconds, and inclusive.
    static constexpr std::int64_t bounds[bounded] = {
        100,    250,     500,     1'000,   2'500,     5'000,     10'000,    25'000,
        50'000, 100'000, 250'000, 500'000, 1'000'000, 2'500'000, 5'000'000, 10'000'000};

    std::uint64_t counts[bounded + 1] = {}; ///< Not cumulative. The last bucket has no bound.
    double seconds = 0; ///< Their sum. Nanoseconds could overflow with many commands in flight.

    void add(std::chrono::nanoseconds took, std::uint64_t times = 1) noexcept
    {
        std::size_t at = 0;
        while (at != bounded && took.count() > bounds[at] * 1000)
            ++at;
        counts[at] += times;
        seconds += static_cast<double>(took.count()) * static_cast<double>(times) / 1e9;
    }
};

} // namespace perdure::detail

#endif
