// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_CORE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_CORE_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/byte_arena.hpp>
#include <perdure/replicated/detail/consensus/command_forwarder.hpp>
#include <perdure/replicated/detail/consensus/command_queue.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/leadership.hpp>
#include <perdure/replicated/detail/consensus/link_measurement.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/membership.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/planned_records.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/replica/catching_up.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_elections.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_heartbeats.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_invariants.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_membership.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/replicated/detail/consensus/replica/replication.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>
#include <perdure/replicated/detail/consensus/shared_reads.hpp>
#include <perdure/replicated/on_disk.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The work of one step for the member's disk.
struct disk_requests {
    planned_records records;       ///< Append them all as one group, and then call stored().
    std::vector<entry_read> reads; ///< Each step repeats them, until entries_read() answers.
};

/** Multi-Paxos for one member, in the shape of etcd's `RawNode`. A group_core runs it.
 *
 *  Report events with any number of calls, then call step() and carry out its effects. All inputs
 *  between two steps go to disk and to other members as one batch. Every member applies a command
 *  once and in one order, if the command's member lives and reaches a quorum.
 *
 *  Members may crash, disks may lose entries or everything, and messages may be lost, repeated and
 *  reordered. No member may lie. Clocks matter only to read leases. The names are those of Paxos,
 *  and docs/consensus.md translates them into Raft's.
 *
 *  This class has the interface, and `step`, `tick` and `dispatch` put the work in order. The rules
 *  are in replica/, where each file uses only those above it:
 *
 *      replica_state       the facts that the parts share
 *      replica_invariants  the invariants, and their assertions
 *      replica_heartbeats  heartbeats and ticks
 *      catching_up         committed entries for members that lag
 *      replica_elections   Paxos phase 1, leadership transfer, and stepping down
 *      replica_membership  changes of members, which take effect in `apply_configuration`
 *      replication         Paxos phase 2; a command commits in `advance_commit_index`
 *
 *  A read is confirmed here, in `confirm_reads`.
 */
class replica_core {
public:
    /// @param random  becomes the disk's id if it has none yet; must be a new number each time.
    replica_core(replica_options options, std::uint64_t random, delay_limits delays)
        : s_(std::move(options), random, delays)
    {
    }

    // -- recovery, before start()

    void restore(log_point p) { s_.applied = std::move(p); }
    void replay(std::span<std::byte const> record, error_code& ec)
    {
        s_.log.replay(record, ec, s_.applied.index);
    }
    void replay_gap() { s_.log.replay_gap(); }
    /// Drops the oldest entry from memory. Precondition: it is committed.
    void drop_replayed() { s_.retention.drop_replayed(s_.log); }
    /// The records will be replayed once more.
    void forget_replayed()
    {
        s_.log = {};
        s_.retention = {};
    }
    /// Whether the member can start without the entries that its replay has dropped.
    bool starts_without_entries() const
    {
        return s_.log.continues_from(point().index, point().proposed);
    }
    /// The state has applied the entries up to this point during the replay.
    /// Precondition: starts_without_entries().
    void resume_at(log_point p)
    {
        s_.applied = std::move(p);
        starts_at_snapshot_ = false;
    }

    /// Whether a gap ends the log, so that start() will make it a new disk.
    bool has_lost_end() const { return s_.log.has_gap_; }
    /// For a disk that keeps its vote although the end of its log is lost. Promises `attempt` or
    /// more, so that no earlier leader relies on this log.
    /// @param best  tail_recovery::proof; null in a group of one.
    /// @returns false, without effect, if the log cannot take that end.
    bool force_election(ballot attempt, message const* best)
    {
        if (best && !s_.log.replace_end(promise_response::of(*best).accepted_ballot, best->chosen,
                                        best->entries))
            return false;
        s_.log.begin_behind(s_.log.boot() + 1024); // The lost writes may have counted starts.
        s_.log.promise((std::max)(attempt, s_.log.promised().next(s_.options.self)));
        return true;
    }
    /// Gives an existing group time to contact its members that have lost their disks.
    void delay_bootstrap(time_point until) { s_.discovery.found_after(until); }

