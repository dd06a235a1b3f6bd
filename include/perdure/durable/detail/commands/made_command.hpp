// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_MADE_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_MADE_COMMAND_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/last_token.hpp>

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

/// `Made{args...}` is a command, or one of its alternatives.
template <class Made, class Command, class... Args>
concept braces_make = requires(Args&&... args) { Command(Made{std::forward<Args>(args)...}); };

template <class Made, class Command, class Signature, class... Args>
concept makes_command = braces_make<Made, Command, Args...> &&
                        (!std::same_as<Made, Command> || !is_command<Command, Signature, Args...>);

template <class Made, class Command, class... Args>
struct are_fields : std::bool_constant<braces_make<Made, Command, Args...>> {};

/// The arguments are the fields of `Made`, and then a completion token that is no field.
template <class Made, class Command, class Signature, class... Args>
concept fields_and_token =
    !braces_make<Made, Command, Args...> && last_is_token<Signature, Args...> &&
    without_last<are_fields, Made, Command, Args...>::value;

template <class Made, class Command, class Signature, class... Args>
concept makes_command_with_token =
    (!std::same_as<Made, Command> ||
     !is_command<Command, Signature, Args...>)&&fields_and_token<Made, Command, Signature, Args...>;

/// Whether the arguments are a whole command and one more.
template <class Command, class... Args>
inline constexpr bool is_command_and_more = false;
template <class Command, class Arg, class More>
inline constexpr bool is_command_and_more<Command, Arg, More> = std::convertible_to<Arg, Command>;

/// A usual mistake, which fits no form of async_execute.
template <class Made, class Command, class Signature, class... Args>
concept wrong_call =
    (!is_command<Command, Signature, Args...> && !braces_make<Made, Command, Args...> &&
     !fields_and_token<Made, Command, Signature, Args...>)&&(is_command_and_more<Command,
                                                                                 Args...> ||
                                                             last_is_token<Signature, Args...>);

/// The return type is deduced, so that these errors come before those of the caller's expression.
template <class Command, class Signature, class... Args>
auto explain_wrong_call()
{
    constexpr bool has_token = last_is_token<Signature, Args...>;
    static_assert(!has_token, "the arguments before the completion token must be a command, or its "
                              "fields in their order");
    static_assert(has_token, "the handler must take (perdure::error_code, the result of apply), "
                             "or only the error_code if apply returns nothing");
}

template <class Command, class Made, class... Args>
Command make_command(Args&&... args)
{
    return Command(Made{std::forward<Args>(args)...});
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
