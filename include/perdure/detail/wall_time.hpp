// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_WALL_TIME_HPP
#define PERDURE_DETAIL_WALL_TIME_HPP

#include <chrono>

namespace perdure::detail {

/// The time since 1970 by the option `wall_clock`, or by the system's clock if that is empty.
template <class Options>
std::chrono::nanoseconds wall_time(Options const& o)
{
    if (o.wall_clock)
        return std::chrono::nanoseconds(o.wall_clock());
    return std::chrono::system_clock::now().time_since_epoch();
}

} // namespace perdure::detail

#endif
