// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_FILES_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_FILES_HPP

#include <perdure/detail/ending_owners.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/recover/log_opening.hpp>
#include <perdure/wal/detail/recover/log_witness.hpp>
#include <perdure/wal/detail/recover/truncation.hpp>
#include <perdure/wal/detail/write/direct_writer.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/write_back.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <array>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/* The blocking half of a log: what runs inside file jobs, one at a time. It takes no decisions but
 * those of recovery, and shares nothing with the loop.
 */
namespace perdure::detail {

template <class Files>
class log_files {
public:
    using file = typename Files::file;

    explicit log_files(std::string directory, log_packing packing = {})
        : packing_(std::move(packing)), segments_(std::move(directory), packing_)
    {
    }
    log_files(log_files const&) = delete;
    log_files& operator=(log_files const&) = delete;
    ~log_files() { close_all(); }

    /// The log in that directory was destroyed; what it had begun, the disk ends first.
    void end(std::string const& directory)
    {
        ending_.emplace(directory); // A job may be at work on everything else.
    }

    /// May be null. Only jobs that write records may read it, because it is set after the opening.
    std::shared_ptr<log_witness> witness;

    /// What opening in mode salvage fills in; it outlives the opening.
    void fill_from(found_records& found) { salvage_.found = &found; }
    void drop_uncertain() { salvage_.drops_uncertain = true; }

    /** The first step of opening: locks and reads the log, and changes no file. The owner may
     *  replay the result if it says so with `serves`.
     *
     *  Bytes that cannot be proven to be on disk are synced before they are read, and written again
     *  by begin_writing(), because a sync after a failed one may succeed without them.
     */
    opened_log read(Files& fs, wal_options const& o, opening_entropy const& entropy, bool serves,
                    error_code& ec)
    {
        writes_directly_ = o.direct_io.value_or(false);
        salvage_.lists_noted_loss = !serves;
        opening_.emplace(o, entropy, segments_, lock_, salvage_);
        opening_->take(fs, ec);
        if (!ec)
            opening_->read(fs, ec);
        if (!ec && serves)
            opening_->serve();
        return ec ? refuse(ec) : opening_->out;
    }
    /// Between the two steps: the source of the records that follow damage.
    std::shared_ptr<log_reading<Files>> const& reading() const { return opening_->reading(); }

    /// The second step. After an error of either step, the log is unchanged and unlocked.
    opened_log begin_writing(Files& fs, std::uint64_t now_ms, error_code& ec)
    {
        opening_->write(fs, now_ms, ec);
        // The owner has used records that only the system's cache held. Another opening succeeds.
        if (ec == errc::checksum_mismatch && opening_->is_served())
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
        return ec ? refuse(ec) : finish_opening();
    }

    /// Opens or creates the log, with both steps.
    opened_log open(Files& fs, wal_options const& o, opening_entropy const& entropy,
                    std::uint64_t now_ms, error_code& ec)
    {
        auto log = read(fs, o, entropy, false, ec);
        if (!ec)
            log = begin_writing(fs, now_ms, ec);
        return log;
    }

    /// Makes the segment that a shortage has denied to the opening, and returns the log as it then
    /// is. Nothing else may be written until that succeeds.
    std::vector<chain_segment> begin(Files& fs, std::uint64_t now_ms, error_code& ec)
    {
        BOOST_ASSERT(opening_);
        opening_->read(fs, ec);
        if (!ec)
            opening_->write(fs, now_ms, ec);
        if (!ec && opening_->out.lacks != 0)
            ec = opening_->out.shortage;
        return ec ? std::vector<chain_segment>() : finish_opening().chain;
    }

    std::uint64_t free_space(Files& fs) const { return fs.free_space(segments_.directory()); }
    /// Makes the next segment ready, unless it is. An earlier one that was never used gives way.
    void prepare(Files& fs, wal_format::segment_header const& header, error_code& ec)
    {
        std::lock_guard lock(next_mutex_);
        ec = {};
        // Made already, and perhaps in use: a job that comes late must not make it again.
        if (header.sequence <= next_sequence_)
            return;
        if (next_.is_open() && named_by_footer_ != next_sequence_) {
            next_ = {};
            error_code ignored; // The next opening removes it then.
            fs.remove(segments_.path(next_sequence_), ignored);
        }
        next_ = segments_.make(fs, header, nullptr, ec);
        if (ec)
            return;
        next_sequence_ = header.sequence;
        next_header_ = header;
    }

