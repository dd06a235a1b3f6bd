// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_ELECTION_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_ELECTION_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace perdure::detail {

struct replica_state;

/** The election timer: decides when a member may campaign.
 *
 *  A member does not campaign while any member knows of a leader that is in contact with a quorum.
 *  It need not hear the leader itself. Heartbeat responses pass on the highest known leader, and
 *  the time of its last contact with a quorum.
 *
 *  If a leader is cut off from the quorum in either direction, all members forget it an election
 *  timeout later. A leader that only some members can reach stays. If a quorum reports that it
 *  cannot connect to the leader, the election starts without that wait.
 *
 *  @par Source         The idea that being connected to a quorum decides, and not being heard, is
 *                      that of Ng, Haridi and Carbone, "Omni-Paxos: Breaking the barriers of
 *                      partial connectivity", EuroSys 2023.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class election {
public:
    /// `random` seeds the jitter, which decides which candidate waits longer.
    election(std::chrono::nanoseconds timeout, std::uint64_t random)
        : timeout_(timeout), first_timeout_(timeout), random_(random | 1)
    {
        draw_jitter();
    }

    /// Resets the timer: the leader with this ballot was in contact with a quorum at `when`, or
    /// began to campaign.
    void seen(ballot leader, time_point when)
    {
        if (leader < leader_ || (leader == leader_ && when <= quorum_contact_))
            return;
        if (leader != leader_) {
            draw_jitter();
            not_missed();
        }
        leader_ = leader;
        quorum_contact_ = when;
    }

    /** Reports that the leader has lost its quorum, because too many members cannot reach it.
     *
     *  @param turn  How many others campaign first. Each gets an eighth of the timeout, so that
     *               they do not compete.
     */
    void missed(time_point now, std::size_t turn)
    {
        if (unreachable_since_ <= quorum_contact_)
            unreachable_since_ = now;
        turn_ = turn;
    }

    /// Withdraws missed(): the leader may be in contact with a quorum after all.
    void not_missed() { unreachable_since_ = (time_point::min)(); }

    /// The ballot of the last leader that is known; the default if there was none.
    ballot leader() const { return leader_; }
    /// The time of that leader's last certain contact with a quorum.
    time_point last_seen() const { return quorum_contact_; }
    /// Whether there is a leader, as far as any member knows.
    bool led(time_point now) const
    {
        return leader_ && unreachable_since_ <= quorum_contact_ && now < quorum_contact_ + timeout_;
    }
    /// The election deadline: the time from which this member may campaign.
    time_point due() const
    {
        auto const timeout = leader_ ? timeout_ : first_timeout_;
        auto const timed_out = quorum_contact_ + timeout + jitter(timeout);
        if (unreachable_since_ <= quorum_contact_)
            return timed_out;
        return (std::min)(timed_out, unreachable_since_ + wait_for_turn());
    }
    /// The time that the last call of missed() has left to the others.
    std::chrono::nanoseconds wait_for_turn() const
    {
        return timeout_ / 8 * static_cast<std::int64_t>(turn_);
    }

    /// Grants a read lease. Until `until`, only the leader with ballot `to` may get a promise, so
    /// that it can answer reads alone. A default ballot means that the holder is no longer known.
    /// A late request of an earlier leader has no effect.
    void lease(ballot to, time_point until)
    {
        if (to && to < leased_to_)
            return;
        leased_to_ = to;
        leased_until_ = until;
    }
    /// The lease's expiry: the time from which a promise to `who` breaks no lease. `agreed` is the
    /// ballot whose leader transferred leadership to that member, or the default.
    time_point free_at(member_id who, ballot agreed) const
    {
        return who == leased_to_.member || (agreed && agreed == leased_to_) ? (time_point::min)()
                                                                            : leased_until_;
    }

private:
    friend detail::replica_state;

    void draw_jitter()
    {
        random_ ^= random_ << 13; // xorshift
        random_ ^= random_ >> 7;
        random_ ^= random_ << 17;
    }
    // A share of the present timeout, which changes under overload.
    std::chrono::nanoseconds jitter(std::chrono::nanoseconds timeout) const
    {
        return timeout / 2 / 1024 * static_cast<std::int64_t>(random_ >> 54);
    }

    std::chrono::nanoseconds timeout_;
    std::chrono::nanoseconds first_timeout_; ///< While no leader or candidate is known.
    std::uint64_t random_;
    ballot leader_{};
    time_point quorum_contact_ = (time_point::min)();
    time_point unreachable_since_ = (time_point::min)();
    std::size_t turn_ = 0;
    ballot leased_to_{};
    time_point leased_until_ = (time_point::min)();
};

} // namespace perdure::detail

#endif
