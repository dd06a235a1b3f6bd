// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INCIDENT_TABLE_HPP
#define PERDURE_TOOLS_AVAILABILITY_INCIDENT_TABLE_HPP

#include "incident_columns.hpp"
#include "table_text.hpp"
#include "text_error.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Finds the table in an incident list.
namespace tool::detail {

inline bool is_number(std::string_view cell)
{
    return !cell.empty() && std::ranges::all_of(cell, is_digit);
}

inline text_error no_time(std::size_t line, std::string_view cell)
{
    auto const days = cell.substr(0, cell.find_first_of(".,"));
    return {line, in_quotes(cell) + " is no date with a time of day; " +
                      (days.size() == 5 && is_number(days)
                           ? "if it is a serial date of Excel, format the column as "
                             "yyyy-mm-dd hh:mm:ss, and save the file again"
                           : "write 2026-11-03 14:05")};
}

struct incident_table {
    incident_columns columns;
    std::vector<table_row> above; ///< the titles
    std::vector<table_row> rows;
    char separator = ',';

    [[nodiscard]] bool has_cell(std::size_t c, auto const& holds) const
    {
        return std::ranges::any_of(rows, [&](table_row const& row) { return holds(row.cell(c)); });
    }
    /// The time in a column, with the day from another one if it lacks its own.
    [[nodiscard]] static std::string time_in(table_row const& row, std::size_t day,
                                             std::size_t time)
    {
        std::string const cell(row.cell(time));
        return row.cell(day).empty() || cell.empty() || read_time(cell, date_order::unknown)
                   ? cell
                   : std::string(row.cell(day)) + " " + cell;
    }
    [[nodiscard]] static std::optional<written_time> time_at(table_row const& row, std::size_t day,
                                                             std::size_t time, date_order order)
    {
        return row.cell(day).empty() ? read_time(row.cell(time), order)
                                     : read_time(time_in(row, day, time), order);
    }
    [[nodiscard]] std::string begin_of(table_row const& row) const
    {
        return time_in(row, columns.begin_day, columns.begin);
    }
    [[nodiscard]] std::string end_of(table_row const& row) const
    {
        return time_in(row, columns.end_day, columns.end);
    }
    [[nodiscard]] bool looks_like_incident(table_row const& row) const
    {
        auto const starts_with_digit = [](std::string_view cell) {
            return !cell.empty() && is_digit(cell.front());
        };
        return read_time(begin_of(row), date_order::unknown) &&
               (read_time(end_of(row), date_order::unknown) ||
                starts_with_digit(row.cell(columns.end)) ||
                starts_with_digit(row.cell(columns.duration)));
    }
};

inline void refuse_open_quote(row_splitter const& splitter)
{
    if (splitter.open_quote)
        throw text_error(*splitter.open_quote, "a quote begins here and never ends");
}

inline constexpr char separators[] = {',', ';', '\t', '|'};
inline constexpr std::size_t title_rows_max = 50; ///< The titles are among the first rows.

inline constexpr std::size_t titles_max = 20'000;

inline std::vector<table_row> first_rows(std::string_view text, char separator, std::size_t most)
{
    row_splitter splitter{separator};
    return read_table(text.substr(0, row_bytes_max), splitter, most);
}

/// Returns the table without its rows, if the text has the titles of a list of incidents.
inline std::optional<incident_table> find_titles(std::string_view text, column_names const& names)
{
    for (char const separator : separators) {
        auto const rows = first_rows(text, separator, title_rows_max);
        for (auto row = rows.begin(); row != rows.end() && row->cells.size() <= titles_max; ++row) {
            if (incident_columns found(*row, names); found.complete()) {
                return incident_table{std::move(found), {rows.begin(), row}, {}, separator};
            }
        }
    }
    return {};
}

[[noreturn]] inline void refuse_titles(std::string_view text, column_names const& names)
{
    text = text.substr(0, row_bytes_max);
    if (text.size() == row_bytes_max && text.find('\n') == std::string_view::npos) {
        refuse_long_row(1);
    }
    std::string message = "no row has the titles of an incident list: a column " +
                          in_quotes(names.start.empty() ? "start" : names.start);
    for (auto const& named : {names.end, names.duration, names.start_day, names.end_day}) {
        message += named.empty() ? "" : ", and one " + in_quotes(named);
    }
    message +=
        names.has_end()
            ? ""
            : ", and one 'end' or 'duration'. Name others with --columns start=TITLE,end=TITLE, or "
              "those of a table of checks with --columns time=TITLE,result=TITLE";
    for (char const separator : separators) {
        row_splitter splitter{separator};
        if (read_table(text, splitter, title_rows_max); splitter.open_quote) {
            throw text_error(1, message + "; or the cause is the quote in line " +
                                    std::to_string(*splitter.open_quote) + ", which never ends");
        }
    }
    throw text_error(1, message);
}

inline incident_table find_table(std::string_view text, column_names const& names)
{
    auto table = find_titles(text, names);
    if (!table) {
        refuse_titles(text, names);
    }
    row_splitter splitter{table->separator};
    table->rows = read_table(text, splitter);
    refuse_open_quote(splitter);
    table->rows.erase(table->rows.begin(), table->rows.begin() + std::ssize(table->above) + 1);
    return std::move(*table);
}

/// Removes the rows with zero bytes. Returns the error for a table in which they leave no gap.
inline std::optional<text_error> take_lost_rows(incident_table& table)
{
    auto const first = std::ranges::find_if(table.rows, &table_row::is_lost);
    if (first == table.rows.end()) {
        return {};
    }
    text_error error(first->line,
                     "the row has zero bytes, as a power cut leaves them, so incidents may "
                     "be lost; add those, and remove the zero bytes");
    std::erase_if(table.rows, [](table_row const& row) { return row.is_lost; });
    return error;
}

/// A quote that is left open, and a stray one further down, would make a remark of the rows between them.
inline void refuse_swallowed_rows(incident_table const& table)
{
    for (auto const& row : table.rows) {
        for (std::string_view const cell : row.cells) {
            auto rest = cell.substr(std::min(cell.find('\n'), cell.size()));
            row_splitter splitter{table.separator};
            for (table_row inside; !rest.empty() && splitter.take(rest, inside);) {
                if (table.looks_like_incident(inside)) {
                    throw text_error(row.line,
                                     "a quote begins here, and the next incident is inside it");
                }
            }
        }
    }
}

} // namespace tool::detail

#endif
