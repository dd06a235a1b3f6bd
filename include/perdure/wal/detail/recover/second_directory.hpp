// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_SECOND_DIRECTORY_HPP
#define PERDURE_WAL_DETAIL_RECOVER_SECOND_DIRECTORY_HPP

#include <perdure/error.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/detail/recover/recovered_log.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

namespace perdure::detail {

/* Tells a log's own second directory from a missing, empty or foreign one.
 *
 * A failed disk cannot record that the log has continued elsewhere. So an opening records
 * beforehand that it may: it puts a marker with a random token into the second directory, and the
 * token into the lock file of the first one.
 */
class second_directory {
public:
    second_directory() = default;

    /// Lists `path`, which is empty if the options name no second directory.
    template <class Files>
    second_directory(Files& fs, std::string const& first, std::string path, lock_notes const& notes,
                     error_code& ec)
        : path_(std::move(path)), token_(notes.second_token), is_needed_(notes.uses_second)
    {
        ec = {};
        if (path_.empty())
            return;
        bool has_segments = false, has_marker = false;
        for (auto const& entry : fs.list(path_, ec)) {
            is_marked_ = is_marked_ || entry.name == marker_name(token_);
            has_marker = has_marker || entry.name.starts_with(marker_prefix);
            has_segments = has_segments || wal_format::segment_sequence(entry.name);
        }
        exists_ = !ec;
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        is_foreign_ = token_ != 0 && !is_marked_ && has_segments;
        // The first disk may be the missing one. It has the newest records after each opening.
        if (ec || notes.log || !has_marker || !has_segments)
            return;
        lacks_first_ = std::ranges::none_of(fs.list(first, ec), [](directory_entry const& e) {
            return e.name.ends_with(wal_format::segment_suffix);
        });
        is_needed_ = is_needed_ || lacks_first_;
    }

    /// The directory whose segments belong to the log. Empty if there is none.
    std::string to_read() const { return exists_ ? to_write() : std::string(); }
    /// The directory in which the log may continue. Empty if there is none.
    std::string to_write() const { return is_foreign_ || is_awaited_ ? std::string() : path_; }

    /// Adds the loss of the directory to a recovery's result, as `mode` demands.
    void judge(recovery_mode mode, recovered_log& log)
    {
        // Every opening begins a segment in the first directory. If that ends with a clean close,
        // nothing is newer, and the options may drop the second directory.
        bool const is_whole = log.report.outcome == recovery_outcome::clean;
        is_lost_ = is_needed_ && !is_marked_ && !is_whole;
        bool const is_wrong = is_foreign_ || (is_needed_ && !is_marked_ && !path_.empty());
        // It may be an empty mount point. A new token would make its disk a stranger.
        is_awaited_ = is_wrong && is_whole && !is_foreign_ && !lacks_first_;
        if (!is_lost_ && !is_wrong)
            return;
        auto& report = log.report;
        if (report.detail.empty())
            report.detail = explanation();
        if (log.error)
            return;
        if (is_lost_) {
            report.reason = wal_damage::missing;
            report.proof = recovery_proof::lost_file;
            report.segment.clear();
            report.outcome = recovery_outcome::damaged;
            report.end_reason = wal_damage::missing;
            report.end_segment.clear();
            report.tail = tail_damage::unknown;
        }
        if (mode == recovery_mode::strict || mode == recovery_mode::tail) {
            log.error = is_needed_ ? errc::segment_missing : errc::wrong_log;
            report.outcome = recovery_outcome::refused;
        }
    }

    /// Creates and marks the directory if necessary, and updates `notes` for the lock file. A new
    /// token keeps the segments of a directory that was given up out of the log for ever.
    template <class Files>
    void claim(Files& fs, std::uint64_t random, lock_notes& notes, error_code& ec) const
    {
        ec = {};
        if (is_awaited_)
            return;
        notes.uses_second = !to_write().empty();
        if (is_marked_ || (path_.empty() && !is_lost_))
            return;
        notes.second_token = random | 1;
        if (!notes.uses_second)
            return;
        fs.create_directories(path_, ec);
        if (!ec)
            fs.open(path_ + '/' + marker_name(notes.second_token), open_mode::create, ec);
        if (!ec)
            fs.sync_directory(path_, ec);
    }

    /// Undoes claim(), if the lock file has not got its `notes`.
    template <class Files>
    void unclaim(Files& fs, lock_notes const& notes) const
    {
        error_code ignored;
        if (notes.uses_second && notes.second_token != token_)
            fs.remove(path_ + '/' + marker_name(notes.second_token), ignored);
    }

private:
    static constexpr char const* marker_prefix = "wal-second-";

    static std::string marker_name(std::uint64_t token)
    {
        return marker_prefix + std::to_string(token);
    }

    std::string explanation() const
    {
        if (lacks_first_)
            return "the log has continued in " + path_ +
                   ", but its first directory is empty; mount its disk";
        if (path_.empty())
            return "the log may have continued in a second directory, and "
                   "wal_options::second_directory names none";
        return "the second directory, " + path_ +
               (is_foreign_ ? ", has segments of another log or history; name the right one, or "
                              "empty it"
                            : ", is not the one that the log had; mount its disk");
    }

    std::string path_;
    std::uint64_t token_ = 0;
    bool is_needed_ = false;
    bool exists_ = false;
    bool is_marked_ = false;
    bool is_foreign_ = false;
    bool is_lost_ = false;
    bool is_awaited_ = false; // The log lacks nothing, and does without it until it is back.
    bool lacks_first_ = false;
};

} // namespace perdure::detail

#endif
