// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_INCREMENTAL_OPTIONS_HPP
#define PERDURE_SNAPSHOT_INCREMENTAL_OPTIONS_HPP

#include <perdure/config.hpp>

#include <cstdint>

namespace perdure {

/// Where the chunks of an incremental snapshot end.
enum class chunking : std::uint8_t {
    /// Every so many bytes. For states whose encoding keeps its places: what changed in place is found.
    fixed,
    /// Where the content says so, so that chunks are found again behind bytes that were inserted or removed.
    content_defined,
};

/// Options for incremental snapshots, which share unchanged chunks. See docs/formats/snapshot.md.
struct incremental_options {
    bool enabled = false; ///< Otherwise each snapshot stands alone.
    /// The method that chooses chunk boundaries.
    chunking how = chunking::content_defined;

    /** Wanted raw bytes of a chunk, a power of two from 4 KiB to 256 KiB.
     *
     *  A change costs the chunks that it touches; each chunk costs 48 bytes in every snapshot.
     *
     *  Too high: a small change writes many bytes.
     *  Too low: each snapshot has a long list of chunks.
     */
    std::uint32_t chunk_size = 8u << 10;

    /** At this interval of ids, a snapshot shares nothing with older ones; 0: never.
     *
     * A shared chunk that rots is lost to all snapshots that share it. This limits their number.
     *
     *  Too high: one damaged chunk can destroy all snapshots that are kept.
     *  Too low: most saves write the whole state.
     */
    std::uint32_t full_every = 0;
};

} // namespace perdure

#endif
