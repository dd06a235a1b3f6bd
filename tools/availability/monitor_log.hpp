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
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

// A monitor's log has rows for being up too, so it shows which times the monitor has watched.
namespace tool::detail {

struct log_coverage {
    std::optional<std::vector<time_span>> watched{}; ///< Nothing if the rows do not show it.
    bool zoned = false;
    bool is_log = false;
    bool shows_lost_rows = false;            ///< Its rows have ends, so a lost one leaves a gap.
    std::vector<time_span> gaps{}, extent{}; ///< as in incident_list
};

/// Each row that is not a pause shows that the monitor has watched, even if it is no downtime.
enum class log_state { up, paused, other };

struct log_row {
    table_row const* source;
    log_state state;
    time_point begin;
    std::optional<time_point> end{}; ///< Nothing: until the next row.
    std::chrono::milliseconds rounding = std::chrono::minutes(1);
    bool zoned = false;
    bool is_unclear = false; ///< Its end is unreadable, and not just missing.
};

/// A filter does not make a row uptime, because "degraded" or "duplicate" shows no monitor. It only
/// says which of 0 and 1 is up.
inline log_state state_of(table_row const& row, row_selection const& selection, std::size_t status)
{
    using action = row_filter::action;
    auto const cell = row.cell(status);
    if (is_one_of(cell, {"paused"}))
        return log_state::paused;
    bool const is_up =
        says_up(cell) ? !selection.matches(action::only, row, status)
                      : (is_set(cell) || is_clear(cell)) && selection.is_filtered_by(status, row);
    return is_up ? log_state::up : log_state::other;
}

/// Rows that are no downtime may have any text, so this function refuses none. Returns nothing without a start.
inline std::optional<log_row> read_log_row(incident_table const& table, table_row const& row,
                                           log_state state, date_order order)
{
    auto const begin = read_time(table.begin_of(row), order);
    if (!begin)
        return {};
    log_row x{.source = &row,
              .state = state,
              .begin = begin->at,
              .zoned = begin->zoned || table.columns.is_in_utc()};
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

/// Whether most rows of uptime fill the time until the next row, unlike checks with response times.
inline bool ups_last(std::vector<log_row> const& rows)
{
    long lasting = 0;
    for (std::size_t i = 0; i + 1 != rows.size(); ++i)
        if (auto const& x = rows[i]; x.state == log_state::up)
            lasting += !x.end || 2 * (*x.end - x.begin) >= rows[i + 1].begin - x.begin ? 1 : -1;
    return lasting >= 0;
}

inline log_coverage coverage_of_log(std::vector<log_row> const& rows)
{
    // If uptime has ends, a row without one still lasts, and later rows are another monitor's.
    bool const has_ends = std::ranges::any_of(
        rows, [](log_row const& x) { return x.state == log_state::up && x.end; });
    std::vector<time_span> watched, pauses;
    for (std::size_t i = 0; i != rows.size(); ++i) {
        auto const& x = rows[i];
        auto end = x.end.value_or(x.is_unclear ? x.begin : time_point::max());
        bool const lasts = has_ends && x.state == log_state::up && !x.end && !x.is_unclear;
        if (!lasts && i + 1 != rows.size() && (!x.end || *x.end + x.rounding >= rows[i + 1].begin))
            end = std::max(x.end.value_or(x.begin), rows[i + 1].begin);
        (x.state == log_state::paused ? pauses : watched).emplace_back(x.begin, end);
    }
    log_coverage result{.shows_lost_rows = has_ends, .extent = extent_of(joined(watched, pauses))};
    // One monitor's rows do not fill another's pause.
    result.gaps = joined(without(result.extent, merged(watched)), pauses);
    result.watched = merged(std::move(watched));
    return result;
}

/// Otherwise "up" only marks the end of an outage.
inline bool is_uptime(log_row const& x)
{
    return x.state == log_state::up && x.end != x.begin;
}

/// One service's rows do not fill another's gap. Returns false unless the column names services,
/// whose rows run side by side.
inline bool add_gaps_of_services(std::vector<log_row> const& rows, std::size_t c,
                                 std::vector<time_span>& gaps)
{
    auto const overlap = [c](log_row const& a, log_row const& b) {
        return is_uptime(a) && a.source->cell(c) != b.source->cell(c) &&
               a.end.value_or(time_point::max()) > b.begin + a.rounding;
    };
    if (std::ranges::adjacent_find(rows, overlap) == rows.end())
        return false;
    std::map<std::string_view, std::vector<log_row>> services;
    for (auto const& x : rows)
        services[x.source->cell(c)].push_back(x);
    for (auto const& [name, own] : services)
        if (std::ranges::any_of(own, is_uptime))
            gaps.append_range(coverage_of_log(own).gaps);
    gaps = merged(std::move(gaps));
    return true;
}

/// A list of incidents covers all times but its pauses.
inline log_coverage coverage_of_list(std::vector<log_row> const& rows)
{
    std::vector<time_span> pauses;
    for (auto const& x : rows)
        if (x.state == log_state::paused && x.end)
            pauses.emplace_back(x.begin, *x.end);
    if (pauses = merged(std::move(pauses)); pauses.empty())
        return {};
    return {.watched = without({{time_point::min(), time_point::max()}}, pauses), .gaps = pauses};
}

/// A row of uptime without a readable start leaves a gap.
inline log_coverage coverage_of(incident_table const& table, row_selection const& selection,
                                date_order order)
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
    }
    std::ranges::stable_sort(rows, {}, &log_row::begin);
    bool const has_uptime = std::ranges::any_of(rows, is_uptime);
    auto result = has_uptime ? coverage_of_log(rows) : coverage_of_list(rows);
    for (std::size_t c = 0; c != table.columns.titles.size(); ++c)
        if (c != status && table.columns.titles[c].has_word(service_words) &&
            add_gaps_of_services(rows, c, result.gaps))
            break;
    result.zoned = std::ranges::any_of(rows, &log_row::zoned);
    result.is_log = has_uptime && ups_last(rows);
    return result;
}

} // namespace tool::detail

#endif
