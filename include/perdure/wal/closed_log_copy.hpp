// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_CLOSED_LOG_COPY_HPP
#define PERDURE_WAL_CLOSED_LOG_COPY_HPP

#include <perdure/repair/copy.hpp>
#include <perdure/wal/detail/read/log_cursor.hpp>
#include <perdure/wal/detail/read/log_keys.hpp>
#include <perdure/wal/detail/recover/recovery.hpp>
#include <perdure/wal/detail/recover/second_directory.hpp>
#include <perdure/wal/detail/repair/found_log.hpp>
#include <perdure/wal/detail/write/log_files.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/** A log that nobody has open, damaged or not, as a copy for repair. Its keys are positions.
 *
 *      closed_log_copy mine(files, {.directory = "a"}, salt), theirs(files, {.directory = "b", .read_only = true}, salt);
 *      error_code ec, not_kept;
 *      mine.open(ec);
 *      if (!ec)
 *          theirs.open(ec);
 *      repair mend(mine);
 *      for (auto question = mend.next(); question && !ec && !not_kept; question = mend.next())
 *          if (auto const answer = answer_repair(theirs, *question, ec); !ec)
 *              mend.take(answer, [&](repair_item const& i) { if (!not_kept) mine.keep(i, not_kept); }, ec);
 *      if (!ec && !not_kept)
 *          mine.finish(ec); // It gives up the records that are still missing.
 *
 *  Fetched records are stored in a separate log in the subdirectory `found`, one MiB at a time. So
 *  a repair that restarts after a crash requests only the rest. The log itself is unchanged until
 *  finish(). All functions block.
 *
 *  Later repairs take the records in `found` for the log's own. If the other copy may have diverged,
 *  first run a repair that keeps nothing, and check that it has no undecided keys.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <world_file_operations Files>
class closed_log_copy final : public repair_copy {
public:
    /// `salt` is drawn at random. options.read_only: nothing is written, and finish() must not be called.
    closed_log_copy(Files files, wal_options options, std::uint64_t salt)
        : files_(std::move(files)),
          options_(std::move(options)),
          salt_(salt),
          found_(files_, options_, salt),
          source_(files_, options_.directory),
          cursor_({})
    {
        options_.mode = recovery_mode::salvage;
        options_.verify_everything = true;
    }
    closed_log_copy(closed_log_copy const&) = delete;
    closed_log_copy& operator=(closed_log_copy const&) = delete;

    /** Reads the whole log, and returns the report that opening in mode salvage would give. Call it
     *  once.
     *
     *  @par Errors  locked, wrong_key, codec_missing, wrong_type, unsupported_version, or the system's.
     */
    recovery_report open(error_code& ec)
    {
        lock_.take_for_reading(files_, options_.directory, ec);
        auto const notes = ec ? detail::lock_notes() : lock_.read(ec);
        if (!ec)
            source_.list(ec);
        if (ec)
            return {};
        found_.load(source_.segments().empty() ? 0 : source_.segments().back().sequence);
        recovery_.emplace(source_,
                          detail::recovery_options{recovery_mode::salvage, true, notes.log,
                                                   options_.packing, options_.type, &found_,
                                                   notes.removed_before, false, notes.end});
        log_ = recovery_->run();
        if (detail::refuse_unmerged(notes, log_))
            log_.error = detail::unmerged_error(options_.directory);
        ec = source_.shortage() ? source_.shortage() : log_.error;
        cursor_ = detail::log_cursor(log_.chain, options_.packing);
        return log_.report;
    }

    /// The log's id. Valid after open().
    wal_format::log_id id() const noexcept { return log_.log; }

    /// Whether the log may contain records of another history that had been cut off; see
    /// recovered_log::uncertain. A repair that compares finds them.
    bool uncertain() const noexcept { return log_.uncertain; }

    /// Limits lost() to positions up to `last`, because the other copy's history diverges after it.
    void ask_up_to(position last) noexcept { asked_ = last; }

    /// The ranges that the report lists as lost, without the records fetched since.
    std::vector<key_range> lost() const override
    {
        std::vector<key_range> out;
        for (auto const& lost : log_.report.lost)
            for (auto const& r : found_.missing_from({lost.first, (std::min)(lost.last, asked_)}))
                out.push_back({detail::log_keys::of(r.first), detail::log_keys::of(r.last + 1)});
        return out;
    }

