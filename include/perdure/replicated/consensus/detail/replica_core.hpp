// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_REPLICA_CORE_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_REPLICA_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/command_queue.hpp>
#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/byte_arena.hpp>
#include <perdure/replicated/consensus/detail/campaign_timing.hpp>
#include <perdure/replicated/consensus/detail/catch_up.hpp>
#include <perdure/replicated/consensus/detail/command_forwarder.hpp>
#include <perdure/replicated/consensus/detail/discovery.hpp>
#include <perdure/replicated/consensus/detail/disk_watch.hpp>
#include <perdure/replicated/consensus/detail/hole_repair.hpp>
#include <perdure/replicated/consensus/detail/log_retention.hpp>
#include <perdure/replicated/consensus/detail/member_connections.hpp>
#include <perdure/replicated/consensus/detail/member_view.hpp>
#include <perdure/replicated/consensus/detail/message_bodies.hpp>
#include <perdure/replicated/consensus/detail/planned_records.hpp>
#include <perdure/replicated/consensus/detail/send_delay.hpp>
#include <perdure/replicated/consensus/detail/tail_recovery.hpp>
#include <perdure/replicated/consensus/detail/ticks.hpp>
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
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The work of one step for the member's disk.
struct disk_requests {
    planned_records records;       ///< In place of replica_effects::records. Take them all.
    std::vector<entry_read> reads; ///< Each step repeats them, until entries_read() answers.
};

/** Multi-Paxos for one member. A group_core runs it, and so does the public `replica`, which has
 *  the contracts of the functions that both share. Accepts carry their entries in message::batch.
 *
 *  A command commits in `advance_commit_index`, a read is confirmed in `confirm_reads`, and a
 *  change of members takes effect in `apply_configuration`.
 *
 *  Invariants, of which each step asserts the first three:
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
 */
class replica_core {
public:
    replica_core(replica_options options, std::uint64_t random, delay_limits delays)
        : options_((validate(options), std::move(options))),
          random_(random),
          outbox_(options_.self),
          election_(options_.election_timeout, random),
          delay_(delays, options_.election_timeout),
          follower_(options_.message_bytes),
          discovery_(options_.election_timeout)
    {
        std::sort(
            options_.members.begin(), options_.members.end(),
            [](configured_member const& a, configured_member const& b) { return a.id < b.id; });
    }

    // -- recovery, before start()

    void restore(log_point p) { applied_ = std::move(p); }
    void replay(std::span<std::byte const> record, error_code& ec)
    {
        log_.replay(record, ec, applied_.index);
    }
    void replay_gap() { log_.replay_gap(); }
    /// Drops the oldest entry from memory. Precondition: it is committed.
    void drop_replayed() { retention_.drop_replayed(log_); }
    /// The records will be replayed once more.
    void forget_replayed()
    {
        log_ = {};
        retention_ = {};
    }
    /// Whether the member can start without the entries that its replay has dropped.
    bool starts_without_entries() const
    {
        return log_.continues_from(point().index, point().proposed);
    }
    /// The state has applied the entries up to this point during the replay.
    /// Precondition: starts_without_entries().
    void resume_at(log_point p)
    {
        applied_ = std::move(p);
        starts_at_snapshot_ = false;
    }

    /// Whether a gap ends the log, so that start() will make it a new disk.
    bool has_lost_end() const { return log_.has_gap_; }
    /// For a disk that keeps its vote although the end of its log is lost. Promises `attempt` or
    /// more, so that no earlier leader relies on this log.
    /// @param best  tail_recovery::proof; null in a group of one.
    /// @returns false, without effect, if the log cannot take that end.
    bool force_election(ballot attempt, message const* best)
    {
        if (best && !log_.replace_end(promise_response::of(*best).accepted_ballot, best->chosen,
                                      best->entries))
            return false;
        log_.begin_behind(log_.boot() + 1024); // The lost writes may have counted starts.
        log_.promise((std::max)(attempt, log_.promised().next(options_.self)));
        return true;
    }
    /// Gives an existing group time to contact its members that have lost their disks.
    void delay_bootstrap(time_point until) { discovery_.found_after(until); }

    void start(time_point now)
    {
        if (starts_at_snapshot_ && (applied_.index != 0 || log_.snapshot() != 0))
            log_.go_on_from(applied_.index, applied_.proposed);
        log_.begin_with_history(random_ | 1);
        heartbeats_.begin(random_);
        election_.seen({}, now);
        discovery_.start(now);
        next_heartbeat_ = started_at_ = now;
        apply_configuration(applied_.members);
    }

    // -- inputs

    std::uint64_t execute(std::span<std::byte const> bytes, error_code& ec)
    {
        ec = {};
        if (bytes.size() > options_.command_bytes_max)
            ec = errc::too_large;
        else if (commands_.bytes() + bytes.size() > options_.bytes_waiting_max)
            ec = errc::overloaded;
        return ec ? 0 : commands_.push(command_memory_.copy(bytes));
    }
    bool withdraw(std::uint64_t ticket) { return commands_.withdraw(ticket); }
    /// Stops resending a withdrawn command that must not take effect much later, once all commands
    /// in flight are withdrawn. Further commands wait for that.
    void expire(std::uint64_t ticket) { commands_.expire(ticket); }

    std::uint64_t read() { return reads_.push(); }

