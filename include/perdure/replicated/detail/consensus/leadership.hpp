// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADERSHIP_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADERSHIP_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/append_queue.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/outbox.hpp>
#include <perdure/replicated/detail/consensus/send_delay.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A leader's record of one follower (etcd: `Progress`).
struct follower_progress {
    /// The follower's id.
    member_id id = 0;
    /// Its disk; see configured_member.
    std::uint64_t disk = 0;
    /// It is a voter, so it counts for quorums.
    bool votes = false;
    bool answered = false; ///< It promised this ballot.
    bool promised = false; ///< Its promise also reported all entries that it had accepted.
    bool waits = false;    ///< It waits for a sync: the log that this ballot began with.
    bool synced = false;   ///< The sync was sent, so accepts may follow (etcd: `StateReplicate`).
    log_index chosen = 0;  ///< Its commit index when it promised.
    log_index through = 0; ///< The match index: its disk has the log up to here, at this ballot.
    log_index next = 1;    ///< The next index: the next entry to send.
    log_index told = 0;    ///< The commit index that was last sent to it.
    /// The index from which entries were last resent. It prevents resending twice for one response.
    log_index rewound = 0;
    unsigned quiet = 0;                 ///< Heartbeat intervals without progress.
    std::vector<log_index> under_way{}; ///< The messages in flight, each by its last index.
    log_index awaited = 0; ///< The last command that it forwarded. Its caller waits for the commit.
    bool is_spare = false; ///< The last commit did not need it.
    unsigned overdue = 0;  ///< As `quiet`, without the time that its entries were on their way.
};

