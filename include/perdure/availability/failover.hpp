// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_FAILOVER_HPP
#define PERDURE_AVAILABILITY_FAILOVER_HPP

#include <perdure/availability/composition.hpp>
#include <perdure/availability/quorum.hpp>
#include <perdure/availability/two_state.hpp>

#include <cstddef>

// Redundancy in which one node serves, and its replacement takes time.
namespace perdure::availability {

/// How long a service is down after its active node has failed, until another node serves.
/// Times are means, and include detecting the failure and reconnecting the clients.
struct failover_time {
    duration usual{};          ///< of a failover that works; finite and at least 0
    double failure_chance = 0; ///< that a failover fails; in [0, 1]
    duration if_failed{};      ///< the whole outage in that case; above 0 if it can happen

    /// The mean over both cases. @throws std::invalid_argument naming a member out of its range
    [[nodiscard]] constexpr duration mean() const
    {
        detail::require(usual.count() >= 0 && usual.count() < detail::infinity, "usual",
                        usual.count(), "seconds must be finite and at least 0");
        detail::require(detail::within(failure_chance, 0, 1), "failure_chance", failure_chance,
                        "it must lie in [0, 1]");
        detail::require(
            (if_failed.count() > 0 || (if_failed.count() == 0 && failure_chance == 0)) &&
                if_failed.count() < detail::infinity,
            "if_failed", if_failed.count(),
            "seconds must be finite, and more than 0 if a failover can fail");
        return (1 - failure_chance) * usual + failure_chance * if_failed;
    }
};

/** A primary with a standby (active-passive): down while both nodes are, and during each failover.
 *
 *  Nodes fail and are repaired independently. A repaired node becomes the standby, so there is no
 *  failback. A failover runs to its end, even if the old primary returns earlier.
 *
 *  @par Formula    that of leader_based(), with M = u^2 for a node's unavailability u.
 *  @par Accuracy   above the exact Markov chain by up to 2 u, relative, because the formula also
 *                  counts a failover when the last node fails.
 *  @throws std::invalid_argument as failover_time::mean()
 */
constexpr unavailability failover_pair(two_state node, failover_time failover)
{
    auto const u = node.steady_state();
    return series({parallel({u, u}), detail::without_leader(node, failover.mean())});
}

/** `n` nodes with a leader: down without a majority, and during each election.
 *
 *  This is leader_based() for independent nodes, with elections that may fail. That function also
 *  gives the results with common causes.
 *
 *  @par Accuracy   above the exact Markov chain by up to about n u, relative, for the same reason as in
 *                  failover_pair().
 *  @throws std::invalid_argument if `n` is 0, or as failover_time::mean()
 */
constexpr unavailability majority_with_election(std::size_t n, two_state node,
                                                failover_time election)
{
    detail::require(n >= 1, "n", 0, "at least one node is needed");
    return series({k_of_n(majority(n), n, node.steady_state()),
                   detail::without_leader(node, election.mean())});
}

} // namespace perdure::availability

#endif
