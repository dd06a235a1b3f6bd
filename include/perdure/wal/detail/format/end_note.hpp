// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_END_NOTE_HPP
#define PERDURE_WAL_DETAIL_FORMAT_END_NOTE_HPP

#include <perdure/wal/position.hpp>

#include <cstdint>

namespace perdure::detail {

/* How far a log has come, as its lock file says. The segments cannot prove the loss of their own end.
 *
 * A note is written after its facts are durable, so a stale or missing one only proves less. It says
 * nothing about a log with a newer segment, because that segment may have cut the records off.
 */
struct end_note {
    std::uint64_t sequence =
        0; ///< The segment in use, whose link was durable. 0: there is no note.
    position durable = 0;
    /// The note was copied from a busy log, so it may be newer than the copy of its segment.
    bool is_copied = false;

    /// The position that a log must reach if `head` is its newest segment.
    position durable_with(std::uint64_t head) const noexcept
    {
        return head <= sequence ? durable : 0;
    }
    friend bool operator==(end_note const&, end_note const&) = default;
};

} // namespace perdure::detail

#endif
