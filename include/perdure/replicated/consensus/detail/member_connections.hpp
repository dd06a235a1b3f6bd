// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_MEMBER_CONNECTIONS_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_MEMBER_CONNECTIONS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/detail/adaptive_timeout.hpp>
#include <perdure/replicated/consensus/detail/burst.hpp>
#include <perdure/replicated/consensus/detail/message_bodies.hpp>
#include <perdure/replicated/consensus/detail/ticks.hpp>
#include <perdure/replicated/consensus/detail/transit.hpp>
#include <perdure/replicated/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace perdure::detail {

/* A replica's knowledge of its connections: the entries in transit, and the timeout that they need.
 *
 * A bare replica reports no connections. So it takes any message for lost after a timeout, and
 * keeps the configured one.
 *
 * Heartbeats keep their interval while the timeout grows. So each member can choose its own timeout,
 * and members of earlier releases hear of the leader as often as they expect.
 */
class member_connections {
public:
    using duration = std::chrono::nanoseconds;

    explicit member_connections(duration timeout) : configured_(timeout), shortest_(timeout) {}

    /// All members use at least this timeout now, so they need fewer heartbeats.
    void set_shortest_timeout(duration timeout) { shortest_ = timeout; }
    duration heartbeat_interval() const { return shortest_ / ticks_per_election_timeout; }
    duration timeout() const { return (std::max)(shortest_, measured_.value()); }
    adaptive_timeout const& measured() const noexcept { return measured_; }

    void on_connected(member_id id) { all_[id] = transit(); }
    void on_disconnected(member_id id)
    {
        all_.erase(id);
        measured_.on_disconnected(id);
    }
    /// Peers that get no heartbeats can prove no delivery.
    void on_members_changed(pulse const& heartbeats)
    {
        for (auto& [id, t] : all_)
            if (!heartbeats.find(id))
                t = transit();
    }

    bool any() const { return !all_.empty(); }
    bool is_connected(member_id id) const { return all_.contains(id); }
    /// Null without a connection.
    transit* find(member_id id)
    {
        auto const t = all_.find(id);
        return t == all_.end() ? nullptr : &t->second;
    }
    /// Whether a kind of message, or the entry with an index, may still be on its way.
    bool carries(member_id to, auto what, ballot attempt) const
    {
        auto const t = all_.find(to);
        return t != all_.end() && t->second.carries(what, attempt);
    }
    /// Whether a long message of that member has arrived in part.
    bool is_arriving(member_id from) const
    {
        auto const t = all_.find(from);
        return t != all_.end() && t->second.is_arriving();
    }

    /// @param leader  the newest that this member knows
    void on_response(member_id from, heartbeat_response const& r, ballot leader, time_point now)
    {
        auto* const t = find(from);
        if (!t || r.heartbeat_sent_at > now || r.heartbeat_sent_at < now - std::chrono::hours(24))
            return;
        measured_.on_response(from, now - r.heartbeat_sent_at, t->is_loaded());
        t->on_response(r.round);
        // The leader's links to its quorum may be slower than all links of this member.
        if (from == leader.member && r.known_leader == leader && r.is_settled_leader)
            measured_.raise_to(2 * std::clamp(r.since_quorum_contact, duration(0), timeout()),
                               configured_);
    }
    /// Call it with each regular round of heartbeats.
    void on_heartbeats(pulse const& heartbeats, time_point now)
    {
        for (auto const& r : heartbeats.reports())
            if (auto* const t = find(r.id)) {
                if (auto const wait = t->take_wait())
                    measured_.on_waiting(r.id, *wait);
                if (t->waits_behind_burst())
                    measured_.raise_to(burst_patience * configured_, configured_);
                t->on_heartbeat(now);
            }
        measured_.tick(configured_, now - measured_at_.value_or(now));
        measured_at_ = now;
    }

private:
    duration configured_, shortest_;
    adaptive_timeout measured_;
    std::optional<time_point> measured_at_;
    id_map<member_id, transit> all_;
};

} // namespace perdure::detail

#endif
