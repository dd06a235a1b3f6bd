// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOG_OPENING_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOG_OPENING_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/format/last_seal.hpp>
#include <perdure/wal/detail/read/log_lock.hpp>
#include <perdure/wal/detail/recover/disk_plans.hpp>
#include <perdure/wal/detail/recover/log_reading.hpp>
#include <perdure/wal/detail/recover/loss_note.hpp>
#include <perdure/wal/detail/recover/recovery.hpp>
#include <perdure/wal/detail/recover/second_directory.hpp>
#include <perdure/wal/detail/recover/segment_frames.hpp>
#include <perdure/wal/detail/recover/segment_maker.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <array>
#include <memory>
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

/// The fields of recovery_options that wal_options lacks.
struct salvage_settings {
    found_records* found = nullptr;
    bool drops_uncertain = false;
    bool lists_noted_loss = true;
};

/* One opening of a log, in steps that may run in different file jobs:
 *
 *     take() --> read() --> write()
 *
 * Only write() changes the log, and it undoes that if it fails. After a shortage, `out` is the log
 * without a segment to write to, and read() and write() may be repeated.
 */
template <class Files>
class log_opening {
public:
    using file = typename Files::file;

    /// `maker` and `lock` outlive this object.
    log_opening(wal_options options, opening_entropy const& entropy, segment_maker<Files>& maker,
                log_lock<Files>& lock, salvage_settings salvage)
        : o_(std::move(options)), entropy_(entropy), maker_(&maker), lock_(&lock), salvage_(salvage)
    {
        out.report.mode = o_.mode;
    }

    /// The log after the last step.
    opened_log out;
    /// The segment in which the log continues; closed if it could not be made.
    file segment;

    /// Creates the directory, and locks the log.
    void take(Files& fs, error_code& ec)
    {
        fs_ = &fs;
        if (o_.read_only) {
            lock_->take_for_reading(fs, o_.directory, ec);
        } else {
            fs.create_directories(o_.directory, ec);
            if (failed(o_.directory, ec))
                return;
            lock_->take(fs, o_.directory, ec);
        }
        if (ec == errc::locked)
            out.report.detail = "open in " + lock_->owner();
        if (ec == boost::system::errc::read_only_file_system ||
            ec == boost::system::errc::permission_denied)
            out.report.detail = lock_path() + ": " + ec.message() +
                                "; wal_options::read_only opens a log without writing";
        failed(lock_path(), ec);
    }

    /// Recovers the log in memory. `out.chain` then has the records that are readable in place.
    void read(Files& fs, error_code& ec)
    {
        fs_ = &fs;
        out.report.detail.clear();
        recover(ec);
        if (ec)
            return;
        auto const& log = reading_->log();
        out.log = log.log == wal_format::log_id{} ? entropy_.log : log.log;
        out.front = log.front;
        out.last = log.last;
        out.chain = log.readable;
        out.sequence_max = log.sequence_max;
        out.lacks = segment_size(o_, 0);
        out.proven = log.proven;
        if (salvage_.found && out.report.outcome == recovery_outcome::damaged &&
            out.report.lost.empty())
            out.report.outcome = recovery_outcome::recovered;
        if (log.sequence_max >= sequence_limit) {
            ec = errc::malformed;
            out.report.detail =
                wal_format::segment_name(log.sequence_max) +
                " has a number that no log reaches; move it away if it is not the log's";
        } else if (is_served() && (served_.last != log.last || served_.lost != out.report.lost)) {
            // Records that only the system's cache held are gone.
            ec = errc::checksum_mismatch;
            out.report.detail = "the log has changed since it was read";
        } else if (o_.read_only) {
            check_read_only(log, ec);
        } else if (removes_own_segment(log)) {
            ec = PERDURE_BROKEN_INVARIANT;
        }
    }

    /// The result of read(), for the records that follow damage.
    std::shared_ptr<log_reading<Files>> const& reading() const noexcept { return reading_; }

