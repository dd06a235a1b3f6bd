// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_TABLE_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_TABLE_HPP

#include "samples.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Reads a table in which each row is one check, with a time and a result.
namespace tool {

namespace detail {

/// Under these titles, 1 and true mean up. Under "status" or "result", monitors disagree.
inline bool has_flags_for_up(column_title const& t)
{
    return is_one_of(t.name.substr(0, t.name.find('{')), // Grafana exports up{job="shop"}.
                     {"up", "is up", "success", "probe success", "ok", "available", "online"});
}

/// The places of the time and the result among a row of titles.
struct check_columns {
    static constexpr std::size_t none = incident_columns::none;

    check_columns(table_row const& row, column_names const& names)
    {
        std::vector<column_title> const titles(row.cells.begin(), row.cells.end());
        auto const find = [&](std::string const& named, word_list known) {
            for (auto const word : known)
                for (std::size_t c = 0; c != titles.size(); ++c)
                    if (named.empty() ? titles[c].name == word
                                      : lower(titles[c].written) == lower(named))
                        return c;
            return none;
        };
        time = find(names.start, {"timestamp", "date time", "date/time", "datetime", "checked at",
                                  "check time", "time utc", "time", "zeit", "date", "datum"});
        day = find(names.start_day, {"date", "day", "datum"});
        day = day == time ? none : day;
        auto const flags = std::ranges::find_if(titles, has_flags_for_up);
        result = names.result.empty() && flags != titles.end()
                     ? static_cast<std::size_t>(flags - titles.begin())
                     : find(names.result,
                            {"result", "status", "state", "status code", "event", "value"});
    }
    [[nodiscard]] bool complete() const { return time != none && result != none && time != result; }

