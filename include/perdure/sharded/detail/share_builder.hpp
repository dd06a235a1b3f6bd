// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARE_BUILDER_HPP
#define PERDURE_SHARDED_DETAIL_SHARE_BUILDER_HPP

#include <perdure/backup/restore_options.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace perdure::detail {

/// The work that restore_node() gives to a share_builder. All functions block, and may throw.
struct share_order {
    std::uint32_t old_shards = 0;
    std::vector<std::uint32_t> share{}; ///< The new shards to make.
    std::string directory{};            ///< The node's.
    std::string fetched{};              ///< The directory of the shard that was fetched last.
    /// Restores an old shard into `fetched`, in place of the one before.
    std::function<restored_backup(std::uint32_t, restore_point const&)> fetch{};
    /// A new shard is complete. It gets the result of the old shard with its first key.
    std::function<void(std::uint32_t, restored_backup const&)> report{};
    /// Later commands of some shard are left out.
    std::function<void(std::uint64_t unix_ms)> ends_at{};
};

/// Makes new shards from the states of old ones, which needs the program's types.
struct share_builder {
    bool splits = false; ///< The state is a splitting_state.
    bool adopts = false; ///< The state is a messaging_state.
    /// Returns a digest of the cut if the state adopts, which is not 0.
    std::function<std::uint64_t(share_order const&)> build{};
};

} // namespace perdure::detail

#endif
