// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_AVAILABILITY_SIMULATED_FAILOVER_HPP
#define PERDURE_TESTS_AVAILABILITY_SIMULATED_FAILOVER_HPP

#include "availability/support.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace perdure::tests {

/// Plays the failures of nodes with a leader, event by event, and uses no formula of the library.
/// All times are hours.
struct simulated_failover {
    struct node {
        double mtbf, mttr;
        bool up = true;
        double changes_at = 0;
    };

    std::vector<node> nodes;
    std::ptrdiff_t needed = 1;
    double usual = 0, failure_chance = 0, if_failed = 0;
    bool times_vary = false; ///< A failover's time is exponential; otherwise it is fixed.

    /// The downtime in `length` hours that begin with all nodes up.
    double downtime(double length, random_numbers& random)
    {
        auto const draw = [&](double mean) { return -mean * std::log1p(-random.uniform()); };
        for (auto& n : nodes) {
            n.up = true;
            n.changes_at = draw(n.mtbf);
        }
        node const* leader = &nodes.front();
        double down = 0, failover_ends = 0;
        for (double now = 0; now < length;) {
            auto const has_quorum = [&] {
                return std::ranges::count(nodes, true, &node::up) >= needed;
            };
            auto& next = *std::ranges::min_element(nodes, {}, &node::changes_at);
            bool const is_failing_over = now < failover_ends;
            if (leader == nullptr && !is_failing_over && has_quorum())
                while (leader == nullptr || !leader->up)
                    leader = &nodes[random.below(nodes.size())];
            double const until =
                std::min({next.changes_at, length, is_failing_over ? failover_ends : length});
            down += leader == nullptr || !has_quorum() ? until - now : 0;
            now = until;
            if (now != next.changes_at)
                continue;
            next.up = !next.up;
            next.changes_at = now + draw(next.up ? next.mtbf : next.mttr);
            if (&next == leader) {
                leader = nullptr;
                double const mean = random.uniform() < failure_chance ? if_failed : usual;
                failover_ends = !has_quorum() ? now : now + (times_vary ? draw(mean) : mean);
            }
        }
        return down;
    }
};

} // namespace perdure::tests

#endif
