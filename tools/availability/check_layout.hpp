// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_LAYOUT_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_LAYOUT_HPP

#include "incident_table.hpp"
#include "input_text.hpp"
#include "row_selection.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Finds the titles and the times of a table of checks in its first rows.
namespace tool::detail {

struct check_layout {
    incident_table table;   ///< with its first rows; `columns.begin` has the time
    std::size_t result;     ///< the column that has the title of results, if there is one
    std::size_t first_line; ///< No check is before it.

    /// Exports that were joined repeat their titles.
    [[nodiscard]] bool is_check(table_row const& row) const
    {
        auto const& columns = table.columns;
        return row.line >= first_line && !row.cells.empty() &&
               row.cell(columns.begin) != columns.titles[columns.begin].written;
    }

    /// Calls `visit` with each check of the file, until it returns false.
    void stream(input const& in, auto const& visit) const
    {
        text_reader reader(in);
        row_splitter splitter{table.separator};
        std::string text;
        table_row row;
        for (bool has_more = true; has_more;) {
            has_more = reader.append_to(text);
            std::string_view rest = text;
            while (splitter.take(rest, row, !has_more) && !splitter.open_quote)
                if (is_check(row) && !visit(row))
                    return;
            refuse_open_quote(splitter);
            text.erase(0, text.size() - rest.size());
        }
    }
};

inline word_list const result_titles = {"result",      "status", "state",
                                        "status code", "event",  "value"};

/// Grafana exports up{job="shop"}.
inline std::string metric_of(column_title const& t)
{
    return t.name.substr(0, t.name.find('{'));
}

/// @param by_content  the time's title may be unknown
inline std::optional<check_layout> layout_under(table_row const& title_row,
                                                std::span<table_row const> rows,
                                                column_names const& names, bool by_content)
{
    constexpr auto none = incident_columns::none;
    incident_columns columns(title_row, {});
    auto const& titles = columns.titles;
    auto const first = [&](auto const& holds) {
        for (std::size_t c = 0; c != titles.size(); ++c)
            if (holds(c))
                return c;
        return none;
    };
    auto const titled = [&](std::string const& named, word_list known, bool by_number = true) {
        auto found = first([&](auto c) { return lower(titles[c].written) == lower(named); });
        if (found == none && by_number)
            found = first([&](auto c) { return std::to_string(c + 1) == named; });
        if (!named.empty())
            return found;
        for (auto const word : known)
            if (found = first([&](auto c) { return titles[c].name == word; }); found != none)
                break;
        return found;
    };
    auto time =
        titled(names.start,
               {"timestamp", "timestamp utc", "date time", "date/time", "datetime", "checked at",
                "check time", "time utc", "time", "zeit", "uhrzeit", "date", "datum"},
               by_content);
    auto day = titled(names.start_day, {"date", "day", "datum"});
    auto const is_time = [&](std::size_t c) {
        return read_time(rows.front().cell(c), date_order::unknown).has_value();
    };
    if (columns.complete() && names.start.empty()) {
        time = columns.begin;
        day = columns.begin_day;
    } else if (time == none && by_content && names.start.empty()) {
        time = first(is_time);
        // A second time may be the end of an incident.
        if (first([&](auto c) { return c != time && is_time(c); }) != none)
            return {};
    }
    day = day == time ? none : day;

    auto result = first([&](auto c) {
        return is_one_of(metric_of(titles[c]),
                         {"up", "is up", "success", "probe success", "ok", "available", "online"});
    });
    if (result == none || !names.result.empty())
        result = titled(names.result, result_titles);
    if (time == none || result == time || (result == none && !names.result.empty()))
        return {};
    if (result == none && title_row.line == 0 && titles.size() == 2)
        result = 1 - time;
    if (result == none && (rows.empty() || titles.size() < 2 ||
                           !incident_table::time_at(rows.front(), day, time, date_order::unknown)))
        return {};
    columns.begin = time;
    columns.begin_day = day;
    columns.end = columns.end_day = columns.duration = none;
    return check_layout{{std::move(columns), {}, {rows.begin(), rows.end()}},
                        result,
                        title_row.line != 0 ? title_row.line + 1 : rows.front().line};
}

/// Without a row of titles, the columns' numbers serve as titles.
inline std::optional<check_layout> layout_by_content(std::vector<table_row> const& rows,
                                                     column_names const& names)
{
    auto const first = std::ranges::find_if(rows, [](table_row const& row) {
        return std::ranges::any_of(
            row.cells, [](auto cell) { return read_time(cell, date_order::unknown).has_value(); });
    });
    if (first == rows.end())
        return {};
    if (first != rows.begin() && first[-1].cells.size() > 1)
        return layout_under(first[-1], {first, rows.end()}, names, true);
    std::vector<std::string> numbers;
    for (auto row = first; row != rows.end(); ++row)
        while (numbers.size() < row->cells.size())
            numbers.push_back(std::to_string(numbers.size() + 1));
    return layout_under({0, {numbers.begin(), numbers.end()}}, {first, rows.end()}, names, true);
}

/// @param head  the first bytes of the text; it must outlive the result
inline std::optional<check_layout> find_layout(std::string_view head, column_names const& names)
{
    for (bool const by_content : {false, true}) {
        for (char const separator : separators) {
            auto rows = first_rows(head, separator, 4 * title_rows_max);
            if (std::ranges::any_of(rows, [](auto& row) { return row.cells.size() > titles_max; }))
                continue;
            auto found = by_content ? layout_by_content(rows, names) : std::nullopt;
            auto const tried = by_content ? 0 : std::min(rows.size(), title_rows_max);
            for (std::size_t i = 0; i != tried && !found; ++i)
                found = layout_under(rows[i], std::span(rows).subspan(i + 1), names, false);
            if (found) {
                found->table.separator = separator;
                return found;
            }
        }
    }
    return {};
}

} // namespace tool::detail

#endif
