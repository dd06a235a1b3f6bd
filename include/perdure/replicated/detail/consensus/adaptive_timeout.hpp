// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_ADAPTIVE_TIMEOUT_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_ADAPTIVE_TIMEOUT_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/ballot.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/* The timeout that each link needs, by the measured round trips of its heartbeats.
 *
 * Elections are work too, so a group that takes a late response for a lost one never recovers. A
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
    duration needed_for(member_id id) const
    {
        auto const p = peers_.find(id);
        return p == peers_.end() ? duration(0) : p->second.timeout;
    }
    /// The timeout of the slowest link.
    duration longest() const
    {
        duration most{0};
        for (auto const& [id, p] : peers_)
            most = (std::max)(most, p.timeout);
        return most;
    }
    /// As of the last tick that had a measurement; 0 if there was none.
    duration round_trip(member_id id) const
    {
        auto const p = peers_.find(id);
        return p == peers_.end() ? duration(0) : p->second.round_trip;
    }
    /// The timeout that its last round trip needs, with the margin for queues.
    duration last_need(member_id id, duration configured) const
    {
        auto const p = peers_.find(id);
        return (std::max)(configured,
                          p == peers_.end() ? duration(0) : needed_by(p->second, configured));
    }
    bool is_late(member_id id, duration configured) const
    {
        return last_need(id, configured) > configured;
    }
    /// The same without that margin, which a longer route gets too for a while.
    bool is_slow(member_id id, duration configured) const
    {
        return round_trip(id) > longest_good_round_trip(configured);
    }
    static duration longest_good_round_trip(duration configured)
    {
        return configured / round_trips;
    }
    /// Whether such a round trip has waited in no queue that matters.
    bool is_prompt(member_id id, duration round_trip, duration configured) const
    {
        auto const p = peers_.find(id);
        return p != peers_.end() &&
               margin_for(round_trip - p->second.fastest, configured) <= configured;
    }

    /// @param is_loaded  false if the connection carries too little to explain a delay
    void on_response(member_id from, duration round_trip, bool is_loaded = true)
    {
        auto& p = peers_[from];
        p.is_loaded = p.is_loaded || is_loaded;
        p.fastest = (std::min)(p.fastest, round_trip);
        p.next_fastest = (std::min)(p.next_fastest, round_trip);
        p.fastest_lately = (std::min)(p.fastest_lately, round_trip);
    }
    /// A response takes at least this long, although its connection delivers. Call it before tick().
    void on_waiting(member_id id, duration so_far)
    {
        auto& p = peers_[id];
        p.is_loaded = true;
        if (p.fastest_lately == none)
            p.fastest_lately = (std::max)(so_far, p.round_trip);
    }
    /// The timeout outlasts the connection, because the next one has the same link.
    void on_disconnected(member_id id)
    {
        if (auto const p = peers_.find(id); p != peers_.end())
            p->second = {.timeout = p->second.timeout};
    }
    /// For a need that round trips do not show. @param limit  in configured timeouts
    void raise_to(member_id id, duration timeout, duration configured, int limit = queueing_max)
    {
        if (timeout <= configured)
            return;
        auto& p = peers_[id];
        p.timeout = (std::max)(p.timeout, (std::min)(timeout, limit * configured));
    }

    /// Call it once in each heartbeat interval.
    /// @param elapsed  since the last call
    /// @param backoff  Heartbeats are as rare as if the configured timeout were longer by this.
    ///                 News is older then, so one prompt response cuts a long timeout less.
    void tick(duration configured, duration elapsed, duration backoff = {})
    {
        bool const ends_window = ++ticks_ % ticks_per_window == 0;
        for (auto& [id, p] : peers_) {
            duration needed{0};
            if (p.fastest_lately != none) {
                p.round_trip = std::exchange(p.fastest_lately, none);
                needed = take_need(p, configured);
                // Only a long round trip needs more, and this one is new.
                p.timeout = (std::min)(p.timeout, queueing_max * configured + backoff);
            }
            if (ends_window) // A route may have become longer for good.
                p.fastest = std::exchange(p.next_fastest, none);
            // One pause must not raise it far. It falls slowly, because queues may fill again.
            needed = (std::min)(
                {needed, 4 * (std::max)(configured, p.timeout), growth_max * configured});
            p.timeout = (std::max)(needed, p.timeout - elapsed / 2);
        }
        peers_.erase_if([](auto const& p) {
            return p.second.timeout == duration(0) && p.second.fastest == none;
        });
    }

private:
    static constexpr int round_trips = 5;
    static constexpr std::uint64_t ticks_per_window = 400;
    static constexpr duration none = (duration::max)();

    struct peer {
        duration timeout{0};
        duration round_trip{0};
        duration fastest = none;         ///< The round trip without queues.
        duration next_fastest = none;    ///< Since this window began.
        duration fastest_lately = none;  ///< Since the last tick.
        bool is_loaded = false;          ///< Since the last tick.
        std::array<duration, 4> needs{}; ///< Of the last measurements.
    };

    static duration margin_for(duration queueing, duration configured)
    {
        return 10 * std::clamp(queueing, duration(0), queueing_max * configured / 10);
    }
    static duration needed_by(peer const& p, duration configured)
    {
        auto const distance = round_trips * (std::min)(p.round_trip, growth_max * configured);
        return (std::max)(distance > configured ? distance : duration(0),
                          margin_for(p.round_trip - p.fastest, configured));
    }

    // Without load, a late response more likely shows a pause of a process. It gets no margin until
    // the delay has lasted, or failover would be slow on every busy machine.
    static duration take_need(peer& p, duration configured)
    {
        std::shift_right(p.needs.begin(), p.needs.end(), 1);
        p.needs[0] = needed_by(p, configured);
        if (std::exchange(p.is_loaded, false))
            return p.needs[0];
        return (std::max)((std::ranges::min)(p.needs), 3 * p.round_trip);
    }

    std::uint64_t ticks_ = 0;
    id_map<member_id, peer> peers_;
};

} // namespace perdure::detail

#endif
