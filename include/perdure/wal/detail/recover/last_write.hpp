// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LAST_WRITE_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LAST_WRITE_HPP

#include <perdure/error.hpp>
#include <perdure/wal/damage.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/format/readable_pages.hpp>
#include <perdure/wal/detail/format/segment_survey.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/** Tells whether the bad group at the offset `group` is damaged or torn.
 *
 *  A torn write was never acknowledged, while damage may hit one that was. A crash leaves a sector
 *  of the write blank. A full disk may end it at any byte, but then no seal follows. Any other bad
 *  frame counts as damaged. A damaged record that itself fills a sector with zeros looks torn.
 *
 *  @param data_end  only zeros follow this offset
 */
template <segment_source Source>
tail_damage examine_last_write(Source& source, surveyed_segment const& segment, std::uint64_t group,
                               std::uint64_t data_end, error_code& ec)
{
    using wal_format::frame_bytes, wal_format::frame_type;
    constexpr std::uint64_t sector = 512, seal_reserved = 8;

    auto bad = group; // The first bad frame, or the seal that does not fit the others.
    segment_window<Source> written(source, segment.file.sequence, data_end);
    wreck_scanner scanner(segment.header, group);
    std::optional<std::uint64_t> write_end;
    while (find_frame(scanner, written, ec)) {
        auto const at = scanner.offset() - scanner.header().frame_size();
        if (!is_seal(scanner.header()))
            bad = at == bad ? scanner.offset() : bad;
        else if (wal_format::decode_seal(scanner.payload()).group_bytes == at - group)
            write_end = scanner.offset();
    }
    if (ec)
        return tail_damage::unknown;

    segment_window<Source> file(source, segment.file.sequence, segment.file.size);
    auto const start = file.at(bad, frame_bytes, ec);
    if (ec)
        return tail_damage::unknown;
    auto const header =
        start.size() < frame_bytes ? std::nullopt : wal_format::decode_frame(start.data());
    auto const bad_end = bad + (header ? header->frame_size() : frame_bytes);
    bool const seals = header && is_seal(*header);
    bool const ends_write = seals || (header && header->type == frame_type::footer);
    if (bad_end > segment.file.size || (!ends_write && scanner.last_used() <= bad_end))
        return tail_damage::none;

    // A seal ends with zeros in any case, so a sector that has only those proves nothing.
    for (auto at = bad / sector * sector; at < bad_end - (seals ? seal_reserved : 0);
         at += sector) {
        auto const from = (std::max)(at, group);
        auto const size = static_cast<std::size_t>(at + sector - from);
        auto const bytes = file.at(from, size, ec);
        if (ec)
            return tail_damage::unknown;
        if (all_zero(bytes.first((std::min)(size, bytes.size()))))
            return tail_damage::none;
    }
    // Without its seal, the write's end is hidden. But no other write fits into the size of a seal.
    auto const seal = header && !ends_write ? bad_end : bad;
    return scanner.last_used() <= write_end.value_or(seal + frame_bytes + wal_format::seal_bytes)
               ? tail_damage::one_write
               : tail_damage::unknown;
}

} // namespace perdure::detail

#endif
