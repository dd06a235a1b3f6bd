// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_CORE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/life_cycle.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_clock.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/health/group_status.hpp>
#include <perdure/replicated/detail/group/health/majority_verdict.hpp>
#include <perdure/replicated/detail/group/health/result_exchange.hpp>
#include <perdure/replicated/detail/group/log/older_entries.hpp>
#include <perdure/replicated/detail/group/log/replica_writer.hpp>
#include <perdure/replicated/detail/group/membership/change_request.hpp>
#include <perdure/replicated/detail/group/membership/founding_point.hpp>
#include <perdure/replicated/detail/group/membership/group_beginning.hpp>
#include <perdure/replicated/detail/group/membership/peer_identities.hpp>
#include <perdure/replicated/detail/group/membership/pending_changes.hpp>
#include <perdure/replicated/detail/group/membership/working_voters.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/network/quiescence.hpp>
#include <perdure/replicated/detail/group/network/tail_exchange.hpp>
#include <perdure/replicated/detail/group/pending_requests.hpp>
#include <perdure/replicated/detail/group/snapshots/snapshot_points.hpp>
#include <perdure/replicated/detail/group/versions/settings_negotiation.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One member of a group: a replica, and all decisions around it. A group_runner does its I/O.
 *
 * The replica orders the commands. This class adds the callers' deadlines, the operator's requests,
 * the checks that stop a member, and the close. All inputs between two steps form one batch, which
 * shares its messages and its sync. Times count the time that the machine is suspended.
 *
 * Invariants:
 * 1. Each command and each change request gets one outcome, also if the member fails.
 * 2. A member that has failed or left writes nothing, and its replica sends nothing.
 * 3. The log closes only after that.
 * 4. Only peers that replica_core::admits get snapshots and digests, or change the members. With
 *    `remote_admin`, others may add themselves.
 * 5. A member whose majority_verdict refuses has no caller after a step.
 */
class group_core {
    using phase = life_cycle::phase;
    using kind = group_message::kind;
    using bytes = std::span<std::byte const>;

public:
    /// @param random  names the disk if it is new
    group_core(replicated_options const& options, std::uint64_t random)
        : options_(options),
          random_(random),
          shared_replica_(new_shared<replica_core>(
              options.consensus, random, delay_limits{.spare_entries = options.spare_delay}))
    {
        [[maybe_unused]] auto const ec = life_.begin_opening();
    }
    group_core(group_core const&) = delete;
    group_core& operator=(group_core const&) = delete;

    // -- opening, in this order

    /// @param reads       the schema versions of this program
    /// @param forms_file  see unrecorded_versions
    void on_program(command_forms reads, bytes forms_file)
    {
        has_keys_ = reads.keys || std::ranges::any_of(reads.beside, &command_forms::keys);
        settings_ = negotiation_for(std::move(reads));
        settings_.unrecorded().read_file(forms_file);
    }
    /// See settings_negotiation::describe_states.
    void on_states(group_classes classes, std::uint32_t result_types)
    {
        settings_.describe_states(std::move(classes), result_types);
    }
    /// The opening restores the snapshot and replays the log into it.
    replica_core& recovering_replica() noexcept { return replica_; }
    /// See replica_writer::note_record.
    void on_record(position at, std::size_t size) { writer_.note_record(at, size); }
    /// The log has dropped a damaged tail.
    void on_damaged_tail(bool is_one_write) { beginning_.lost_tail(is_one_write); }
    /// Founds a group from a backup: see restored_log. @returns the point of its first snapshot.
    /// @param alone  see restored_log::alone
    log_point const& found_restored(log_index first, log_point const* alone)
    {
        auto point = alone ? *alone : founding_point(options_.consensus, random_ | 1, first);
        point.index = first;
        point.members.settings = encode(settings_.own()); // The others may take long to come.
        replica_.restore(std::move(point));
        return replica_.point();
    }
    /// @param newest   the last configuration on this disk.
    /// @param applied  see group_replay::applied
    void on_recovered(time_point now, configuration const& newest,
                      log_point const* applied = nullptr)
    {
        snapshots_.on_loaded();
        if (applied)
            replica_.resume_at(*applied);
        negotiate(settings_, replica_, now);
        requests_.on_snapshot_loaded();
        writer_.note_state();
        beginning_.open(now, newest);
    }
    /// The connections are open. @param heartbeats  see peer_engine::share_heartbeats
    void on_listening(std::shared_ptr<process_heartbeats const> heartbeats = nullptr)
    {
        quiescence_.rely_on(std::move(heartbeats));
        life_.opened();
    }

