// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_VIEW_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBER_VIEW_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/election.hpp>
#include <perdure/replicated/detail/consensus/leadership.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/member_connections.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/read_queue.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace perdure::detail {

/* A read-only view of a replica, which it passes to its parts. The functions answer two questions:
 * what is this member's role, and is it in contact with a quorum?
 */
struct member_view {
    replica_options const& options;
    replicated_log const& log;
    log_point const& applied;
    std::optional<quorum_system> const& quorum; ///< Empty until the member has a group.
    pulse const& heartbeats;
    election const& election_timer;
    leadership const& role;
    time_point started_at;
    bool is_stalled; ///< Its disk stores nothing, while those of a quorum do.
    member_connections const& connections;

    bool has_group() const { return applied.members.index != 0; }
    bool is_voter_in(configuration const& members) const
    {
        auto const* const me = members.find(options.self, log.disk());
        return me && me->role == member_role::voter;
    }
    bool is_voter() const { return is_voter_in(applied.members); }
    bool is_follower() const { return role.now_in() == leadership::phase::none; }
    /// A candidate has applied every change of members that it knows to be committed.
    bool may_campaign() const
    {
        return !is_stalled && is_voter() && log.whole() && applied.index == log.chosen();
    }

    /// The leader, as far as any member knows; 0: none.
    member_id leader(time_point now) const
    {
        return election_timer.led(now) ? election_timer.leader().member : 0;
    }
    /// The leader's ballot if this member cannot connect to it, or rejects it for its slow link;
    /// else the default.
    ballot unreachable_leader() const
    {
        auto const known = election_timer.leader();
        auto const* const r = heartbeats.find(known.member);
        return r && (!r->reachable || connections.watch().rejects(known)) ? known : ballot();
    }
    /// Whether the leader's link is late, or this member cannot rule that out because only others
    /// have heard the leader lately.
    bool is_strained() const
    {
        auto const leader = election_timer.leader().member;
        auto const* const r = heartbeats.find(leader);
        return connections.is_strained(leader) ||
               (r && connections.any() &&
                r->asked + connections.shortest_timeout() < election_timer.last_seen());
    }
    /// Whether this member still waits for a leader whose link is strained.
    bool keeps_leader(time_point now) const
    {
        return is_strained() && election_timer.led(now) && !unreachable_leader();
    }

    /// Whether a member that responds soon still waits for the leader. Its own link cannot explain
    /// that patience, so the leader's link must be full. The limit allows for that member's filler.
    bool neighbour_keeps_leader(time_point now) const
    {
        return std::ranges::any_of(heartbeats.reports(), [&](member_report const& r) {
            return r.keeps_leader && r.id != election_timer.leader().member &&
                   r.asked >= now - 2 * connections.shortest_timeout();
        });
    }

    /// The election timeout, or that of the link to this member if it is longer.
    std::chrono::nanoseconds timeout_of(member_id id) const
    {
        return (std::max)(options.election_timeout, connections.timeout_of(id));
    }
    /// Whether that member has responded within its timeout, and is not stalled.
    bool is_active(member_report const& r, time_point now) const
    {
        return r.asked >= now - timeout_of(r.id) && !r.is_stalled;
    }
    /// Whether a kind of message, or the entry with an index, is still on its way to that member.
    bool is_sending(member_id to, auto what) const
    {
        return connections.carries(to, what, log.promised());
    }
    /// Whether a long message of an active member has arrived in part.
    bool is_receiving(time_point now) const
    {
        return std::ranges::any_of(heartbeats.reports(), [&](member_report const& r) {
            return connections.is_arriving(r.id) && is_active(r, now);
        });
    }
    /// Whether a member that is active has committed entries that this one has not applied.
    bool is_behind_active_member(time_point now) const
    {
        return std::ranges::any_of(heartbeats.reports(), [&](member_report const& r) {
            return r.chosen > applied.index && is_active(r, now);
        });
    }
    /// Whether enough of these voters are active, both to elect a leader and to commit.
    bool reaches_quorum(configuration const& members, time_point now) const
    {
        return reaches_quorum(members, now, [](member_report const&) { return true; });
    }
    /// The same, among those whose reports agree.
    bool reaches_quorum(configuration const& members, time_point now, auto const& agrees) const
    {
        return is_quorum(members, [&](member_id id) {
            auto const* const r = heartbeats.find(id);
            return id == options.self
                       ? is_voter_in(members)
                       : r && pulse::counts(*r, members) && is_active(*r, now) && agrees(*r);
        });
    }
    /// For a leader: the last time when a quorum had certainly promised no higher ballot.
    time_point last_quorum_contact(time_point now) const
    {
        return heartbeats.answered(applied.members, quorum->sizes().acceptances, role.attempt(),
                                   is_voter() ? now : (time_point::min)());
    }

    /// This member's response to a heartbeat.
    own_report report(time_point now) const
    {
        own_report own{.votes = is_voter(),
                       .promised = log.promised(),
                       .length = log.length(),
                       .chosen = log.chosen(),
                       .leads = role.settled(log)};
        if (own.leads && options.read_lease.count() != 0) {
            auto const since = last_quorum_contact(now);
            own.leased = role.leased(since) && now < since + options.read_lease;
        }
        return own;
    }
};

} // namespace perdure::detail

#endif
