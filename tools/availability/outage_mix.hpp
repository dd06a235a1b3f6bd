// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_OUTAGE_MIX_HPP
#define PERDURE_TOOLS_AVAILABILITY_OUTAGE_MIX_HPP

#include <perdure/availability/units.hpp>

#include <algorithm>
#include <cmath>
#include <complex>
#include <map>
#include <numbers>

namespace tool {

/** A system's outages, by their mean length.
 *
 *  availability::downtime knows one mean length. A design with failover has many short outages and
 *  few long ones, and one mean for both can misjudge the chance of a miss several times.
 */
class outage_mix {
public:
    using duration = perdure::availability::duration;
    using rate = perdure::availability::rate;

    /// Adds outages that begin at one rate while the system is up, and end at another above 0.
    void add(rate begins, rate ends) { begins_[ends.per_second()] += begins.per_second(); }

    /** The chance of more downtime than `budget` in a window that starts up, to about 1e-7.
     *
     *  That happens if the outages that begin in `window - budget` of uptime exceed the budget. Their
     *  sum is a compound Poisson variable, whose Laplace transform this function inverts by the Euler
     *  method: Abate and Whitt, "Numerical inversion of Laplace transforms of probability
     *  distributions", 1995.
     *  @pre 0 < budget < window
     */
    [[nodiscard]] double chance_of_more_than(duration budget, duration window) const
    {
        constexpr double damping = 18.4; // The error of the discretization is exp(-damping).
        constexpr int terms = 2000, averaged = 12;
        double const x = budget.count(), uptime = (window - budget).count();
        auto const term = [&](int k) {
            std::complex<double> const s(damping / (2 * x), k * std::numbers::pi / x);
            std::complex<double> exponent;
            for (auto const& [ends, begins] : begins_)
                exponent -= uptime * begins * s / (s + ends);
            return (k % 2 == 0 ? 1 : -1) * ((1. - std::exp(exponent)) / s).real();
        };
        double sum = term(0) / 2;
        for (int k = 1; k <= terms; ++k)
            sum += term(k);
        double mean = 0, weight = std::ldexp(1., -averaged);
        for (int j = 0; j <= averaged; ++j) { // A binomial mean of the next partial sums.
            mean += weight * sum;
            weight *= (averaged - j) / (j + 1.);
            sum += term(terms + j + 1);
        }
        return std::clamp(std::exp(damping / 2) / x * mean, 0., 1.);
    }

private:
    std::map<double, double> begins_; ///< by the rate at which they end; both per second
};

} // namespace tool

#endif
