// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_SEGMENT_FRAMES_HPP
#define PERDURE_WAL_DETAIL_SEGMENT_FRAMES_HPP

#include <perdure/wal/detail/disk_plans.hpp>
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

// The size, header and footer of a segment, for open and closed logs alike.
namespace perdure::detail {

/// The size of the segment that follows one with `before` bytes. Unless the user chose a size, a
/// small log takes little disk space, and a growing log soon has large segments.
inline std::uint64_t segment_size(wal_options const& o, std::uint64_t before) noexcept
{
    if (o.segment_bytes != wal_options::segments_that_grow)
        return o.segment_bytes;
    return std::clamp<std::uint64_t>((std::min)(before, o.segment_bytes) * 4,
                                     std::uint64_t{256} * 1024, o.segment_bytes);
}

/// A segment's header as the options say, without sequence, predecessor and salt.
inline wal_format::segment_header header_for(wal_options const& o, wal_format::log_id const& log,
                                             std::uint64_t now_ms)
{
    wal_format::segment_header h;
    h.log = log;
    h.allocated_bytes = o.segment_bytes;
    h.checksum = o.checksum;
    h.record_bytes_max = o.record_bytes_max;
    // A group holds up to waiting_bytes_max, or one larger record.
    h.group_bytes_max = (std::max)(o.waiting_bytes_max, o.record_bytes_max) + 4096;
    h.created_ms = now_ms;
    h.type(o.type);
    return h;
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