    std::size_t time = none;
    std::size_t day = none; ///< where the day stands apart from the time
    std::size_t result = none;
};

/// The separator with which one of the first rows has the titles of `Columns`.
template <class Columns>
std::optional<char> separator_for(std::string_view text, column_names const& names)
{
    for (char const separator : separators) {
        std::optional<std::size_t> ignored;
        auto rows = read_table(text.substr(0, std::size_t{1} << 18), separator, ignored);
        rows.resize(std::min(rows.size(), title_rows_max));
        for (auto const& row : rows)
            if (Columns(row, names).complete())
                return separator;
    }
    return {};
}

/// Returns the share of the check's time that is down, or nothing if nobody watched.
inline std::optional<double> result_of(table_row const& row, std::size_t c,
                                       column_title const& title, row_selection const& selection)
{
    using action = row_filter::action;
    auto const cell = row.cell(c);
    if (selection.matches(action::except, row, c))
        return 0;
    if (selection.matches(action::only, row, c))
        return 1;
    if (cell.empty() || says_unwatched(cell))
        return {};
    if (selection.has_filter(action::only, c) || says_up(cell))
        return 0;
    if (selection.has_filter(action::except, c) || says_down(cell))
        return 1;
    auto const flag = cell.substr(0, cell.size() - (cell.ends_with(".0") ? 2 : 0));
    if ((is_set(flag) || is_clear(flag)) && has_flags_for_up(title))
        return is_set(flag) ? 0 : 1;
    throw text_error(row.line, in_quotes(cell) + " in the column " + in_quotes(title.written) +
                                   " may or may not be downtime; name the values that are with "
                                   "--only '" +
                                   title.written + "=VALUE', or those that are not with --except");
}

inline std::pair<incident_table, check_columns> find_checks(std::string_view text,
                                                            column_names const& names)
{
    auto const separator = separator_for<check_columns>(text, names);
    if (!separator)
        throw text_error(1, "no row has the titles of a table of checks: a column " +
                                in_quotes(names.start.empty() ? "time" : names.start) +
                                ", and one " +
                                in_quotes(names.result.empty() ? "result" : names.result));
    std::optional<std::size_t> open_quote;
    auto rows = read_table(text, *separator, open_quote);
    auto const titles = std::ranges::find_if(
        rows, [&](table_row const& row) { return check_columns(row, names).complete(); });
    if (open_quote || titles == rows.end())
        refuse_open_quote(open_quote.value_or(1));
    check_columns const found(*titles, names);
    incident_columns columns(*titles, {});
    columns.begin = found.time;
    columns.begin_day = found.day;
    columns.end = columns.end_day = columns.duration = incident_columns::none;
    auto const title_cells = std::move(titles->cells);
    rows.erase(rows.begin(), titles + 1);
    // Exports that were joined repeat their titles.
    std::erase_if(rows, [&](table_row const& row) { return row.cells == title_cells; });
    return {{std::move(columns), {}, std::move(rows), *separator}, found};
}

} // namespace detail

inline bool has_incident_titles(std::string_view text, column_names const& names)
{
    return detail::separator_for<detail::incident_columns>(text, names).has_value();
}

/// Whether read_checks() is the reader for this text.
inline bool has_checks(std::string_view text, column_names const& names)
{
    return !names.result.empty() || (!names.has_end() && !has_incident_titles(text, names) &&
                                     detail::separator_for<detail::check_columns>(text, names));
}

/** Reads checks. Filters on the result say which values are downtime, and the others select rows.
 *  @param interval     how long a check counts; nothing: the usual distance between checks
 *  @throws std::invalid_argument if a row, a filter or the interval is unclear
 */
inline incident_list read_checks(std::string_view text, date_order order = date_order::unknown,
                                 column_names const& names = {},
                                 std::vector<row_filter> const& filters = {},
                                 std::optional<std::chrono::milliseconds> interval = {})
{
    using namespace detail;
    auto const [table, columns] = find_checks(text, names);
    auto const& titles = table.columns.titles;
    row_selection const selection(table, filters);
    order = order == date_order::unknown ? order_of(table) : order;

    std::vector<sample> samples;
    status_tally tally{titles[columns.result].written};
    std::optional<bool> zoned;
    bool const is_in_utc = table.columns.is_in_utc();
    for (auto const& row : table.rows) {
        if (selection.is_filtered_by_other_than(columns.result, row))
            continue;
        auto const written = table.begin_of(row);
        auto const t = read_time(written, order);
        if (!t)
            throw text_error(row.line, in_quotes(written) +
                                           " is no date with a time of day; write 2026-11-03 "
                                           "14:05, and remove rows that are no checks");
        bool const has_zone = t->zoned || is_in_utc;
        if (zoned.value_or(has_zone) != has_zone)
            throw text_error(row.line, in_quotes(written) + (has_zone ? " has" : " lacks") +
                                           " a distance from UTC, unlike the times before it");
        zoned = has_zone;
        if (!row.cell(titles.size()).empty() && columns.result + 1 == titles.size())
            throw text_error(row.line, "the row has more cells than there are titles; put quotes "
                                       "around cells that contain the separator");
        bool const planned = selection.matches(row_filter::action::maintenance, row);
        auto const down = planned
                              ? std::optional(0.)
                              : result_of(row, columns.result, titles[columns.result], selection);
        ++(down > 0. ? tally.counted : tally.not_counted)[std::string(row.cell(columns.result))];
        samples.push_back({t->at, down, &row, planned});
    }
    if (std::ranges::none_of(samples, [](sample const& s) { return s.down.has_value(); }))
        throw std::invalid_argument(
            "no check has a result in the column " + in_quotes(tally.title) +
            (filters.empty() ? "" : ", among those that the filters leave"));
    order_samples(samples, table, columns.result);
    auto list = list_of(samples, sample_side::after, interval);
    list.zoned = zoned.value_or(false);
    list.statuses.push_back(std::move(tally));
    for (std::size_t c = 0; c != titles.size(); ++c) {
        auto const& title = titles[c].written;
        if (c == columns.day || c == columns.time || c == columns.result)
            list.columns.emplace_back(c == columns.day    ? "start-day"
                                      : c == columns.time ? "time"
                                                          : "result",
                                      title);
        else if (!selection.uses(c))
            list.unused.push_back("the column " + in_quotes(title));
    }
    return list;
}

} // namespace tool

#endif
