// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ALTERNATIVE_SHAPE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ALTERNATIVE_SHAPE_HPP

#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/object_shape.hpp>
#include <perdure/snapshot/detail/archive/shape_change.hpp>

#include <boost/core/demangle.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <typeinfo>

/* An archive has only the index of a variant's alternative. So its shapes have the name of that
 * alternative, and of the next one: docs/formats/shapes.md.
 */
namespace perdure::detail {

/// The hash of an alternative's name, split over the fields of a member. It is zero after the last one.
inline member_shape shape_of_name(alternative_list all, std::size_t index, std::uint64_t offset)
{
    auto const hash = index < all.size() ? hash_of_name(all[index]->name()) : 0;
    return {offset, static_cast<std::uint16_t>(hash), static_cast<std::uint16_t>(hash >> 16)};
}

/// No object has the depth 0.
inline object_shape shape_of_alternative(alternative_list all, std::size_t index,
                                         std::uint64_t offset)
{
    return {offset, 0, {shape_of_name(all, index, offset), shape_of_name(all, index + 1, offset)}};
}

inline bool is_alternative(object_shape const& shape) noexcept
{
    return shape.depth == 0 && shape.members.size() == 2;
}

/// A new name at an old index counts as a renaming.
inline shape_change compare_alternative(object_shape const& saved, alternative_list all,
                                        std::size_t index)
{
    auto const name = [all](std::size_t i) { return boost::core::demangle(all[i]->name()); };
    auto const misread = [&](std::string const& stored) {
        return shape_change{"a std::variant has changed: it would load " + stored + " as " +
                                name(index) +
                                "; keep each alternative in its place, and add new ones at the end",
                            true};
    };
    auto const loaded = shape_of_name(all, index, saved.offset);
    if (loaded == saved.members[0])
        return {};
    for (std::size_t i = 0; i != all.size(); ++i)
        if (shape_of_name(all, i, saved.offset) == saved.members[0])
            return misread("a stored " + name(i));
    return loaded == saved.members[1] ? misread("a removed alternative") : shape_change();
}

} // namespace perdure::detail

#endif