/** The roles of candidate and leader (Paxos: the proposer), for one ballot.
 *
 *  Phase 1 finds the log to continue from. Among a quorum's logs it picks those that were accepted
 *  at the highest ballot, and of those the longest. That log has every entry that an earlier ballot
 *  may have committed. Phase 2 replicates it to all members. An entry commits when a quorum has it
 *  on disk *at this ballot*. Copies from earlier ballots do not count.
 *
 *  Invariants:
 *  1. A follower's match index lies before the next entry to send.
 *  2. Messages in flight are in order, and end before that entry.
 *  3. A follower whose sync was sent counts as having answered, so a lost sync is repeated.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class leadership {
public:
    /// A member's role: follower, candidate or leader.
    enum class phase : std::uint8_t {
        none,      ///< Follower.
        preparing, ///< Candidate: it asks for promises.
        leading,   ///< Leader: it has a quorum's promises.
    };

    /// This member's role.
    phase now_in() const { return phase_; }
    /// Whether it is the leader, which replicates its log (phase 2).
    bool leading() const { return phase_ == phase::leading; }
    /// Whether it is a candidate, which waits for promises (phase 1).
    bool preparing() const { return phase_ == phase::preparing; }
    /// The ballot of this candidate or leader (Raft: its term).
    ballot attempt() const { return ballot_; }
    /// The progress of all other members.
    std::vector<follower_progress> const& followers() const { return followers_; }
    /// Null if there is no such member with this disk.
    follower_progress const* find(member_id id, std::uint64_t disk) const
    {
        auto const at =
            std::find_if(followers_.begin(), followers_.end(),
                         [&](follower_progress const& f) { return f.id == id && f.disk == disk; });
        return at == followers_.end() ? nullptr : &*at;
    }
    /// The last index at the election. Earlier leaders may have committed entries up to here.
    log_index inherited() const { return inherited_; }
    /// Whether this member leads, and has committed all entries up to inherited(). Raft gets there
    /// by committing a no-op. Before that, the leader's commit index may be outdated.
    bool settled(replicated_log const& log) const
    {
        return leading() && log.chosen() >= inherited_;
    }

    // -- phase 1

    /// Becomes a candidate, with the ballot that the log promised last. `agreed` is the ballot
    /// whose leader transferred leadership to this member, or the default.
    void prepare(replicated_log const& log, configuration const& members, member_id self,
                 ballot agreed)
    {
        *this = {};
        phase_ = phase::preparing;
        ballot_ = log.promised();
        transferred_by_ = agreed;
        best_log_ = {log.accepted(), log.length()};
        follow(members, self);
    }

    /// Sets the followers. Members that were followers before keep their progress.
    void follow(configuration const& members, member_id self)
    {
        std::vector<follower_progress> next;
        for (auto const& m : members.members) {
            if (m.id == self)
                continue;
            auto* const known = progress(m.id, m.disk);
            next.push_back(known ? std::move(*known)
                                 : follower_progress{.id = m.id, .disk = m.disk});
            next.back().votes = m.role == member_role::voter;
            next.back().is_spare = false; // The quorum may need it now.
        }
        followers_ = std::move(next);
        to_append_.forget_filtered();
    }

    /// Sends a prepare to the members that have not responded yet.
    void ask_for_promises(replicated_log const& log, outbox& out) const
    {
        for (auto const& f : followers_) {
            if (f.answered)
                continue;
            detail::prepare_request request{.accepted_ballot = log.accepted(),
                                            .transferred_by = transferred_by_};
            out.send_stored(f.id, request.into(out.make(message_kind::prepare, log)), log);
        }
    }

    /// Handles a promise, which may be for another ballot.
    void promised(message&& m)
    {
        auto const promise = detail::promise_response::of(m);
        auto* const f = progress(m.from, m.disk);
        if (!f || phase_ == phase::none || m.attempt != ballot_)
            return;
        if (leading() && f->synced && !promise.only_requests_sync)
            return; // A late response to the prepare.
        f->answered = f->waits = true;
        f->synced = false;
        f->chosen = m.chosen;
        f->through = 0;
        if (!preparing())
            return;
        highest_commit_ = (std::max)(highest_commit_, m.chosen);
        std::pair const log(promise.accepted_ballot, m.length);
        // A promise with a better log counts only if it includes the entries.
        if (promise.only_requests_sync ||
            (log > best_log_ && m.first + m.entries.size() != m.length + 1))
            return;
        f->promised = true;
        if (log <= best_log_)
            return;
        best_log_ = log;
        best_first_ = m.first;
        best_entries_ = std::move(m.entries);
    }

    /// The highest commit index among the promises. A candidate must apply the log up to there
    /// before it leads.
    log_index known_chosen() const { return highest_commit_; }
    /// Whether a quorum has promised, with no log of a later ballot than this.
    bool has_newest_log(quorum_system const& quorum, member_id self,
                        replicated_log const& log) const
    {
        return best_log_.first == log.accepted() && quorum.enough_promises(promised_members(self));
    }

    /** Becomes the leader if a quorum has promised, including this member. Adopts the best log.
     *
     *  @returns false if the best log contradicts the entries that are committed here, because a
     *  later leader has committed more since.
     */
    bool lead(quorum_system const& quorum, member_id self, replicated_log& log)
    {
        auto const promises = promised_members(self);
        if (!quorum.enough_promises(promises))
            return true;
        if (best_first_ == 0) {
            log.adopt(ballot_);
        } else {
            BOOST_ASSERT(best_first_ + best_entries_.size() == best_log_.second + 1);
            auto const at = log.chosen();
            if (best_log_.second < at || best_first_ > at + 1 ||
                (at >= best_first_ &&
                 best_entries_[static_cast<std::size_t>(at - best_first_)].proposed !=
                     log.proposed(at)))
                return false;
            log.adopt(ballot_, best_first_, std::exchange(best_entries_, {}));
        }
        BOOST_ASSERT(log.accepted() == ballot_);
        inherited_ = log.length();
        to_append_.inherit(log);
        phase_ = phase::leading;
        return true;
    }

    // -- phase 2

    /// Queues commands from any member for the log.
    void take(std::vector<log_entry> commands) { to_append_.push(std::move(commands)); }

    /// Drops the queued commands that would have no effect, such as the copies that members resend
    /// while nothing commits. `applied` is the point of this member's state.
    void drop_duplicates(log_point const& applied, replicated_log const& log)
    {
        to_append_.filter(applied, log);
    }

    /// Appends the queued commands to the log, as far as it has room.
    /// @returns the size of the new entries.
    std::size_t append_queued(replicated_log& log)
    {
        if (to_append_.empty() || !may_append(log))
            return 0;
        return to_append_.drain(log, [&](log_entry& e) {
            BOOST_ASSERT(e.kind == entry_kind::command);
            e.proposed = ballot_;
            if (e.from.disk != log.disk())
                note_forwarded(e.from.disk, log.length() + 1);
            log.append(e);
        });
    }
    /// The queued commands, and their limits.
    detail::append_queue& queue() { return to_append_; }

    /// Sends each follower the entries that it lacks, and the commit index. `size` is the
    /// approximate size of a message. `most` limits the messages in flight to one follower.
    /// `catch_up(member, first)` sends committed entries.
    void replicate(replicated_log const& log, outbox& out, std::size_t size, std::size_t most,
                   detail::deferrals may_defer, auto const& catch_up)
    {
        if (transfer_target_ != 0)
            may_defer = {};
        if (!may_defer.spare_entries)
            due_for_all_ = log.length();
        holds_entries_ = owes_commit_ = false;
        for (auto& f : followers_) {
            if (std::exchange(f.waits, false))
                send_sync(f, log, catch_up, out, size);
            if (f.next <= log.base() && f.synced) // The entries that it needs are compacted.
                restart_sync(f);
            if (may_defer.spare_entries && may_hold_entries(f, log)) {
                holds_entries_ = true; // They will carry the commit index.
                continue;
            }
            if (f.synced)
                send_accepts(f, log, out, size, is_stalled(f) ? 1 : most);
            if (lacks_commit(f, log) && (!may_defer.commit || needs_commit(f)))
                send_accept(f, {}, log, out);
            owes_commit_ = owes_commit_ || lacks_commit(f, log);
            if (f.id == transfer_target_ && f.synced && f.through == log.length()) {
                transfer_target_ = 0;
                has_transferred_ = true;
                out.send(f.id, out.make(message_kind::hand_over, log));
            }
        }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    /// Whether replicate() has deferred the commit index for a follower.
    bool owes_commit() const { return owes_commit_; }
    /// Whether replicate() has held entries back from a spare follower.
    bool holds_entries() const { return holds_entries_; }

    /// Advances a follower's match index: its disk has the log up to the message's length. A
    /// repeated length is a rejection, because the follower lacks the next entries.
    void accepted(message const& m, replicated_log const& log)
    {
        auto* const f = progress(m.from, m.disk);
        if (!f || !f->synced || !leading() || m.attempt != ballot_)
            return;
        BOOST_ASSERT(f->through < f->next);
        auto const length = (std::min)(m.length, log.length());
        if (length > f->through) {
            f->through = length;
            f->next = (std::max)(f->next, length + 1);
            f->quiet = f->overdue = 0;
            std::erase_if(f->under_way, [length](log_index last) { return last <= length; });
        } else if (length == f->through && f->rewound != length + 1) {
            resend_from_match(*f);
        }
    }

    /// The index that may be committed: the highest that `enough` match indexes have reached. `own`
    /// is the last index on this member's disk, or 0 if it does not vote.
    log_index choosable(std::size_t enough, log_index own) const
    {
        return detail::reached_by(
            enough, log_index{0}, own, followers_,
            [](follower_progress const& f) { return f.votes && f.synced ? f.through : 0; });
    }

    /// Notes which followers were not needed to commit this entry.
    void note_commit(log_index at)
    {
        for (auto& f : followers_)
            f.is_spare = !f.votes || f.through < at;
    }

    /// Resends lost messages after one election timeout, two, four, and then every eight. Call it
    /// once in each heartbeat interval. The timer of a follower stands still while
    /// `is_in_transit(follower)`, and only the calls with `is_due(follower)` count for it.
    void look_after(replicated_log const& log, auto const& is_in_transit, auto const& is_due)
    {
        for (auto& f : followers_) {
            if (f.synced && f.through >= log.length()) {
                f.quiet = f.overdue = 0;
            } else if (f.answered && is_due(f)) {
                ++f.quiet;
                if (!is_in_transit(f) && detail::is_resend_due(++f.overdue))
                    resend(f);
            }
        }
    }
    /// The messages in flight to that member are lost with their connection.
    void on_reconnected(member_id id)
    {
        for (auto& f : followers_)
            if (f.id == id && leading() && (f.through == 0 || !f.under_way.empty())) {
                resend(f);
                probe(f); // Perhaps only its responses were lost.
                f.rewound = f.overdue = 0;
            }
    }
    /// A full send queue has dropped the accept that begins at `first`.
    void on_dropped(member_id id, log_index first)
    {
        for (auto& f : followers_)
            if (f.id == id && f.through < first && first < f.next) {
                f.next = first;
                std::erase_if(f.under_way, [first](log_index last) { return last >= first; });
                probe(f);
            }
    }

    // -- leadership transfer and read leases

    /// Whether that follower has acknowledged entries lately, or has the whole log.
    bool keeps_up(member_id id, std::uint64_t disk) const
    {
        auto const* const f = find(id, disk);
        return f && !is_stalled(*f);
    }
    /// Transfers leadership to this voter once it has the whole log. New commands wait from the
    /// moment that the present log was sent to it. 0 cancels the transfer.
    void hand_over(member_id to, replicated_log const& log)
    {
        transfer_target_ = to;
        transfer_index_ = log.length();
    }
    /// The target of the leadership transfer; 0: none.
    member_id heir() const { return transfer_target_; }
    /// Whether the transfer target was asked to campaign, which ends every lease of this leader.
    bool handed_over() const { return has_transferred_; }

    /// Notes that this member has asked the others for a read lease.
    void lease(time_point now) { leased_since_ = (std::min)(leased_since_, now); }
    /// Whether this leader had asked for a lease by `then`, and has not transferred leadership.
    bool leased(time_point then) const
    {
        return leading() && !has_transferred_ && then >= leased_since_;
    }

private:
    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        for (auto const& f : followers_) {
            if (f.through >= f.next)
                return 1;
            if (!std::is_sorted(f.under_way.begin(), f.under_way.end()) ||
                (!f.under_way.empty() && f.under_way.back() >= f.next))
                return 2;
            if (f.synced && !f.answered)
                return 3;
        }
        return 0;
    }

    member_set promised_members(member_id self) const
    {
        member_set promises;
        promises.insert(self);
        for (auto const& f : followers_)
            if (f.promised)
                promises.insert(f.id);
        return promises;
    }

    follower_progress* progress(member_id id, std::uint64_t disk)
    {
        return const_cast<follower_progress*>(find(id, disk));
    }

    // Commands wait while a change of members is in flight, and during the end of a transfer.
    bool may_append(replicated_log const& log) const
    {
        return !log.changes_members() && !waits_for_transfer();
    }

    bool waits_for_transfer() const
    {
        return std::any_of(followers_.begin(), followers_.end(),
                           [this](follower_progress const& f) {
                               return f.id == transfer_target_ && f.synced && !is_stalled(f) &&
                                      f.next > transfer_index_;
                           });
    }

    static bool is_stalled(follower_progress const& f)
    {
        return f.quiet >= detail::ticks_per_election_timeout;
    }

    // The next tick sends a prepare, and the follower's promise then requests a sync.
    static void restart_sync(follower_progress& f) { f.synced = f.answered = false; }

    // Allows only one message in flight, until the follower makes progress (etcd: `StateProbe`).
    static void probe(follower_progress& f)
    {
        f.quiet = (std::max)(f.quiet, detail::ticks_per_election_timeout);
    }

    static void resend(follower_progress& f)
    {
        f.through == 0 ? restart_sync(f) : resend_from_match(f);
    }

    static void resend_from_match(follower_progress& f)
    {
        f.next = f.rewound = f.through + 1;
        f.under_way.clear();
    }

    static void send_accepts(follower_progress& f, replicated_log const& log, outbox& out,
                             std::size_t size, std::size_t in_flight_max)
    {
        while (f.next <= log.length() && f.under_way.size() < in_flight_max)
            send_accept(f, log.batch(f.next, log.length(), size), log, out);
    }

    // Every accept carries the commit index, even one without entries.
    static void send_accept(follower_progress& f, detail::entry_batch entries,
                            replicated_log const& log, outbox& out)
    {
        auto m = out.make(message_kind::accept, log);
        m.first = f.next;
        m.batch = std::move(entries);
        if (m.batch.count != 0) {
            f.next += m.batch.count;
            f.under_way.push_back(f.next - 1);
        }
        BOOST_ASSERT(m.batch.count == 0 || f.next <= log.length() + 1);
        f.told = m.chosen;
        out.send(f.id, std::move(m));
    }

    static bool lacks_commit(follower_progress const& f, replicated_log const& log)
    {
        return f.synced && f.told < log.chosen();
    }

    // Callers at any member may wait for the entries of earlier leaders.
    bool needs_commit(follower_progress const& f) const
    {
        return f.told < (std::max)(f.awaited, inherited_);
    }

    // A follower that lags gets entries whenever its window has room.
    bool may_hold_entries(follower_progress const& f, replicated_log const& log) const
    {
        return f.is_spare && f.synced && f.next > due_for_all_ && f.next <= log.length() &&
               !needs_commit(f) && !log.changes_members();
    }

    void note_forwarded(std::uint64_t disk, log_index at)
    {
        for (auto& f : followers_)
            if (f.disk == disk)
                f.awaited = at;
    }

    // Sends the log that this ballot began with. If the follower lacks many committed entries of
    // that log, it must catch up first.
    void send_sync(follower_progress& f, replicated_log const& log, auto const& catch_up,
                   outbox& out, std::size_t size) const
    {
        BOOST_ASSERT(!f.synced && f.through == 0); // Only acceptances of this log count.
        auto m = out.make(message_kind::sync, log);
        m.first = f.chosen + 1;
        if (f.chosen >= log.base())
            m.entries = log.entries(m.first, log.length(), size);
        auto const reached = f.chosen + m.entries.size();
        bool const lags = reached < log.chosen();
        // All or nothing: half of the inherited log must not count as this ballot's.
        if (lags && (reached < inherited_ || f.chosen < log.base()))
            return catch_up(f.id, m.first);
        // The entries of this ballot follow as accepts, as far as they exceed one message.
        auto const last = std::clamp<log_index>(reached, inherited_, log.length());
        auto rest = log.entries(reached + 1, last);
        m.entries.insert(m.entries.end(), rest.begin(), rest.end());
        f.synced = f.answered = true; // A long election may have reset `answered` since.
        f.told = m.chosen;
        f.next = last + 1;
        f.under_way = {last};
        out.send(f.id, std::move(m));
    }

    phase phase_ = phase::none;
    ballot ballot_{};
    ballot transferred_by_{};
    std::vector<follower_progress> followers_;
    log_index highest_commit_ = 0;
    // The best log among the promises, and its entries after the committed part. best_first_ is 0 if
    // that log is this member's own.
    std::pair<ballot, log_index> best_log_{};
    log_index best_first_ = 0;
    std::vector<log_entry> best_entries_;
    log_index inherited_ = 0;
    detail::append_queue to_append_;
    member_id transfer_target_ = 0;
    log_index transfer_index_ = 0; // the last index when the transfer began
    log_index due_for_all_ = 0;    // the last index when no entries were held back
    bool has_transferred_ = false;
    bool owes_commit_ = false, holds_entries_ = false; // after the last replicate()
    time_point leased_since_ = (time_point::max)();
};

} // namespace perdure::detail

#endif
