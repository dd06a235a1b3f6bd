// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_LOG_OPENING_HPP
#define PERDURE_WAL_DETAIL_LOG_OPENING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/directory_source.hpp>
#include <perdure/wal/detail/disk_plans.hpp>
#include <perdure/wal/detail/log_lock.hpp>
#include <perdure/wal/detail/segment_frames.hpp>
#include <perdure/wal/detail/segment_maker.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/recovery.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Rewrites the groups between the two marks in place, and syncs them. Fails with checksum_mismatch
/// if the file holds different groups.
template <class File>
void write_again(File& f, wal_format::segment_header const& segment, log_mark const& from,
                 log_mark const& to, error_code& ec)
{
    ec = {};
    if (from.offset == to.offset)
        return;
    struct open_segment {
        File* of;
        std::vector<stored_segment> const& segments() const { return all; }
        std::size_t read(std::uint64_t, std::uint64_t at, std::span<std::byte> bytes,
                         error_code& read_ec)
        {
            return of->read_at(at, bytes, read_ec);
        }
        std::vector<stored_segment> all{};
    } source{&f};
    segment_window<open_segment> window(source, segment.sequence, to.offset);
    auto scanner = from.offset <= wal_format::page_bytes
                       ? segment_scanner(segment)
                       : segment_scanner(segment, from.offset, from.last, from.digest);
    while (scanner.offset() < to.offset) {
        auto const bytes =
            window.at(scanner.offset(), std::max<std::size_t>(scanner.wanted(), 1), ec);
        if (ec)
            return;
        auto const status = scanner.next(bytes, window.at_end());
        if (status == segment_scanner::status::more)
            continue;
        if (status == segment_scanner::status::group)
            f.write_at(scanner.group().offset, bytes.first(scanner.group().size()), ec);
        else
            ec = errc::checksum_mismatch;
        if (ec)
            return;
    }
    if (scanner.digest() == to.digest)
        f.sync(sync_mode::data, ec);
    else
        ec = errc::checksum_mismatch;
}

/* One opening of a log: recovers its contents, and creates the segment in which it continues. */
template <class Files>
class log_opening {
public:
    using file = typename Files::file;

    log_opening(Files& fs, wal_options const& options, opening_entropy const& entropy,
                std::uint64_t now_ms, log_packing const& packing, found_records* found)
        : fs_(fs), o_(options), entropy_(entropy), now_ms_(now_ms), packing_(packing), found_(found)
    {
        out.report.mode = options.mode;
    }

    opened_log out;
    /// The segment in which the log continues; closed if there is no space for it.
    file segment;
    wal_format::segment_header header;

    /// Creates the directories, and locks the log.
    void take(log_directories const& in, log_lock<Files>& lock, error_code& ec)
    {
        auto const lock_path = log_lock<Files>::path(in.first);
        if (o_.read_only) {
            lock.take_for_reading(fs_, in.first, ec);
        } else {
            fs_.create_directories(in.first, ec);
            if (failed(in.first, ec))
                return;
            if (!in.second.empty())
                fs_.create_directories(in.second, ec);
            if (failed(in.second, ec))
                return;
            lock.take(fs_, in.first, ec);
        }
        if (ec == errc::locked)
            out.report.detail = "open in " + lock.owner();
        if (ec == boost::system::errc::read_only_file_system ||
            ec == boost::system::errc::permission_denied)
            out.report.detail = lock_path + ": " + ec.message() +
                                "; wal_options::read_only opens a log without writing";
        if (failed(lock_path, ec))
            return;
        if (!o_.read_only && !in.second.empty() && log_lock<Files>::is_taken(fs_, in.second)) {
            ec = make_error_code(boost::system::errc::invalid_argument);
            out.report.detail = "the second directory, " + in.second +
                                ", is the first one by another name, or another log's";
        }
    }

