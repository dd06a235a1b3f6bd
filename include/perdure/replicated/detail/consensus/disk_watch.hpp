// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_DISK_WATCH_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_DISK_WATCH_HPP

#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace perdure::detail {

/* Decides whether this member is stalled: its disk stores nothing, while the disks of a quorum of
 * other voters do. A full disk needs no rule, because its writes do not end either.
 *
 * It times one write at a time, and heartbeat responses carry the result. Only the comparison with
 * the others counts, so a group whose disks are all slow has no stalled member. Safety never depends
 * on the verdict, because a stalled member only does less.
 */
class disk_watch {
public:
    /// It stays true until the timed write ends.
    bool is_stalled() const { return is_stalled_; }
    /// The time that the last timed write took, or that the present one has taken if that is more.
    std::chrono::nanoseconds delay() const { return delay_; }
    /// Whether a write is in flight. Only further steps can notice that it hangs.
    bool is_timing() const { return timed_ != 0; }

    /// A state that takes no entries, such as a database that hangs, counts as a write in flight.
    void set_blocked(bool yes) { is_blocked_ = yes; }

    /// Call it at the beginning of each step.
    void update(member_view const& me, outbox const& out, time_point now)
    {
        if (timed_ == 0)
            return;
        auto const waited = now - began_;
        if (out.is_stored(timed_) && !is_blocked_)
            *this = {};
        else if (waited > patience * me.options.election_timeout && !is_stalled_)
            is_stalled_ = others_store_within(waited / patience, me, now);
        delay_ = (std::max)(delay_, waited);
    }

    /// Call it at the end of each step.
    void time_next_write(outbox const& out, time_point now)
    {
        if (timed_ != 0 || (out.is_stored(out.last_change()) && !is_blocked_))
            return;
        timed_ = out.last_change();
        began_ = now;
    }

private:
    // A write may take so many election timeouts, and so many times as long as those of the others.
    static constexpr int patience = 4;

    static bool others_store_within(std::chrono::nanoseconds limit, member_view const& me,
                                    time_point now)
    {
        return me.has_group() && is_quorum(me.applied.members, [&](member_id id) {
                   auto const* const r = me.heartbeats.find(id);
                   return r && pulse::counts(*r, me.applied.members) && me.is_active(*r, now) &&
                          r->disk_delay <= limit;
               });
    }

    std::uint64_t timed_ = 0; // the change that is being written; 0: none
    time_point began_{};
    std::chrono::nanoseconds delay_{0};
    bool is_stalled_ = false;
    bool is_blocked_ = false;
};

} // namespace perdure::detail

#endif
