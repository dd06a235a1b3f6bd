// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_SPARE_DELAY_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_SPARE_DELAY_HPP

#include <perdure/time.hpp>

#include <chrono>
#include <cstddef>
#include <utility>

namespace perdure::detail {

/* Limits how long a leader holds entries back from its spare followers, which its last commit did
 * not need. They then get several rounds in one message, and sync once for all of them.
 *
 * New entries go to all followers if, at the present pace, the next ones would come after the limit.
 * So a quiet group holds nothing back. In a busy one the followers race at regular intervals, and
 * the fastest form the next quorum. If one of those stalls, the entries leave at the limit.
 *
 * Source: the "thrifty" mode in Moraru, Andersen, Kaminsky, "There is more consensus in egalitarian
 * parliaments", 2013. There the others learn only committed entries.
 */
class spare_delay {
public:
    /// The limit is 0 unless the driver sets one, as that of commit_delay.
    void set_limit(std::chrono::nanoseconds limit)
    {
        limit_ = limit;
        hurry();
    }
    /// A follower may be waiting, so the next step sends all entries.
    void hurry() { holds_until_ = (time_point::min)(); }

    /// Call it in each step of a leader, with the bytes of the step's new entries. Entries are not
    /// held once they fill a message. @returns whether this step may hold entries back.
    bool may_hold(std::size_t new_bytes, std::size_t message_bytes, time_point now)
    {
        held_bytes_ += new_bytes;
        auto const next = new_bytes == 0 ? now : now + (now - std::exchange(last_entries_, now));
        if (next < holds_until_ && held_bytes_ < message_bytes)
            return true;
        if (held_bytes_ != 0)
            holds_until_ = now + limit_;
        held_bytes_ = 0;
        return false;
    }
    /// When the leader must step again, if it holds entries back.
    time_point deadline() const { return holds_until_; }

private:
    std::chrono::nanoseconds limit_{0};
    time_point holds_until_ = (time_point::min)();
    time_point last_entries_{};
    std::size_t held_bytes_ = 0;
};

} // namespace perdure::detail

#endif
