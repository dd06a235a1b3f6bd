// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_CIRCUMSTANCES_HPP
#define PERDURE_TESTS_MONTH_CIRCUMSTANCES_HPP

#include <perdure/simulation/options.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace month {

using namespace std::chrono_literals;
namespace simulation = perdure::simulation;
using simulation::duration;

/// It interrupts the calls of each day. An outage happens only once.
enum class routine { none, restart, kill, deployment, outage, outage_at_start };

/// A column of the table. The default values describe an ordinary day with a steady load.
struct circumstances {
    std::string_view name{};
    unsigned callers = 4;
    unsigned keys = 16;
    unsigned calls = 96;   ///< The successful calls of a day, by all callers together.
    duration pause = 10ms; ///< Between two calls of one caller.
    unsigned burst = 0;    ///< More callers, who all call once on the second day.
    std::size_t command_bytes = 10;
    unsigned state_factor = 1;  ///< The state has this many times its usual size.
    std::uint64_t megabits = 0; ///< Per second and machine; 0: no limit.
    duration round_trip = 200us;
    duration sync = 500us;
    double volume = 0; ///< Each disk's size, as a share of the row's small volume; 0: no limit.
    routine event = routine::none;
    std::vector<unsigned> members_away{3}; ///< Of three, in an outage. Member 1 leads at first.
    unsigned days = 12;
    bool fills_caches = false; ///< Before the last third of the days: see row::cached_per_call.

    /// A tight volume has real sizes, so it is the same for all rows.
    bool is_tight() const { return volume > 0 && volume < 1; }
    bool keeps_majority() const { return members_away.size() == 1; }
    /// Replaces the 64 MiB of a segment and between snapshots, so that a cycle takes about a day.
    std::uint64_t cycle_bytes() const { return (4 + calls * command_bytes / 4096) * 4096; }
};

inline std::vector<circumstances> columns()
{
    return {
        {.name = "steady"},
        {.name = "1_caller", .callers = 1},
        {.name = "2_callers", .callers = 2},
        {.name = "2_on_one_key", .callers = 2, .keys = 1},
        {.name = "64_callers", .callers = 64, .keys = 64, .calls = 256},
        {.name = "64_on_one_key", .callers = 64, .keys = 1, .calls = 256},
        {.name = "idle", .calls = 0},
        {.name = "one_a_minute", .callers = 1, .pause = 1min},
        {.name = "burst", .burst = 2000},
        {.name = "1_MB", .callers = 1, .calls = 2, .command_bytes = 1'000'000},
        {.name = "large_state", .state_factor = 10},
        // Small commands would not notice the link.
        {.name = "50_Mbit", .calls = 4, .command_bytes = 1'000'000, .megabits = 50},
        // Without a rate, a simulated segment waits for later ones, which multiplies the round trip.
        {.name = "100_ms_trip", .megabits = 1000, .round_trip = 100ms},
        {.name = "20_ms_sync", .sync = 20ms},
        // A single caller's commands take the most space, because they share no write.
        {.name = "small_volume", .callers = 1, .volume = 1},
        // Nothing is scaled here: 244 MiB, and segments of 61 MiB.
        {.name = "tight_volume",
         .callers = 64,
         .calls = 64,
         .command_bytes = 1'000'000,
         .volume = 0.25},
        {.name = "restart", .event = routine::restart},
        {.name = "kill", .event = routine::kill},
        {.name = "deployment", .event = routine::deployment},
        {.name = "outage", .event = routine::outage},
        {.name = "outage_at_start", .event = routine::outage_at_start},
        {.name = "lost_leader", .event = routine::outage, .members_away = {1}},
        {.name = "lost_majority", .event = routine::outage, .members_away = {2, 3}},
        // The returning member needs a snapshot in several parts, which takes seconds.
        {.name = "slow_catch_up", .state_factor = 100, .megabits = 1, .event = routine::outage},
        {.name = "month", .days = 30},
        {.name = "many_calls", .callers = 16, .calls = 8192, .fills_caches = true},
    };
}

} // namespace month

#endif
