// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_LOG_ENTRY_POSITIONS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_LOG_ENTRY_POSITIONS_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <vector>

namespace perdure::detail {

/* A sparse index from entries to the records of a member's log.
 *
 * A mark says that the entries after some index are in the records from some position on. That stays
 * true when they are replaced or written again, because that happens in even later records.
 *
 * Invariant: the indexes and the positions of the marks grow.
 */
class entry_positions {
public:
    /// Records of this size begin at `at`. Before them, the log's last entry was `length`.
    void add(log_index length, position at, std::size_t bytes)
    {
        if (unmarked_ >= spacing && (marks_.empty() || length > marks_.back().after)) {
            marks_.push_back({length, at});
            unmarked_ = 0;
        }
        unmarked_ += bytes;
    }
    /// The records before `first` are gone.
    void trim(position first)
    {
        std::erase_if(marks_, [first](mark const& m) { return m.at < first; });
    }

    /// The position from which the log has this entry and all later ones; 0: from its beginning.
    position find(log_index entry) const
    {
        auto const later = std::ranges::lower_bound(marks_, entry, {}, &mark::after);
        return later == marks_.begin() ? 0 : (later - 1)->at;
    }

private:
    static constexpr std::size_t spacing = std::size_t{256} << 10;

    struct mark {
        log_index after;
        position at;
    };

    std::vector<mark> marks_;
    std::size_t unmarked_ = 0; ///< The bytes since the last mark.
};

} // namespace perdure::detail

#endif
