// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_SEND_DELAY_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_SEND_DELAY_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

namespace perdure::detail {

struct delay_limits {
    std::chrono::nanoseconds commit = std::chrono::milliseconds(1);
    std::chrono::nanoseconds spare_entries{0}; ///< At most 1/16 of the election timeout counts.
};
/// For a driver that may step only when it has an input.
inline constexpr delay_limits no_delays{.commit = std::chrono::nanoseconds(0)};

/// The messages that a leader's step may leave to a later one.
struct deferrals {
    bool commit = false, spare_entries = false;
};

/* Limits how long a leader delays two kinds of messages.
 *
 * The commit index waits for the next entries, which would carry it to the followers.
 *
 * Entries wait for spare followers, which the last commit did not need. They then get several rounds
 * in one message, and sync once for all of them. New entries go to all followers if, at the present
 * pace, the next ones would come after the limit. So a quiet group holds nothing back. In a busy one
 * the followers race at regular intervals, and the fastest form the next quorum. If one of those
 * stalls, the entries leave at the limit.
 *
 * Source: the "thrifty" mode in Moraru, Andersen, Kaminsky, "There is more consensus in egalitarian
 * parliaments", 2013. There the others learn only committed entries.
 */
class send_delay {
public:
    send_delay(delay_limits limits, std::chrono::nanoseconds election_timeout)
        : limits_{limits.commit, (std::min)(limits.spare_entries, election_timeout / 16)}
    {
    }

    /// A follower may be waiting, so the next step defers nothing.
    void hurry() { commit_due_ = entries_due_ = (time_point::min)(); }

    /// Call it in each step of a leader, with the bytes of the step's new entries. Entries are not
    /// held once they fill a message.
    deferrals allowed(std::size_t new_bytes, std::size_t message_bytes, time_point now)
    {
        held_bytes_ += new_bytes;
        auto const next = new_bytes == 0 ? now : now + (now - std::exchange(last_entries_, now));
        bool const may_hold = next < entries_due_ && held_bytes_ < message_bytes;
        if (!may_hold && std::exchange(held_bytes_, 0) != 0)
            entries_due_ = now + limits_.spare_entries;
        return {limits_.commit.count() != 0 && now < commit_due_, may_hold};
    }
    /// Call it afterwards. @param is_owed  a follower still lacks the commit index.
    void note_owed_commit(bool is_owed, time_point now)
    {
        commit_due_ = is_owed ? (std::min)(commit_due_, now + limits_.commit) : (time_point::max)();
    }
    /// When the leader must step again.
    time_point deadline(bool holds_entries) const
    {
        return holds_entries ? (std::min)(commit_due_, entries_due_) : commit_due_;
    }

private:
    delay_limits limits_;
    time_point commit_due_ = (time_point::max)();
    time_point entries_due_ = (time_point::min)();
    time_point last_entries_{};
    std::size_t held_bytes_ = 0;
};

} // namespace perdure::detail

#endif
