// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_LAYOUT_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_LAYOUT_HPP

#include "row_selection.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Finds the columns of a table of checks by its titles and its first rows.
namespace tool::detail {

struct check_layout {
    incident_table table;             ///< with its first rows; `columns.begin` has the time
    std::vector<std::size_t> results; ///< The first is certain, and the others are candidates.
    std::size_t first_line;           ///< No check is before it.
    bool is_wide;         ///< All columns after the time have only shares, so each is a service.
    bool has_ones_for_up; ///< The results' titles are names of services, as Grafana exports them.
    bool is_guessed;      ///< Only their cells suggest that these columns have the results.
};

/// Under these titles, 1 and true mean up. Under "status" or "result", monitors disagree.
inline bool has_flags_for_up(column_title const& t)
{
    auto text = t.written.substr(0, t.written.find('{')); // Grafana exports up{job="shop"}.
    std::ranges::replace_if(
        text, [](char c) { return c == '(' || c == ')' || c == '[' || c == ':'; }, ' ');
    column_title const words(text);
    return words.has_word({"up", "success", "ok", "available", "availability", "online"}) &&
           !words.has_word({"not"});
}

/// Such a result may be downtime. Under such a title, 1 does not mean that a service is up.
inline bool names_failure(std::string_view text)
{
    return says_down(text) || is_one_of(text, {"is down", "error", "errors", "failure", "failures",
                                               "timeout", "timed out"});
}

/// Reads true, false, 0.75, "0,75" or 75 % as a number from 0 to 1.
inline std::optional<double> share_in(std::string_view cell)
{
    if (is_set(cell) || is_clear(cell))
        return is_set(cell) ? 1 : 0;
    bool const is_percentage = cell.ends_with('%');
    std::string text(trimmed(cell.substr(0, cell.size() - (is_percentage ? 1 : 0))));
    std::ranges::replace(text, ',', '.');
    double const share = number_in<double>(text).value_or(-1) / (is_percentage ? 100 : 1);
    // A mean of ones may be rounded to a little above 1.
    return share >= 0 && share <= 1 + 1e-9 ? std::optional(std::min(share, 1.)) : std::nullopt;
}

/// The columns whose cells are mostly shares, if there are several, and many of their cells are 1.
inline std::vector<std::size_t> columns_of_shares(std::vector<column_title> const& titles,
                                                  std::span<table_row const> rows)
{
    std::vector<std::size_t> found;
    long ones = 0;
    for (std::size_t c = 0; c != titles.size(); ++c) {
        long shares = 0, own_ones = 0;
        for (auto const& row : rows) {
            auto const share = share_in(row.cell(c));
            shares += share ? 1 : is_missing(row.cell(c)) ? 0 : -1;
            own_ones += share == 1. ? 2 : share ? -1 : 0; // One of two services may stay down.
        }
        if (shares >= 0 && !names_failure(titles[c].name)) {
            found.push_back(c);
            ones += own_ones;
        }
    }
    return ones > 0 && found.size() > 1 ? found : std::vector<std::size_t>();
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
    auto const any_cell = [&](std::size_t c, auto const& holds) {
        return std::ranges::any_of(rows, [&](table_row const& row) { return holds(row.cell(c)); });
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
        return is_one_of(titles[c].name.substr(0, titles[c].name.find('{')),
                         {"up", "is up", "success", "probe success", "ok", "available", "online"});
    });
    if (result == none)
        result = titled({}, {"result", "status", "state", "status code", "event", "value"});
    bool const has_title = result != none;
    if (!names.result.empty())
        result = titled(names.result, {});
    if (result == none && title_row.line == 0 && titles.size() == 2 && names.result.empty())
        result = 1 - time;
    auto const is_other = [](auto cell) { return !is_missing(cell) && !share_in(cell); };
    auto const has_results = [&](std::size_t c) {
        return c != time && c != day &&
               (any_cell(c, says_up) || any_cell(c, says_down) ||
                (has_flags_for_up(titles[c]) && !any_cell(c, is_other)));
    };
    if (time == none || (result == none && !names.result.empty()))
        return {};
    auto const services = has_title || title_row.line == 0 || first(has_results) != none
                              ? std::vector<std::size_t>()
                              : columns_of_shares(titles, rows);
    if (result == none)
        result = services.empty() ? first(has_results) : services.front();
    auto const may_be_up = [](auto cell) { return !says_down(cell) && !says_ticket(cell); };
    if (result == none || result == time || (by_content && !any_cell(result, may_be_up)))
        return {};
    auto const is_no_service = [&](std::size_t c) {
        long ones = 0; // minus the fractions, which most response times are
        for (auto const& row : rows) {
            auto const share = share_in(row.cell(c));
            ones += share == 1. ? 1 : share > 0. ? -1 : 0;
        }
        return c >= result && !names_failure(titles[c].name) &&
               (any_cell(c, is_other) || ones <= 0);
    };
    bool const is_wide = result == time + 1 && first(is_no_service) == none;
    std::vector results{result};
    for (std::size_t c = 0; c != titles.size() && names.result.empty(); ++c) {
        bool const begins_later = !any_cell(c, [](auto cell) { return !is_missing(cell); });
        if (c != result &&
            (has_results(c) || (is_wide && c > result && !names_failure(titles[c].name)) ||
             std::ranges::count(services, c) != 0 || (begins_later && c != time && c != day)))
            results.push_back(c);
    }
    columns.begin = time;
    columns.begin_day = day;
    columns.end = columns.end_day = columns.duration = none;
    return check_layout{{std::move(columns), {}, {rows.begin(), rows.end()}},
                        std::move(results),
                        title_row.line != 0 ? title_row.line + 1 : rows.front().line,
                        is_wide,
                        std::ranges::count(services, result) != 0,
                        !has_title && names.result.empty()};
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
inline std::optional<check_layout> find_checks(std::string_view head, column_names const& names)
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
