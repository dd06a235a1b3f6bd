// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_MESSAGE_HPP
#define PERDURE_REPLICATED_CONSENSUS_MESSAGE_HPP

#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/entry.hpp>

#include <cstdint>
#include <string_view>
#include <vector>

namespace perdure {

/// The kinds of messages between the members of a replicated log. docs/replicated.md explains when
/// each is sent.
enum class message_kind : std::uint8_t {
    /// A heartbeat, which asks for the receiver's progress. Heartbeats also confirm reads.
    ask = 1,
    answer,  ///< The response to a heartbeat.
    prepare, ///< Phase 1: asks for a promise to this ballot, and for the accepted entries.
    /// The response to a prepare. Without a prepare, it requests the log that the ballot began
    /// with.
    promise,
    sync,     ///< Phase 2, once for each follower: replaces the entries that are not chosen.
    accept,   ///< Phase 2: more entries, and the commit index.
    accepted, ///< The sender's disk has the log up to `length`, at this ballot.
    learn,    ///< A catch-up request for chosen entries.
    learned,  ///< The catch-up response: entries, or the index of a snapshot to fetch instead.
    submit,   ///< Commands for the leader.
    hand_over ///< The leader asks a member to lead.
};

/// One message. Each field's comment names the kinds that use it. Other kinds leave it at its
/// default.
struct message {
    /// The kind, which decides which fields are used.
    message_kind kind = message_kind::ask;

    // All kinds identify the sender.
    /// The sender's id.
    member_id from = 0;
    std::uint64_t disk = 0;  ///< The sender's disk; see configured_member.
    std::uint64_t group = 0; ///< The sender's group; 0: none yet.

    /// The ballot that the message is about. ask, answer: the highest that the sender promised.
    ballot attempt{};
    /// prepare, promise: the ballot at which the sender accepted its log. ask, answer: the ballot
    /// of the leader that the sender cannot reach, if any.
    ballot accepted{};
    /// ask, answer, prepare, promise, accepted: the length of the sender's log.
    log_index length = 0;
    log_index chosen = 0; ///< All but submit: the sender's commit index.
    /// promise, sync, accept, learned: the index of the first of `entries`. learn: the first index
    /// wanted. answer: 1 more than the commit index on the sender's disk; 0 up to release 0.3.0.
    log_index first = 0;
    std::uint64_t round = 0; ///< ask, answer: the heartbeat's round, which is never reused.
    /// ask, answer: when the heartbeat was sent, in nanoseconds of its sender's clock.
    std::int64_t asked = 0;
    /// ask: for this many nanoseconds, the receiver must promise only to the sender.
    std::int64_t lease = 0;
    /// answer: the last leader that the sender knows of. prepare: the leader that handed over to
    /// the sender, whose lease therefore does not matter. Other kinds: the leader that proposed
    /// the sender's last chosen entry; the default if that is unknown.
    ballot leader{};
    /// answer: nanoseconds since that leader was certainly in touch with a quorum.
    std::int64_t silence = 0;
    /// learned: the requested entries are only in the snapshot at this index. answer: the group
    /// that sends heartbeats to the sender, which has no group yet.
    log_index snapshot = 0;
    /// answer: the sender leads, and has chosen every entry that earlier ballots may have chosen.
    /// promise: it lacks some accepted entries, so it must not be counted. learned: sender and
    /// receiver have chosen different entries at `first`. ask: the sender's log has a damaged
    /// tail, so it takes no part yet.
    bool flag = false;
    bool leased = false;              ///< answer: the sender leads, and holds a read lease.
    std::vector<log_entry> entries{}; ///< The entries of promise, sync, accept, learned and submit.

    /// Lists the sent fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& m)
    {
        io(m.kind, m.flag, m.leased, m.from, m.disk, m.group, m.attempt, m.accepted, m.length,
           m.chosen, m.first, m.round, m.asked, m.lease, m.leader, m.silence, m.snapshot);
    }
};

} // namespace perdure

#endif
