// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADER_ENTRIES_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_LEADER_ENTRIES_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure::detail {

/* Times a leader's entries, one at a time, from its report of them until their arrival.
 *
 * Heartbeats overtake entries, so a full link may still have short round trips.
 */
class leader_entries {
public:
    using duration = std::chrono::nanoseconds;

    /// Takes the lengths of the leader's log, and of this member's.
    void update(log_index reported, log_index own, time_point now)
    {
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

private:
    log_index awaited_ = 0; ///< 0: this member has all entries.
    time_point awaited_since_{};
    duration last_took_{0};
};

} // namespace perdure::detail

#endif
