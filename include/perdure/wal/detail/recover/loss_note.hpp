// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOSS_NOTE_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOSS_NOTE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/recover/log_rewriting.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace perdure::detail {

/* The findings of an opening that gives records up; see docs/formats/wal.md.
 *
 * Its new segment hides the damage from later openings. So the note is durable before that segment
 * is, and stays until the program has seen the report.
 */
struct loss_note {
    wal_format::log_id log;
    std::uint64_t sequence = 0;       ///< The note counts once the log has reached this segment.
    recovery_report report;           ///< Only the fields that copy_loss() names.
    std::vector<std::uint64_t> aside; ///< Segments to keep as `.broken`.

    friend bool operator==(loss_note const&, loss_note const&) = default;
};

inline void copy_loss(recovery_report const& from, recovery_report& to)
{
    to.outcome = from.outcome;
    to.reason = from.reason;
    to.proof = from.proof;
    to.end_reason = from.end_reason;
    to.tail = from.tail;
    to.segment = from.segment;
    to.offset = from.offset;
    to.end_segment = from.end_segment;
    to.end_offset = from.end_offset;
    to.bytes_lost = from.bytes_lost;
    to.uncertain = from.uncertain;
    to.lost = from.lost;
}

/// Adds the loss that an earlier opening has found to the report of a later one.
inline void repeat_loss(recovery_report const& earlier, recovery_report& later)
{
    if (earlier.outcome != recovery_outcome::damaged)
        return; // Another copy has filled all gaps.
    if (later.outcome != recovery_outcome::damaged)
        return copy_loss(earlier, later);
    for (auto const& range : earlier.lost)
        add_range(later.lost, range);
}

namespace loss_format {

inline constexpr std::string_view magic = "PERDLOS\n";
/// Of each list, so that the file has under a mebibyte.
inline constexpr std::size_t entries_max = 32768;

inline std::vector<std::byte> encode(loss_note const& note)
{
    auto const& r = note.report;
    std::vector<std::byte> bytes;
    byte_writer w(bytes);
    w.bytes(as_bytes(magic));
    for (auto const n : {note.log.high, note.log.low, note.sequence, r.offset, r.end_offset,
                         r.bytes_lost, r.uncertain.first, r.uncertain.last})
        w.u64(n);
    w.boolean(r.outcome == recovery_outcome::damaged);
    w.u8(static_cast<std::uint8_t>(r.reason));
    w.u8(static_cast<std::uint8_t>(r.proof));
    w.u8(static_cast<std::uint8_t>(r.end_reason));
    w.u8(static_cast<std::uint8_t>(r.tail));
    w.sized_text(r.segment);
    w.sized_text(r.end_segment);
    auto const ranges = (std::min)(r.lost.size(), entries_max);
    w.u32(static_cast<std::uint32_t>(ranges));
    for (std::size_t i = 0; i != ranges; ++i) { // The last range covers those that do not fit.
        w.u64(r.lost[i].first);
        w.u64(i + 1 == ranges ? r.lost.back().last : r.lost[i].last);
    }
    auto const segments = std::span(note.aside).first((std::min)(note.aside.size(), entries_max));
    w.u32(static_cast<std::uint32_t>(segments.size()));
    for (auto const sequence : segments)
        w.u64(sequence);
    w.u32(crc32c(bytes));
    return bytes;
}

/// Returns nothing if the bytes are damaged.
inline std::optional<loss_note> decode(std::span<std::byte const> bytes)
{
    if (bytes.size() < 4 ||
        load_little<std::uint32_t>(bytes.last(4).data()) != crc32c(bytes.first(bytes.size() - 4)))
        return std::nullopt;
    byte_reader in(bytes.first(bytes.size() - 4));
    if (as_text(in.bytes(magic.size())) != magic)
        return std::nullopt;
    auto const enumerator = [&in]<class Enum>(Enum last) {
        auto const value = in.u8();
        if (value > static_cast<std::uint8_t>(last))
            in.fail();
        return in.ok() ? static_cast<Enum>(value) : Enum{};
    };
    auto const count = [&in] {
        auto const n = in.u32();
        if (n > entries_max)
            in.fail();
        return n;
    };
    loss_note note;
    auto& r = note.report;
    for (auto* const n : {&note.log.high, &note.log.low, &note.sequence, &r.offset, &r.end_offset,
                          &r.bytes_lost, &r.uncertain.first, &r.uncertain.last})
        *n = in.u64();
    r.outcome = in.boolean() ? recovery_outcome::damaged : recovery_outcome::recovered;
    r.reason = enumerator(wal_damage::unreadable);
    r.proof = enumerator(recovery_proof::lost_file);
    r.end_reason = enumerator(wal_damage::unreadable);
    r.tail = enumerator(tail_damage::unknown);
    r.segment = in.sized_text(255);
    r.end_segment = in.sized_text(255);
    for (auto n = count(); n != 0 && in.ok(); --n)
        r.lost.push_back({in.u64(), in.u64()});
    for (auto n = count(); n != 0 && in.ok(); --n)
        note.aside.push_back(in.u64());
    if (!in.finished())
        return std::nullopt;
    return note;
}

} // namespace loss_format

} // namespace perdure::detail

#endif
