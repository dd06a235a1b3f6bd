// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INCIDENTS_HPP
#define PERDURE_TOOLS_AVAILABILITY_INCIDENTS_HPP

#include "bad_rows.hpp"
#include "incident_columns.hpp"
#include "incident_table.hpp"
#include "monitor_log.hpp"
#include "row_selection.hpp"
#include "table_text.hpp"
#include "text_error.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tool {

/// A time of being down.
struct incident {
    std::size_t line = 0;
    time_point begin{};
    std::optional<time_point> end{}; ///< nothing while it lasts
    bool planned = false;            ///< a maintenance window, in which downtime does not count
    bool unclear = false;            ///< It counts only in the most downtime, not in the least.
};

/// The values of a status column in the whole list, each with its number of rows.
struct status_tally {
    using counts = std::map<std::string, std::size_t, std::less<>>;

    std::string title;
    counts counted{}, not_counted{}, unclear{};
};

struct incident_list {
    std::vector<incident> incidents; ///< in the order of the file
    bool zoned = false; ///< times are UTC; else they are of the clock on somebody's wall
    std::vector<std::string> unused{};  ///< the parts of the file that do not count, for the user
    std::vector<std::string> skipped{}; ///< the errors of bad rows outside the period
    std::vector<std::pair<std::string, std::string>> columns{}; ///< roles and titles
    std::vector<status_tally> statuses{};
    /// The times that the file covers, merged. Nothing for a list of incidents, which covers all.
    std::optional<std::vector<time_span>> watched{};
    std::vector<time_span> gaps{};    ///< between its rows, merged; they may hide downtime
    std::vector<time_span> extents{}; ///< from the first row to the last, of each needed service
    std::vector<std::string> questions{}; ///< the flags that settle its unclear incidents
    std::vector<std::string> warnings{};  ///< readings that the user should check
    std::size_t samples = 0;              ///< if the file has samples
    std::chrono::milliseconds interval{}; ///< between samples
    bool is_log = false;                  ///< Its rows have lengths, and cover the uptime too.
    bool is_partial = false;              ///< Its source says that data may be missing.
};

namespace detail {

/// Names the most frequent of the unclear values, which is the likeliest to mean up. @pre it has one
inline std::string question_about(status_tally const& status)
{
    auto const& value =
        std::ranges::max_element(status.unclear, {}, [](auto const& v) { return v.second; })->first;
    return in_quotes(value) + " in the column " + in_quotes(status.title) +
           " may or may not be downtime: name each value that is with" +
           flag("--only", status.title, "VALUE") + ", or each that is not, as with" +
           escaped(flag("--except", status.title, value));
}

/// The order that all rows agree on; unknown if each date shows its own.
/// @param for_each_row  calls its argument with each row
inline date_order order_of(incident_columns const& columns, auto const& for_each_row)
{
    struct example {
        std::size_t line = 0;
        std::string text{};
    } day_first, month_first, ambiguous, dotted, short_year;
    bool has_long_year = false;
    std::pair<int, int> firsts(99, 0), lasts(99, 0); // the ranges of the numbers in 26/11/03
    auto const see = [&](table_row const& row, std::size_t day, std::size_t time) {
        auto const t = incident_table::time_at(row, day, time, date_order::unknown);
        if (!t) {
            return;
        }
        for (auto const& [holds, first] : {std::pair{t->only_day_first, &day_first},
                                           {t->only_month_first, &month_first},
                                           {t->ambiguous, &ambiguous},
                                           {t->dotted, &dotted},
                                           {t->short_year, &short_year}}) {
            if (holds && first->line == 0) {
                *first = {row.line, incident_table::time_in(row, day, time)};
            }
        }
        if (has_long_year = has_long_year || !t->short_year; !has_long_year) {
            std::chrono::year_month_day const date(std::chrono::floor<std::chrono::days>(t->at));
            int const a = static_cast<int>(unsigned{date.day()}), b = int{date.year()} - 2000;
            firsts = {std::min(firsts.first, a), std::max(firsts.second, a)};
            lasts = {std::min(lasts.first, b), std::max(lasts.second, b)};
        }
    };
    for_each_row([&](table_row const& row) {
        see(row, columns.begin_day, columns.begin);
        see(row, columns.end_day, columns.end);
    });
    // Japanese and Chinese lists write 3 November 2026 as 26/11/03. As days and years, such dates
    // lie long ago, or spread over more years than days.
    if (short_year.line != 0 && !has_long_year && firsts.first >= 20 &&
        (lasts.first < 20 || firsts.second - firsts.first < lasts.second - lasts.first)) {
        throw text_error(short_year.line,
                         "dates such as " + in_quotes(short_year.text) +
                             " may have the year first; write years with four digits, or say "
                             "--dates dmy if the day is first");
    }
    if (auto const& other = day_first.line != 0 ? day_first : dotted;
        month_first.line != 0 && other.line != 0) {
        throw text_error(month_first.line,
                         in_quotes(month_first.text) + " has the month first, but " +
                             in_quotes(other.text) + " in line " + std::to_string(other.line) +
                             (day_first.line != 0
                                  ? " has the day first"
                                  : " may have the day first; say --dates mdy if it has not"));
    }
    if (month_first.line != 0) {
        return date_order::month_first;
    }
    if (ambiguous.line != 0 && day_first.line == 0) {
        throw text_error(
            ambiguous.line,
            in_quotes(ambiguous.text) +
                " may have the day or the month first; say --dates dmy or --dates mdy");
    }
    return day_first.line != 0 ? date_order::day_first : date_order::unknown;
}

/// A length such as "1H 5M" shows that the list's "45M" has minutes too.
inline bool has_capital_minutes(incident_table const& table)
{
    return std::ranges::any_of(table.rows, [&](table_row const& row) {
        auto const cell = row.cell(table.columns.duration);
        return cell.find('M', cell.find('H')) != std::string_view::npos;
    });
}

inline void mark_planned(incident& x)
{
    if (!x.end) {
        throw text_error(x.line, "the maintenance has no end, so it would hide all later downtime; "
                                 "add its end");
    }
    x.planned = true;
}

/// Makes incidents of a table's rows. A cell that contradicts the result is an error.
class incident_reader {
public:
    /// @param trusts  the user has named the columns, so the others cannot contradict them
    incident_reader(incident_table const& table, row_selection const& selection, date_order order,
                    bool trusts, bad_rows& bad)
        : table_(table),
          columns_(table.columns),
          selection_(selection),
          order_(order),
          trusts_(trusts),
          bad_(bad),
          has_capital_minutes_(has_capital_minutes(table))
    {
    }

