// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ASK_HPP
#define PERDURE_WORLD_DETAIL_ASK_HPP

#include <perdure/error.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/async_result.hpp>

#include <memory>
#include <utility>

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
                       call(*e, make_waiting<Results...>(std::move(handler), e->executor()));
                   }),
        token, std::move(f));
}

} // namespace perdure::detail

#endif
