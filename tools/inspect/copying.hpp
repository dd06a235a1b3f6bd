// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_COPYING_HPP
#define PERDURE_TOOLS_INSPECT_COPYING_HPP

#include "arguments.hpp"
#include "log_writer.hpp"
#include "places.hpp"
#include <perdure/wal/detail/read/place_match.hpp>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

namespace inspect {

// -- logs ------------------------------------------------------------------------------------------

/// What of a log is wanted in a copy.
struct copy_range {
    position last = perdure::wal_format::position_limit;
    /// Of the copy.
    std::optional<perdure::wal_format::checksum_kind> checksum;
    std::uint64_t segment_bytes = 64u << 20;
    /// A lost position ends the copy.
    bool ends_with_gap = false;
};

struct copied_log {
    perdure::detail::recovered_log source;
    std::vector<perdure::position_range> gaps; ///< Of the source, unless that is a shared log.
    std::uint64_t records = 0;
    perdure::position_range positions;
    std::optional<log_extent> entries; ///< In the copy, if it is a group member's log.
    std::uint64_t last_written_ms = 0;
    error_code error;
};

/** The last record that was written by a time: up to there a copy goes.
 *
 *  @throws bad_usage if that is not known: without a clock of the log's own (wal_options::unix_time_ms) records have no times
 */
inline position last_written_by(asked_time const& to, log_directory& source,
                                perdure::recovery_mode mode, error_code& ec)
{
    std::optional<std::uint64_t> limit;
    position last = 0, unknown = 0;
    std::uint64_t last_ms = 0;
    std::uint64_t later = 0; // When the next one was written.
    ec =
        read_log(
            source, mode,
            [&](position p, std::span<std::byte const>, std::uint64_t ms) {
                if (later != 0)
                    return;
                if (ms == 0) {
                    unknown = unknown == 0 ? p : unknown;
                    return;
                }
                if (!limit) // The clock may be another one than people have; then only a number says something.
                    limit = ms < oldest_unix_ms ? to.number.value_or(0) : to.unix_ms;
                if (ms > *limit) {
                    later = ms;
                    return;
                }
                last = p;
                last_ms = ms;
                unknown = 0;
            },
            [](perdure::position_range) {})
            .error;
    if (ec)
        return 0;
    if (unknown != 0)
        throw bad_usage{"record " + std::to_string(unknown) + (limit ? "" : " and all others") +
                        " of " + source.path() +
                        " have no time, so --time cannot say where to end; --position N can, and "
                        "dump shows the records"};
    if (later == 0 && last == 0)
        throw bad_usage{"there is no record in " + source.path() + " whose time could be compared"};
    if (last == 0)
        throw bad_usage{"no record of " + source.path() + " is as old as --time, which is " +
                        time_text(to.unix_ms) + "; the first one is of " + time_text(later)};
    if (later == 0 && last_ms < limit)
        std::cerr << "perdure-inspect: the log ends before --time, at " << time_text(last_ms) << '\n';
    return last;
}

/// Removes the segments from a copy, and nothing else: snapshots may lie beside them.
inline void remove_log(std::string const& directory, error_code& ec)
{
    files fs;
    for (auto const& entry : fs.list(directory, ec))
        if (!ec && perdure::wal_format::segment_sequence(entry.name))
            fs.remove(directory + '/' + entry.name, ec);
}

/** Writes a log anew into a directory, positions kept; a log that is there is replaced. The source may be in use:
 *  what is appended meanwhile is not copied, and if a trim takes a file away, the copy begins again.
 */
inline copied_log copy_log(places const& from, std::string const& to, copy_range const& range,
                           perdure::recovery_mode mode)
{
    using namespace perdure;
    for (int attempt = 1;; ++attempt) {
        copied_log c;
        remove_log(to, c.error);
        if (c.error)
            return c;
        auto source = from.open_log();
        // Judged first, so that the copy has the log's identity and begins where the log does.
        c.source = judge_log(source, mode, &c.gaps);
        c.error = c.source.error;
        if (!c.error) {
            log_writer::options o;
            o.segment_bytes = range.segment_bytes;
            o.record_bytes_max = std::max(c.source.record_bytes_max, 1u);
            o.checksum = range.checksum.value_or(c.source.chain.empty()
                                                     ? wal_format::checksum_kind::crc32c
                                                     : c.source.chain.back().header.checksum);
            log_writer out(to, c.source.log, c.source.front, o, c.error);
            position const first = c.source.front;
            position last = first - 1;
            bool ended = false;
            auto const again = read_log(
                source, mode,
                [&](position p, std::span<std::byte const> bytes, std::uint64_t ms) {
                    ended = ended || p > range.last;
                    if (ended || c.error)
                        return;
                    out.record(p, bytes, ms, c.error);
                    last = p;
                    c.last_written_ms = std::max(c.last_written_ms, ms);
                },
                [](position_range) {});
            if (!c.error)
                c.error = again.error;
            // Without its last gap, the copy would hide a loss, and give those positions out again.
            auto const end = std::max(last, std::min(range.last, again.report.recovered.last));
            if (!c.error && end > last)
                out.gap({last + 1, end}, c.error);
            else if (!c.error && range.ends_with_gap)
                out.gap({last + 1, last + 1}, c.error);
            if (!c.error)
                out.finish(c.error);
            c.records = out.records();
            c.positions = {first, end};
            if (log_directory copy(to); !c.error)
                c.entries = entries_of(from, c.source.log, copy, mode);
        }
        if (!is_gone(c.error) || attempt == attempts_max)
            return c;
    }
}

/** Gives the copy of a log the places of its consumers, or a retention would delete their records.
 *
 *  The copy has other segments, so only the positions stay. A place in doubt goes to the beginning.
 */
inline void copy_consumers(std::string const& from, std::string const& to, copied_log const& c,
                           error_code& ec)
{
    namespace detail = perdure::detail;
    files fs;
    std::filesystem::remove_all(detail::consumers_path(to)); // Of a copy that has crashed.
    for (auto const& consumer : detail::read_consumers(fs, from, {}, ec)) {
        position last = c.positions.first - 1;
        if (!consumer.error && !c.source.readable.empty()) {
            auto const match = detail::match_place(consumer.place, c.source.readable);
            if (match.error != perdure::errc::wrong_log)
                last = match.error ? match.common : consumer.place.last;
        }
        if (!ec)
            detail::create_consumer(fs, to, consumer.name,
                                    {std::min(last, c.positions.last), c.source.log}, ec);
    }
}

} // namespace inspect

#endif
