// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ASK_HPP
#define PERDURE_WORLD_DETAIL_ASK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/call_target.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/async_result.hpp>

#include <memory>
#include <utility>

/* Operations of a call_target start here, on any thread. The caller's thread turns the handler into a
 * waiter, so the handler's allocator and cancellation slot are used there. Only the call of the engine
 * goes to the executor. It must own its arguments, and report errors to the waiter.
 */
namespace perdure::detail {

/// A caller that waits. Several functions may hold it; if the last one drops it, it completes with operation_aborted.
template <class... Results>
using waiting = std::shared_ptr<waiter_queue<void(error_code, Results...)>>;

template <class... Results, class Handler>
waiting<Results...> make_waiting(Handler handler, asio::any_io_executor const& home)
{
    auto who = std::make_shared<waiter_queue<void(error_code, Results...)>>(home);
    who->push(std::move(handler));
    return who;
}
template <class... Results>
waiting<Results...> as_waiting(arriving<Results...>& waiter, asio::any_io_executor const& home)
{
    auto who = std::make_shared<waiter_queue<void(error_code, Results...)>>(home);
    who->push_made(waiter);
    return who;
}

/// Starts an asynchronous operation: calls `f(engine, waiting)`, which must complete `waiting`.
/// With a deferred token, the call happens when the operation is started.
template <class... Results, class Engine, class F, class Token>
auto ask(std::shared_ptr<Engine> const& engine, F f, Token&& token)
{
    return asio::async_initiate<Token, void(error_code, Results...)>(
        initiation(engine,
                   [](auto handler, std::shared_ptr<Engine> const& e, F call) {
                       call_scope const scope(*e);
                       if (!scope)
                           return;
                       auto who = make_waiting<Results...>(std::move(handler), e->executor());
                       if (scope.is_queued())
                           scope.push([e, call = std::move(call), who = std::move(who)]() mutable {
                               call(*e, std::move(who));
                           });
                       else
                           call(*e, std::move(who));
                   }),
        token, std::move(f));
}

/// Calls `f(engine, waiter)` on the executor. The engine owns the waiter from then on.
template <class Engine, class Waiter, class F>
void hand_over(call_scope const& scope, std::shared_ptr<Engine> const& e, Waiter& who, F f)
{
    if (scope.is_queued())
        scope.push([e, f = std::move(f), queued = queued_waiter<Waiter>(&who)]() mutable {
            f(*e, *queued.release());
        });
    else
        f(*e, who);
}

/// As ask, for an operation that cannot be cancelled: calls `f(engine, arriving)`.
template <class... Results, class Engine, class F, class Token>
auto ask_uncancellable(std::shared_ptr<Engine> const& engine, F f, Token&& token)
{
    return asio::async_initiate<Token, void(error_code, Results...)>(
        initiation(engine,
                   [](auto handler, std::shared_ptr<Engine> const& e, F call) {
                       if (call_scope const scope{*e})
                           hand_over(scope, e,
                                     make_arriving<Results...>(std::move(handler), e->executor()),
                                     std::move(call));
                   }),
        token, std::move(f));
}

/// Sends cancellations through the queue, so that they arrive after the start.
template <class Slot>
std::shared_ptr<waiter_place> relay_cancellation(Slot slot, call_target const& target)
{
    if (!slot.is_connected())
        return nullptr;
    auto place = std::make_shared<waiter_place>();
    slot.assign([weak = std::weak_ptr(target.starts), place](asio::cancellation_type type) {
        if (auto const starts = weak.lock(); starts && type != asio::cancellation_type::none)
            starts->send([place] { waiting_state::cancel(place->queue, place->number); });
    });
    return place;
}

/// Queues `f(engine, prepared_waiter)`. Precondition: scope.is_queued().
template <class Waiter, class Engine, class Handler, class F>
void queue_wait(call_scope const& scope, std::shared_ptr<Engine> const& e, Handler handler, F f)
{
    prepared_waiter<Waiter> who;
    who.place = relay_cancellation(asio::get_associated_cancellation_slot(handler), *e);
    who.waiter.reset(
        &make_waiter<Waiter>(std::move(handler), e->executor(), decltype(Waiter::data)()));
    scope.push([e, f = std::move(f), who = std::move(who)]() mutable { f(*e, std::move(who)); });
}

/// For a caller that waits in a queue of the engine: calls `f(engine, who)` on the executor, which
/// must forward `who` to waiter_queue::push.
template <class Waiter, class Engine, class Handler, class F>
void start_wait(std::shared_ptr<Engine> const& e, Handler&& handler, F f)
{
    call_scope const scope(*e);
    if (scope.is_queued())
        queue_wait<Waiter>(scope, e, std::forward<Handler>(handler), std::move(f));
    else if (scope)
        f(*e, std::forward<Handler>(handler));
}

/// As ask, with start_wait. `Data` is that of the engine's waiter_queue.
template <class Data, class... Results, class Engine, class F, class Token>
auto ask_to_wait(std::shared_ptr<Engine> const& engine, F f, Token&& token)
{
    return asio::async_initiate<Token, void(error_code, Results...)>(
        initiation(engine,
                   [](auto handler, std::shared_ptr<Engine> const& e, F call) {
                       start_wait<waiter<Data, Results...>>(e, std::move(handler), std::move(call));
                   }),
        token, std::move(f));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
