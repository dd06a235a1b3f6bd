// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MONITOR_LOG_HPP
#define PERDURE_TOOLS_AVAILABILITY_MONITOR_LOG_HPP

#include "incident_table.hpp"
#include "row_selection.hpp"
#include "time_spans.hpp"
#include "written_time.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// A monitor's log has rows for being up too, so it shows which times the monitor has watched.
namespace tool::detail {

struct log_coverage {
    std::optional<std::vector<time_span>> watched{}; ///< Nothing if the rows do not show it.
    bool zoned = false;
    std::vector<std::string> warnings{}; ///< about times that count as uptime without a row
    bool is_log = false;
};

/// Each row that is not a pause shows that the monitor has watched, even if it is no downtime.
enum class log_state { up, started, paused, outage };

struct log_row {
    log_state state;
    time_point begin;
    std::optional<time_point> end{}; ///< Nothing: until the next row.
    std::chrono::milliseconds rounding = std::chrono::minutes(1);
    bool zoned = false;
    bool is_unclear = false; ///< Its end is unreadable, and not just missing.
    std::size_t line = 0;
};

/// A filter does not make a row uptime, because "degraded" or "duplicate" shows no monitor. It only
/// says which of 0 and 1 is up.
inline log_state state_of(table_row const& row, row_selection const& selection, std::size_t status)
{
    using action = row_filter::action;
    auto const cell = row.cell(status);
    if (says_unwatched(cell))
        return is_one_of(cell, {"paused"}) ? log_state::paused : log_state::started;
    bool const is_up =
        says_up(cell) ? !selection.matches(action::only, row, status)
                      : (is_set(cell) || is_clear(cell)) && selection.is_filtered_by(status, row);
    return is_up ? log_state::up : log_state::outage;
}

/// Rows that are no downtime may have any text, so this function refuses none. Returns nothing without a start.
inline std::optional<log_row> read_log_row(incident_table const& table, table_row const& row,
                                           log_state state, date_order order)
{
    auto const begin = read_time(table.begin_of(row), order);
    if (!begin)
        return {};
    log_row x{.state = state,
              .begin = begin->at,
              .zoned = begin->zoned || table.columns.is_in_utc(),
              .line = row.line};
    auto const end = table.end_of(row);
    auto const length = row.cell(table.columns.duration);
    if (!end.empty()) {
        auto t = read_time(end, order);
        t = t ? t : read_clock_after(end, x.begin);
        if (t && t->at >= x.begin)
            x.end = t->at;
    } else if (auto const read = try_length(length, table.columns.unit)) {
        x.end = x.begin + *read;
        x.rounding = rounding_of(length, table.columns.unit);
    }
    x.is_unclear = !x.end && !(end.empty() && length.empty());
    return x;
}

/// The columns whose filters choose a monitor: they keep some rows of uptime, and reject others.
/// Other filters choose among outages, and the monitor has watched those that they leave out too.
inline std::vector<std::size_t> monitor_columns(incident_table const& table,
                                                row_selection const& selection, std::size_t status)
{
    std::vector<std::size_t> found;
    for (std::size_t c = 0; c != table.columns.titles.size(); ++c) {
        auto const has_uptime = [&](bool is_filtered) {
            return std::ranges::any_of(table.rows, [&](table_row const& row) {
                return selection.is_filtered_by(c, row) == is_filtered &&
                       state_of(row, selection, status) == log_state::up;
            });
        };
        if (c != status && selection.uses(c) && has_uptime(true) && has_uptime(false))
            found.push_back(c);
    }
    return found;
}

inline bool reaches(log_row const& x, time_point next)
{
    return !x.end || *x.end + x.rounding >= next;
}

/// Whether most rows last until the next one. Otherwise "up" only marks the end of an outage, or is
/// one check with its response time, or the file is an excerpt. @pre a row is up
inline bool is_log(std::vector<log_row> const& rows)
{
    std::size_t adjoining = 0, ups = 0, lasting_ups = 0;
    for (std::size_t i = 0; i + 1 != rows.size(); ++i) {
        auto const& x = rows[i];
        auto const next = rows[i + 1].begin;
        bool const is_up = x.state == log_state::up;
        bool const lasts =
            reaches(x, next) && 2 * (x.end.value_or(next) - x.begin) >= next - x.begin;
        adjoining += reaches(x, next) ? 1U : 0U;
        ups += is_up ? 1U : 0U;
        lasting_ups += is_up && lasts ? 1U : 0U;
    }
    // Without an "up" between two rows, only a last "up" with a length shows a log.
    return 2 * adjoining >= rows.size() - 1 &&
           (ups != 0 ? 2 * lasting_ups > ups : rows.back().end != rows.back().begin);
}

/// A monitor does not begin or stop with an outage. Such a log is cut by a date, or lists only states
/// that are over, so it does not show what lies beyond that row.
inline log_coverage coverage_of_log(std::vector<log_row> const& rows, time_span const& period)
{
    // If uptime has ends, a row without one still lasts, and later rows are another monitor's.
    bool const has_ends = std::ranges::any_of(
        rows, [](log_row const& x) { return x.state == log_state::up && x.end; });
    std::vector<time_span> watched;
    for (std::size_t i = 0; i != rows.size(); ++i) {
        auto const& x = rows[i];
        auto end = x.end.value_or(time_point::max());
        bool const lasts = has_ends && x.state == log_state::up && !x.end && !x.is_unclear;
        if (!lasts && i + 1 != rows.size() && reaches(x, rows[i + 1].begin))
            end = std::max(x.end.value_or(x.begin), rows[i + 1].begin);
        if (x.state != log_state::paused)
            watched.emplace_back(x.begin, end);
    }
    log_coverage result;
    auto const assume_uptime = [&](time_span const& span, log_row const& x, char const* reason) {
        watched.push_back(span);
        if (span.first < period.second && period.first < span.second)
            result.warnings.push_back("line " + std::to_string(x.line) + reason +
                                      " it counts as uptime");
    };
    if (auto const& first = rows.front(); first.state == log_state::outage)
        assume_uptime({time_point::min(), first.begin}, first,
                      " begins the log with an outage, so the time before");
    auto const& last = rows.back();
    if (last.state == log_state::outage && last.end)
        assume_uptime({*last.end, time_point::max()}, last,
                      " ends the log with an outage, so the time after");
    else if (last.state == log_state::up && (last.is_unclear || last.end == last.begin))
        assume_uptime({last.begin, time_point::max()}, last,
                      " has no readable end or a length of 0, so the time after");
    result.watched = merged(std::move(watched));
    return result;
}

/// A list of incidents covers all times but its pauses. If another row begins during a pause, that
/// pause concerns another monitor.
inline log_coverage coverage_of_list(std::vector<log_row> const& rows)
{
    std::vector<time_span> pauses;
    for (std::size_t i = 0; i != rows.size(); ++i) {
        if (auto const& x = rows[i];
            x.state == log_state::paused && x.end &&
            (i + 1 == rows.size() || *x.end <= rows[i + 1].begin + x.rounding))
            pauses.emplace_back(x.begin, *x.end);
    }
    if (pauses.empty())
        return {};
    return {without({{time_point::min(), time_point::max()}}, merged(std::move(pauses)))};
}

/// Time is left out only where the rows show that nobody has watched it. Doubts get a warning.
inline log_coverage coverage_of(incident_table const& table, row_selection const& selection,
                                date_order order, time_span const& period)
{
    if (!selection.understands_status())
        return {};
    auto const status = selection.status_columns().front();
    auto const monitors = monitor_columns(table, selection, status);
    std::vector<log_row> rows;
    for (auto const& row : table.rows) {
        auto const state = state_of(row, selection, status);
        if (std::ranges::any_of(monitors,
                                [&](auto c) { return selection.is_filtered_by(c, row); }) ||
            (state == log_state::paused && selection.is_filtered_by_other_than({status}, row)))
            continue;
        if (auto const x = read_log_row(table, row, state, order))
            rows.push_back(*x);
        else if (state == log_state::up)
            return {.warnings = {"line " + std::to_string(row.line) +
                                 " has no readable start, so gaps count as uptime"}};
    }
    std::ranges::stable_sort(rows, {}, &log_row::begin);
    bool const has_uptime = std::ranges::count(rows, log_state::up, &log_row::state) != 0;
    bool const shows_coverage = has_uptime && is_log(rows);
    auto result = shows_coverage ? coverage_of_log(rows, period) : coverage_of_list(rows);
    result.zoned = std::ranges::any_of(rows, &log_row::zoned);
    result.is_log = shows_coverage;
    if (has_uptime && !shows_coverage)
        result.warnings.emplace_back("the rows leave gaps, which count as uptime");
    return result;
}

} // namespace tool::detail

#endif
