// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_ELECTIONS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_REPLICA_ELECTIONS_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/burst.hpp>
#include <perdure/replicated/detail/consensus/campaign_timing.hpp>
#include <perdure/replicated/detail/consensus/hole_repair.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/replica/catching_up.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_heartbeats.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <utility>

namespace perdure::detail {

/// Paxos phase 1 of a replica: when it campaigns, whom it promises, and when it stops leading.
class replica_elections {
public:
    // -- winning an election

    time_point election_deadline(replica_state const& s) const
    {
        return (std::max)(detail::election_deadline(s.me()), no_campaign_before_);
    }

    void postpone_campaign(time_point until)
    {
        no_campaign_before_ = (std::max)(no_campaign_before_, until);
    }

    /// Pre-vote: a member campaigns only after a quorum has responded, and named no live leader. A
    /// member that was cut off reaches a quorum before it knows the leader, so only responses from
    /// the deadline on count. On a full link TCP may starve all followers but one for seconds, and
    /// that one's news is old. So a member with a strained link waits until its quorum and all its
    /// neighbours have given the leader up too.
    void campaign_if_due(replica_state& s, time_point now)
    {
        // Another ballot would only wait behind the last promise.
        if (s.role.leading() || s.outbox.stored_promise() < s.log.promised())
            return;
        auto const deadline = election_deadline(s);
        if (now < deadline || !s.me().may_campaign())
            return;
        if (s.is_excluded()) // It would campaign for ever, because it gets no further entries.
            return;
        bool const is_strained = s.me().is_strained();
        auto const agrees = [&](member_report const& r) {
            return r.asked >= deadline && !(r.keeps_leader && is_strained);
        };
        if (s.me().reaches_quorum(s.applied.members, now, agrees) &&
            !(is_strained && s.me().neighbour_keeps_leader(now)))
            campaign(s, now, {});
        else if (s.last_heartbeat < deadline)
            replica_heartbeats::broadcast_heartbeat(s, now);
    }

    /// Paxos phase 1a (Raft: RequestVote). following::reply responds at the end of the step.
    static void on_prepare(replica_state& s, message const& m, time_point now)
    {
        auto const transferred_by = prepare_request::of(m).transferred_by;
        if (!s.is_from_member(m) || !s.has_highest_ballot(m) ||
            now < lease_expiry(s.me(), m.from, transferred_by))
            return;
        s.promise(m.attempt, now);
        if (!s.me().is_sending(m.from, message_kind::promise))
            s.follower.promised(m);
        hole_repair::on_prepare(m, s.log);
    }

    /// Paxos phase 1b. A promise carries no committed entries, so the candidate fetches those.
    static void on_promise(replica_state& s, message&& m)
    {
        if (!s.is_from_member(m))
            return;
        if (s.me().is_sending(m.from, message_kind::sync))
            return;
        if (s.role.preparing() && m.chosen > s.log.chosen())
            s.follower.ask(m.from, s.applied.index, s.log, s.outbox);
        hole_repair::on_promise(s.me(), m, s.outbox);
        // The promise has waited for a disk. Its sender has learned more entries meanwhile, and
        // this leader has dropped them, so under load no sync would ever fit. The index only says
        // where the sync begins: a member that has less refuses it, and only acceptances count.
        if (auto const* const r = s.heartbeats.find(m.from); r && r->disk == m.disk &&
                                                             r->diverged == 0 && s.role.leading() &&
                                                             m.chosen < s.log.base()) {
            m.chosen = (std::max)(m.chosen, (std::min)(r->chosen, s.log.chosen()));
            // After a restart the member may have less, and would refuse the same sync again.
            if (auto const* const f = s.role.find(m.from, m.disk);
                f && f->synced && f->through == 0 && f->chosen == m.chosen)
                return;
        }
        s.role.promised(std::move(m));
    }

    void try_to_become_leader(replica_state& s, time_point now)
    {
        BOOST_ASSERT(s.role.preparing() && s.role.attempt() == s.log.promised());
        if (s.applied.index == s.log.chosen() && s.applied.index < s.role.known_chosen())
            s.log.choose(holes_.proven_commit(s.me()));
        if (s.applied.index < (std::max)(s.role.known_chosen(), s.log.chosen()))
            return; // Those entries may change the members, and so the quorum.
        if (!s.role.lead(*s.quorum, s.options.self, s.log))
            s.step_down();
        s.note_quorum_contact(now);
    }