    // -- the program and the operator

    /// `ec` says why the command is refused. Otherwise it comes back in group_effects::decided, or
    /// first in resumable() if the group's settings are not known yet.
    void propose(bytes record, time_point now, error_code& ec)
    {
        // A closing member's last commands only spare the others a wait. They must not hold up the
        // last member that closes.
        auto const patience = closes_soon_ ? (std::min)(options_.patience, 2 * election_timeout())
                                           : options_.patience;
        auto const deadline = resumed_deadline_.value_or(after(now, patience));
        ec = life_.refusal();
        if (!ec && verdict_.refuses())
            ec = majority_verdict::refusal();
        if (ec)
            return;
        if (!resumed_deadline_ && (!settings_.is_ready() || requests_.deferred() != 0))
            return requests_.defer_command(record.size(), deadline, options_.consensus, ec);
        if (record.size() > settings_.limits().command_bytes &&
            record.size() <= options_.consensus.command_bytes_max)
            ec = explained(errc::too_large, "this command, which a member of the group could not "
                                            "receive; raise network.message_bytes_max on all");
        if (!ec && backlog_max_ < options_.consensus.bytes_under_way &&
            replica_.commands().bytes() > backlog_max_) {
            static auto const small_volume =
                explained(errc::overloaded, "this member's volume: so many bytes of commands wait "
                                            "for it; send less, or add space");
            ec = small_volume;
            return;
        }
        auto const ticket = ec ? 0 : replica_.execute(record, ec);
        if (ec == errc::overloaded)
            ec = overloaded_by(command_limit::waiting_bytes);
        if (ec)
            return;
        requests_.add_command(ticket, deadline, identity_expires(record));
    }
    /// See proposal::skip.
    void propose_skip(bytes record, error_code& ec)
    {
        if (takes_part())
            replica_.execute(record, ec);
        else
            ec = errc::closed;
    }

    /// See member_log::has_witnessed.
    bool has_witnessed(log_index at) const noexcept { return caught_up_to_ && at > *caught_up_to_; }

    /// The number of commands that have waited for the settings, and must be proposed again now.
    std::size_t resumable() const noexcept
    {
        return settings_.is_ready() ? requests_.deferred() : 0;
    }
    /// The next propose() is for the oldest of these, and keeps its deadline.
    void resume_next() { resumed_deadline_ = requests_.take_deferred(); }
    bool is_resuming() const noexcept { return resumed_deadline_.has_value(); }
    void on_resumed() noexcept { resumed_deadline_.reset(); }
    /// Starts a linearizable read. @returns its ticket.
    std::uint64_t read(time_point now)
    {
        auto const ticket = replica_.read();
        requests_.add_read(ticket, after(now, options_.patience));
        return ticket;
    }
    void on_reads_done(std::uint64_t up_to) { requests_.end_reads(up_to); }

    // -- reads on shared connections, which need no steps: see the same names in replica_core

    /// An outvoted member decides in each step whether it serves.
    bool can_share_reads() const
    {
        return takes_part() && settings_.level() >= protocol_level::v0_9 &&
               !verdict_.is_outvoted() && replica_.can_share_reads();
    }
    /// The runner must take a step by the read's deadline.
    std::uint64_t read_shared(time_point deadline)
    {
        auto const ticket = replica_.read_shared();
        requests_.add_read(ticket, deadline);
        return ticket;
    }
    /// Calls `send(member, request)` for each voter that must respond.
    void begin_shared_round(time_point now, auto send)
    {
        auto const request = can_share_reads() ? replica_.begin_shared_round(now) : std::nullopt;
        if (!request)
            return;
        replica_.confirm_reads(now); // A lone voter, or a leader with a lease, needs no response.
        for (auto const& m : replica_.members().members)
            if (replica_.has_unconfirmed_reads() && m.role == member_role::voter &&
                settings_.is_connected(m.id))
                send(m.id, *request);
    }
    std::optional<read_response> respond(member_id to, read_request const& r, time_point now) const
    {
        return listens_to(to) ? replica_.respond(r, now) : std::nullopt;
    }
    bool hurry_followers() { return replica_.hurry(); }
    void receive(read_response const& r)
    {
        if (listens_to(r.id))
            replica_.receive(r);
    }
    /// Whether a read may run without a further response.
    bool has_confirmed_reads() const { return requests_.has_reads(replica_.last_confirmed_read()); }
    /// As group_effects::confirmed_reads. Precondition: the effects of all steps are done.
    std::uint64_t confirm_reads(time_point now)
    {
        auto const ticket = can_share_reads() ? replica_.confirm_reads(now) : 0;
        return requests_.has_reads(ticket) ? ticket : 0;
    }

