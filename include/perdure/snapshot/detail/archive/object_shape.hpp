// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OBJECT_SHAPE_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_OBJECT_SHAPE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

/* How some objects of one archive were saved, and the bytes of that record: docs/formats/shapes.md.
 * Offsets count from the archive's first byte.
 */
namespace perdure::detail {

/// A number that is not zero. Zero means the same in every type.
struct number_shape {
    std::uint64_t offset = 0;
    number_kind kind = number_kind::none;
    friend bool operator==(number_shape const&, number_shape const&) = default;
};

struct member_shape {
    static constexpr std::size_t numbers_max = 8;

    std::uint64_t offset = 0;
    std::uint16_t kind = 0;
    std::uint16_t name = 0; ///< A hash; 0 if it has none.
    std::vector<number_shape> numbers{};
    friend bool operator==(member_shape const&, member_shape const&) = default;
};

struct object_shape {
    static constexpr std::size_t members_max = 127;

    std::uint64_t offset = 0;
    std::uint64_t depth = 0; ///< Tells an object from its first member.
    std::vector<member_shape> members{};
    friend bool operator==(object_shape const&, object_shape const&) = default;
};

/// Appends one object to a record.
PERDURE_DECL void encode_shape(std::vector<std::byte>& record, object_shape const& object);
/// Empty if the record is malformed.
PERDURE_DECL std::vector<object_shape> decode_shapes(std::span<std::byte const> record);

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL void encode_shape(std::vector<std::byte>& record, object_shape const& object)
{
    byte_writer out(record);
    auto const varint = [&out](std::uint64_t n) {
        for (; n >= 0x80; n >>= 7)
            out.u8(static_cast<std::uint8_t>(n | 0x80));
        out.u8(static_cast<std::uint8_t>(n));
    };
    varint(object.offset);
    varint(object.depth);
    varint(object.members.size());
    for (auto const& member : object.members) {
        varint(member.offset - object.offset);
        out.u16(member.kind);
        out.u16(member.name);
        varint(member.numbers.size());
        for (auto const& number : member.numbers)
            varint((number.offset - member.offset) << 2 | static_cast<std::uint64_t>(number.kind));
    }
}

PERDURE_DECL std::vector<object_shape> decode_shapes(std::span<std::byte const> record)
{
    byte_reader in(record);
    auto const varint = [&in](std::uint64_t max = std::uint64_t{1} << 62) {
        std::uint64_t n = 0, byte = 0x80;
        for (unsigned shift = 0; byte >= 0x80 && shift != 63; shift += 7)
            n |= ((byte = in.u8()) & 0x7f) << shift;
        if (byte >= 0x80 || n > max)
            in.fail();
        return in.ok() ? n : 0;
    };
    std::vector<object_shape> all;
    while (in.remaining() != 0) {
        auto& object = all.emplace_back();
        object.offset = varint();
        object.depth = varint();
        for (auto members = varint(object_shape::members_max); members != 0 && in.ok(); --members) {
            auto& member = object.members.emplace_back();
            member.offset = object.offset + varint();
            member.kind = in.u16();
            member.name = in.u16();
            for (auto numbers = varint(member_shape::numbers_max); numbers != 0; --numbers) {
                auto const both = varint();
                member.numbers.push_back(
                    {member.offset + (both >> 2), static_cast<number_kind>(both & 3)});
            }
        }
    }
    if (!in.ok())
        all.clear();
    return all;
}
#endif

} // namespace perdure::detail

#endif
