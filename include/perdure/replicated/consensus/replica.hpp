// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_REPLICA_HPP
#define PERDURE_REPLICATED_CONSENSUS_REPLICA_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/command_queue.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/discovery.hpp>
#include <perdure/replicated/consensus/election.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/following.hpp>
#include <perdure/replicated/consensus/leadership.hpp>
#include <perdure/replicated/consensus/log.hpp>
#include <perdure/replicated/consensus/log_point.hpp>
#include <perdure/replicated/consensus/membership.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/on_disk.hpp>
#include <perdure/replicated/consensus/outbox.hpp>
#include <perdure/replicated/consensus/pulse.hpp>
#include <perdure/replicated/consensus/quorum.hpp>
#include <perdure/replicated/consensus/read_queue.hpp>
#include <perdure/replicated/consensus/replica_effects.hpp>
#include <perdure/replicated/consensus/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// The outcome of a request to change the members.
enum class change_outcome : std::uint8_t {
    /// The change takes effect once it is chosen. replica_effects::members_changed reports that.
    begun,
    /// Only a leader that has chosen all earlier ballots' entries can change members. No effect.
    not_leading,
    under_way, ///< Another change is not chosen yet. No effect.
    /// The group already has this configuration, or the old and new quorums need not intersect. No
    /// effect.
    refused,
    out_of_touch ///< Too few voters of the new configuration are reachable. No effect.
};

