// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_QUERIES_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_QUERIES_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <vector>

namespace perdure::detail {

/// The queries that a member's database has from clients, and whether those still wait for them.
class client_queries {
public:
    struct query {
        member_id client = 0;
        std::uint64_t number = 0;
        std::optional<time_point> cancelled{};
        std::atomic<bool> has_begun = false; ///< The database's thread sets it.
    };

    std::shared_ptr<query> add(member_id client, std::uint64_t number)
    {
        auto q = std::make_shared<query>();
        q->client = client;
        q->number = number;
        all_.insert(q);
        return q;
    }
    void remove(std::shared_ptr<query> const& q) { all_.erase(q); }

    /// Without a number, it cancels all queries of that client.
    void cancel(member_id client, std::optional<std::uint64_t> number, time_point now)
    {
        for (auto const& q : all_)
            if (q->client == client && number.value_or(q->number) == q->number && !q->cancelled)
                q->cancelled = now;
    }

    /// The numbers of that client's queries that have begun, in ascending order.
    std::vector<std::uint64_t> running(member_id client) const
    {
        std::vector<std::uint64_t> numbers;
        for (auto const& q : all_)
            if (q->client == client && q->has_begun && !q->cancelled)
                numbers.insert(std::ranges::lower_bound(numbers, q->number), q->number);
        return numbers;
    }
    /// Whether a query has begun, and its client still waits.
    bool is_any_running() const
    {
        return std::ranges::any_of(all_,
                                   [](auto const& q) { return q->has_begun && !q->cancelled; });
    }
    /// Whether a query that was cancelled before this time has still not ended.
    bool hangs_since(time_point t) const
    {
        return std::ranges::any_of(all_,
                                   [t](auto const& q) { return q->cancelled.value_or(t) < t; });
    }

private:
    std::set<std::shared_ptr<query>> all_; // No result depends on their order.
};

} // namespace perdure::detail

#endif