    /// Why no change is accepted. No error if one is.
    error_code change_refusal() const
    {
        return closes_soon_ && life_.is(phase::open) ? errc::closed : life_.refusal();
    }
    /// @returns the number of its result in group_effects::changes.
    std::uint64_t change(change_request request, time_point now)
    {
        BOOST_ASSERT(!change_refusal());
        auto const deadline = after(now, request.patience.value_or(options_.patience));
        return changes_.add(std::move(request), now, deadline);
    }

    // -- the wall clock, which only idempotency keys need: see group_clock

    bool owes_wall_time(time_point now) const
    {
        return has_keys_ && clock_.is_due(now, is_quiescent_);
    }
    void send_wall_time(std::uint64_t milliseconds, time_point now)
    {
        clock_.send(milliseconds, replica_.members(), options_.self, now, next_);
    }
    void correct_times(command_key& key, time_point now)
    {
        clock_.correct(key, replica_.members(), now);
    }

    // -- the network

    /// Whether this member accepts messages of that peer.
    bool listens_to(member_id peer) const
    {
        return takes_part() && !refuses(peer) &&
               !replica_.is_other_group(identities_.group_of(peer));
    }
    /// Whether that peer runs a release that ignores the group's settings.
    bool refuses(member_id peer) const { return identities_.is_refused(peer); }
    /// @returns false if the message is for a service of the runner.
    bool receive(member_id from, kind what, bytes body, time_point now)
    {
        if (!takes_part())
            return true;
        refresh(now);
        if (what == kind::announcement)
            identities_.set_group(from, group_message::decode_group(body));
        if (what == kind::consensus)
            on_consensus(from, body, now);
        else if (!listens_to(from) || (group_message::reads_state(what) && !replica_.admits(from)))
            return true;
        else if (what == kind::burst)
            replica_.on_burst(from);
        else if (what == kind::held_entries)
            tails_.on_report(from, body);
        else if (what == kind::tail_part)
            on_tail_part(from, body, now);
        else if (what == kind::change)
            on_change(from, body, now);
        else if (what == kind::refusal)
            changes_.on_refused(body, next_);
        else if (what == kind::clock)
            clock_.on_reading(from, body, now);
        else if (what == kind::results)
            results_.on_results(from, body, now, next_);
        else if (what == kind::data_hash)
            results_.on_hash(from, body, now, next_);
        else if (what == kind::verdict)
            verdict_.on_message(from, body, now);
        else if (what == kind::results_ask)
            results_.on_request(from, body, next_);
        else if (what == kind::announcement)
            on_announcement(from, body, now);
        else
            return false;
        return true;
    }
    void on_connected(member_id peer, time_point now)
    {
        announce(peer);
        clock_.on_connected(peer);
        results_.hashes().report_again();
        refresh(now);
        quiescence_.on_connected(peer);
        replica_.on_connected(peer);
        if (!beginning_.begun())
            return;
        replica_.reachable(peer, true, now);
        // An empty member listens only briefly for its group, however long the timeout is now.
        if (election_timeout() != options_.consensus.election_timeout)
            replica_.tick_at(now);
    }
    /// @returns whether that is news. Each failed attempt to connect reports it again.
    bool on_unreachable(member_id peer, time_point now)
    {
        auto const* const known = replica_.others().find(peer);
        if (!beginning_.begun() || !known || !known->reachable)
            return false;
        refresh(now);
        replica_.reachable(peer, false, now);
        return true;
    }
    void on_disconnected(member_id peer, time_point now)
    {
        settings_.on_disconnected(peer);
        clock_.on_disconnected(peer, replica_.members());
        identities_.disconnected(peer);
        voters_.on_disconnected(peer, now);
        refresh(now);
        quiescence_.on_disconnected(peer, now);
        replica_.on_disconnected(peer);
        tails_.on_disconnected(peer);
    }
    /// The send queue has taken a message with entries, which ends at this byte of its channel.
    void on_queued(member_id to, message const& m, std::uint64_t end)
    {
        replica_.on_queued(to, m, end);
    }
    /// The send queue had no room for it.
    void on_dropped(member_id to, message const& m) { replica_.on_dropped(to, m); }
    /// The bytes of that channel that the socket has taken, and those of an incomplete incoming
    /// message. Report them before each step that sends regular heartbeats.
    void on_progress(member_id peer, std::uint64_t written, std::size_t arriving, time_point now)
    {
        replica_.on_progress(peer, written, arriving + tails_.take_arriving(peer), now);
    }
    /// See peer_listener::peer_idle.
    void on_idle(member_id peer, idle_point at, time_point now)
    {
        refresh(now); // The earlier responses have confirmed its earlier point.
        quiescence_.on_idle(peer, at, now);
    }
    /// Call it before the observers, because an idle member takes no steps.
    void refresh(time_point now) { quiescence_.refresh(now); }

