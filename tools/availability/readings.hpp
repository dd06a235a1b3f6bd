// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_READINGS_HPP
#define PERDURE_TOOLS_AVAILABILITY_READINGS_HPP

#include "incidents.hpp"
#include "time_spans.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// What the user has said about a file, and how its services make one whole.
namespace tool {

/// The whole is up if `any` service is, or only if `all` are. `one`: the rows are of one service.
enum class service_choice { unknown, any, all, one };

/// By default, a gap counts in the most downtime, and not in the least.
enum class gap_choice { unknown, ignored, up };

struct reading_options {
    date_order dates = date_order::unknown;
    column_names columns{};
    std::vector<row_filter> filters{};
    std::optional<std::chrono::milliseconds> interval{};
    service_choice services = service_choice::unknown;
    gap_choice gaps = gap_choice::unknown;
};

namespace detail {

/// The times of the incidents that are planned and unclear like `kind`.
inline std::vector<time_span> spans_of(incident_list const& list, incident const& kind = {})
{
    std::vector<time_span> spans;
    for (auto const& x : list.incidents)
        if (x.planned == kind.planned && x.unclear == kind.unclear)
            spans.emplace_back(x.begin, x.end.value());
    return merged(std::move(spans));
}

inline void add_incidents(incident_list& list, std::vector<time_span> const& spans,
                          incident const& kind = {})
{
    for (auto const& [from, until] : spans)
        list.incidents.push_back({0, from, until, kind.planned, kind.unclear});
}

/** Combines services, each of which counts from its first result to its last.
 *
 *  Without a choice, the least downtime is that of `any`, and the most is that of `all`.
 *  @param services  by the flags that choose one
 */
inline incident_list combined(std::map<std::string, incident_list> services, service_choice needed)
{
    if (services.size() == 1)
        return std::move(services.begin()->second);
    incident_list whole;
    // At these times, at least one service is in that state.
    std::vector<time_span> down, unclear, planned, gaps, up, not_down, watched, rows;
    std::pair<std::chrono::milliseconds, std::string> worst;
    for (auto const& [flags, list] : services) {
        auto const outages = spans_of(list), doubts = spans_of(list, {.unclear = true});
        auto const extent = extent_of(list.watched.value());
        down.append_range(outages);
        unclear.append_range(doubts);
        planned.append_range(spans_of(list, {.planned = true}));
        gaps.append_range(without(extent, *list.watched));
        up.append_range(without(*list.watched, joined(outages, doubts)));
        not_down.append_range(without(extent, outages));
        watched.append_range(*list.watched);
        rows.append_range(list.extents);
        whole.extents.append_range(extent);
        whole.samples += list.samples;
        whole.interval = std::max(whole.interval, list.interval);
        whole.questions = whole.questions.empty() ? list.questions : whole.questions;
        worst = std::max(worst, {covered_by(outages), flags});
    }
    for (auto* spans : {&down, &unclear, &planned, &gaps, &up, &not_down, &watched, &rows})
        *spans = merged(std::move(*spans));
    auto const all_down = without(down, not_down);
    auto const unknown = without(extent_of(rows), watched); // No service has a result.
    if (needed == service_choice::any) {
        whole.extents = extent_of(rows);
        whole.gaps = joined(without(gaps, up), unknown);
        add_incidents(whole, without(unclear, joined(up, whole.gaps)), {.unclear = true});
        add_incidents(whole, planned, {.planned = true});
    } else {
        whole.gaps = joined(gaps, unknown);
        unclear = joined(unclear, down);
        add_incidents(whole, unclear, {.unclear = true});
        // One service's maintenance hides no outage of another.
        add_incidents(whole, without(planned, joined(unclear, gaps)), {.planned = true});
    }
    add_incidents(whole, needed == service_choice::all ? down : all_down);
    if (needed != service_choice::all && needed != service_choice::any && down != all_down)
        whole.questions.push_back("the file has " + std::to_string(services.size()) +
                                  " services: say --services all or --services any, or choose "
                                  "one, as with" +
                                  worst.second);
    whole.watched = std::move(watched);
    return whole;
}

} // namespace detail

} // namespace tool

#endif
