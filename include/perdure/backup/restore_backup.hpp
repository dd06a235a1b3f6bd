// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_RESTORE_BACKUP_HPP
#define PERDURE_BACKUP_RESTORE_BACKUP_HPP

#include <perdure/backup/detail/backup_draft.hpp>
#include <perdure/backup/detail/restorer.hpp>
#include <perdure/backup/restore_options.hpp>
#include <perdure/snapshot/backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// The work of restore_backup(), for any back end. @param founder  see restorer::run
template <class Files>
restored_backup restore_directory(backup_storage& storage, std::string const& directory,
                                  restore_point to, std::uint64_t salt, error_code& ec, Files files,
                                  std::uint32_t founder = 0)
{
    backup_draft draft(files, directory);
    draft.check(ec);
    restored_backup done;
    for (int attempt = 1; !ec; ++attempt) {
        restorer restorer(storage, files, draft, to, attempt > 2 ? attempt : 0);
        done = restorer.run(salt, founder, ec);
        to.history = done.history;
        if (!ec || !restorer.was_overtaken() || attempt == 6)
            break;
        ec = {};
    }
    if (!ec)
        draft.publish(ec);
    if (ec)
        draft.discard();
    return done;
}

/// The work of list_backup(), for any back end.
inline std::vector<restorable_range> list_ranges(backup_storage& storage,
                                                 log_packing const& packing, error_code& ec)
{
    auto listed = storage.list(ec);
    for (int attempt = 1; !ec; ++attempt) {
        auto ranges = backup_reading::read_ranges(storage, listed, packing.encryption.get(), ec);
        // A running backup may have removed objects meanwhile.
        error_code unlisted;
        auto const before = std::exchange(listed, storage.list(unlisted));
        if (unlisted || attempt == 4 ||
            std::ranges::includes(listed, before, {}, &stored_object::name, &stored_object::name))
            return ranges;
        ec = {};
    }
    return {};
}

} // namespace detail

/** Restores a backup of basic_backup into a directory, in which the durable state can be opened.
 *  Blocks.
 *
 *  Of a group's backup it makes the directory of the first member of a new group, as `perdure-ctl
 *  restore` does: see docs/ctl.md.
 *
 *  Damaged objects are left out, if the others still lead to the last wanted record.
 *  restored_backup::damaged names them. So are objects for which the storage reports an error, if
 *  they are older than the snapshot that the state begins with, and one newer snapshot.
 *  restored_backup::unreadable names them.
 *
 *  The backup may continue meanwhile. An object_backend or a directory_backend is read without its
 *  lock, even with `take_over`. Other back ends are opened.
 *
 *  A restore that fails removes its files. After a crash, no program can open what it has written;
 *  restore again.
 *
 *  @param from       the storage, as basic_backup got it
 *  @param directory  a path that does not exist, or an empty directory. That may be a mount point
 *                    with `lost+found`.
 *  @param to         the point in time, and the keys of an encrypted backup
 *  @param salt       drawn at random
 *  @par Errors       file_exists. no_snapshot: the backup has no state as of `to`.
 *                    checksum_mismatch and others: an object that it needs is damaged.
 *                    unsupported_version: an object has a newer format; restored_backup::unreadable
 *                    names it. wrong_key: the backup is encrypted, and `to` lacks its key.
 *                    wrong_log: the objects belong to several logs, or the backup has forked, and `to`
 *                    names no history. wrong_type: see restore_point::type.
 *                    acknowledged_data_lost: it is one shard of a cluster, and lacks the newest
 *                    commands; use restore_shards(), or see restore_point::accepts_lag.
 *                    unavailable: the running backup has removed needed objects six times. The errors of the storage and
 *                    the system.
 */
template <snapshot_backend Backend, world_file_operations Files = posix_files<>>
restored_backup restore_backup(Backend& from, std::string const& directory, restore_point to,
                               std::uint64_t salt, error_code& ec, Files files = {})
{
    detail::backup_storage_of<Backend&> storage(from);
    return detail::restore_directory(storage, directory, std::move(to), salt, ec, std::move(files));
}

/** Lists the positions and times that a backup can restore, the oldest first. Blocks.
 *
 *  It reads only a few objects, so only a restore proves that they are sound. It works beside the
 *  running backup, as restore_backup() does.
 *
 *  @param packing  the state's `log.packing`. Without the keys of an encrypted backup, each last
 *                  time is that of the last object's first record.
 *  @par Errors     unsupported_version, and those of the storage.
 */
template <snapshot_backend Backend>
std::vector<restorable_range> list_backup(Backend& from, error_code& ec,
                                          log_packing const& packing = {})
{
    detail::backup_storage_of<Backend&> storage(from);
    return detail::list_ranges(storage, packing, ec);
}

} // namespace perdure

#endif
