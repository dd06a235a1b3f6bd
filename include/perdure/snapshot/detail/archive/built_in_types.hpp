// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_TYPES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_TYPES_HPP

#include <perdure/snapshot/detail/archive/calendar_parts.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <expected>
#include <string_view>
#include <type_traits>

namespace perdure {
class portable_oarchive;
class portable_iarchive;
} // namespace perdure

/* The standard types that the archive saves unless the program has a `serialize` or own_bytes for
 * them. Stored data has the bytes of such functions, so they win.
 *
 * Their headers would slow down every build: <queue> and <flat_map> each add 8,000 lines or more. So
 * most are recognised by name. `class T::queue` is T itself or a base of that name, and a class that
 * derives from one of these must not match, because it may have more data.
 */
namespace perdure::detail {

template <class T>
inline constexpr bool is_expected = false;
template <class T, class E>
inline constexpr bool is_expected<std::expected<T, E>> = true;

/// Whether T is declared in the namespace std.
template <class T>
consteval bool is_in_std()
{
#if defined(__GNUC__)
    std::string_view const name = __PRETTY_FUNCTION__;
    return name.contains("T = std::") || name.contains("is_in_std<std::");
#else
    return std::string_view(__FUNCSIG__).contains("is_in_std<class std::");
#endif
}

template <class T, class Named>
concept std_class = std::is_same_v<T, Named> && is_in_std<T>();

template <class T>
concept flat_map_type = std_class<T, class T::flat_map> || std_class<T, class T::flat_multimap>;
template <class T>
concept flat_set_type = std_class<T, class T::flat_set> || std_class<T, class T::flat_multiset>;
template <class T>
concept flat_type = flat_map_type<T> || flat_set_type<T>;
template <class T>
concept path_type = std_class<T, class T::path>;
template <class T>
concept valarray_type = std_class<T, class T::valarray>;
template <class T>
concept adaptor_type = std_class<T, class T::queue> || std_class<T, class T::stack> ||
                       std_class<T, class T::priority_queue>;

/// Names the protected members of an adaptor.
template <class Adaptor>
struct adaptor_members : Adaptor {
    static auto& elements(auto& adaptor) { return adaptor.*&adaptor_members::c; }
    static auto& order(auto& adaptor) { return adaptor.*&adaptor_members::comp; }
};

/// A program may include only one of the archives.
template <class T, class Archive>
concept has_function_for =
    requires(T*) { sizeof(Archive); } && serialize_probe::function<Archive, T>;

/// Ask only in the body of a function template, because the function may be declared later.
template <class T>
concept saved_by_program = has_own_bytes<T> || has_function_for<T, portable_oarchive> ||
                           has_function_for<T, portable_iarchive>;

template <class T>
concept standard_value =
    is_expected<T> || calendar_type<T> || is_time_of_day<T> || flat_type<T> || path_type<T>;

/// Like a vector or an optional, it is no object in the archive, and has no class version.
template <class T>
concept built_in_value = standard_value<T> && !saved_by_program<T>;

/// It has the bytes that Boost's header for it would write, so it is an object of a class.
template <class T>
concept built_in_collection = (adaptor_type<T> || valarray_type<T>)&&!saved_by_program<T>;

template <class T>
inline constexpr bool has_default_arguments = false;
template <template <class...> class C, class T, class... Others>
inline constexpr bool has_default_arguments<C<T, Others...>> =
    std::is_same_v<C<T, Others...>, C<T>>;

/// Boost's headers give these no class version: see BOOST_SERIALIZATION_COLLECTION_TRAITS.
template <class T>
concept unversioned_collection =
    built_in_collection<T> &&
    one_of_types<typename T::value_type, bool, char, signed char, unsigned char, wchar_t, short,
                 unsigned short, int, unsigned, long, unsigned long, long long, unsigned long long,
                 float, double> &&
    has_default_arguments<T>;

} // namespace perdure::detail

#endif
