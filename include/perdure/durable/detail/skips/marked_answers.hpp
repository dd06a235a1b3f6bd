// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_MARKED_ANSWERS_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_MARKED_ANSWERS_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Makes the log show which commands may have been answered, for a while after a throw.
 *
 * A throw in a replay proves nothing, because the first run may have applied the command. So a
 * process in which a command threw logs a mark: "I have answered no command after position x". It
 * raises that mark before each later answer. If the process dies, whoever meets a throw beyond its
 * last mark knows that no caller has a result, and may skip the command.
 *
 * A mark delays its answers by one commit. So the marks end with skip_record::all, once no command
 * has thrown for marks_after_throw commits.
 *
 * Invariants:
 *   1. from begin() until the last mark commits, a result waits for a mark that covers it;
 *   2. callers leave in the order in which they came.
 */
class marked_answers {
public:
    static constexpr unsigned marks_after_throw = 64;

    explicit marked_answers(asio::any_io_executor const& executor) : callers_(executor) {}

    /// Whether all callers must pass through add().
    bool is_active() const noexcept { return is_active_; }
    std::size_t size() const noexcept { return callers_.waiters.size(); }

    /// The command at this position threw.
    void begin(position at) noexcept
    {
        is_active_ = is_due_ = true;
        marks_left_ = marks_after_throw;
        needed_ = at - 1;
    }

    /// @param at  of its command; 0 if that has no effect
    void add(waiting_operation& who, any_command& command, position at, time_point deadline)
    {
        callers_.waiters.push_back(who);
        answers_.push_back({&command, at, deadline});
        is_due_ = is_due_ || at > needed_;
        needed_ = (std::max)(needed_, at);
    }

    /// The mark to log. Call on_proposed() unless the log asks for a retry.
    std::optional<position> due() const noexcept
    {
        return is_due_ ? std::optional(marks_left_ != 0 ? needed_ : skip_record::all)
                       : std::nullopt;
    }
    void on_proposed() noexcept
    {
        is_due_ = false;
        marks_left_ -= marks_left_ != 0 ? 1 : 0;
    }

    void on_committed(position mark) noexcept
    {
        if (mark == skip_record::all && marks_left_ != 0)
            return; // A later throw has a lower mark in flight.
        is_active_ = mark != skip_record::all;
        is_due_ = is_due_ && is_active_;
        for (auto& a : answers_)
            a.at = a.at <= mark ? 0 : a.at;
    }

    /// Replaces the results for which `is_chosen(command, position, deadline)` holds with an error.
    template <class F>
    void fail_if(error_code const& why, F is_chosen)
    {
        if (size() == 0) // The loop may have shut down, and destroyed the commands.
            return;
        for (auto& a : answers_)
            if (a.at != 0 && is_chosen(*a.command, a.at, a.deadline)) {
                a.command->conclude(why);
                a.at = 0;
            }
    }

    /// The callers that need not wait any longer.
    waiting_list take_ready()
    {
        waiting_list ready;
        for (; size() != 0 && answers_.front().at == 0; answers_.pop_front())
            ready.push_back(*callers_.waiters.pop_front());
        return ready;
    }
    void abort_all()
    {
        callers_.abort_all();
        answers_.clear();
    }

private:
    struct answer {
        any_command* command;
        position at; ///< The mark that it waits for; 0: none.
        time_point deadline;
    };

    waiting_state callers_;
    fifo<answer> answers_; ///< One for each caller.
    position needed_ = 0;
    unsigned marks_left_ = 0;
    bool is_active_ = false;
    bool is_due_ = false;
};

} // namespace perdure::detail

#endif
