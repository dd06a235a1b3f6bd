// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_REPLICA_ACCESS_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_REPLICA_ACCESS_HPP

#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/detail/ballot_runs.hpp>
#include <perdure/replicated/consensus/detail/planned_records.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Operations of a replica that only perdure's own driver needs.
struct replica_access {
    /// As replica::step(), but the records go to `records`, for the log to encode into its buffer.
    /// Accepts have their entries in message::batch.
    static replica_effects const& step(replica& r, time_point now, planned_records& records)
    {
        r.outbox_.sends_batches_ = true;
        return r.take_step(now, &records);
    }

    /// Before start(): whether a gap ends the log, so that start() will make it a new disk.
    static bool has_lost_end(replica const& r) { return r.log_.has_gap_; }

    /// Before start(), for a disk that keeps its vote although the end of its log is lost. Promises
    /// `attempt` or more, so that no earlier leader relies on this log.
    /// @param best  tail_recovery::proof; null in a group of one.
    /// @returns false, without effect, if the log cannot take that end.
    static bool force_election(replica& r, ballot attempt, message const* best)
    {
        if (best && !r.log_.replace_end(promise_response::of(*best).accepted_ballot, best->chosen,
                                        best->entries))
            return false;
        r.log_.begin_behind(r.log_.boot() + 1024); // The lost writes may have counted starts.
        r.log_.promise((std::max)(attempt, r.log_.promised().next(r.options_.self)));
        return true;
    }

    /// Before start(): bootstraps no group before this time. Meanwhile an existing group can
    /// contact its members that have lost their disks.
    static void delay_bootstrap(replica& r, time_point until) { r.discovery_.found_after(until); }

    /// See commit_delay.
    static void delay_commits(replica& r, std::chrono::nanoseconds limit)
    {
        r.commit_delay_.set_limit(limit);
    }
    /// See spare_delay.
    static void delay_spares(replica& r, std::chrono::nanoseconds limit)
    {
        r.spare_delay_.set_limit(limit);
    }

    /// The configuration::settings that a group gets if this member bootstraps it.
    static void bootstrap_with(replica& r, std::vector<std::byte> const& settings)
    {
        r.first_settings_ = settings;
    }
    /// Proposes the same members with other configuration::settings.
    static change_outcome change_settings(replica& r, std::vector<std::byte> const& settings,
                                          time_point now)
    {
        auto next = r.members();
        next.settings = settings;
        return r.propose_configuration(std::move(next), now);
    }

    /// Proposes the present configuration again, which gives it a new index.
    static change_outcome renew_configuration(replica& r, time_point now)
    {
        return r.propose_configuration(r.members(), now, true);
    }

    /// Frees the memory that waits for new entries. A replica that ticks does that by itself.
    static void free_spare_memory(replica& r)
    {
        r.log_.shrink(true);
        r.command_memory_.shrink(true);
    }

    /// Frees the empty lists of messages, which an election has made long. Call it after a step.
    static void free_lists(replica& r)
    {
        auto const release = []<class List>(List& list) {
            if (list.empty())
                list = List();
        };
        release(r.effects_.messages);
        release(r.outbox_.next_.messages);
        release(r.outbox_.held_);
        release(r.outbox_.in_flight_);
    }

    /// As replica::withdraw(), for a command that must not take effect much later. The member stops
    /// sending it once all commands in flight are withdrawn. Further commands wait for that.
    static bool expire(replica& r, std::uint64_t ticket)
    {
        if (r.commands_.withdraw(ticket))
            return true;
        r.commands_.expire(ticket);
        return false;
    }

    /// See log_retention::reclaim.
    static void reclaim_log(replica& r) { r.retention_.reclaim(r.log_); }
    /// This member's commands that are not applied yet.
    static command_queue const& commands(replica const& r) { return r.commands_; }

    // -- for a member that reads entries from its disk; see older_entries

    /// See log_retention::drop_stored_until. The log must not continue from an earlier snapshot.
    /// @param oldest  The disk has the entries after this one.
    static void drop_stored_until(replica& r, log_index last, log_index oldest)
    {
        r.retention_.drop_stored_until(last);
        r.retention_.forget_ballots_before(oldest);
    }
    /// See log_retention::drop_replayed.
    static void drop_replayed(replica& r) { r.retention_.drop_replayed(r.log_); }
    /// Before start(): the records will be replayed once more.
    static void forget_replayed(replica& r)
    {
        r.log_ = {};
        r.retention_ = {};
    }
    /// Before start(): the state has applied the entries up to this point during the replay.
    /// Precondition: log_retention::starts_without_entries.
    static void resume_at(replica& r, log_point point)
    {
        r.applied_ = std::move(point);
        r.retention_.drop_stored_until(0);
    }
    static ballot_runs const& dropped_ballots(replica const& r) { return r.retention_.ballots(); }
    /// Removes from the last step's messages the catch-up responses that have entries or name a
    /// snapshot after the log's, if `serves(member, first entry)` returns true.
    template <class F>
    static void withhold_answers(replica& r, F const& serves)
    {
        std::erase_if(r.effects_.messages, [&](outgoing_message const& m) {
            return m.message.kind == message_kind::learned &&
                   (!m.message.entries.empty() || m.message.snapshot > r.log_.snapshot()) &&
                   serves(m.to, m.message.first);
        });
    }
    /// Adds a catch-up response to the last step's messages.
    static void answer(replica& r, member_id to, log_index first, std::vector<log_entry> entries)
    {
        auto m = r.outbox_.make(message_kind::learned, r.log_);
        m.first = first;
        m.entries = std::move(entries);
        r.effects_.messages.push_back({to, std::move(m)});
    }

    // -- for a member whose process sends the heartbeats; see quiescence

    /// The options, with the present election timeout.
    static replica_options const& options(replica const& r) { return r.options_; }
    static void set_election_timeout(replica& r, std::chrono::nanoseconds timeout)
    {
        r.options_.election_timeout = timeout;
        r.election_.timeout_ = timeout;
        r.discovery_.set_timeout(timeout);
    }
    /// The next step sends heartbeats.
    static void tick_now(replica& r) { r.next_tick_ = (time_point::min)(); }
    /// The next regular heartbeats are due one interval from now.
    static void delay_tick(replica& r, time_point now)
    {
        r.next_tick_ = now + r.options_.election_timeout / ticks_per_election_timeout;
    }
    /// That member's last heartbeat response was still true at this time. It confirms no read.
    static void repeat_response(replica& r, member_id id, time_point at)
    {
        if (auto* const report = r.heartbeats_.report(id); report && at > report->asked)
            report->asked = report->known = at;
        if (id == r.election_.leader().member)
            r.election_.seen(r.election_.leader(), at);
    }
    /// A leader counts the responses anew.
    static void renew_leader(replica& r, time_point now)
    {
        if (r.role_.leading())
            r.note_quorum_contact(now);
    }
    /// Whether the member has work in flight that it repeats or gives up as time passes.
    static bool needs_ticks(replica const& r)
    {
        return !r.commands_.empty() || !r.reads_.empty() || r.role_.heir() != 0 ||
               r.outbox_.silent() || r.retention_.waits_for_member() ||
               r.retention_.is_unfinished();
    }

    /// While the member has no group: a group that has sent it heartbeats lately, or 0.
    static std::uint64_t contacted_by_group(replica const& r, time_point now)
    {
        return r.contacted_by_group(now);
    }
};

} // namespace perdure::detail

#endif
