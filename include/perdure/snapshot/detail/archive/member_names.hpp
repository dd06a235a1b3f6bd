// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_NAMES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_NAMES_HPP

#include <perdure/snapshot/member_access.hpp>

#include <array>
#include <cstddef>
#include <string_view>
#include <type_traits>
#include <utility>

/* The declared names of members. A compiler spells them out when it prints the address of a member
 * as a template argument. Bit fields and references have no such address. With GCC, a class with a
 * reference or a volatile member has no names at all.
 */
namespace perdure::detail {

/// Gives members an address, and constructs nothing. A mere declaration would not do for local classes.
template <class T>
union unborn {
    constexpr unborn() noexcept : nothing() {}
    constexpr ~unborn() {} // NOLINT(modernize-use-equals-default): that would delete it.
    char nothing;
    T object;
};
template <class T>
inline constexpr unborn<T> unborn_of;

struct member_pointer {
    void const volatile* at;
};

/// The last identifier in the compiler's spelling of the address.
template <member_pointer Address>
consteval auto name_at()
{
#if defined(__GNUC__)
    std::string_view const text = __PRETTY_FUNCTION__;
#else
    std::string_view const text = __FUNCSIG__;
#endif
    auto const is_letter = [](char c) {
        return c == '_' || c == '$' || (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') ||
               (c >= 'a' && c <= 'z') || static_cast<unsigned char>(c) >= 0x80;
    };
    auto end = text.size();
    while (!is_letter(text[end - 1]))
        --end;
    auto begin = end;
    while (is_letter(text[begin - 1]))
        --begin;
    return text.substr(begin, end - begin);
}

template <class T, std::size_t N>
consteval std::string_view declared_name()
{
    // Without optimization, GCC emits the variable for a class in an unnamed namespace.
    if constexpr (std::is_abstract_v<T> || sizeof(T) > 1 << 20)
        return {}; // NOLINT(bugprone-branch-clone): the next test does not compile for these.
    else if constexpr (requires {
                           name_at<member_pointer{
                               member_access::address<N>(unborn_of<T>.object)}>();
                       })
        return name_at<member_pointer{member_access::address<N>(unborn_of<T>.object)}>();
    else
        return {};
}

/// A copy, so that programs do not contain the whole spellings.
template <class T, std::size_t... N>
consteval auto joined_names(std::index_sequence<N...>)
{
    constexpr std::string_view names[] = {declared_name<T, N>()...};
    std::array<char, (... + (names[N].size() + 1))> all{};
    auto* next = all.data();
    for (auto const name : names)
        next += name.copy(next, name.size()) + 1;
    return all;
}

/// The names of the first members. Each ends with a zero, and an unknown one is empty.
template <class T, std::size_t Count>
inline constexpr auto member_names = joined_names<T>(std::make_index_sequence<Count>());

} // namespace perdure::detail

#endif
