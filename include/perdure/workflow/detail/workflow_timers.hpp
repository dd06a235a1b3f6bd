// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_TIMERS_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_TIMERS_HPP

#include <perdure/time.hpp>
#include <perdure/workflow/options.hpp>

#include <algorithm>
#include <chrono>
#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace perdure::detail {

/// For drivers: nanoseconds since 1970.
inline std::int64_t wall_time(workflow_options const& o)
{
    using namespace std::chrono;
    return o.wall_clock
               ? o.wall_clock()
               : duration_cast<nanoseconds>(system_clock::now().time_since_epoch()).count();
}

/// One reading of both clocks.
struct workflow_time {
    time_point steady{};
    std::int64_t wall = 0; ///< Nanoseconds since 1970.
};

/* The sleeps and pauses of workflows. Journals store their ends in wall time, because only that
 * survives a restart. But a clock that is set back must not prolong them. So the timers follow the
 * wall clock plus all the time that it has lost.
 */
class workflow_timers {
public:
    struct timer {
        std::int64_t until = 0;
        std::string id{};
        std::uint64_t seed = 0; ///< Of its journal.
        std::string name{};
        std::uint32_t number = no_step;
        auto operator<=>(timer const&) const = default;
    };
    static constexpr std::uint32_t no_step = ~std::uint32_t{};

    /// Call it with each new reading.
    void observe(workflow_time const& now)
    {
        if (last_) {
            auto const passed = std::chrono::nanoseconds(now.steady - last_->steady).count();
            auto const jump = now.wall - last_->wall - passed;
            if (jump < -jump_min || jump > jump_min)
                lost_ = std::max<std::int64_t>(lost_ - jump, 0);
        }
        last_ = now;
    }

    /// The timer ends at `t.until` by the wall clock, and after `length` at the latest.
    void add(timer t, std::int64_t length)
    {
        t.until = sum((std::min)(t.until, sum(last_->wall, length)), lost_);
        timers_.insert(std::move(t));
    }
    void clear() noexcept { timers_.clear(); }

    bool has_due() const { return !timers_.empty() && remaining() == 0; }
    timer take() { return std::move(timers_.extract(timers_.begin()).value()); }

    /// At least once a minute, because the wall clock may jump ahead.
    time_point next_deadline() const
    {
        if (timers_.empty())
            return (time_point::max)();
        return after(last_->steady,
                     std::chrono::nanoseconds(std::min<std::int64_t>(remaining(), 60'000'000'000)));
    }

private:
    static constexpr std::int64_t jump_min = 1'000'000'000; ///< Smaller differences are drift.

    static std::int64_t sum(std::int64_t a, std::int64_t b)
    {
        constexpr auto most = (std::numeric_limits<std::int64_t>::max)();
        return b > 0 && a > most - b ? most : a + b;
    }
    std::int64_t remaining() const
    {
        auto const now = last_->wall + lost_, until = timers_.begin()->until;
        return until <= now ? 0 : until - now;
    }

    std::set<timer> timers_;
    std::optional<workflow_time> last_;
    std::int64_t lost_ = 0;
};

} // namespace perdure::detail

#endif