    /// The owner may use the records from now on, so a later read() must find the same ones.
    void serve() { served_ = {true, out.last, out.report.lost}; }
    bool is_served() const noexcept { return served_.has_begun; }
    /// Whether write() has left a loss_note, which must go once the program has seen the report.
    bool has_loss_note() const noexcept { return earlier_loss_ || has_new_loss_; }

    /// Applies the result of read(), and creates the segment in which the log continues.
    void write(Files& fs, std::uint64_t now_ms, error_code& ec)
    {
        ec = {};
        fs_ = &fs;
        if (o_.read_only)
            return;
        for (int tries = 20; !ec; read(fs, ec)) {
            apply(now_ms, ec);
            // Bytes that a failed sync gave up have left the cache since recovery read them.
            if (ec != errc::checksum_mismatch || --tries == 0)
                break;
        }
        if (!ec || is_left_)
            return;
        error_code ignored;
        for (auto const& name : std::exchange(out.report.set_aside, {}))
            fs.remove(o_.directory + '/' + name, ignored);
        if (has_new_loss_ && earlier_loss_)
            write_loss_note(*earlier_loss_, ignored);
        else if (has_new_loss_)
            fs.remove(loss_path(), ignored);
    }

private:
    struct served {
        bool has_begun = false;
        position last = 0;
        std::vector<position_range> lost;
    };

    // Sequence numbers rise by one from 1, so a number that could overflow belongs to a foreign
    // file.
    static constexpr std::uint64_t sequence_limit = std::uint64_t{1} << 62;

    std::string lock_path() const { return log_lock<Files>::path(o_.directory); }
    std::string loss_path() const
    {
        return o_.directory + '/' + std::string(wal_format::loss_name);
    }

    // Returns whether `ec` is an error, and describes it in the report unless that already has a
    // detail.
    bool failed(std::string const& what, error_code const& ec)
    {
        if (ec && out.report.detail.empty())
            out.report.detail = what + ": " + ec.message();
        return ec.failed();
    }

    void recover(error_code& ec)
    {
        notes_ = lock_->read(ec);
        if (failed(lock_path(), ec))
            return;
        maker_->make_in(o_.directory);
        directory_source<Files> source(*fs_, o_.directory);
        source.list(ec);
        if (!ec && !o_.read_only)
            sync_unproven(source, ec);
        if (!ec)
            source.list(ec);
        if (failed(source.failed_in(), ec))
            return;
        source.use(*fs_);
        reading_ = new_shared<log_reading<Files>>(
            std::move(source),
            recovery_options{o_.mode, o_.verify_everything, notes_.log, o_.packing, o_.type,
                             salvage_.found, notes_.removed_before, salvage_.drops_uncertain,
                             notes_.end, salvage_.lists_noted_loss});
        auto& log = reading_->log();
        refuse_unmerged(notes_, log);
        auto copied = std::move(out.report.set_aside); // An earlier try made these copies.
        out.report = log.report;
        out.report.set_aside = std::move(copied);
        ec = log.error;
        if (!ec)
            read_loss_note(log, ec);
    }

    void read_loss_note(recovered_log& log, error_code& ec)
    {
        earlier_loss_.reset();
        if (!reading_->source().has_loss_note())
            return;
        auto note = loss_format::decode(read_small_file(*fs_, loss_path(), ec));
        if (failed(loss_path(), ec) || !note || note->log != log.log ||
            note->sequence > log.sequence_max)
            return;
        for (auto const sequence : note->aside)
            if (std::erase(log.obsolete, sequence) != 0)
                log.aside.push_back(sequence);
        // States and groups find each gap themselves, and a repair lists only what it cannot fill.
        if (salvage_.lists_noted_loss && !salvage_.found)
            repeat_loss(note->report, out.report);
        earlier_loss_ = std::move(note);
    }

