// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_BAD_ROWS_HPP
#define PERDURE_TOOLS_AVAILABILITY_BAD_ROWS_HPP

#include "incident_table.hpp"
#include "text_error.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace tool::detail {

/// Decides whether a bad row is an error or only a note. It is a note if no reading of its cells
/// reaches the period. An early start alone proves nothing, because the incident may have lasted.
class bad_rows {
public:
    /// @param period  nothing makes every bad row an error
    bad_rows(incident_table const& table, date_order order, std::optional<time_span> const& period)
        : table_(table), order_(order), period_(period)
    {
    }

    /// Throws `error`, unless the row lies outside the period.
    /// @param suspect  another column that may have the row's end
    void refuse(table_row const& row, text_error const& error,
                std::size_t suspect = incident_columns::none)
    {
        skip_or_throw(row, error, reach_of(row, suspect));
    }
    /// The same for a row whose cells may have shifted, so that its end is unknown.
    void refuse_shifted(table_row const& row, text_error const& error)
    {
        skip_or_throw(row, error, {reach_of(row, incident_columns::none).first, time_point::max()});
    }

    /// The errors of the rows outside the period, by their lines.
    [[nodiscard]] std::map<std::size_t, std::string> const& skipped() const { return skipped_; }

private:
    static constexpr std::chrono::hours widest_zone{14}, day{24}, longest_month{31 * 24};

    void skip_or_throw(table_row const& row, text_error const& error, time_span const& reach)
    {
        if (!period_ || (reach.first < period_->second && reach.second > period_->first))
            throw error;
        skipped_.emplace(row.line, error.what());
    }

    /// The moments that a cell may mean: its time, or else its day, in any zone.
    [[nodiscard]] std::optional<time_span> moments_of(std::string_view cell) const
    {
        if (auto const t = read_time(cell, order_))
            return time_span(t->at - widest_zone, t->at + widest_zone);
        time_scanner in(cell);
        auto const date = scan_day(in, order_);
        if (!date || (order_ == date_order::unknown && (date->ambiguous || date->short_year)))
            return {};
        return time_span(date->at - widest_zone, date->at + day + widest_zone);
    }

    /// From the row's earliest possible start to its latest possible end.
    [[nodiscard]] time_span reach_of(table_row const& row, std::size_t suspect) const
    {
        auto const& columns = table_.columns;
        auto const start = moments_of(table_.begin_of(row));
        if (!start)
            return {time_point::min(), time_point::max()};
        auto reach = *start;
        bool has_end = false, has_unclear_cell = false;
        for (std::size_t c = 0; c != columns.titles.size(); ++c) {
            auto const cell = row.cell(c);
            bool const is_end = c == columns.end || c == columns.end_day || c == columns.duration;
            bool const may_be_end = c == suspect || columns.is_end(c) || columns.is_length(c);
            if (c == columns.begin || cell.empty() || !(columns.is_used(c) || may_be_end))
                continue;
            if (auto const said = moments_in(cell, c, *start)) {
                // An end before the start may be a time after midnight, with the wrong day.
                auto const last = said->first < start->first && c == columns.end
                                      ? std::max(said->second, start->second + day)
                                      : said->second;
                reach = {std::min(reach.first, said->first), std::max(reach.second, last)};
                has_end = has_end || is_end || columns.is_end(c);
            } else if (c == columns.end || c == columns.end_day) {
                has_unclear_cell = true;
            }
        }
        return {reach.first, has_end && !has_unclear_cell ? reach.second : time_point::max()};
    }

    /// As moments_of(), but the cell may also be a length or a time of day after `start`.
    [[nodiscard]] std::optional<time_span> moments_in(std::string_view cell, std::size_t c,
                                                      time_span const& start) const
    {
        auto const& columns = table_.columns;
        if (c != columns.duration && !columns.is_length(c)) {
            if (auto const moments = moments_of(cell))
                return moments;
            if (read_clock_after(cell, start.first))
                return time_span(start.first, start.second + day);
        }
        double const unit = c == columns.duration ? columns.unit : columns.titles[c].unit;
        auto const length = try_length(cell, unit);
        if (!length || columns.titles[c].begins_with_days())
            return {};
        auto latest = start.second + *length;
        if (may_have_months(cell, unit)) {
            auto const as_minutes = try_length(cell.substr(0, cell.find_first_of("mM") + 1), unit);
            latest += as_minutes.value_or(*length) * (longest_month / std::chrono::minutes(1));
        }
        return time_span(start.first, latest);
    }

    incident_table const& table_;
    date_order order_;
    std::optional<time_span> period_;
    std::map<std::size_t, std::string> skipped_;
};

/// A comma in a number splits its cell: 1,500 would be 1 minute with the remark "500".
inline void refuse_split_numbers(incident_table const& table, bad_rows& bad)
{
    auto const& columns = table.columns;
    if (table.separator != ',' || columns.duration == incident_columns::none) {
        return;
    }
    auto const next = columns.duration + 1;
    bool const has_words = next >= columns.titles.size() ||
                           columns.titles[next].has_word(
                               {"what", "remark", "remarks", "note", "notes", "comment", "comments",
                                "description", "summary", "title", "cause", "reason"}) ||
                           std::ranges::any_of(table.rows, [next](table_row const& row) {
                               return !row.cell(next).empty() && is_letter(row.cell(next).front());
                           });
    for (auto const& row : table.rows) {
        time_scanner after(row.cell(next));
        auto const digits = after.digits().size();
        after.skip(" ");
        auto const unit = after.word();
        bool const continues =
            digits != 0 && after.done() && (unit.empty() || seconds_of_unit(unit) != 0);
        bool const has_surplus = !row.cell(columns.titles.size()).empty();
        bool const may_be_split = is_number(row.cell(columns.duration))
                                      ? has_surplus || (has_words && digits == 3)
                                      : has_surplus && !unit.empty(); // 1 hrs, 5 mins
        if (continues && may_be_split) {
            bad.refuse_shifted(
                row, text_error(row.line,
                                "the duration may be '" + std::string(row.cell(columns.duration)) +
                                    "," + std::string(row.cell(next)) +
                                    "', whose comma separates two cells; write it without a "
                                    "comma, or in quotes with its unit"));
        }
    }
}

/// Returns the first row with cells to the right of the last title, if these can only be the rest of a remark.
inline table_row const* check_surplus_cells(incident_table const& table, bad_rows& bad)
{
    auto const count = table.columns.titles.size();
    bool follows_free_text = false; // A separator in such text shifts the duration.
    for (std::size_t c = 0; c != count && table.columns.duration != incident_columns::none; ++c) {
        follows_free_text =
            follows_free_text ||
            (c > table.columns.begin && c < table.columns.duration && !table.columns.is_used(c));
    }
    table_row const* first = nullptr;
    for (auto const& row : table.rows) {
        for (auto c = count; c < row.cells.size(); ++c) {
            auto const& cell = row.cells[c];
            if (cell.empty()) {
                continue;
            }
            // A number here may have been pushed out of its column.
            bool const may_be_time =
                read_time(cell, date_order::unknown) ||
                (is_digit(cell.front()) && (table.columns.is_used(count - 1) || follows_free_text));
            if (may_be_time) {
                bad.refuse_shifted(
                    row,
                    text_error(
                        row.line,
                        "the row has more cells than there are titles, and " + in_quotes(cell) +
                            " has none; put quotes around cells that contain the separator"));
                break;
            }
            first = first != nullptr ? first : &row;
        }
    }
    return first;
}

} // namespace tool::detail

#endif
