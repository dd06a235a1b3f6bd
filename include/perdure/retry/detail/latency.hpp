// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_LATENCY_HPP
#define PERDURE_RETRY_DETAIL_LATENCY_HPP

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>

namespace perdure::detail {

/** How long the last calls took, as a quantile.
 *
 *  @par Complexity     constant but for every 16th call, which sorts 128 numbers in part.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class latency {
public:
    /// @param quantile  from 0 to 1; 0.95 gives the time within which 19 of 20 calls finish
    explicit latency(double quantile = 0.95) : quantile_(quantile) {}

    /// Records the duration of a call.
    void add(std::chrono::nanoseconds took)
    {
        last_[count_++ % last_.size()] = took;
        if (count_ >= samples_min && count_ % 16 == 0)
            update_quantile();
    }

    /// The quantile, or 0 until 48 calls were recorded.
    std::chrono::nanoseconds value() const noexcept { return value_; }

private:
    static constexpr std::size_t samples_min = 48;

    void update_quantile()
    {
        auto sorted = last_;
        auto const size = (std::min)(count_, sorted.size());
        auto const at =
            sorted.begin() + static_cast<std::ptrdiff_t>(quantile_ * static_cast<double>(size - 1));
        std::nth_element(sorted.begin(), at, sorted.begin() + static_cast<std::ptrdiff_t>(size));
        value_ = *at;
    }

    double quantile_;
    std::array<std::chrono::nanoseconds, 128> last_{};
    std::size_t count_ = 0;
    std::chrono::nanoseconds value_{};
};

} // namespace perdure::detail

#endif
