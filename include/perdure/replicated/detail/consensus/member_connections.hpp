// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_CONNECTIONS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_CONNECTIONS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/adaptive_timeout.hpp>
#include <perdure/replicated/detail/consensus/burst.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/leader_entries.hpp>
#include <perdure/replicated/detail/consensus/link_measurement.hpp>
#include <perdure/replicated/detail/consensus/link_watch.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/replicated/detail/consensus/transit.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

/* A replica's knowledge of its connections: the entries in transit, and the timeouts that they need.
 *
 * Each link has its own timeout. The election timeout is that of the leader's link, or that of the
 * quickest quorum if it is longer. So a slow member that no quorum needs delays no election.
 *
 * Heartbeats keep their interval while the timeout grows. So each member can choose its own timeout,
 * and still hears of the leader as often as it expects.
 */
class member_connections {
public:
    using duration = std::chrono::nanoseconds;

    explicit member_connections(duration timeout) : configured_(timeout), shortest_(timeout) {}

    /// All members use at least this timeout now, so they need fewer heartbeats.
    void set_shortest_timeout(duration timeout) { shortest_ = timeout; }
    duration shortest_timeout() const { return shortest_; }
    duration heartbeat_interval() const { return shortest_ / ticks_per_election_timeout; }
    duration election_timeout(member_id leader) const
    {
        // Candidates wait for shares of this time, which a rejected leader must not lengthen.
        return (std::max)(quorum_timeout_,
                          watch_.is_leader_rejected() ? shortest_ : timeout_of(leader));
    }
    /// While no member has known a leader since its start. A process backs off to keep its groups'
    /// leaders through an overload, such as its own opening. Here that would only prolong the outage.
    duration first_election_timeout() const
    {
        return shortest_ > configured_ ? configured_ : election_timeout(0);
    }
    duration timeout_of(member_id id) const
    {
        return (std::max)(shortest_, measured_.needed_for(id));
    }
    duration longest_timeout() const { return (std::max)(shortest_, measured_.longest()); }
    /// Whether its round trips need more than the configured timeout.
    bool is_slow(member_id id) const { return measured_.is_slow(id, configured_); }
    /// Whether news of that leader is late, or its link has no measurement that rules this out.
    bool is_strained(member_id leader) const
    {
        return election_timeout(leader) > shortest_ || is_slow(leader) ||
               (any() && measured_.round_trip(leader) == duration(0));
    }
    link_watch& watch() noexcept { return watch_; }
    link_watch const& watch() const noexcept { return watch_; }
    adaptive_timeout const& measured() const noexcept { return measured_; }

    void on_connected(member_id id) { all_[id] = transit(); }
    void on_disconnected(member_id id)
    {
        all_.erase(id);
        std::erase(takes_filler_, id);
        measured_.on_disconnected(id);
    }
    /// Until its connection ends, that peer may get filler of up to so many bytes.
    void allow_filler(member_id id, std::size_t bytes_max)
    {
        std::erase(takes_filler_, id);
        takes_filler_.push_back(id);
        filler_bytes_max_ = bytes_max;
    }
    /// Whether that peer has announced a release with filler, bursts and `keeps_leader`.
    bool knows_bursts(member_id id) const { return std::ranges::count(takes_filler_, id) != 0; }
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

    void on_burst(member_id from, pulse const& heartbeats)
    {
        if (auto* const t = find(from); t && heartbeats.find(from)) {
            round_after_burst_ = heartbeats.round() + 1;
            t->on_burst(round_after_burst_);
        }
    }
    bool expects_burst() const
    {
        return std::any_of(all_.begin(), all_.end(),
                           [](auto const& t) { return t.second.expects_burst(); });
    }
    /// Whether a burst was announced since the last heartbeats.
    bool wants_round(pulse const& p) const { return p.round() < round_after_burst_; }

    /// @param leader  the newest that this member knows
    void on_response(member_id from, heartbeat_response const& r, ballot leader, time_point now)
    {
        auto* const t = find(from);
        if (!t || r.heartbeat_sent_at > now || r.heartbeat_sent_at < now - std::chrono::hours(24))
            return;
        auto const round_trip = now - r.heartbeat_sent_at;
        measured_.on_response(from, round_trip, t->is_loaded());
        t->on_response(r.round, measured_.is_prompt(from, round_trip, configured_));
        watch_.measurement().on_response(from, r.round, now);
        if (from != leader.member || r.known_leader != leader)
            return;
        if (r.since_quorum_contact > heartbeat_interval() + configured_ / 5)
            watch_.on_slow_quorum(now);
        // The leader's links to its quorum may be slower than all links of this member.
        if (r.is_settled_leader)
            measured_.raise_to(
                from, 2 * std::clamp(r.since_quorum_contact, duration(0), election_timeout(from)),
                configured_);
    }

