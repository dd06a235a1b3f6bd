// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CO_AWAIT_BUG_HPP
#define PERDURE_WORLD_DETAIL_CO_AWAIT_BUG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <boost/asio/deferred.hpp>

#include <type_traits>
#include <utility>

/* GCC 12 and older destroy the members of an aggregate or a lambda twice if it is made inside a co_await expression (GCC bugs 99576 and
 * 101367). Names, numbers, literals and objects with a constructor are safe there.
 *
 * A function cannot know where its argument was made, nor tell a temporary from std::move(name). So perdure refuses all such rvalues,
 * if the call can be awaited. A variable always works.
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

/// An operation that a coroutine can wait for. Callbacks, futures and asio::yield_context give none.
template <class Operation>
concept may_be_awaited = boost::asio::is_deferred<Operation>::value || requires(Operation o) {
    o.await_ready();
} || requires(Operation o) { std::move(o).operator co_await(); };

/// Its return type is deduced, so that the compiler names the program's line at once.
/// @tparam Arguments  make the compiler report each kind of call, and not only the first
template <bool IsUnsafe, class... Arguments>
auto refuse_temporary()
{
#if PERDURE_CO_AWAIT_BUG && !defined(PERDURE_NO_GCC12_WARNING)
    static_assert(!IsUnsafe,
                  "GCC 12 corrupts memory if this argument is made inside a co_await expression. "
                  "Pass its parts, as in async_execute(item, 3) and async_query(f, item), or pass "
                  "a variable. See docs/event_loop.md#gcc-12");
#endif
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
