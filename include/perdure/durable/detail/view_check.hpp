// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_VIEW_CHECK_HPP
#define PERDURE_DURABLE_DETAIL_VIEW_CHECK_HPP

#include <cstddef>
#include <exception>
#include <expected>
#include <functional>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

/* A handler runs after its query or command, so later commands may have freed what a view points to.
 *
 * A copy would dangle where a program keeps such a view, and pausing the state for a handler could
 * deadlock. So such a result does not compile. Its type cannot tell it from a view of constant data,
 * so the state must declare those. The members of a class that is no aggregate stay unknown.
 */
namespace perdure::detail {

template <class T>
concept like_string_view = requires(T t) { t.remove_prefix(0); };
template <class T>
concept like_span = requires(T t) { t.subspan(0); };

/// Pointers, iterators, std::string_view, std::span, and their like in other libraries.
template <class T>
concept view_type = (std::is_pointer_v<T> && std::is_object_v<std::remove_pointer_t<T>>) ||
                    requires { typename T::iterator_category; } ||
                    (std::is_trivially_copyable_v<T> && (like_string_view<T> || like_span<T>));

struct any_view {
    template <class T>
    static constexpr bool is = view_type<T>;
};

/// Whether a type is or has one that is `Wanted::is`, or a reference.
/// @tparam Depth  the levels to look into, because a type may contain itself
template <class Wanted, class T, int Depth = 12>
constexpr bool holds();

/// Initialises any member of an aggregate. With a Depth, it refuses those that hold such a type. Both
/// forms have the same overloads, so only that makes them differ.
template <class Wanted, int Depth>
struct member_probe {
    template <class T>
        requires(!holds<Wanted, T, Depth>())
    operator T() const& // NOLINT(google-explicit-constructor)
    {
        std::terminate();
    }
    /// With `&&`, a constructor that takes any value does not win, such as that of std::expected.
    template <class T>
        requires(holds<Wanted, T, Depth>())
    operator T() && = delete; // NOLINT(google-explicit-constructor)
};

template <class Wanted, int Depth, std::size_t>
using nth_probe = member_probe<Wanted, Depth>;

/// Tries one more member at a time. Structured bindings would not compile for base classes and unions.
template <class Wanted, class T, int Depth, std::size_t... Members>
constexpr bool member_holds(std::index_sequence<Members...>)
{
    constexpr std::size_t count = sizeof...(Members), count_max = 32;
    if constexpr (count > count_max || !requires { T{nth_probe<Wanted, 0, Members>()...}; })
        return false;
    else if constexpr (!requires { T{nth_probe<Wanted, Depth, Members>()...}; })
        return true;
    else
        return detail::member_holds<Wanted, T, Depth>(std::make_index_sequence<count + 1>());
}

template <class Wanted, class T, int Depth>
inline constexpr bool part_holds = false;
template <class Wanted, class T, int Depth>
inline constexpr bool part_holds<Wanted, std::reference_wrapper<T>, Depth> = true;
template <class Wanted, class First, class Second, int Depth>
inline constexpr bool part_holds<Wanted, std::pair<First, Second>, Depth> =
    holds<Wanted, First, Depth>() || holds<Wanted, Second, Depth>();
template <class Wanted, class... Parts, int Depth>
inline constexpr bool part_holds<Wanted, std::tuple<Parts...>, Depth> =
    (holds<Wanted, Parts, Depth>() || ...);
template <class Wanted, class... Parts, int Depth>
inline constexpr bool part_holds<Wanted, std::variant<Parts...>, Depth> =
    (holds<Wanted, Parts, Depth>() || ...);
template <class Wanted, class T, class Error, int Depth>
inline constexpr bool part_holds<Wanted, std::expected<T, Error>, Depth> =
    holds<Wanted, Error, Depth>();

template <class Wanted, class T, int Depth>
constexpr bool holds()
{
    using type = std::remove_cv_t<T>;
    // NOLINTBEGIN(bugprone-branch-clone): each test compiles only if those before it have failed.
    if constexpr (Depth == 0 || !requires { sizeof(T); })
        return false;
    else if constexpr (std::is_reference_v<T>)
        return true;
    else if constexpr (Wanted::template is<type> || part_holds<Wanted, type, Depth - 1>)
        return true;
    else if constexpr (requires { typename type::value_type; }) // Also optional and expected.
        return holds<Wanted, typename type::value_type, Depth - 1>();
    else if constexpr (std::is_aggregate_v<type>)
        return detail::member_holds<Wanted, type, Depth - 1>(std::index_sequence<0>());
    else
        return false;
    // NOLINTEND(bugprone-branch-clone)
}

template <class T>
constexpr bool holds_view()
{
    return holds<any_view, T>();
}

/// A program cannot add the declaration to one of perdure's wrappers.
template <class State>
concept has_constant_views = requires { requires State::views_are_constant; } ||
                             requires { requires State::wrapped_state::views_are_constant; };

/// Its return type is deduced, so that the compiler names the program's line at once.
template <class State, class Result>
auto refuse_view()
{
    if constexpr (!std::is_void_v<Result> && !has_constant_views<State>)
        static_assert(!holds_view<std::decay_t<Result>>(),
                      "this query or apply returns a view, a pointer or an iterator. A later "
                      "command can free that memory before your handler runs, so return a copy, "
                      "such as a std::string. If the data is constant, declare `static constexpr "
                      "bool views_are_constant = true;` in the state");
}

} // namespace perdure::detail

#endif