    /// This member's place in its group.
    struct standing {
        member_id self = 0;
        configuration const& members;
        pulse const& heartbeats;
        ballot leader{};      ///< The newest that it knows.
        bool follows = false; ///< It accepts that leader's entries, and its disk keeps up.
        log_index length = 0; ///< Of its log.
    };
    /// Call it with each regular round of heartbeats.
    void on_heartbeats(standing const& s, time_point now)
    {
        std::uint64_t leader_traffic = 0;
        for (auto const& r : s.heartbeats.reports())
            if (auto* const t = find(r.id)) {
                if (auto const bytes = t->take_traffic(); r.id == s.leader.member)
                    leader_traffic = bytes;
                if (auto const wait = t->take_wait())
                    measured_.on_waiting(r.id, *wait);
                if (t->waits_behind_burst(r.id == s.leader.member && knows_bursts(r.id)))
                    measured_.raise_to(
                        r.id, burst_patience * measured_.last_need(r.id, configured_), configured_);
                t->on_heartbeat(now);
            }
        auto const elapsed = now - measured_at_.value_or(now);
        measured_at_ = now;
        measured_.tick(configured_, elapsed, shortest_ - configured_);
        quorum_timeout_ = quickest_quorum(s, now);
        if (!any())
            return;
        note_leader_traffic(leader_traffic, elapsed);
        watch_.tick(s.leader, judge_leader(s, now), (std::min)(elapsed, 2 * heartbeat_interval()),
                    now);
        watch_.measurement().on_leader_rate(leader_traffic_rate(s), now);
        if (watch_.wants_round(now))
            measure_links(s, now);
    }

private:
    /// A member stops counting shortly before its timeout, so that a slower one can take its place.
    bool answers(standing const& s, member_id id, time_point now) const
    {
        auto const* const r = s.heartbeats.find(id);
        return r && !r->is_stalled && r->asked >= now - timeout_of(id) + heartbeat_interval();
    }

    duration quickest_quorum(standing const& s, time_point now) const
    {
        auto quickest = longest_timeout();
        auto const try_with = [&](duration timeout) {
            if (timeout < quickest && is_quorum(s.members, [&](member_id id) {
                    return id == s.self || (timeout_of(id) <= timeout && answers(s, id, now));
                }))
                quickest = timeout;
        };
        try_with(shortest_);
        for (auto const& r : s.heartbeats.reports())
            try_with(timeout_of(r.id));
        return quickest == shortest_ ? duration(0) : quickest; // shortest_ may fall meanwhile.
    }

    leader_link judge_leader(standing const& s, time_point now)
    {
        auto const leader = s.leader.member;
        if (!is_connected(leader) || !answers(s, leader, now))
            return leader_link::unknown;
        auto const& report = *s.heartbeats.find(leader);
        if (s.leader != watch_.leader())
            entries_ = {};
        entries_.update(report.length, s.follows ? s.length : report.length, now);
        if (entries_.delay(now) <= shortest_ && !is_slow(leader))
            return leader_link::good;
        auto const is_good = [&](member_id id) { return id == s.self || looks_good(s, id, now); };
        return is_quorum(s.members, is_good) ? leader_link::slow_alone
                                             : leader_link::slow_like_others;
    }

    /// Whether that member could take the leader's place in a quorum.
    bool looks_good(standing const& s, member_id id, time_point now) const
    {
        return id != s.leader.member && answers(s, id, now) && !is_slow(id);
    }

    /// Keeps a moving average, which bridges the stalls of an overloaded connection.
    void note_leader_traffic(std::uint64_t bytes, duration elapsed)
    {
        auto const seconds = std::chrono::duration<double>(elapsed).count();
        leader_rate_ +=
            (static_cast<double>(bytes) - leader_rate_ * seconds) / (std::max)(seconds, 2.0);
    }

    /// An estimate of the bytes a second between the leader and all its followers.
    double leader_traffic_rate(standing const& s) const
    {
        auto const followers = std::ranges::count_if(
            s.heartbeats.reports(), [&](member_report const& r) { return is_connected(r.id); });
        return leader_rate_ * static_cast<double>(followers);
    }

    /// Precondition: the leader's link is slow.
    void measure_links(standing const& s, time_point now)
    {
        auto const is_voter = [&](member_id id) {
            auto const* const m = s.members.find(id);
            return m && m->role == member_role::voter;
        };
        auto const needed = larger_quorum(s.members) - 1;
        std::vector<member_id> peers;
        for (auto const id : takes_filler_)
            if (is_voter(id) && looks_good(s, id, now))
                peers.push_back(id);
        if (!is_voter(s.self) || needed == 0)
            return;
        if (peers.size() < needed)
            peers.clear(); // The round fails anyway.

        auto const leader = s.leader.member;
        watch_.measurement().begin_round(
            {.heartbeat = s.heartbeats.round() + 1,
             .peers = peers,
             .needed = needed,
             .longest = adaptive_timeout::longest_good_round_trip(configured_),
             .bytes_max = filler_bytes_max_},
            {.bytes_per_second = leader_traffic_rate(s),
             .has_backlog = s.length < s.heartbeats.find(leader)->length ||
                            find(leader)->has_entries() || is_arriving(leader),
             .delay = (std::max)(entries_.delay(now), measured_.round_trip(leader))},
            now);
    }

    duration configured_, shortest_;
    duration quorum_timeout_{0};
    adaptive_timeout measured_;
    link_watch watch_;
    leader_entries entries_;
    double leader_rate_ = 0; ///< The bytes a second between the leader and this member.
    std::vector<member_id> takes_filler_;
    std::size_t filler_bytes_max_ = 0;
    std::uint64_t round_after_burst_ = 0;
    std::optional<time_point> measured_at_;
    id_map<member_id, transit> all_;
};

} // namespace perdure::detail

#endif
