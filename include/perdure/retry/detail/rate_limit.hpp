// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_RATE_LIMIT_HPP
#define PERDURE_RETRY_DETAIL_RATE_LIMIT_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>

namespace perdure::detail {

/** A rate limiter: it allows an average number of calls per second, and short bursts.
 *
 *  @par Source         the generic cell rate algorithm of ITU-T I.371
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class rate_limit {
public:
    /// @param per_second  0: no limit
    /// @param burst       calls that may come at once, at least 1
    explicit rate_limit(double per_second = 0, double burst = 1)
        : each_(bounded(per_second > 0 ? 1e9 / per_second : 0)),
          slack_(
              bounded(burst > 1 ? static_cast<double>(each_.count()) * std::floor(burst - 1) : 0))
    {
    }

    /// The time that a call must wait if it comes now; 0 if it need not wait.
    std::chrono::nanoseconds wait(time_point now) const noexcept
    {
        return (std::max)(std::chrono::nanoseconds(0), next_ - slack_ - now);
    }
    /// Records a call, which is made after the wait.
    void take(time_point now) noexcept { next_ = detail::after((std::max)(next_, now), each_); }

private:
    /// At most 73 years, so that sums stay in range.
    static std::chrono::nanoseconds bounded(double nanoseconds) noexcept
    {
        constexpr double longest = 0x1p61;
        return std::chrono::nanoseconds(
            static_cast<std::int64_t>(nanoseconds < longest ? nanoseconds : longest));
    }

    std::chrono::nanoseconds each_, slack_;
    time_point next_{}; ///< When the next one is due at an even pace.
};

} // namespace perdure::detail

#endif