    // -- leadership transfer

    bool hand_over(replica_state& s, member_id to, time_point now)
    {
        auto const* const r = s.heartbeats.find(to);
        if (!s.role.leading() || !r || !pulse::counts(*r, s.applied.members) ||
            !s.me().is_active(*r, now) || !s.role.keeps_up(to, r->disk))
            return false;
        if (s.role.heir() != to) { // A repeated request does not extend the deadline.
            s.role.hand_over(to, s.log);
            transfer_deadline_ = now + s.me().timeout_of(to);
        }
        return true;
    }

    void cancel_overdue_transfer(replica_state& s, time_point now) const
    {
        if (now >= transfer_deadline_)
            s.role.hand_over(0, s.log);
    }

    /// Raft: TimeoutNow. The sender need not be a member, because it may just have removed itself.
    void on_leadership_transfer(replica_state const& s, message const& m)
    {
        if (s.has_highest_ballot(m))
            transferred_by_ = m.attempt;
    }

    void campaign_if_transferred(replica_state& s, time_point now)
    {
        auto const by = std::exchange(transferred_by_, {});
        if (by && by == s.log.promised() && s.me().may_campaign() &&
            now >= lease_expiry(s.me(), s.options.self, by))
            campaign(s, now, by);
    }

    // -- stepping down

    /// Any evidence of a higher ballot ends leadership: a member's promise, or a leader that any
    /// member knows of. That member accepts nothing until an even higher ballot leads.
    static void step_down_if_superseded(replica_state& s, ballot promised)
    {
        if (s.role.leading() && (std::max)(promised, s.election.leader()) > s.role.attempt())
            s.step_down();
    }

    /// Raft: CheckQuorum. After one timeout a leader takes no commands, and others may campaign. It
    /// steps down only later, because followers that wait behind a burst would elect nobody meanwhile.
    /// With read leases it cannot wait, because its heartbeats keep followers from voting.
    static void check_quorum(replica_state& s, time_point now)
    {
        auto const timeouts = s.options.read_lease.count() != 0 ? 1 : burst_patience;
        if (s.role.leading() &&
            now >= s.election.last_seen() + timeouts * s.options.election_timeout)
            s.step_down();
    }

    /// Returns whether a quorum rejects a leader that still runs. That leader steps down.
    bool check_leader(replica_state& s, time_point now)
    {
        auto const leader = s.election.leader();
        if (!check_leader_reachable(s.me(), s.election, now) ||
            !(s.role.leading() ? s.connections.any() : s.connections.is_connected(leader.member)))
            return false;
        s.connections.watch().on_rejected(leader, now);
        s.update_timeout();
        if (s.role.leading())
            s.step_down();
        return true;
    }

    /// Steps down. A leader asks its best follower to campaign, which spares the group a timeout.
    static void resign(replica_state& s, time_point now)
    {
        auto const& followers = s.role.followers();
        auto const target =
            std::ranges::max_element(followers, {}, [&](follower_progress const& f) {
                auto const* const r = s.heartbeats.find(f.id);
                return std::tuple(f.votes && r && s.me().is_active(*r, now), !s.has_bad_link(f.id),
                                  f.through);
            });
        if (s.role.leading() && target != followers.end())
            s.outbox.send(target->id, s.outbox.make(message_kind::hand_over, s.log));
        s.step_down();
    }

private:
    // Begins Paxos phase 1.
    void campaign(replica_state& s, time_point now, ballot transferred_by)
    {
        BOOST_ASSERT(!s.outbox.silent() && s.me().may_campaign());
        s.promise(unused_ballot(s.me(), s.random), now);
        s.role.prepare(s.log, s.applied.members, s.options.self, transferred_by);
        s.role.queue().set_limits(s.options);
        holes_.on_campaign(s.me());
        s.role.ask_for_promises(s.log, s.outbox);
        if (s.log.length() == 1) // The others may not know yet that there is a group.
            for (auto const& r : s.heartbeats.reports())
                catching_up::send_committed(s, r.id, 1, now);
    }

    time_point no_campaign_before_ = (time_point::min)();
    time_point transfer_deadline_{};
    ballot transferred_by_{}; // the leader that has asked this member to campaign, in this step
    hole_repair holes_;
};

} // namespace perdure::detail

#endif
