// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_HEARTBEATS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_HEARTBEATS_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/campaign_timing.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/replicated/detail/consensus/tail_recovery.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

namespace perdure::detail {

/// Sends and answers a replica's heartbeats, and counts the ticks at which it repeats lost work.
/// Each member sends heartbeats to all others. Outsiders may send them too, and so may members that
/// this one does not know. Both get the configuration that lacks them with the response.
class replica_heartbeats {
public:
    time_point next_heartbeat() const { return next_heartbeat_; }
    void schedule(time_point when) { next_heartbeat_ = when; }

    /// @returns whether a tick begins.
    bool send_regular_heartbeats(replica_state& s, time_point now)
    {
        next_heartbeat_ = now + s.connections.heartbeat_interval();
        bool const follows = s.log.accepted() == s.election.leader() &&
                             s.disk.delay() < s.connections.heartbeat_interval();
        s.connections.on_heartbeats({s.options.self, s.applied.members, s.heartbeats,
                                     s.election.leader(), follows, s.log.length()},
                                    now);
        s.update_timeout();
        broadcast_heartbeat(s, now);
        // A tick begins with the last heartbeat before it is overdue.
        if (next_heartbeat_ <= last_tick_ + s.options.election_timeout / ticks_per_election_timeout)
            return false;
        last_tick_ = now;
        ++ticks_;
        return true;
    }

    /// A link with a longer timeout has fewer ticks.
    bool is_tick_for(replica_state const& s, std::chrono::nanoseconds timeout) const
    {
        return ticks_ % static_cast<std::size_t>(timeout / s.options.election_timeout) == 0;
    }

    static void broadcast_heartbeat(replica_state& s, time_point now)
    {
        s.last_heartbeat = now;
        heartbeat_request body{.round = s.heartbeats.next_round(),
                               .sent_at = now,
                               .unreachable_leader = s.me().unreachable_leader()};
        if (s.role.leading() && !s.role.handed_over() && s.options.read_lease.count() != 0) {
            body.lease = lease_with_drift(s.options);
            s.election.lease(s.role.attempt(), now + body.lease);
            s.role.lease(now);
        }
        s.reads.begin(body.round, now);
        auto const m = body.into(s.outbox.make(message_kind::ask, s.log));
        for (auto const& r : s.heartbeats.reports())
            s.outbox.send(r.id, m);
    }

    static void respond(replica_state& s, message const& m, heartbeat_request const& request,
                        time_point now)
    {
        if (request.lease.count() > 0 && m.attempt >= s.log.promised())
            s.election.lease(m.attempt, now + request.lease);
        s.catch_up.on_heartbeat(s.me(), m, s.group_to_follow(now));
        s.delay.hurry(); // The sender's reads will wait for the index in the response.

        auto const own = s.me().report(now);
        // Followers would lengthen their timeouts for a leader that has lost its quorum.
        bool const leads = own.leads && s.election.led(now);
        heartbeat_response response{.round = request.round,
                                    .heartbeat_sent_at = request.sent_at,
                                    .known_leader = s.election.leader(),
                                    .unreachable_leader = s.me().unreachable_leader(),
                                    .is_settled_leader = leads,
                                    .holds_lease = own.leased,
                                    .keeps_leader = s.connections.knows_bursts(m.from) &&
                                                    s.me().keeps_leader(now),
                                    .stored_commit = s.outbox.stored_chosen(),
                                    .contacted_by_group = s.contacted_by_group(now),
                                    .disk_delay = s.disk.delay(),
                                    .is_stalled = s.is_stalled()};
        if (response.known_leader)
            response.since_quorum_contact = now - s.election.last_seen();
        auto answer = response.into(s.outbox.make(message_kind::answer, s.log));
        if (request.has_damaged_tail)
            for (auto const& list : last_configurations(s.log, s.applied))
                answer = with_configuration(std::move(answer), list);
        if (!request.has_damaged_tail && !s.gate.admits(m.from))
            answer = with_configuration(std::move(answer), s.gate.members());
        s.outbox.send(m.from, std::move(answer));
    }

    /// @returns false if the response is ignored.
    static bool on_heartbeat_response(replica_state& s, message const& m, time_point now)
    {
        if (!s.heartbeats.hear(m, s.applied.members))
            return false;
        auto const response = heartbeat_response::of(m);
        s.connections.on_response(m.from, response, s.election.leader(), now);
        note_exclusion(s, m, now);
        if (response.is_settled_leader)
            take_commit_index(s, m.from, m.disk, m.attempt, m.chosen);
        // A leader counts its quorum itself. An idle follower only echoes that the leader runs.
        if (response.known_leader &&
            !(s.role.leading() && response.known_leader == s.role.attempt()))
            s.election.seen(response.known_leader,
                            response.heartbeat_sent_at - response.since_quorum_contact);
        s.update_timeout();
        s.note_quorum_contact(now);
        return true;
    }

    /// Takes it from a leader's response, because the accept with it may wait behind many entries.
    static void take_commit_index(replica_state& s, member_id leader, std::uint64_t disk,
                                  ballot attempt, log_index chosen)
    {
        if (chosen > s.log.chosen() && s.connections.is_connected(leader) &&
            s.applied.members.find(leader, disk) && attempt.member == leader &&
            attempt >= s.log.promised() && attempt == s.log.accepted() && !s.is_stalled())
            s.log.choose(chosen);
    }

private:
    static void note_exclusion(replica_state& s, message const& m, time_point now)
    {
        if (m.entries.empty()) {
            if (m.group == s.exclusion.group && m.chosen > s.exclusion.index)
                s.exclusion = {}; // The group has added this member since.
            return;
        }
        error_code ec;
        auto list = decode_configuration(m.entries.back().bytes.view(), ec);
        auto const known = list.group == s.exclusion.group ? s.exclusion.index : 0;
        if (ec || list.group != s.group_to_follow(now) || list.find(s.options.self) ||
            list.index <= (std::max)(known, s.applied.members.index))
            return;
        s.exclusion = std::move(list);
        s.outbox.next().members_changed = true;
        if (s.role.preparing())
            s.step_down();
    }

    time_point next_heartbeat_{}; // the next regular one
    time_point last_tick_ = (time_point::min)();
    std::size_t ticks_ = 0;
};

} // namespace perdure::detail

#endif
