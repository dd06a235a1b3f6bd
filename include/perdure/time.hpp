// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TIME_HPP
#define PERDURE_TIME_HPP

#include <perdure/config.hpp>

#include <chrono>

namespace perdure {

/// A point in steady time. Differences have a meaning, the value itself has none.
using time_point = std::chrono::steady_clock::time_point;

namespace detail {

/// `d` after `now`. What lies beyond the last time_point is that: so the longest duration means no limit.
template <class Rep, class Period>
constexpr time_point after(time_point now, std::chrono::duration<Rep, Period> d)
{
    constexpr auto last = (time_point::max)();
    return d > std::chrono::duration_cast<std::chrono::duration<Rep, Period>>(last - now) ? last
                                                                                         : now + d;
}

} // namespace detail

} // namespace perdure

#endif