/** One member of a group that keeps the same log.
 *
 *  Sans-I/O: report events with any number of calls, then call step() and carry out its effects.
 *  All inputs between two steps go to disk and to other members as one batch.
 *
 *      replica r(options, random);
 *      r.restore(point); r.replay(record)...;    // the disk's contents, if any
 *      r.start(now);
 *      r.execute(bytes, ec); r.read(); r.receive(message, now); r.stored(on_disk(change));
 *      auto const& todo = r.step(now);
 *
 *  A command is applied by every member, in one order, once, if its member lives and a quorum can
 *  be reached.
 *
 *  Invariants:
 *  1. The state lies between the snapshot and the commit index, and the log reaches back to it.
 *  2. A candidate or leader uses its own ballot, and has promised no higher one.
 *  3. A leader has accepted its ballot, has its promise on disk, and has lost no entry.
 *
 *  @par Model          members crash, stop and come back; disks lose what was not synced, entries,
 *                      or everything; messages are lost, delayed, duplicated and reordered, links
 *                      are cut in one direction or both. Lying members are not tolerated. Clocks
 *                      matter only to read leases.
 *  @par Determinism    equal inputs give equal outputs.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class replica {
public:
    /// @param random  names the disk if it has no name yet; must be a new number each time.
    /// @throws std::invalid_argument, see validate.
    replica(replica_options options, std::uint64_t random)
        : options_((validate(options), std::move(options))),
          random_(random),
          out_(options_.self),
          discovery_(options_.election_timeout),
          election_(options_.election_timeout, random),
          following_(options_.message_bytes)
    {
        std::sort(
            options_.members.begin(), options_.members.end(),
            [](configured_member const& a, configured_member const& b) { return a.id < b.id; });
    }

    // -- before start()

    /// A snapshot was loaded: the state is as of this point.
    void restore(log_point p) { point_ = std::move(p); }
    /// A record of this member's log, in order. @param ec  see replicated_log::replay
    void replay(std::span<std::byte const> record, error_code& ec) { log_.replay(record, ec); }
    /// Records between those before and those after cannot be read.
    void replay_gap() { log_.replay_gap(); }

    /// For a member that keeps its vote although its last write is lost. Promises a ballot above
    /// `highest`, so that the group elects a leader anew, which assumes nothing about this log.
    /// This member does not campaign before `until`, so that one with an intact log can.
    void outbid(ballot highest, time_point until)
    {
        campaigns_from_ = until;
        log_.begin_behind(log_.boot()); // The lost write may have counted a start.
        log_.promise((std::max)(highest, log_.promised()).next(options_.self));
    }
    /// Founds no group before this time. Meanwhile an existing group can contact its members that
    /// have lost their disks.
    void found_after(time_point t) { discovery_.found_after(t); }

    /// Ends recovery. From now on the other members hear of this one.
    void start(time_point now)
    {
        if (point_.index != 0 || log_.base() != 0)
            log_.go_on_from(point_.index, point_.proposed);
        log_.begin(random_ | 1);
        pulse_.begin(random_);
        election_.seen({}, now);
        discovery_.start(now);
        next_pulse_ = started_ = now;
        enter(point_.members);
    }

    // -- inputs

    /** Submits a command for all members to apply.
     *
     *  @param ec  success; too_large or overloaded: it had no effect.
     *  @returns   its ticket, with which it comes back in chosen_command or ended_command; 0 with
     *             an error.
     */
    std::uint64_t execute(std::span<std::byte const> bytes, error_code& ec)
    {
        ec = {};
        if (bytes.size() > options_.command_bytes_max)
            ec = errc::too_large;
        else if (commands_.bytes() + bytes.size() > options_.bytes_waiting_max)
            ec = errc::overloaded;
        return ec ? 0 : commands_.push(shared_bytes::copy(bytes));
    }
    /// Withdraws a command that no caller waits for any more. @returns true if it will have no
    /// effect; else its outcome is still unknown.
    bool withdraw(std::uint64_t ticket) { return commands_.withdraw(ticket); }
    /// As withdraw(), for a command that must not take effect much later. This member stops sending
    /// it once all commands in flight are withdrawn. Further commands wait for that.
    bool expire(std::uint64_t ticket)
    {
        if (commands_.withdraw(ticket))
            return true;
        commands_.expire(ticket);
        return false;
    }

    /// Starts a linearizable read, which waits until the state holds every command that was
    /// acknowledged before now.
    /// @returns its ticket, for replica_effects::reads. To give up the read, forget the ticket.
    std::uint64_t read() { return reads_.push(); }

    /// A message came from another member.
    void receive(message m, time_point now)
    {
        if (out_.silent() || m.from == options_.self || is_other_group(m.group) || diverges(m))
            return;
        // Non-members may send heartbeats and catch up. So may a new member that others do not know
        // yet.
        if (m.kind == message_kind::ask)
            return answer(m, now);
        if (m.kind == message_kind::answer)
            return hear(m, now);
        if (m.kind == message_kind::learn)
            return following_.teach(m.from, m.first, log_, out_);
        if (m.kind == message_kind::learned) {
            if (!following_.learned(m, point_.index, log_, out_) && lead_.leading())
                yield();
            return;
        }
        // A message from the leader of the highest ballot needs no other proof.
        bool const leads = m.attempt >= log_.promised() && m.attempt.member == m.from;
        if (m.kind == message_kind::hand_over && leads) {
            handed_to_me_ = m.attempt;
            return;
        }
        if (!point_.members.find(m.from, m.disk))
            return;
        if (m.kind == message_kind::promise) {
            if (lead_.preparing() && m.chosen > log_.chosen())
                following_.ask(m.from, point_.index, log_, out_);
            lead_.promised(std::move(m));
        } else if (m.kind == message_kind::accepted) {
            lead_.accepted(m, log_);
        } else if (m.kind == message_kind::submit) {
            handle_submit(std::move(m));
        } else if (m.kind == message_kind::prepare && leads && now >= free_at(m.from, m.leader)) {
            promise(m.attempt, now);
            following_.promised(m);
        } else if ((m.kind == message_kind::sync || m.kind == message_kind::accept) && leads &&
                   m.first != 0) {
            promise(m.attempt, now);
            following_.accept(m, log_);
        }
    }

    /** Reports whether connections to another member succeed. If none does, its process has
     *  probably ended.
     *
     *  Optional: without it, a leader that died is replaced after an election timeout. A leader
     *  that only some cannot reach stays.
     */
    void reachable(member_id id, bool yes, time_point now)
    {
        auto const missed = missed_leader();
        pulse_.reachable(id, yes);
        if (out_.silent() || missed == missed_leader())
            return;
        ask_all(now); // The heartbeat also reports the missed leader.
        count_missing(now);
    }

    /// Records are on disk, up to replica_effects::change.
    void stored(on_disk written) { out_.stored(written); }

    /// A snapshot of the state is safe, as of an earlier point(). Frees memory, and the disk with the next records.
    void snapshot_taken(log_point const& p)
    {
        if (p.index <= log_.snapshot())
            return;
        previous_snapshot_ = log_.snapshot();
        log_.go_on_from(p.index, p.proposed);
        BOOST_ASSERT(log_.snapshot() == p.index && log_.chosen() >= p.index);
        release_entries();
    }
    /// Reports that the fetched snapshot is safe on this member, and can replace the state.
    /// @returns false, without effect, if the state is newer by now.
    bool install(log_point p)
    {
        following_.fetched();
        if (p.index <= point_.index)
            return false;
        log_.go_on_from(p.index, p.proposed);
        for (auto const& a : p.applied)
            if (a.disk == log_.disk() && a.boot == log_.boot())
                while (commands_.last_applied() < a.number && commands_.under_way() != 0)
                    out_.next().ended.push_back({commands_.applied(), true});
        point_ = std::move(p);
        enter(point_.members);
        following_.installed(log_);
        return true;
    }
    /// The snapshot could not be fetched; another member will be asked.
    void fetch_failed() { following_.fetched(); }

    // -- operator's requests, which only the leader can carry out

    /// Adds a member, which gets its vote when it has caught up, or changes its address or role.
    /// The request is also refused if the group's quorum sizes would not allow that vote.
    change_outcome add(member_id id, std::string address, time_point now,
                       member_role role = member_role::voter)
    {
        if (id == 0 || address.size() > 255)
            return change_outcome::refused;
        auto next = with_member(point_.members, id, std::move(address), role);
        auto last = next;
        last.find(id)->role = role;
        if (lead_.settled(log_) && !may_follow(next, last))
            return change_outcome::refused;
        for (auto& m : last.members) // Others may be waiting for their votes, too.
            if (m.role == member_role::joining)
                m.role = member_role::voter;
        if (lead_.settled(log_) && role == member_role::voter && !may_follow(last, last))
            return change_outcome::refused;
        return propose(std::move(next), now);
    }
    /// Removes a member. A leader that is removed hands over.
    change_outcome remove(member_id id, time_point now)
    {
        return propose(without_member(point_.members, id), now);
    }
    /// Transfers leadership to another voter. If that does not succeed within an election timeout,
    /// this member keeps leading.
    /// @returns false, without effect, if this member does not lead, or the other has no vote or
    /// did not answer or keep up lately.
    bool hand_over(member_id to, time_point now)
    {
        auto const* const r = pulse_.find(to);
        if (!lead_.leading() || !r || !pulse::counts(*r, point_.members) || !recent(*r, now) ||
            !lead_.keeps_up(to, r->disk))
            return false;
        if (lead_.heir() != to) { // Asking twice gives it no more time.
            lead_.hand_over(to, log_);
            heir_until_ = now + options_.election_timeout;
        }
        return true;
    }

    // -- effects

    /// The effects of all that was given since the last step. They are valid until the next one.
    replica_effects const& step(time_point now)
    {
        if (!out_.silent()) {
            if (now >= next_pulse_)
                beat(now);
            if (!lead_.leading() && now >= due() && may_lead()) {
                // A member that was cut off is in touch again before it knows the leader. So only
                // responses from now on count.
                if (in_touch(point_.members, now, due()))
                    stand(now, {});
                else if (asked_ < due())
                    ask_all(now);
            }
            if (lead_.preparing() && out_.stored_promise() >= lead_.attempt())
                try_to_lead(now);
            if (lead_.leading())
                log_.choose(lead_.choosable(quorum_->sizes().acceptances,
                                            votes() ? out_.stored_length(lead_.attempt()) : 0));
        }
        apply();
        if (!out_.silent()) {
            // The entries that came with the transfer are applied by now.
            if (auto const by = std::exchange(handed_to_me_, {});
                by && by == log_.promised() && may_lead() && now >= free_at(options_.self, by))
                stand(now, by);
            pass_on_commands(now);
            if (lead_.leading()) {
                lead_.drop_duplicates(point_, log_);
                lead_.bring_log(log_, following_, out_, options_.message_bytes,
                                options_.messages_under_way);
            }
            if (std::exchange(removed_, false))
                leave();
            if (reads_.wants_round())
                ask_all(now);
        }
        following_.reply(log_, out_);
        if (quorum_)
            reads_.look(point_.index, own_report_at(now), pulse_, point_.members, quorum_->sizes());
        out_.next().reads = reads_.done();
        bool const more = out_.next().commands.size() == commands_max;
        out_.next().deadline = more                              ? now
                               : lead_.leading() || due() <= now ? next_pulse_
                                                                 : (std::min)(next_pulse_, due());
        if (out_.silent()) // Nothing happens before the disk has answered.
            out_.next().deadline = now + options_.election_timeout;
        effects_ = out_.finish(log_, options_.message_bytes, options_.rewrite_bytes);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return effects_;
    }

    /// Moves `records` out of the last step's effects, for a driver that keeps them until they are
    /// on disk.
    std::vector<std::vector<std::byte>> take_records()
    {
        return std::exchange(effects_.records, {});
    }

    // -- observers

    /// The point of the state that holds all commands that step() gave out: to be stored with a snapshot of it.
    log_point const& point() const { return point_; }
    /// The configuration as of the last entry that was given out to be applied.
    configuration const& members() const { return point_.members; }
    /// Whether a message that names this group is for another one than this member's.
    bool is_other_group(std::uint64_t group) const
    {
        auto const own = point_.members.group != 0 ? point_.members.group : options_.joins;
        return group != 0 && own != 0 && group != own;
    }
    /// While this member has no group: a group that has sent it heartbeats lately, or 0.
    std::uint64_t called_by(time_point now) const
    {
        return point_.members.index == 0 ? discovery_.caller(now) : 0;
    }
    /// Whether this member would still know members() after a restart.
    bool has_stored_members() const { return out_.stored_chosen() >= point_.members.index; }
    /// This member's part of the log.
    replicated_log const& log() const { return log_; }
    /// Whether and how it leads.
    leadership const& lead() const { return lead_; }
    /// The latest heartbeat responses of the other members.
    pulse const& others() const { return pulse_; }
    /// Whether the state has every entry that was chosen when this process began. Then members() is
    /// not outdated.
    bool has_caught_up() const { return caught_up_; }
    /// The leader, as far as any member knows; 0: none.
    member_id leader(time_point now) const
    {
        return election_.led(now) ? election_.leader().member : 0;
    }
    /// The state holds everything that was acknowledged before this time.
    time_point as_of() const { return reads_.as_of(); }