    void receive(message m, time_point now)
    {
        if (m.from == options_.self || is_other_group(m.group))
            return;
        // A call counts even during the first write, which may outlast the wait for callers.
        if (!me().has_group() && m.group != 0 && m.kind == message_kind::ask)
            discovery_.called(m.group, now);
        if (outbox_.silent())
            return;
        if (divergence_notice::is(m))
            return heartbeats_.diverged(m.from, divergence_notice::of(m).index);
        if (contradicts_committed_entry(m))
            return report_divergence(m);
        // The ballot of a non-member binds no quorum. That of a disk that is about to be admitted
        // counts, because it may have campaigned before a removal.
        auto const promised = applied_.members.find(m.from) ? m.attempt : ballot();
        if (auto* const t = connections_.find(m.from))
            t->on_received(m, now);
        dispatch(std::move(m), now);
        step_down_if_superseded(promised);
    }

    void reachable(member_id id, bool yes, time_point now)
    {
        auto const before = me().unreachable_leader();
        heartbeats_.reachable(id, yes);
        if (outbox_.silent() || before == me().unreachable_leader())
            return;
        broadcast_heartbeat(now); // It names the unreachable leader.
        check_leader(now);
    }

    void stored(on_disk written) { outbox_.stored(written); }
    /// Whether the state takes no more entries. If that lasts, the member is stalled.
    void set_blocked(bool yes) { disk_.set_blocked(yes); }
    /// Whether so much waits for the disk that the member must not request more.
    void set_backlogged(bool yes) { catch_up_.set_backlogged(yes); }
    /// Reports which entries the driver can read from its disk. At first there are none.
    void set_readable(readable_entries r) { retention_.set_readable(r); }
    /// Answers one of disk_requests::reads. Any run of committed entries will do.
    void entries_read(entry_read const& r, std::vector<log_entry> entries)
    {
        streams_.on_read(r, std::move(entries));
    }

    void snapshot_taken(log_point const& p)
    {
        if (p.index <= log_.snapshot() || p.index < log_.base())
            return;
        retention_.before_snapshot(log_);
        log_.go_on_from(p.index, p.proposed);
        BOOST_ASSERT(log_.snapshot() == p.index && log_.chosen() >= p.index);
        retention_.compact(me(), log_, last_heartbeat_);
    }
    bool install(log_point p)
    {
        follower_.fetched();
        if (p.index <= applied_.index)
            return false;
        if (role_.leading()) // Its followers would take the snapshot's index for its commit index.
            step_down();
        log_.go_on_from(p.index, p.proposed);
        for (auto const& a : p.applied)
            if (a.disk == log_.disk() && a.boot == log_.boot())
                while (commands_.last_applied() < a.number && commands_.under_way() != 0)
                    outbox_.next().ended.push_back({commands_.applied(), true});
        applied_ = std::move(p);
        apply_configuration(applied_.members);
        follower_.installed(log_);
        catch_up_.on_installed();
        return true;
    }
    /// An earlier run of this member knew that this index was committed, but did not store
    /// that. Only a leader may rely on it, because only its log surely has those very entries.
    void recall_commit(log_index i)
    {
        BOOST_ASSERT(role_.leading() && i <= role_.inherited());
        log_.choose(i);
    }
    void rewrite_log() { log_.rewrite(); }
    void fetch_failed()
    {
        catch_up_.on_fetch_failed(me(), last_heartbeat_);
        follower_.fetched();
    }
    /// The configuration::settings that a group gets if this member bootstraps it.
    void bootstrap_with(std::vector<std::byte> settings) { first_settings_ = std::move(settings); }
    /// The member closes, so there may be no later step for delayed messages.
    void stop_delaying() { delay_ = {no_delays, options_.election_timeout}; }

    // -- connections, for a driver whose transport keeps the order and loses nothing while it lasts

    /// Repeats at once whatever an earlier connection may have lost.
    void on_connected(member_id id)
    {
        connections_.on_connected(id);
        role_.on_reconnected(id);
        streams_.on_reconnected(id);
        forwarder_.on_reconnected(id, commands_);
        if (!outbox_.silent() && heartbeats_.find(id))
            role_.ask_for_promises(log_, outbox_);
    }
    void on_disconnected(member_id id)
    {
        connections_.on_disconnected(id);
        catch_up_.on_disconnected(id);
    }
    void on_queued(member_id to, message const& m, std::uint64_t end)
    {
        if (auto* const t = connections_.find(to); t && heartbeats_.find(to))
            t->on_queued(m, end);
    }
    /// The receivers of other kinds ask again by themselves.
    void on_dropped(member_id to, message const& m)
    {
        if (m.kind == message_kind::accept)
            role_.on_dropped(to, m.first);
        else if (m.kind == message_kind::submit && m.entries.front().from.disk == log_.disk())
            forwarder_.on_dropped();
    }
    void on_progress(member_id id, std::uint64_t written, std::size_t arriving, time_point now)
    {
        if (auto* const t = connections_.find(id)) {
            t->on_written(written, heartbeats_.round() + 1);
            t->on_arriving(arriving, now);
        }
    }
    bool is_heartbeat_due(time_point now) const { return now >= next_heartbeat_; }
    member_connections const& connections() const { return connections_; }

    // -- memory

    void reclaim_log() { retention_.reclaim(log_); }
    /// Frees the memory that waits for new entries. Ticks do that gradually.
    void free_spare_memory()
    {
        log_.shrink(true);
        command_memory_.shrink(true);
    }
    /// Frees the empty lists of messages, which an election has made long.
    void free_lists() { outbox_.free_lists(effects_); }

    // -- heartbeats that a process exchanges for all its groups

