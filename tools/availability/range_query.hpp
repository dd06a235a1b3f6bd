// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP
#define PERDURE_TOOLS_AVAILABILITY_RANGE_QUERY_HPP

#include "json_scanner.hpp"
#include "readings.hpp"
#include "samples.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <functional>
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

/// What the answers say besides their points.
struct range_answers {
    std::vector<std::map<std::string, std::string>> labels; ///< of each series
    std::vector<std::string> warnings;
};

/// Takes the number of a series, and one of its points.
using point_visitor = std::function<void(std::size_t, time_point, double)>;

class series_reader {
public:
    series_reader(std::string_view text, point_visitor visit) : in_(text), visit_(std::move(visit))
    {
    }

    /// Several answers may follow each other, because Prometheus limits the points of one.
    range_answers read()
    {
        while (!in_.done())
            in_.peek() == '[' ? read_result() : read_answer();
        if (!has_result_)
            throw std::invalid_argument("the JSON has no 'result'; the tool reads the answers of "
                                        "Prometheus's /api/v1/query_range");
        if (all_.labels.empty())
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
            else if (key == "warnings" && in_.peek() == '[')
                in_.array([this] { all_.warnings.push_back("the server warns: " + in_.scalar()); });
            else if (key != "isPartial")
                in_.skip();
            else if (in_.scalar() == "true")
                all_.warnings.emplace_back("the server says that its answer is partial");
        });
    }
    void read_result()
    {
        has_result_ = true;
        in_.array([this] {
            if (in_.peek() != '{' && !in_.done())
                refuse_instant();
            auto& labels = all_.labels.emplace_back();
            has_points_ = false;
            in_.object([&](std::string const& key) {
                if (key == "metric")
                    in_.object([&](std::string const& label) { labels[label] = in_.scalar(); });
                else if (key == "values")
                    in_.array([this] { read_point(); });
                else
                    in_.skip();
            });
            if (!has_points_)
                refuse_instant();
        });
    }
    void read_point()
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
        has_points_ = true;
        visit_(all_.labels.size() - 1,
               time_point(std::chrono::milliseconds(std::llround(1000 * numbers[0]))), numbers[1]);
    }

    json_scanner in_;
    point_visitor visit_;
    range_answers all_;
    bool has_result_ = false, has_points_ = false;
};

inline range_answers read_answers(input const& in, point_visitor const& visit)
{
    return series_reader(whole_text(in, table_bytes_max, "JSON"), visit).read();
}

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
inline std::vector<reading> services_of(std::map<std::size_t, timeline>& chosen,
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
    std::map<std::string, std::vector<reading>> pieces;
    for (auto& [number, points] : chosen)
        pieces[flags[number]].push_back({{}, points.finish(), points.obstacle});
    std::vector<reading> services;
    for (auto const& [name, parts] : pieces)
        services.emplace_back(combined(parts, service_choice::all)).flags = name;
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
inline std::vector<reading> read_range_query(input const& in, reading_options const& options = {})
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
        return selection.is_filtered_by_other_than(incident_columns::none, table.rows[s.first]);
    });
    if (series.empty())
        throw std::invalid_argument("the filters leave no series");
    // All series have the query's step, and the longest shows it best.
    auto const longest =
        std::ranges::max_element(series, {}, [](auto const& s) { return s.second.samples(); });
    longest->second.repeats = true; // Points are never a list of changes.
    auto const step = options.interval ? options.interval : longest->second.pace();
    for (auto& [number, points] : series)
        points.start(step, sample_side::before);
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
    auto all = readings_of(services_of(series, table), options.services);
    for (auto& r : all)
        r.list.zoned = true;
    auto& list = all.back().list;
    list.warnings = answers.warnings;
    list.is_partial = !answers.warnings.empty();
    // Functions drop the metric's name, and the mean of a step with an outage is rarely just 0.
    if (list.interval > std::chrono::minutes(1) && !has_means &&
        (answers.labels.front().contains("__name__") || !list.incidents.empty()))
        list.warnings.emplace_back(
            "each point seems to be one scrape, so outages shorter than the step may be missing or "
            "count as a whole step; with a step of 15m, query avg_over_time((QUERY)[15m:1m])");
    return all;
}

} // namespace tool

#endif
