// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_LIVE_STATUS_HPP
#define PERDURE_AVAILABILITY_LIVE_STATUS_HPP

#include <perdure/availability/unavailability.hpp>
#include <perdure/availability/units.hpp>

#include <cstdint>
#include <vector>

namespace perdure::availability {

/// The present state of a part in `live`.
enum class unit_state : std::uint8_t {
    up,
    down,       ///< It has failed, or was never heard.
    left,       ///< It has stopped on purpose. It is not up, but that is no failure.
    unobserved, ///< It is the observer's own node, which is up, and cannot see its own outages.
};

/// The enumerator's name.
constexpr char const* to_string(unit_state s)
{
    switch (s) {
    case unit_state::up:
        return "up";
    case unit_state::down:
        return "down";
    case unit_state::left:
        return "left";
    case unit_state::unobserved:
        return "unobserved";
    }
    return "?";
}

/// How the whole spent a recent window. No plan and no correction has a part in it.
struct measured_window {
    duration up{};   ///< It worked.
    duration down{}; ///< It did not work, because of failures.
    duration left{}; ///< It did not work, only because parts had left.

    /// Less than the window, if the observation began later.
    [[nodiscard]] constexpr duration total() const { return up + down + left; }
    /// The share of total() that is `down`; 0 if no time has passed.
    [[nodiscard]] constexpr unavailability value() const
    {
        return unavailability(down.count() > 0 ? down / total() : 0);
    }
    friend constexpr bool operator==(measured_window const&, measured_window const&) = default;
};

/// The figures of `live` that are cheap enough for each scrape. Pass it to metric_set::add.
struct live_status {
    unavailability estimated{0};     ///< in the long run, from the plan and the events
    measured_window measured{};      ///< in the recent window
    std::vector<unit_state> units{}; ///< in the order in which they were given
};

} // namespace perdure::availability

#endif
