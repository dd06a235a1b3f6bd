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
};

} // namespace perdure::detail

#endif
