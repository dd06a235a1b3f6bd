// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_QUORUM_HPP
#define PERDURE_AVAILABILITY_QUORUM_HPP

#include <perdure/availability/composition.hpp>
#include <perdure/availability/two_state.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <vector>

// Can the replicas still decide? Availability of quorums.
namespace perdure::availability {

/** The unavailability of something redundant, without correlation and with it.
 *
 *  Independence is the assumption that fails first: racks, releases and operators take replicas
 *  down together. With the beta factor model a share beta of each unit's unavailability is a
 *  common cause that takes all of them. At 1 % of common causes the third replica of a 99 % node
 *  buys little more than the second; that is why every answer here shows it.
 */
struct redundant {
    unavailability independent; ///< if units fail independently of each other
    /// If 1 % of each unit's unavailability is a common cause of all.
    unavailability beta_1_percent;
    unavailability beta_10_percent; ///< if 10 % of it is
};

namespace detail {

/// `system` gives U from a function that scales the unavailability of each unit.
template <class System>
constexpr redundant with_common_cause(double common, System system)
{
    auto const at = [&](double beta) {
        // Either the common cause strikes, or the rest of each unit's own causes does.
        double const rest = system(1 - beta).value();
        double const all = beta * common;
        return unavailability(all + rest * (1 - all));
    };
    return {system(1.0), at(0.01), at(0.1)};
}

/// The units' own causes. Precondition: no unit's unavailability is below `common`.
inline std::vector<unavailability> without(std::span<unavailability const> units, double common)
{
    std::vector<unavailability> result;
    result.reserve(units.size());
    for (auto u : units) {
        result.emplace_back(u.value() - common);
    }
    return result;
}

/// The common cause is a share of the least of the units' unavailabilities: more of it a good unit
/// could not have.
inline double common_of(std::span<unavailability const> units)
{
    double least = 1;
    for (auto u : units) {
        least = (std::min)(least, u.value());
    }
    return units.empty() ? 0 : least;
}

/// The share of the time between a leader's failure and its successor's start.
constexpr unavailability without_leader(two_state node, duration replacement)
{
    double const lost = node.failures().in(replacement);
    return unavailability(lost / (1 + lost));
}

} // namespace detail

/// The number of nodes in a majority: 2 of 3, 3 of 4, 3 of 5.
constexpr std::size_t majority(std::size_t n)
{
    return n / 2 + 1;
}

/// `k` of `n` equal units.
constexpr redundant redundant_k_of_n(std::size_t k, std::size_t n, unavailability unit)
{
    return detail::with_common_cause(
        unit.value(), [&](double own) { return k_of_n(k, n, unavailability(unit.value() * own)); });
}
/// `k` of different units. The common cause is a share of the best unit's unavailability.
inline redundant redundant_k_of_n(std::size_t k, std::span<unavailability const> units)
{
    double const least = detail::common_of(units);
    return detail::with_common_cause(least, [&](double own) {
        return k_of_n(k, detail::without(units, (1 - own) * least));
    });
}
/// A majority of `n` equal units. An even number buys nothing: 4 nodes are less available than 3.
constexpr redundant majority_of(std::size_t n, unavailability unit)
{
    return redundant_k_of_n(majority(n), n, unit);
}

/** A replicated service with a leader: down without a majority, and while a new leader is found
 *  and elected.
 *
 *  @par Formula    U = M + (1 - M) l E / (1 + l E): M of the majority, l the leader's failure
 *                  rate, E the time from its failure until its successor serves. With fast repair
 *                  of nodes the elections are nearly all of it.
 */
inline redundant leader_based(std::size_t n, two_state node, duration election)
{
    detail::require(election.count() >= 0 && election.count() < detail::infinity, "election",
                    election.count(), "seconds must be finite and at least 0");
    auto const electing = detail::without_leader(node, election);
    auto const quorum = majority_of(n, node.steady_state());
    return {series({quorum.independent, electing}), series({quorum.beta_1_percent, electing}),
            series({quorum.beta_10_percent, electing})};
}

} // namespace perdure::availability

#endif
