// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_RESTORE_OPTIONS_HPP
#define PERDURE_STANDBY_RESTORE_OPTIONS_HPP

#include <perdure/wal/format.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/position.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace perdure {

/// The target of a point-in-time restore, and its keys. By default, the whole backup is restored.
struct restore_point {
    position last = wal_format::position_limit; ///< The last record to restore.
    /// Leaves out records that were sent after this time, in milliseconds since 1970.
    std::uint64_t unix_ms = ~std::uint64_t{0};
    /// The state's `log.packing`. Its keys decrypt the backup, and encrypt the restored log.
    log_packing packing{};
};

/// The result of restore_backup().
struct restored_backup {
    position_range records{};  ///< The records of the restored log.
    std::uint64_t unix_ms = 0; ///< When the last of them was sent, in milliseconds since 1970.
    /// The restored snapshots, each by the position of the first record that it lacks.
    std::vector<position> snapshots{};
    std::vector<std::string> damaged{}; ///< The objects that were left out because of damage.
    /// The objects that this program could not read: their format is newer, their key is missing, or
    /// the storage reported an error.
    std::vector<std::string> unreadable{};
};

} // namespace perdure

#endif