    /// Returns volume_share::next_max() if that forbids prepare() to make this segment.
    std::optional<std::uint64_t> exceeded_share(Files& fs, wal_format::segment_header const& header,
                                                std::optional<volume_share> const& share)
    {
        std::lock_guard lock(next_mutex_);
        if (!share || header.sequence <= next_sequence_)
            return std::nullopt;
        auto const allowed = share->next_max(free_space(fs));
        return header.allocated_bytes > allowed ? std::optional(allowed) : std::nullopt;
    }

    /// Removes the segment that was prepared. The switch to it then makes it again.
    void release_spare(Files& fs, error_code& ec)
    {
        std::lock_guard lock(next_mutex_);
        if (!next_.is_open() || named_by_footer_ == next_sequence_)
            return;
        fs.remove(segments_.path(next_sequence_), ec);
        if (ec)
            return;
        next_ = {};
        --next_sequence_;
        fs.sync_directory(segments_.directory(), ec);
    }

    /// Whether prepare() will fail for this segment even when there is space.
    bool cannot_prepare(wal_format::segment_header const& header)
    {
        std::lock_guard lock(next_mutex_);
        return segments_.is_unproven(header.sequence);
    }

    /// Ends the segment in use and begins the one that was prepared. False, with an error, if there
    /// was no space for the footer: then the segment stays in use. Any other failure is final.
    bool rotate(std::uint64_t used, std::span<std::byte const> footer, error_code& ec)
    {
        std::lock_guard lock(next_mutex_);
        named_by_footer_ = next_sequence_;
        write_footer(used, footer, ec);
        if (ec == errc::no_space)
            return false;
        seal_off(used + footer.size(), sync_mode::none, ec);
        if (!ec)
            active_.close(ec);
        go_on_in(std::move(next_), next_header_);
        return true;
    }

    /** Cuts off the end: goes on in a new segment, and removes what is cut off.
     *
     *  `plan.chain` becomes what the log then is; with an error it is unchanged.
     */
    void truncate(Files& fs, cut_plan& plan, error_code& ec)
    {
        // Checked in every build, because a cut removes records.
        if (plan.last + 1 < plan.front || plan.last > plan.given ||
            plan.given > plan.chain.back().positions.last) {
            ec = PERDURE_BROKEN_INVARIANT;
            plan.failed = true;
            return;
        }
        active_.sync(sync_mode::data, ec);
        plan.failed = ec.failed();
        if (ec)
            return;
        directory_source<Files> source(fs, segments_.directory());
        log_truncation<directory_source<Files>> cut(source, plan.chain, plan.front, packing_);
        auto const log = cut.run(plan.last, plan.given, ec);
        chain_segment made;
        file f;
        if (!ec)
            f = segments_.make_with_groups(fs, plan.header, cut, log, plan.now_ms, made, ec);
        if (ec) {
            plan.failed = may_be_named(fs, plan.header.sequence, ec);
            cut_withdrawn_ = cut_withdrawn_ || segments_.was_withdrawn(plan.header.sequence);
            if (!plan.failed && is_shortage(ec))
                ec = errc::no_space;
            return;
        }
        BOOST_ASSERT(made.link.last <= plan.last && made.positions.last == plan.given);
        go_on_in(std::move(f), plan.header);
        note_end(plan.given, false);
        plan.chain = log.chain;
        plan.chain.push_back(made);
        // What is left over by a failure here is removed by the next opening.
        error_code ignored;
        if (next_.is_open())
            fs.remove(segments_.path(next_sequence_), ignored);
        next_ = {};
        for (auto const sequence : log.obsolete)
            fs.remove(segments_.path(sequence), ignored);
        fs.sync_directory(segments_.directory(), ignored);
    }

