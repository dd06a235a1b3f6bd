// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LAST_TOKEN_HPP
#define PERDURE_WORLD_DETAIL_LAST_TOKEN_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <boost/asio/async_result.hpp>
#include <boost/system/error_code.hpp>

#include <concepts>
#include <cstddef>
#include <tuple>
#include <type_traits>
#include <utility>

/* Lets a completion token follow optional arguments, or any number of arguments.
 *
 * A value that fits as an ordinary argument stays one. Test that first, because asking whether a
 * generic lambda is a token compiles its body.
 */

namespace perdure::detail {

/// A completion token at the place of an optional argument.
template <class Token, class Optional, class Signature>
concept token_instead_of =
    !std::convertible_to<Token, Optional> && boost::asio::completion_token_for<Token, Signature>;

template <class Signature, class... Args>
concept last_is_token =
    sizeof...(Args) != 0 &&
    boost::asio::completion_token_for<
        std::tuple_element_t<sizeof...(Args), std::tuple<void, Args...>>, Signature>;

template <template <class...> class Trait, class Tuple, class Indexes>
struct with_elements;
template <template <class...> class Trait, class Tuple, std::size_t... I>
struct with_elements<Trait, Tuple, std::index_sequence<I...>> {
    using type = Trait<std::tuple_element_t<I, Tuple>...>;
};

/// `Trait` of all types but the last.
template <template <class...> class Trait, class... Types>
using without_last = typename with_elements<Trait, std::tuple<Types...>,
                                            std::make_index_sequence<sizeof...(Types) - 1>>::type;

/// `F` takes the state and all arguments but the last, which is a token for its result.
template <class F, class State, class... Args>
concept query_and_token =
    !std::invocable<F&, State const&, Args...> &&
    last_is_token<void(boost::system::error_code,
                       std::decay_t<typename without_last<std::invoke_result, F&, State const&,
                                                          Args...>::type>),
                  std::decay_t<Args>...>;

template <class F, class Tuple, std::size_t... I>
auto call_rotated(F& f, Tuple& all, std::index_sequence<I...>)
{
    constexpr auto last = sizeof...(I);
    return f(static_cast<std::tuple_element_t<last, Tuple>>(std::get<last>(all)),
             static_cast<std::tuple_element_t<I, Tuple>>(std::get<I>(all))...);
}

/// Returns `f(token, others...)`, where the token is the last argument.
template <class F, class... Args>
auto with_token_first(F f, Args&&... args)
{
    std::tuple<Args&&...> all(std::forward<Args>(args)...);
    return detail::call_rotated(f, all, std::make_index_sequence<sizeof...(Args) - 1>());
}

/// Returns `defer(others...)(token)`, where the token is the last argument.
template <class Defer, class... Args>
auto start_with_last(Defer defer, Args&&... args)
{
    return detail::with_token_first(
        [&]<class Token, class... Others>(Token&& token, Others&&... others) {
            return defer(std::forward<Others>(others)...)(std::forward<Token>(token));
        },
        std::forward<Args>(args)...);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
