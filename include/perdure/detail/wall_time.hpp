// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_WALL_TIME_HPP
#define PERDURE_DETAIL_WALL_TIME_HPP

#include <chrono>
#include <cstdint>

namespace perdure::detail {

/// The time since 1970 by the option `wall_clock`, or by the system's clock if that is empty.
template <class Options>
std::chrono::nanoseconds wall_time(Options const& o)
{
    if (o.wall_clock)
        return std::chrono::nanoseconds(o.wall_clock());
    return std::chrono::system_clock::now().time_since_epoch();
}

/// The same in milliseconds, and 0 before 1970.
template <class Options>
std::uint64_t wall_milliseconds(Options const& o)
{
    auto const count = std::chrono::duration_cast<std::chrono::milliseconds>(wall_time(o)).count();
    return count < 0 ? 0 : static_cast<std::uint64_t>(count);
}

} // namespace perdure::detail

#endif
