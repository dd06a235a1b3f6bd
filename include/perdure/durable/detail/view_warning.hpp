// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_VIEW_WARNING_HPP
#define PERDURE_DURABLE_DETAIL_VIEW_WARNING_HPP

#include <perdure/world/detail/warning_call.hpp>

#include <functional>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

/* A handler runs after its query or command, so later commands may have freed what a view points to.
 *
 * The result's type cannot tell that from a view of constant data, which is right. A copy would
 * dangle where a program keeps such a view, and pausing the state for a handler could deadlock. So
 * the compiler warns.
 */
namespace perdure::detail {

template <class T>
concept like_string_view = requires(T t) { t.remove_prefix(0); };
template <class T>
concept like_span = requires(T t) { t.subspan(0); };

/// Pointers, std::string_view, std::span, and their like in other libraries.
template <class T>
concept view_type = (std::is_pointer_v<T> && std::is_object_v<std::remove_pointer_t<T>>) ||
                    (std::is_trivially_copyable_v<T> && (like_string_view<T> || like_span<T>));

/// Also looks into the usual holders of results. The members of other classes are unknown.
template <class T>
struct holds_view : std::bool_constant<view_type<T>> {};
template <class T>
struct holds_view<std::optional<T>> : holds_view<T> {};
template <class T>
struct holds_view<std::reference_wrapper<T>> : std::true_type {};
template <class T, class Allocator>
struct holds_view<std::vector<T, Allocator>> : holds_view<T> {};
template <class First, class Second>
struct holds_view<std::pair<First, Second>> : holds_view<std::tuple<First, Second>> {};
template <class... Parts>
struct holds_view<std::tuple<Parts...>> : std::disjunction<holds_view<std::decay_t<Parts>>...> {};

#if PERDURE_HAS_WARNING_CALLS && !defined(PERDURE_NO_VIEW_WARNING)

PERDURE_WARNS("perdure: this query or apply returns a view or a pointer. A later command can free "
              "that memory before your handler runs, so return a copy, such as a std::string. If "
              "the data is constant, define PERDURE_NO_VIEW_WARNING. See docs/state.md#queries")
inline void result_may_dangle()
{
    __asm__ volatile(""); // Clang would drop a call without an effect, and its warning.
}

#pragma GCC diagnostic push
#pragma GCC diagnostic warning "-Wattribute-warning"
template <class Result>
PERDURE_WARNING_CALL inline void warn_of_view()
{
    if constexpr (holds_view<std::decay_t<Result>>::value)
        result_may_dangle();
}
#pragma GCC diagnostic pop

#else

template <class Result>
void warn_of_view()
{
}

#endif

} // namespace perdure::detail

#endif
