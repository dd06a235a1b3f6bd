// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADER_ENTRIES_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADER_ENTRIES_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace perdure::detail {

/* Times a leader's entries, one at a time, from its report of them until their arrival.
 *
 * Heartbeats overtake entries, so a full link may still have short round trips.
 */
class leader_entries {
public:
    using duration = std::chrono::nanoseconds;

    /// @param own  the length of this member's log
    void update(member_report const& leader, log_index own, time_point now)
    {
        auto const reported = leader.length;
        reported_at_ = leader.asked;
        if (std::exchange(reported_, reported) != reported)
            grew_at_ = reported_at_;
        if (own >= awaited_) {
            last_took_ = own < reported && awaited_ != 0 ? now - awaited_since_ : duration(0);
            awaited_ = own < reported ? reported : 0;
            awaited_since_ = now;
        }
    }

    /// The time that the last entry took, or that the present one has taken if that is more.
    duration delay(time_point now) const
    {
        return awaited_ == 0 ? duration(0) : (std::max)(last_took_, now - awaited_since_);
    }
    /// Whether the leader's log has grown in the second before its last report.
    bool grows() const { return reported_at_ < grew_at_ + std::chrono::seconds(1); }

private:
    log_index reported_ = 0;
    time_point reported_at_{}, grew_at_{};
    log_index awaited_ = 0; ///< 0: this member has all entries.
    time_point awaited_since_{};
    duration last_took_{0};
};

} // namespace perdure::detail

#endif
