// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_PLACE_QUEUE_HPP
#define PERDURE_TRANSACTION_DETAIL_PLACE_QUEUE_HPP

#include <boost/assert.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Shares out one server's places for prepared transactions. A transaction gets all its places at
 * once, because several that each held a part could wait for one another.
 *
 * Invariants:
 *   1. the lowest waiting ticket is served first;
 *   2. a request is granted only if it fits, or if no place is taken. The server then refuses a
 *      request that can never fit, and names its setting.
 */
template <class Waiter>
class place_queue {
public:
    void set_capacity(std::size_t places) noexcept { capacity_ = places; }

    void request(std::uint64_t ticket, std::size_t places, Waiter who)
    {
        BOOST_ASSERT(!waiting_.contains(ticket) && !held_.contains(ticket));
        waiting_.emplace(ticket, std::pair(places, std::move(who)));
    }

    /// Frees a ticket's places, or ends its wait. An unknown ticket is ignored.
    void release(std::uint64_t ticket)
    {
        waiting_.erase(ticket);
        if (auto const held = held_.extract(ticket))
            taken_ -= held.mapped();
    }

    /// Grants the next request, if there is room for it.
    std::optional<Waiter> grant()
    {
        if (waiting_.empty())
            return {};
        auto const places = waiting_.begin()->second.first;
        if (taken_ != 0 && taken_ + places > capacity_)
            return {};
        auto next = waiting_.extract(waiting_.begin());
        held_.emplace(next.key(), places);
        taken_ += places;
        return std::move(next.mapped().second);
    }

private:
    std::size_t capacity_ = 0, taken_ = 0;
    std::map<std::uint64_t, std::pair<std::size_t, Waiter>> waiting_;
    std::map<std::uint64_t, std::size_t> held_;
};

} // namespace perdure::detail

#endif
