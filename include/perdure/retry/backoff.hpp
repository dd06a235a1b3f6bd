// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_BACKOFF_HPP
#define PERDURE_RETRY_BACKOFF_HPP

#include <perdure/retry/verdict.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>

namespace perdure {

/// How long to wait before another attempt.
struct backoff_options {
    /// The longest pause before the second attempt.
    /// Too high: a brief failure delays the call long.
    /// Too low: the attempts are used up before the service is back.
    std::chrono::nanoseconds first = std::chrono::milliseconds(50);
    /// Replaces `first` after an overload, because early retries do not help an overloaded service.
    /// Too high: calls miss their deadlines. Too low: retries prolong the overload.
    std::chrono::nanoseconds after_overload = std::chrono::seconds(1);
    /// The growth of the bound from one pause to the next; at least 1.
    /// Too high: pauses soon reach `longest`. Too low: they hardly grow.
    double factor = 2;
    /// The bound never grows beyond this.
    /// Too high: a recovery is noticed late. Too low: a long outage gets many attempts.
    std::chrono::nanoseconds longest = std::chrono::seconds(20);
};

/** The pause before an attempt: a random time between zero and a growing bound, so that clients
 *  that failed together do not come back together.
 *
 *  @param attempt   the one that follows, from 2
 *  @param random    64 drawn bits
 *  @param asked     the pause that the service requested; it is added to the result
 *  @par Source      "full jitter": M. Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015
 */
inline std::chrono::nanoseconds backoff(backoff_options const& o, verdict v, unsigned attempt,
                                        std::uint64_t random, std::chrono::nanoseconds asked = {})
{
    auto const base = v == verdict::overload ? o.after_overload : o.first;
    double const grown = static_cast<double>(base.count()) *
                         std::pow(o.factor, attempt < 2 ? 0.0 : static_cast<double>(attempt - 2));
    // The power may be infinite, and 0 times that is NaN.
    double const bound =
        base.count() == 0 ? 0.0 : (std::min)(grown, static_cast<double>(o.longest.count()));
    double const share = static_cast<double>(random >> 11) * 0x1p-53;
    std::chrono::nanoseconds const drawn(static_cast<std::int64_t>(bound * share));
    asked = (std::max)(asked, std::chrono::nanoseconds(0)); // Such as a date that has passed.
    return asked + (std::min)(drawn, (std::chrono::nanoseconds::max)() - asked);
}

} // namespace perdure

#endif
