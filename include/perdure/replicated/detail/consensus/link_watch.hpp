// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_WATCH_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_WATCH_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/link_measurement.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/// A follower's link to its leader, beside its links to the other voters.
enum class leader_link : std::uint8_t {
    unknown, ///< This member leads, or its leader does not respond.
    good,
    slow_like_others,
    slow_alone, ///< The links to a quorum without the leader look good, but they may be idle.
};

/* Decides whether a follower rejects its leader: that leader's link has been slow for a while, and a
 * link_measurement shows that the follower's own links are clearly faster. The group elects another
 * leader once a quorum rejects it, and the same measurement decides who campaigns first.
 *
 * A very thin leader times out, and no measurement chooses its successor, which may be slow too, or
 * the same member. So only a rejection restarts the patience.
 *
 * Safety never depends on the verdict, because any member may campaign at any time.
 */
class link_watch {
public:
    using duration = std::chrono::nanoseconds;

    /// A leader's link may be slow for this long. A short burst then causes no election, and a call
    /// with the default patience outlasts a bad leader.
    static constexpr duration patience = std::chrono::seconds(4);

    /// A quorum's rejection of a leader that still runs.
    struct rejection {
        ballot leader{};
        time_point at{};
        /// This member's link_measurement::result(), if it was among those that rejected.
        std::optional<duration> measured{};
    };

    bool rejects(ballot leader) const
    {
        return leader == leader_ && slow_for_ >= patience_ && measurement_.result();
    }
    rejection const& last_rejection() const { return rejection_; }
    /// Whether a quorum has rejected this member, and none since. It then campaigns last, because a
    /// link that is thin only for sending looks good while its member follows.
    bool was_rejected(member_id id) const { return rejection_.leader.member == id; }
    /// Whether a quorum has rejected the present leader.
    bool is_leader_rejected() const { return leader_ && rejection_.leader == leader_; }
    /// Whether this member led before the present leader, and has a slower link than that one's quorum.
    bool has_fallen_behind(member_id self, time_point now) const
    {
        return previous_leader_ == self && is_slow() &&
               now >= slow_quorum_at_ + std::chrono::seconds(1);
    }
    ballot leader() const { return leader_; }
    leader_link link() const { return link_; }

    link_measurement& measurement() noexcept { return measurement_; }
    /// Whether the next heartbeats should be a round of the measurement. The first one begins in
    /// time for a second attempt. Filler itself may make the other links look slow.
    bool wants_round(time_point now) const
    {
        return measurement_.is_running()
                   ? is_slow()
                   : link_ == leader_link::slow_alone && measurement_.is_due(now) &&
                         slow_for_ >= patience_ - 3 * link_measurement::length / 2;
    }

    /// The leader reports that its quorum responds late.
    void on_slow_quorum(time_point now) { slow_quorum_at_ = now; }
    /// A quorum rejects this leader, which still runs.
    void on_rejected(ballot leader, time_point now)
    {
        if (rejection_.leader != leader)
            rejection_ = {leader, now, rejects(leader) ? measurement_.result() : std::nullopt};
    }

    /// Call it once in each heartbeat interval.
    /// @param elapsed  since the last call, without pauses
    void tick(ballot leader, leader_link link, duration elapsed, time_point now)
    {
        if (leader != leader_)
            on_new_leader(leader, now);
        link_ = link;
        measurement_.end_round(now);
        if (link == leader_link::unknown)
            return;
        // The limit leaves room for one quick response, so that the verdict does not flicker.
        slow_for_ = std::clamp(slow_for_ + (is_slow() ? 1 : -4) * elapsed, duration(0),
                               patience_ + patience / 4);
        if (slow_for_ == duration(0))
            measurement_ = {};
        good_for_ = is_slow() ? duration(0) : (std::min)(good_for_ + elapsed, patience);
        if (good_for_ >= patience / 2)
            patience_ = patience;
    }

private:
    bool is_slow() const { return link_ >= leader_link::slow_like_others; }

    void on_new_leader(ballot leader, time_point now)
    {
        // Work that filler does not imitate, such as clients' queries, may follow every leader.
        if (is_leader_rejected()) {
            patience_ = (std::min)(2 * patience_, 128 * patience);
            slow_for_ = {};
        }
        if (leader.member != leader_.member)
            previous_leader_ = leader_.member;
        if (leader.member != leader_.member || is_leader_rejected())
            measurement_ = {};
        leader_ = leader;
        good_for_ = {};
        slow_quorum_at_ = now; // Its load is still to come.
    }

    ballot leader_{};
    member_id previous_leader_ = 0;
    leader_link link_ = leader_link::unknown;
    duration slow_for_{0}, good_for_{0};
    duration patience_ = patience; ///< It doubles with each rejection, until a leader is good.
    time_point slow_quorum_at_{};
    link_measurement measurement_;
    rejection rejection_;
};

} // namespace perdure::detail

#endif