    void set_shortest_timeout(std::chrono::nanoseconds timeout)
    {
        connections_.set_shortest_timeout(timeout);
        update_timeout();
    }
    /// Moves the next regular heartbeats.
    void tick_at(time_point when) { next_heartbeat_ = when; }
    /// That member's last heartbeat response was still true at this time. It confirms no read.
    void repeat_response(member_id id, time_point at)
    {
        if (auto* const report = heartbeats_.report(id); report && at > report->asked)
            report->asked = report->known = at;
        if (id == election_.leader().member)
            election_.seen(election_.leader(), at);
    }
    /// A leader counts the responses anew.
    void note_quorum_contact(time_point now)
    {
        if (role_.leading())
            election_.seen(role_.attempt(), me().last_quorum_contact(now));
    }
    /// Whether the member has work in flight that it times, repeats or gives up as time passes.
    bool needs_ticks() const
    {
        return !commands_.empty() || !reads_.empty() || role_.heir() != 0 || disk_.is_timing() ||
               retention_.waits_for_member() || retention_.is_unfinished() || !streams_.empty();
    }

    // -- an operator's requests, which only the leader can carry out

    change_outcome add(member_id id, std::string address, time_point now,
                       member_role role = member_role::voter)
    {
        if (id == 0 || address.size() > 255 || !is_known_role(role))
            return change_outcome::refused;
        auto next = with_member(applied_.members, id, std::move(address), role);
        auto promoted = next;
        promoted.find(id)->role = role;
        if (role_.settled(log_) && !may_follow(next, promoted))
            return change_outcome::refused;
        for (auto& m : promoted.members) // Others may be waiting for their votes, too.
            if (m.role == member_role::joining)
                m.role = member_role::voter;
        if (role_.settled(log_) && role == member_role::voter && !may_follow(promoted, promoted))
            return change_outcome::refused;
        return propose_configuration(std::move(next), now);
    }
    change_outcome remove(member_id id, time_point now)
    {
        return propose_configuration(without_member(applied_.members, id), now);
    }
    /// Proposes the same members with other configuration::settings.
    change_outcome change_settings(std::vector<std::byte> const& settings, time_point now)
    {
        auto next = applied_.members;
        next.settings = settings;
        return propose_configuration(std::move(next), now);
    }
    /// Proposes the present configuration again, which gives it a new index.
    void renew_configuration(time_point now) { propose_configuration(applied_.members, now, true); }
    bool hand_over(member_id to, time_point now)
    {
        auto const* const r = heartbeats_.find(to);
        if (!role_.leading() || !r || !pulse::counts(*r, applied_.members) ||
            !me().is_active(*r, now) || !role_.keeps_up(to, r->disk))
            return false;
        if (role_.heir() != to) { // A repeated request does not extend the deadline.
            role_.hand_over(to, log_);
            transfer_deadline_ = now + me().timeout_of(to);
        }
        return true;
    }

    // -- effects

    replica_effects& step(time_point now, disk_requests& disk)
    {
        disk_.update(me(), outbox_, now);
        if (is_stalled() && !me().is_follower())
            resign(now);
        if (retention_.is_unfinished())
            retention_.compact(me(), log_, last_heartbeat_);
        retention_.drop_stored(me(), log_, outbox_.stored_entries(), last_heartbeat_);
        // A member is silent until its disk has stored a new start, or the founding of the group.
        if (!outbox_.silent()) {
            if (is_heartbeat_due(now))
                send_regular_heartbeats(now);
            campaign_if_due(now);
            if (role_.preparing() && outbox_.stored_promise() >= role_.attempt())
                try_to_become_leader(now);
            if (role_.leading())
                advance_commit_index();
        }
        apply_committed_entries();
        if (!outbox_.silent()) {
            campaign_if_transferred(now); // The entries before the transfer are applied by now.
            forward_commands(now);
            if (role_.leading())
                append_and_replicate(now);
            if (std::exchange(was_just_removed_, false))
                leave_group(now);
            if (reads_.wants_round())
                broadcast_heartbeat(now);
        }
        disk.reads.clear();
        if (!streams_.empty())
            streams_.step(me(), first_readable(), outbox_, disk.reads, now);
        follower_.reply(log_, outbox_);
        catch_up_.pace_requests(outbox_.next().messages);
        confirm_reads(now);
        outbox_.next().deadline = next_deadline(now);
        effects_ = outbox_.finish(log_, options_.message_bytes, options_.rewrite_bytes,
                                  std::move(effects_), &disk.records);
        disk_.time_next_write(outbox_, now);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return effects_;
    }

    // -- observers