    incident_list read()
    {
        read_rows();
        std::string ignored;
        for (std::size_t c = 0; c != columns_.titles.size(); ++c) {
            if (columns_.is_used(c) || std::ranges::all_of(table_.rows, [c](auto const& row) {
                    return row.cell(c).empty();
                })) {
                continue;
            }
            if (!selection_.uses(c)) {
                ignored += (ignored.empty() ? "" : ", ") + title(c);
            }
            if (!trusts_) {
                check_unused(c);
            }
        }
        if (!ignored.empty()) {
            list_.unused.push_back("the columns " + ignored);
        }
        std::erase_if(list_.incidents,
                      [this](incident const& x) { return bad_.skipped().contains(x.line); });
        for (auto const& [line, error] : bad_.skipped()) {
            list_.skipped.push_back(error);
        }
        count_statuses();
        list_.columns = columns_.roles();
        list_.zoned = zoned_.value_or(false);
        return std::move(list_);
    }

private:
    static constexpr char const* remedy =
        "; correct it, or name the columns that count with --columns";

    [[nodiscard]] std::string title(std::size_t c) const
    {
        auto const& written = columns_.titles[c].written;
        return written.empty() ? "number " + std::to_string(c + 1) : in_quotes(written);
    }
    [[nodiscard]] std::string place(table_row const& row, std::size_t c) const
    {
        return in_quotes(row.cell(c)) + " in the column " + title(c);
    }

    void read_rows()
    {
        std::size_t filtered = 0;
        for (auto const& row : table_.rows) {
            auto const zoned = zoned_;
            try {
                auto const kind = selection_.kind_of(row);
                if (kind == row_kind::filtered) {
                    ++filtered;
                } else if (kind != row_kind::not_down) {
                    auto x = read(row);
                    x.unclear = kind == row_kind::unclear;
                    if (kind == row_kind::maintenance) {
                        mark_planned(x);
                    }
                    rows_.push_back(&row);
                    list_.incidents.push_back(x);
                }
            } catch (text_error const& error) {
                bad_.refuse(row, error);
                zoned_ = zoned; // A skipped row does not set the list's clock.
            }
        }
        if (filtered != 0) {
            list_.unused.push_back(std::to_string(filtered) +
                                   " of the rows, because of the filters");
        }
    }

