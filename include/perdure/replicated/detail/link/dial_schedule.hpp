// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_DIAL_SCHEDULE_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_DIAL_SCHEDULE_HPP

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>

namespace perdure::detail {

/// Decides which address of a peer to dial next, and after which delay (exponential backoff with
/// jitter).
struct dial_schedule {
    struct attempt {
        std::string address;
        /// Counts the attempts at this address. It selects one of the endpoints of a name.
        unsigned round;
    };

    /// Counts an attempt. The two addresses alternate.
    attempt next()
    {
        auto const count = alternative.empty() ? 1U : 2U;
        auto const n = attempts++;
        return {n % count == 0 ? address : alternative, n / count};
    }
    /// The address that ends a round of attempts.
    std::string const& last_address() const { return alternative.empty() ? address : alternative; }

    /// The delay before the next attempt. The first has none, so that it shows at once whether a
    /// peer that has disconnected is still running.
    std::chrono::nanoseconds backoff(std::chrono::nanoseconds longest, std::uint64_t random) const
    {
        using std::chrono::nanoseconds;
        if (attempts == 0)
            return {};
        nanoseconds const first = std::chrono::milliseconds(5);
        auto const delay = (std::min)(longest, first * (1U << (std::min)(attempts - 1, 20U)));
        return delay - nanoseconds(random % static_cast<std::uint64_t>(delay.count() / 2 + 1));
    }

    std::string address{};     ///< Empty: the peer must connect to this side.
    std::string alternative{}; ///< A second address; empty: none.
    unsigned attempts = 0;     ///< Since the last stable connection.
};

} // namespace perdure::detail

#endif
