// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_COPY_COUNT_HPP
#define PERDURE_STANDBY_DETAIL_COPY_COUNT_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/wal/position.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

namespace perdure::detail {

/** Tracks which commands of a primary are on enough disks: the core of basic_primary.
 *
 *  Commands are acknowledged in the order of their positions, so one that waits for no standby
 *  waits for those before it.
 *
 *  @par Complexity     of settled(): the number of standbys and of changes between kinds of
 *                      waiting.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class copy_count {
public:
    /// Counts the copies on these standbys.
    explicit copy_count(std::vector<member_id> const& members)
    {
        for (auto const m : members)
            copies_[m] = 0;
    }

    /// Reports that a record is on the primary's disk, and waits for `needed`. Positions rise by
    /// one.
    void logged(position at, standbys needed)
    {
        if (runs_.empty() || runs_.back().needed != needed)
            runs_.push_back({at, needed});
        last_ = at;
    }
    /// Reports that a standby's disk has all records up to `at`. A lower position than before means
    /// that it has lost some.
    void on_disk(member_id standby, position at)
    {
        if (auto const found = copies_.find(standby); found != copies_.end())
            found->second = at;
    }

    /// The last position that may be acknowledged. It never decreases.
    position settled()
    {
        while (!runs_.empty()) {
            position const end = runs_.size() == 1 ? last_ : runs_[1].first - 1;
            settled_ = (std::max)(settled_, (std::min)(end, reached(runs_.front().needed)));
            if (settled_ < end || runs_.size() == 1)
                break;
            runs_.pop_front();
        }
        return settled_;
    }

    /// The last position that the `needed` standbys have.
    position reached(standbys needed) const
    {
        if (needed == standbys::none)
            return last_;
        position least = last_, most = 0;
        for (auto const& [member, at] : copies_) {
            least = (std::min)(least, at);
            most = (std::max)(most, at);
        }
        return needed == standbys::one ? most : copies_.empty() ? 0 : least;
    }

private:
    struct run {
        position first;
        standbys needed;
    };
    std::map<member_id, position> copies_;
    std::deque<run> runs_; ///< The records that wait, by what they wait for.
    position last_ = 0;
    position settled_ = 0;
};

} // namespace perdure::detail

#endif
