// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_CALLERS_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_CALLERS_HPP

#include <perdure/wal/detail/write/log_pump.hpp>
#include <perdure/world/detail/caller_gate.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/* Lets a handler or a thread wait for a log's writes. Any thread may call it, and it never takes the
 * log's lock.
 *
 * `start(waiter, at_once)` hands the waiter to the collector, and returns the caller's duty.
 */
template <class World>
class log_callers {
    using duty = log_collector::duty;

public:
    log_callers(group_source& owner, asio::any_io_executor const& executor,
                log_collector& collector, log_pump<World>& pump, completion_queue& completions)
        : owner_(owner),
          collector_(collector),
          pump_(pump),
          completions_(completions),
          blocking_calls_(
              asio::use_service<gate_service>(asio::query(executor, asio::execution::context)).gate)
    {
    }

    /// Starts a handler's wait.
    template <class Start>
    void wait_on_loop(log_waiter& w, Start start)
    {
        // Erasing a handler takes over its slot, and passes signals on to its own slot.
        if (auto slot = w.handler.cancellation_slot(); slot.is_connected()) {
            w.id = collector_.new_id();
            slot.assign([this, weak = std::weak_ptr<void>(owner_.keep_alive()),
                         id = w.id](asio::cancellation_type type) {
                if (auto const alive = weak.lock();
                    alive && type != asio::cancellation_type::none) {
                    completion_batch aborted(completions_);
                    collector_.cancel(id, aborted);
                    aborted.post();
                }
            });
        }
        completion_batch at_once(completions_);
        if (auto const next = start(w, at_once); next != duty::none)
            if (gate_visit const visit{pump_posts_})
                pump_.act(next);
        at_once.post();
        if (w.handler)
            completions_.push(std::move(w));
    }

    /// Blocks this thread until its wait is over. The thread may write for all others meanwhile.
    template <class Start>
    position wait_here(durability how, position at, error_code& ec, Start start)
    {
        gate_visit const visit(*blocking_calls_);
        if (!visit) {
            ec = asio::error::operation_aborted;
            return 0;
        }
        thread_waiter self;
        completion_batch at_once(completions_);
        log_waiter w{at, how, 0, {}, {}, &self};
        auto const next = start(w, at_once);
        at_once.post();
        pump_.act(next);
        if (next == duty::lead)
            pump_.lead();
        while (self.wait() == thread_waiter::word::lead)
            pump_.lead();
        ec = self.ec();
        return self.at();
    }

    /// Whether loop_thread::join waits for the blocking calls to end.
    bool is_joined() const { return blocking_calls_->is_closed(); }
    /// The context shuts down.
    void detach() { pump_posts_.close(); }

private:
    group_source& owner_;
    log_collector& collector_;
    log_pump<World>& pump_;
    completion_queue& completions_;
    // Other threads post to the loop, which Asio forbids during its shutdown. loop_thread::join closes
    // the first gate while the loop still runs, because a blocking call may wait for a cut.
    std::shared_ptr<caller_gate> const blocking_calls_;
    caller_gate pump_posts_;
};

} // namespace perdure::detail

#endif
