// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_RESTORE_BACKUP_HPP
#define PERDURE_STANDBY_RESTORE_BACKUP_HPP

#include <perdure/snapshot/backend.hpp>
#include <perdure/standby/detail/restorer.hpp>
#include <perdure/standby/restore_options.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace perdure {

/** Restores a backup of basic_backup into a directory, in which the durable state can be opened.
 *  Blocks.
 *
 *  Damaged objects are left out, if the others still lead to the last wanted record.
 *  restored_backup::damaged names them. So are objects for which the storage reports an error, if
 *  they are older than the snapshot that the state begins with. restored_backup::unreadable names
 *  them.
 *
 *  @param from       the storage, as basic_backup got it
 *  @param directory  a path that does not exist, or an empty directory. After an error, you can
 *                    remove `directory`.unfinished.
 *  @param salt       drawn at random
 *  @par Errors       file_exists. no_snapshot: the backup has no state as of `to`.
 *                    checksum_mismatch and others: an object that it needs is damaged.
 *                    unsupported_version: an object has a newer format; restored_backup::unreadable
 *                    names it. The errors of the storage and the system.
 */
template <snapshot_backend Backend, world_file_operations Files = posix_files<>>
restored_backup restore_backup(Backend& from, std::string const& directory, restore_point to,
                               std::uint64_t salt, error_code& ec, Files files = {})
{
    from.open(ec);
    auto const objects = ec ? std::vector<stored_object>() : from.list(ec);
    if (!ec && !files.list(directory, ec).empty())
        ec = make_error_code(boost::system::errc::file_exists);
    if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
    // Without a closing slash, so that the draft lies beside the directory and not in it.
    auto const target = directory.substr(0, directory.find_last_not_of('/') + 1);
    auto const draft = target + ".unfinished";
    restored_backup done;
    if (!ec)
        done = detail::restorer(from, files, draft, to).run(objects, salt, ec);
    if (!ec)
        files.sync_directory(draft, ec);
    if (!ec)
        files.rename(draft, target, rename_mode::replace, ec);
    if (!ec)
        files.sync_directory(target.find('/') == target.npos
                                 ? "."
                                 : target.substr(0, (std::max)(target.rfind('/'), std::size_t{1})),
                             ec);
    return done;
}

} // namespace perdure

#endif
