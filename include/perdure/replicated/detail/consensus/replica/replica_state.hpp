// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_STATE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_STATE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/catch_up.hpp>
#include <perdure/replicated/detail/consensus/command_queue.hpp>
#include <perdure/replicated/detail/consensus/discovery.hpp>
#include <perdure/replicated/detail/consensus/disk_watch.hpp>
#include <perdure/replicated/detail/consensus/election.hpp>
#include <perdure/replicated/detail/consensus/following.hpp>
#include <perdure/replicated/detail/consensus/leadership.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/log_retention.hpp>
#include <perdure/replicated/detail/consensus/member_connections.hpp>
#include <perdure/replicated/detail/consensus/member_gate.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/read_queue.hpp>
#include <perdure/replicated/detail/consensus/send_delay.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace perdure::detail {

/// The facts that several parts of a replica_core use (etcd: the struct `raft`). A fact that only
/// one part uses is private to that part.
struct replica_state {
    replica_options options; ///< With the present election timeout.
    std::uint64_t random;
    time_point started_at{};

    replicated_log log;
    log_retention retention;
    detail::outbox outbox;
    disk_watch disk;
    log_point applied{}; ///< The last entry that a step has returned, and its configuration.
    std::optional<quorum_system> quorum; ///< Of that configuration.
    member_gate gate;
    /// A committed configuration without this member, which another member has reported. An
    /// outsider gets no entries, so its log may never show that one. No quorum depends on it.
    configuration exclusion{};

    member_connections connections;
    pulse heartbeats;
    time_point last_heartbeat = (time_point::min)(); ///< When this member sent one.

    detail::election election;
    leadership role; ///< Follower, candidate or leader.
    send_delay delay;
    following follower;

    detail::catch_up catch_up;
    catch_up_streams streams;
    detail::discovery discovery;

    command_queue commands; ///< This member's own, until they are applied.
    read_queue reads;

    replica_state(replica_options o, std::uint64_t seed, delay_limits delays)
        : options((validate(o), std::move(o))),
          random(seed),
          outbox(options.self),
          connections(options.election_timeout),
          election(options.election_timeout, seed),
          delay(delays, options.election_timeout),
          follower(options.message_bytes),
          discovery(options.election_timeout)
    {
        std::sort(
            options.members.begin(), options.members.end(),
            [](configured_member const& a, configured_member const& b) { return a.id < b.id; });
    }

    member_view me() const
    {
        return {options,  log,  applied,    quorum,       heartbeats,
                election, role, started_at, is_stalled(), connections};
    }

    bool is_stalled() const { return disk.is_stalled(); }

    /// The first entry that is in memory, or can be read from the disk.
    log_index first_readable() const { return retention.first_readable(log); }

    /// Whether `exclusion` is newer than the applied configuration.
    bool is_excluded() const
    {
        return exclusion.index > applied.members.index &&
               (!me().has_group() || exclusion.group == applied.members.group);
    }

    /// As replicated_log::proposed. Most messages name the applied entry, which has left the cache.
    ballot ballot_of(log_index i) const
    {
        if (i != applied.index || i <= log.base() || !log.whole())
            return log.proposed(i);
        PERDURE_COSTLY_ASSERT(applied.proposed == log.proposed(i));
        return applied.proposed;
    }

    // -- checks of a message's sender

    bool is_from_member(message const& m) const
    {
        return applied.members.find(m.from, m.disk) != nullptr;
    }

    /// Whether the sender owns the message's ballot, and this member has promised no higher one.
    bool has_highest_ballot(message const& m) const
    {
        return m.attempt >= log.promised() && m.attempt.member == m.from;
    }

    // -- the ballot and the role

    /// Promises to take part in no ballot below `b` (Raft: adopts a higher term, and votes).
    void promise(ballot b, time_point now)
    {
        if (b == log.promised())
            return;
        step_down();
        log.promise(b);
        election.seen(b, now);
    }

    void step_down()
    {
        role = {};
        commands.rewind();
    }

    /// A leader counts the responses anew.
    void note_quorum_contact(time_point now)
    {
        if (role.leading())
            election.seen(role.attempt(), me().last_quorum_contact(now));
    }

    // -- links

    void update_timeout()
    {
        options.election_timeout = election.timeout_ =
            connections.election_timeout(election.leader().member);
        election.first_timeout_ = connections.first_election_timeout();
        discovery.set_timeout(options.election_timeout);
    }

    /// The longest time that a member may take to respond.
    std::chrono::nanoseconds longest_timeout() const
    {
        return (std::max)(options.election_timeout, connections.longest_timeout());
    }

    /// Whether another member should lead instead of that one, if it can.
    bool has_bad_link(member_id id) const
    {
        return connections.is_slow(id) || connections.watch().was_rejected(id);
    }

    // -- finding the group

    /// While the member has no group: a group that has sent it heartbeats lately, or 0.
    std::uint64_t contacted_by_group(time_point now) const
    {
        return me().has_group() ? 0 : discovery.caller(now);
    }

    /// The group from which this member may catch up; 0: none yet.
    std::uint64_t group_to_follow(time_point now) const
    {
        if (me().has_group())
            return applied.members.group;
        return options.joins != 0 ? options.joins : discovery.group_to_join(heartbeats, now);
    }
};

} // namespace perdure::detail

#endif
