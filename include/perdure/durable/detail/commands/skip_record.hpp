// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_SKIP_RECORD_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_SKIP_RECORD_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>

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
        mark,      ///< Its writer has answered no command after `at`: see marked_answers.
        witness,   ///< It threw on a member that was running when it was committed.
        claim,     ///< This member skips it, in place of the process that took it.
        order,     ///< An operator wants it skipped.
        confirm,   ///< An operator has seen the claimed skips up to `at`.
    };
    /// The last mark of a process, which may then answer any command.
    static constexpr position all = (position{1} << 56) - 1;

    step what = step::skip;
    std::uint32_t member = 0; ///< The writer. Outside a group, see mark_writer(), and otherwise 0.
    position at = 0;          ///< Of the command.

    bytes encode() const noexcept
    {
        bytes record{};
        span_writer out(record);
        out.u16(kind);
        // perdure 0.8 takes the later steps for objections to commands that no log has.
        out.u16(std::to_underlying((std::min)(what, step::objection)));
        out.u32(member);
        out.u64(what > step::objection ? at | position{std::to_underlying(what)} << 56 : at);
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
    skip_record r{static_cast<skip_record::step>(step & 0xff), in.u32(), in.u64()};
    if (kind != skip_record::kind || step < 1 || step > 4 || r.at == 0)
        return std::nullopt;
    using enum skip_record::step;
    if (auto const later = static_cast<skip_record::step>(r.at >> 56);
        r.what == objection && later > objection && later <= confirm)
        r = {later, r.member, r.at & skip_record::all};
    return r;
}

/// The writer of marks outside a group: the opening with this history_mark::id.
inline std::uint32_t mark_writer(std::uint64_t opening) noexcept
{
    return static_cast<std::uint32_t>(opening);
}

} // namespace perdure::detail

#endif
