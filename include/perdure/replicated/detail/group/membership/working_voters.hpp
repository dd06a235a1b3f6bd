// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_WORKING_VOTERS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_WORKING_VOTERS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

namespace perdure::detail {

/// The evidence that a probe demands of a member.
struct probe_demand {
    time_point began;    ///< It has answered a heartbeat from this time on.
    log_index entry = 0; ///< Its disk has stored the commit of this configuration; 0: none yet.
};

/* Decides which voters the group can rely on now, and so whether it can do without one of them.
 *
 * A voter works if it answers and has caught up. Under load no member has the latest commit index,
 * so it must have the one of a moment ago: one to two election timeouts.
 *
 * That says nothing about an idle disk, and only the leader hears of each write. A probe closes both
 * gaps: every member writes the commit of a configuration at once, and reports that in heartbeats.
 */
class working_voters {
public:
    explicit working_voters(replica_core const& r) : replica_(r), options_(r.options()) {}

    /// Call it at least with every heartbeat.
    /// @param is_full  this member's disk is full
    /// @param stored   the length of the log on this member's disk
    void update(time_point now, bool is_full, log_index stored)
    {
        is_full_ = is_full;
        stored_ = stored;
        auto const leader = replica_.leader(now);
        if (leader == 0 || !replica_.has_caught_up()) {
            next_sample_ = (time_point::min)(); // This member's commit index may be far too low.
            waits_since_.reset();
        } else if (now >= next_sample_) {
            bool const is_gap = !has_samples(now);
            auto const previous = std::exchange(newer_, highest_commit());
            older_ = is_gap ? newer_ : previous;
            next_sample_ = now + replica_.longest_timeout();
            auto const* const report = replica_.others().find(leader);
            if ((report ? report->length : replica_.log().length()) <= newer_)
                waits_since_.reset();
            else if (!waits_since_ || newer_ != previous)
                waits_since_ = now;
        }
    }

    /// How long the leader has had entries without committing any.
    std::chrono::nanoseconds commit_wait(time_point now) const
    {
        return waits_since_ && highest_commit() == newer_ ? now - *waits_since_
                                                          : std::chrono::nanoseconds();
    }

    void set_full(bool is_full) noexcept { is_full_ = is_full; }

    void on_disconnected(member_id peer, time_point now)
    {
        if (replica_.others().find(peer))
            disconnected_at_[peer] = now;
    }
    /// Whether this member's connection has ended since its last response. Its process may be
    /// another one by now, with an empty disk.
    bool is_outdated(member_id id) const
    {
        auto const* const r = replica_.others().find(id);
        auto const at = disconnected_at_.find(id);
        return r && at != disconnected_at_.end() && r->asked <= at->second;
    }

    /// Whether another member responds to heartbeats.
    bool answers(member_id id, time_point now) const
    {
        auto const* const r = replica_.others().find(id);
        return r && r->reachable && !is_outdated(id) && r->asked >= now - replica_.timeout_of(id);
    }

    /// Why the group cannot rely on this member; null if it can.
    /// @param probe  null: judge by the recent commands.
    char const* fault_of(member_id id, time_point now, probe_demand const* probe = nullptr) const
    {
        auto const& members = replica_.members();
        auto const needed = has_samples(now) ? older_ : highest_commit();
        if (id == options_.self) {
            if (is_full_)
                return "has a full disk";
            if (replica_.is_stalled())
                return "has a stalled disk";
            if (!members.find(id, replica_.log().disk()) || !replica_.has_caught_up() ||
                replica_.log().chosen() < needed)
                return "is catching up";
        } else {
            auto const* const r = replica_.others().find(id);
            if (!r || !answers(id, now) || (probe && r->asked < probe->began))
                return "does not answer";
            if (r->is_stalled)
                return "has a stalled or full disk";
            if (!members.find(id, r->disk) || r->chosen < needed)
                return "is catching up";
        }
        // A commit index that stands still is no measure, because the stalled disks have reached it.
        bool const has_stored = probe ? has_stored_commit(id, probe->entry)
                                      : has_stored_entry(id, is_stuck(now) ? newer_ + 1 : needed);
        return has_stored ? nullptr : "has not stored the latest entries";
    }

    /// Whether there is a leader, and the working voters of `c` are a quorum without one member.
    /// @param without  0: without none.
    bool are_quorum(configuration const& c, member_id without, time_point now,
                    probe_demand const* probe = nullptr) const
    {
        if (!probe && is_stuck(now))
            return false;
        return c.index != 0 && replica_.leader(now) != 0 && is_quorum(c, [&](member_id id) {
                   return id != without && !fault_of(id, now, probe);
               });
    }

    /// The reason why are_quorum() is false, with the remedy.
    std::string why_no_quorum(configuration const& c, member_id without, time_point now,
                              probe_demand const* probe) const
    {
        if (c.index == 0 || replica_.leader(now) == 0)
            return "the group has no leader; wait until it has one";
        std::string faults;
        for (auto const id : c.voters())
            if (auto const* const fault = id == without ? nullptr : fault_of(id, now, probe))
                faults +=
                    (faults.empty() ? "member " : ", member ") + std::to_string(id) + ' ' + fault;
        return faults.empty() ? "the group needs every voter that it has; add a voter first"
                              : faults + "; wait until that has passed, or repair it first";
    }

private:
    bool is_stuck(time_point now) const { return commit_wait(now) > replica_.longest_timeout(); }

    bool has_stored_commit(member_id id, log_index configuration) const
    {
        auto const* const r = replica_.others().find(id);
        return r ? r->stored >= configuration : configuration == 0 || replica_.has_stored_members();
    }
    /// A follower assumes it of the others.
    bool has_stored_entry(member_id id, log_index entry) const
    {
        auto const* const r = replica_.others().find(id);
        if (!r)
            return stored_ >= entry;
        auto const* const f = replica_.lead().find(id, r->disk);
        return !replica_.lead().leading() || (f && f->through >= entry);
    }

    bool has_samples(time_point now) const
    {
        return now < next_sample_ + replica_.longest_timeout();
    }
    log_index highest_commit() const
    {
        auto highest = replica_.log().chosen();
        for (auto const& r : replica_.others().reports())
            highest = (std::max)(highest, r.chosen);
        return highest;
    }

    replica_core const& replica_;
    replica_options const& options_;
    bool is_full_ = false;
    log_index stored_ = 0;
    log_index older_ = 0, newer_ = 0; ///< The last two samples of the commit index.
    time_point next_sample_ = (time_point::min)();
    std::optional<time_point> waits_since_; ///< The entry after `newer_` has existed since then.
    id_map<member_id, time_point> disconnected_at_;
};

} // namespace perdure::detail

#endif
