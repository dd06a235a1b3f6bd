// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_LAST_SEAL_HPP
#define PERDURE_WAL_DETAIL_FORMAT_LAST_SEAL_HPP

#include <perdure/wal/detail/format/layout.hpp>

#include <cstddef>
#include <optional>
#include <span>

namespace perdure::detail {

inline constexpr std::size_t seal_frame_bytes = wal_format::frame_bytes + wal_format::seal_bytes;

/// The seal in the last bytes of a group, if they are an intact one of that segment.
inline std::optional<wal_format::seal> seal_in(std::span<std::byte const, seal_frame_bytes> bytes,
                                               wal_format::segment_header const& segment)
{
    auto const frame = wal_format::decode_frame(bytes.data());
    auto const payload = bytes.subspan<wal_format::frame_bytes>();
    if (!frame || frame->type != wal_format::frame_type::seal || frame->epoch != segment.epoch() ||
        frame->checksum != wal_format::payload_checksum(segment.checksum, payload))
        return std::nullopt;
    return wal_format::decode_seal(payload);
}

} // namespace perdure::detail

#endif
