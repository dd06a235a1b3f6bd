// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_HANDLER_GATE_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_HANDLER_GATE_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/* Holds a state's handlers back while the state is half changed.
 *
 * A handler may already be posted when a later command throws, so the gate looks when the handler
 * is about to run. Handlers on other executors pass, because they must not read the state anyway.
 *
 * Invariant: handlers on the state's executor run in the order in which they were posted.
 */
class handler_gate final : public waiter_gate, public std::enable_shared_from_this<handler_gate> {
public:
    explicit handler_gate(asio::any_io_executor const& executor) : held_(executor) {}

    void post(waiting_list waiters) override
    {
        while (!waiters.empty()) {
            auto batch = take_batch(waiters);
            auto const& route = batch.front()->route;
            if (!route.enters_at_home())
                route.post(waiter_batch(std::move(batch)));
            else
                route.post([self = shared_from_this(),
                            all = waiter_batch(std::move(batch))]() mutable { self->pass(all); });
        }
    }
    /// The same for a hook of the program.
    void post(shared_function<void()> f)
    {
        waiting_list one;
        one.push_back(make_arriving<>([f = std::move(f)](error_code) { f(); }, held_.executor));
        post(std::move(one));
    }

    bool holds_any() const noexcept { return !held_.waiters.empty(); }
    void shut() noexcept { is_shut_ = true; }
    void open()
    {
        if (std::exchange(is_shut_, false) && holds_any())
            run_on(held_.executor, [self = shared_from_this()] { self->call_held(); });
    }

private:
    void pass(waiter_batch& batch)
    {
        if (!is_shut_ && !holds_any())
            return batch();
        held_.waiters.append(batch.release());
        call_held();
    }

    void call_held()
    {
        if (!is_shut_)
            waiter_batch(std::move(held_.waiters))();
    }

    waiting_state held_;
    bool is_shut_ = false;
};

} // namespace perdure::detail

#endif
