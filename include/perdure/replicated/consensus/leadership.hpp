// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_LEADERSHIP_HPP
#define PERDURE_REPLICATED_CONSENSUS_LEADERSHIP_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/following.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/outbox.hpp>
#include <perdure/replicated/consensus/quorum.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

namespace perdure {

/// A leader's record of one follower's progress.
struct follower_progress {
    /// The follower's id.
    member_id id = 0;
    /// Its disk; see configured_member.
    std::uint64_t disk = 0;
    /// Its answers count for quorums.
    bool votes = false;
    bool answered = false; ///< It promised this ballot.
    bool promised = false; ///< Its promise also reported all entries that it had accepted.
    bool waits = false;    ///< It waits for the log that the ballot began with.
    bool synced = false;   ///< That log was sent to it.
    log_index chosen = 0;  ///< Its commit index when it promised.
    log_index through = 0; ///< The match index: its disk has the log up to here, at this ballot.
    log_index next = 1;    ///< The next entry to send.
    log_index told = 0;    ///< The commit index that was last sent to it.
    /// The index from which entries were last resent. It prevents resending twice for one answer.
    log_index rewound = 0;
    unsigned quiet = 0;                 ///< Heartbeats without progress.
    std::vector<log_index> under_way{}; ///< The last entry of each message in flight.
};

/** The ballot that a member tries to lead, or leads with.
 *
 *  Phase 1 finds the log to continue from. Among a quorum's logs it picks those that were accepted
 *  at the highest ballot, and of those the longest. That log has every entry that an earlier ballot
 *  may have chosen. Phase 2 replicates it to all members. An entry is chosen when a quorum has it
 *  on disk *at this ballot*. Copies from earlier ballots do not count.
 *
 *  Invariants:
 *  1. A follower's match index lies before the next entry to send.
 *  2. Messages in flight are in order, and end before that entry.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class leadership {
public:
    /// A member's phase: follower, candidate or leader.
    enum class phase : std::uint8_t {
        none,      ///< It follows.
        preparing, ///< It asks for promises.
        leading,   ///< It has a quorum's promises.
    };

    /// This member's phase.
    phase now_in() const { return phase_; }
    /// Phase 2: it replicates its log to the others.
    bool leading() const { return phase_ == phase::leading; }
    /// Phase 1: it waits for promises.
    bool preparing() const { return phase_ == phase::preparing; }
    /// The ballot that it leads, or wants to lead, with.
    ballot attempt() const { return attempt_; }
    /// The progress of all other members, as far as they answered.
    std::vector<follower_progress> const& followers() const { return followers_; }
    /// Null if there is no such member with this disk.
    follower_progress const* find(member_id id, std::uint64_t disk) const
    {
        auto const at =
            std::find_if(followers_.begin(), followers_.end(),
                         [&](follower_progress const& f) { return f.id == id && f.disk == disk; });
        return at == followers_.end() ? nullptr : &*at;
    }
    /// The last index that an earlier ballot may have chosen.
    log_index inherited() const { return inherited_; }
    /// Whether this member leads, and all entries up to inherited() are chosen.
    bool settled(replicated_log const& log) const
    {
        return leading() && log.chosen() >= inherited_;
    }

    // -- phase 1

    /// Tries the ballot that the log promised last. `agreed`: the ballot whose leader handed over, or the default.
    void prepare(replicated_log const& log, configuration const& members, member_id self,
                 ballot agreed)
    {
        *this = {};
        phase_ = phase::preparing;
        attempt_ = log.promised();
        agreed_ = agreed;
        best_ = {log.accepted(), log.length()};
        follow(members, self);
    }

    /// The same, for programs written for 0.2. `agreed`: the leader before handed over.
    void prepare(replicated_log const& log, configuration const& members, member_id self,
                 bool agreed)
    {
        prepare(log, members, self, agreed ? log.accepted() : ballot{});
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
        }
        followers_ = std::move(next);
        end_of_log_.reset();
    }

    /// Sends a prepare to the members that have not answered yet.
    void ask_for_promises(replicated_log const& log, outbox& out) const
    {
        for (auto const& f : followers_) {
            if (f.answered)
                continue;
            auto m = out.make(message_kind::prepare, log);
            m.accepted = log.accepted();
            m.leader = agreed_;
            out.send_stored(f.id, std::move(m), log);
        }
    }

    /// Handles a promise, which may be for another ballot.
    void promised(message&& m)
    {
        auto* const f = progress(m.from, m.disk);
        if (!f || phase_ == phase::none || m.attempt != attempt_ ||
            (leading() && f->synced && !m.flag))
            return; // The last condition detects a late promise.
        f->answered = f->waits = true;
        f->synced = false;
        f->chosen = m.chosen;
        f->through = 0;
        if (!preparing())
            return;
        known_chosen_ = (std::max)(known_chosen_, m.chosen);
        std::pair const log(m.accepted, m.length);
        // A promise with a better log counts only if it includes the entries.
        if (m.flag || (log > best_ && m.first + m.entries.size() != m.length + 1))
            return;
        f->promised = true;
        if (log <= best_)
            return;
        best_ = log;
        best_first_ = m.first;
        best_entries_ = std::move(m.entries);
    }

    /// The highest commit index among the promises. A candidate must apply the log up to there
    /// before it leads.
    log_index known_chosen() const { return known_chosen_; }

    /** Ends phase 1, if enough voters promised; this member counts.
     *
     *  @returns false if the log that was found contradicts the entries that are chosen here,
     *  because a later ballot has chosen more since.
     */
    bool lead(quorum_system const& quorum, member_id self, replicated_log& log)
    {
        member_set promises;
        promises.insert(self);
        for (auto const& f : followers_)
            if (f.promised)
                promises.insert(f.id);
        if (!quorum.enough_promises(promises))
            return true;
        if (best_first_ == 0) {
            log.adopt(attempt_);
        } else {
            BOOST_ASSERT(best_first_ + best_entries_.size() == best_.second + 1);
            auto const at = log.chosen();
            if (best_.second < at || best_first_ > at + 1 ||
                (at >= best_first_ &&
                 best_entries_[static_cast<std::size_t>(at - best_first_)].proposed !=
                     log.proposed(at)))
                return false;
            log.adopt(attempt_, best_first_, std::exchange(best_entries_, {}));
        }
        BOOST_ASSERT(log.accepted() == attempt_);
        inherited_ = log.length();
        phase_ = phase::leading;
        return true;
    }

