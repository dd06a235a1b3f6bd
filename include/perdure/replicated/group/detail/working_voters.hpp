// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_WORKING_VOTERS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_WORKING_VOTERS_HPP

#include <perdure/replicated/consensus/configuration.hpp>
#include <perdure/replicated/consensus/detail/replica_access.hpp>
#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/consensus/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>

namespace perdure::detail {

/* Decides which voters the group can rely on now, and so whether it can do without one of them.
 *
 * A voter works if it answers and has caught up. Under load no member has the latest commit index,
 * so it must have the one of a moment ago: one to two election timeouts.
 */
class working_voters {
public:
    explicit working_voters(replica const& r) : replica_(r), options_(replica_access::options(r)) {}

    /// Call it at least with every heartbeat. @param is_full  this member's disk is full.
    void update(time_point now, bool is_full)
    {
        is_full_ = is_full;
        if (replica_.leader(now) == 0 || !replica_.has_caught_up()) {
            next_sample_ = (time_point::min)(); // This member's commit index may be far too low.
        } else if (now >= next_sample_) {
            bool const is_gap = !has_samples(now);
            auto const previous = std::exchange(newer_, highest_commit());
            older_ = is_gap ? newer_ : previous;
            next_sample_ = now + options_.election_timeout;
        }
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

    /// Why the group cannot rely on this member; null if it can.
    /// @param since  only responses to heartbeats from this time on count.
    char const* fault_of(member_id id, time_point now, time_point since = (time_point::min)()) const
    {
        auto const& members = replica_.members();
        auto const needed = has_samples(now) ? older_ : highest_commit();
        if (id == options_.self) {
            if (is_full_)
                return "has a full disk";
            bool const is_current = members.find(id, replica_.log().disk()) &&
                                    replica_.has_caught_up() && replica_.log().chosen() >= needed;
            return is_current ? nullptr : "is catching up";
        }
        auto const* const r = replica_.others().find(id);
        if (!r || !r->reachable || is_outdated(id) ||
            r->asked < (std::max)(since, now - options_.election_timeout))
            return "does not answer";
        if (!members.find(id, r->disk) || r->chosen < needed)
            return "is catching up";
        if (!replica_.lead().leading())
            return nullptr; // Only the leader hears what the other disks have stored.
        auto const* const f = replica_.lead().find(id, r->disk);
        return f && f->through >= needed ? nullptr : "has not stored the latest entries";
    }

    /// Whether there is a leader, and the working voters of `c` are a quorum without one member.
    /// @param without  0: without none.
    bool are_quorum(configuration const& c, member_id without, time_point now,
                    time_point since = (time_point::min)()) const
    {
        return c.index != 0 && replica_.leader(now) != 0 && is_quorum(c, [&](member_id id) {
                   return id != without && !fault_of(id, now, since);
               });
    }

    /// The reason why are_quorum() is false, with the remedy.
    std::string why_no_quorum(configuration const& c, member_id without, time_point now,
                              time_point since) const
    {
        if (c.index == 0 || replica_.leader(now) == 0)
            return "the group has no leader; wait until it has one";
        std::string faults;
        for (auto const id : c.voters())
            if (auto const* const fault = id == without ? nullptr : fault_of(id, now, since))
                faults +=
                    (faults.empty() ? "member " : ", member ") + std::to_string(id) + ' ' + fault;
        return faults.empty() ? "the group needs every voter that it has; add a voter first"
                              : faults + "; wait until that has passed, or repair it first";
    }

private:
    bool has_samples(time_point now) const
    {
        return now < next_sample_ + options_.election_timeout;
    }
    log_index highest_commit() const
    {
        auto highest = replica_.log().chosen();
        for (auto const& r : replica_.others().reports())
            highest = (std::max)(highest, r.chosen);
        return highest;
    }

    replica const& replica_;
    replica_options const& options_;
    bool is_full_ = false;
    log_index older_ = 0, newer_ = 0; ///< The last two samples of the commit index.
    time_point next_sample_ = (time_point::min)();
    std::map<member_id, time_point> disconnected_at_;
};

} // namespace perdure::detail

#endif
