// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP
#define PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP

#include "range_answers.hpp"
#include "readings.hpp"
#include "samples.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Turns the series of a range query into incidents.
namespace tool {

namespace detail {

/// Each series is a row, and its labels are columns, so that filters work as on a table.
inline incident_table table_of_labels(range_answers const& answers)
{
    table_row titles;
    for (auto const& labels : answers.labels) {
        for (auto const& label : labels) {
            if (std::ranges::find(titles.cells, label.first) == titles.cells.end())
                titles.cells.emplace_back(label.first);
            if (titles.cells.size() > 200)
                throw std::invalid_argument("the series have more than 200 different labels");
        }
    }
    incident_table table{{titles, {}}, {}, {}};
    for (auto const& labels : answers.labels) {
        auto& cells = table.rows.emplace_back().cells;
        for (auto const& title : table.columns.titles) {
            auto const found = labels.find(title.written);
            cells.push_back(found != labels.end() ? found->second : std::string_view());
        }
    }
    return table;
}

/// Series with the same labels are pieces of one service. The labels that differ choose it.
inline std::map<std::string, incident_list> services_of(std::map<std::size_t, timeline>& chosen,
                                                        incident_table const& table)
{
    std::map<std::size_t, std::string> flags;
    for (std::size_t c = 0; c != table.columns.titles.size(); ++c) {
        auto const label = [&](auto const& series) { return table.rows[series.first].cell(c); };
        if (std::ranges::adjacent_find(chosen, std::not_equal_to(), label) != chosen.end())
            for (auto const& series : chosen)
                flags[series.first] +=
                    flag("--only", table.columns.titles[c].written, label(series));
    }
    std::map<std::string, std::map<std::string, incident_list>> pieces;
    for (auto& [number, points] : chosen)
        pieces[flags[number]][std::to_string(number)] = points.finish();
    std::map<std::string, incident_list> services;
    for (auto& [name, parts] : pieces) {
        auto& list = services[name] = combined(std::move(parts), service_choice::all);
        list.extents = extent_of(joined(list.watched.value(), list.gaps));
        list.gaps = without(list.extents, list.watched.value());
    }
    return services;
}

} // namespace detail

/// Whether the text begins like JSON. A title such as "[Report]" above a table does not.
inline bool is_json(std::string_view text)
{
    auto const rest = detail::trimmed(text);
    auto const inner = detail::trimmed(rest.substr(rest.empty() ? 0 : 1));
    return rest.starts_with('{')
               ? inner.starts_with('"') || inner.starts_with('}')
               : rest.starts_with('[') && (inner.starts_with('{') || inner == "]");
}

/** Reads series whose values are the share of each step that was up. Filters select by labels.
 *  @throws std::invalid_argument if the text is something else
 */
inline incident_list read_range_query(input const& in, reading_options const& options = {})
{
    using namespace detail;
    auto const sample_of = [](time_point at, double up) {
        return sample{at, std::isnan(up) ? std::nullopt : std::optional(std::max(1 - up, 0.))};
    };
    std::map<std::size_t, timeline> series;
    time_point before;
    auto const answers = read_answers(in, [&](std::size_t number, time_point at, double up) {
        auto& points = series[number];
        if (std::exchange(before, at) >= at && points.samples() != 0)
            throw std::invalid_argument("the times of a series do not rise");
        if (series.size() > 100'000)
            throw std::invalid_argument("the answers have more than 100 000 series");
        points.measure(sample_of(at, up));
    });
    auto const table = table_of_labels(answers);
    row_selection const selection(table, options.filters);
    selection.require_matches([](std::size_t) { return false; });
    if (std::ranges::count(options.filters, row_filter::action::maintenance, &row_filter::does) !=
        0)
        throw std::invalid_argument(
            "a series has no rows for --maintenance; use --maintenance-file");
    std::erase_if(series, [&](auto const& s) {
        return selection.is_filtered_by_other_than({}, table.rows[s.first]);
    });
    if (series.empty())
        throw std::invalid_argument("the filters leave no series");
    // All series have the query's step, and the longest shows it best.
    auto const longest =
        std::ranges::max_element(series, {}, [](auto const& s) { return s.second.samples(); });
    longest->second.repeats = true; // Points are never a list of changes.
    auto const step = options.interval ? options.interval : longest->second.pace();
    for (auto& [number, points] : series)
        points.start(step, sample_side::before, options);
    bool has_means = false;
    read_answers(in, [&](std::size_t number, time_point at, double up) {
        auto const points = series.find(number);
        if (points == series.end())
            return;
        if (up < 0 || up > 1 + 1e-9) // A mean of ones may be rounded to a little above 1.
            throw std::invalid_argument(
                "a series has the value " + std::to_string(up) +
                "; allowed are 0 for down to 1 for up. Compare in the query, as in "
                "sum(up) >= bool 2, or divide a percentage by 100");
        has_means = has_means || (up > 0 && up < 1);
        points->second.add(sample_of(at, up));
    });
    auto list = combined(services_of(series, table), options.services);
    list.zoned = true;
    list.warnings = answers.warnings;
    list.is_partial = !answers.warnings.empty();
    // Functions drop the metric's name, and the mean of a step with an outage is rarely just 0.
    if (list.interval > std::chrono::minutes(1) && !has_means &&
        (answers.labels.front().contains("__name__") || !list.incidents.empty()))
        list.warnings.emplace_back(
            "each point seems to be one scrape, so outages shorter than the step may be missing or "
            "count as a whole step; with a step of 15m, query avg_over_time((QUERY)[15m:1m])");
    return list;
}

} // namespace tool

#endif