    void count_statuses()
    {
        for (auto const c : selection_.status_columns()) {
            status_tally tally{columns_.titles[c].written};
            for (auto const& row : table_.rows) {
                if (!bad_.skipped().contains(row.line) &&
                    !selection_.is_filtered_by_other_than({c}, row)) {
                    auto const kind = selection_.kind_of(row);
                    ++(kind != row_kind::down && kind != row_kind::unclear ? tally.not_counted
                       : selection_.is_unclear(c, row)                     ? tally.unclear
                                                       : tally.counted)[std::string(row.cell(c))];
                }
            }
            list_.statuses.push_back(std::move(tally));
        }
    }

    incident read(table_row const& row)
    {
        incident x{row.line, time_of(table_.begin_of(row), row.line, {}), {}};
        auto const length = row.cell(columns_.duration);
        if (auto const end = table_.end_of(row); !end.empty()) {
            x.end = time_of(end, row.line, x.begin);
        } else if (!length.empty()) {
            if (length.find(':') != std::string_view::npos &&
                columns_.titles[columns_.duration].begins_with_days()) {
                throw text_error(x.line, place(row, columns_.duration) +
                                             " is no h:mm:ss; write 1 d 2 h 30 min, or name the "
                                             "end with --columns end=TITLE");
            }
            if (may_have_months(length, has_capital_minutes_ ? 60 : columns_.unit)) {
                throw text_error(x.line,
                                 place(row, columns_.duration) + " may have months or minutes; " +
                                     (may_have_months(length, 60) ? "write it in days"
                                                                  : "say --columns minutes=TITLE") +
                                     ", or name the end with --columns end=TITLE");
            }
            x.end = x.begin + read_length(length, columns_.unit, x.line);
        }
        if (x.end && *x.end < x.begin) {
            throw text_error(x.line, "the incident ends before it starts");
        }
        if (!length.empty() && !compare_length(row, columns_.duration, columns_.unit, x) &&
            !std::exchange(has_odd_length_, true)) {
            list_.unused.push_back("durations such as " + in_quotes(length) + " in line " +
                                   std::to_string(row.line) + "; the end counts");
        }
        if (!x.end && !row.cell(columns_.end_day).empty()) {
            throw text_error(x.line, "the incident has no end, but " +
                                         place(row, columns_.end_day) +
                                         " is its day; add the time");
        }
        refuse_second_time(row, columns_.begin_day, columns_.begin, x.begin);
        compare_day(row, columns_.begin_day, x.begin, x.end.value_or(x.begin));
        if (x.end) {
            refuse_second_time(row, columns_.end_day, columns_.end, *x.end);
            compare_day(row, columns_.end_day, *x.end, *x.end);
        }
        return x;
    }

    time_point time_of(std::string const& text, std::size_t line, std::optional<time_point> start)
    {
        auto t = read_time(text, order_);
        if (!t && start) { // An end without a day: 23:50 to 00:08 is over midnight.
            t = read_clock_after(text, *start);
        }
        if (text.empty()) {
            throw text_error(
                line,
                "the incident has no start; remove rows that are no incidents, such as totals");
        }
        if (!t && read_time(text, date_order::unknown)) {
            throw text_error(line, in_quotes(text) + " cannot have the " +
                                       (order_ == date_order::day_first ? "day" : "month") +
                                       " first, as --dates says");
        }
        if (!t) {
            throw no_time(line, text);
        }
        t->zoned = t->zoned || columns_.is_in_utc();
        if (zoned_.value_or(t->zoned) != t->zoned) {
            throw text_error(line, in_quotes(text) + (t->zoned ? " has" : " lacks") +
                                       " a distance from UTC, unlike the times before it");
        }
        zoned_ = t->zoned;
        return t->at;
    }

    /// Returns false if the cell is no length, or fits the end only if it has months.
    bool compare_length(table_row const& row, std::size_t c, double unit, incident const& x) const
    {
        auto const length = try_length(row.cell(c), unit);
        if (length && x.end &&
            std::chrono::abs(x.begin + *length - *x.end) > rounding_of(row.cell(c), unit)) {
            if (may_have_months(row.cell(c), unit) && *x.end - x.begin >= std::chrono::days(28)) {
                return false;
            }
            throw text_error(
                x.line,
                "the incident lasts " +
                    std::to_string(
                        std::chrono::round<std::chrono::minutes>(*x.end - x.begin).count()) +
                    " min, which contradicts " + place(row, c) + remedy);
        }
        return length.has_value();
    }