    void start(time_point now)
    {
        if (starts_at_snapshot_ && (s_.applied.index != 0 || s_.log.snapshot() != 0))
            s_.log.go_on_from(s_.applied.index, s_.applied.proposed);
        s_.log.begin_with_history(s_.random | 1);
        s_.heartbeats.begin(s_.random);
        s_.reads.start(s_.random);
        s_.election.seen({}, now);
        s_.discovery.start(now);
        s_.started_at = now;
        heartbeat_timer_.schedule(now);
        membership_.apply_configuration(s_, s_.applied.members);
    }

    // -- inputs

    /// @returns the ticket of its chosen_command or ended_command; 0 if it is refused.
    std::uint64_t execute(std::span<std::byte const> bytes, error_code& ec)
    {
        ec = {};
        if (bytes.size() > s_.options.command_bytes_max)
            ec = errc::too_large;
        else if (s_.commands.bytes() + bytes.size() > s_.options.bytes_waiting_max)
            ec = errc::overloaded;
        return ec ? 0 : s_.commands.push(command_memory_.copy(bytes));
    }
    bool withdraw(std::uint64_t ticket) { return s_.commands.withdraw(ticket); }
    /// Stops resending a withdrawn command that must not take effect much later, once all commands
    /// in flight are withdrawn. Further commands wait for that.
    void expire(std::uint64_t ticket) { s_.commands.expire(ticket); }

    /// Starts a linearizable read. @returns its ticket, for replica_effects::reads.
    std::uint64_t read() { return s_.reads.push(); }

    void receive(message m, time_point now)
    {
        if (m.from == s_.options.self || is_other_group(m.group))
            return;
        // A call counts even during the first write, which may outlast the wait for callers.
        if (!s_.me().has_group() && m.group != 0 && m.kind == message_kind::ask)
            s_.discovery.called(m.group, now);
        if (s_.outbox.silent())
            return;
        if (divergence_notice::is(m))
            return s_.heartbeats.diverged(m.from, divergence_notice::of(m).index);
        if (catching_up::contradicts_committed_entry(s_, m.chosen, commit_ballot(m)))
            return catching_up::report_divergence(s_, m);
        // The ballot of a non-member binds no quorum. That of a disk that is about to be admitted
        // counts, because it may have campaigned before a removal.
        auto const promised = s_.applied.members.find(m.from) ? m.attempt : ballot();
        if (auto* const t = s_.connections.find(m.from))
            t->on_received(m, now);
        dispatch(std::move(m), now);
        replica_elections::step_down_if_superseded(s_, promised);
    }

    /// Without this report, a leader that died is replaced only after an election timeout.
    void reachable(member_id id, bool yes, time_point now)
    {
        auto const before = s_.me().unreachable_leader();
        s_.heartbeats.reachable(id, yes);
        if (s_.outbox.silent() || before == s_.me().unreachable_leader())
            return;
        replica_heartbeats::broadcast_heartbeat(s_, now); // It names the unreachable leader.
        elections_.check_leader(s_, now);
    }

    void stored(on_disk written) { s_.outbox.stored(written); }
    /// Whether the state takes no more entries. If that lasts, the member is stalled.
    void set_blocked(bool yes) { s_.disk.set_blocked(yes); }
    /// Whether so much waits for the disk that the member must not request more.
    void set_backlogged(bool yes) { s_.catch_up.set_backlogged(yes); }
    /// Reports which entries the driver can read from its disk. At first there are none.
    void set_readable(readable_entries r) { s_.retention.set_readable(r); }
    /// Answers one of disk_requests::reads. Any run of committed entries will do.
    void entries_read(entry_read const& r, std::vector<log_entry> entries)
    {
        s_.streams.on_read(r, std::move(entries));
    }

