// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INCIDENTS_HPP
#define PERDURE_TOOLS_AVAILABILITY_INCIDENTS_HPP

#include "table_text.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tool {

/// A time of being down.
struct incident {
    std::size_t line = 0;
    time_point begin;
    std::optional<time_point> end; ///< nothing while it lasts
};

struct incident_list {
    std::vector<incident> incidents; ///< in the order of the file
    bool zoned = false; ///< times are UTC; else they are of the clock on somebody's wall
};

namespace detail {

/// The columns of an incident list by their titles, as incident trackers and people name them.
class incident_columns {
public:
    static constexpr std::size_t none = static_cast<std::size_t>(-1);

    explicit incident_columns(table_row const& titles)
    {
        for (auto const& cell : titles.cells) {
            add(lower(cell));
        }
        begin = find({"start", "started", "started at", "start time", "begin", "began", "beginning",
                      "begin time", "from", "down since", "beginn", "von", "d\u00e9but", "inicio",
                      "opened", "opened at", "created", "created at"});
        end = find({"end", "ended", "ended at", "end time", "until", "to", "up again", "resolved",
                    "resolved at", "restored", "ende", "bis", "fin", "closed", "closed at"});
        duration = find({"duration", "downtime", "down", "time down", "length", "minutes", "dauer",
                         "ausfallzeit", "dur\u00e9e", "duraci\u00f3n"},
                        lengths_);
        begin_date =
            find({"start date", "begin date", "start day", "date", "day", "datum", "tag", "fecha"});
        end_date = find({"end date", "end day"});
        if (begin == none) { // one column with all of it
            std::swap(begin, begin_date);
        }
        if (end == none) {
            std::swap(end, end_date);
        }
    }
    [[nodiscard]] bool complete() const
    {
        return begin != none && (end != none || duration != none);
    }
    /// In seconds; 0 if its title names none.
    [[nodiscard]] double unit_of_duration() const { return units_[duration]; }

    [[nodiscard]] std::size_t size() const { return titles_.size(); }

    /// When an incident ended, if a column that is none of these says it, or how long it took; nothing if that cannot be.
    [[nodiscard]] std::optional<time_point> end_in(std::size_t column, table_row const& row,
                                                   time_point start, date_order order) const
    {
        auto const cell = row.cell(column);
        if (column == begin || column == end || column == duration || column == begin_date ||
            column == end_date || cell.empty()) {
            return {};
        }
        if (auto const t = read_time(cell, order); t && end == none) {
            return t->at;
        }
        if (duration != none) {
            return {};
        }
        // Bare numbers are lengths if the title speaks of a time or of being down.
        double unit = units_[column];
        for (auto const* word :
             {" duration ", " downtime ", " down ", " outage ", " length ", " dauer "}) {
            if (unit == 0 && (" " + titles_[column] + " ").find(word) != std::string::npos) {
                unit = 60;
            }
        }
        try {
            return start + read_length(cell, unit, row.line);
        } catch (text_error const&) {
            return {};
        }
    }

