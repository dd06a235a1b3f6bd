// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_METRICS_HPP
#define PERDURE_AVAILABILITY_METRICS_HPP

#include <perdure/availability/live_status.hpp>

#include <algorithm>
#include <string>

namespace perdure::availability {

/// Adds the metrics of live availability: `m.add(all_up.status(now))`; see write_metrics.
/// @tparam MetricSet  perdure::metric_set, which belongs to another part. Include it yourself.
template <class MetricSet>
void collect_metrics(MetricSet& m, live_status const& status, std::string const& name)
{
    m.gauge("perdure_availability_estimated_ratio",
            "Long-run availability, from the plan and all events.", status.estimated.availability(),
            {{"name", name}});
    m.gauge("perdure_availability_measured_ratio",
            "Share of the recent window in which no failure stopped the whole.",
            status.measured.value().availability(), {{"name", name}});
    auto const spent = [&](unit_state s, duration time) {
        m.gauge("perdure_availability_window_seconds",
                "The recent window, by the state of the whole.", time,
                {{"name", name}, {"state", to_string(s)}});
    };
    spent(unit_state::up, status.measured.up);
    spent(unit_state::down, status.measured.down);
    spent(unit_state::left, status.measured.left);
    for (auto const s :
         {unit_state::up, unit_state::down, unit_state::left, unit_state::unobserved})
        m.gauge("perdure_availability_parts", "Parts of the model by state.",
                std::count(status.units.begin(), status.units.end(), s),
                {{"name", name}, {"state", to_string(s)}});
}

} // namespace perdure::availability

#endif