    // A note whose segment was never made must go, because this opening makes one with that number.
    void note_loss(recovered_log const& log, error_code& ec)
    {
        if (log.report.outcome == recovery_outcome::damaged) {
            loss_note note{out.log, log.sequence_max + 1, {}, log.aside};
            if (earlier_loss_)
                note.sequence = earlier_loss_->sequence;
            copy_loss(out.report, note.report);
            has_new_loss_ = true;
            write_loss_note(note, ec);
        } else if (reading_->source().has_loss_note() && !earlier_loss_) {
            fs_->remove(loss_path(), ec);
            if (!ec)
                fs_->sync_directory(o_.directory, ec);
        }
        failed(loss_path(), ec);
    }

    void write_loss_note(loss_note const& note, error_code& ec)
    {
        write_small_file(*fs_, o_.directory, std::string(wal_format::loss_name),
                         loss_format::encode(note), ec);
        error_code ignored;
        if (ec)
            fs_->remove(loss_path() + ".new", ignored);
    }

    void check_read_only(recovered_log const& log, error_code& ec)
    {
        if (log.readable.empty()) {
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
            out.report.detail = "there is no log in " + o_.directory + " to be read";
        } else if (o_.mode == recovery_mode::salvage &&
                   log.report.outcome == recovery_outcome::damaged) {
            ec = errc::read_only;
            out.report.detail = "what salvage saves has to be written; mode point_in_time reads up "
                                "to the damage";
        }
    }

    void apply(std::uint64_t now_ms, error_code& ec)
    {
        auto const& log = reading_->log();
        keep_evidence(log, ec);
        if (!ec)
            note_loss(log, ec);
        if (is_shortage(ec))
            return open_without_segment(log, ec);
        if (ec)
            return;
        for (auto const& leftover : reading_->source().unfinished()) {
            fs_->remove(leftover, ec);
            if (failed(leftover, ec))
                return;
        }
        auto const made = commit(log, now_ms, ec);
        if (is_shortage(ec))
            open_without_segment(log, ec);
        if (ec == errc::checksum_mismatch && !log.readable.empty())
            out.report.detail = "each reading of " +
                                wal_format::segment_name(log.readable.back().header.sequence) +
                                " finds other bytes there";
        if (ec)
            return;
        error_code ignored; // The log works without both.
        lock_->write_owner(
            o_.owner, segment.is_open() ? end_note{made.header.sequence, out.last} : notes_.end,
            ignored);
        if (!segment.is_open())
            return;
        BOOST_ASSERT(made.used_bytes > wal_format::page_bytes && made.positions.last == out.last);
        out.chain = log.chain;
        if (o_.retention.age_max.count() != 0)
            read_times(out.chain);
        out.chain.push_back(made);
        out.sequence_max = made.header.sequence;
        out.lacks = 0;
        tidy(log);
        if (!log.chain.empty() && out.report.outcome != recovery_outcome::clean)
            // The written part stays cached, because it is read next.
            release_unwritten(log.chain.back().header.sequence, log.chain.back().used_bytes);
    }

    // Makes the new segment and updates the lock file: all or nothing.
    chain_segment commit(recovered_log const& log, std::uint64_t now_ms, error_code& ec)
    {
        chain_segment made;
        drop_second_directory(ec);
        if (ec)
            return made;
        auto notes = notes_;
        notes.log = out.log;
        notes.removed_before = 0; // The new segment's seals have the front.
        made = make_segment(log, now_ms, ec);
        // The identity is written last, because an identity without segments means that the log was
        // lost.
        if (!ec && notes != notes_) {
            lock_->write(notes, ec);
            // New notes that stay in the lock file need their files.
            if (failed(lock_path(), ec) && !restore_notes()) {
                segment = {};
                is_left_ = true;
                warn_of_loss(log);
                return made;
            }
        }
        if (ec)
            withdraw_segment(log);
        return made;
    }

