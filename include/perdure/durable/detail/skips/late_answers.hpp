// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_LATE_ANSWERS_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_LATE_ANSWERS_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/// Callers that have their results, and complete in order at given times: see rebuild_budget.
template <class World>
class late_answers {
public:
    late_answers(World const& world, std::shared_ptr<waiter_gate> gate)
        : callers_(world.get_executor()), alarm_(world)
    {
        callers_.gate = std::move(gate);
    }

    /// Precondition: the loop has not shut down.
    void add(waiting_operation& who, time_point at)
    {
        callers_.waiters.push_back(who);
        times_.push_back(at);
        if (times_.size() == 1)
            wait();
    }

    /// Completes all callers now. Destroy this object afterwards.
    /// @param aborts  with operation_aborted, in place of their results
    void release(bool aborts)
    {
        aborts ? callers_.abort_all() : callers_.post(std::move(callers_.waiters));
    }

private:
    void wait()
    {
        alarm_.set(times_.front(), [this] {
            times_.pop_front();
            waiting_list due;
            if (auto* const who = callers_.waiters.pop_front())
                due.push_back(*who);
            callers_.post(std::move(due));
            if (!times_.empty())
                wait();
        });
    }

    waiting_state callers_;
    fifo<time_point> times_;
    alarm<World> alarm_;
};

} // namespace perdure::detail

#endif