    /// Compacts the log, because a snapshot of the state as of an earlier point() is safe.
    void snapshot_taken(log_point const& p)
    {
        if (p.index <= s_.log.snapshot() || p.index < s_.log.base())
            return;
        s_.retention.before_snapshot(s_.log);
        s_.log.go_on_from(p.index, p.proposed);
        BOOST_ASSERT(s_.log.snapshot() == p.index && s_.log.chosen() >= p.index);
        s_.retention.compact(s_.me(), s_.log, s_.last_heartbeat);
    }
    /// Takes a fetched snapshot that is safe. @returns false if the state is newer by now.
    bool install(log_point p)
    {
        s_.follower.fetched();
        if (p.index <= s_.applied.index)
            return false;
        // A leader's followers would take the snapshot's index for its commit index.
        if (s_.role.leading())
            s_.step_down();
        s_.log.go_on_from(p.index, p.proposed);
        for (auto const& a : p.applied)
            if (a.disk == s_.log.disk() && a.boot == s_.log.boot())
                while (s_.commands.last_applied() < a.number && s_.commands.under_way() != 0)
                    s_.outbox.next().ended.push_back({s_.commands.applied(), true});
        s_.applied = std::move(p);
        membership_.apply_configuration(s_, s_.applied.members);
        s_.gate.update(s_.log, s_.applied);
        s_.follower.installed(s_.log);
        s_.catch_up.on_installed();
        return true;
    }
    /// An earlier run of this member knew that this index was committed, but did not store
    /// that. Only a leader may rely on it, because only its log surely has those very entries.
    void recall_commit(log_index i)
    {
        BOOST_ASSERT(s_.role.leading() && i <= s_.role.inherited());
        s_.log.choose(i);
    }
    /// Writes the log again from memory, so that unreadable records can be trimmed.
    void rewrite_log() { s_.log.rewrite(); }
    void fetch_failed()
    {
        s_.catch_up.on_fetch_failed(s_.me(), s_.last_heartbeat);
        s_.follower.fetched();
    }
    /// The configuration::settings that a group gets if this member bootstraps it.
    void bootstrap_with(std::vector<std::byte> settings)
    {
        membership_.bootstrap_with(std::move(settings));
    }
    /// The member closes, so there may be no later step for delayed messages.
    void stop_delaying() { s_.delay = {no_delays, s_.options.election_timeout}; }

    // -- connections, for a driver whose transport keeps the order and loses nothing while it lasts

    /// Repeats at once whatever an earlier connection may have lost.
    void on_connected(member_id id)
    {
        s_.connections.on_connected(id);
        s_.role.on_reconnected(id);
        s_.streams.on_reconnected(id);
        forwarder_.on_reconnected(id, s_.commands);
        if (!s_.outbox.silent() && s_.heartbeats.find(id))
            s_.role.ask_for_promises(s_.log, s_.outbox);
    }
    void on_disconnected(member_id id)
    {
        s_.connections.on_disconnected(id);
        s_.catch_up.on_disconnected(id);
    }
    void on_queued(member_id to, message const& m, std::uint64_t end)
    {
        if (auto* const t = s_.connections.find(to); t && s_.heartbeats.find(to))
            t->on_queued(m, end);
    }
    /// The receivers of other kinds ask again by themselves.
    void on_dropped(member_id to, message const& m)
    {
        if (m.kind == message_kind::accept)
            s_.role.on_dropped(to, m.first);
        else if (m.kind == message_kind::submit && m.entries.front().from.disk == s_.log.disk())
            forwarder_.on_dropped();
    }
    void on_progress(member_id id, std::uint64_t written, std::size_t arriving, time_point now)
    {
        if (auto* const t = s_.connections.find(id)) {
            t->on_written(written, s_.heartbeats.round() + 1);
            t->on_arriving(arriving, now);
        }
    }
    /// Whether the receiver of this message of a step should get an on_burst() ahead of all of them.
    bool announces_burst(outgoing_message const& sent)
    {
        if (sent.message.kind != message_kind::accept || entry_count(sent.message) == 0)
            return false;
        auto* const t = s_.connections.find(sent.to);
        return t && t->swells_burst(sent.message);
    }
    void on_burst(member_id from) { s_.connections.on_burst(from, s_.heartbeats); }
    void allow_filler(member_id id, std::size_t bytes_max)
    {
        s_.connections.allow_filler(id, bytes_max);
    }
    /// Call it after each step, and send these ahead of that step's messages.
    std::vector<filler> take_fillers()
    {
        return s_.connections.watch().measurement().take_fillers();
    }
    bool is_heartbeat_due(time_point now) const
    {
        return now >= heartbeat_timer_.next_heartbeat() ||
               s_.connections.wants_round(s_.heartbeats);
    }
    member_connections const& connections() const { return s_.connections; }