    /// A day without a time is local, so it may differ from the day in UTC.
    [[nodiscard]] std::chrono::hours zone_margin() const
    {
        return std::chrono::hours(zoned_.value_or(false) ? 14 : 0);
    }
    void compare_day(table_row const& row, std::size_t c, time_point from, time_point until) const
    {
        auto const day = read_day(row.cell(c), order_);
        if (day && (!day->ambiguous || order_ != date_order::unknown) && !trusts_ &&
            (day->at > until + zone_margin() ||
             day->at + std::chrono::days(1) + zone_margin() <= from)) {
            throw text_error(row.line,
                             place(row, c) + " contradicts the incident's times" + remedy);
        }
    }

    /// A "start date" may have the outage's whole time, and "created" only the ticket's.
    void refuse_second_time(table_row const& row, std::size_t day, std::size_t used,
                            time_point at) const
    {
        auto const t = read_time(row.cell(day), order_);
        if (t && !trusts_ && columns_.is_of_ticket(used) &&
            std::chrono::abs(t->at - at) > std::chrono::minutes(1)) {
            throw text_error(row.line,
                             place(row, day) + " contradicts " + place(row, used) + remedy);
        }
    }

    void check_unused(std::size_t c) const
    {
        auto const& t = columns_.titles[c];
        if (t.has_word({"updated", "update", "modified", "changed", "acknowledged", "detected",
                        "reported", "created", "due"})) {
            return; // These happen while an incident lasts.
        }
        for (std::size_t i = 0; i != rows_.size(); ++i) {
            try {
                compare_unused(*rows_[i], c, list_.incidents[i]);
            } catch (text_error const& error) {
                bad_.refuse(*rows_[i], error, c);
            }
        }
        if (!std::ranges::all_of(list_.incidents, [](auto& x) { return x.end.has_value(); })) {
            refuse_hidden_end(c);
        }
    }

    void compare_unused(table_row const& row, std::size_t c, incident const& x) const
    {
        if (columns_.is_length(c) && row.cell(c) != "0") {
            compare_length(row, c, columns_.titles[c].unit, x);
        }
        if (auto const end = row.cell(columns_.end);
            x.end && !end.empty() &&
            !incident_table::time_at(row, columns_.end_day, columns_.end, order_) &&
            has_later_day(row.cell(c), *x.end)) {
            throw text_error(x.line, "the end " + in_quotes(end) + " has no day, and " +
                                         place(row, c) +
                                         " may be that; name the columns that count with "
                                         "--columns end=TITLE,end-day=TITLE");
        }
    }

    [[nodiscard]] bool has_later_day(std::string_view cell, time_point end) const
    {
        auto day = read_day(cell, order_);
        day = day || is_number(cell) ? day : read_time(cell, order_);
        return day && std::chrono::floor<std::chrono::days>(day->at) > end + zone_margin();
    }

    /// When the incident ended, if the cell says that or how long it took.
    [[nodiscard]] std::optional<time_point> end_in(std::string_view cell, std::size_t c,
                                                   time_point start) const
    {
        if (auto const t = read_time(cell, order_)) {
            // A long id looks like a Unix time.
            bool const is_id =
                is_number(cell) && std::chrono::abs(t->at - start) > std::chrono::years(1);
            return is_id ? std::nullopt : std::optional(t->at);
        }
        if (auto const day = read_day(cell, order_);
            day && (day->at > start || columns_.is_end(c))) {
            return day->at + std::chrono::days(1);
        }
        if (auto const clock = read_clock_after(cell, start)) {
            return clock->at;
        }
        // Bare numbers are lengths if the title speaks of a time or of being down.
        auto const& t = columns_.titles[c];
        bool const in_minutes = t.unit == 0 && t.has_word({"duration", "downtime", "down", "outage",
                                                           "length", "dauer"});
        auto const length = try_length(cell, in_minutes ? 60 : t.unit);
        return length ? std::optional(start + *length) : std::nullopt;
    }

    /// An incident without an end lasts, unless this column may say that it is over. It cannot if it
    /// has a moment before the end of another incident.
    void refuse_hidden_end(std::size_t c) const
    {
        std::vector<table_row const*> hidden;
        for (std::size_t i = 0; i != rows_.size(); ++i) {
            auto const& row = *rows_[i];
            auto const& x = list_.incidents[i];
            auto const said = end_in(row.cell(c), c, x.begin);
            if (said && x.end && *said < *x.end - std::chrono::minutes(1) && !columns_.is_end(c) &&
                !columns_.is_length(c)) {
                return;
            }
            bool const is_over =
                (said && *said > x.begin) ||
                is_one_of(row.cell(c), {"resolved", "closed", "fixed", "completed", "behoben"});
            if (!x.end && is_over) {
                hidden.push_back(&row);
            }
        }
        for (auto const* row : hidden) {
            text_error const error(row->line,
                                   "the incident has no end, but " + place(*row, c) +
                                       " may say that it is over; add its end, or name the "
                                       "columns that count with --columns");
            bad_.refuse(*row, error, c);
        }
    }

