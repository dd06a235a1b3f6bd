// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_QUERY_HPP
#define PERDURE_DURABLE_DETAIL_STATE_QUERY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/state_of.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/last_token.hpp>

#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

namespace perdure::detail {

template <class F, class State>
using query_result = std::decay_t<std::invoke_result_t<std::decay_t<F>&, State const&>>;

/// The arguments are those of the function, and not a completion token.
template <class F, class State, class... Args>
concept query_with = (sizeof...(Args) > 1) || (!std::invocable<F&, State const&>);

/// A function of the state alone, which has copies of the arguments.
template <class State, class F, class... Args>
auto bind_query(F f, Args&&... args)
{
    constexpr bool fits = std::invocable<F&, State const&, std::decay_t<Args>&...>;
    static_assert(fits, "async_query(f, args...) calls f(state, args...) with a const state, and f "
                        "does not take these arguments: make a member function const, let a lambda "
                        "take State const&, and let a handler take (error_code, the result)");
    if constexpr (fits)
        return [f = std::move(f), ... args = std::forward<Args>(args)](State const& s) mutable {
            return std::invoke(f, s, args...);
        };
    else
        return [](State const&) { return 0; };
}

/// The memory of a query's argument, as far as its type shows that.
template <class T>
std::size_t bytes_of_argument([[maybe_unused]] T const& argument)
{
    if constexpr (requires { std::size_t{argument.size()} * sizeof(typename T::value_type); })
        return argument.size() * sizeof(typename T::value_type);
    else if constexpr (std::is_function_v<T>)
        return 0;
    else
        return sizeof(T);
}

template <class State, class Result, class Engine, class F, class Waiting>
void query_database(Engine& e, F f, std::size_t bytes, Waiting const& who)
{
    auto const result = std::make_shared<std::optional<Result>>();
    auto const done = e.admit_query(bytes, [result, who](error_code ec) {
        who->complete_all(ec, ec ? Result() : std::move(**result));
    });
    if (done)
        e.query_database(
            [result, f = std::move(f)](any_state const& s) mutable {
                result->emplace(std::invoke(f, static_cast<typed_state<State> const&>(s).value));
            },
            done, [who] { return !who->empty(); });
}

/// Calls `f(state_of(engine))` when the state is current, and completes with its result.
/// @param bytes  of the arguments that `f` holds
template <class Engine, class StateOf, class F, class Token>
auto query(std::shared_ptr<Engine> const& engine, StateOf state_of, F f, Token&& token,
           std::size_t bytes = 0)
{
    using result = std::decay_t<std::invoke_result_t<F&, decltype(state_of(*engine))>>;
    static_assert(std::is_default_constructible_v<result>,
                  "the result of a query needs a default constructor, because a failed query "
                  "completes with an empty result: add one, or return a std::optional");
    return ask<result>(
        engine,
        [=, f = std::move(f)](Engine& e, auto who) mutable {
            using state = std::remove_cvref_t<std::invoke_result_t<StateOf, Engine&>>;
            if constexpr (requires { e.gate(); })
                who->complete_through(e.gate());
            if constexpr (database_state<state>) {
                query_database<state, result>(e, std::move(f), bytes, who);
            } else {
                auto run = [&e, state_of, who, f = std::move(f)](error_code ec) mutable {
                    try {
                        if (!ec)
                            return who->complete_all({}, std::invoke(f, state_of(e)));
                    } catch (...) {
                        ec = code_of(std::current_exception(), errc::query_threw);
                    }
                    who->complete_all(ec, result());
                };
                e.query(bytes, std::move(run));
            }
        },
        std::forward<Token>(token));
}

template <class F, class State, class... Args>
auto bound_result_of()
{
    if constexpr (std::invocable<F&, State const&, Args&...>)
        return std::invoke_result<F&, State const&, Args&...>();
    else if constexpr (query_and_token<F, State, Args&...>)
        return without_last<std::invoke_result, F&, State const&, Args&...>();
    else
        return std::type_identity<void>(); // bind_query reports the mistake.
}

/// The result of `f(state, args...)`. A token may follow the arguments.
template <class F, class State, class... Args>
using bound_result =
    typename decltype(bound_result_of<std::decay_t<F>, State, std::decay_t<Args>...>())::type;

/// As query(), for `f(state, args...)`. Without a token after the arguments, it is deferred.
template <class State, class Engine, class StateOf, class F, class... Args>
auto query_with_arguments(std::shared_ptr<Engine> const& engine, StateOf state_of, F f,
                          Args&&... args)
{
    auto const start = [&]<class Token, class... Values>(Token&& token, Values&&... values) {
        auto const bytes = (std::size_t{0} + ... + detail::bytes_of_argument(values));
        return detail::query(
            engine, state_of,
            detail::bind_query<State>(std::move(f), std::forward<Values>(values)...),
            std::forward<Token>(token), bytes);
    };
    if constexpr (query_and_token<F, State, std::decay_t<Args>&...>)
        return detail::with_token_first(start, std::forward<Args>(args)...);
    else
        return start(asio::deferred, std::forward<Args>(args)...);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
