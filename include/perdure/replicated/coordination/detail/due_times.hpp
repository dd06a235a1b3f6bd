// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_DETAIL_DUE_TIMES_HPP
#define PERDURE_REPLICATED_COORDINATION_DETAIL_DUE_TIMES_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

namespace perdure::detail {

/* A timer queue for ids from 1 on. Operations on one id take logarithmic time.
 *
 * Invariant: times_ and order_ hold the same ids, each once.
 */
class due_times {
public:
    std::size_t size() const { return times_.size(); }
    /// The earliest due time; the maximum if there is none.
    time_point next() const { return order_.empty() ? (time_point::max)() : order_.begin()->first; }

    /// Adds an id, or changes its due time.
    void set(std::uint64_t id, time_point at)
    {
        erase(id);
        times_[id] = at;
        order_.emplace(at, id);
        BOOST_ASSERT(order_.size() == times_.size());
    }
    void erase(std::uint64_t id)
    {
        if (auto const known = times_.extract(id))
            order_.erase({known.mapped(), id});
    }
    /// Removes and returns the earliest id that is due at `by`; 0: there is none.
    std::uint64_t take(time_point by)
    {
        if (order_.empty() || order_.begin()->first > by)
            return 0;
        auto const id = order_.begin()->second;
        BOOST_ASSERT(times_.contains(id));
        erase(id);
        return id;
    }

    /// Removes each id for which gone(id) is true.
    template <class F>
    void erase_if(F gone)
    {
        std::erase_if(order_, [&](auto const& due) {
            return gone(due.second) && times_.erase(due.second) != 0;
        });
    }

private:
    std::map<std::uint64_t, time_point> times_;
    std::set<std::pair<time_point, std::uint64_t>> order_;
};

} // namespace perdure::detail

#endif