    // -- memory

    void reclaim_log() { s_.retention.reclaim(s_.log); }
    log_index overdue_until() const { return s_.retention.overdue_until(); }
    /// The memory that waits for new entries.
    std::size_t spare_memory() const { return s_.log.spare_memory() + command_memory_.spare(); }
    /// Frees that memory. Ticks do so gradually.
    void free_spare_memory()
    {
        s_.log.shrink(true);
        command_memory_.shrink(true);
    }
    /// Frees the empty lists of messages, which an election has made long.
    void free_lists() { s_.outbox.free_lists(effects_); }

    // -- heartbeats that a process exchanges for all its groups

    void set_shortest_timeout(std::chrono::nanoseconds timeout)
    {
        if (timeout == s_.connections.shortest_timeout())
            return;
        s_.connections.set_shortest_timeout(timeout);
        s_.update_timeout();
    }
    /// Moves the next regular heartbeats.
    void tick_at(time_point when) { heartbeat_timer_.schedule(when); }
    /// That member's last heartbeat response was still true at this time. It confirms no read.
    void repeat_response(member_id id, time_point at)
    {
        if (auto* const report = s_.heartbeats.report(id); report && at > report->asked)
            report->asked = report->known = at;
        if (id == s_.election.leader().member)
            s_.election.seen(s_.election.leader(), at);
    }
    /// A leader counts the responses anew.
    void note_quorum_contact(time_point now) { s_.note_quorum_contact(now); }
    /// Whether the member has work in flight that it times, repeats or gives up as time passes.
    bool needs_ticks() const
    {
        return !s_.commands.empty() || !s_.reads.empty() || s_.role.heir() != 0 ||
               s_.disk.is_timing() || s_.retention.waits_for_member() ||
               s_.retention.is_unfinished() || !s_.streams.empty() ||
               s_.connections.expects_burst();
    }

    // -- reads that a process confirms for all its groups, without steps: see shared_reads.hpp