    log_point const& point() const { return applied_; }
    configuration const& members() const { return applied_.members; }
    bool is_other_group(std::uint64_t group) const
    {
        auto const own = applied_.members.group != 0 ? applied_.members.group : options_.joins;
        return group != 0 && own != 0 && group != own;
    }
    bool has_stored_members() const { return outbox_.stored_chosen() >= applied_.members.index; }
    replicated_log const& log() const { return log_; }
    leadership const& lead() const { return role_; }
    pulse const& others() const { return heartbeats_; }
    bool has_caught_up() const { return forwarder_.has_caught_up(); }
    member_id leader(time_point now) const { return me().leader(now); }
    bool is_stalled() const { return disk_.is_stalled(); }
    std::chrono::nanoseconds disk_delay() const { return disk_.delay(); }
    time_point as_of() const { return reads_.as_of(); }
    /// The options, with the present election timeout.
    replica_options const& options() const { return options_; }
    /// How long that member may take to respond. It is at least the election timeout.
    std::chrono::nanoseconds timeout_of(member_id id) const { return me().timeout_of(id); }
    /// The longest of those times.
    std::chrono::nanoseconds longest_timeout() const
    {
        return (std::max)(options_.election_timeout, connections_.longest_timeout());
    }
    /// Whether another member should lead instead of that one, if it can.
    bool has_bad_link(member_id id) const
    {
        return connections_.is_slow(id) || connections_.watch().was_rejected(id);
    }
    /// This member's commands that are not applied yet.
    command_queue const& commands() const { return commands_; }
    /// The first entry that is in memory, or can be read from the disk.
    log_index first_readable() const { return retention_.first_readable(log_); }
    /// They identify the committed entries among those on the disk.
    ballot_runs const& dropped_ballots() const { return retention_.ballots(); }
    /// Whether more disk_requests::reads for that member may follow.
    bool streams_to(member_id id) const { return streams_.has(id); }
    /// While the member has no group: a group that has sent it heartbeats lately, or 0.
    std::uint64_t contacted_by_group(time_point now) const
    {
        return me().has_group() ? 0 : discovery_.caller(now);
    }

private:
    static constexpr std::size_t applied_per_step = 65536;