    // The clean close proves that the log needs no second directory, and a new segment ends that
    // proof.
    void drop_second_directory(error_code& ec)
    {
        if (!notes_.uses_second)
            return;
        auto notes = notes_;
        notes.uses_second = false;
        lock_->write(notes, ec);
        if (!failed(lock_path(), ec))
            notes_ = notes;
    }

    // The next segment may have begun long after the last record, if the log was closed meanwhile.
    // A segment whose last seal cannot be read only stays longer.
    void read_times(std::vector<chain_segment>& chain)
    {
        directory_source<Files> source(*fs_, o_.directory);
        for (auto& s : chain) {
            std::array<std::byte, seal_frame_bytes> bytes{};
            error_code ec;
            source.read(s.header.sequence, s.used_bytes - bytes.size(), bytes, ec);
            if (auto const seal = seal_in(bytes, s.header); seal && seal->digest == s.digest)
                s.written_ms = seal->written_ms;
        }
    }

    // A write that has failed may have changed the lock file all the same.
    bool restore_notes()
    {
        error_code ec;
        if (lock_->read(ec) != notes_ || ec)
            lock_->write(notes_, ec);
        return !ec;
    }

    // The removal must be durable. A segment that a power cut brings back gives up the lost
    // positions, and the next opening then finds no loss to report.
    void withdraw_segment(recovered_log const& log)
    {
        auto const sequence = log.sequence_max + 1;
        if (std::exchange(segment, {}).is_open() || maker_->is_unproven(sequence)) {
            maker_->withdraw(*fs_, sequence);
            is_left_ = !maker_->was_withdrawn(sequence);
        }
        error_code ec;
        if (maker_->was_withdrawn(sequence))
            fs_->sync_directory(maker_->directory(), ec);
        if (ec || is_left_)
            warn_of_loss(log);
    }

    void warn_of_loss(recovered_log const& log)
    {
        has_new_loss_ = false; // The note must stay, because the segment may.
        if (log.report.reason != wal_damage::none)
            out.report.detail += "; the opening could not be undone, so the next one may not "
                                 "report this damage again";
    }

    chain_segment make_segment(recovered_log const& log, std::uint64_t now_ms, error_code& ec)
    {
        segment_place place{log.sequence_max + 1,
                            log.chain.empty() ? 0 : log.chain.back().header.sequence, entropy_.salt,
                            log.next_link.used_bytes, log.record_bytes_max};
        place.bytes_max = segment_limit(o_.retention, {log.readable, log.front}, false);
        if constexpr (requires { fs_->free_space(o_.directory); })
            place.bytes_max = (std::min)(place.bytes_max,
                                         volume{fs_->free_space(o_.directory)}.first_segment_max());
        auto header = header_for(o_, out.log, now_ms, place);
        chain_segment made;
        auto const make = [&] {
            reading_->source().use(*fs_);
            segment = maker_->make_with_groups(*fs_, header, *reading_, log, now_ms, made, ec);
            reading_->source().use(*fs_); // Closes the last file that was read.
        };
        make();
        if (ec == errc::no_space && !log.readable.empty()) {
            // Releasing the space that a crash left unwritten in older segments may be enough.
            for (auto const& s : reading_->source().segments())
                release_unwritten(s.sequence, wal_format::page_bytes);
            header.allocated_bytes = segment_size(o_, 0);
            make();
        }
        if (ec == errc::no_space && remove_leftovers(log))
            make();
        if (ec == errc::no_space && remove_unused_segment())
            make();
        if (ec == errc::no_space)
            out.report.detail = "a new segment in " + o_.directory + " needs " +
                                std::to_string(header.allocated_bytes) + " bytes: " + ec.message();
        failed(maker_->path(header.sequence), ec);
        return made;
    }

