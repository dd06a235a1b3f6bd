// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_SAVED_SNAPSHOTS_HPP
#define PERDURE_WAL_DETAIL_WRITE_SAVED_SNAPSHOTS_HPP

#include <perdure/wal/position.hpp>

#include <cstdint>

namespace perdure::detail {

/// The snapshots that share a volume with a log.
struct saved_snapshots {
    position next = 1;       ///< The first record that the newest one lacks.
    std::uint64_t bytes = 0; ///< At least this much of the volume is theirs.
    /// A new segment leaves so many bytes free, until log_engine::use_last_space.
    std::uint64_t reserve = 0;
    std::uint64_t segment_max = ~std::uint64_t{0};

    friend bool operator==(saved_snapshots const&, saved_snapshots const&) = default;
};

} // namespace perdure::detail

#endif
