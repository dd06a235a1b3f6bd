// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_WATCH_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LINK_WATCH_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/// A follower's link to its leader, beside its links to the other voters.
enum class leader_link : std::uint8_t {
    unknown, ///< This member leads, or has no measurement.
    good,
    slow_like_others,
    slow_alone, ///< The links to a quorum without the leader are good.
    draining, ///< The same, but it only carries the rest of a burst, which a new leader would repeat.
};

/* Decides whether a follower rejects its leader, because only the leader's link is slow. The group
 * elects another leader once a quorum rejects it.
 *
 * Only a try shows whether that helps. If all links are equally thin, the leader's is the only full
 * one, and the others look good. So the group tries at most two other leaders, and then keeps the last.
 * It gets those tries back when a leader commits about as much without delay as the slow ones did,
 * or after a long time without a slow link.
 *
 * Safety never depends on the verdict, because any member may campaign at any time.
 */
class link_watch {
public:
    using duration = std::chrono::nanoseconds;

    /// A leader's link may be slow for this long. A short burst then causes no election, and a call
    /// with the default patience outlasts a bad leader.
    static constexpr duration patience = std::chrono::seconds(6);

    bool rejects(ballot leader) const
    {
        // If more than a minority has been slow in turn, no majority has good links.
        return leader == leader_ && slow_for_ >= patience && tries_ < tries_max &&
               2 * (tries_in_a_row_ + 1) < voters_;
    }
    /// Whether a quorum has rejected this member, and none since. It then campaigns last, because a
    /// link that is thin only for sending looks good while its member follows.
    bool was_rejected(member_id id) const
    {
        return replaced_ == id || (is_leader_rejected() && leader_.member == id);
    }
    /// Whether a quorum has rejected the present leader.
    bool is_leader_rejected() const { return leader_ && rejected_ == leader_; }
    /// Whether this member led before the present leader, and has a slower link than that one's quorum.
    bool has_fallen_behind(member_id self, time_point now) const
    {
        return previous_leader_ == self && is_slow(link_) &&
               now >= slow_quorum_at_ + std::chrono::seconds(1);
    }
    ballot leader() const { return leader_; }
    leader_link link() const { return link_; }

    /// The leader reports that its quorum responds late.
    void on_slow_quorum(time_point now) { slow_quorum_at_ = now; }
    void on_committed(std::uint64_t bytes) { window_.bytes += bytes; }
    /// A quorum rejects this leader, which still runs. @returns whether that is news.
    bool on_rejected(ballot leader) { return std::exchange(rejected_, leader) != leader; }
    void set_voters(std::size_t count) { voters_ = count; }

    /// Call it once in each heartbeat interval.
    /// @param elapsed  since the last call, without pauses
    void tick(ballot leader, leader_link link, duration elapsed, time_point now)
    {
        if (leader != leader_) {
            on_new_leader(leader);
            slow_quorum_at_ = now; // Its load is still to come.
        }
        link_ = link;
        if (link == leader_link::unknown) {
            window_ = {};
            return;
        }
        // The limit leaves room for one quick response, so that the verdict does not flicker.
        if (link != leader_link::draining)
            slow_for_ = std::clamp(slow_for_ + (link == leader_link::slow_alone ? 1 : -4) * elapsed,
                                   duration(0), patience + patience / 4);
        window_.length += elapsed;
        if (is_slow(link)) {
            window_.slow += elapsed;
            slow_at_ = now;
        }
        if (window_.length >= patience / 2)
            judge(std::exchange(window_, {}), now);
    }

private:
    static constexpr unsigned tries_max = 2;
    static constexpr duration forgotten_after = std::chrono::minutes(10);

    /// The commits of one leader in a few seconds.
    struct window {
        duration length{0};
        duration slow{0};
        std::uint64_t bytes = 0;
    };

    static bool is_slow(leader_link link) { return link >= leader_link::slow_like_others; }

    void on_new_leader(ballot leader)
    {
        if (is_leader_rejected()) {
            ++tries_;
            ++tries_in_a_row_;
            replaced_ = leader_.member;
        }
        if (leader.member != leader_.member)
            previous_leader_ = leader_.member;
        leader_ = leader;
        slow_for_ = {};
        window_ = {};
    }

    void judge(window const& w, time_point now)
    {
        auto const rate = static_cast<double>(w.bytes) / static_cast<double>(w.length.count());
        if (w.slow == duration(0))
            tries_in_a_row_ = 0;
        if (w.slow > w.length / 2) {
            slow_rate_ = (std::max)(slow_rate_, rate);
        } else if (w.slow == duration(0) &&
                   (tries_ == 0 || rate >= 0.9 * slow_rate_ || now >= slow_at_ + forgotten_after)) {
            tries_ = 0;
            slow_rate_ = 0;
        }
    }

    ballot leader_{};
    member_id previous_leader_ = 0;
    leader_link link_ = leader_link::unknown;
    duration slow_for_{0};
    time_point slow_at_{}, slow_quorum_at_{};
    window window_{};

    ballot rejected_{};
    member_id replaced_ = 0;
    std::size_t voters_ = 0;
    unsigned tries_ = 0;
    std::size_t tries_in_a_row_ = 0; ///< Without a good window between them.
    double slow_rate_ = 0; ///< The most bytes a nanosecond that the slow leaders have committed.
};

} // namespace perdure::detail

#endif
