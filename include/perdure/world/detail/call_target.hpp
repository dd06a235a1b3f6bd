// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CALL_TARGET_HPP
#define PERDURE_WORLD_DETAIL_CALL_TARGET_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/world/detail/start_queue.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <memory>
#include <utility>

#if PERDURE_BODIES
#include <perdure/world/detail/executor_start_queue.hpp>
#include <perdure/world/detail/simulated_context.hpp>
#endif

namespace perdure::detail {

/// The base of engines whose operations may start on any thread: see ask.hpp.
struct call_target {
    /// Makes the queue, unless there is one. owned_engine calls it.
    PERDURE_DECL void accept_calls(asio::any_io_executor const&);

    /// For functions that are not asynchronous, so that they see the effect of earlier calls.
    void start_own_calls() const
    {
        if (starts)
            starts->start_own();
    }

    /// Engines on one state share it, because the order of their calls matters. Null in the
    /// simulator, where calls start inline.
    std::shared_ptr<start_queue> starts;
};

/// The scope of an initiating function. The target must outlive it.
class call_scope {
    using turn = start_queue::turn;

public:
    explicit call_scope(call_target const& target)
        : queue_(target.starts.get()), turn_(queue_ ? queue_->enter() : turn::nested)
    {
    }
    call_scope(call_scope const&) = delete;
    call_scope& operator=(call_scope const&) = delete;
    ~call_scope()
    {
        if (turn_ != turn::nested)
            queue_->leave(turn_);
    }

    /// False if the loop has ended. Then drop the handler, and touch nothing.
    explicit operator bool() const noexcept { return turn_ != turn::never; }
    /// If true, this thread may only ask the engine for its executor.
    bool is_queued() const noexcept { return turn_ == turn::later; }

    /// Precondition: is_queued().
    void push(plain_function start) const { queue_->push(std::move(start)); }

private:
    start_queue* queue_;
    turn turn_;
};

#if PERDURE_BODIES
PERDURE_DECL void call_target::accept_calls(asio::any_io_executor const& executor)
{
    auto& context = asio::query(executor, asio::execution::context);
    if (!starts && !asio::has_service<simulated_context>(context))
        starts = new_shared<executor_start_queue>(executor, context);
}
#endif

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
