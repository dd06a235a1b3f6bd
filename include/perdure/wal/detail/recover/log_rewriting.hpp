// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_LOG_REWRITING_HPP
#define PERDURE_WAL_DETAIL_RECOVER_LOG_REWRITING_HPP

#include <perdure/wal/detail/format/segment_survey.hpp>
#include <perdure/wal/detail/recover/recovered_log.hpp>
#include <perdure/wal/detail/recover/wreck.hpp>
#include <perdure/wal/packing.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

// The records and gaps that a recovery writes into its new segment.
namespace perdure::detail {

/// Calls `record(position, bytes)` and `gap(position_range)` without a hole between them. Records
/// from another copy fill the gaps.
template <class Record, class Gap>
struct gap_filler {
    Record& record;
    Gap& gap;
    found_records* found; ///< May be null.
    position next;
    error_code ec{}; ///< Of reading `found`.

    void add(position p, std::span<std::byte const> bytes)
    {
        if (p < next)
            return;
        skip_to(p);
        record(p, bytes);
        next = p + 1;
    }

    void skip_to(position p)
    {
        if (found && next < p && !ec)
            found->read(
                {next, p - 1},
                [&](position at, std::span<std::byte const> bytes) {
                    if (at > next)
                        gap(position_range{next, at - 1});
                    record(at, bytes);
                    next = at + 1;
                },
                ec);
        if (next < p)
            gap(position_range{next, p - 1});
        next = p;
    }
};

/// Records from another copy are not lost, and may continue after the log's end.
inline void count_found(found_records const& found, recovered_log& log)
{
    std::vector<position_range> missing;
    auto const look = [&](position_range r) {
        auto const still = found.missing_from(r);
        missing.insert(missing.end(), still.begin(), still.end());
    };
    for (auto const& r : log.report.lost)
        look(r);
    if (auto const last = found.last(); last > log.last) {
        look({log.last + 1, last});
        log.report.recovered.last = log.last = last;
    }
    log.report.lost = std::move(missing);
}

/// Adds a range to sorted ones, and joins those that touch it.
inline void add_range(std::vector<position_range>& all, position_range more)
{
    auto at = all.begin();
    while (at != all.end() && at->last + 1 < more.first)
        ++at;
    for (; at != all.end() && at->first <= more.last + 1; at = all.erase(at))
        more = {(std::min)(at->first, more.first), (std::max)(at->last, more.last)};
    all.insert(at, more);
}

} // namespace perdure::detail

#endif
