// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_RETENTION_CLOCK_HPP
#define PERDURE_BACKUP_DETAIL_RETENTION_CLOCK_HPP

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The time by which a backup's history expires, in Unix milliseconds.
 *
 * A backup that opens cannot tell a long stop from a clock that is ahead. So history ages only in
 * the time that a backup has seen pass.
 *
 * Invariant: the pauses are in order, and do not overlap.
 */
struct retention_clock {
    /// A time that does not count.
    struct pause {
        std::uint64_t from = 0, to = 0;
        friend bool operator==(pause const&, pause const&) = default;
    };
    static constexpr std::size_t pauses_max = 64; ///< Older ones are dropped.
    /// Allows for quick restarts, and for small corrections of the clock.
    static constexpr std::uint64_t tolerance_ms = 60'000;

    std::vector<pause> pauses{};

    /// The wall clock shows `now`, but only the time up to `proven` is known to have passed.
    void observe(std::uint64_t proven, std::uint64_t now)
    {
        while (!pauses.empty() && pauses.back().from >= now)
            pauses.pop_back();
        if (!pauses.empty()) {
            pauses.back().to = (std::min)(pauses.back().to, now);
            proven = (std::max)(proven, pauses.back().to);
        }
        if (now <= proven || now - proven <= tolerance_ms)
            return;
        if (!pauses.empty() && pauses.back().to == proven)
            pauses.back().to = now;
        else
            pauses.push_back({proven, now});
        if (pauses.size() > pauses_max)
            pauses.erase(pauses.begin());
    }

    /// The time that was observed last, less the pauses that interrupt the last `keep_for`.
    std::uint64_t without_pauses(std::uint64_t now, std::chrono::seconds keep_for) const
    {
        for (auto p = pauses.rbegin();
             p != pauses.rend() && std::cmp_less((now - p->to) / 1000, keep_for.count()); ++p)
            now -= p->to - p->from;
        return now;
    }

    friend bool operator==(retention_clock const&, retention_clock const&) = default;
};

} // namespace perdure::detail

#endif