    /// `again`: an earlier opening found no space for a new segment, and has already rewritten the
    /// readable records.
    void recover(segment_maker<Files>& maker, log_lock<Files>& lock, bool again, error_code& ec,
                 int tries = 20)
    {
        auto const& in = maker.directories();
        auto const lock_path = log_lock<Files>::path(in.first);
        recovery_options how{
            o_.mode, o_.verify_everything, lock.read_identity(ec), packing_, o_.type, found_};
        if (failed(lock_path, ec))
            return;

        directory_source<Files> source(fs_, in);
        source.list(ec);
        if (!ec && !o_.read_only)
            sync_unproven(source, maker, ec);
        if (!ec)
            source.list(ec);
        if (failed(source.failed_in(), ec))
            return;
        log_recovery<directory_source<Files>> recovery(source, how);
        recovered_log const log = recovery.run();
        auto const copied = std::move(out.report.set_aside); // The previous try made these copies.
        out.report = log.report;
        out.report.set_aside = copied;
        ec = log.error;
        // In salvage mode, unreadable data counts as lost, and is not an error.
        if (ec && !source.failed_in().empty() && o_.mode != recovery_mode::salvage)
            out.report.detail = source.failed_in() + ": " + ec.message();
        if (ec)
            return;

        if (log.sequence_max >= sequence_limit) {
            ec = errc::malformed;
            out.report.detail =
                wal_format::segment_name(log.sequence_max) +
                " has a number that no log reaches; move it away if it is not the log's";
            return;
        }
        if (o_.read_only)
            return read_only(log, in, ec);
        if (removes_own_segment(log)) {
            ec = PERDURE_BROKEN_INVARIANT;
            return;
        }
        if (log.damaged && copied.empty()) {
            copy_aside(*log.damaged, maker, ec);
            if (ec)
                return;
        }
        for (auto const& leftover : source.unfinished()) {
            fs_.remove(leftover, ec);
            if (failed(leftover, ec))
                return;
        }
        out.log = log.log == wal_format::log_id{} ? entropy_.log : log.log;
        out.front = log.front;
        out.chain = log.chain;
        out.sequence_max = log.sequence_max + 1;
        header = header_for(o_, out.log, now_ms_);
        header.allocated_bytes = segment_size(o_, log.next_link.used_bytes);
        header.sequence = out.sequence_max;
        header.after = out.chain.empty() ? 0 : out.chain.back().header.sequence;
        header.salt = entropy_.salt;
        header.record_bytes_max = (std::max)(header.record_bytes_max, log.record_bytes_max);
        header.group_bytes_max = (std::max)(header.group_bytes_max, header.record_bytes_max + 4096);
        if (!describe_packing(packing_, header)) {
            ec = errc::wrong_key;
            return;
        }
        chain_segment made;
        segment = maker.make_with_groups(fs_, header, recovery, log, now_ms_, made, ec);
        if (ec == errc::no_space && !log.readable.empty()) {
            // Releasing the space that a crash left unwritten in older segments may be enough.
            for (auto const& s : source.segments())
                release_unwritten(in, s.sequence, wal_format::page_bytes);
            segment = maker.make_with_groups(fs_, header, recovery, log, now_ms_, made, ec);
        }
        bool const undamaged =
            !log.readable.empty() && log.report.outcome != recovery_outcome::damaged;
        if (ec == errc::no_space && !again && undamaged)
            if (auto const e = rewrite_in_place(in, log); e && e != errc::no_space) {
                ec = e;
                failed(maker.path(log.readable.back().header.sequence), ec);
            }
        // Bytes that a failed sync gave up have left the cache since recovery read them.
        if (ec == errc::checksum_mismatch && tries > 1)
            return recover(maker, lock, again, ec, tries - 1);
        if (ec == errc::checksum_mismatch)
            out.report.detail = "each reading of " +
                                wal_format::segment_name(log.readable.back().header.sequence) +
                                " finds other bytes there";
        if (ec == errc::no_space) {
            out.report.detail = "a new segment in " + maker.directory() + " needs " +
                                std::to_string(header.allocated_bytes) + " bytes: " + ec.message();
            // The log stays readable on a full disk.
            if (undamaged) {
                out.report.no_space = true;
                lock.write_owner(o_.owner, ec);
                open_without_segment(log, header.allocated_bytes, ec);
            }
            return;
        }
        if (failed(maker.path(header.sequence), ec))
            return;
        BOOST_ASSERT(segment.is_open());
        BOOST_ASSERT(made.used_bytes > wal_format::page_bytes);
        out.chain.push_back(made);
        // The identity is written last, because an identity without segments means that the log was
        // lost.
        if (how.log != out.log)
            lock.write_identity(out.log, ec);
        if (failed(lock_path, ec))
            return;
        error_code ignored; // The owner is only informational.
        lock.write_owner(o_.owner, ignored);
        tidy(in, log);
        if (found_ && out.report.outcome == recovery_outcome::damaged && out.report.lost.empty())
            out.report.outcome = recovery_outcome::recovered;
        if (out.chain.size() > 1 && out.report.outcome != recovery_outcome::clean) {
            auto const& before = out.chain[out.chain.size() - 2];
            // The written part stays cached, because it is read next.
            release_unwritten(in, before.header.sequence, before.used_bytes);
        }
    }

private:
    // Sequence numbers rise by one from 1, so a number that could overflow belongs to a foreign
    // file.
    static constexpr std::uint64_t sequence_limit = std::uint64_t{1} << 62;

