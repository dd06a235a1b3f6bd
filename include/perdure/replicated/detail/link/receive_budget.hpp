// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_RECEIVE_BUDGET_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_RECEIVE_BUDGET_HPP

#include <perdure/replicated/detail/link/peer_format.hpp>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Limits the memory of the incomplete messages on all connections of a link. Backpressure would
/// not help, because an incomplete message frees nothing. So the link drops connections instead.
class receive_budget {
public:
    /// One peer alone never exceeds the limit, even with the longest message on every channel.
    explicit receive_budget(std::uint32_t message_bytes_max)
        : limit_(std::uint64_t{peer_format::channels} *
                 (std::max)(message_bytes_max, std::uint32_t{8} << 20))
    {
    }

    std::uint64_t limit() const noexcept { return limit_; }
    std::uint64_t used() const noexcept { return used_; }
    bool is_exceeded() const noexcept { return used_ > limit_; }

    /// Sets the bytes that a peer_connection uses.
    void charge(auto& connection, std::uint64_t bytes) noexcept
    {
        used_ += bytes;
        used_ -= std::exchange(connection.charged_bytes, bytes);
    }

    /// Chooses the connection to drop. Precondition: is_exceeded().
    template <class Pointer>
    Pointer choose_victim(std::vector<Pointer> connections) const
    {
        auto const bytes = [](Pointer const& c) { return c->charged_bytes; };
        auto const largest = std::ranges::max_element(connections, {}, bytes);
        if (bytes(*largest) > limit_ / 2)
            return *largest;
        // The largest one may finish. Otherwise many senders could displace each other for ever.
        connections.erase(largest);
        return *std::ranges::max_element(connections, {}, bytes);
    }

private:
    std::uint64_t limit_;
    std::uint64_t used_ = 0;
};

} // namespace perdure::detail

#endif
