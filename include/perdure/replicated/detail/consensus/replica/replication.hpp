// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICATION_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICATION_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/command_forwarder.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/replica/catching_up.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_elections.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_invariants.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_membership.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>

// The way of a command through a replica, in its order: forward, append, accept, commit, apply.
namespace perdure::detail::replication {

inline constexpr std::size_t applied_per_step = 65536;

inline void forward_commands(replica_state& s, command_forwarder& forwarder, bool is_member,
                             time_point now)
{
    if (s.is_stalled() || !forwarder.prepare_to_send(s.me(), s.commands, s.log, s.outbox, now))
        return;
    if (auto const to = forwarder.route(s.me(), s.commands, now);
        to != 0 && is_member && !s.is_excluded())
        command_forwarder::send(s.me(), to, s.commands, s.role, s.outbox);
}

inline void on_forwarded_commands(replica_state& s, message&& m)
{
    // A configuration would bypass all checks of propose_configuration.
    auto const is_command = [](log_entry const& e) { return e.kind == entry_kind::command; };
    if (!s.is_from_member(m) || !std::ranges::all_of(m.entries, is_command))
        return;
    if (!s.me().is_follower())
        return s.role.take(std::move(m.entries));
    // Relays for a member that cannot reach the leader, but never a second time.
    auto const to = s.election.leader().member;
    if (!m.entries.empty() && m.entries.front().from.disk == m.disk && to != 0 &&
        to != s.options.self && to != m.from) {
        auto relayed = s.outbox.make(message_kind::submit, s.log);
        relayed.entries = std::move(m.entries);
        s.outbox.send(to, std::move(relayed));
    }
}

inline void append_and_replicate(replica_state& s, time_point now)
{
    s.role.queue().release((std::min)(s.log.chosen(), s.outbox.stored_length(s.log.accepted())));
    s.role.drop_duplicates(s.applied, s.log);
    auto const size = s.options.message_bytes;
    auto const appended = s.role.append_queued(s.log);
    s.role.replicate(
        s.log, s.outbox, size, s.options.messages_under_way, s.delay.allowed(appended, size, now),
        [&](member_id to, log_index first) { catching_up::send_committed(s, to, first, now); });
    s.delay.note_owed_commit(s.role.owes_commit(), now);
}

/// Paxos phase 2a (Raft: AppendEntries). following::reply responds at the end of the step.
inline void on_append(replica_state& s, replica_elections& elections, message const& m,
                      time_point now)
{
    if (!s.is_from_member(m) || !s.has_highest_ballot(m) || m.first == 0)
        return;
    s.promise(m.attempt, now);
    // After a slow election the timer has expired, and heartbeats have not renewed it yet.
    if (s.log.accepted() != m.attempt && !s.election.led(now))
        elections.postpone_campaign(now + s.options.election_timeout);
    if (m.kind == message_kind::sync && s.log.accepted() != m.attempt &&
        !is_known_member(s.log, s.applied, m))
        return; // It requests another sync once it has caught up.
    auto const length = s.log.length();
    // A stalled member gets at most one sync, because the next needs its stored promise.
    if (!s.is_stalled() || m.kind == message_kind::sync)
        s.follower.accept(m, s.log);
    if (s.log.length() > length && s.connections.is_connected(m.from))
        s.catch_up.on_appended();
}

/// Paxos phase 2b: advances the follower's match index.
inline void on_append_response(replica_state& s, message const& m)
{
    // A repeated length rejects nothing while the next entry is on its way.
    if (auto const* const f = s.role.find(m.from, m.disk);
        f && f->through == m.length && s.me().is_sending(m.from, m.length + 1))
        return;
    if (s.is_from_member(m))
        s.role.accepted(m, s.log);
}

/// A command commits here, once a quorum's match indexes have reached it. The leader's own log
/// counts only as far as it is on disk.
inline void advance_commit_index(replica_state& s)
{
    auto const own_match = s.me().is_voter() ? s.outbox.stored_length(s.role.attempt()) : 0;
    auto const reached = s.role.choosable(s.quorum->sizes().acceptances, own_match);
    if (reached <= s.log.chosen())
        return;
    PERDURE_COSTLY_ASSERT(replica_invariants::quorum_has_stored(s, reached));
    s.log.choose(reached);
    s.role.note_commit(reached);
}

inline void apply_committed_entries(replica_state& s, replica_membership& membership)
{
    BOOST_ASSERT(s.log.base() <= s.applied.index && s.applied.index <= s.log.chosen());
    auto& to_apply = s.outbox.next().commands;
    to_apply.reserve(std::min<log_index>(s.log.chosen() - s.applied.index, applied_per_step));
    while (s.applied.index < s.log.chosen() && to_apply.size() < applied_per_step) {
        if (auto const ahead = s.applied.index + 16; ahead <= s.log.chosen())
            s.log.at(ahead).prefetch(); // A large batch has left the cache by now.
        auto const e = s.log.at(s.applied.index + 1);
        if (e.kind() == entry_kind::lost)
            return;
        ++s.applied.index;
        s.applied.proposed = e.proposed();
        if (e.kind() == entry_kind::configuration) {
            error_code ec;
            if (auto next = decode_configuration(e.bytes(), ec); !ec)
                membership.apply_configuration(s, std::move(next));
            // After a restart, the previous members may be gone and unable to report the commit.
            s.log.keep_chosen();
        } else if (auto const from = e.from(); s.applied.take(from)) { // Else it has no effect.
            bool const is_own = from.disk == s.log.disk() && from.boot == s.log.boot() &&
                                s.commands.under_way() != 0;
            auto& c = to_apply.emplace_back();
            c.index = s.applied.index;
            c.ticket = is_own ? s.commands.applied() : 0;
            c.bytes = e.bytes();
            c.disk = from.disk;
            c.boot = from.boot;
        }
    }
}

} // namespace perdure::detail::replication

#endif
