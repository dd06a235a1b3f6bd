// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_COMMIT_DELAY_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_COMMIT_DELAY_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure::detail {

/* Limits how long a leader's commit index waits for the next entries, which would carry it to the
 * followers. After that time it leaves in its own message.
 *
 * The limit is 0 unless the driver sets one, because a driver may step only when it has an input.
 */
class commit_delay {
public:
    void set_limit(std::chrono::nanoseconds limit) { limit_ = limit; }
    /// A follower may be waiting, so the next step sends the commit index.
    void hurry() { deadline_ = (time_point::min)(); }

    bool may_defer(time_point now) const { return limit_.count() != 0 && now < deadline_; }
    /// Call it after each step of a leader. @param is_owed  a follower lacks the commit index.
    void update(bool is_owed, time_point now)
    {
        deadline_ = is_owed ? (std::min)(deadline_, now + limit_) : (time_point::max)();
    }
    /// When the leader must step again.
    time_point deadline() const { return deadline_; }

private:
    std::chrono::nanoseconds limit_{0};
    time_point deadline_ = (time_point::max)();
};

} // namespace perdure::detail

#endif
