// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_SKIP_RECORD_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_SKIP_RECORD_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/wal/position.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace perdure::detail {

/// A record of the log about an earlier command whose `apply` threw: docs/formats/durable.md#skips.
struct skip_record {
    static constexpr std::uint16_t kind = 31;
    static constexpr std::size_t size = 16;
    using bytes = std::array<std::byte, size>;

    enum class step : std::uint8_t {
        skip = 1,  ///< The command has no effect. Only this step decides anything in a replay.
        request,   ///< It threw on the member that took it, so its caller has no result.
        vote,      ///< It threw on another member.
        objection, ///< A member has applied it.
    };

    step what = step::skip;
    std::uint32_t member = 0; ///< The writer; 0 outside a group.
    position at = 0;          ///< Of the command.

    bytes encode() const noexcept
    {
        bytes record{};
        span_writer out(record);
        out.u16(kind);
        out.u16(static_cast<std::uint16_t>(what));
        out.u32(member);
        out.u64(at);
        return record;
    }
};

/// Nothing if the record is anything else.
inline std::optional<skip_record> skip_record_of(std::span<std::byte const> record) noexcept
{
    if (record.size() != skip_record::size || record[0] != std::byte{skip_record::kind})
        return std::nullopt;
    byte_reader in(record);
    auto const kind = in.u16();
    auto const step = in.u16();
    skip_record const r{static_cast<skip_record::step>(step & 0xff), in.u32(), in.u64()};
    bool const is_valid = kind == skip_record::kind && step >= 1 && step <= 4 && r.at != 0;
    return is_valid ? std::optional(r) : std::nullopt;
}

} // namespace perdure::detail

#endif