    // -- the disk and the state

    /// See log_listener::written.
    void on_written(error_code ec, position first, std::size_t count)
    {
        if (takes_part() && !ec)
            ec = writer_.on_written(first, count);
        if (ec)
            fail({ec, "the log of this member"});
    }
    void on_volume(volume const& v) noexcept { backlog_max_ = v.backlog_max(); }
    bool has_small_volume() const { return backlog_max_ < options_.consensus.bytes_waiting_max; }
    void on_durable(position last) { writer_.note_durable(last); }
    /// A shared log cannot read this member's older records, and so cannot move them.
    /// @returns whether that takes a snapshot, because their entries have left memory.
    bool on_unreadable()
    {
        if (takes_part() && beginning_.begun())
            replica_.rewrite_log();
        return replica_.log().base() > replica_.log().snapshot();
    }
    /// See member_log::last_local_position.
    log_index stored() const
    {
        return takes_part() && writer_.bytes_in_flight() != 0 ? writer_.stored_length()
                                                              : ~log_index(0);
    }
    /// An overloaded state gets no more entries. Their senders repeat them, as if they were lost.
    void on_state_load(bool is_overloaded) noexcept { is_state_overloaded_ = is_overloaded; }
    /// No snapshot is fetched while another one waits for the state, because each is a whole state.
    void on_installing(bool is_installing) noexcept { is_installing_ = is_installing; }
    /// See pending_changes::delay_removals.
    void on_skipping(bool is_skipping) noexcept { changes_.delay_removals(is_skipping); }
    /// For a leader: the unapplied commands that take effect in its inherited entries up to `last`.
    /// They end before a change of members. Their records are valid until the log changes.
    std::vector<decided_command> inherited_commands(log_index last) const
    {
        std::vector<decided_command> commands;
        auto point = replica_.point();
        while (point.index < (std::min)(last, replica_.lead().inherited())) {
            auto const e = replica_.log().at(++point.index);
            if (e.kind() == entry_kind::configuration)
                break;
            if (point.take(e.from()))
                commands.push_back({.at = point.index, .record = e.bytes()});
        }
        return commands;
    }
    /// The state's database has inherited_commands(last) from an earlier run.
    void on_applied_earlier(log_index last) { replica_.recall_commit(last); }
    /// The runner reports its reads of the log here.
    older_entries& older() noexcept { return older_; }
    /// The state reports the results of its commands here.
    result_exchange& results() noexcept { return results_; }
    majority_verdict& verdict() noexcept { return verdict_; }

    /// Until its first step the state lacks the log's entries, so a snapshot gains nothing.
    bool may_save() const noexcept { return takes_part() && has_stepped_; }
    /// See snapshot_points::begin_saving.
    std::vector<std::byte> begin_saving() { return snapshots_.begin_saving(); }
    /// The memory_budget asks for the log's memory.
    void reclaim_log() { replica_.reclaim_log(); }
    /// See pending_requests::command_memory.
    std::size_t waiting_bytes() const { return requests_.command_memory(); }
    /// See snapshot_points::on_saved.
    void on_saved(std::span<log_index const> kept)
    {
        older_.on_snapshot();
        if (auto const ec = snapshots_.on_saved(kept))
            fail({ec, "the snapshot of this member"});
    }
    void trim_to(std::span<log_index const> kept) { snapshots_.trim_to(kept); }
    void on_not_saved() noexcept { snapshots_.on_not_saved(); }
    void on_unusable_snapshot(error_code ec, time_point now)
    {
        snapshots_.on_unusable(ec, now);
        verdict_.on_unusable_snapshot();
    }
    /// See snapshot_points::on_fetched.
    log_index on_fetched(bytes resume)
    {
        auto const at = takes_part() ? snapshots_.on_fetched(resume) : 0;
        if (at != 0) {
            requests_.on_snapshot_loaded();
            verdict_.on_fetched(at);
        }
        return at;
    }