    member_view me() const
    {
        return {options_,  log_,  applied_,    quorum_,      heartbeats_,
                election_, role_, started_at_, is_stalled(), connections_};
    }

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        bool const needs_all = log_.begins_anew() || log_.rewrites();
        if (log_.base() > (needs_all ? log_.snapshot() : applied_.index) ||
            log_.snapshot() > applied_.index || applied_.index > log_.chosen())
            return 1;
        if (!me().is_follower() &&
            (role_.attempt() != log_.promised() || role_.attempt().member != options_.self))
            return 2;
        if (role_.leading() && (log_.accepted() != role_.attempt() ||
                                outbox_.stored_promise() != role_.attempt() || !log_.whole()))
            return 3;
        return 0;
    }

    void dispatch(message&& m, time_point now)
    {
        switch (m.kind) {
        case message_kind::ask:
            return on_heartbeat(m, now);
        case message_kind::answer:
            return on_heartbeat_response(m, now);
        case message_kind::prepare:
            return on_prepare(m, now);
        case message_kind::promise:
            return on_promise(std::move(m));
        case message_kind::sync:
        case message_kind::accept:
            return on_append(m, now);
        case message_kind::accepted:
            return on_append_response(m);
        case message_kind::learn:
            return on_catch_up_request(m, now);
        case message_kind::learned:
            return on_catch_up_response(m, now);
        case message_kind::submit:
            return on_forwarded_commands(std::move(m));
        case message_kind::hand_over:
            return on_leadership_transfer(m);
        }
    }

    // -- commands: forward, append, commit, apply

    void forward_commands(time_point now)
    {
        if (is_stalled() || !forwarder_.prepare_to_send(me(), commands_, log_, outbox_, now))
            return;
        if (auto const to = forwarder_.route(me(), commands_, now); to != 0 && is_member_)
            command_forwarder::send(me(), to, commands_, role_, outbox_);
    }

    void on_forwarded_commands(message&& m)
    {
        if (!is_from_member(m))
            return;
        if (!me().is_follower())
            return role_.take(std::move(m.entries));
        // Relays for a member that cannot reach the leader, but never a second time.
        auto const to = election_.leader().member;
        if (!m.entries.empty() && m.entries.front().from.disk == m.disk && to != 0 &&
            to != options_.self && to != m.from) {
            auto relayed = outbox_.make(message_kind::submit, log_);
            relayed.entries = std::move(m.entries);
            outbox_.send(to, std::move(relayed));
        }
    }

    void append_and_replicate(time_point now)
    {
        role_.queue().release((std::min)(log_.chosen(), outbox_.stored_length(log_.accepted())));
        role_.drop_duplicates(applied_, log_);
        auto const size = options_.message_bytes;
        auto const appended = role_.append_queued(log_);
        role_.replicate(log_, outbox_, size, options_.messages_under_way,
                        delay_.allowed(appended, size, now),
                        [&](member_id to, log_index first) { send_committed(to, first, now); });
        delay_.note_owed_commit(role_.owes_commit(), now);
    }

    // Paxos phase 2a (Raft: AppendEntries). following::reply responds at the end of the step.
    void on_append(message const& m, time_point now)
    {
        if (!is_from_member(m) || !has_highest_ballot(m) || m.first == 0)
            return;
        promise(m.attempt, now);
        // After a slow election the timer has expired, and heartbeats have not renewed it yet.
        if (log_.accepted() != m.attempt && !election_.led(now))
            no_campaign_before_ = (std::max)(no_campaign_before_, now + options_.election_timeout);
        if (m.kind == message_kind::sync && log_.accepted() != m.attempt &&
            !is_known_member(log_, applied_, m))
            return; // It requests another sync once it has caught up.
        auto const length = log_.length();
        // A stalled member gets at most one sync, because the next needs its stored promise.
        if (!is_stalled() || m.kind == message_kind::sync)
            follower_.accept(m, log_);
        if (log_.length() > length && connections_.is_connected(m.from))
            catch_up_.on_appended();
    }

    // Paxos phase 2b: advances the follower's match index.
    void on_append_response(message const& m)
    {
        // A repeated length rejects nothing while the next entry is on its way.
        if (auto const* const f = role_.find(m.from, m.disk);
            f && f->through == m.length && me().is_sending(m.from, m.length + 1))
            return;
        if (is_from_member(m))
            role_.accepted(m, log_);
    }

    // A command commits here, once a quorum's match indexes have reached it. The leader's own log
    // counts only as far as it is on disk.
    void advance_commit_index()
    {
        auto const own_match = me().is_voter() ? outbox_.stored_length(role_.attempt()) : 0;
        auto const reached = role_.choosable(quorum_->sizes().acceptances, own_match);
        if (reached <= log_.chosen())
            return;
        log_.choose(reached);
        role_.note_commit(reached);
    }

    void apply_committed_entries()
    {
        BOOST_ASSERT(log_.base() <= applied_.index && applied_.index <= log_.chosen());
        auto& to_apply = outbox_.next().commands;
        to_apply.reserve(std::min<log_index>(log_.chosen() - applied_.index, applied_per_step));
        while (applied_.index < log_.chosen() && to_apply.size() < applied_per_step) {
            if (auto const ahead = applied_.index + 16; ahead <= log_.chosen())
                log_.at(ahead).prefetch(); // A large batch has left the cache by now.
            auto const e = log_.at(applied_.index + 1);
            if (e.kind() == entry_kind::lost)
                return;
            ++applied_.index;
            applied_.proposed = e.proposed();
            if (e.kind() == entry_kind::configuration) {
                error_code ec;
                if (auto next = decode_configuration(e.bytes(), ec); !ec)
                    apply_configuration(std::move(next));
                // After a restart, the previous members may be gone and unable to report the commit.
                log_.keep_chosen();
            } else if (auto const from = e.from(); applied_.take(from)) { // Else it has no effect.
                bool const is_own = from.disk == log_.disk() && from.boot == log_.boot() &&
                                    commands_.under_way() != 0;
                auto& c = to_apply.emplace_back();
                c.index = applied_.index;
                c.ticket = is_own ? commands_.applied() : 0;
                c.bytes = e.bytes();
                connections_.watch().on_committed(c.bytes.size());
            }
        }
    }

    // -- linearizable reads

    // A read is confirmed here, once the responses to a later heartbeat give a read_index(), and
    // this member has applied the log up to there.
    void confirm_reads(time_point now)
    {
        if (quorum_)
            reads_.look(applied_.index, me().report(now), heartbeats_, applied_.members,
                        quorum_->sizes());
        outbox_.next().reads = reads_.done();
    }

    // -- changes of members

    change_outcome propose_configuration(configuration next, time_point now,
                                         bool may_be_equal = false)
    {
        if (!role_.settled(log_))
            return change_outcome::not_leading;
        // A change may be committed and not yet applied (etcd: `pendingConfIndex`).
        if (log_.changes_members() || has_unapplied_configuration())
            return change_outcome::under_way;
        if ((next == applied_.members && !may_be_equal) || !may_follow(applied_.members, next))
            return change_outcome::refused;
        if (!me().reaches_quorum(next, now))
            return change_outcome::out_of_touch;
        BOOST_ASSERT(log_.accepted() == role_.attempt());
        next.index = log_.length() + 1;
        log_.append({.proposed = role_.attempt(),
                     .kind = entry_kind::configuration,
                     .from = {},
                     .bytes = shared_bytes(encode(next))});
        return change_outcome::begun;
    }

    bool has_unapplied_configuration() const
    {
        for (auto i = log_.chosen(); i > applied_.index; --i)
            if (log_.at(i).kind() == entry_kind::configuration)
                return true;
        return false;
    }

    // A change of members takes effect here, when this member applies its entry (etcd:
    // `ApplyConfChange`) or a snapshot that has it. Quorums are those of `next` from now on.
    void apply_configuration(configuration next)
    {
        applied_.members = std::move(next);
        std::vector<member_id> peers;
        for (auto const& m : me().has_group() ? applied_.members.members : options_.members)
            if (m.id != options_.self)
                peers.push_back(m.id);
        heartbeats_.watch(peers);
        connections_.on_members_changed(heartbeats_);
        outbox_.next().members_changed = true;
        if (!me().has_group())
            return;
        outbox_.join(applied_.members.group);
        quorum_.emplace(applied_.members.voters(), applied_.members.sizes);
        reads_.restart();
        delay_.hurry();
        if (!me().is_follower())
            role_.follow(applied_.members, options_.self);
        bool const is_member = applied_.members.find(options_.self, log_.disk()) != nullptr;
        was_just_removed_ |= std::exchange(is_member_, is_member) && !is_member;
    }

    // Gives a learner its vote, or admits a member's new disk.
    void promote_learners(time_point now)
    {
        auto& oldest = recent_commit_indexes_[++ticks_ % recent_commit_indexes_.size()];
        auto const caught_up_at =
            (std::max)(std::exchange(oldest, log_.chosen()), applied_.members.index);
        if (!role_.settled(log_))
            return;
        for (auto& next : due_promotions(applied_.members, role_, caught_up_at, heartbeats_, now,
                                         longest_timeout()))
            if (propose_configuration(std::move(next), now) == change_outcome::begun)
                return;
    }

    // Handles this member's removal. Commands that were never sent have no effect. The outcome of
    // the others is unknown, because the member may have been added again, and they may follow that
    // entry in the log.
    void leave_group(time_point now)
    {
        while (commands_.under_way() == 0 && !commands_.empty())
            outbox_.next().ended.push_back({commands_.drop(), false});
        resign(now);
    }

    // -- elections

    // Pre-vote: a member campaigns only after a quorum has responded, and named no live leader. A
    // member that was cut off reaches a quorum before it knows the leader, so only responses from
    // the deadline on count.
    void campaign_if_due(time_point now)
    {
        // Another ballot would only wait behind the last promise.
        if (role_.leading() || outbox_.stored_promise() < log_.promised())
            return;
        auto const deadline = election_deadline();
        if (now < deadline || !me().may_campaign())
            return;
        if (me().reaches_quorum(applied_.members, now, deadline))
            campaign(now, {});
        else if (last_heartbeat_ < deadline)
            broadcast_heartbeat(now);
    }

    // Raft: TimeoutNow. The sender need not be a member, because it may just have removed itself.
    void on_leadership_transfer(message const& m)
    {
        if (has_highest_ballot(m))
            transferred_by_ = m.attempt;
    }

    void campaign_if_transferred(time_point now)
    {
        auto const by = std::exchange(transferred_by_, {});
        if (by && by == log_.promised() && me().may_campaign() &&
            now >= lease_expiry(me(), options_.self, by))
            campaign(now, by);
    }

    // Begins Paxos phase 1.
    void campaign(time_point now, ballot transferred_by)
    {
        BOOST_ASSERT(!outbox_.silent() && me().may_campaign());
        promise(unused_ballot(me(), random_), now);
        role_.prepare(log_, applied_.members, options_.self, transferred_by);
        role_.queue().set_limits(options_);
        holes_.on_campaign(me());
        role_.ask_for_promises(log_, outbox_);
        if (log_.length() == 1) // The others may not know yet that there is a group.
            for (auto const& r : heartbeats_.reports())
                send_committed(r.id, 1, now);
    }

    // Paxos phase 1a (Raft: RequestVote). following::reply responds at the end of the step.
    void on_prepare(message const& m, time_point now)
    {
        auto const transferred_by = prepare_request::of(m).transferred_by;
        if (!is_from_member(m) || !has_highest_ballot(m) ||
            now < lease_expiry(me(), m.from, transferred_by))
            return;
        promise(m.attempt, now);
        if (!me().is_sending(m.from, message_kind::promise))
            follower_.promised(m);
        hole_repair::on_prepare(m, log_);
    }

    // Paxos phase 1b. A promise carries no committed entries, so the candidate fetches those.
    void on_promise(message&& m)
    {
        if (!is_from_member(m))
            return;
        if (me().is_sending(m.from, message_kind::sync))
            return;
        if (role_.preparing() && m.chosen > log_.chosen())
            follower_.ask(m.from, applied_.index, log_, outbox_);
        hole_repair::on_promise(me(), m, outbox_);
        // The promise has waited for a disk. Its sender has learned more entries meanwhile, and
        // this leader has dropped them, so under load no sync would ever fit. The index only says
        // where the sync begins: a member that has less refuses it, and only acceptances count.
        if (auto const* const r = heartbeats_.find(m.from); r && r->disk == m.disk &&
                                                            r->diverged == 0 && role_.leading() &&
                                                            m.chosen < log_.base()) {
            m.chosen = (std::max)(m.chosen, (std::min)(r->chosen, log_.chosen()));
            // After a restart the member may have less, and would refuse the same sync again.
            if (auto const* const f = role_.find(m.from, m.disk);
                f && f->synced && f->through == 0 && f->chosen == m.chosen)
                return;
        }
        role_.promised(std::move(m));
    }

    void try_to_become_leader(time_point now)
    {
        BOOST_ASSERT(role_.preparing() && role_.attempt() == log_.promised());
        if (applied_.index == log_.chosen() && applied_.index < role_.known_chosen())
            log_.choose(holes_.proven_commit(me()));
        if (applied_.index < (std::max)(role_.known_chosen(), log_.chosen()))
            return; // Those entries may change the members, and so the quorum.
        if (!role_.lead(*quorum_, options_.self, log_))
            step_down();
        note_quorum_contact(now);
    }

    // Promises to take part in no ballot below `b` (Raft: adopts a higher term, and votes).
    void promise(ballot b, time_point now)
    {
        if (b == log_.promised())
            return;
        step_down();
        log_.promise(b);
        election_.seen(b, now);
    }

    // Any evidence of a higher ballot ends leadership: a member's promise, or a leader that any
    // member knows of. That member accepts nothing until an even higher ballot leads.
    void step_down_if_superseded(ballot promised)
    {
        if (role_.leading() && (std::max)(promised, election_.leader()) > role_.attempt())
            step_down();
    }

    // Returns whether a quorum rejects a leader that still runs. That leader steps down.
    bool check_leader(time_point now)
    {
        auto const leader = election_.leader();
        if (!check_leader_reachable(me(), election_, now) ||
            !(role_.leading() ? connections_.any() : connections_.is_connected(leader.member)))
            return false;
        connections_.watch().on_rejected(leader);
        update_timeout();
        if (role_.leading())
            step_down();
        return true;
    }

    // Steps down. A leader asks its best follower to campaign, which spares the group a timeout.
    void resign(time_point now)
    {
        auto const& followers = role_.followers();
        auto const target =
            std::ranges::max_element(followers, {}, [&](follower_progress const& f) {
                auto const* const r = heartbeats_.find(f.id);
                return std::tuple(f.votes && r && me().is_active(*r, now), !has_bad_link(f.id),
                                  f.through);
            });
        if (role_.leading() && target != followers.end())
            outbox_.send(target->id, outbox_.make(message_kind::hand_over, log_));
        step_down();
    }

    void step_down()
    {
        role_ = {};
        commands_.rewind();
    }

    time_point election_deadline() const
    {
        return (std::max)(detail::election_deadline(me()), no_campaign_before_);
    }

    // -- heartbeats. Non-members may send them too, and so may members that this one does not know.

    void update_timeout()
    {
        options_.election_timeout = election_.timeout_ =
            connections_.election_timeout(election_.leader().member);
        discovery_.set_timeout(options_.election_timeout);
    }

    void send_regular_heartbeats(time_point now)
    {
        next_heartbeat_ = now + connections_.heartbeat_interval();
        bool const follows = log_.accepted() == election_.leader() &&
                             disk_delay() < connections_.heartbeat_interval();
        connections_.on_heartbeats({options_.self, applied_.members, heartbeats_,
                                    election_.leader(), follows, log_.length()},
                                   now);
        update_timeout();
        broadcast_heartbeat(now);
        // A tick begins with the last heartbeat before it is overdue.
        if (next_heartbeat_ > last_tick_ + options_.election_timeout / ticks_per_election_timeout)
            tick(now);
    }

    void tick(time_point now)
    {
        last_tick_ = now;
        note_quorum_contact(now);
        // Another campaign would only have the same long promise or entries sent again.
        if (role_.preparing() && me().is_receiving(now))
            election_.seen(role_.attempt(), now);
        if (role_.leading() && !election_.led(now)) // Raft: CheckQuorum.
            step_down();
        if (now >= transfer_deadline_)
            role_.hand_over(0, log_); // Cancels the transfer.
        if (retention_.waits_for_member())
            retention_.compact(me(), log_, last_heartbeat_);
        log_.shrink();
        command_memory_.shrink();
        role_.look_after(log_, [this](follower_progress const& f) { // Resends lost entries.
            return me().is_sending(f.id, message_kind::sync) ||
                   me().is_sending(f.id, f.through + 1);
        });
        role_.ask_for_promises(log_, outbox_);
        if (role_.leading())
            resync_caught_up();
        promote_learners(now);
        catch_up_.tick(me(), group_to_follow(now), follower_, outbox_, now);
        forwarder_.tick(me(), commands_, now);
        bootstrap_if_due(now);
    }

    time_point next_deadline(time_point now)
    {
        if (outbox_.silent()) // Nothing happens before the disk has answered.
            return now + options_.election_timeout;
        if (outbox_.next().commands.size() == applied_per_step || retention_.is_unfinished())
            return now;
        if (role_.leading())
            return (std::min)(next_heartbeat_, delay_.deadline(role_.holds_entries()));
        auto const deadline = election_deadline();
        return deadline <= now ? next_heartbeat_ : (std::min)(next_heartbeat_, deadline);
    }

    void broadcast_heartbeat(time_point now)
    {
        last_heartbeat_ = now;
        heartbeat_request body{.round = heartbeats_.next_round(),
                               .sent_at = now,
                               .unreachable_leader = me().unreachable_leader()};
        if (role_.leading() && !role_.handed_over() && options_.read_lease.count() != 0) {
            body.lease = lease_with_drift(options_);
            election_.lease(role_.attempt(), now + body.lease);
            role_.lease(now);
        }
        reads_.begin(body.round, now);
        auto const m = body.into(outbox_.make(message_kind::ask, log_));
        for (auto const& r : heartbeats_.reports())
            outbox_.send(r.id, m);
    }

    void on_heartbeat(message const& m, time_point now)
    {
        auto const request = heartbeat_request::of(m);
        heartbeats_.misses(m.from, request.unreachable_leader);
        // A response renews the lease, and the next election must wait for its end.
        if (check_leader(now) && request.lease.count() > 0 && m.attempt == election_.leader())
            return;
        if (request.lease.count() > 0 && m.attempt >= log_.promised())
            election_.lease(m.attempt, now + request.lease);
        catch_up_.on_heartbeat(me(), m, group_to_follow(now));
        delay_.hurry(); // The sender's reads will wait for the index in the response.

        auto const own = me().report(now);
        heartbeat_response response{.round = request.round,
                                    .heartbeat_sent_at = request.sent_at,
                                    .known_leader = election_.leader(),
                                    .unreachable_leader = me().unreachable_leader(),
                                    .is_settled_leader = own.leads,
                                    .holds_lease = own.leased,
                                    .stored_commit = outbox_.stored_chosen(),
                                    .contacted_by_group = contacted_by_group(now),
                                    .disk_delay = disk_delay(),
                                    .is_stalled = is_stalled()};
        if (response.known_leader)
            response.since_quorum_contact = now - election_.last_seen();
        auto answer = response.into(outbox_.make(message_kind::answer, log_));
        if (request.has_damaged_tail)
            for (auto const& list : last_configurations(log_, applied_))
                answer = with_configuration(std::move(answer), list);
        outbox_.send(m.from, std::move(answer));
    }

    void on_heartbeat_response(message const& m, time_point now)
    {
        if (!heartbeats_.hear(m, applied_.members))
            return;
        auto const response = heartbeat_response::of(m);
        connections_.on_response(m.from, response, election_.leader(), now);
        // The accept with this commit index may wait behind many entries.
        if (response.is_settled_leader && connections_.is_connected(m.from) && is_from_member(m) &&
            has_highest_ballot(m) && log_.accepted() == m.attempt && !is_stalled())
            log_.choose(m.chosen);
        if (response.known_leader)
            election_.seen(response.known_leader,
                           response.heartbeat_sent_at - response.since_quorum_contact);
        update_timeout();
        note_quorum_contact(now);
        check_leader(now);
    }

    // -- catching up, which non-members may do too, and bootstrapping

    // Sends committed entries from `first` on, or names the snapshot that has replaced them.
    void send_committed(member_id to, log_index first, time_point now)
    {
        bool const is_on_its_way = me().is_sending(to, first);
        if (is_on_its_way && !streams_.has(to))
            return;
        bool const is_streamed =
            first >= first_readable() && streams_.on_request(me(), to, first, now);
        if (!is_streamed && !is_on_its_way)
            follower_.teach(to, first, log_, outbox_);
    }

    void on_catch_up_request(message const& m, time_point now)
    {
        send_committed(m.from, m.first, now);
        // A learner gets its sync as soon as it reaches the entries in memory. Under load they
        // would be gone again before a prepare and its promise have made their way.
        auto const* const f = role_.find(m.from, m.disk);
        if (role_.leading() && f && !f->votes && !f->synced &&
            m.chosen >= (std::max)(log_.base(), role_.inherited()))
            role_.promised(promise_response{.only_requests_sync = true}.into(m));
    }

    void on_catch_up_response(message const& m, time_point now)
    {
        // A leader commits only by itself, because its followers trust its commit index.
        if (!role_.leading() && !is_stalled())
            catch_up_.on_response(me(), m, follower_, log_, outbox_, now);
    }

    // A follower that has caught up with dropped entries counts again only after a sync, which it does not
    // request at the ballot that it has accepted. Its promise does.
    void resync_caught_up()
    {
        for (auto const& f : role_.followers()) {
            auto const* const r = heartbeats_.find(f.id);
            if (!f.answered || f.synced || f.chosen >= log_.base() || !r || r->chosen < log_.base())
                continue;
            prepare_request const request{.accepted_ballot = log_.accepted()};
            outbox_.send_stored(f.id, request.into(outbox_.make(message_kind::prepare, log_)),
                                log_);
        }
    }

    // The group from which this member may catch up; 0: none yet.
    std::uint64_t group_to_follow(time_point now) const
    {
        if (me().has_group())
            return applied_.members.group;
        return options_.joins != 0 ? options_.joins : discovery_.group_to_join(heartbeats_, now);
    }

    // Writes the first configuration as entry 1. A member with a history never does that.
    void bootstrap_if_due(time_point now)
    {
        if (me().has_group() || log_.length() != 0 || options_.joins != 0 ||
            !discovery_.may_found(heartbeats_, now))
            return;
        auto const first =
            founded({.group = 0,
                     .index = 0,
                     .sizes = options_.sizes,
                     .members = options_.members,
                     .settings = first_settings_},
                    options_.self, log_.disk(), heartbeats_, now - options_.election_timeout / 2);
        if (first.index == 0)
            return;
        log_entry const e{.proposed = {},
                          .kind = entry_kind::configuration,
                          .from = {},
                          .bytes = shared_bytes(encode(first))};
        log_.learn(1, {&e, 1});
        outbox_.be_silent();
    }

    // -- checks of a message's sender

    bool is_from_member(message const& m) const
    {
        return applied_.members.find(m.from, m.disk) != nullptr;
    }
    // Whether the sender owns the message's ballot, and this member has promised no higher one.
    bool has_highest_ballot(message const& m) const
    {
        return m.attempt >= log_.promised() && m.attempt.member == m.from;
    }

    // Whether the sender has committed another entry than this member. That takes a disk that was
    // rolled back. The two then ignore each other, because later entries would hide the difference.
    bool contradicts_committed_entry(message const& m) const
    {
        auto const theirs = commit_ballot(m);
        if (!theirs || m.chosen > log_.chosen())
            return false;
        auto const own =
            m.chosen < log_.base() ? retention_.ballots().of(m.chosen) : log_.proposed(m.chosen);
        return own && own != theirs;
    }
    void report_divergence(message const& m)
    {
        heartbeats_.diverged(m.from, m.chosen);
        divergence_notice const notice{.index = m.chosen};
        outbox_.send(m.from, notice.into(outbox_.make(message_kind::learned, log_)));
    }

    replica_options options_;
    std::uint64_t random_;
    time_point started_at_{};
    replicated_log log_;
    log_retention retention_;
    outbox outbox_;
    disk_watch disk_;
    replica_effects effects_; // of the last step

    log_point applied_{}; // the last entry that step() has returned, and its configuration
    std::optional<quorum_system> quorum_; // of that configuration
    bool starts_at_snapshot_ = true;
    bool is_member_ = false;
    bool was_just_removed_ = false;                     // in this step
    std::array<log_index, 16> recent_commit_indexes_{}; // a ring, with one for each tick

    member_connections connections_{options_.election_timeout};
    pulse heartbeats_;
    time_point last_heartbeat_ = (time_point::min)(); // when this member sent one
    time_point next_heartbeat_{};                     // the next regular one
    time_point last_tick_ = (time_point::min)();
    std::size_t ticks_ = 0;

    election election_;
    time_point no_campaign_before_ = (time_point::min)();
    leadership role_; // follower, candidate or leader
    send_delay delay_;
    time_point transfer_deadline_{};
    ballot transferred_by_{}; // the leader that has asked this member to campaign, in this step
    following follower_;
    hole_repair holes_;
    catch_up catch_up_;
    catch_up_streams streams_;
    discovery discovery_;
    std::vector<std::byte> first_settings_; // of a group that this member bootstraps

    byte_arena command_memory_;
    command_queue commands_;
    command_forwarder forwarder_;
    read_queue reads_;
};

} // namespace perdure::detail

#endif
