// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_STD_TYPES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_STD_TYPES_HPP

#include <array>
#include <bitset>
#include <chrono>
#include <complex>
#include <concepts>
#include <cstddef>
#include <deque>
#include <forward_list>
#include <iterator>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <type_traits>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <variant>
#include <vector>

// Which shape a standard container has. By name and not by its members: a user's class that looks
// like a container has a serialize of its own.
namespace perdure::detail {

template <class T>
inline constexpr bool is_plain_sequence = false;
template <class T, class A>
inline constexpr bool is_plain_sequence<std::deque<T, A>> = true;
template <class T, class A>
inline constexpr bool is_plain_sequence<std::list<T, A>> = true;
template <class T, class A>
inline constexpr bool is_plain_sequence<std::forward_list<T, A>> = true;

template <class T>
concept plain_sequence = is_plain_sequence<T>;

// Class templates, because Visual C++ did not recognise std::map in a variable template of an enumeration.
template <class T>
struct is_std_set : std::false_type {};
template <class K, class C, class A>
struct is_std_set<std::set<K, C, A>> : std::true_type {};
template <class K, class C, class A>
struct is_std_set<std::multiset<K, C, A>> : std::true_type {};
template <class K, class H, class E, class A>
struct is_std_set<std::unordered_set<K, H, E, A>> : std::true_type {};
template <class K, class H, class E, class A>
struct is_std_set<std::unordered_multiset<K, H, E, A>> : std::true_type {};

template <class T>
struct is_std_map : std::false_type {};
template <class K, class V, class C, class A>
struct is_std_map<std::map<K, V, C, A>> : std::true_type {};
template <class K, class V, class C, class A>
struct is_std_map<std::multimap<K, V, C, A>> : std::true_type {};
template <class K, class V, class H, class E, class A>
struct is_std_map<std::unordered_map<K, V, H, E, A>> : std::true_type {};
template <class K, class V, class H, class E, class A>
struct is_std_map<std::unordered_multimap<K, V, H, E, A>> : std::true_type {};

template <class T>
concept set_or_map = is_std_set<T>::value || is_std_map<T>::value;
// Everything that has a serialize function of its own.
template <class T>
concept other_class =
    (std::is_class_v<T> || std::is_union_v<T>)&&!plain_sequence<std::remove_const_t<T>> &&
    !set_or_map<std::remove_const_t<T>>;
template <class T>
concept map_shape = is_std_map<T>::value;
template <class T>
concept hashed = requires(T t, std::size_t n) {
    t.reserve(n);
    t.bucket_count();
};
template <class T>
concept unique_keys = requires(T t, typename T::value_type v) {
    {
        t.insert(v).second
    } -> std::convertible_to<bool>;
};

template <class S>
std::size_t count_of(S const& s)
{
    if constexpr (requires { s.size(); })
        return s.size();
    else
        return static_cast<std::size_t>(std::distance(s.begin(), s.end()));
}

// Whether pointers in an archive may point at, or into, objects of this type where they lie.
template <class T>
inline constexpr bool may_be_named = std::is_class_v<T>;
template <class C, class R, class A>
inline constexpr bool may_be_named<std::basic_string<C, R, A>> = false;

// The types that a saved smart pointer may point to. A pointer to a character may begin a C string,
// and saving it would keep only that first character.
template <class T>
concept pointee = std::is_object_v<T> && !std::is_array_v<T> &&
                  !std::is_same_v<std::remove_cv_t<T>, char> &&
                  !std::is_same_v<std::remove_cv_t<T>, wchar_t>;

template <class T>
inline constexpr bool is_bit_vector = false;
template <class A>
inline constexpr bool is_bit_vector<std::vector<bool, A>> = true;

} // namespace perdure::detail

#endif