    // Returns whether `ec` is an error, and describes it in the report unless that already has a
    // detail.
    bool failed(std::string const& what, error_code const& ec)
    {
        if (ec && out.report.detail.empty())
            out.report.detail = what + ": " + ec.message();
        return ec.failed();
    }

    void read_only(recovered_log const& log, log_directories const& in, error_code& ec)
    {
        open_without_segment(log, segment_size(o_, log.next_link.used_bytes), ec);
        if (log.readable.empty()) {
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
            out.report.detail = "there is no log in " + in.first + " to be read";
        } else if (log.report.outcome == recovery_outcome::damaged &&
                   o_.mode == recovery_mode::salvage) {
            ec = errc::read_only;
            out.report.detail = "what salvage saves has to be written; mode point_in_time reads up "
                                "to the damage";
        }
    }

    // Opens the log as it is, without a segment to write to, which would need `lacks` bytes.
    void open_without_segment(recovered_log const& log, std::uint64_t lacks, error_code& ec)
    {
        ec = {};
        out.log = log.log;
        out.front = log.front;
        out.chain = log.readable;
        out.sequence_max = log.sequence_max;
        out.lacks = lacks;
        out.proven = log.proven;
    }

    // Rewrites records in place if no new segment can take them. They are read from there until
    // there is space.
    // A copy-on-write file system may lack space for that too. The records then stay readable as
    // long as the cache holds them.
    error_code rewrite_in_place(log_directories const& in, recovered_log const& log)
    {
        error_code ec;
        auto const& newest = log.readable.back();
        file f = in.open(fs_, newest.header.sequence, open_mode::read_write, ec);
        if (!ec)
            write_again(f, newest.header, log.proven,
                        {newest.used_bytes, newest.positions.last, newest.digest}, ec);
        return ec;
    }

    // A segment that a crash has ended keeps its length, which is part of the proof, but not the space that was
    // preallocated: else a process that dies again and again fills the disk.
    void release_unwritten(log_directories const& in, std::uint64_t sequence, std::uint64_t from)
    {
        if constexpr (requires(file f) { f.release_unwritten(0); }) {
            error_code ec;
            file f = in.open(fs_, sequence, open_mode::read_write, ec);
            if (!ec)
                f.release_unwritten(from);
        }
    }

