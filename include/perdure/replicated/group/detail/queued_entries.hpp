// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_QUEUED_ENTRIES_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_QUEUED_ENTRIES_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/message.hpp>

#include <algorithm>
#include <cstdint>

namespace perdure::detail {

/** The log entries that wait in the send queue of one connection.
 *
 *  A replica resends entries that get no response in time. On a slow link the copies would delay
 *  newer messages, which would then be resent too, and the group would never recover. A connection
 *  loses nothing while it lasts, so a copy is useless while the original still waits.
 *
 *  Dropping a message is always safe, because the replica repeats it.
 */
class queued_entries {
public:
    /// Whether the message's first entry still waits in a message with the same effect.
    /// @param written  see channel_progress
    bool repeats(message const& m, std::uint64_t written)
    {
        while (!queued_.empty() && queued_.front().end <= written)
            queued_.pop_front();
        auto const next = range_of(m, 0);
        // New entries need no search.
        if (queued_.empty() || next.first > highest(m.kind))
            return false;
        for (auto const& r : queued_) {
            bool const is_leaders = r.kind == message_kind::accept || r.kind == message_kind::sync;
            if ((r.kind == next.kind || (next.kind == message_kind::learned && is_leaders)) &&
                r.attempt == next.attempt && r.disk == next.disk && r.boot == next.boot &&
                r.first <= next.first && next.first <= r.last)
                return true;
        }
        return false;
    }

    /// @param queued  see channel_progress
    void add(message const& m, std::uint64_t queued)
    {
        queued_.push_back(range_of(m, queued));
        highest(m.kind) = (std::max)(highest(m.kind), queued_.back().last);
    }

private:
    /// Indexes of the log, or the numbers of one process's commands.
    struct range {
        message_kind kind;
        ballot attempt;
        std::uint64_t disk;
        std::uint32_t boot;
        std::uint64_t first;
        std::uint64_t last;
        std::uint64_t end;
    };

    /// Precondition: the message has entries.
    static range range_of(message const& m, std::uint64_t end)
    {
        auto const from = m.kind == message_kind::submit ? m.entries.front().from
                                                         : command_source{.number = m.first};
        return {m.kind,    m.attempt,   from.disk,
                from.boot, from.number, from.number + entry_count(m) - 1,
                end};
    }
    std::uint64_t& highest(message_kind k)
    {
        return k == message_kind::submit ? highest_number_ : highest_index_;
    }

    fifo<range> queued_;
    std::uint64_t highest_index_ = 0;
    std::uint64_t highest_number_ = 0;
};

} // namespace perdure::detail

#endif
