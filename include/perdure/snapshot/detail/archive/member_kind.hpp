// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_KIND_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_KIND_HPP

#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>

#include <boost/serialization/array_wrapper.hpp>
#include <boost/serialization/nvp.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <type_traits>
#include <typeinfo>

/* The kind of a member, which follows from its type. Unlike a workflow's fingerprint, it calls no
 * `serialize`, so it works for every type. docs/formats/shapes.md defines the kinds.
 */
namespace perdure::detail {

/// Integers of all widths are one kind, because a program may split or join them.
enum class number_kind : std::uint8_t { none, integer, float32, float64 };

/// The type of the numbers that an archive copies. Single bytes are none: they may hold anything.
struct number_type {
    number_kind kind = number_kind::none;
    std::uint8_t width = 1;
};

template <class T>
inline constexpr number_type number_type_of{std::is_same_v<T, float>    ? number_kind::float32
                                            : std::is_same_v<T, double> ? number_kind::float64
                                            : sizeof(T) == 1            ? number_kind::none
                                                                        : number_kind::integer,
                                            static_cast<std::uint8_t>(wire_width<T>())};

/// FNV-1a, over words.
constexpr std::uint32_t add_to_kind(std::uint32_t kind, std::uint64_t word) noexcept
{
    return (kind ^ static_cast<std::uint32_t>(word)) * 0x01000193;
}
template <class... Words>
constexpr std::uint32_t kind_from(Words... words) noexcept
{
    std::uint32_t kind = 0x811c9dc5;
    (..., (kind = add_to_kind(kind, static_cast<std::uint64_t>(words))));
    return kind;
}

constexpr std::uint32_t hash_of_name(std::string_view name) noexcept
{
    auto hash = kind_from();
    for (char const c : name)
        hash = add_to_kind(hash, static_cast<unsigned char>(c));
    return hash;
}

template <class T>
constexpr std::uint32_t kind_of_other();

/// Equal on all platforms, and for containers that have the same bytes.
template <class T>
inline constexpr std::uint32_t kind_of = kind_of_other<T>();
template <class... T>
inline constexpr std::uint32_t kind_of_list = kind_from('t', kind_of<std::remove_cv_t<T>>...);

template <class A, class B>
inline constexpr std::uint32_t kind_of<std::pair<A, B>> = kind_of_list<A, B>;
template <class... T>
inline constexpr std::uint32_t kind_of<std::tuple<T...>> = kind_of_list<T...>;
template <class T, std::size_t N>
inline constexpr std::uint32_t kind_of<std::array<T, N>> = kind_of<std::remove_cv_t<T>>;
template <class T>
inline constexpr std::uint32_t kind_of<std::complex<T>> = kind_of<T>;
template <class T, class A>
inline constexpr std::uint32_t kind_of<std::vector<T, A>> = kind_from('s', kind_of<T>);
template <class C, class R, class A>
inline constexpr std::uint32_t kind_of<std::basic_string<C, R, A>> = kind_from('s', kind_of<C>);
template <class T>
inline constexpr std::uint32_t kind_of<std::optional<T>> =
    kind_from('o', kind_of<std::remove_cv_t<T>>);
/// A program may append alternatives.
template <class T, class... Others>
inline constexpr std::uint32_t kind_of<std::variant<T, Others...>> =
    kind_from('v', kind_of<std::remove_cv_t<T>>);
template <class R, class P>
inline constexpr std::uint32_t kind_of<std::chrono::duration<R, P>> =
    kind_from('d', kind_of<R>, P::num, P::den);
template <class C, class D>
inline constexpr std::uint32_t kind_of<std::chrono::time_point<C, D>> = kind_of<D>;

template <class T>
inline constexpr std::uint32_t kind_of_date = kind_of<T>;
template <calendar_type T>
inline constexpr std::uint32_t kind_of_date<T> = kind_of_date<calendar_parts_of<T>>;
template <class... Parts>
inline constexpr std::uint32_t kind_of_date<std::tuple<Parts...>> =
    kind_from('y', kind_of_date<Parts>...);

/// With the program's own `serialize`, such a type is a class like any other.
template <built_in_value T>
constexpr std::uint32_t kind_of_built_in()
{
    if constexpr (is_expected<T>)
        return kind_from('x', kind_of<std::remove_cv_t<typename T::value_type>>,
                         kind_of<typename T::error_type>);
    else if constexpr (flat_type<T>)
        return kind_from('s', kind_of<typename T::value_type>);
    else if constexpr (path_type<T>)
        return kind_from('s', kind_from('u', 1)); // As a std::string, on every system.
    else if constexpr (is_time_of_day<T>)
        return kind_of<decltype(detail::duration_of(std::declval<T>()))>;
    else
        return kind_of_date<T>;
}

template <class T>
constexpr std::uint32_t kind_of_other()
{
    if constexpr (std::is_array_v<T>)
        return kind_of<std::remove_cv_t<std::remove_extent_t<T>>>;
    else if constexpr (std::is_floating_point_v<T>)
        return kind_from('f', sizeof(T));
    // Platforms disagree about the sign of `char`, `wchar_t` and enumerations.
    else if constexpr (std::is_enum_v<T>)
        return kind_from('e', wire_width<std::underlying_type_t<T>>());
    else if constexpr (std::is_arithmetic_v<T>)
        return kind_from(std::is_signed_v<T> && sizeof(T) > 1 && !std::is_same_v<T, wchar_t> ? 'i'
                                                                                             : 'u',
                         wire_width<T>());
    else if constexpr (plain_sequence<T> || set_or_map<T>)
        return kind_from('s', kind_of<typename T::value_type>);
    else if constexpr (built_in_value<T>)
        return kind_of_built_in<T>();
    else
        return kind_from('c'); // A class has its own shape, also behind a pointer.
}

/// One function may pass a pair, and the other one its halves. So only the first element counts.
template <class T>
inline constexpr std::uint32_t kind_of_member = kind_of<T>;
template <class A, class B>
inline constexpr std::uint32_t kind_of_member<std::pair<A, B>> =
    kind_of_member<std::remove_cv_t<A>>;
template <class T, class... Others>
inline constexpr std::uint32_t kind_of_member<std::tuple<T, Others...>> =
    kind_of_member<std::remove_cv_t<T>>;

/// Its address identifies a type. It is not const, because linkers may fold equal constants.
template <class T>
inline char type_tag = 0;

/// A value that a `serialize` passes to its archive.
struct passed_value {
    void const volatile* address;
    char const* name; ///< Null if it has none.
    std::uint32_t kind;
    std::uint8_t number_size; ///< Its size in memory if it is a single number; otherwise 0.
    void const volatile* place = address; ///< Of its data, if it is a wrapper.
    std::size_t size = 1;                 ///< Of that data; 0 for an empty class.
    void const* type = nullptr;           ///< See type_tag. Null for a wrapper.
};

/// Larger than any object if the part lies before it.
inline std::size_t offset_in(void const volatile* object, void const volatile* part) noexcept
{
    return reinterpret_cast<std::uintptr_t>(part) - reinterpret_cast<std::uintptr_t>(object);
}

template <class T>
passed_value passed_value_of(T const& value, char const* name = nullptr) noexcept
{
    constexpr bool is_number = (std::is_arithmetic_v<T> || std::is_enum_v<T>)&&sizeof(T) <= 8;
    return {std::addressof(value),
            name,
            kind_of_member<std::remove_cv_t<T>>,
            static_cast<std::uint8_t>(is_number ? sizeof(T) : 0),
            std::addressof(value),
            std::is_empty_v<T> ? 0 : sizeof(T),
            &type_tag<std::remove_cv_t<T>>};
}
template <class T>
passed_value passed_value_of(boost::serialization::array_wrapper<T> const& array,
                             char const* name = nullptr) noexcept
{
    return {&array,          name,
            kind_from('c'),  0,
            array.address(), std::max<std::size_t>(array.count(), 1) * sizeof(T)};
}
template <class T>
passed_value passed_value_of(boost::serialization::nvp<T> const& pair,
                             char const* = nullptr) noexcept
{
    return detail::passed_value_of(pair.const_value(), pair.name());
}

struct member_info;

/// An object whose `serialize` is about to run.
struct passed_object {
    void const* address;
    std::size_t size;
    bool has_newest_version;
    std::span<member_info const> members{}; ///< Empty if they are unknown.
};

/// The alternatives of a variant, in their order.
using alternative_list = std::span<std::type_info const* const>;
template <class... T>
inline constexpr std::type_info const* alternatives_in[] = {&typeid(T)...};

} // namespace perdure::detail

#endif
