// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_RECLAIM_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_RECLAIM_HPP

#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure::detail {

/* A memory_budget's request for the entries of a log, until a snapshot has freed them.
 *
 * The budget asks only once. The snapshot begins when the entries are applied, because an earlier one
 * would not free them. If that takes long, or the snapshot fails, another is due after an interval.
 */
class log_reclaim {
public:
    explicit log_reclaim(replica_core& r) : replica_(r) {}

    void request(time_point now)
    {
        replica_.reclaim_log();
        if (!is_pending())
            retry_at_ = now + retry_interval;
        last_ = replica_.log().length();
        if (awaited_ == 0) // Under load, later requests must not put the snapshot off for ever.
            awaited_ = last_;
    }
    bool is_pending() const noexcept { return last_ != 0; }

    /// Call it after each step of the replica.
    void step(time_point now)
    {
        auto const& log = replica_.log();
        last_ = (std::min)(last_, log.length()); // A new leader may have dropped entries.
        if (last_ <= log.snapshot()) {
            last_ = awaited_ = 0;
            wants_snapshot_ = false;
            return;
        }
        auto const applied = replica_.point().index;
        bool const is_applied = awaited_ != 0 && applied >= (std::min)(awaited_, last_);
        if (applied > log.snapshot() && (is_applied || now >= retry_at_)) {
            wants_snapshot_ = true;
            retry_at_ = now + retry_interval;
        }
    }
    bool wants_snapshot() const noexcept { return wants_snapshot_; }
    /// A snapshot of the replica's point begins, for whatever reason.
    void on_saving()
    {
        wants_snapshot_ = false;
        awaited_ = replica_.point().index < last_ ? last_ : 0;
    }

private:
    static constexpr std::chrono::seconds retry_interval{10};

    replica_core& replica_;
    log_index last_ = 0;    ///< The last entry that the budget has asked for; 0: none.
    log_index awaited_ = 0; ///< A snapshot is due once this entry is applied; 0: it has begun.
    time_point retry_at_{};
    bool wants_snapshot_ = false;
};

} // namespace perdure::detail

#endif