    // A kill can interrupt the removals of a trim or an opening. No later trim reaches those files,
    // so they could keep the disk full for good. They may go once the newest segment and the front
    // are durable. A log that is open already may still read them.
    bool remove_leftovers(recovered_log const& log)
    {
        if (is_postponed_ || log.readable.empty() ||
            log.report.outcome == recovery_outcome::damaged)
            return false;
        auto older = log.obsolete;
        std::erase_if(older, [&](auto n) { return n >= log.readable.back().header.sequence; });
        if (older.empty())
            return false;
        auto const front = (std::max)(notes_.removed_before, log.front);
        error_code ec;
        make_durable(log, ec);
        if (!ec)
            lock_->write_front(front, ec);
        if (ec)
            return false;
        notes_.removed_before = front;
        reading_->source().use(*fs_); // An open file would keep its space.
        for (auto const sequence : older)
            fs_->remove(maker_->path(sequence), ec);
        fs_->sync_directory(o_.directory, ec);
        return !ec;
    }

    // Some file systems cannot release a part of a file. No trim reaches the unused segment, so it
    // could keep the disk full for good.
    bool remove_unused_segment()
    {
        auto const unused = reading_->unused_segment();
        reading_->source().use(*fs_); // An open file would keep its space.
        if (!unused)
            return false;
        error_code ec;
        fs_->remove(maker_->path(*unused), ec);
        if (!ec)
            fs_->sync_directory(o_.directory, ec);
        return !ec;
    }

    // An undamaged log stays readable during the shortage `ec`.
    void open_without_segment(recovered_log const& log, error_code& ec)
    {
        if (log.readable.empty() || log.report.outcome == recovery_outcome::damaged)
            return;
        out.shortage = std::exchange(ec, {});
        if (!is_postponed_)
            rewrite_in_place(log, ec);
        out.report.no_space = is_postponed_ = !ec;
    }

    // Makes the unproven records durable where they are, because no new segment can take them. A
    // copy-on-write file system may lack space for that too. The records then stay readable as long
    // as the cache holds them.
    void rewrite_in_place(recovered_log const& log, error_code& ec)
    {
        auto const end = make_durable(log, ec);
        if (!ec)
            out.proven = end;
        else if (is_shortage(ec))
            ec = {};
        else
            out.report.detail =
                maker_->path(log.readable.back().header.sequence) + ": " + ec.message();
    }

    // Writes the unproven groups of the newest segment again, and returns their end.
    log_mark make_durable(recovered_log const& log, error_code& ec)
    {
        auto const& newest = log.readable.back();
        log_mark const end{newest.used_bytes, newest.positions.last, newest.digest};
        file f = fs_->open(maker_->path(newest.header.sequence), open_mode::read_write, ec);
        if (!ec)
            write_again(f, newest.header, log.proven, end, ec);
        return end;
    }

    // A segment that a crash has ended keeps its length, which is part of the proof, but not the space that was
    // preallocated: else a process that dies again and again fills the disk.
    void release_unwritten(std::uint64_t sequence, std::uint64_t from)
    {
        if constexpr (requires(file f) { f.release_unwritten(0); }) {
            error_code ec;
            file f = fs_->open(maker_->path(sequence), open_mode::read_write, ec);
            if (!ec)
                f.release_unwritten(from);
        }
    }

