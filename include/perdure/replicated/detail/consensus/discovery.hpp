// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_DISCOVERY_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_DISCOVERY_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>

namespace perdure::detail {

/* Decides whether a member with an empty disk joins a group, founds one, or waits.
 *
 * The member has two sources, and either may mislead. Its list of members may be outdated. A group
 * that sends it heartbeats, a caller, may mean an earlier owner of its address. So the member acts
 * only if the sources do not contradict each other.
 */
class discovery {
public:
    explicit discovery(std::chrono::nanoseconds timeout) : timeout_(timeout) {}

    void set_timeout(std::chrono::nanoseconds timeout) { timeout_ = timeout; }
    /// The listed members get one election timeout to answer, before a caller alone counts.
    void start(time_point now) { listens_until_ = now + timeout_; }
    /// No group is founded before this time, so that an existing one can call.
    void found_after(time_point t) { founds_from_ = t; }

    /// A member of this group has sent a heartbeat.
    void called(std::uint64_t group, time_point now)
    {
        std::erase_if(calls_, [&](auto const& call) { return !is_recent(call.second, now); });
        calls_[group] = now;
    }
    /// A group that has called lately; 0: none.
    std::uint64_t caller(time_point now) const
    {
        auto const call =
            std::ranges::find_if(calls_, [&](auto const& c) { return is_recent(c.second, now); });
        return call == calls_.end() ? 0 : call->first;
    }

    /// @param listed  the responses of the members on the list.
    /// @returns the group to catch up with; 0: none, or it is not clear which.
    std::uint64_t group_to_join(pulse const& listed, time_point now) const
    {
        auto const calling = caller(now);
        std::uint64_t found = 0;
        bool all_are_called = true;
        for (auto const& r : listed.reports()) {
            if (!is_recent(r.asked, now))
                continue;
            all_are_called = all_are_called && r.group == 0 && r.called_by == calling;
            if (r.group == 0 || (calling != 0 && !has_called(r.group, now)))
                continue;
            if (found != 0 && found != r.group)
                return 0;
            found = r.group;
        }
        return found == 0 && all_are_called && now >= listens_until_ ? calling : found;
    }

    /// Whether nothing suggests that the listed members belong to a group already.
    bool may_found(pulse const& listed, time_point now) const
    {
        // A lone founder has nobody else to ask, so it never forgets a call.
        return now >= founds_from_ &&
               (listed.reports().empty() ? calls_.empty() : caller(now) == 0) &&
               std::ranges::all_of(listed.reports(),
                                   [](member_report const& r) { return r.called_by == 0; });
    }

private:
    bool is_recent(time_point t, time_point now) const { return t >= now - 2 * timeout_; }
    bool has_called(std::uint64_t group, time_point now) const
    {
        auto const call = calls_.find(group);
        return call != calls_.end() && is_recent(call->second, now);
    }

    std::chrono::nanoseconds timeout_;
    time_point listens_until_{};
    time_point founds_from_ = (time_point::min)();
    std::map<std::uint64_t, time_point> calls_; ///< The last heartbeat of each group.
};

} // namespace perdure::detail

#endif
