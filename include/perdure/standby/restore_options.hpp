// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_RESTORE_OPTIONS_HPP
#define PERDURE_STANDBY_RESTORE_OPTIONS_HPP

#include <perdure/wal/format.hpp>
#include <perdure/wal/position.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace perdure {

/// Up to where a state is taken back; by default all that is there.
struct restore_point {
    position last = wal_format::position_limit; ///< The last record.
    std::uint64_t unix_ms = ~std::uint64_t{0};  ///< Nothing that was sent later.
};

/// What was restored.
struct restored_backup {
    position_range records{};  ///< Of the log.
    std::uint64_t unix_ms = 0; ///< When the last of them was sent.
    std::vector<position>
        snapshots{}; ///< That are there: which record is the first that each does not have.
    std::vector<std::string> damaged{}; ///< The objects that were left out because of damage.
    /// The objects that this program could not read: their format is newer, or the storage reported an error.
    std::vector<std::string> unreadable{};
};

} // namespace perdure

#endif
