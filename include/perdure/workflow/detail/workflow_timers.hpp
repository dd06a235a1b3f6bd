// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_TIMERS_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_TIMERS_HPP

#include <perdure/time.hpp>
#include <perdure/workflow/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/// One reading of both clocks.
struct workflow_time {
    time_point steady{};
    std::int64_t wall = 0; ///< Nanoseconds since 1970.
};

/* The sleeps and pauses of workflows. Journals store their ends in wall time, because only that
 * survives a restart. But a clock that is set back must not prolong them. So a timer also ends when
 * its time has passed on a clock without jumps. A corrected jump leaves no trace in either end.
 */
class workflow_timers {
public:
    struct timer {
        std::int64_t until = 0;
        std::string id{};
        std::uint64_t seed = 0; ///< Of its journal.
        std::string name{};
        std::uint32_t number = no_step;
        std::int64_t latest = 0; ///< Its end on the clock without jumps. add() sets it.
    };
    static constexpr std::uint32_t no_step = ~std::uint32_t{};

    /// Call it with each new reading.
    void observe(workflow_time const& now)
    {
        if (last_) {
            auto const passed = std::chrono::nanoseconds(now.steady - last_->steady).count();
            auto const jump = now.wall - last_->wall - passed;
            if (jump < -jump_min || jump > jump_min) {
                lost_ = std::max<std::int64_t>(lost_ - jump, 0);
                jumped_ += jump;
            }
        }
        last_ = now;
    }

    /// The timer ends at `t.until` by the wall clock, and after `length` at the latest. A replay
    /// does not change a timer that exists, because the clock may be wrong by then.
    void add(timer t, std::int64_t length)
    {
        // Only `latest` is limited by the length, because the wall clock may be slow now.
        t.latest = sum((std::min)(t.until, sum(last_->wall, length)), -jumped_);
        t.until = sum(t.until, lost_);
        auto const* const added = &*timers_.by_workflow.insert(std::move(t)).first;
        timers_.by_end.insert(added);
        timers_.by_latest.insert(added);
    }

    /// Removes the timers of a workflow, except those of the journal with this seed.
    void remove(std::string const& id, std::optional<std::uint64_t> kept_seed)
    {
        auto& all = timers_.by_workflow;
        for (auto at = all.lower_bound(id); at != all.end() && at->id == id;)
            if (at->seed == kept_seed) {
                ++at;
            } else {
                timers_.by_end.erase(&*at);
                timers_.by_latest.erase(&*at);
                at = all.erase(at);
            }
    }

    /// Takes constant time. free_some() frees the memory.
    void clear()
    {
        if (!timers_.by_end.empty())
            cleared_.push_back(std::exchange(timers_, {}));
    }
    bool has_cleared() const noexcept { return !cleared_.empty(); }
    void free_some(std::ptrdiff_t& budget)
    {
        for (; budget > 0 && has_cleared(); --budget) {
            auto& last = cleared_.back();
            if (last.by_end.empty()) {
                last.by_workflow.erase(last.by_workflow.begin());
            } else {
                last.by_end.erase(last.by_end.begin());
                last.by_latest.erase(last.by_latest.begin());
            }
            if (last.by_workflow.empty())
                cleared_.pop_back();
        }
    }

    bool has_due() const { return !timers_.by_end.empty() && remaining() == 0; }
    timer take()
    {
        auto const* first = *timers_.by_end.begin();
        if (first->until > last_->wall)
            first = *timers_.by_latest.begin();
        timers_.by_end.erase(first);
        timers_.by_latest.erase(first);
        return std::move(timers_.by_workflow.extract(*first).value());
    }

    /// At least once a minute, because the wall clock may jump ahead.
    time_point next_deadline() const
    {
        if (timers_.by_end.empty())
            return (time_point::max)();
        return after(last_->steady,
                     std::chrono::nanoseconds(std::min<std::int64_t>(remaining(), 60'000'000'000)));
    }

private:
    struct workflow_order {
        using is_transparent = void;
        bool operator()(timer const& a, timer const& b) const
        {
            return std::tie(a.id, a.seed, a.name, a.number) <
                   std::tie(b.id, b.seed, b.name, b.number);
        }
        bool operator()(timer const& a, std::string const& id) const { return a.id < id; }
        bool operator()(std::string const& id, timer const& b) const { return id < b.id; }
    };
    template <std::int64_t timer::*End>
    struct end_order {
        bool operator()(timer const* a, timer const* b) const
        {
            return a->*End != b->*End ? a->*End < b->*End : workflow_order()(*a, *b);
        }
    };
    struct timer_set {
        timer_set() = default;
        timer_set(timer_set&&) = default; // A copy would point into the original.
        timer_set& operator=(timer_set&&) = default;

        std::set<timer, workflow_order> by_workflow;
        std::set<timer const*, end_order<&timer::until>> by_end;
        std::set<timer const*, end_order<&timer::latest>> by_latest;
    };

    static constexpr std::int64_t jump_min = 1'000'000'000; ///< Smaller differences are drift.

    static std::int64_t sum(std::int64_t a, std::int64_t b)
    {
        constexpr auto most = (std::numeric_limits<std::int64_t>::max)();
        return b > 0 && a > most - b ? most : b < 0 && a < -most - b ? -most : a + b;
    }
    std::int64_t remaining() const
    {
        auto const left = [](std::int64_t end, std::int64_t now) {
            return end <= now ? 0 : sum(end, -now);
        };
        return (std::min)(left((*timers_.by_end.begin())->until, last_->wall),
                          left((*timers_.by_latest.begin())->latest, last_->wall - jumped_));
    }

    timer_set timers_;
    std::vector<timer_set> cleared_;
    std::optional<workflow_time> last_;
    std::int64_t lost_ = 0;   ///< The wall clock may jump so far ahead without ending a new timer.
    std::int64_t jumped_ = 0; ///< The sum of its jumps.
};

} // namespace perdure::detail

#endif
