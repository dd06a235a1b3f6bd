// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_SECOND_DIRECTORY_HPP
#define PERDURE_WAL_DETAIL_RECOVER_SECOND_DIRECTORY_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/detail/recover/recovery.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <string>

/* perdure 0.7 and older could continue a log in a second directory after a disk had failed.
 *
 * The failed disk could not record that, so the lock file only says that it may have happened. But
 * each opening began a segment in the first directory. If that segment ends with a clean close and
 * its chain is complete, the log lacks nothing.
 */
namespace perdure::detail {

inline constexpr char merge_advice[] =
    "the log may have records in a second directory; move them here with "
    "'perdure-inspect merge DIRECTORY SECOND_DIRECTORY'";

/// Refuses a log that may lack its second directory, in every mode. Returns whether it has.
inline bool refuse_unmerged(lock_notes const& notes, recovered_log& log)
{
    if (!notes.uses_second || (log.error ? log.error != condition::corruption
                                         : log.report.outcome == recovery_outcome::clean))
        return false;
    auto const mode = log.report.mode;
    log = {};
    log.report.mode = mode;
    log.report.detail = merge_advice;
    // After an error of corruption, standbys and members would replace the records.
    log.error = make_error_code(boost::system::errc::operation_not_supported);
    return true;
}

/// Whether an opening would refuse the log in that way, for a reader that runs no recovery.
template <class Files>
bool is_unmerged(Files& files, std::string const& directory, log_packing const& packing)
{
    auto const notes = log_lock<Files>::peek(files, directory);
    if (!notes.uses_second)
        return false;
    directory_source<Files> source(files, directory);
    error_code ec;
    source.list(ec);
    auto log = log_recovery(source, {.log = notes.log,
                                     .packing = packing,
                                     .removed_before = notes.removed_before,
                                     .end = notes.end})
                   .run();
    // An opening may have cleared the note meanwhile, and begun its segment.
    return !ec && refuse_unmerged(log_lock<Files>::peek(files, directory), log);
}

/// The error for such a log.
inline error_code unmerged_error(std::string const& directory)
{
    return explained(make_error_code(boost::system::errc::operation_not_supported),
                     '\'' + directory + "': " + merge_advice);
}

} // namespace perdure::detail

#endif
