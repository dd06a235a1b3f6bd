// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_CHECKPOINT_INTERVAL_HPP
#define PERDURE_AVAILABILITY_CHECKPOINT_INTERVAL_HPP

#include <perdure/availability/detail/math.hpp>
#include <perdure/availability/estimate.hpp>
#include <perdure/availability/units.hpp>

#include <cmath>

// How often to save: work that is saved costs the saving, work that is not may be lost. `save` is
// how long one save takes (the work stands still), `restart` how long until work goes on after a
// failure, intervals are of work between two saves.
namespace perdure::availability {

namespace detail {

inline void check_save(duration save, mtbf between)
{
    require(save.count() > 0 && save.count() < infinity, "save", save.count(),
            "seconds must be more than 0 and finite");
    require(between.value().count() > 0 && !between.is_infinite(), "mtbf", between.value().count(),
            "seconds must be more than 0 and finite: without failures nothing need be saved");
}

/// -(ln(1 - y) + y) = y^2/2 + y^3/3 + ..., for 0 <= y < 1.
inline double minus_log1p_minus(double y)
{
    if (y > 0.3) {
        return -std::log1p(-y) - y;
    }
    double sum = 0;
    double power = y * y;
    for (int i = 2; i < 60; ++i) {
        double const term = power / i;
        if (term < 1e-18 * sum) {
            break;
        }
        sum += term;
        power *= y;
    }
    return sum;
}

} // namespace detail

/** The exact optimum for exponential failures, mtbf (1 + W0(-e^{-1 - save / mtbf})) with
 *  Lambert's W.
 *
 *  Computed as the root y of -ln(1 - y) - y = save / mtbf, y = interval / mtbf in (0, 1), by
 *  Newton's method: near the branch point of W, where short saves lie, W itself loses half of the
 *  digits and this does not. 1e-14 relative.
 */
inline duration optimal_interval(duration save, mtbf between)
{
    detail::check_save(save, between);
    double const s = save / between.value();
    // Starts right of the root (y^2 / 2 <= s below it), from where Newton's steps fall
    // monotonically.
    double y = s < 0.5 ? std::sqrt(2 * s) : -std::expm1(-s - 1);
    for (int i = 0; i < 60; ++i) {
        double const next = y - (detail::minus_log1p_minus(y) - s) * (1 - y) / y;
        if (!(std::abs(next - y) > 1e-16 * y)) {
            break;
        }
        y = next > 0 ? next : y / 2;
    }
    return y * between.value();
}

/// The optimum with the uncertainty of the MTBF carried through; it grows with the MTBF, so the
/// ends map to the ends. An MTBF that is not bounded from above leaves the interval unbounded.
inline estimate<duration> optimal_interval(duration save, estimate<mtbf> const& between)
{
    auto const at = [&](mtbf m) {
        return m.is_infinite()           ? m.value()
               : m.value().count() == 0. ? duration(0)
                                         : optimal_interval(save, m);
    };
    return {at(between.value), at(between.lower), at(between.upper), between.sure};
}

/** How much longer a run takes than its work alone: e^{restart / M} (e^{(interval + save) / M} -
 *  1) M / interval.
 *
 *  Failures may strike work, save and restart alike. [J. T. Daly, FGCS 22, 2006, equation 20.]
 *  The optimum is flat: at M = 24 h and save = 5 min an interval twice too long costs 2 %.
 */
inline double expected_stretch(duration interval, duration save, duration restart, mtbf between)
{
    detail::check_save(save, between);
    detail::require(interval.count() > 0, "interval", interval.count(),
                    "seconds must be more than 0");
    detail::require(restart.count() >= 0, "restart", restart.count(), "seconds must be at least 0");
    auto const m = between.value();
    return std::exp(restart / m) * std::expm1((interval + save) / m) * (m / interval);
}

/** The interval between snapshots of a state that is also logged: nothing is lost, but what came
 *  after the snapshot is replayed. sqrt(2 save mtbf / replay), with `replay` the time to replay
 *  one second of logged work.
 *
 *  First order: it balances save / interval against replay interval / (2 mtbf). With a `replay` of
 *  1 it is Young's interval. [J. W. Young, CACM 17(9), 1974.]
 */
inline duration snapshot_interval(duration save, mtbf between, double replay)
{
    detail::require(replay > 0 && replay < detail::infinity, "replay", replay,
                    "seconds per second must be more than 0 and finite");
    detail::check_save(save, between);
    return duration(std::sqrt(2 * save.count() * between.value().count())) / std::sqrt(replay);
}

} // namespace perdure::availability

#endif
