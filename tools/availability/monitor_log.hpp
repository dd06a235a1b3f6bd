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
#include <vector>

// A monitor's log has rows for being up too, so it shows which times the monitor has watched.
namespace tool::detail {

struct log_coverage {
    bool has_uptime = false;                       ///< Some row says that the service was up.
    std::optional<std::vector<time_span>> watched; ///< Nothing if the rows do not show it.
    bool zoned = false;
    std::size_t unclear_line =
        0; ///< A row whose time is missing from `watched`, because it is unreadable.
};

struct log_row {
    time_point begin;
    std::optional<time_point> end; ///< Nothing: until the next row.
    std::chrono::milliseconds rounding = std::chrono::minutes(1);
    bool zoned = false;
    bool is_up = false;
    bool is_unclear = false; ///< Its end is unreadable, and not just missing.
    std::size_t line = 0;
    bool is_watched = true;
};

/// Rows that are no downtime may have any text, so this function refuses none. Returns nothing without a start.
inline std::optional<log_row> read_log_row(incident_table const& table, table_row const& row,
                                           date_order order)
{
    auto const begin = read_time(table.begin_of(row), order);
    if (!begin)
        return {};
    log_row x{.begin = begin->at,
              .end = {},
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

/// The rows show their coverage if most of them last until the next one. Otherwise "up" only marks
/// the end of an outage, or the file is an excerpt, and only its pauses are known to be unwatched.
inline log_coverage coverage_of(incident_table const& table, row_selection const& selection,
                                date_order order)
{
    using action = row_filter::action;
    auto const columns = selection.status_columns();
    auto const status = std::ranges::find_if(columns, [&](std::size_t c) {
        return selection.understands_status() || selection.has_filter(action::only, c) ||
               selection.has_filter(action::except, c);
    });
    if (status == columns.end())
        return {};
    log_coverage result;
    std::vector<log_row> rows;
    std::vector<time_span> pauses;
    for (auto const& row : table.rows) {
        if (selection.is_filtered_by_other_than(*status, row))
            continue;
        auto x = read_log_row(table, row, order);
        if (!x) {
            result.unclear_line = row.line;
            continue;
        }
        auto const cell = row.cell(*status);
        x->is_watched = !says_unwatched(cell);
        x->is_up = x->is_watched &&
                   (selection.has_filter(action::only, *status)
                        ? !selection.matches(action::only, row, *status)
                        : says_up(cell) || selection.matches(action::except, row, *status));
        result.has_uptime = result.has_uptime || (x->is_up && says_up(cell));
        if (is_one_of(cell, {"paused"}) && x->end && selection.understands_status())
            pauses.emplace_back(x->begin, *x->end);
        result.zoned = result.zoned || x->zoned;
        rows.push_back(*x);
    }
    if (rows.empty())
        return result;
    std::ranges::stable_sort(rows, {}, &log_row::begin);
    if (auto& last = rows.back(); last.is_unclear) {
        last.end = last.begin;
        result.unclear_line = last.line;
    }

    std::size_t adjoining = 0, ups = 0, adjoining_ups = 0;
    std::vector<time_span> watched;
    for (std::size_t i = 0; i != rows.size(); ++i) {
        auto const& x = rows[i];
        auto end = x.end.value_or(time_point::max());
        if (i + 1 != rows.size()) {
            auto const next = rows[i + 1].begin;
            bool const adjoins = !x.end || *x.end + x.rounding >= next;
            end = adjoins ? std::max(x.end.value_or(next), next) : end;
            adjoining += adjoins ? 1U : 0U;
            ups += x.is_up ? 1U : 0U;
            adjoining_ups += x.is_up && adjoins ? 1U : 0U;
        }
        if (x.is_watched)
            watched.emplace_back(x.begin, end);
    }
    // Without an "up" between two rows, only a last "up" with a length shows a log.
    bool const has_lasting_uptime = ups != 0
                                        ? 2 * adjoining_ups > ups
                                        : result.has_uptime && rows.back().end != rows.back().begin;
    if (has_lasting_uptime && 2 * adjoining >= rows.size() - 1)
        result.watched = merged(std::move(watched));
    else if (!pauses.empty())
        result.watched =
            without({{time_point::min(), time_point::max()}}, merged(std::move(pauses)));
    return result;
}

} // namespace tool::detail

#endif
