// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_MERGING_HPP
#define PERDURE_TOOLS_INSPECT_MERGING_HPP

#include "log_directory.hpp"
#include "snapshots.hpp"
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace inspect {

struct merge_result {
    std::string what;
    std::uint64_t segments = 0;
};

/* Moves the segments of a log's second directory into its first: docs/formats/wal.md.
 *
 * It decodes no record, so it needs no keys. The next opening judges the log.
 *
 * Invariants:
 *   1. no file changes before all checks have passed;
 *   2. a segment is removed only after the first directory durably has all of them;
 *   3. the lock file's note goes last, so openings refuse a log that a crash has left half merged.
 */
class log_merger {
public:
    log_merger(std::string first, std::string second)
        : first_(std::move(first)), second_(std::move(second))
    {
    }

    /// @param may_give_up  accepts an empty or missing directory in place of the log's own
    /// @throws std::runtime_error
    merge_result run(bool may_give_up)
    {
        lock_.take(files_, first_, ec_);
        check(ec_ == perdure::errc::locked ? first_ + ", open in " + lock_.owner() : first_);
        notes_ = lock_.read(ec_);
        check(lock::path(first_));
        list_second();
        bool const is_marked = std::ranges::count(markers_, own_marker()) != 0;
        bool const is_blank = markers_.empty() && segments_.empty();
        // Only the lock file's notes can tell an unused second directory from an unmounted one.
        if (!notes_.uses_second && (is_blank ? notes_.log.has_value() : is_marked))
            return {"nothing: the log has no records in a second directory"};
        if (is_blank && !may_give_up)
            throw std::runtime_error(
                second_ + " is not the log's second directory. Mount its disk, or give up all "
                          "records on that disk with --mode salvage");
        // Without the lock file's notes, only the segments can show whose directory it is.
        if (!is_blank && !is_marked && notes_.log && !is_from_before_markers())
            throw foreign();
        check_segments(notes_.log ? notes_.log : log_of_first());
        copy_segments();
        remove_segments();
        if (is_blank) // The log will reuse positions, so the lost directory must never fit again.
            ++notes_.second_token;
        if (std::exchange(notes_.uses_second, false)) {
            lock_.write(notes_, ec_);
            check(lock::path(first_));
        }
        return {is_blank ? "the second directory is given up" : "the log is in " + first_,
                segments_.size()};
    }

private:
    using lock = perdure::detail::log_lock<files>;
    static constexpr char const* marker_prefix = "wal-second-";

    void check(std::string const& where) const
    {
        if (ec_)
            throw std::runtime_error(where + ": " + ec_.message());
    }
    std::runtime_error foreign() const
    {
        return std::runtime_error(second_ + " belongs to another log than " + first_ +
                                  ", or the log has given it up");
    }
    std::string own_marker() const { return marker_prefix + std::to_string(notes_.second_token); }

    /// perdure 0.3 and older wrote no markers, and no end note. A log that has such a note was
    /// opened without the second directory since, so the two have other records at equal positions.
    bool is_from_before_markers() const
    {
        return notes_.second_token == 0 && markers_.empty() && notes_.end.sequence == 0;
    }

    void list_second()
    {
        for (auto const& entry : files_.list(second_, ec_)) {
            if (entry.name == perdure::wal_format::lock_name)
                throw std::runtime_error(second_ + " is the first directory of a log");
            if (entry.name.starts_with(marker_prefix))
                markers_.push_back(entry.name);
            else if (auto const n = perdure::wal_format::segment_sequence(entry.name))
                segments_.push_back(*n);
        }
        // A copy that lacks older segments does not open, even if no note protects it.
        std::ranges::sort(segments_, std::greater());
        if (is_gone(ec_) && notes_.second_token != 0)
            ec_ = {};
        check(second_);
    }

    /// Nothing if the header is damaged. The opening deals with that.
    std::optional<perdure::wal_format::log_id> log_of(std::string const& segment)
    {
        std::vector<std::byte> page(perdure::wal_format::page_bytes);
        if (auto file = files_.open(segment, perdure::open_mode::read, ec_); !ec_)
            file.read_at(0, page, ec_);
        check(segment);
        bool is_damaged = false;
        error_code unreadable;
        auto const header = perdure::wal_format::decode_header(page, is_damaged, unreadable);
        return unreadable ? std::nullopt : std::optional(header.log);
    }

    std::optional<perdure::wal_format::log_id> log_of_first()
    {
        perdure::detail::directory_source source(files_, first_);
        source.list(ec_);
        check(first_);
        for (auto const& segment : source.segments())
            if (auto const log = log_of(perdure::detail::segment_path(first_, segment.sequence)))
                return log;
        throw std::runtime_error(first_ + " has no readable segment; mount its disk");
    }

    /// A log gives each number to one segment, so only an interrupted merge leaves one twice.
    void check_segments(std::optional<perdure::wal_format::log_id> const& own)
    {
        for (auto const sequence : segments_) {
            auto const from = perdure::detail::segment_path(second_, sequence);
            auto const to = perdure::detail::segment_path(first_, sequence);
            if (auto const log = log_of(from); log && log != own)
                throw foreign();
            if (exists(to) && !are_equal(from, to))
                throw std::runtime_error(from + " and " + to +
                                         " differ; move the one away that is not the log's");
        }
    }

    bool are_equal(std::string const& a, std::string const& b)
    {
        std::vector<std::byte> of_a, of_b;
        for (std::uint64_t at = 0;; at += of_a.size()) {
            read_piece(a, at, of_a);
            read_piece(b, at, of_b);
            if (of_a != of_b || of_a.empty())
                return of_a == of_b;
        }
    }
    void read_piece(std::string const& path, std::uint64_t at, std::vector<std::byte>& piece)
    {
        piece.resize(1 << 20);
        if (auto file = files_.open(path, perdure::open_mode::read, ec_); !ec_)
            piece.resize(file.read_at(at, piece, ec_));
        check(path);
    }

    /// It copies even within one file system, and even a segment that is there already: after a
    /// failed sync, only the system's cache may hold its bytes or its name.
    void copy_segments()
    {
        for (auto const sequence : segments_) {
            using perdure::detail::segment_path;
            auto const draft =
                segment_path(first_, sequence, perdure::wal_format::unfinished_suffix);
            error_code none;
            files_.remove(draft, none);
            copy_file(segment_path(second_, sequence), draft, ec_);
            if (!ec_)
                files_.rename(draft, segment_path(first_, sequence), perdure::rename_mode::replace,
                              ec_);
            check("copying " + segment_path(second_, sequence) + " to " + first_);
        }
        files_.sync_directory(first_, ec_);
        check(first_);
    }

    /// The marker stays, so that a repeated merge recognises the directory.
    void remove_segments()
    {
        for (auto const sequence : segments_) {
            files_.remove(perdure::detail::segment_path(second_, sequence), ec_);
            check(perdure::detail::segment_path(second_, sequence));
        }
        if (!segments_.empty())
            files_.sync_directory(second_, ec_);
        check(second_);
    }

    std::string first_, second_;
    files files_;
    lock lock_;
    perdure::detail::lock_notes notes_;
    std::vector<std::string> markers_;
    std::vector<std::uint64_t> segments_; ///< Of the second directory, the newest first.
    error_code ec_;
};

} // namespace inspect

#endif