    // Syncs the newest segment that was written to, and all newer ones, before recovery trusts
    // them.
    void sync_unproven(directory_source<Files>& source, segment_maker<Files> const& maker,
                       error_code& ec)
    {
        auto const& in = maker.directories();
        auto const& segments = source.segments();
        for (auto i = segments.rbegin(); i != segments.rend(); ++i) {
            file f = in.open(fs_, i->sequence, open_mode::read_write, ec);
            if (!ec)
                f.sync(sync_mode::all, ec);
            if (ec) {
                out.report.detail = "syncing " + maker.path(i->sequence) + ": " + ec.message();
                return;
            }
            if (begins_with_link(source, *i))
                break;
        }
        in.sync(fs_, ec);
        if (ec)
            out.report.detail = "syncing " + in.first + ": " + ec.message();
    }

    static bool begins_with_link(directory_source<Files>& source, stored_segment const& s)
    {
        std::vector<std::byte> bytes(2 * wal_format::page_bytes);
        error_code ec;
        bytes.resize(source.read(s.sequence, 0, bytes, ec));
        bool damaged = false;
        auto const header = wal_format::decode_header(bytes, damaged, ec, s.sequence);
        if (ec)
            return false;
        segment_scanner scanner(header);
        return scanner.next(std::span(bytes).subspan(wal_format::page_bytes), false) ==
               segment_scanner::status::group;
    }

    static std::string broken_name(std::uint64_t sequence, int n)
    {
        return wal_format::segment_name(sequence, std::string(wal_format::segment_suffix) +
                                                      ".broken" +
                                                      (n == 0 ? "" : std::to_string(n)));
    }

    // Copies a damaged segment as evidence. The original stays in use up to the damage, until it is
    // trimmed.
    void copy_aside(std::uint64_t sequence, segment_maker<Files> const& maker, error_code& ec)
    {
        file from = maker.directories().open(fs_, sequence, open_mode::read, ec);
        file to;
        std::string name;
        for (int n = 0; n != 100 && !ec; ++n) {
            name = broken_name(sequence, n);
            to = fs_.open(maker.directory() + '/' + name, open_mode::create_new, ec);
            if (ec != boost::system::errc::file_exists)
                break;
            ec = {};
        }
        std::vector<std::byte> bytes(std::size_t{256} * 1024);
        for (std::uint64_t at = 0; !ec;) {
            auto const n = from.read_at(at, bytes, ec);
            if (n == 0 || ec)
                break;
            to.write_at(at, std::span(bytes).first(n), ec);
            at += n;
        }
        if (!ec)
            to.sync(sync_mode::all, ec);
        if (!ec)
            fs_.sync_directory(maker.directory(), ec);
        if (!ec) {
            out.report.set_aside.push_back(name);
            return;
        }
        out.report.detail =
            "copying " + wal_format::segment_name(sequence) + " aside: " + ec.message();
        error_code ignored;
        if (to.is_open())
            fs_.remove(maker.directory() + '/' + name, ignored);
    }

    // Checked in every build, before an opening changes anything.
    static bool removes_own_segment(recovered_log const& log)
    {
        return std::ranges::any_of(log.chain, [&](chain_segment const& s) {
            return std::ranges::find(log.obsolete, s.header.sequence) != log.obsolete.end();
        });
    }

    // Removes or renames leftover segments after a recovery. The next opening repeats any step that
    // fails.
    void tidy(log_directories const& in, recovered_log const& log)
    {
        error_code ec;
        for (auto const sequence : log.obsolete)
            in.remove(fs_, sequence, ec);
        for (auto const sequence : log.aside)
            for (int n = 0; n != 100; ++n) {
                auto const name = broken_name(sequence, n);
                in.rename(fs_, sequence, name, ec);
                if (ec == boost::system::errc::file_exists)
                    continue;
                if (!ec)
                    out.report.set_aside.push_back(name);
                break;
            }
        if (!log.obsolete.empty() || !log.aside.empty())
            in.sync(fs_, ec);
    }

    Files& fs_;
    wal_options const& o_;
    opening_entropy const& entropy_;
    std::uint64_t now_ms_;
    log_packing const& packing_;
    found_records* found_;
};

} // namespace perdure::detail

#endif
