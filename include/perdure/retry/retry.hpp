// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_RETRY_HPP
#define PERDURE_RETRY_RETRY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>
#include <perdure/retry/attempt.hpp>
#include <perdure/retry/detail/retried.hpp>
#include <perdure/retry/detail/retry_engine.hpp>
#include <perdure/retry/options.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <memory>
#include <tuple>
#include <type_traits>
#include <utility>

namespace perdure {

/** Calls a service that may fail, and retries when that is safe.
 *
 *      perdure::retry bank(io, {.attempts = 3, .deadline = 2s});     // one object for each service that is called
 *      auto receipt = co_await bank.async_call(pay, order);          // a function and values
 *
 *  All calls share a budget, a circuit breaker and limits, so clients do not bring down a
 *  struggling service. A call is retried only if it certainly had no effect, or is declared
 *  idempotent.
 *
 *  @par Thread safety  Distinct objects: safe. One object: use it from its executor, also for cancelling; on a loop with several
 *                      threads give it a strand.
 *
 *  Destroying it cancels its calls. Object and loop may be destroyed in any order.
 */
template <class World>
class basic_retry {
public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// @throws std::invalid_argument, see validate.
    template <world_source<World> Source>
    basic_retry(Source&& source, retry_options options)
        : engine_(detail::make_retry_engine(
              detail::erase_source_with_datagrams<World>(std::forward<Source>(source)),
              std::move(options)))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_->executor());
    }

    /** Calls `f(args...)` until it succeeds or must not be called again.
     *
     *  `f` returns an asio::awaitable, or an operation that is deferred, whose signature begins
     *  with an error_code or an exception. It may take a perdure::attempt before its arguments,
     *  which are copied here and given to each attempt as they are. An attempt begins when the one
     *  before it has ended. It is cancelled if it takes too long; if it has not ended 100 ms later,
     *  the call continues without it. Any objects that it uses besides its arguments must live
     *  until it ends.
     *
     *  @returns                         the same kind as `f`: an awaitable, or a deferred
     *                                   operation. A completion token may follow the arguments
     *                                   instead, unless `f` would take it.
     *  @par Completion signature        that of `f`
     *  @par Errors                      those of the last attempt whose outcome is unknown, or else
     *                                   of the last attempt; on_event reports why no retry
     *                                   followed. timed_out: the deadline came. circuit_open,
     *                                   overloaded: no attempt was made.
     *  @par Per-operation cancellation  terminal, partial, total: reaches the attempt, or ends the pause.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <class F, class... Args>
    [[nodiscard]] auto async_call(F f, Args... args)
    {
        return with({}).async_call(std::move(f), std::move(args)...);
    }

    /// Makes calls with an earlier deadline, or idempotent ones. It holds no references, so you may
    /// keep it.
    class calls {
    public:
        /// As basic_retry::async_call.
        template <class F, class... Args>
        [[nodiscard]] auto async_call(F f, Args... args)
        {
            if constexpr (detail::attempt_and_token<F, Args...>) {
                return detail::with_token_first(
                    [&]<class Token, class... Values>(Token&& token, Values&&... values) {
                        return this->start(std::forward<Token>(token), std::move(f),
                                           std::forward<Values>(values)...);
                    },
                    std::move(args)...);
            } else {
                typename detail::attempt_result<detail::made_by<F, Args...>>::token const
                    mirrored{};
                return start(mirrored, std::move(f), std::move(args)...);
            }
        }

    private:
        template <class Token, class F, class... Args>
        auto start(Token&& token, F f, Args... args)
        {
            using signature =
                typename detail::attempt_result<detail::made_by<F, Args...>>::signature;
            using call = detail::retried<F, std::tuple<Args...>, signature>;
            return asio::async_initiate<Token, signature>(
                detail::initiation(engine_, start_call<call>{options_}), token,
                typename call::what{std::move(f), {std::move(args)...}});
        }

        friend basic_retry;
        calls(std::shared_ptr<detail::retry_engine> e, call_options o)
            : engine_(std::move(e)), options_(o)
        {
        }

        std::shared_ptr<detail::retry_engine> engine_;
        call_options options_;
    };

    /// `bank.with({.idempotent = true}).async_call(ask, account)`
    [[nodiscard]] calls with(call_options o) const { return {engine_, o}; }

    /// The running attempts, waiting calls, circuit breaker and budget.
    retry_status status() const { return engine_->status(); }
    /// How its calls ended, and how many attempts they made.
    retry_counters counters() const { return engine_->counters(); }

private:
    template <class Call>
    struct start_call {
        call_options options;

        template <class Handler>
        void operator()(Handler&& handler, std::shared_ptr<detail::retry_engine> const& engine,
                        typename Call::what what) const
        {
            auto const slot = asio::get_associated_cancellation_slot(handler);
            Call& c = detail::make_waiter<Call>(std::forward<Handler>(handler), engine->executor(),
                                                std::move(what));
            c.engine = engine;
            c.options = options;
            engine->admit(c);
            if (slot.is_connected())
                asio::cancellation_slot(slot).assign([weak = std::weak_ptr(engine), place = c.slot,
                                                      id = c.id](asio::cancellation_type type) {
                    auto const e = weak.lock();
                    if (e && type != asio::cancellation_type::none)
                        e->cancel(place, id);
                });
            engine->begin(c); // It may destroy the call, and with it the handler's signal.
        }
    };

    detail::owned_engine<detail::retry_engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/retry/detail/make_retry_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
