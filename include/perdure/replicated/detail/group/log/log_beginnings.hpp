// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_BEGINNINGS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_LOG_BEGINNINGS_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/wal/position.hpp>

#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The records at which a member's log has begun anew. Only these can become its first record.
 *
 * The log begins anew after every snapshot, so that no earlier entry has to stay in memory. Its
 * trim may come later, because a lone voter or a backup may still need earlier records.
 *
 * Invariant: a beginning counts only once the entries after its snapshot are written again.
 */
class log_beginnings {
public:
    /// From the record `at` on, the log continues from the snapshot at this entry.
    void add(log_index snapshot, position at) { unfinished_ = {snapshot, at}; }
    /// The newest beginning no longer depends on earlier records.
    void finish()
    {
        if (auto const b = std::exchange(unfinished_, std::nullopt))
            all_.push_back(*b);
    }

    /// The disk has the entries after this one. The maximum if that is unknown.
    log_index oldest() const { return all_.empty() ? ~log_index(0) : all_.front().snapshot; }

    /// The record from which the log continues from that snapshot, if that is its newest beginning.
    std::optional<position> record_of(log_index snapshot) const
    {
        if (unfinished_ && unfinished_->snapshot == snapshot)
            return unfinished_->at;
        if (all_.empty() || all_.back().snapshot != snapshot)
            return std::nullopt;
        return all_.back().at;
    }

    /// Forgets the beginnings that the entries after `needed` can do without.
    /// @returns the first record to keep; 0: the same as before.
    position trim(log_index needed)
    {
        if (all_.empty())
            return 0;
        auto kept = all_.end() - 1;
        while (kept != all_.begin() && kept->snapshot > needed)
            --kept;
        if (kept->at == first_)
            return 0;
        all_.erase(all_.begin(), kept);
        return first_ = all_.front().at;
    }

private:
    struct beginning {
        log_index snapshot;
        position at;
    };

    std::vector<beginning> all_; ///< In the order of their records.
    std::optional<beginning> unfinished_;
    position first_ = 1;
};

} // namespace perdure::detail

#endif