    // -- the end

    /// Stops this member. The others continue.
    void fail(group_effects::failure f)
    {
        if (!takes_part())
            return;
        life_.fail(f.ec);
        next_.failed = std::move(f);
        changes_.end_all(next_);
        requests_.end_all_commands(next_);
    }
    /// A close will follow.
    void hurry() noexcept { closes_soon_ = true; }
    /// No command is in flight. The effect `closes` follows.
    void close(time_point now)
    {
        BOOST_ASSERT(has_opened() && !life_.close_requested());
        [[maybe_unused]] auto const ec = life_.begin_closing();
        closing_since_ = now;
        changes_.end_probes(now);
        replica_.stop_delaying();
    }
    /// The log is closed, or the owner is gone.
    void on_closed() noexcept { life_.closed(); }

    // -- effects

    /// The effects of all inputs since the last step. Further inputs do not change them.
    group_effects const& step(time_point now, bool disk_is_full)
    {
        if (takes_part()) {
            has_stepped_ = true;
            refresh(now);
            step_if(verdict_.has_work(),
                    [&] { verdict_.step(now, is_installing_, settings_, next_); });
            requests_.end_overdue(now, next_, verdict_.refuses());
            if (!changes_.empty())
                changes_.step(now, next_);
            if (!beginning_.begun())
                beginning_.step(now, next_);
            if (beginning_.begun())
                step_replica(now, disk_is_full);
        }
        if (life_.is(phase::closing) && !has_left_ && (life_.failure() || may_leave(now)))
            has_left_ = next_.closes = true;
        std::swap(effects_, next_);
        next_.clear();
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        return effects_;
    }
    /// The time of the next step. Call it once the effects are done, because results count too.
    /// @param has_services  The runner has work in flight that needs regular steps.
    time_point deadline(bool has_services = false) const
    {
        if (!takes_part())
            return (time_point::max)();
        auto const until = changes_.next_deadline(requests_.next_deadline(
            is_quiescent_ && !has_services ? (time_point::max)() : effects_.deadline));
        return beginning_.begun() ? (std::min)(until, results_.next_report()) : until;
    }

    // -- observers

    life_cycle const& life() const noexcept { return life_; }
    bool has_opened() const noexcept { return !life_.is(phase::opening); }
    /// Whether it is open, and has neither failed nor left.
    bool takes_part() const noexcept
    {
        return (life_.is(phase::open) || life_.is(phase::closing)) && !life_.failure() &&
               !has_left_;
    }
    /// Whether it has no deadlines of its own, so that each event of the network needs a step.
    bool is_quiescent() const noexcept { return is_quiescent_; }
    replica_core const& consensus() const noexcept { return replica_; }
    /// For services that may outlive this object.
    std::shared_ptr<replica_core const> shared_consensus() const noexcept
    {
        return shared_replica_;
    }
    std::uint64_t identity() const noexcept { return replica_.members().group; }
    group_beginning const& beginning() const noexcept { return beginning_; }
    snapshot_points const& snapshots() const noexcept { return snapshots_; }
    log_beginnings const& beginnings() const noexcept { return writer_.beginnings(); }
    pending_requests const& requests() const noexcept { return requests_; }
    tail_exchange const& tails() const noexcept { return tails_; }
    working_voters const& voters() const noexcept { return voters_; }
    settings_negotiation const& settings() const noexcept { return settings_; }