    incident_table const& table_;
    incident_columns const& columns_;
    row_selection const& selection_;
    date_order order_;
    bool trusts_;
    bad_rows& bad_;
    bool has_capital_minutes_;
    incident_list list_;
    std::vector<table_row const*> rows_; ///< of the list's incidents
    std::optional<bool> zoned_;
    bool has_odd_length_ = false;
};

/// @param order  if it is unknown, it becomes that of the rows
inline incident_list read_list(incident_table const& table, row_selection const& selection,
                               date_order& order, bool trusts,
                               std::optional<time_span> const& period)
{
    refuse_swallowed_rows(table);
    if (order == date_order::unknown) {
        order = order_of(table.columns,
                         [&](auto const& see) { std::ranges::for_each(table.rows, see); });
    }
    bad_rows bad(table, order, period);
    refuse_split_numbers(table, bad);
    auto const* const surplus = check_surplus_cells(table, bad);
    auto list = incident_reader(table, selection, order, trusts, bad).read();
    if (surplus != nullptr) {
        list.unused.push_back("cells without a title, first in line " +
                              std::to_string(surplus->line));
    }
    for (auto const& row : table.above) {
        if (table.looks_like_incident(row)) {
            list.unused.push_back("line " + std::to_string(row.line) +
                                  ", which is above the titles");
        }
    }
    return list;
}

} // namespace detail

/** Reads incidents from separated values, as spreadsheets and incident trackers export them.
 *
 *  Separators are commas, semicolons, tabs or strokes. The result lists the cells that it does not use.
 *  @param text     as whole_text() gives it
 *  @param order    of dates like 03/04/2026; unknown: as the other dates of the list tell
 *  @param period   bad rows outside it are skipped
 *  @throws text_error with the line, if a row is unclear or contradicts itself; std::invalid_argument
 *          if a filter does not fit the table
 */
inline incident_list read_incidents(std::string_view text, date_order order = date_order::unknown,
                                    column_names const& names = {},
                                    std::vector<row_filter> const& filters = {},
                                    std::optional<time_span> const& period = {})
{
    auto table = detail::find_table(text, names);
    auto const lost = detail::take_lost_rows(table);
    detail::row_selection const selection(table, filters);
    selection.require_matches([&](std::size_t c) {
        return selection.understands_status() && c == selection.status_columns().front() &&
               std::ranges::all_of(table.rows, [c](table_row const& row) {
                   return detail::says_up(row.cell(c)) || detail::says_unwatched(row.cell(c));
               });
    });
    auto list = detail::read_list(table, selection, order, names.has_end(), period);
    auto log = detail::coverage_of(table, selection, order);
    if (lost && !log.shows_lost_rows) {
        throw text_error(*lost);
    }
    list.is_log = log.is_log;
    if (log.watched && list.incidents.empty()) {
        list.zoned = log.zoned;
    }
    list.watched = std::move(log.watched);
    list.gaps = std::move(log.gaps);
    list.extents = std::move(log.extent);
    return list;
}

/// Reads a list of maintenance windows. @throws text_error if a row may be none
inline incident_list read_maintenance(std::string_view text, date_order order = date_order::unknown,
                                      std::vector<row_filter> const& filters = {},
                                      std::optional<time_span> const& period = {})
{
    auto table = detail::find_table(text, {});
    if (auto const lost = detail::take_lost_rows(table)) {
        throw text_error(*lost);
    }
    return detail::read_list(table, detail::row_selection::of_windows(table, filters), order, false,
                             period);
}

/** Adds the rows of another list as maintenance windows.
 *  @throws std::invalid_argument if the lists have different clocks; text_error if a window has no end
 */
inline void add_maintenance(incident_list& list, incident_list const& windows)
{
    if (!list.incidents.empty() && !windows.incidents.empty() && list.zoned != windows.zoned) {
        throw std::invalid_argument(std::string("its times ") + (windows.zoned ? "have" : "lack") +
                                    " a distance from UTC, unlike those of the incidents");
    }
    for (auto const& window : windows.incidents) {
        detail::mark_planned(list.incidents.emplace_back(window));
    }
    for (auto const& part : windows.unused) {
        list.unused.push_back("of the maintenance, " + part);
    }
    for (auto const& error : windows.skipped) {
        list.skipped.push_back("of the maintenance, " + error);
    }
}

} // namespace tool

#endif
