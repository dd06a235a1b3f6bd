// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_RESTORE_OPTIONS_HPP
#define PERDURE_BACKUP_RESTORE_OPTIONS_HPP

#include <perdure/snapshot/encryption.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/packing.hpp>
#include <perdure/wal/position.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

/// The target of a point-in-time restore, and its keys. By default, the whole backup is restored.
struct restore_point {
    position last = wal_format::position_limit; ///< The last record to restore.
    /// Leaves out records that were committed after this time, in milliseconds since 1970.
    std::uint64_t unix_ms = ~std::uint64_t{0};
    /// The state's `log.packing`. Its keys decrypt the backup, and encrypt the restored log.
    log_packing packing{};
    /// See backup_options::history. 0: the newest, which is refused if the backup has forked.
    std::uint32_t history = 0;
    /// If not empty, a backup that names another durable_options::type is refused.
    std::string type{};
    /// The state's `snapshots.keys`, if it has its own. The restore only checks them.
    std::shared_ptr<snapshot_keys const> keys_of_snapshots{};
    /// Fails with errc::no_snapshot if the backup ends before `last`. Otherwise, or together with
    /// `unix_ms`, `last` is only an upper limit.
    bool must_reach_last = false;
    /// Lets the restored state continue this backup, as the next history. Its backup then takes the
    /// storage over, and stops any state that still writes there. Leave it off for a drill.
    bool continues_backup = false;
    /// Lets restore_shards() continue although some shards may lack commands: their backups have not
    /// reached `unix_ms`, or lag the others by over two minutes. restored_shards::lagging names them.
    /// It also lets a restore do without the journals, which have a cluster's newest commands.
    bool accepts_lag = false;
    /// The backup's number of shards, for the restore_shards() that gets a node. With 0, the backup
    /// supplies it. Set it if the prefix has several backups, or one of a cluster of perdure 0.8.
    /// Too high: the restore finds no backup, and fails. Too low: the same.
    std::uint32_t shards = 0;
};

/// The result of restore_backup().
struct restored_backup {
    position_range records{};  ///< The records of the restored log.
    std::uint64_t unix_ms = 0; ///< When the last of them was committed, in milliseconds since 1970.
    /// The restored snapshots, each by the position of the first record that it lacks.
    std::vector<position> snapshots{};
    std::vector<std::string> damaged{}; ///< The objects that were left out because of damage.
    /// The objects that this program could not read: their format is newer, their key is missing, or
    /// the storage reported an error.
    std::vector<std::string> unreadable{};
    std::uint32_t history = 0; ///< The history that was taken; see backup_options::history.
    /// The next records were left out, but may be older than the wanted time. Their time is unknown,
    /// because they were committed before their sender started. Restore them by position.
    bool next_is_undated = false;
    /// The first restored record whose time is after the wanted one, or 0. A clock went back after
    /// it, so later records have earlier times. To leave it out, restore by position.
    position first_late = 0;
    /// This is a shard whose newest commands may be in a node's journal, which was not read. Such a
    /// restore fails without restore_point::accepts_lag.
    bool lacks_journal = false;
};

/// The result of restore_shards().
struct restored_shards {
    /// All shards of the cluster have all commands from before this time, in milliseconds since 1970.
    /// 0: unknown, because perdure 0.8 has written the backup.
    std::uint64_t complete_unix_ms = 0;
    std::vector<std::uint32_t> lagging{}; ///< The shards that only `accepts_lag` has let pass.
    std::map<std::uint32_t, restored_backup> share{}; ///< The shards that this node has restored.
};

/// Positions and times of a backup that can all be restored. Times are milliseconds since 1970.
struct restorable_range {
    std::uint32_t history = 0;       ///< See backup_options::history.
    position first = 0;              ///< The lowest restore_point::last.
    position last = 0;               ///< The highest.
    std::uint64_t first_unix_ms = 0; ///< The lowest restore_point::unix_ms. 0: it has no times.
    std::uint64_t last_unix_ms = 0;  ///< When `last` was committed.
    /// The storage has lost records between the history's previous range and this one. False if the
    /// backup never had them, because the state's log was trimmed or damaged. For a history's first
    /// range, it means that an older snapshot is damaged.
    bool follows_loss = false;
};

} // namespace perdure

#endif
