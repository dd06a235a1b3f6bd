// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_SNAPSHOT_SIZES_HPP
#define PERDURE_DURABLE_DETAIL_LOG_SNAPSHOT_SIZES_HPP

#include <cstdint>

namespace perdure::detail {

/// The facts about a state's snapshots from which its log's share of the volume follows.
struct snapshot_sizes {
    std::uint64_t newest = 0; ///< The bytes of its file.
    std::uint64_t kept = 0;   ///< The bytes of all files.
    /// The program wants snapshots, and the last attempt has lacked at most space.
    bool frees_log = false;
    /// A log of its own must leave room for the next snapshot: see volume_share.
    bool limits_log = false;
};

} // namespace perdure::detail

#endif
