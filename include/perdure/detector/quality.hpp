// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_QUALITY_HPP
#define PERDURE_DETECTOR_QUALITY_HPP

#include <perdure/config.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>

namespace perdure {

/** How well failures were detected. Figures of several peers, or of several times, add up.
 *
 *  A mistake is a suspicion of a peer that had not failed.
 *
 *  @par Source  the metrics of [Chen, Toueg, Aguilera: On the quality of service of failure
 *               detectors, IEEE Transactions on Computers 51(5), 2002, section 2]; their names for
 *               the figures stand in brackets.
 */
struct observed_quality {
    using duration = std::chrono::duration<double>; ///< In seconds.

    duration watched{0};        ///< How long living peers were watched.
    std::uint64_t mistakes = 0; ///< How often a living peer was suspected.
    duration mistaken{0};       ///< The part of `watched` spent under suspicion.
    std::uint64_t failures = 0; ///< How many failures became known.
    duration detecting{0};      ///< The sum of their detection times.
    duration detecting_max{0};  ///< The longest detection time.

    /// From a failure until it is known, on average [T_D]; 0 without failures.
    duration detection_time() const
    {
        return failures == 0 ? duration(0) : detecting / static_cast<double>(failures);
    }
    /// From one mistake to the next, on average [T_MR]; infinite without mistakes.
    duration mistake_recurrence() const
    {
        return mistakes == 0 ? duration(std::numeric_limits<double>::infinity())
                             : watched / static_cast<double>(mistakes);
    }
    /// How long a mistake lasts, on average [T_M]; 0 without mistakes.
    duration mistake_duration() const
    {
        return mistakes == 0 ? duration(0) : mistaken / static_cast<double>(mistakes);
    }
    /// Mistakes in an hour with one peer; 0 if none was watched.
    double mistakes_per_hour() const { return 3600 / mistake_recurrence().count(); }
    /// The share of its life in which a peer was rightly trusted [P_A]; 1 if none was watched.
    double accuracy() const { return watched.count() > 0 ? 1 - mistaken / watched : 1; }

    /// Records a failure that was detected `took` after it happened.
    void add_failure(duration took)
    {
        ++failures;
        detecting += took;
        detecting_max = (std::max)(detecting_max, took);
    }

    /// Combines two observations into one.
    observed_quality& operator+=(observed_quality const& other)
    {
        watched += other.watched;
        mistakes += other.mistakes;
        mistaken += other.mistaken;
        failures += other.failures;
        detecting += other.detecting;
        detecting_max = (std::max)(detecting_max, other.detecting_max);
        return *this;
    }

    friend bool operator==(observed_quality const&, observed_quality const&) = default;
};

} // namespace perdure

#endif