    bool can_share_reads() const { return !s_.outbox.silent() && s_.me().has_group(); }
    /// As read(), but call begin_shared_round() in place of step(). If that round gets too few
    /// responses, the heartbeats of later steps serve the read.
    std::uint64_t read_shared() { return s_.reads.push_shared(); }
    /// @returns the request for the other voters; nothing if all reads have a round.
    std::optional<read_request> begin_shared_round(time_point now)
    {
        if (!s_.reads.lacks_round())
            return std::nullopt;
        return read_request{.round = s_.reads.begin_shared(s_.heartbeats, now),
                            .chosen = s_.log.chosen(),
                            .commit_ballot = s_.ballot_of(s_.log.chosen())};
    }
    std::optional<read_response> respond(read_request const& r, time_point now) const
    {
        if (!can_share_reads() ||
            catching_up::contradicts_committed_entry(s_, r.chosen, r.commit_ballot))
            return std::nullopt;
        auto const own = s_.me().report(now);
        return read_response{.id = s_.options.self,
                             .round = r.round,
                             .disk = s_.log.disk(),
                             .promised = own.promised,
                             .length = own.length,
                             .chosen = own.chosen,
                             .commit_ballot = s_.ballot_of(own.chosen),
                             .leads = own.leads,
                             .leased = own.leased};
    }
    /// Call it after a response, whose receiver may wait for the messages that a leader delays.
    /// @returns whether there are any, so that a step is due.
    bool hurry()
    {
        bool const delays = s_.role.leading() && (s_.role.owes_commit() || s_.role.holds_entries());
        if (delays)
            s_.delay.hurry();
        return delays;
    }
    /// If this raises the commit index, a step is due.
    void receive(read_response const& r)
    {
        if (s_.outbox.silent() || !s_.heartbeats.find(r.id) ||
            catching_up::contradicts_committed_entry(s_, r.chosen, r.commit_ballot) ||
            !s_.reads.hear(r))
            return;
        if (r.leads)
            replica_heartbeats::take_commit_index(s_, r.id, r.disk, r.promised, r.chosen);
    }
    /// A read is confirmed here, once the responses to a later round give a read_index(), and this
    /// member has applied the log up to there. Each step calls it. @returns the last such ticket.
    std::uint64_t confirm_reads(time_point now)
    {
        if (s_.quorum && s_.reads.has_rounds())
            s_.reads.look(s_.applied.index, s_.me().report(now), s_.heartbeats, s_.applied.members,
                          s_.quorum->sizes());
        return s_.reads.done();
    }
    std::uint64_t last_confirmed_read() const { return s_.reads.done(); }
    bool has_unconfirmed_reads() const { return !s_.reads.empty(); }

    // -- an operator's requests, which only the leader can carry out

    change_outcome add(member_id id, std::string address, time_point now,
                       member_role role = member_role::voter)
    {
        return replica_membership::add(s_, id, std::move(address), now, role);
    }
    change_outcome remove(member_id id, time_point now)
    {
        return replica_membership::propose_configuration(s_, without_member(s_.applied.members, id),
                                                         now);
    }
    /// Proposes the same members with other configuration::settings.
    change_outcome change_settings(std::vector<std::byte> const& settings, time_point now)
    {
        auto next = s_.applied.members;
        next.settings = settings;
        return replica_membership::propose_configuration(s_, std::move(next), now);
    }
    /// Proposes the present configuration again, which gives it a new index.
    void renew_configuration(time_point now)
    {
        replica_membership::propose_configuration(s_, s_.applied.members, now, true);
    }
    bool hand_over(member_id to, time_point now) { return elections_.hand_over(s_, to, now); }

    // -- effects

    /// The effects are valid until the next step. Accepts carry their entries in message::batch.
    replica_effects& step(time_point now, disk_requests& disk)
    {
        s_.disk.update(s_.me(), s_.outbox, now);
        if (s_.is_stalled() && !s_.me().is_follower())
            replica_elections::resign(s_, now);
        if (s_.retention.is_unfinished())
            s_.retention.compact(s_.me(), s_.log, s_.last_heartbeat);
        s_.retention.drop_stored(s_.me(), s_.log, s_.outbox.stored_entries(), s_.last_heartbeat);
        // A member is silent until its disk has stored a new start, or the founding of the group.
        if (!s_.outbox.silent()) {
            if (now >= heartbeat_timer_.next_heartbeat() &&
                heartbeat_timer_.send_regular_heartbeats(s_, now))
                tick(now);
            elections_.campaign_if_due(s_, now);
            if (s_.role.preparing() && s_.outbox.stored_promise() >= s_.role.attempt())
                elections_.try_to_become_leader(s_, now);
            if (s_.role.leading())
                replication::advance_commit_index(s_);
        }
        replication::apply_committed_entries(s_, membership_);
        s_.gate.update(s_.log, s_.applied);
        if (!s_.outbox.silent()) {
            // The entries before the transfer are applied by now.
            elections_.campaign_if_transferred(s_, now);
            replication::forward_commands(s_, forwarder_, membership_.is_member(), now);
            if (s_.role.leading())
                replication::append_and_replicate(s_, now);
            membership_.leave_if_removed(s_, now);
            if (s_.reads.wants_round() || s_.connections.wants_round(s_.heartbeats))
                replica_heartbeats::broadcast_heartbeat(s_, now);
        }
        disk.reads.clear();
        if (!s_.streams.empty())
            s_.streams.step(s_.me(), s_.first_readable(), s_.outbox, disk.reads, now);
        s_.follower.reply(s_.log, s_.outbox);
        s_.catch_up.pace_requests(s_.outbox.next().messages);
        s_.outbox.next().reads = confirm_reads(now);
        s_.outbox.next().deadline = next_deadline(now);
        effects_ = s_.outbox.finish(s_.log, s_.options.message_bytes, s_.options.rewrite_bytes,
                                    std::move(effects_), disk.records);
        // This step may have committed a removal after a response was made.
        std::erase_if(effects_.messages,
                      [this](outgoing_message const& sent) { return s_.gate.blocks(sent); });
        s_.disk.time_next_write(s_.outbox, now);
        invariants_.check(s_, effects_);
        return effects_;
    }

