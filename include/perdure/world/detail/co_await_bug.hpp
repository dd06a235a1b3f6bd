// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CO_AWAIT_BUG_HPP
#define PERDURE_WORLD_DETAIL_CO_AWAIT_BUG_HPP

#include <perdure/world/detail/warning_call.hpp>

#include <type_traits>

/* GCC 12 and older destroy the members of an aggregate or a lambda twice if it is made inside a co_await expression (GCC bugs 99576 and
 * 101367). Names, numbers, literals and objects with a constructor are safe there.
 *
 * A function cannot know where its argument was made, nor tell a temporary from std::move(name). So new functions refuse such rvalues, and
 * those that programs use already warn of them.
 */
#if defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 13
#define PERDURE_CO_AWAIT_BUG 1
#else
#define PERDURE_CO_AWAIT_BUG 0
#endif

namespace perdure::detail {

/// An approximation: a lambda with captures cannot be assigned, and has no default constructor.
template <class T>
concept like_lambda =
    std::is_class_v<T> && !std::is_move_assignable_v<T> && !std::is_default_constructible_v<T>;

/// `Arg` is the deduced type of a forwarding reference.
template <class Arg>
inline constexpr bool safe_in_co_await =
    !PERDURE_CO_AWAIT_BUG || std::is_reference_v<Arg> || std::is_trivially_destructible_v<Arg> ||
    !std::is_aggregate_v<Arg>;

template <class... Args>
concept any_unsafe_rvalue = (!safe_in_co_await<Args> || ...);

/// An operation that a coroutine can wait for: it has not been given a handler, and is no future.
template <class Operation>
concept may_be_awaited = !std::is_void_v<Operation> && !requires(Operation o) { o.wait(); };

#if PERDURE_CO_AWAIT_BUG && !defined(PERDURE_NO_GCC12_WARNING)

PERDURE_WARNS(
    "perdure: GCC 12 corrupts memory if this argument is made inside a co_await expression. Pass "
    "its parts, as in async_execute(\"apple\", 3) and async_query(f, item), or pass a variable. "
    "See docs/event_loop.md#gcc-12")
inline void temporary_in_co_await() {}

#pragma GCC diagnostic push
#pragma GCC diagnostic warning "-Wattribute-warning"
template <bool Warns>
PERDURE_WARNING_CALL inline void warn_of_co_await_bug()
{
    if constexpr (Warns)
        temporary_in_co_await();
}
#pragma GCC diagnostic pop

#else

template <bool Warns>
void warn_of_co_await_bug()
{
}

#endif

/// For a function whose result is always awaited. `Args` are the deduced types of its forwarding
/// references.
template <class... Args>
PERDURE_WARNING_CALL inline void warn_of_temporaries()
{
    warn_of_co_await_bug<any_unsafe_rvalue<Args...>>();
}

} // namespace perdure::detail

#endif