    /// Call it before each write. A cut that was withdrawn must not come back after a crash, because
    /// it would drop the records that follow it.
    void settle_cut(Files& fs, error_code& ec)
    {
        if (!cut_withdrawn_)
            return;
        fs.sync_directory(segments_.directory(), ec);
        cut_withdrawn_ = ec.failed();
    }

    /// The group with its records compressed and encrypted as the segment's header says; not sealed
    /// yet. It stays until the next one.
    group_builder& pack(group_builder const& group, wal_format::segment_header const& segment,
                        error_code& ec)
    {
        ec = {};
        packed_.assign(group);
        if (!segments_.packer().pack(packed_, segment))
            ec = errc::wrong_key;
        return packed_;
    }

    void write(std::uint64_t at, std::span<std::byte const> bytes, error_code& ec)
    {
        direct_.appended(at, bytes);
        written_ = at + bytes.size();
        grow_to(written_, ec);
        if (!ec)
            write_to_cache(at, bytes, ec);
        if (ec)
            direct_.stop();
    }

    /// As write(), for a sealed group that is synced next. `is_in_a_run`: see group_plan.
    void write_for_sync(std::uint64_t at, group_builder& group, bool is_in_a_run, error_code& ec)
    {
        if (!direct_.write(active_, at, group, zeros_, ec) &&
            !(is_in_a_run && write_with_zeros(at, group.bytes(), ec)))
            return write(at, group.bytes(), ec);
        written_ = at + group.size();
        if (ec)
            direct_.stop();
    }

    /// The segment in use has no link yet, and its first group will begin at `at`.
    void leave_room_for_link(std::uint64_t at) { direct_.leave_room_for_link(at); }

    /// What a segment begins with, before what was written.
    void write_link(std::uint64_t at, std::span<std::byte const> bytes, error_code& ec)
    {
        active_.write_at(at, bytes, ec);
        if (ec)
            direct_.stop();
        else
            direct_.linked(bytes);
    }

    /// What was written is left to the system for now. The sync that ends the segment must not find
    /// all of it to do: nobody appends meanwhile.
    void leave() { write_back_.reached(active_, written_); }

    void sync(error_code& ec)
    {
        active_.sync(sync_mode::data, ec);
        write_back_.synced(written_);
        direct_.synced();
    }

    /// Fails if the segment in use has lost its name, so that no opening would find its records.
    void check_name(error_code& ec) const
    {
        if (counts_names_ && is_unlinked())
            ec = explained(make_error_code(boost::system::errc::no_such_file_or_directory),
                           "the open log in '" + segments_.directory() + "' was removed");
    }

    /// The program has seen the report of the opening, because it writes or closes the log.
    void forget_loss(Files& fs)
    {
        if (!std::exchange(has_loss_note_, false))
            return;
        error_code ec; // The next opening then reports the loss again.
        fs.remove(segments_.directory() + '/' + std::string(wal_format::loss_name), ec);
        if (!ec)
            fs.sync_directory(segments_.directory(), ec);
    }

    /** After a write for which there was no space: whether all that was written before it, up to `written`, is on disk.
     *
     *  Some file systems tell of an earlier write's lack of space only by a later one (write(2), NOTES), and a sync behind that
     *  succeeds though bytes were lost. So what was not synced yet is read, verified, written once more and synced.
     */
    bool rewrite(log_mark const& synced, log_mark const& written)
    {
        error_code ec;
        write_again(active_, in_use_, synced, written, ec);
        return !ec;
    }

    /// After a write for which there was no space: erases the seal that would end at `end`, so that
    /// the group never counts. It may be complete, because its last bytes may be zeros anyway.
    /// Returns false if the seal may remain. Sets `failed` unless only space was lacking.
    bool retract(std::uint64_t end, bool& failed)
    {
        std::array<std::byte, group_builder::seal_size> seal{};
        error_code ec;
        auto const at = end - seal.size();
        auto n = active_.read_at(at, seal, ec);
        while (n != 0 && seal[n - 1] == std::byte{}) // Those bytes may have no space.
            --n;
        if (!ec && n != 0) {
            seal = {};
            active_.write_at(at, std::span<std::byte const>(seal).first(n), ec);
            if (ec == errc::no_space)
                return false;
            if (!ec)
                active_.sync(sync_mode::data, ec);
        }
        failed = ec.failed();
        return !ec;
    }

