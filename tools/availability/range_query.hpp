// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP
#define PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP

#include "json_scanner.hpp"
#include "samples.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

// Reads the JSON of Prometheus's /api/v1/query_range, or of `promtool query range -o json`.
namespace tool {

namespace detail {

struct time_series {
    std::map<std::string, std::string> labels;
    std::vector<std::pair<time_point, double>> values;
};

class series_reader {
public:
    explicit series_reader(std::string_view text) : in_(text) {}

    /// Several answers may follow each other, because Prometheus limits the points of one.
    std::vector<time_series> read()
    {
        while (!in_.done())
            in_.peek() == '[' ? read_result() : read_answer();
        if (!has_result_)
            throw std::invalid_argument("the JSON has no 'result'; the tool reads the answers of "
                                        "Prometheus's /api/v1/query_range");
        if (all_.empty())
            throw std::invalid_argument(
                "the query found no series; check its labels and its times");
        return std::move(all_);
    }

private:
    [[noreturn]] static void refuse_instant()
    {
        throw std::invalid_argument("the JSON has no 'values' over time; ask Prometheus's "
                                    "/api/v1/query_range, with a start, an end and a step");
    }
    void read_answer()
    {
        in_.object([this](std::string const& key) {
            if (key == "error" && in_.peek() == '"')
                throw std::invalid_argument("Prometheus refused the query: " + in_.scalar());
            if (key == "data" && in_.peek() == '{')
                read_answer();
            else if (key == "result")
                read_result();
            else
                in_.skip();
        });
    }
    void read_result()
    {
        has_result_ = true;
        in_.array([this] {
            if (in_.peek() != '{' && !in_.done())
                refuse_instant();
            auto& series = all_.emplace_back();
            in_.object([&](std::string const& key) {
                if (key == "metric")
                    in_.object(
                        [&](std::string const& label) { series.labels[label] = in_.scalar(); });
                else if (key == "values")
                    in_.array([&] { series.values.push_back(read_point()); });
                else
                    in_.skip();
            });
            if (series.values.empty())
                refuse_instant();
        });
    }
    std::pair<time_point, double> read_point()
    {
        std::vector<double> numbers;
        in_.array([&] {
            auto const text = in_.scalar();
            auto const* const first = text.data() + (text.starts_with('+') ? 1 : 0); // "+Inf"
            auto const* const last = text.data() + text.size();
            auto const [end, error] = std::from_chars(first, last, numbers.emplace_back());
            if (error != std::errc{} || end != last)
                in_.refuse(in_quotes(text) + " is no number");
        });
        if (numbers.size() != 2 || !(numbers[0] >= 0 && numbers[0] < 1e11))
            in_.refuse("a point must have a Unix time in seconds, and a value");
        return {time_point(std::chrono::milliseconds(std::llround(1000 * numbers[0]))), numbers[1]};
    }

    json_scanner in_;
    std::vector<time_series> all_;
    bool has_result_ = false;
};

/// Each series is a row, and its labels are columns, so that filters work as on a table.
inline incident_table table_of_labels(std::vector<time_series> const& all)
{
    constexpr std::size_t labels_max = 200;
    table_row titles;
    for (auto const& series : all) {
        for (auto const& label : series.labels) {
            if (std::ranges::find(titles.cells, label.first) == titles.cells.end())
                titles.cells.push_back(label.first);
            if (titles.cells.size() > labels_max)
                throw std::invalid_argument("the series have more than 200 different labels");
        }
    }
    incident_table table{{titles, {}}, {}, {}};
    for (auto const& series : all) {
        auto& row = table.rows.emplace_back();
        for (auto const& title : titles.cells)
            row.cells.push_back(series.labels.contains(title) ? series.labels.at(title) : "");
    }
    return table;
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
 *  @param interval     the query's step; nothing: the usual distance between points
 *  @throws std::invalid_argument if the text is something else, or the selected series disagree
 */
inline incident_list read_range_query(std::string_view text,
                                      std::vector<row_filter> const& filters = {},
                                      std::optional<std::chrono::milliseconds> interval = {})
{
    using namespace detail;
    auto const all = series_reader(text).read();
    auto const table = table_of_labels(all);
    row_selection const selection(table, filters);
    if (std::ranges::count(filters, row_filter::action::maintenance, &row_filter::does) != 0)
        throw std::invalid_argument(
            "a series has no rows for --maintenance; use --maintenance-file");
    std::vector<sample> samples;
    for (std::size_t i = 0; i != all.size(); ++i) {
        if (selection.is_filtered_by_other_than(incident_columns::none, table.rows[i]))
            continue;
        for (auto const& [at, up] : all[i].values) {
            // A mean of ones may be rounded to a little above 1.
            if (up < 0 || up > 1 + 1e-9)
                throw std::invalid_argument(
                    "a series has the value " + std::to_string(up) +
                    "; allowed are 0 for down to 1 for up. Compare in the query, as in "
                    "sum(up) >= bool 2, or divide a percentage by 100");
            samples.push_back({at,
                               std::isnan(up) ? std::nullopt : std::optional(std::max(1 - up, 0.)),
                               &table.rows[i]});
        }
    }
    if (samples.empty())
        throw std::invalid_argument("the filters leave no series");
    order_samples(samples, table, incident_columns::none);
    auto list = list_of(samples, sample_side::before, interval);
    list.zoned = true;
    // Functions drop the metric's name, and the mean of a step with an outage is rarely just 0.
    bool const has_means =
        std::ranges::any_of(samples, [](sample const& s) { return s.down > 0. && s.down < 1.; });
    if (list.interval > std::chrono::minutes(1) && !has_means &&
        (all.front().labels.contains("__name__") || !list.incidents.empty()))
        list.warnings.emplace_back(
            "each point seems to be one scrape, so outages shorter than the step may be missing or "
            "count as a whole step; with a step of 15m, query avg_over_time((QUERY)[15m:1m])");
    return list;
}

} // namespace tool

#endif