    // -- observers

    log_point const& point() const { return s_.applied; }
    configuration const& members() const { return s_.applied.members; }
    /// As members(), unless another member has reported a later configuration without this one.
    configuration const& known_members() const
    {
        return s_.is_excluded() ? s_.exclusion : s_.applied.members;
    }
    /// Whether this member knows a group that does not list it.
    bool is_outsider() const
    {
        return known_members().index != 0 && !known_members().find(s_.options.self);
    }
    /// Whether that peer may read this member's state, and change its group: see member_gate.
    bool admits(member_id id) const { return s_.gate.admits(id); }
    bool is_other_group(std::uint64_t group) const
    {
        auto const own =
            s_.applied.members.group != 0 ? s_.applied.members.group : s_.options.joins;
        return group != 0 && own != 0 && group != own;
    }
    /// Whether this member would still know members() after a restart.
    bool has_stored_members() const
    {
        return s_.outbox.stored_chosen() >= s_.applied.members.index;
    }
    replicated_log const& log() const { return s_.log; }
    leadership const& lead() const { return s_.role; }
    pulse const& others() const { return s_.heartbeats; }
    /// Whether the state has every entry that was committed when this process started.
    bool has_caught_up() const { return forwarder_.has_caught_up(); }
    member_id leader(time_point now) const { return s_.me().leader(now); }
    /// Whether this member cannot store, while a quorum of other voters can: see disk_watch.
    bool is_stalled() const { return s_.is_stalled(); }
    std::chrono::nanoseconds disk_delay() const { return s_.disk.delay(); }
    /// The state holds everything that was acknowledged before this time.
    time_point as_of() const { return s_.reads.as_of(); }
    /// The options, with the present election timeout.
    replica_options const& options() const { return s_.options; }
    /// How long that member may take to respond. It is at least the election timeout.
    std::chrono::nanoseconds timeout_of(member_id id) const { return s_.me().timeout_of(id); }
    /// The longest of those times.
    std::chrono::nanoseconds longest_timeout() const { return s_.longest_timeout(); }
    /// Whether another member should lead instead of that one, if it can.
    bool has_bad_link(member_id id) const { return s_.has_bad_link(id); }
    /// This member's commands that are not applied yet.
    command_queue const& commands() const { return s_.commands; }
    /// The first entry that is in memory, or can be read from the disk.
    log_index first_readable() const { return s_.first_readable(); }
    /// They identify the committed entries among those on the disk.
    ballot_runs const& dropped_ballots() const { return s_.retention.ballots(); }
    /// Whether more disk_requests::reads for that member may follow.
    bool streams_to(member_id id) const { return s_.streams.has(id); }
    /// While the member has no group: a group that has sent it heartbeats lately, or 0.
    std::uint64_t contacted_by_group(time_point now) const { return s_.contacted_by_group(now); }

private:
    void dispatch(message&& m, time_point now)
    {
        switch (m.kind) {
        case message_kind::ask:
            return on_heartbeat(m, now);
        case message_kind::answer:
            return on_heartbeat_response(m, now);
        case message_kind::prepare:
            return replica_elections::on_prepare(s_, m, now);
        case message_kind::promise:
            return replica_elections::on_promise(s_, std::move(m));
        case message_kind::sync:
        case message_kind::accept:
            return replication::on_append(s_, elections_, m, now);
        case message_kind::accepted:
            return replication::on_append_response(s_, m);
        case message_kind::learn:
            return catching_up::on_catch_up_request(s_, m, now);
        case message_kind::learned:
            return catching_up::on_catch_up_response(s_, m, now);
        case message_kind::submit:
            return replication::on_forwarded_commands(s_, std::move(m));
        case message_kind::hand_over:
            return elections_.on_leadership_transfer(s_, m);
        }
    }