    std::size_t begin = none;
    std::size_t end = none;
    std::size_t duration = none;
    std::size_t begin_date = none; ///< where the day stands apart from the time
    std::size_t end_date = none;

private:
    /// Takes the unit out of a title: "duration (min)", "duration_min", "duration in minutes", "minutes of downtime".
    void add(std::string title)
    {
        std::ranges::replace_if(
            title, [](char c) { return c == '_' || c == ','; }, ' ');
        auto const bracket = std::min(title.find_first_of("(["), title.size());
        auto name = trimmed(std::string_view(title).substr(0, bracket));
        auto inside = std::string_view(title).substr(bracket);
        inside = trimmed(inside.substr(0, inside.find_first_of(")]")));
        auto const drop_first = [](std::string_view& text, std::string_view word) {
            if (text.starts_with(word)) {
                text.remove_prefix(word.size());
            }
        };
        drop_first(inside, "(");
        drop_first(inside, "[");
        drop_first(inside, "in ");
        for (auto const* word : {"total ", "incident ", "outage "}) {
            drop_first(name, word);
        }
        titles_.emplace_back(name);
        double unit = seconds_of_unit(inside.substr(0, inside.find('.')));
        if (unit == 0) {
            auto const last = name.substr(name.rfind(' ') + 1); // all of it if it is one word
            auto const first = name.substr(0, name.find(' '));
            if (unit = seconds_of_unit(last); unit != 0 && last != name) {
                name = trimmed(name.substr(0, name.size() - last.size()));
            } else if (unit == 0 && first.size() > 2 && seconds_of_unit(first) != 0) {
                unit = seconds_of_unit(first);
                name = trimmed(name.substr(first.size()));
                drop_first(name, "of ");
            }
            if (name.ends_with(" in")) {
                name = trimmed(name.substr(0, name.size() - 3));
            }
        }
        units_.push_back(unit);
        lengths_.emplace_back(name);
    }

    /// The column with the first of these titles that there is.
    [[nodiscard]] std::size_t find(std::initializer_list<std::string_view> names) const
    {
        return find(names, titles_);
    }
    [[nodiscard]] static std::size_t find(std::initializer_list<std::string_view> names,
                                          std::vector<std::string> const& titles)
    {
        for (auto const name : names) {
            if (auto const place = std::ranges::find(titles, name); place != titles.end()) {
                return static_cast<std::size_t>(place - titles.begin());
            }
        }
        return none;
    }
    std::vector<std::string> titles_;
    std::vector<std::string> lengths_; ///< The titles without a unit.
    std::vector<double> units_;
};

/// A time of the list before it is known whether day or month comes first.
struct time_cell {
    std::size_t line;
    std::string text;
};

/// The order that the whole list agrees on.
inline date_order order_of(std::vector<time_cell> const& cells)
{
    time_cell const* day_first = nullptr;
    time_cell const* month_first = nullptr;
    time_cell const* ambiguous = nullptr;
    for (auto const& c : cells) {
        if (auto const t = read_time(c.text, date_order::unknown)) {
            day_first = t->only_day_first ? &c : day_first;
            month_first = t->only_month_first ? &c : month_first;
            ambiguous = t->ambiguous && ambiguous == nullptr ? &c : ambiguous;
        }
    }
    if (day_first != nullptr && month_first != nullptr) {
        throw text_error(month_first->line, "'" + month_first->text +
                                                "' has the month first, but '" + day_first->text +
                                                "' in line " + std::to_string(day_first->line) +
                                                " has the day first");
    }
    if (ambiguous != nullptr && day_first == nullptr && month_first == nullptr) {
        throw text_error(ambiguous->line, "'" + ambiguous->text +
                                              "' may have the day or the month first; say --dates "
                                              "dmy or --dates mdy");
    }
    return day_first != nullptr ? date_order::day_first : date_order::month_first;
}

/// An incident without an end lasts, unless a column that was passed over may say when it ended: one that no other incident contradicts.
inline void refuse_hidden_ends(std::vector<incident> const& incidents,
                               std::vector<table_row> const& rows, incident_columns const& columns,
                               date_order order)
{
    for (std::size_t c = 0; c < columns.size(); ++c) {
        std::size_t hidden = rows.size();
        bool contradicted = false;
        for (std::size_t i = 0; i < rows.size() && !contradicted; ++i) {
            if (auto const said = columns.end_in(c, rows[i], incidents[i].begin, order)) {
                auto const& known = incidents[i].end;
                contradicted =
                    *said < incidents[i].begin ||
                    (known && std::chrono::abs(*said - *known) > std::chrono::minutes(1));
                hidden = known ? hidden : std::min(hidden, i);
            }
        }
        if (!contradicted && hidden != rows.size()) {
            throw text_error(rows[hidden].line,
                             "the incident has no end, but '" +
                                 std::string(rows[hidden].cell(c).substr(0, 40)) +
                                 "' may say when it ended or how long it took; call that column "
                                 "'end' or 'duration (min)', or leave it out");
        }
    }
}

} // namespace detail

