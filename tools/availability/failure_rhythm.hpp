// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_FAILURE_RHYTHM_HPP
#define PERDURE_TOOLS_AVAILABILITY_FAILURE_RHYTHM_HPP

#include "written_time.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <utility>
#include <vector>

namespace tool::detail {

/** Finds failures that return in steady rounds, as a monitor's checks do and chance does not.
 *
 *  If good checks lie between them, the rows may be of several services, some of which are down.
 */
class failure_rhythm {
public:
    void add(time_point at, std::size_t row)
    {
        using std::chrono::abs;
        recent_.insert(recent_.begin(), {at, row});
        recent_.resize(std::min(recent_.size(), rounds * failing_max + 1));
        auto const gap = [this](std::size_t i) {
            return abs(recent_[i].first - recent_[i + 1].first);
        };
        bool is_found = false; // Each multiple of a round is steady too.
        for (std::size_t failing = 1; failing <= failing_max && failing + 1 < recent_.size();
             ++failing) {
            auto const round = abs(at - recent_[failing].first);
            auto const rows = row - recent_[failing].second;
            // A long round is more likely a nightly job, unless it has only a few checks.
            bool const is_round =
                round <= std::chrono::minutes(16) || (rows > failing && rows <= 5);
            auto& streak = streaks_[failing - 1];
            streak = is_round && 8 * abs(gap(0) - gap(failing)) <= round ? streak + 1 : 0;
            steady += failing == 1 && streak != 0 ? 1U : 0U;
            if (streak >= (rounds - 1) * failing && rows > failing &&
                !std::exchange(is_found, true)) {
                auto const [from, last] = std::minmax(at, recent_[rounds * failing].first);
                if (turns.empty() || turns.back().second < from || last < turns.back().first)
                    turns.emplace_back(from, last);
                turns.back() = {std::min(turns.back().first, from),
                                std::max(turns.back().second, last + round)};
            }
        }
    }

    std::size_t steady = 0;       ///< failures that keep the pace of the two before them
    std::vector<time_span> turns; ///< while failed and good checks take turns

private:
    static constexpr std::size_t rounds = 4, failing_max = 4;

    std::vector<std::pair<time_point, std::size_t>> recent_; ///< with their rows, the last first
    std::array<std::size_t, failing_max> streaks_{};         ///< by the failures in one round
};

} // namespace tool::detail

#endif