    void on_heartbeat(message const& m, time_point now)
    {
        auto const request = heartbeat_request::of(m);
        s_.heartbeats.misses(m.from, request.unreachable_leader, m.length);
        // A response renews the lease, and the next election must wait for its end.
        if (elections_.check_leader(s_, now) && request.lease.count() > 0 &&
            m.attempt == s_.election.leader())
            return;
        replica_heartbeats::respond(s_, m, request, now);
    }

    void on_heartbeat_response(message const& m, time_point now)
    {
        if (replica_heartbeats::on_heartbeat_response(s_, m, now))
            elections_.check_leader(s_, now);
    }

    // The periodic work of all parts: timeouts, repetitions, and freeing memory.
    void tick(time_point now)
    {
        s_.note_quorum_contact(now);
        // Another campaign would only have the same long promise or entries sent again.
        if (s_.role.preparing() && s_.me().is_receiving(now))
            s_.election.seen(s_.role.attempt(), now);
        replica_elections::check_quorum(s_, now);
        elections_.cancel_overdue_transfer(s_, now);
        if (s_.retention.waits_for_member())
            s_.retention.compact(s_.me(), s_.log, s_.last_heartbeat);
        s_.log.shrink();
        command_memory_.shrink();
        s_.role.look_after(
            s_.log,
            [this](follower_progress const& f) { // Resends lost entries.
                return s_.me().is_sending(f.id, message_kind::sync) ||
                       s_.me().is_sending(f.id, f.through + 1);
            },
            [this](follower_progress const& f) {
                return heartbeat_timer_.is_tick_for(s_, s_.me().timeout_of(f.id));
            });
        s_.role.ask_for_promises(s_.log, s_.outbox);
        if (s_.role.leading())
            catching_up::resync_caught_up(s_);
        membership_.promote_learners(s_, heartbeat_timer_, now);
        s_.catch_up.tick(s_.me(), s_.group_to_follow(now), s_.follower, s_.outbox, now);
        forwarder_.tick(s_.me(), s_.commands, now);
        membership_.bootstrap_if_due(s_, now);
    }

    time_point next_deadline(time_point now)
    {
        if (s_.outbox.silent()) // Nothing happens before the disk has answered.
            return now + s_.options.election_timeout;
        if (s_.outbox.next().commands.size() == replication::applied_per_step ||
            s_.retention.is_unfinished())
            return now;
        auto const heartbeat = heartbeat_timer_.next_heartbeat();
        if (s_.role.leading())
            return (std::min)(heartbeat, s_.delay.deadline(s_.role.holds_entries()));
        auto const deadline = elections_.election_deadline(s_);
        return deadline <= now ? heartbeat : (std::min)(heartbeat, deadline);
    }

    replica_state s_;
    replica_heartbeats heartbeat_timer_;
    replica_elections elections_;
    replica_membership membership_;
    replica_invariants invariants_;
    command_forwarder forwarder_;
    byte_arena command_memory_;
    replica_effects effects_; // of the last step
    bool starts_at_snapshot_ = true;
};

} // namespace perdure::detail

#endif
