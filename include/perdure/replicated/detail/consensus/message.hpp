// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MESSAGE_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/entry_batch.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// The kinds of messages between the members of a replicated log. docs/consensus.md explains when
/// each is sent, and names its counterpart in Raft.
enum class message_kind : std::uint8_t {
    /// A heartbeat, which asks for the receiver's progress. Heartbeats also confirm reads.
    ask = 1,
    answer,  ///< A heartbeat response.
    prepare, ///< Phase 1a: asks for a promise to this ballot, and for the accepted entries.
    /// Phase 1b: the response to a prepare. Without a prepare, it requests a sync.
    promise,
    sync,     ///< Phase 2a, once for each follower: replaces its uncommitted entries.
    accept,   ///< Phase 2a: more entries, and the commit index.
    accepted, ///< Phase 2b: the sender's disk has the log up to `length`, at this ballot.
    learn,    ///< A catch-up request for committed entries.
    learned,  ///< The catch-up response: entries, or the index of a snapshot to fetch instead.
    submit,   ///< Commands that a member forwards to the leader.
    hand_over ///< A leadership transfer: the leader asks a member to campaign at once.
};

/// One message, as it travels. Each field's comment names the kinds that use it. The meaning of
/// some fields depends on the kind; detail/message_bodies.hpp has a name for each meaning.
struct message {
    /// The kind, which decides which fields are used.
    message_kind kind = message_kind::ask;

    // All kinds identify the sender.
    /// The sender's id.
    member_id from = 0;
    std::uint64_t disk = 0;  ///< The sender's disk; see configured_member.
    std::uint64_t group = 0; ///< The sender's group; 0: none yet.

    /// The sender's promised ballot (Raft: its term).
    ballot attempt{};
    /// prepare, promise: the ballot at which the sender accepted its log. ask, answer: the ballot
    /// of the leader that the sender cannot reach, if any.
    ballot accepted{};
    /// ask, answer, prepare, promise, accepted: the last index of the sender's log.
    log_index length = 0;
    log_index chosen = 0; ///< All but submit: the sender's commit index.
    /// The index of the first of `entries`. learn: the first index wanted. answer: 1 more than the
    /// commit index on the sender's disk.
    log_index first = 0;
    std::uint64_t round = 0; ///< ask, answer: the heartbeat's round, which is never reused.
    /// ask, answer: when the heartbeat was sent, in nanoseconds of its sender's clock.
    std::int64_t asked = 0;
    /// ask: for this many nanoseconds, the receiver must promise only to the sender. answer: the
    /// nanoseconds that the sender's disk needs for a write, with all bits inverted if it is stalled.
    std::int64_t lease = 0;
    /// answer: the last leader that the sender knows of. prepare: the leader that transferred
    /// leadership to the sender, and so gave up its lease. Other kinds: the ballot of the sender's
    /// last committed entry; the default if that is unknown.
    ballot leader{};
    /// answer: nanoseconds since that leader was certainly in contact with a quorum.
    std::int64_t silence = 0;
    /// learned: the requested entries are only in the snapshot at this index. answer: the group
    /// that sends heartbeats to the sender, which has no group yet. promise: a lost entry.
    log_index snapshot = 0;
    /// answer: the sender leads, and has committed every entry that earlier leaders may have
    /// committed. promise: it only requests a sync, and counts for no quorum. learned: sender and
    /// receiver have committed different entries at `first`. ask: the sender's log has a damaged
    /// tail, so it takes no part yet.
    bool flag = false;
    /// answer: with `flag`, the sender holds a read lease. Without, it still waits for its leader.
    bool leased = false;
    std::vector<log_entry> entries{}; ///< Of prepare, promise, sync, accept, learned and submit.
    /// Private to perdure's own driver, whose accepts have their entries here. Otherwise empty.
    detail::entry_batch batch{};

    /// Lists the sent fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& m)
    {
        io(m.kind, m.flag, m.leased, m.from, m.disk, m.group, m.attempt, m.accepted, m.length,
           m.chosen, m.first, m.round, m.asked, m.lease, m.leader, m.silence, m.snapshot);
    }
};

/// The number of a message's entries, in either form.
inline std::size_t entry_count(message const& m) noexcept
{
    return m.entries.size() + m.batch.count;
}

} // namespace perdure::detail

#endif