private:
    static constexpr std::size_t commands_max = 65536; // in one step

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (log_.base() > log_.snapshot() || log_.snapshot() > point_.index ||
            point_.index > log_.chosen())
            return 1;
        if (lead_.now_in() != leadership::phase::none &&
            (lead_.attempt() != log_.promised() || lead_.attempt().member != options_.self))
            return 2;
        if (lead_.leading() && (log_.accepted() != lead_.attempt() ||
                                out_.stored_promise() != lead_.attempt() || !log_.whole()))
            return 3;
        return 0;
    }

    bool votes() const
    {
        auto const* const me = point_.members.find(options_.self, log_.disk());
        return me && me->role == member_role::voter;
    }
    bool may_lead() const { return votes() && log_.whole() && point_.index == log_.chosen(); }

    // How long others must not promise, so that this member may read for read_lease.
    std::chrono::nanoseconds obligation() const
    {
        return std::chrono::nanoseconds(static_cast<std::int64_t>(
            static_cast<double>(options_.read_lease.count()) * (1 + options_.clock_drift)));
    }

    // The time from which a promise to `who` breaks no lease. An earlier run of this process may
    // have granted one, and its holder is unknown.
    time_point free_at(member_id who, ballot agreed) const
    {
        auto const free = election_.free_at(who, agreed);
        return options_.read_lease.count() == 0 ? free : (std::max)(free, started_ + obligation());
    }

    // Whether the sender has chosen another entry than this member. That takes a disk that was set
    // back. The two then ignore each other, because later entries would hide the difference.
    bool diverges(message const& m)
    {
        if (m.kind == message_kind::learned && m.flag) {
            pulse_.diverged(m.from, m.first);
            return true;
        }
        if (m.kind == message_kind::answer || m.kind == message_kind::prepare || !m.leader ||
            m.chosen < log_.base() || m.chosen > log_.chosen())
            return false;
        if (auto const own = log_.proposed(m.chosen); !own || own == m.leader)
            return false;
        pulse_.diverged(m.from, m.chosen);
        auto notice = out_.make(message_kind::learned, log_);
        notice.flag = true;
        notice.first = m.chosen;
        out_.send(m.from, std::move(notice));
        return true;
    }

    // -- heartbeats, and the work that they trigger

    void ask_all(time_point now)
    {
        asked_ = now;
        auto m = out_.make(message_kind::ask, log_);
        m.round = pulse_.next_round();
        m.asked = now.time_since_epoch().count();
        m.accepted = missed_leader();
        if (lead_.leading() && !lead_.handed_over() && options_.read_lease.count() != 0) {
            m.lease = obligation().count();
            election_.lease(lead_.attempt(), now + obligation());
            lead_.lease(now);
        }
        reads_.begin(m.round, now);
        for (auto const& r : pulse_.reports())
            out_.send(r.id, m);
    }

    void answer(message const& m, time_point now)
    {
        if (m.lease > 0 && m.attempt >= log_.promised())
            election_.lease(m.attempt, now + std::chrono::nanoseconds(m.lease));
        pulse_.misses(m.from, m.accepted);
        if (point_.members.index == 0 && m.group != 0)
            discovery_.called(m.group, now);
        if (m.group == group_to_follow(now) && m.chosen > point_.index && !pulse_.find(m.from))
            stranger_ = m.from;
        count_missing(now);
        auto a = out_.make(message_kind::answer, log_);
        auto const own = own_report_at(now);
        a.round = m.round;
        a.asked = m.asked;
        a.accepted = missed_leader();
        a.first = out_.stored_chosen() + 1;
        a.snapshot = called_by(now);
        a.flag = own.leads;
        a.leased = own.leased;
        a.leader = election_.leader();
        if (a.leader)
            a.silence = (now - election_.last_seen()).count();
        out_.send(m.from, std::move(a));
    }

    void hear(message const& m, time_point now)
    {
        auto const* const r = pulse_.hear(m, point_.members);
        if (r && m.leader)
            election_.seen(m.leader, r->asked - std::chrono::nanoseconds(m.silence));
        // After a restart a member keeps its promise, but names no leader for it. It accepts nothing until a higher ballot leads.
        if (r && lead_.leading() && m.attempt > (std::max)(m.leader, lead_.attempt()) &&
            point_.members.find(m.from, m.disk))
            yield();
        if (r && lead_.leading())
            election_.seen(lead_.attempt(), led_at(now));
        if (r)
            count_missing(now);
    }

    // The last time when a quorum had certainly promised no higher ballot.
    time_point led_at(time_point now) const
    {
        return pulse_.answered(point_.members, quorum_->sizes().acceptances, lead_.attempt(),
                               votes() ? now : (time_point::min)());
    }
    bool recent(member_report const& r, time_point now) const
    {
        return r.asked >= now - options_.election_timeout;
    }
    // Whether enough of these voters for both phases have recently answered heartbeats that were
    // sent at `since` or later.
    bool in_touch(configuration const& members, time_point now,
                  time_point since = (time_point::min)()) const
    {
        auto const [promises, acceptances] = quorum_system(members.voters(), members.sizes).sizes();
        auto const* const me = members.find(options_.self, log_.disk());
        return pulse_.answered(members, (std::max)(promises, acceptances), {~std::uint64_t(0), 0},
                               me && me->role == member_role::voter ? now : (time_point::min)()) >=
               (std::max)(since, now - options_.election_timeout);
    }

    own_report own_report_at(time_point now) const
    {
        own_report own{votes(),       log_.promised(),     log_.length(),
                       log_.chosen(), lead_.settled(log_), false};
        if (own.leads && options_.read_lease.count() != 0) {
            auto const since = led_at(now);
            own.leased = lead_.leased(since) && now < since + options_.read_lease;
        }
        return own;
    }

    void beat(time_point now)
    {
        next_pulse_ = now + options_.election_timeout / 4;
        ask_all(now);
        if (lead_.leading())
            election_.seen(lead_.attempt(), led_at(now));
        if (lead_.leading() && !election_.led(now))
            yield(); // Out of touch with the quorum. Others may have another leader.
        if (now >= heir_until_)
            lead_.hand_over(0, log_);
        if (holds_entries_)
            release_entries();
        lead_.look_after(log_);
        lead_.ask_for_promises(log_, out_);
        auto const chosen_lately =
            std::exchange(chosen_at_beats_[++beats_ % chosen_at_beats_.size()], log_.chosen());
        if (lead_.settled(log_))
            propose(tended(point_.members, lead_, (std::max)(chosen_lately, point_.members.index),
                           pulse_, now, options_.election_timeout),
                    now);
        if (auto const group = group_to_follow(now);
            std::exchange(index_at_beat_, point_.index) == point_.index && !lead_.leading() &&
            group != 0) {
            following_.stuck(point_.index, pulse_, log_, out_, group);
            learn_from_stranger(now);
        }
        // Commands that make no progress are sent again, after an election timeout, two, four, and
        // then every eight.
        bool const quiet =
            std::exchange(applied_at_beat_, commands_.last_applied()) == commands_.last_applied();
        quiet_ = quiet && commands_.under_way() != 0 ? quiet_ + 1 : 0;
        if (quiet_ >= 4 && (std::has_single_bit(quiet_) || quiet_ % 32 == 0)) {
            commands_.rewind();
            ++relay_; // The previous relay does not reach the leader either.
        }
        if (point_.members.index == 0 && log_.length() == 0 && options_.joins == 0 &&
            discovery_.may_found(pulse_, now))
            found(now);
    }

    // Frees entries that the snapshot covers. A member that lags by more than a snapshot needs the
    // entries after the one that it fetches. Without them it would fetch snapshots as long as the
    // load lasts, so they stay for it, within a limit.
    void release_entries()
    {
        auto last = log_.snapshot();
        for (auto const& r : pulse_.reports())
            if (r.chosen < previous_snapshot_ && r.round != 0 && recent(r, asked_))
                last = (std::min)(last, r.chosen);
        holds_entries_ = last != log_.snapshot();
        log_.release(options_.bytes_kept, last);
        log_.release((std::max)(options_.bytes_kept, options_.bytes_waiting_max));
    }

    // The group from which this member may catch up; 0: none yet.
    std::uint64_t group_to_follow(time_point now) const
    {
        if (point_.members.index != 0)
            return point_.members.group;
        return options_.joins != 0 ? options_.joins : discovery_.group_to_join(pulse_, now);
    }

    // All members that this one knows may have been replaced. Then it can catch up only from
    // unknown peers that send it heartbeats.
    void learn_from_stranger(time_point now)
    {
        auto const ahead = [&](member_report const& r) {
            return r.chosen > point_.index && recent(r, now);
        };
        if (auto const id = std::exchange(stranger_, 0);
            id != 0 && std::none_of(pulse_.reports().begin(), pulse_.reports().end(), ahead))
            following_.ask(id, point_.index, log_, out_);
    }

    void found(time_point now)
    {
        auto const first =
            founded({.group = 0, .index = 0, .sizes = options_.sizes, .members = options_.members},
                    options_.self, log_.disk(), pulse_, now - options_.election_timeout / 2);
        if (first.index == 0)
            return;
        log_entry const e{.proposed = {},
                          .kind = entry_kind::configuration,
                          .from = {},
                          .bytes = shared_bytes(encode(first))};
        BOOST_ASSERT(log_.length() == 0); // A member with a history never founds a group.
        log_.learn(1, {&e, 1});
        out_.be_silent();
    }

    // -- elections

    // The leader, if this member cannot reach it; else the default.
    ballot missed_leader() const
    {
        auto const leader = election_.leader();
        auto const* const r = pulse_.find(leader.member);
        return r && !r->reachable ? leader : ballot();
    }

    // A leader that a quorum cannot reach is replaced at once. The members that miss it campaign in
    // descending order of ids, because the highest member wins among concurrent ballots.
    void count_missing(time_point now)
    {
        auto const leader = election_.leader();
        if (!leader || !quorum_ || lead_.now_in() != leadership::phase::none)
            return;
        std::size_t missing = votes() && missed_leader() ? 1 : 0;
        std::size_t turn = 0;
        for (auto const& r : pulse_.reports())
            if (r.misses == leader && recent(r, now) && pulse::counts(r, point_.members)) {
                ++missing;
                turn += r.id > options_.self;
            }
        auto const [promises, acceptances] = quorum_->sizes();
        if (missing >= (std::max)(promises, acceptances))
            election_.missed(now, turn);
        else
            election_.not_missed();
    }

    // The time from which this member may campaign, unless it hears of a leader.
    time_point due() const
    {
        auto const free = (std::max)(free_at(options_.self, {}), campaigns_from_);
        if (lead_.now_in() == leadership::phase::none && quorum_ &&
            (quorum_->members().size() == 1 ||
             (!log_.promised() && point_.members.group == log_.disk())))
            return free; // It waits for nobody: it is alone, or has just founded the group.
        auto const& reports = pulse_.reports();
        bool const lags = std::any_of(reports.begin(), reports.end(), [&](member_report const& r) {
            return r.chosen > log_.length();
        });
        return (std::max)(free, election_.due() + (lags ? options_.election_timeout / 2
                                                        : std::chrono::nanoseconds(0)));
    }

    // Campaigns. `agreed` is the ballot whose leader handed over, or the default.
    void stand(time_point now, ballot agreed)
    {
        BOOST_ASSERT(!out_.silent() && may_lead());
        auto highest = (std::max)(log_.promised(), election_.leader());
        for (auto const& r : pulse_.reports())
            highest = (std::max)(highest, r.promised);
        promise(highest.next(options_.self), now);
        lead_.prepare(log_, point_.members, options_.self, agreed);
        lead_.ask_for_promises(log_, out_);
        if (log_.length() == 1) // Others may not know yet that there is a group.
            for (auto const& r : pulse_.reports())
                following_.teach(r.id, 1, log_, out_);
    }

    // Promises to take part in no ballot below `b`.
    void promise(ballot b, time_point now)
    {
        if (b == log_.promised())
            return;
        yield();
        BOOST_ASSERT(lead_.now_in() == leadership::phase::none);
        log_.promise(b);
        election_.seen(b, now);
    }

    void try_to_lead(time_point now)
    {
        BOOST_ASSERT(lead_.preparing() && lead_.attempt() == log_.promised());
        if (point_.index < (std::max)(lead_.known_chosen(), log_.chosen()))
            return;
        if (!lead_.lead(*quorum_, options_.self, log_))
            yield();
        else if (lead_.leading())
            election_.seen(lead_.attempt(), led_at(now));
    }

    // Steps down as leader or candidate.
    void yield()
    {
        lead_ = {};
        commands_.rewind();
    }

    // -- commands

    void apply()
    {
        BOOST_ASSERT(log_.base() <= point_.index && point_.index <= log_.chosen());
        while (point_.index < log_.chosen() && out_.next().commands.size() < commands_max) {
            auto const& e = log_[point_.index + 1];
            if (e.kind == entry_kind::lost)
                return;
            ++point_.index;
            point_.proposed = e.proposed;
            if (e.kind == entry_kind::command) {
                if (!point_.take(e.from))
                    continue;
                bool const own = e.from.disk == log_.disk() && e.from.boot == log_.boot() &&
                                 commands_.under_way() != 0;
                out_.next().commands.push_back(
                    {point_.index, own ? commands_.applied() : 0, e.bytes.view()});
                continue;
            }
            error_code ec;
            auto next = decode_configuration(e.bytes.view(), ec);
            if (!ec)
                enter(std::move(next));
            // After a restart, the previous members may be gone and unable to report the commit.
            log_.keep_chosen();
        }
    }

    /** Whether the state has every entry that was chosen when this process began. No command is
     *  sent before that.
     *
     *  Catching up reveals whether the disk is an older copy of itself, such as a backup. New
     *  commands would then reuse the numbers of earlier ones, and be mistaken for them.
     */
    bool caught_up(time_point now)
    {
        if (caught_up_)
            return true;
        auto const id = leader(now);
        auto const* const r = pulse_.find(id);
        if (lead_.leading())
            caught_up_ = lead_.settled(log_) && point_.index == log_.chosen();
        else if (id == 0 || id == options_.self)
            return false; // Nobody takes commands now.
        else if (r && recent(*r, now))
            caught_up_ = r->asked >= started_ && point_.index >= r->chosen;
        else // Only others reach the leader, if anybody does.
            caught_up_ = now >= started_ + options_.election_timeout && point_.members.index != 0 &&
                         std::ranges::none_of(pulse_.reports(), [&](member_report const& other) {
                             return other.chosen > point_.index && recent(other, now);
                         });
        if (!caught_up_)
            return false;
        auto const own =
            std::find_if(point_.applied.begin(), point_.applied.end(),
                         [this](applied_commands const& a) { return a.disk == log_.disk(); });
        if (own != point_.applied.end() && own->boot >= log_.boot()) {
            log_.begin_behind(own->boot);
            out_.be_silent();
            return false;
        }
        return true;
    }

    void pass_on_commands(time_point now)
    {
        if (!caught_up(now))
            return;
        // The group ignores copies of the dropped commands once it has applied one of a later boot.
        if (commands_.drop_expired())
            log_.begin_behind(log_.boot());
        if (out_.stored_boot() != log_.boot())
            return;
        auto const to = lead_.leading() ? options_.self : way_to_leader(now);
        if (std::pair const by(election_.leader(), to); std::exchange(served_by_, by) != by)
            commands_.rewind();
        while (to != 0 && belongs_) {
            auto m = out_.make(message_kind::submit, log_);
            commands_.take(options_.message_bytes, options_.commands_under_way,
                           options_.bytes_under_way, log_.disk(), log_.boot(), m.entries);
            if (m.entries.empty())
                return;
            BOOST_ASSERT(commands_.under_way() >= m.entries.size());
            BOOST_ASSERT(to != options_.self || lead_.leading());
            if (to == options_.self)
                lead_.take(std::move(m.entries));
            else
                out_.send(to, std::move(m));
        }
    }

    // The leader, or a member that may reach it. 0: nobody.
    member_id way_to_leader(time_point now)
    {
        auto const id = leader(now);
        if (id == options_.self)
            return 0;
        auto const* const direct = pulse_.find(id);
        if (!direct || recent(*direct, now))
            return id;
        auto const& reports = pulse_.reports();
        for (std::size_t i = 0; i != reports.size(); ++i, ++relay_)
            if (auto const& r = reports[relay_ % reports.size()]; recent(r, now))
                return r.id;
        return id;
    }

    void handle_submit(message&& m)
    {
        auto const to = election_.leader().member;
        if (lead_.now_in() != leadership::phase::none) {
            lead_.take(std::move(m.entries));
        } else if (!m.entries.empty() && m.entries.front().from.disk == m.disk && to != 0 &&
                   to != options_.self && to != m.from) {
            // Relays for a member that cannot reach the leader.
            auto next = out_.make(message_kind::submit, log_);
            next.entries = std::move(m.entries);
            out_.send(to, std::move(next));
        }
    }

    // -- members

    change_outcome propose(configuration next, time_point now)
    {
        if (!lead_.settled(log_))
            return change_outcome::not_leading;
        if (log_.changes_members())
            return change_outcome::under_way;
        if (next == point_.members || !may_follow(point_.members, next))
            return change_outcome::refused;
        if (!in_touch(next, now))
            return change_outcome::out_of_touch;
        BOOST_ASSERT(log_.accepted() == lead_.attempt());
        next.index = log_.length() + 1;
        log_.append({.proposed = lead_.attempt(),
                     .kind = entry_kind::configuration,
                     .from = {},
                     .bytes = shared_bytes(encode(next))});
        return change_outcome::begun;
    }

    // The configuration that counts from now on.
    void enter(configuration next)
    {
        point_.members = std::move(next);
        bool const exists = point_.members.index != 0;
        std::vector<member_id> others;
        for (auto const& m : exists ? point_.members.members : options_.members)
            if (m.id != options_.self)
                others.push_back(m.id);
        pulse_.watch(others);
        out_.next().members_changed = true;
        if (!exists)
            return;
        out_.join(point_.members.group);
        quorum_.emplace(point_.members.voters(), point_.members.sizes);
        reads_.restart();
        if (lead_.now_in() != leadership::phase::none)
            lead_.follow(point_.members, options_.self);
        bool const belongs = point_.members.find(options_.self, log_.disk()) != nullptr;
        removed_ |= std::exchange(belongs_, belongs) && !belongs;
    }

    // Handles this member's removal. Commands that were never sent have no effect. The outcome of
    // the others is unknown, because the member may have been added again, and they may follow that
    // entry in the log.
    void leave()
    {
        while (commands_.under_way() == 0 && !commands_.empty())
            out_.next().ended.push_back({commands_.drop(), false});
        auto const& all = lead_.followers();
        auto const heir =
            std::max_element(all.begin(), all.end(), [](auto const& a, auto const& b) {
                return std::pair(a.votes, a.through) < std::pair(b.votes, b.through);
            });
        if (lead_.leading() && heir != all.end())
            out_.send(heir->id, out_.make(message_kind::hand_over, log_));
        yield();
    }

    replica_options options_;
    std::uint64_t random_;
    replicated_log log_;
    log_point point_{}; // of the last command that was given out to be applied
    std::optional<quorum_system> quorum_;
    bool belongs_ = false;
    bool removed_ = false; // in this step
    time_point started_{};
    bool caught_up_ = false; // with the entries that were chosen at the start
    log_index previous_snapshot_ = 0;
    bool holds_entries_ = false; // beyond bytes_kept
    outbox out_;
    detail::discovery discovery_;

    pulse pulse_;
    time_point next_pulse_{};
    time_point asked_ = (time_point::min)(); // when the last heartbeats were sent
    log_index index_at_beat_ = 0;
    std::array<log_index, 16> chosen_at_beats_{}; // a ring that spans four election timeouts
    std::size_t beats_ = 0;
    member_id stranger_ = 0; // a recent sender of heartbeats that is ahead, and not in members()
    std::uint64_t applied_at_beat_ = 0;
    unsigned quiet_ = 0; // heartbeats since a command of this member was applied

    election election_;
    leadership lead_;
    time_point campaigns_from_ = (time_point::min)();
    time_point heir_until_{};
    ballot handed_to_me_{}; // whose leader asked this member to lead, in this step
    following following_;

    command_queue commands_;
    // the leader that commands were meant for, and the member that got them
    std::pair<ballot, member_id> served_by_{};
    std::size_t relay_ = 0; // selects the relay when the leader does not answer
    read_queue reads_;
    replica_effects effects_;
};

} // namespace perdure

#endif
