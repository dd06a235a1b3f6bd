// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_RETENTION_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LOG_RETENTION_HPP

#include <perdure/replicated/detail/consensus/ballot_runs.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/log.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <utility>

namespace perdure::detail {

/// The committed entries that a driver can read from its disk.
struct readable_entries {
    log_index after = ~log_index(0);
    /// Later ones must stay in memory. The log must not continue from a snapshot before this one.
    log_index droppable_until = 0;
};

/* Decides which of the applied entries stay in memory (Raft: log compaction).
 *
 * The newest `bytes_kept` stay for members that lag. A member that lags by more than a snapshot
 * needs the entries after the one that it fetches. Without them it would fetch snapshots as long as
 * the load lasts, so they stay too, up to `bytes_waiting_max`.
 *
 * Entries go only once a snapshot covers them, unless the driver can read them from the disk.
 * Then those that an active member lacks stay, again up to `bytes_waiting_max`.
 * Those that all members have go sooner, so that the log's memory stays in the processor's cache.
 *
 * At the request of a memory_budget, all entries go that the disk has and no active member lacks.
 * At its next request, the rest of them go.
 *
 * One call frees a limited number of entries, so that it does not stall the event loop.
 */
class log_retention {
public:
    /// Call it before the log continues from a new snapshot.
    void before_snapshot(replicated_log const& log) { previous_snapshot_ = log.snapshot(); }
    /// Drops the present entries as soon as the disk has them, whatever `bytes_kept` says.
    void reclaim(replicated_log const& log)
    {
        overdue_until_ = std::exchange(reclaims_until_, log.length());
    }
    /// The entries up to here go even if a reader lacks them.
    log_index overdue_until() const { return overdue_until_; }
    /// Whether the last compact() kept entries for a member that catches up.
    bool waits_for_member() const { return waits_for_member_; }

    /// Whether the last compact() stopped at its limit, so that the next step must continue.
    bool is_unfinished() const { return is_unfinished_; }

    /// @param last_heartbeat  Members that were active at this time count.
    void compact(member_view const& me, replicated_log& log, time_point last_heartbeat)
    {
        note_ballots(me);
        auto last = log.snapshot();
        for (auto const& r : me.heartbeats.reports())
            if (r.chosen < previous_snapshot_ && r.round != 0 && me.is_active(r, last_heartbeat))
                last = (std::min)(last, r.chosen);
        waits_for_member_ = last != log.snapshot();
        auto const limit = log.base() + entries_per_call;
        log.release(me.options.bytes_kept, (std::min)(last, limit));
        log.release((std::max)(me.options.bytes_kept, me.options.bytes_waiting_max), limit);
        is_unfinished_ = log.base() == limit;
    }

    void set_readable(readable_entries r) { readable_ = r; }
    log_index first_readable(replicated_log const& log) const
    {
        return (std::min)(log.base(), (std::max)(readable_.after, ballots_.first(log))) + 1;
    }
    /// Those of the entries that were dropped.
    ballot_runs const& ballots() const { return ballots_; }

    /// During the replay: drops the oldest entry. Precondition: it is committed.
    void drop_replayed(replicated_log& log)
    {
        ballots_.extend(log, log.base() + 1);
        log.drop_through(log.base() + 1);
    }

    /// Call it in each step. @param stored  this member's disk has the entries up to here
    void drop_stored(member_view const& me, replicated_log& log, log_index stored,
                     time_point last_heartbeat)
    {
        auto const limit = log.base() + entries_per_call;
        auto const last = (std::min)({readable_.droppable_until, stored, me.applied.index, limit});
        auto const always_kept = (std::min)(me.options.bytes_kept, bytes_kept_for_nobody);
        bool const reclaims = log.base() < reclaims_until_;
        if (last <= log.base() || (log.memory() <= always_kept && !reclaims))
            return;
        note_ballots(me);
        if (reclaims) {
            auto const unneeded = (std::min)(reclaims_until_, reached_by_all(me, last_heartbeat));
            log.release_stored(0, (std::min)(last, (std::max)(unneeded, overdue_until_)));
        }
        auto needless = last;
        for (auto const& r : me.heartbeats.reports())
            needless = (std::min)(needless, r.chosen);
        log.release_stored(always_kept, needless);
        log.release_stored(me.options.bytes_kept,
                           (std::min)(last, reached_by_all(me, last_heartbeat)));
        log.release_stored((std::max)(me.options.bytes_kept, me.options.bytes_waiting_max), last);
        is_unfinished_ = is_unfinished_ || log.base() == limit;
    }

private:
    static constexpr log_index entries_per_call = 16384;
    // A member that restarts may have stored an earlier commit index than it has reported.
    static constexpr std::size_t bytes_kept_for_nobody = std::size_t{1} << 20;

    void note_ballots(member_view const& me)
    {
        ballots_.extend(me.log, me.applied.index);
        ballots_.forget_before((std::min)(readable_.after, me.log.snapshot()));
    }

    // The lowest commit index of the other members that are active.
    static log_index reached_by_all(member_view const& me, time_point last_heartbeat)
    {
        auto lowest = ~log_index(0);
        for (auto const& r : me.heartbeats.reports())
            if (r.round != 0 && me.is_active(r, last_heartbeat))
                lowest = (std::min)(lowest, r.chosen);
        return lowest;
    }

    log_index previous_snapshot_ = 0;
    log_index reclaims_until_ = 0, overdue_until_ = 0;
    readable_entries readable_;
    ballot_runs ballots_;
    bool waits_for_member_ = false;
    bool is_unfinished_ = false;
};

} // namespace perdure::detail

#endif