    /// Ends the log: the next opening finds nothing to recover.
    void close(std::uint64_t used, std::span<std::byte const> footer, error_code& ec)
    {
        write_footer(used, footer, ec);
        seal_off(used + footer.size(), sync_mode::all, ec);
        error_code close_ec;
        active_.close(close_ec);
        if (!ec)
            ec = close_ec;
        close_all();
    }

    /// Closes a log right after open() or truncate(), which made `newest`. The footer proves that its records were durable, so
    /// damage to them cannot pass for a torn write. A failure loses only that proof.
    void close_unused(Files& fs, chain_segment const& newest, position front)
    {
        forget_loss(fs);
        error_code ignored;
        close(newest.used_bytes, footer_of(newest, newest.positions.last, 0, front, 0), ignored);
    }

    /// Removes trimmed segments, and those that an earlier call has left. An error does not keep the
    /// others from being removed. Returns whether any are left.
    bool remove(Files& fs, std::vector<std::uint64_t> const& sequences, error_code& ec)
    {
        std::lock_guard lock(removal_mutex_);
        for (auto const sequence : sequences)
            unremoved_.push_back(sequence);
        ec = {};
        bool has_removed = false;
        for (auto const sequence : std::exchange(unremoved_, {})) {
            error_code failed;
            fs.remove(segments_.path(sequence), failed);
            has_removed = has_removed || !failed;
            if (!failed || failed == boost::system::errc::no_such_file_or_directory)
                continue;
            ec = failed;
            unremoved_.push_back(sequence);
        }
        error_code unsynced;
        if (has_removed)
            fs.sync_directory(segments_.directory(), unsynced);
        // Files that a crash brings back are harmless.
        if (!ec && !is_shortage(unsynced))
            ec = unsynced;
        return !unremoved_.empty();
    }

    /// Allows remove() for the segments before `front`, if there is no space for a seal.
    void note_front(position front, error_code& ec) { lock_.write_front(front, ec); }

    /// Call it after each sync, before the records are acknowledged. The note proves them to readers
    /// and to the next opening. Only an idle log can afford to sync the note too.
    void note_end(position durable, bool is_idle)
    {
        end_note const end{in_use_.sequence, durable};
        if (std::exchange(noted_, end) != end || is_idle)
            lock_.write_end(end, is_idle);
    }

    void close_all()
    {
        active_ = {};
        next_ = {};
        opening_.reset();
        lock_ = {};
    }

private:
    // Whether a segment exists although making it has failed. Under its name it counts, whether or
    // not the directory was synced.
    bool may_be_named(Files& fs, std::uint64_t sequence, error_code const& cause)
    {
        if (segments_.is_unproven(sequence))
            return true;
        if (is_shortage(cause))
            return false;
        error_code ec;
        fs.open(segments_.path(sequence), open_mode::read, ec);
        return ec != boost::system::errc::no_such_file_or_directory;
    }

    opened_log refuse(error_code const& ec)
    {
        opened_log out;
        out.report = std::move(opening_->out.report);
        out.report.outcome = recovery_outcome::refused;
        if (out.report.detail.empty())
            out.report.detail = ec.message();
        close_all();
        return out;
    }

    opened_log finish_opening()
    {
        if (opening_->out.report.no_space) { // begin() continues it.
            opening_->serve();
            return opening_->out;
        }
        auto out = std::move(opening_->out);
        if (opening_->segment.is_open())
            go_on_in(std::move(opening_->segment), out.chain.back().header);
        noted_ = {in_use_.sequence, out.last};
        counts_names_ = !is_unlinked();
        has_loss_note_ = opening_->has_loss_note();
        opening_.reset();
        return out;
    }