    void read(std::span<key_range const> ranges, visitor const& visit, error_code& ec) override
    {
        ec = {};
        source_.forget_shortage();
        auto const wanted = detail::log_keys::positions(ranges);
        bool more = true;
        auto const pass = [&](position p, std::span<std::byte const> bytes) {
            auto const key = detail::log_keys::of(p);
            return more = visit({key, 0, bytes});
        };
        // First come the records that opening would leave in place, then those that it would
        // rewrite.
        for (auto r : wanted) {
            r = {(std::max)(r.first, log_.front), (std::min)(r.last, log_.next_link.last)};
            if (more && !r.empty() && !ec)
                cursor_.read(source_, r, pass, ec);
        }
        auto range = wanted.begin();
        if (more && !ec && !wanted.empty())
            recovery_->for_each_rewritten(
                {wanted.front().first, wanted.back().last},
                [&](position p, std::span<std::byte const> bytes) {
                    while (range != wanted.end() && range->last < p)
                        ++range;
                    if (more && p >= log_.front && range != wanted.end() && range->contains(p))
                        pass(p, bytes);
                },
                [](position_range) {}, ec);
        if (source_.shortage()) // Salvage has taken those records for lost.
            ec = source_.shortage();
    }

    /// The position of a record that read() passed to its visitor.
    static position position_of(repair_item const& item)
    {
        return detail::log_keys::at_or_behind(item.key);
    }

    /// Stores a record from another copy. Returns false, and stores nothing, if the log has that
    /// position, or if a trim, a truncation or an earlier opening gave it up permanently.
    /// @par Errors  no_space, or the system's: up to 1 MiB of the records before it are not kept either, so begin the repair again.
    bool keep(repair_item const& item, error_code& ec)
    {
        ec = {};
        auto const p = detail::log_keys::at_or_behind(item.key);
        if (!is_wanted(p))
            return false;
        found_.add(p, item.bytes, ec);
        return !ec;
    }

    /** Writes the fetched records into the log, in its gaps and after its end.
     *
     *  A crash leaves either the old log with all fetched records kept aside, or the repaired log.
     *  Damaged segments stay aside, as after any opening with losses. Ends this object; the log can
     *  be opened then.
     *
     *  @returns     the recovery report; `lost` lists the records that no copy had
     *  @par Errors  those of opening. The log is then unchanged.
     */
    recovery_report finish(error_code& ec)
    {
        found_.flush(ec);
        lock_ = {};
        if (ec)
            return log_.report;
        // The other copy may have a higher limit. Readers take a record above its segment's limit for damage.
        options_.record_bytes_max =
            (std::max)(options_.record_bytes_max, found_.record_bytes_max());
        detail::log_files<Files> disk(options_.directory, options_.packing);
        disk.fill_from(found_);
        auto const log = disk.open(files_, options_, {{salt_, ~salt_}, salt_ + 1}, 0, ec);
        if (!ec && log.lacks != 0)
            ec = errc::no_space;
        if (ec)
            return log.report;
        // Leftover records are harmless, because they do not apply to the repaired log.
        error_code ignored;
        found_.remove(ignored);
        disk.close_unused(files_, log.chain.back(), log.front);
        return log.report;
    }

private:
    bool is_wanted(position p) const
    {
        if (p <= log_.next_link.last)
            return false;
        auto const& lost = log_.report.lost;
        auto const range = std::partition_point(
            lost.begin(), lost.end(), [p](position_range const& r) { return r.last < p; });
        // The report does not list the records that an earlier repair has fetched.
        return p > log_.last || (range != lost.end() && range->contains(p)) ||
               found_.missing_from({p, p}).empty();
    }

    Files files_;
    wal_options options_;
    std::uint64_t salt_;
    detail::log_lock<Files> lock_;
    detail::found_log<Files> found_;
    detail::directory_source<Files> source_;
    std::optional<detail::log_recovery<detail::directory_source<Files>>> recovery_;
    detail::recovered_log log_;
    detail::log_cursor cursor_;
    position asked_ = ~position{};
};

} // namespace perdure

#endif