/** Reads incidents from separated values, as spreadsheets and incident trackers export them.
 *
 *  Separators are commas, semicolons, tabs or strokes. Rows above the one with the titles are
 *  passed over, and so are columns that say nothing about time.
 *  @param text     as decode() gives it
 *  @param order    of dates like 03/04/2026; unknown: as the other dates of the list tell
 *  @throws text_error with the line; nothing is left out or guessed
 */
inline incident_list read_incidents(std::string_view text, date_order order = date_order::unknown)
{
    using namespace detail;
    std::vector<table_row> rows;
    std::optional<incident_columns> columns;
    for (char const separator : {',', ';', '\t', '|'}) {
        // A quote may be open forever only under a separator that is none.
        try {
            rows = read_table(text, separator);
        } catch (text_error const&) {
            if (separator == '|') {
                throw;
            }
            continue;
        }
        for (std::size_t i = 0; i < rows.size() && i < 50 && !columns; ++i) {
            if (incident_columns found(rows[i]); found.complete()) {
                columns = std::move(found);
                rows.erase(rows.begin(), rows.begin() + static_cast<std::ptrdiff_t>(i) + 1);
            }
        }
        if (columns) {
            break;
        }
    }
    if (!columns) {
        throw text_error(1, "no row has the titles of an incident list: a column 'start', and one "
                            "'end' or 'duration'");
    }
    auto const both = [](table_row const& row, std::size_t date, std::size_t time) {
        std::string cell(row.cell(time));
        return row.cell(date).empty() || cell.empty() || read_time(cell, date_order::unknown)
                   ? cell
                   : std::string(row.cell(date)) + " " + cell;
    };
    std::vector<time_cell> begins, ends, all;
    for (auto const& row : rows) {
        begins.push_back({row.line, both(row, columns->begin_date, columns->begin)});
        ends.push_back({row.line, both(row, columns->end_date, columns->end)});
        all.push_back(begins.back());
        all.push_back(ends.back());
    }
    if (order == date_order::unknown) {
        order = order_of(all);
    }
    incident_list list;
    std::optional<bool> zoned;
    auto const read = [&](time_cell const& cell, std::optional<time_point> start = {}) {
        auto t = read_time(cell.text, order);
        if (!t && start) { // An end without a day: 23:50 to 00:08 is over midnight.
            t = read_clock_after(cell.text, *start);
        }
        if (!t) {
            throw text_error(cell.line, cell.text.empty()
                                            ? "the incident has no start"
                                            : "'" + cell.text.substr(0, 40) +
                                                  "' is no date with a time of day; write "
                                                  "2026-11-03 14:05");
        }
        if (zoned.value_or(t->zoned) != t->zoned) {
            throw text_error(cell.line, "'" + cell.text + "' " + (t->zoned ? "has" : "lacks") +
                                            " a distance from UTC, unlike the times before it");
        }
        zoned = t->zoned;
        return t->at;
    };
    for (std::size_t i = 0; i < rows.size(); ++i) {
        incident x{rows[i].line, read(begins[i]), {}};
        auto const length = rows[i].cell(columns->duration);
        if (!ends[i].text.empty()) {
            x.end = read(ends[i], x.begin);
        } else if (!length.empty()) {
            x.end = x.begin + read_length(length, columns->unit_of_duration(), x.line);
        }
        if (x.end && *x.end < x.begin) {
            throw text_error(x.line, "the incident ends before it starts");
        }
        list.incidents.push_back(x);
    }
    refuse_hidden_ends(list.incidents, rows, *columns, order);
    list.zoned = zoned.value_or(false);
    return list;
}

} // namespace tool

#endif