    // Syncs the newest segment that was written to, and all newer ones, before recovery trusts
    // them.
    void sync_unproven(directory_source<Files>& source, error_code& ec)
    {
        auto const& segments = source.segments();
        for (auto i = segments.rbegin(); i != segments.rend(); ++i) {
            file f = fs_->open(maker_->path(i->sequence), open_mode::read_write, ec);
            if (!ec)
                f.sync(sync_mode::all, ec);
            if (ec) {
                out.report.detail = "syncing " + maker_->path(i->sequence) + ": " + ec.message();
                return;
            }
            if (begins_with_link(source, *i))
                break;
        }
        fs_->sync_directory(o_.directory, ec);
        if (ec)
            out.report.detail = "syncing " + o_.directory + ": " + ec.message();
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

    void keep_evidence(recovered_log const& log, error_code& ec)
    {
        if (!out.report.set_aside.empty())
            return; // An earlier try has made the copy.
        auto const& found = log.report;
        if (log.damaged)
            copy_aside(*log.damaged, std::nullopt, ec);
        else if (found.outcome == recovery_outcome::torn_tail && found.tail != tail_damage::none)
            if (auto const sequence = wal_format::segment_sequence(found.segment))
                copy_aside(*sequence, found.offset, ec);
    }

    // Copies a damaged segment as evidence. The original stays in use up to the damage, until it is
    // trimmed. With `last_write`, only the header and the bytes from that offset on take space.
    void copy_aside(std::uint64_t sequence, std::optional<std::uint64_t> last_write, error_code& ec)
    {
        file from = fs_->open(maker_->path(sequence), open_mode::read, ec);
        file to;
        std::string name;
        for (int n = 0; n != 100 && !ec; ++n) {
            name = broken_name(sequence, n);
            to = fs_->open(maker_->directory() + '/' + name, open_mode::create_new, ec);
            if (ec != boost::system::errc::file_exists)
                break;
            ec = {};
        }
        std::vector<std::byte> bytes(std::size_t{last_write ? 16U : 256U} * 1024);
        auto const size = ec ? 0 : from.size(ec);
        for (std::uint64_t at = 0; at < size && !ec;) {
            auto n = from.read_at(at, bytes, ec);
            if (ec == boost::system::errc::io_error) {
                auto const page = std::span(bytes).first(wal_format::page_bytes);
                n = from.read_at(at, page, ec);
            }
            if (ec == boost::system::errc::io_error) { // This page is the damage, and stays blank.
                ec = {};
                at += wal_format::page_bytes;
                continue;
            }
            if (n == 0 || ec)
                break;
            auto part = std::span<std::byte const>(bytes).first(n);
            if (last_write && at == 0)
                part = part.first(n = std::min<std::size_t>(n, wal_format::page_bytes));
            if (!last_write || !all_zero(part))
                to.write_at(at, part, ec);
            at = (std::max)(at + n, last_write.value_or(0));
        }
        if (!ec)
            to.sync(sync_mode::all, ec);
        if (!ec)
            fs_->sync_directory(maker_->directory(), ec);
        if (!ec) {
            out.report.set_aside.push_back(name);
            return;
        }
        out.report.detail =
            "copying " + wal_format::segment_name(sequence) + " aside: " + ec.message();
        error_code ignored;
        if (to.is_open())
            fs_->remove(maker_->directory() + '/' + name, ignored);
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
    void tidy(recovered_log const& log)
    {
        error_code ec;
        for (auto const sequence : log.obsolete)
            fs_->remove(maker_->path(sequence), ec);
        for (auto const sequence : log.aside)
            for (int n = 0; n != 100; ++n) {
                auto const name = broken_name(sequence, n);
                fs_->rename(maker_->path(sequence), o_.directory + '/' + name,
                            rename_mode::no_replace, ec);
                if (ec == boost::system::errc::file_exists)
                    continue;
                if (!ec)
                    out.report.set_aside.push_back(name);
                break;
            }
        if (!log.obsolete.empty() || !log.aside.empty())
            fs_->sync_directory(o_.directory, ec);
    }

    wal_options o_;
    opening_entropy entropy_;
    segment_maker<Files>* maker_;
    log_lock<Files>* lock_;
    salvage_settings salvage_;
    Files* fs_ = nullptr; // Of the step that runs.
    lock_notes notes_;
    std::shared_ptr<log_reading<Files>> reading_;
    served served_;
    std::optional<loss_note> earlier_loss_;
    bool has_new_loss_ = false;
    bool is_left_ = false; // A write() that failed has left its segment, so the evidence stays.
    bool is_postponed_ = false; // An earlier write() has left the log without a segment.
};

} // namespace perdure::detail

#endif
