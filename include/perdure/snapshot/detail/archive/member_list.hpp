// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_LIST_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_MEMBER_LIST_HPP

#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/member_names.hpp>
#include <perdure/snapshot/detail/archive/value_digest.hpp>
#include <perdure/snapshot/member_access.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <span>
#include <type_traits>

/* Describes the members of a class in a table, so that the code that checks them is no template. */
namespace perdure::detail {

/// What all members of one type have in common.
struct member_type {
    std::size_t size = 0;
    std::size_t number_size = 0; ///< The same if its digest is its bits; otherwise 0.
    std::uint64_t (*digest)(void const*, hollow_is) = nullptr; ///< Null if it is never compared.
    void const* tag = nullptr;                                 ///< See type_tag.
};

/// `Declared` is as in member_access::visit.
template <class Declared>
consteval member_type describe_member()
{
    if constexpr (std::is_reference_v<Declared> || std::is_unbounded_array_v<Declared>) {
        return {};
    } else {
        member_type type{.size = sizeof(Declared), .tag = &type_tag<std::remove_cv_t<Declared>>};
        if constexpr (has_digest<Declared>) {
            type.number_size = word_number<Declared> ? sizeof(Declared) : 0;
            type.digest = [](void const* member, hollow_is hollow) {
                return detail::digest_of_value<Declared>(*static_cast<Declared*>(member), hollow);
            };
        }
        return type;
    }
}
template <class Declared>
inline constexpr member_type member_type_of = describe_member<Declared>();

struct member_info {
    std::size_t offset = 0;
    member_type type{};    ///< Empty for a reference or a bit field, whose place is unknown.
    char const* name = ""; ///< Empty if it is unknown.
};
using member_list = std::span<member_info const>;

/// One bit for each member, from the lowest. Later members are not checked.
using member_bits = std::uint64_t;
inline constexpr std::size_t listed_members_max = 64;

struct found_member {
    void const volatile* address; ///< For a bit field, that of a temporary.
    member_type const* type;
};
struct found_object {
    void const* address;
    std::size_t size;
    bool is_polymorphic;
    char const* names; ///< See member_names.
};

inline void fill_members(std::span<member_info> to, found_object object,
                         std::initializer_list<found_member> members) noexcept
{
    // The offset of a virtual base differs from object to object.
    auto const first = offset_in(object.address, members.begin()->address);
    if (first < object.size && first > (object.is_polymorphic ? sizeof(void*) : 0))
        return;
    for (std::size_t i = 0; i != to.size(); ++i) {
        auto const& found = members.begin()[i];
        if (auto const offset = offset_in(object.address, found.address); offset < object.size)
            to[i] = {offset, *found.type, object.names};
        while (*object.names++ != 0) {
        }
    }
}

template <std::size_t Count>
struct member_lister {
    found_object object;
    template <class... Declared>
    std::array<member_info, Count> of(auto const&... members) const
    {
        std::array<member_info, Count> all;
        fill_members(all, object, {{std::addressof(members), &member_type_of<Declared>}...});
        return all;
    }
};

/// Any object of the class gives the same list. Thread-safe.
template <listable T>
member_list list_members(void const* object)
{
    constexpr auto count = (std::min)(member_access::count<T>(), listed_members_max);
    static auto const all =
        member_access::visit(*static_cast<T const*>(object),
                             member_lister<count>{{object, sizeof(T), std::is_polymorphic_v<T>,
                                                   member_names<T, count>.data()}});
    return all;
}

/// The members that a value overlaps. A base class may cover several.
inline member_bits members_in(member_list members, void const* object,
                              passed_value const& value) noexcept
{
    auto const begin = offset_in(object, value.place);
    member_bits found = 0;
    for (std::size_t i = 0; i != members.size() && value.size != 0; ++i)
        if (auto const& m = members[i];
            begin - m.offset < m.type.size || (begin < m.offset && m.offset - begin < value.size))
            found |= member_bits{1} << i;
    return found;
}

/// The declared name of a value that is exactly one member; otherwise empty.
inline char const* name_in(member_list members, void const* object,
                           passed_value const& value) noexcept
{
    for (auto const& m : members)
        if (m.offset == offset_in(object, value.address) && m.type.tag == value.type &&
            m.type.size != 0)
            return m.name;
    return "";
}

} // namespace perdure::detail

#endif
