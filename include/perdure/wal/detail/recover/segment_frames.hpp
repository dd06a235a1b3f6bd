// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_SEGMENT_FRAMES_HPP
#define PERDURE_WAL_DETAIL_RECOVER_SEGMENT_FRAMES_HPP

#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/recover/segment_sizes.hpp>
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

// The header and footer of a segment, for open and closed logs alike.
namespace perdure::detail {

/// The place of a new segment in its log.
struct segment_place {
    std::uint64_t sequence = 1;
    std::uint64_t after = 0; ///< The sequence of the segment before.
    std::uint64_t salt = 0;
    std::uint64_t bytes_before = 0; ///< See segment_size().
    /// The limits of the earlier segments. They never shrink, because records may be rewritten.
    std::uint32_t record_bytes_max = 0;
    std::uint32_t group_bytes_max = 0;
    std::uint64_t bytes_max = any_segment_size; ///< See segment_limit().
};

/// The place after the segment `before`, of which `bytes` count.
inline segment_place place_after(wal_format::segment_header const& before, std::uint64_t sequence,
                                 std::uint64_t salt, std::uint64_t bytes) noexcept
{
    return {sequence, before.sequence,         salt,
            bytes,    before.record_bytes_max, before.group_bytes_max};
}

/// The header of a new segment. Check it with lacks_key() before you write it.
inline wal_format::segment_header header_for(wal_options const& o, wal_format::log_id const& log,
                                             std::uint64_t now_ms, segment_place const& place = {})
{
    wal_format::segment_header h;
    h.log = log;
    h.sequence = place.sequence;
    h.after = place.after;
    h.salt = place.salt;
    h.allocated_bytes = segment_size(o, place.bytes_before, place.bytes_max);
    h.checksum = o.checksum;
    h.record_bytes_max = (std::max)(o.record_bytes_max, place.record_bytes_max);
    // A group holds up to waiting_bytes_max, or one larger record.
    h.group_bytes_max = (std::max)((std::max)(o.waiting_bytes_max, h.record_bytes_max) + 4096,
                                   place.group_bytes_max);
    h.created_ms = now_ms;
    h.type(o.type);
    if (!describe_packing(o.packing, h))
        h.key_check = {};
    return h;
}

/// Whether the key was not available when the header was made. No key would open its segment.
inline bool lacks_key(wal_format::segment_header const& h)
{
    return h.encryption != wal_format::encryption_kind::none && all_zero(h.key_check);
}

/// A whole footer frame.
inline void
write_footer(wal_format::segment_header const& segment, wal_format::footer const& f,
             std::span<std::byte, wal_format::frame_bytes + wal_format::footer_bytes> to)
{
    auto const payload = to.subspan<wal_format::frame_bytes>();
    encode(f, payload);
    encode(wal_format::frame_header{wal_format::footer_bytes, wal_format::frame_type::footer,
                                    f.last, segment.epoch(),
                                    wal_format::payload_checksum(segment.checksum, payload), 0},
           to.data());
}

/// The footer that ends `segment`. `next_sequence` is 0 if it closes the log.
inline footer_bytes footer_of(chain_segment const& segment, position durable,
                              std::uint64_t next_sequence, position front, std::uint64_t now_ms)
{
    footer_bytes out;
    write_footer(segment.header,
                 {segment.link.last + 1, segment.positions.last, segment.used_bytes, durable,
                  segment.digest, next_sequence, front, now_ms},
                 out);
    return out;
}

} // namespace perdure::detail

#endif
