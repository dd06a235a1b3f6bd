// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_REQUIRE_HPP
#define PERDURE_DETECTOR_DETAIL_REQUIRE_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/detector/monitor_options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <string>
#include <type_traits>

namespace perdure::detail {

// Bad configuration: says which field, its value and the rule.
template <class Value>
void require_option(bool holds, char const* field, Value const& value, char const* rule)
{
    if (holds)
        return;
    if constexpr (std::is_floating_point_v<Value>) {
        char text[32];
        std::snprintf(text, sizeof text, "%g", value); // std::to_string would show 1e-9 as 0.
        throw_bad_value(field, text, std::string("it must be ") + rule);
    } else {
        throw_bad_value(field, value, std::string("it must be ") + rule);
    }
}

// Every duration of a configuration is bounded, so that sums with a time_point cannot overflow.
inline constexpr std::chrono::hours longest_duration{24 * 366 * 10};

inline void require_duration(std::chrono::nanoseconds value, char const* field)
{
    require_option(value > std::chrono::nanoseconds(0) && value <= longest_duration, field, value,
                   "above 0 and at most ten years");
}

inline void require_duration_or_zero(std::chrono::nanoseconds value, char const* field)
{
    require_option(value >= std::chrono::nanoseconds(0) && value <= longest_duration, field, value,
                   "at least 0 and at most ten years");
}

inline void require_window(std::size_t value, char const* field)
{
    require_option(value >= 1 && value <= 65536, field, value, "at least 1 and at most 65536");
}

/// The default grows with a long interval, as monitor_options says.
inline std::chrono::nanoseconds startup_grace_for(monitor_options const& o, std::chrono::nanoseconds interval)
{
    return o.startup_grace == monitor_options().startup_grace ? (std::max)(o.startup_grace, interval * 9 / 2) : o.startup_grace;
}

inline monitor_options checked_options(monitor_options const& o)
{
    require_duration(o.startup_grace, "monitor_options::startup_grace");
    require_duration_or_zero(o.down_after, "monitor_options::down_after");
    require_duration(o.stall_tolerance, "monitor_options::stall_tolerance");
    require_duration(o.pulse, "monitor_options::pulse");
    require_duration_or_zero(o.earlier_boot_after, "monitor_options::earlier_boot_after");
    require_option(o.stall_patience >= 2 && o.stall_patience <= 1000,
                           "monitor_options::stall_patience", o.stall_patience,
                           "at least 2 and at most 1000");
    require_option(o.peers_max >= 1 && o.peers_max <= std::size_t(1) << 31,
                           "monitor_options::peers_max", o.peers_max,
                           "at least 1 and at most 2^31");
    return o;
}

} // namespace perdure::detail

#endif
