// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMAND_CALLERS_HPP
#define PERDURE_DURABLE_DETAIL_COMMAND_CALLERS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/world/detail/waiter.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/* The callers that wait for their commands.
 *
 * Invariant: there is one for each of the core's requests that has a command, in the same order,
 * until the loop shuts down.
 */
class command_callers {
public:
    command_callers(asio::any_io_executor const& executor, state_core& core,
                    std::shared_ptr<waiter_gate> gate)
        : core_(core), all_(std::make_shared<waiting_state>(executor))
    {
        all_->gate = std::move(gate);
    }

    /// False once the loop has shut down. Then nothing can complete any more.
    bool can_complete() const { return all_->attached(); }

    void submit(waiting_operation& who, state_request const& request)
    {
        all_->waiters.push_back(who);
        core_.submit(request);
    }

    /// The caller of the core's last request. Null if it is gone, or if the loop has shut down.
    waiting_operation* take(state_request const& request)
    {
        return request.command ? take_waiter(all_->waiters) : nullptr;
    }

    /// Undoes take(), for state_core::hold.
    void put_back(waiting_operation& who)
    {
        waiting_list later(std::move(all_->waiters));
        all_->waiters.push_back(who);
        all_->waiters.append(std::move(later));
    }

    /// Aborts the callers of one named state. Their commands may still take effect.
    void abort(named_types const& type)
    {
        end_if(asio::error::operation_aborted,
               [&type](state_request const& r) { return r.command->state == &type; });
    }

    /// Ends all waits for the log. The commands may still take effect.
    void time_out()
    {
        end_if(errc::timed_out, [](state_request const& r) { return !r.refused; });
    }
    void abort_all() { all_->abort_all(); }

private:
    template <class F>
    void end_if(error_code const& why, F is_chosen)
    {
        waiting_list ended;
        auto* next = all_->waiters.front();
        core_.withdraw_if([&](state_request const& r) {
            auto* const who = next;
            next = who ? all_->waiters.next(*who) : nullptr;
            if (!who || !is_chosen(r))
                return false;
            all_->waiters.remove(*who);
            r.command->conclude(why);
            ended.push_back(*who);
            return true;
        });
        if (!ended.empty())
            all_->post(std::move(ended));
    }

    state_core& core_;
    std::shared_ptr<waiting_state> all_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
