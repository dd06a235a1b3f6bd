// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_INVARIANTS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_INVARIANTS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>

#include <algorithm>
#include <cstddef>

namespace perdure::detail {

/** The invariants of a replica_core, and their assertions. A member asserts its own share of each.
 *  The searches compare the members' logs with each other.
 *
 *  1. The log reaches back to the snapshot, and snapshot <= applied index <= commit index.
 *     Entries that the driver can read again may leave memory sooner, except during a rewrite.
 *     Raft: lastApplied <= commitIndex. Paxos: a learner executes only chosen values.
 *  2. A candidate or leader uses its own ballot, and has promised no higher one.
 *     Raft: Election Safety. Paxos: no two proposers share a ballot.
 *  3. A leader has its promise on disk, and a log without holes that it accepted at its ballot.
 *     That log has every committed entry. Raft: Leader Completeness, by refusing votes to a worse
 *     log. Paxos, and here: P2c, by adopting the best log of a quorum.
 *  4. Two logs with the same ballot at an index are equal up to there.
 *     Raft: Log Matching. Paxos: one value for each ballot and slot.
 *  5. An entry commits when a quorum has it on disk at the leader's own ballot, and never changes
 *     afterwards. Raft: State Machine Safety, and the rule that only the current term's entries are
 *     counted. Paxos: a value is chosen when a quorum has accepted it in one ballot.
 *  6. A promise or an acknowledgement leaves only after it is on disk.
 *     Raft: persist before responding. Paxos: acceptors use stable storage.
 *  7. At most one change of members is in flight, and the quorums before and after it intersect.
 *     Raft: single-server changes. Paxos: reconfiguration with a window of one.
 *  8. Entries of the log go only to ids in the newest committed configuration: see member_gate.
 */
class replica_invariants {
public:
    /// Call it at the end of each step.
    void check([[maybe_unused]] replica_state const& s,
               [[maybe_unused]] replica_effects const& effects)
    {
        PERDURE_COSTLY_ASSERT(indexes_are_ordered(s));           // 1
        PERDURE_COSTLY_ASSERT(uses_own_ballot(s));               // 2
        PERDURE_COSTLY_ASSERT(leader_is_complete(s));            // 3
        PERDURE_COSTLY_ASSERT(leader_only_appends(s));           // 4
        PERDURE_COSTLY_ASSERT(applied_entry_stays(s));           // 5
        PERDURE_COSTLY_ASSERT(votes_are_stored(s, effects));     // 6
        PERDURE_COSTLY_ASSERT(changes_members_one_at_a_time(s)); // 7
        PERDURE_COSTLY_ASSERT(only_members_read(s, effects));    // 8
        led_ = s.role.leading() ? s.role.attempt() : ballot();
        length_ = s.log.length();
    }

    /// Invariant 5, for a leader that is about to commit this entry.
    static bool quorum_has_stored(replica_state const& s, log_index entry)
    {
        std::size_t copies = s.me().is_voter() && s.outbox.stored_length(s.role.attempt()) >= entry;
        for (auto const& m : s.applied.members.members)
            if (auto const* const f = s.role.find(m.id, m.disk); f && f->through >= entry)
                copies += m.role == member_role::voter;
        return copies >= s.quorum->sizes().acceptances;
    }

private:
    static bool indexes_are_ordered(replica_state const& s)
    {
        bool const needs_all = s.log.begins_anew() || s.log.rewrites();
        return s.log.base() <= (needs_all ? s.log.snapshot() : s.applied.index) &&
               s.log.snapshot() <= s.applied.index && s.applied.index <= s.log.chosen();
    }

    static bool uses_own_ballot(replica_state const& s)
    {
        return s.me().is_follower() ||
               (s.role.attempt() == s.log.promised() && s.role.attempt().member == s.options.self);
    }

    static bool leader_is_complete(replica_state const& s)
    {
        return !s.role.leading() ||
               (s.log.accepted() == s.role.attempt() &&
                s.outbox.stored_promise() == s.role.attempt() && s.log.whole());
    }

    // Only its leader makes the entries of a ballot. So logs match if no leader reuses an index.
    bool leader_only_appends(replica_state const& s) const
    {
        if (!s.role.leading())
            return true;
        for (auto i = last_checked(s) + 1; i <= s.log.length(); ++i)
            if (s.log.proposed(i) != s.role.attempt())
                return false;
        return last_checked(s) <= s.log.length();
    }

    static bool applied_entry_stays(replica_state const& s)
    {
        return s.log.proposed(s.applied.index) == s.applied.proposed;
    }

    static bool votes_are_stored(replica_state const& s, replica_effects const& effects)
    {
        return std::ranges::all_of(effects.messages, [&](outgoing_message const& sent) {
            auto const& m = sent.message;
            if (m.kind == message_kind::prepare || m.kind == message_kind::promise)
                return m.attempt <= s.outbox.stored_promise();
            // A later write may have replaced the entries that were acknowledged.
            return m.kind != message_kind::accepted ||
                   m.length <= s.outbox.stored_length(m.attempt) ||
                   m.attempt < s.outbox.stored_promise() || m.chosen < s.outbox.stored_chosen();
        });
    }

    bool changes_members_one_at_a_time(replica_state const& s) const
    {
        if (!s.role.leading())
            return true;
        auto const is_change = [&](log_index i) {
            return s.log.at(i).kind() == entry_kind::configuration;
        };
        for (auto i = (std::max)(last_checked(s), s.applied.index) + 1; i <= s.log.length(); ++i) {
            if (!is_change(i))
                continue;
            for (auto earlier = s.applied.index + 1; earlier < i; ++earlier)
                if (is_change(earlier))
                    return false;
            error_code ec;
            if (!may_follow(s.applied.members, decode_configuration(s.log.at(i).bytes(), ec)))
                return false;
        }
        return true;
    }

    static bool only_members_read(replica_state const& s, replica_effects const& effects)
    {
        return s.gate.members().index >= s.applied.members.index &&
               std::ranges::none_of(effects.messages, [&](outgoing_message const& sent) {
                   return s.gate.blocks(sent);
               });
    }

    // The leader has appended the entries after this one since the last check.
    log_index last_checked(replica_state const& s) const
    {
        return (std::max)(s.log.base(), led_ == s.role.attempt() ? length_ : s.role.inherited());
    }

    ballot led_{};         // in the last step; the default if this member did not lead
    log_index length_ = 0; // of the log after that step
};

} // namespace perdure::detail

#endif
