// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_HISTORY_HPP
#define PERDURE_TOOLS_AVAILABILITY_HISTORY_HPP

#include "check_table.hpp"
#include "range_query.hpp"
#include "readings.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The one place that decides what a file is. It returns each reading that fits, and prefers none.
namespace tool {

namespace detail {

/// The values that count as downtime only because nobody has said what they mean.
inline std::set<std::string> unknown_values(status_tally const& status,
                                            std::vector<row_filter> const& filters)
{
    std::set<std::string> values;
    for (auto const& [value, rows] : status.counted)
        values.insert(lower(value));
    bool const has_set = std::ranges::any_of(values, is_set);
    bool const has_clear = std::ranges::any_of(values, is_clear);
    // After --except, the remaining values are the user's choice, unless they are opposites.
    bool const is_chosen = std::ranges::any_of(filters, [&](row_filter const& f) {
        return f.does == row_filter::action::except && lower(f.title) == lower(status.title);
    });
    // A list whose rows all say the same is a list of incidents, unless they may say "up".
    if (status.is_understood ||
        (is_chosen ? !(has_set && has_clear) : values.size() == 1 && !has_set && !has_clear))
        return {};
    std::erase_if(values,
                  [](auto const& v) { return v.empty() || says_down(v) || says_ticket(v); });
    return values;
}

/// The last reading counts all rows, and each of the others lacks one unknown status.
inline std::vector<reading> readings_of_list(input const& in, reading_options const& o,
                                             time_span const& period)
{
    constexpr std::size_t readings_max = 20;
    auto const text = whole_text(in, table_bytes_max, "a list of incidents");
    reading whole{{}, read_incidents(text, o.dates, o.columns, o.filters, period)};
    bool const is_chosen = std::ranges::any_of(o.filters, [&](row_filter const& f) {
        return f.does == row_filter::action::only &&
               std::ranges::any_of(whole.list.statuses,
                                   [&](auto const& s) { return lower(s.title) == lower(f.title); });
    });
    std::vector<reading> all;
    for (auto const& status : whole.list.statuses) {
        for (auto const& value : unknown_values(status, o.filters)) {
            if (is_chosen || all.size() == readings_max)
                break;
            auto filters = o.filters;
            filters.push_back({row_filter::action::except, status.title, value});
            all.push_back({flag("--except", status.title, value),
                           read_incidents(text, o.dates, o.columns, filters, period)});
            whole.flags = flag("--only", status.title, "*");
        }
    }
    all.push_back(std::move(whole));
    return all;
}

inline bool has_short_lengths(incident_list const& list)
{
    auto const short_ones = std::ranges::count_if(list.incidents, [](incident const& x) {
        return x.end && *x.end - x.begin <= std::chrono::minutes(2);
    });
    return 2 * static_cast<std::size_t>(short_ones) > list.incidents.size();
}

inline bool has_steady_pace(incident_list const& list)
{
    timeline starts;
    for (auto const& x : list.incidents)
        if (starts.measure({x.begin, 1.}); starts.samples() == 1000)
            break;
    return starts.is_steady() || starts.fails_steadily();
}

/// The filters may leave only the failed checks, which are too few to show a pace.
inline bool has_steady_pace_unfiltered(input const& in, reading_options const& o,
                                       time_span const& period)
try {
    return !o.filters.empty() && has_steady_pace(read_incidents(whole_text(in, table_bytes_max),
                                                                o.dates, o.columns, {}, period));
} catch (std::invalid_argument const&) {
    return false; // The filters leave out the bad rows of a list.
}

/// Each row may be an incident, or a check whose length is its response time.
inline std::vector<reading> readings_with_lengths(input const& in,
                                                  std::optional<check_layout> const& layout,
                                                  incident_columns const& columns,
                                                  reading_options const& o, time_span const& period)
{
    std::vector<reading> lists(1), all;
    try {
        lists = readings_of_list(in, o, period);
    } catch (std::exception const& e) {
        if (!layout)
            throw;
        lists.back().obstacle = e.what();
    }
    if (lists.back().list.is_log || o.columns.has_end())
        return lists;
    bool const is_short = has_short_lengths(lists.back().list);
    auto const as_checks =
        flag("--columns", "result",
             layout ? layout->table.columns.titles[layout->results.front()].written : "TITLE");
    try {
        if (layout) {
            if (check_reader checks(in, *layout, o); checks.fits(is_short))
                all = checks.readings();
        } else if (is_short && (has_steady_pace(lists.back().list) ||
                                has_steady_pace_unfiltered(in, o, period))) {
            all.push_back(
                {{},
                 {},
                 "the rows have the steady pace of checks; name the column of their results"});
        }
    } catch (std::exception const& e) {
        if (is_short)
            all.push_back({{}, {}, e.what()});
    }
    if (all.empty())
        return lists;
    for (auto& r : all)
        if (r.flags.find(" --columns") == std::string::npos &&
            r.flags.find(" --services") == std::string::npos)
            r.flags += as_checks;
    for (auto& r : lists) {
        for (auto const& [role, title] : columns.roles())
            r.flags += role == "start" ? "" : flag("--columns", role, title);
        all.push_back(std::move(r));
    }
    return all;
}

} // namespace detail

/** Returns at least one reading. Only the last one has the notes and tallies for a report.
 *  @param period   bad rows of a list are skipped outside it
 *  @throws std::invalid_argument if the input has no reading; std::runtime_error as input does
 */
inline std::vector<reading> read_history(input const& in, reading_options const& o,
                                         time_span const& period)
{
    using namespace detail;
    auto const head = head_of(in, row_bytes_max);
    if (trimmed(head).empty())
        throw std::invalid_argument("the input is empty");
    if (is_json(head))
        return read_range_query(in, o);
    bool const wants_checks = !o.columns.result.empty() || o.services != service_choice::unknown;
    auto const list = wants_checks ? std::nullopt : find_titles(head, o.columns);
    auto const checks =
        o.columns.has_end() && !wants_checks ? std::nullopt : find_checks(head, o.columns);
    if (checks && !list)
        return check_reader(in, *checks, o).readings();
    if (wants_checks)
        throw text_error(1, "no row has the titles of a table of checks: a column " +
                                in_quotes(o.columns.start.empty() ? "time" : o.columns.start) +
                                ", and one " +
                                in_quotes(o.columns.result.empty() ? "result" : o.columns.result));
    if (!list)
        refuse_titles(head, o.columns);
    if (o.interval)
        throw std::invalid_argument("--interval is for samples; if each row is one check, say "
                                    "--columns time=TITLE,result=TITLE");
    return readings_with_lengths(in, checks, list->columns, o, period);
}

} // namespace tool

#endif