    bool is_unlinked() const
    {
        if constexpr (requires { active_.is_unlinked(); })
            return active_.is_unlinked();
        else
            return false;
    }

    void go_on_in(file&& f, wal_format::segment_header const& header)
    {
        active_ = std::move(f);
        in_use_ = header;
        write_back_ = {};
        zeros_ = zeros_ahead(header.allocated_bytes);
        direct_ = writes_directly_ ? direct_writer(header.allocated_bytes) : direct_writer();
    }

    // Returns false, without an error, if the caller must write the group alone. A disk without space
    // for the zeros may still have it for the group. That error must not be an earlier write's, so
    // all of those must be synced.
    bool write_with_zeros(std::uint64_t at, std::span<std::byte const> group, error_code& ec)
    {
        auto const end = at + group.size();
        // Tiny groups seldom reach a new block, so they would gain nothing.
        if (group.size() < 1024 || direct_.has_unsynced() || !zeros_.is_due(end, group.size()))
            return false;
        active_.write_at(at, zeros_.after(group, end, group.size()).used(), ec);
        if (ec == errc::no_space) {
            ec = {};
            zeros_ = {};
            return false;
        }
        direct_.appended(at, group);
        return true;
    }

    void write_to_cache(std::uint64_t at, std::span<std::byte const> bytes, error_code& ec)
    {
        if (bytes.size() <= 2 * write_back_bytes)
            return active_.write_at(at, bytes, ec);
        // The device begins with what is there of much while the rest is copied.
        while (!bytes.empty() && !ec) {
            auto const part = bytes.first((std::min)(bytes.size(), write_back_bytes));
            active_.write_at(at, part, ec);
            write_back::start(active_, at, part.size());
            at += part.size();
            bytes = bytes.subspan(part.size());
        }
    }

    // A write that lengthens the file and stops halfway could leave the length of an ended segment.
    void grow_to(std::uint64_t end, error_code& ec)
    {
        ec = {};
        if (end > in_use_.allocated_bytes)
            active_.truncate(end, ec);
    }

    void write_footer(std::uint64_t at, std::span<std::byte const> footer, error_code& ec)
    {
        direct_.stop();
        grow_to(at + footer.size(), ec);
        if (!ec)
            active_.write_at(at, footer, ec);
    }

    // Unless writing the footer, which ends at `size`, has failed.
    void seal_off(std::uint64_t size, sync_mode after, error_code& ec)
    {
        if (!ec)
            active_.sync(sync_mode::data, ec);
        if (ec)
            return;
        // Gives back what was preallocated. Only behind a durable footer: without one, a file that
        // is too short is proof of damage.
        active_.truncate(wal_format::ended_length(in_use_, size), ec);
        if (!ec && after != sync_mode::none)
            active_.sync(after, ec);
    }

    log_packing packing_;
    segment_maker<Files> segments_;
    group_builder packed_;
    std::optional<ending_owners::ticket> ending_;
    salvage_settings salvage_;
    log_lock<Files> lock_;
    // Touched by whoever writes: one at a time.
    file active_;
    wal_format::segment_header in_use_;
    end_note noted_;            // In the lock file.
    bool counts_names_ = false; // Some file systems report no link for any file.
    bool has_loss_note_ = false;
    std::optional<log_opening<Files>> opening_; // Until the log has a segment to write to.
    std::uint64_t written_ = 0;
    write_back write_back_;
    zeros_ahead zeros_;
    bool writes_directly_ = false;
    direct_writer direct_; // Stopped by a failed write, so rewrite() and retract() need not tell it.
    static constexpr std::size_t write_back_bytes = 1 << 20;
    std::mutex next_mutex_; // A thread may write while a file job makes the next segment.
    file next_;
    wal_format::segment_header next_header_;
    std::uint64_t next_sequence_ = 0;
    std::uint64_t named_by_footer_ = 0; // Even a footer whose write has failed may be whole.
    bool cut_withdrawn_ = false;
    std::mutex removal_mutex_; // A thread may also remove segments while a file job does.
    std::vector<std::uint64_t> unremoved_;
};

} // namespace perdure::detail

#endif
