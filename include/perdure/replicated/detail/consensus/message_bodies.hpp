// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_BODIES_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_BODIES_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstdint>

/* Names for the fields of a `message` whose meaning depends on its kind. Only this file touches
 * them. `of` reads a body from a message, and `into` writes it into one from outbox::make.
 *
 * The other fields mean the same in every kind that uses them:
 *
 *     attempt          the sender's promised ballot (Raft: term)
 *     length, chosen   the sender's last index and commit index
 *     first, entries   log entries, and the index of the first one
 */
namespace perdure::detail {

/// message_kind::ask. Every member sends it to every other one.
struct heartbeat_request {
    std::uint64_t round = 0; ///< Never reused, so it identifies the responses.
    time_point sent_at{};    ///< By the sender's clock.
    /// For this long, the receiver must promise only to the sender.
    std::chrono::nanoseconds lease{0};
    ballot unreachable_leader{};   ///< The leader, if the sender cannot reach it in time.
    bool has_damaged_tail = false; ///< The sender takes no part yet; see tail_recovery.

    static heartbeat_request of(message const& m)
    {
        return {.round = m.round,
                .sent_at = time_point(std::chrono::nanoseconds(m.asked)),
                .lease = std::chrono::nanoseconds(m.lease),
                .unreachable_leader = m.accepted,
                .has_damaged_tail = m.flag};
    }
    message into(message m) const
    {
        m.round = round;
        m.asked = sent_at.time_since_epoch().count();
        m.lease = lease.count();
        m.accepted = unreachable_leader;
        m.flag = has_damaged_tail;
        return m;
    }
};

/// message_kind::answer.
struct heartbeat_response {
    std::uint64_t round = 0;        ///< Copied from the heartbeat.
    time_point heartbeat_sent_at{}; ///< Copied from the heartbeat, so by the receiver's clock.
    ballot known_leader{};          ///< The last leader that the sender knows of.
    /// The time since that leader was certainly in contact with a quorum.
    std::chrono::nanoseconds since_quorum_contact{0};
    ballot unreachable_leader{}; ///< The leader, if the sender cannot reach it in time.
    /// The sender leads a quorum, and has committed every entry that earlier leaders may have.
    bool is_settled_leader = false;
    bool holds_lease = false; ///< The sender leads, and holds a read lease.
    /// The sender still has a leader: itself, or one whose strained link has a longer timeout.
    bool keeps_leader = false;
    /// The commit index on the sender's disk.
    log_index stored_commit = 0;
    /// While the sender has no group: a group that sends it heartbeats, or 0.
    std::uint64_t contacted_by_group = 0;
    /// The time that the sender's disk needs for a write.
    std::chrono::nanoseconds disk_delay{0};
    bool is_stalled = false; ///< The sender cannot store, while a quorum without it can.

    /// Whether it has `stored_commit`. A member that omits that is too old for this release.
    static bool is_complete(message const& m) { return m.first != 0; }
    static heartbeat_response of(message const& m)
    {
        return {.round = m.round,
                .heartbeat_sent_at = time_point(std::chrono::nanoseconds(m.asked)),
                .known_leader = m.leader,
                .since_quorum_contact = std::chrono::nanoseconds(m.silence),
                .unreachable_leader = m.accepted,
                .is_settled_leader = m.flag,
                .holds_lease = m.flag && m.leased,
                .keeps_leader = m.flag || m.leased,
                .stored_commit = is_complete(m) ? m.first - 1 : 0,
                .contacted_by_group = m.snapshot,
                .disk_delay = std::chrono::nanoseconds(m.lease < 0 ? ~m.lease : m.lease),
                .is_stalled = m.lease < 0};
    }
    message into(message m) const
    {
        m.round = round;
        m.asked = heartbeat_sent_at.time_since_epoch().count();
        m.leader = known_leader;
        m.silence = since_quorum_contact.count();
        m.accepted = unreachable_leader;
        m.flag = is_settled_leader;
        m.leased = is_settled_leader ? holds_lease : keeps_leader;
        m.first = stored_commit + 1;
        m.snapshot = contacted_by_group;
        m.lease = is_stalled ? ~disk_delay.count() : disk_delay.count();
        return m;
    }
};

/// message_kind::prepare: Paxos phase 1a (Raft: RequestVote).
struct prepare_request {
    ballot accepted_ballot{}; ///< The ballot at which the candidate accepted its log.
    /// The leader that transferred leadership to the candidate, and so gave up its lease.
    ballot transferred_by{};

    static prepare_request of(message const& m)
    {
        return {.accepted_ballot = m.accepted, .transferred_by = m.leader};
    }
    message into(message m) const
    {
        m.accepted = accepted_ballot;
        m.leader = transferred_by;
        return m;
    }
};

/// message_kind::promise: Paxos phase 1b (Raft: a granted vote). If the sender's log is better than
/// the candidate's, the message carries the sender's uncommitted entries.
struct promise_response {
    ballot accepted_ballot{}; ///< The ballot at which the sender accepted its log.
    /// The promise only asks the leader for its log, and counts for no quorum. Either no prepare
    /// requested it, or the sender's disk has lost entries that it must carry.
    bool only_requests_sync = false;
    log_index hole = 0; ///< The first of those entries, or 0; see hole_repair.

    static promise_response of(message const& m)
    {
        return {.accepted_ballot = m.accepted, .only_requests_sync = m.flag, .hole = m.snapshot};
    }
    message into(message m) const
    {
        m.accepted = accepted_ballot;
        m.flag = only_requests_sync;
        m.snapshot = hole;
        return m;
    }
};

/// message_kind::learned, if it reports that sender and receiver have committed different entries.
struct divergence_notice {
    log_index index = 0; ///< Where the entries differ.

    static bool is(message const& m) { return m.kind == message_kind::learned && m.flag; }
    static divergence_notice of(message const& m) { return {.index = m.first}; }
    message into(message m) const
    {
        m.flag = true;
        m.first = index;
        return m;
    }
};

/// Whether one message repeats another, if both report the same log.
inline bool has_same_purpose(message const& a, message const& b)
{
    return a.kind == b.kind && a.attempt == b.attempt && a.flag == b.flag;
}

/// The ballot of the sender's last committed entry. The default if the message does not carry it.
inline ballot commit_ballot(message const& m)
{
    bool const names_a_leader = m.kind == message_kind::answer || m.kind == message_kind::prepare;
    return names_a_leader ? ballot() : m.leader;
}
inline void set_commit_ballot(message& m, ballot b)
{
    m.leader = b;
}

} // namespace perdure::detail

#endif
