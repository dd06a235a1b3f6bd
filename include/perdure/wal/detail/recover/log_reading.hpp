// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOG_READING_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOG_READING_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/recover/recovery.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Copies of records, in the order of their positions.
struct record_copies {
    struct extent {
        position at;
        std::size_t size;
    };
    fifo<extent> extents;
    std::vector<std::byte> bytes;
    position last = 0; ///< The other positions up to this one are gaps.
};

/* One recovery of a log's directory. It changes no file, and lasts for several file jobs, one at
 * a time.
 *
 * Salvage takes unreadable bytes for lost. A shortage is no such loss, and is an error here.
 */
template <class Files>
class log_reading {
public:
    /// `source` has listed its segments.
    log_reading(directory_source<Files> source, recovery_options const& options)
        : source_(std::move(source)), recovery_(source_, options), log_(recovery_.run())
    {
        if (source_.shortage())
            log_.error = source_.shortage();
        // In salvage mode, unreadable data counts as lost, and is not the cause of an error.
        bool const is_cause = source_.shortage() || options.mode != recovery_mode::salvage;
        if (log_.error && is_cause && !source_.failed_in().empty())
            log_.report.detail = source_.failed_in() + ": " + log_.error.message();
    }
    log_reading(log_reading const&) = delete;
    log_reading& operator=(log_reading const&) = delete;

    recovered_log& log() noexcept { return log_; }
    directory_source<Files>& source() noexcept { return source_; }

    /// The newest file, if it is a segment that was made in advance, and no footer names it yet.
    std::optional<std::uint64_t> unused_segment()
    {
        if (log_.report.outcome == recovery_outcome::damaged || !recovery_.has_head())
            return std::nullopt;
        auto const& newest = recovery_.items().back();
        auto const& footer = recovery_.head_scan_.footer;
        bool const is_unused = &newest != &recovery_.head() && newest.damage == wal_damage::none &&
                               !(footer && footer->next_sequence == newest.file.sequence) &&
                               recovery_.survey_.is_blank(newest);
        return is_unused ? std::optional(newest.file.sequence) : std::nullopt;
    }

    /// As log_recovery's, for write_opening().
    template <class Record, class Gap>
    void for_each_rewritten(Record&& record, Gap&& gap, error_code& ec)
    {
        recovery_.for_each_rewritten(record, gap, ec);
        if (source_.shortage())
            ec = source_.shortage();
    }

    /// The records from `from` on that only a new segment would make readable, because they follow
    /// damage. One call returns those of one old segment.
    record_copies salvaged(Files& fs, position from, error_code& ec)
    {
        source_.use(fs);
        record_copies out;
        out.last = segment_end(recovery_.path_, from, log_.last);
        recovery_.for_each_rewritten(
            {from, out.last},
            [&](position at, std::span<std::byte const> record) {
                out.extents.push_back({at, record.size()});
                out.bytes.insert(out.bytes.end(), record.begin(), record.end());
            },
            [](position_range) {}, ec);
        if (source_.shortage())
            ec = source_.shortage();
        return out;
    }

private:
    directory_source<Files> source_;
    log_recovery<directory_source<Files>> recovery_;
    recovered_log log_;
};

} // namespace perdure::detail

#endif