    /// @param disk_is_full  The disk of a shared log may fill up while this member takes no steps.
    replicated_status status(time_point now, bool disk_is_full) const
    {
        auto s = brief_status(now);
        s.no_space = disk_is_full;
        if (auto const as_of = quiescence_.as_of(now); takes_part() && as_of > replica_.as_of())
            s.age = now - as_of;
        auto voters = voters_;
        voters.set_full(disk_is_full);
        for (auto& m : s.members) {
            m.older = m.id != options_.self && (settings_.is_older(m.id) || refuses(m.id));
            m.caught_up = s.leader != 0 && !voters.fault_of(m.id, now);
            m.can_stop = s.leader != 0 && voters.are_quorum(replica_.members(), m.id, now);
        }
        return s;
    }
    /// The part of status() from which problems follow.
    replicated_status brief_status(time_point now) const
    {
        bool const has_failed = life_.failure() && !life_.is(phase::closed);
        auto const why = life_.failure() == errc::wrong_type ? explanation_of(life_.failure()) : "";
        auto s =
            status_of(replica_, replica_.options(), now,
                      has_failed     ? "stopped: " + (why.empty() ? life_.failure().message() : why)
                      : takes_part() ? beginning_.why_it_waits()
                                     : "not open");
        auto const& measured =
            is_quiescent_ ? quiescence_.measured() : replica_.connections().measured();
        for (auto& m : s.members) {
            if (auto const at = results_.differs(m.id); at != 0)
                m.differs = at;
            m.reachable = m.reachable && !voters_.is_outdated(m.id);
            m.round_trip = measured.round_trip(m.id);
            m.late = measured.is_late(m.id, options_.consensus.election_timeout);
        }
        return s;
    }

private:
    /// So much lets a busy member reuse the memory of its few commands.
    static constexpr std::size_t spare_memory_max = 4096;

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (!takes_part() && !life_.is(phase::closed) && !changes_.empty())
            return 1;
        bool const stops_now = effects_.failed || effects_.closes;
        if (!takes_part() && !stops_now &&
            !(effects_.records.empty() && effects_.consensus.empty()))
            return 2;
        if (effects_.closes && takes_part())
            return 3;
        bool const has_callers =
            requests_.next_deadline((time_point::max)()) != (time_point::max)();
        return takes_part() && verdict_.refuses() && has_callers ? 5 : 0;
    }

    /// Most steps carry one message, so a part runs only if it has input or a deadline. A costly
    /// assertion runs it anyway, and checks that it had nothing to do.
    void step_if(bool has_work, auto const& step_part)
    {
        if (has_work)
            step_part();
        else
            PERDURE_COSTLY_ASSERT(has_no_effect(step_part));
    }
    bool has_no_effect(auto const& step_part)
    {
        auto const outputs = [this] {
            return std::tuple(next_.control.size(), next_.reads.size(), next_.verdict_file,
                              next_.refetch, verdict_.is_outvoted(), verdict_.refuses(),
                              older_.is_busy(), results_.next_report());
        };
        auto const before = outputs();
        step_part();
        return outputs() == before;
    }

    /// It exceeds that of the options while responses are late; see adaptive_timeout.
    std::chrono::nanoseconds election_timeout() const
    {
        return replica_.options().election_timeout;
    }

    settings_negotiation negotiation_for(command_forms reads) const
    {
        return {options_.self, {std::move(reads), limits_of(options_)}, 2 * election_timeout()};
    }

    void announce(member_id to)
    {
        next_.control.push_back(
            {to, encode_fields(kind::announcement, bytes(encode(settings_.announce())))});
    }

    void step_replica(time_point now, bool disk_is_full)
    {
        negotiate(settings_, replica_, now);
        if (is_quiescent_)
            quiescence_.skip_tick(now);
        // Space matters more than a gap in a backup, which its next snapshot covers.
        writer_.trim(disk_is_full ? snapshots_.needed() : older_.needed(snapshots_.needed()),
                     next_);
        older_.limit_dropping(snapshots_.next_beginning());
        snapshots_.step(now);
        if ((verdict_.refuses() || verdict_.wants_state()) && replica_.lead().leading() &&
            replica_.lead().heir() == 0)
            hand_over(now, false);
        replica_.set_blocked(is_blocked());
        replica_.set_backlogged(
            writer_.bytes_in_flight() >
            std::min<std::uint64_t>(options_.consensus.bytes_waiting_max, backlog_max_ / 2));
        auto const& todo = replica_.step(now, disk_);
        if (auto const ec = writer_.check(todo, snapshots_.newest()))
            return fail({ec, "the records of this member"});
        if (auto const ec = requests_.check(todo))
            return fail({ec, "the entries that this member has decided"});
        voters_.update(now, disk_is_full, writer_.stored_length());
        step_if(older_.has_work(disk_.reads), [&] { older_.step(disk_.reads, now, next_); });
        next_.consensus = todo.messages;
        send_ahead_of(todo.messages);
        if (!disk_.records.empty()) {
            writer_.write(todo, disk_.records);
            std::swap(next_.records, disk_.records);
        }
        tails_.drop_obsolete();
        next_.members_changed = todo.members_changed;
        next_.fetch = todo.fetch;
        next_.fetch_from = todo.fetch_from;
        next_.deadline = changes_.on_reads_confirmed(todo.reads) ? now : todo.deadline;
        requests_.decide(todo, next_);
        if (!caught_up_to_ && replica_.has_caught_up())
            caught_up_to_ = end_of_earlier_entries();
        if (negotiate(settings_, replica_, now))
            next_.deadline = now;
        step_if(results_.has_work(now), [&] { results_.step(now, next_); });
        is_quiescent_ = quiescence_.step(now, next_) && next_.deadline > now && !has_own_work();
        // A budget does not count spare memory.
        if (is_quiescent_ || (options_.memory && replica_.spare_memory() > spare_memory_max))
            replica_.free_spare_memory();
        if (is_quiescent_)
            replica_.free_lists();
        stop_if_log_diverges();
    }

    /// The longest log of a majority. This member's own may lack an acknowledged entry, because it
    /// can catch up with a new leader that has not committed the inherited entries yet.
    std::optional<log_index> end_of_earlier_entries() const
    {
        auto end = replica_.log().length();
        for (auto const& r : replica_.others().reports())
            end = (std::max)(end, r.length);
        bool const has_heard_majority = is_majority(replica_.members(), [this](member_id id) {
            auto const* const r = replica_.others().find(id);
            return id == options_.self || (r && r->round != 0);
        });
        return has_heard_majority ? std::optional(end) : std::nullopt;
    }

    bool is_blocked() const { return is_state_overloaded_ || verdict_.is_fetching(); }

    /// @param is_leaving  any member that answers is better than none
    /// @returns whether a transfer has begun.
    bool hand_over(time_point now, bool is_leaving)
    {
        return std::ranges::any_of(replica_.others().reports(), [&](member_report const& r) {
            return r.asked >= now - election_timeout() / 2 &&
                   (is_leaving ||
                    (!replica_.has_bad_link(r.id) && !verdict_.is_outvoted(r.id, now))) &&
                   replica_.hand_over(r.id, now);
        });
    }

    /// Control messages leave first, so no entry delays these, and no heartbeat overtakes them.
    void send_ahead_of(std::span<outgoing_message const> messages)
    {
        for (auto const& m : messages)
            if (replica_.announces_burst(m) && settings_.is_connected(m.to))
                next_.control.push_back({m.to, group_message::begin(kind::burst), true});
        for (auto [to, left] : replica_.take_fillers())
            while (left != 0) {
                auto const size = (std::min)(left, group_message::filler_part_bytes);
                next_.control.push_back({to, group_message::encode_filler(size)});
                left -= size;
            }
    }

    bool has_own_work() const
    {
        return !life_.is(phase::open) || !changes_.empty() || older_.is_busy() ||
               !settings_.is_ready() || verdict_.is_outvoted() ||
               (settings_.proposal() && replica_.lead().leading());
    }

    void stop_if_log_diverges()
    {
        if (is_majority(replica_.members(), [this](member_id id) {
                auto const* const r = replica_.others().find(id);
                return r && r->diverged != 0;
            }))
            fail({explained(errc::acknowledged_data_lost,
                            "the log of this member, which differs from that of a majority"),
                  "a majority has chosen other entries than this member, so a member's disk was "
                  "restored from a copy; keep this directory for its commands, and start this "
                  "member with an empty one",
                  true});
    }

    /// Whether a closing member has finished its work for the group.
    bool may_leave(time_point now)
    {
        if (!changes_.empty())
            return false;
        // A closed log is whole after its last beginning, so the next opening needs no earlier one.
        if (replica_.log().rewrites() && now < closing_since_ + options_.patience)
            return false;
        // A leader first hands over, so that the others need not detect that it is gone.
        if (replica_.leader(now) == options_.self && now < closing_since_ + election_timeout())
            return !hand_over(now, false) && !hand_over(now, true);
        return true;
    }

    // -- one handler for each kind of message

    void on_consensus(member_id from, bytes body, time_point now)
    {
        error_code ec;
        if (auto m = decode_received(body, ec); !ec)
            on_consensus(from, std::move(m), now);
    }
    void on_tail_part(member_id from, bytes body, time_point now)
    {
        if (auto m = tails_.join(from, body))
            on_consensus(from, std::move(*m), now);
    }
    void on_consensus(member_id from, message&& m, time_point now)
    {
        if (m.from != from)
            return;
        identities_.set_group(from, m.group);
        if (m.kind == message_kind::answer && !heartbeat_response::is_complete(m))
            identities_.refuse(from);
        if (!listens_to(from))
            return;
        if (identities_.set_disk(from, m.disk))
            results_.forget(from);
        bool const lacks_room = writer_.bytes_in_flight() > backlog_max_;
        if ((is_blocked() || lacks_room) && entry_count(m) != 0 && m.kind != message_kind::answer)
            return;
        if (m.kind == message_kind::learned && m.snapshot != 0 &&
            (is_installing_ || verdict_.is_outvoted(from, now)))
            return;
        if (beginning_.begun())
            replica_.receive(std::move(m), now);
        else
            beginning_.hear(m, now, next_);
    }

    void on_announcement(member_id from, bytes body, time_point now)
    {
        verdict_.report_soon();
        auto a = decode_announcement(body);
        if (!a || a->limits.level < protocol_level::oldest_peer)
            return identities_.refuse(from);
        results_.on_program(from, settings_.may_return_other_types(*a), a->limits.level);
        settings_.on_announcement(from, std::move(*a), now);
        // Filler that a full queue drops would make the link look fast.
        replica_.allow_filler(from, (std::min)(options_.network.waiting_bytes_max / 2, 1U << 20));
    }

    void on_change(member_id from, bytes body, time_point now)
    {
        auto const c = group_message::decode_change(body);
        if (!c)
            return;
        if (may_request(from, c->request) ? !changes_.propose(c->request, now)
                                          : changes_.is_judge_of(c->request))
            next_.control.push_back({from, group_message::encode_refusal(
                                               c->number, changes_.founder_objection(c->request))});
    }

    /// An outsider may repeat its own removal, which changes nothing. As an operator, it may add
    /// itself, as it could with perdure-ctl.
    bool may_request(member_id from, change_request const& c) const
    {
        return replica_.admits(from) ||
               (c.who == from && (c.what == change_request::kind::remove ||
                                  (c.what == change_request::kind::add && options_.remote_admin)));
    }

    replicated_options const& options_;
    std::uint64_t random_;
    std::shared_ptr<replica_core> shared_replica_;
    replica_core& replica_ = *shared_replica_;

    group_beginning beginning_{replica_, options_, random_ | 1};
    disk_requests disk_;
    replica_writer writer_{replica_};
    older_entries older_{replica_, writer_.positions(), writer_.beginnings()};
    snapshot_points snapshots_{replica_};
    pending_requests requests_{replica_};
    pending_changes changes_{replica_, options_.self};
    result_exchange results_{options_, replica_};
    working_voters voters_{replica_};
    majority_verdict verdict_{replica_, voters_, results_};
    quiescence quiescence_{replica_, options_.consensus.election_timeout};
    tail_exchange tails_{replica_.log(), options_.consensus.message_bytes,
                         options_.network.message_bytes_max};
    peer_identities identities_;
    group_clock clock_;
    settings_negotiation settings_ = negotiation_for({});
    std::optional<time_point>
        resumed_deadline_; ///< The deadline of the command from resume_next().

    life_cycle life_;
    std::uint64_t backlog_max_ = ~std::uint64_t{0}; ///< See on_volume().
    std::optional<log_index> caught_up_to_; ///< No later entry was committed before this process.
    bool has_keys_ = false;                 ///< A state takes commands with idempotency keys.
    bool has_stepped_ = false;
    bool is_state_overloaded_ = false;
    bool is_installing_ = false;
    bool is_quiescent_ = false;
    bool closes_soon_ = false;
    bool has_left_ = false; ///< The effect `closes` was given out.
    time_point closing_since_{};

    group_effects next_, effects_;
};

} // namespace perdure::detail

#endif
