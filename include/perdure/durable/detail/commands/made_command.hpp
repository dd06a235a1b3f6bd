// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_MADE_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_MADE_COMMAND_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/co_await_bug.hpp>

#include <boost/asio/async_result.hpp>

#include <concepts>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/// Whether the arguments are a whole command and perhaps a completion token, instead of a command's
/// fields.
template <class Command, class Signature, class... Args>
inline constexpr bool is_command = false;
template <class Command, class Signature, class Arg>
inline constexpr bool is_command<Command, Signature, Arg> = std::convertible_to<Arg, Command>;
template <class Command, class Signature, class Arg, class Token>
inline constexpr bool is_command<Command, Signature, Arg, Token> =
    std::convertible_to<Arg, Command> && boost::asio::completion_token_for<Token, Signature>;

/// An rvalue that GCC 12 may destroy twice, and of which a `T` can be made.
template <class Arg, class T>
concept unsafe_rvalue_for = (!safe_in_co_await<Arg>)&&std::convertible_to<Arg, T>;

/// `Made{args...}` is a command, or one of its alternatives.
template <class Made, class Command, class... Args>
concept braces_make = requires(Args&&... args) { Command(Made{std::forward<Args>(args)...}); };

template <class Made, class Command, class Signature, class... Args>
concept makes_command = braces_make<Made, Command, Args...> &&
                        (!std::same_as<Made, Command> || !is_command<Command, Signature, Args...>);

/// Whether the arguments are a whole command and one more.
template <class Command, class... Args>
inline constexpr bool is_command_and_more = false;
template <class Command, class Arg, class More>
inline constexpr bool is_command_and_more<Command, Arg, More> = std::convertible_to<Arg, Command>;

/// Whether the last of several arguments is a completion token.
template <class Signature, class... Args>
inline constexpr bool ends_in_token = false;
template <class Signature, class First, class Second, class... Others>
inline constexpr bool ends_in_token<Signature, First, Second, Others...> =
    ends_in_token<Signature, Second, Others...>;
template <class Signature, class First, class Last>
inline constexpr bool ends_in_token<Signature, First, Last> =
    boost::asio::completion_token_for<Last, Signature>;

/// A usual mistake, which fits no form of async_execute.
template <class Made, class Command, class Signature, class... Args>
concept wrong_call =
    (!is_command<Command, Signature, Args...> && !braces_make<Made, Command, Args...>)&&(
        is_command_and_more<Command, Args...> || ends_in_token<Signature, Args...>);

/// The return type is deduced, so that these errors come before those of the caller's expression.
template <class Command, class Signature, class... Args>
auto explain_wrong_call()
{
    constexpr bool has_token = ends_in_token<Signature, Args...>;
    static_assert(!has_token, "the form with a command's fields takes no completion token: write "
                              "async_execute(fields...)(token), or async_execute(command, token)");
    static_assert(has_token, "the handler must take (perdure::error_code, the result of apply), "
                             "or only the error_code if apply returns nothing");
}

template <class Command, class Made, class... Args>
Command make_command(Args&&... args)
{
    static_assert((safe_in_co_await<Args> && ...),
                  "this compiler destroys an aggregate twice that is made inside a co_await "
                  "expression: give it a name in a line of its own, and pass that");
    return Command(Made{std::forward<Args>(args)...});
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