    // -- phase 2

    /// Queues commands from any member for the log.
    void take(std::vector<log_entry> commands)
    {
        waiting_.insert(waiting_.end(), std::make_move_iterator(commands.begin()),
                        std::make_move_iterator(commands.end()));
    }

    /// Drops the queued commands that would have no effect after those in the log: above all the
    /// copies that members resend while nothing is chosen. The log would grow without bound, and
    /// its unchosen part must fit into one message. `applied` is the point of this member's state.
    void drop_duplicates(log_point const& applied, replicated_log const& log)
    {
        if (waiting_.empty() || !appends(log))
            return;
        if (!end_of_log_) {
            end_of_log_ = applied;
            for (auto i = applied.index; i++ < log.length();)
                pass(log[i]);
        }
        std::erase_if(waiting_, [this](log_entry const& e) { return !pass(e); });
    }

    /// Sends each follower the entries that it lacks. `size` is the approximate size of a message.
    /// `most` limits the messages in flight to one follower.
    void bring_log(replicated_log& log, following const& teacher, outbox& out, std::size_t size,
                   std::size_t most)
    {
        if (appends(log))
            for (auto& e : std::exchange(waiting_, {})) {
                e.proposed = attempt_;
                log.append(std::move(e));
            }
        for (auto& f : followers_) {
            if (std::exchange(f.waits, false))
                begin(f, log, teacher, out, size);
            if (f.synced && f.next <= log.base())
                f.synced = f.answered = false;
            auto const room = f.quiet < patience ? most : 1;
            while (f.synced && ((f.next <= log.length() && f.under_way.size() < room) ||
                                f.told < log.chosen())) {
                auto m = out.make(message_kind::accept, log);
                m.first = f.next;
                if (f.under_way.size() < room)
                    m.entries = log.entries(f.next, log.length(), size);
                if (!m.entries.empty()) {
                    f.next += m.entries.size();
                    f.under_way.push_back(f.next - 1);
                }
                BOOST_ASSERT(m.entries.empty() || f.next <= log.length() + 1);
                f.told = m.chosen;
                out.send(f.id, std::move(m));
            }
            if (f.id == heir_ && f.synced && f.through == log.length()) {
                heir_ = 0;
                handed_over_ = true;
                out.send(f.id, out.make(message_kind::hand_over, log));
            }
        }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    /// Handles an acknowledgement. The follower's disk has the log up to the message's length. A
    /// repeated length means that it lacks the next entries.
    void accepted(message const& m, replicated_log const& log)
    {
        auto* const f = progress(m.from, m.disk);
        if (!f || !f->synced || !leading() || m.attempt != attempt_)
            return;
        BOOST_ASSERT(f->through < f->next);
        auto const length = (std::min)(m.length, log.length());
        if (length > f->through) {
            f->through = length;
            f->next = (std::max)(f->next, length + 1);
            f->quiet = 0;
            std::erase_if(f->under_way, [length](log_index last) { return last <= length; });
        } else if (length == f->through && f->rewound != length + 1) {
            rewind(*f);
        }
    }

    /// The highest index that enough disks have. `own` is the last index on this member's disk, or
    /// 0 if it does not vote.
    log_index choosable(std::size_t enough, log_index own) const
    {
        std::vector<log_index> through{own};
        for (auto const& f : followers_)
            if (f.votes && f.synced)
                through.push_back(f.through);
        if (through.size() < enough)
            return 0;
        auto const at = through.begin() + static_cast<std::ptrdiff_t>(enough - 1);
        std::nth_element(through.begin(), at, through.end(), std::greater<>{});
        return *at;
    }

    /// Call it with each heartbeat. Resends lost messages after one election timeout, two, four,
    /// and then every eight.
    void look_after(replicated_log const& log)
    {
        for (auto& f : followers_) {
            if (f.synced && f.through >= log.length())
                f.quiet = 0;
            else if (f.answered && ++f.quiet >= patience &&
                     (std::has_single_bit(f.quiet) || f.quiet % 32 == 0))
                f.through == 0 ? void(f.synced = f.answered = false) : rewind(f);
        }
    }

    // -- leadership transfer and read leases

    /// Whether this member acknowledged something lately, or has everything.
    bool keeps_up(member_id id, std::uint64_t disk) const
    {
        auto const* const f = find(id, disk);
        return f && f->quiet < patience;
    }
    /// Transfers leadership to this voter once it has the whole log. New commands wait from the
    /// moment that the present log was sent to it. 0 cancels the transfer.
    void hand_over(member_id to, replicated_log const& log)
    {
        heir_ = to;
        heir_from_ = log.length();
    }
    /// The same, for programs written for 0.2: commands wait from now on.
    void hand_over(member_id to)
    {
        heir_ = to;
        heir_from_ = 0;
    }
    /// The target of the leadership transfer; 0: none.
    member_id heir() const { return heir_; }
    /// Whether another member was asked to lead, which ends every lease of this one.
    bool handed_over() const { return handed_over_; }

    /// Notes that this member has asked the others for a read lease.
    void lease(time_point now) { leased_since_ = (std::min)(leased_since_, now); }
    /// Whether this leader had asked for a lease by `then`, and has not handed over.
    bool leased(time_point then) const
    {
        return leading() && !handed_over_ && then >= leased_since_;
    }

private:
    static constexpr unsigned patience = 4; // heartbeats, which make an election timeout

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        for (auto const& f : followers_) {
            if (f.through >= f.next)
                return 1;
            if (!std::is_sorted(f.under_way.begin(), f.under_way.end()) ||
                (!f.under_way.empty() && f.under_way.back() >= f.next))
                return 2;
        }
        return 0;
    }

