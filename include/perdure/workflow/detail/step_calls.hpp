// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_STEP_CALLS_HPP
#define PERDURE_WORKFLOW_DETAIL_STEP_CALLS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/lasting_call.hpp>
#include <perdure/workflow/detail/step_values.hpp>

#include <boost/asio/awaitable.hpp>

#include <concepts>
#include <cstddef>
#include <memory>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

/* Which functions and arguments fit workflows, steps and tasks.
 *
 * A call that does not fit fails one static_assert. It skips its body and still returns the type that its caller most likely expects, so
 * that the compiler reports nothing else.
 */
namespace perdure {

template <class T>
class workflow;
class steps;
struct step_info;

namespace detail {

template <class T>
struct step_result {
    using type = T;
};
template <class T, class Executor>
struct step_result<asio::awaitable<T, Executor>> {
    using type = T;
};

/// The result of a step whose call is wrong: known if it is a plain function.
template <class F>
struct likely_result : step_result<void> {};
template <class Made, class... Args>
struct likely_result<Made (*)(Args...)> : step_result<Made> {};
template <class Made, class... Args>
struct likely_result<Made (*)(Args...) noexcept> : step_result<Made> {};

template <class F, class... Args>
concept step_function =
    std::invocable<F const&, step_info, Args const&...> || std::invocable<F const&, Args const&...>;

template <class F, class... Args>
auto call_step(step_info const& info, F const& f, Args const&... args)
{
    if constexpr (std::invocable<F const&, step_info, Args const&...>)
        return f(info, args...);
    else
        return f(args...);
}
/// The same for a coroutine. `lent` keeps the arguments that the call converts.
template <class F, class... Args>
auto call_lasting_step(std::shared_ptr<void>& lent, step_info const& info, F const& f,
                       Args const&... args)
{
    if constexpr (std::invocable<F const&, step_info, Args const&...>)
        return detail::lasting_call(lent, f, info, args...);
    else
        return detail::lasting_call(lent, f, args...);
}

/// An undo runs after the workflow's variables are gone. The language cannot list a lambda's
/// captures, but a type with standard layout certainly has no reference among them.
template <class F>
void refuse_references()
{
    static_assert(std::is_empty_v<F> || std::is_standard_layout_v<F>,
                  "an undo runs when the workflow's variables are gone, so capture by value. A "
                  "value without standard layout, such as a std::map, looks like a reference: "
                  "capture it in a std::shared_ptr");
}

/// The type of a function's last parameter.
template <class... Args>
using last_of = std::decay_t<std::tuple_element_t<sizeof...(Args) - 1, std::tuple<Args...>>>;

template <class F>
concept function_pointer = std::is_function_v<std::remove_pointer_t<F>>;

/// A function that a worker can run.
template <class F, class... Params>
concept task_function = sizeof...(Params) != 0 && step_function<F, last_of<Params...>>;

template <class F>
inline constexpr bool is_workflow = false;
template <class T, class... Params>
inline constexpr bool is_workflow<workflow<T> (*)(steps&, Params...)> = true;
template <class T, class... Params>
inline constexpr bool is_workflow<workflow<T> (*)(steps&, Params...) noexcept> = true;

/// Stands in for a function that is no workflow.
template <class F>
workflow<void> (*no_workflow())(steps&)
{
    static_assert(is_workflow<F>, "a workflow is a plain function, not a lambda, of the form "
                                  "perdure::workflow<Result> f(perdure::steps&, values...)");
    return nullptr;
}

/// The arguments of a workflow, as its journal has them.
template <class Params, class... Args>
std::vector<std::byte> arguments_for([[maybe_unused]] Args&&... args)
{
    constexpr bool fit = std::is_constructible_v<Params, Args...>;
    static_assert(fit, "the arguments do not fit the workflow: pass one value for each parameter "
                       "of its function after steps&");
    if constexpr (fit)
        return to_archive(Params(std::forward<Args>(args)...));
    else
        return {};
}

template <class State, class Command>
concept applies = requires(State& s, Command const& c) { s.apply(c); };

/// The return type of `State::apply`.
template <class State, class Command>
struct change_result {
    static_assert(applies<State, Command>,
                  "the state has no member apply that takes this command by const&");
    using type = void;
};
template <class State, class Command>
    requires applies<State, Command>
struct change_result<State, Command> {
    using type =
        std::decay_t<decltype(std::declval<State&>().apply(std::declval<Command const&>()))>;
};

/// `Command{args...}` is valid, and is not a copy.
template <class Command, class... Args>
concept made_from = requires(Args&&... args) { Command{std::forward<Args>(args)...}; } &&
                    !(sizeof...(Args) == 1 && (... && std::same_as<std::decay_t<Args>, Command>));

} // namespace detail

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
