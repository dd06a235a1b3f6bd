// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_ADAPTIVE_TIMEOUT_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_ADAPTIVE_TIMEOUT_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/consensus/ballot.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/* The election timeout that the measured round trips of heartbeats require.
 *
 * Elections are work too, so a group that takes a late response for a lost one never recovers. The
 * timeout therefore grows to five round trips, because news of the leader takes two. It also grows
 * to ten times the delay in queues, which can change much faster than the distance.
 *
 * Only the fastest response of an interval counts. Silence is no measurement, so a dead peer raises
 * nothing. Read leases do not depend on this timeout.
 *
 * Source: the standing delay is measured as in Nichols and Jacobson, "Controlling Queue Delay", 2012.
 */
class adaptive_timeout {
public:
    using duration = std::chrono::nanoseconds;

    /// The limits, in configured timeouts: of the margin for queues, and of the whole.
    static constexpr int queueing_max = 16, growth_max = 64;

    /// 0, or at most the configured timeout, while that suffices.
    duration value() const noexcept { return value_; }
    /// As of the last tick that had a measurement; 0 if there was none.
    duration round_trip(member_id id) const
    {
        auto const p = peers_.find(id);
        return p == peers_.end() ? duration(0) : p->second.round_trip;
    }
    /// Whether that peer alone requires more than the configured timeout.
    bool is_late(member_id id, duration configured) const
    {
        auto const p = peers_.find(id);
        return p != peers_.end() && needed_by(p->second, configured) > configured;
    }

    void on_response(member_id from, duration round_trip)
    {
        auto& p = peers_[from];
        p.fastest = (std::min)(p.fastest, round_trip);
        p.next_fastest = (std::min)(p.next_fastest, round_trip);
        p.fastest_lately = (std::min)(p.fastest_lately, round_trip);
    }
    /// A response takes at least this long, although its connection delivers. Call it before tick().
    void on_waiting(member_id id, duration so_far)
    {
        auto& p = peers_[id];
        if (p.fastest_lately == none)
            p.fastest_lately = (std::max)(so_far, p.round_trip);
    }
    void on_disconnected(member_id id) { peers_.erase(id); }
    /// Adopts a timeout that a peer needs.
    void raise_to(duration timeout, duration configured)
    {
        value_ = (std::max)(value_, (std::min)(timeout, queueing_max * configured));
    }

    /// Call it once in each heartbeat interval.
    /// @param elapsed  since the last call
    /// @param late     how long the call has waited for this process's own loop
    void tick(duration configured, duration elapsed, duration late = {})
    {
        auto needed = margin_for(late, configured);
        bool const ends_window = ++ticks_ % ticks_per_window == 0;
        for (auto& [id, p] : peers_) {
            if (p.fastest_lately != none) {
                p.round_trip = std::exchange(p.fastest_lately, none);
                needed = (std::max)(needed, needed_by(p, configured));
            }
            if (ends_window) // A route may have become longer for good.
                p.fastest = std::exchange(p.next_fastest, none);
        }
        // One pause must not raise it far. It falls slowly, because queues may fill again.
        needed = (std::min)({needed, 4 * (std::max)(configured, value_), growth_max * configured});
        value_ = (std::max)(needed, value_ - elapsed / 2);
    }

private:
    static constexpr std::uint64_t ticks_per_window = 400;
    static constexpr duration none = (duration::max)();

    struct peer {
        duration round_trip{0};
        duration fastest = none;        ///< The round trip without queues.
        duration next_fastest = none;   ///< Since this window began.
        duration fastest_lately = none; ///< Since the last tick.
    };

    static duration margin_for(duration queueing, duration configured)
    {
        return 10 * std::clamp(queueing, duration(0), queueing_max * configured / 10);
    }
    static duration needed_by(peer const& p, duration configured)
    {
        auto const distance = 5 * (std::min)(p.round_trip, growth_max * configured);
        return (std::max)(distance > configured ? distance : duration(0),
                          margin_for(p.round_trip - p.fastest, configured));
    }

    duration value_{0};
    std::uint64_t ticks_ = 0;
    id_map<member_id, peer> peers_;
};

} // namespace perdure::detail

#endif