    follower_progress* progress(member_id id, std::uint64_t disk)
    {
        return const_cast<follower_progress*>(find(id, disk));
    }

    bool appends(replicated_log const& log) const
    {
        return !log.changes_members() && !waits_for_heir();
    }

    // Advances end_of_log_ by an entry. Returns whether that takes effect.
    bool pass(log_entry const& e)
    {
        if (e.kind == entry_kind::command)
            return end_of_log_->take(e.from);
        error_code ec;
        if (auto members = decode_configuration(e.bytes.view(), ec); !ec)
            end_of_log_->members = std::move(members);
        return !ec;
    }

    bool waits_for_heir() const
    {
        return std::any_of(
            followers_.begin(), followers_.end(), [this](follower_progress const& f) {
                return f.id == heir_ && f.synced && f.quiet < patience && f.next > heir_from_;
            });
    }

    static void rewind(follower_progress& f)
    {
        f.next = f.rewound = f.through + 1;
        f.under_way.clear();
    }

    // Sends the log that this ballot began with. If the follower lacks many chosen entries of that
    // log, sends some of those instead.
    void begin(follower_progress& f, replicated_log const& log, following const& teacher,
               outbox& out, std::size_t size) const
    {
        BOOST_ASSERT(!f.synced && f.through == 0); // Only acceptances of this log count.
        auto m = out.make(message_kind::sync, log);
        m.first = f.chosen + 1;
        if (f.chosen >= log.base())
            m.entries = log.entries(m.first, log.chosen(), size);
        auto const reached = f.chosen + m.entries.size();
        bool const lags = reached < log.chosen();
        // All or nothing: half of the inherited log must not count as this ballot's.
        if (lags && (reached < inherited_ || f.chosen < log.base()))
            return teacher.teach(f.id, m.first, log, out);
        // Under load a follower may always lag by more than a message. It gets the rest as accepts.
        auto const last = lags ? reached : log.length();
        auto rest = log.entries(reached + 1, last);
        m.entries.insert(m.entries.end(), rest.begin(), rest.end());
        f.synced = true;
        f.told = m.chosen;
        f.next = last + 1;
        f.under_way = {last};
        out.send(f.id, std::move(m));
    }

    phase phase_ = phase::none;
    ballot attempt_{};
    ballot agreed_{};
    std::vector<follower_progress> followers_;
    log_index known_chosen_ = 0;
    // The best log among the promises, and its entries after the chosen part. best_first_ is 0 if
    // that log is this member's own.
    std::pair<ballot, log_index> best_{};
    log_index best_first_ = 0;
    std::vector<log_entry> best_entries_;
    log_index inherited_ = 0;
    std::vector<log_entry> waiting_;
    std::optional<log_point> end_of_log_; // the numbers of commands once the whole log is applied
    member_id heir_ = 0;
    log_index heir_from_ = 0;
    bool handed_over_ = false;
    time_point leased_since_ = (time_point::max)();
};

} // namespace perdure

#endif
