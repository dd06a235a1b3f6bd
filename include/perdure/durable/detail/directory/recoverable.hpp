// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DIRECTORY_RECOVERABLE_HPP
#define PERDURE_DURABLE_DETAIL_DIRECTORY_RECOVERABLE_HPP

#include <perdure/wal/position.hpp>

#include <algorithm>
#include <optional>
#include <span>

/* The one rule for the records that a state keeps: every kept snapshot and the log together reach
 * the last acknowledged command. A snapshot's position is that of the first record that it lacks.
 */
namespace perdure::detail {

/// The records of a log: from `first` to just before `next`.
struct log_extent {
    position first = 1;
    position next = 1;
};

/// Whether a snapshot and the log together have all records. The initial state has position 1.
constexpr bool reaches_end(position snapshot, log_extent log) noexcept
{
    return log.first <= snapshot && snapshot <= log.next;
}

/** The first record that the log must keep after a snapshot. Returns nothing if the new snapshot and
 *  the log do not reach the end, which only a bug can cause.
 *
 *  The log also reaches back to the `previous` snapshot, even if the store has dropped that one. So
 *  the first snapshot of a state is never its only copy.
 *
 *  @param kept  the positions of all snapshots that the store keeps, if it tells them
 */
inline std::optional<position> first_needed(position newest, position previous,
                                            std::span<position const> kept, log_extent log)
{
    if (newest < previous || !reaches_end(newest, log))
        return std::nullopt;
    for (auto const at : kept)
        previous = (std::min)(previous, at);
    return (std::max)(previous, log.first);
}

} // namespace perdure::detail

#endif
