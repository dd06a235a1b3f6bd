// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_HISTORY_HPP
#define PERDURE_TOOLS_AVAILABILITY_HISTORY_HPP

#include "check_table.hpp"
#include "range_query.hpp"
#include "readings.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The one place that decides what a file is.
namespace tool {

namespace detail {

inline bool has_short_lengths(incident_list const& list)
{
    auto const short_ones = std::ranges::count_if(list.incidents, [](incident const& x) {
        return x.end && *x.end - x.begin <= std::chrono::minutes(2);
    });
    return 2 * static_cast<std::size_t>(short_ones) > list.incidents.size();
}

inline bool has_steady_pace(check_layout const& layout)
{
    timeline starts;
    auto const& table = layout.table;
    for (auto const& row : table.rows)
        if (auto const t = read_time(table.begin_of(row), date_order::unknown))
            starts.measure({t->at, 1.});
    return starts.is_steady() || starts.fails_steadily();
}

/// Each row may be an incident, or a check whose length is its response time.
inline incident_list read_with_lengths(input const& in, std::string_view head,
                                       incident_columns const& columns, reading_options const& o,
                                       time_span const& period)
{
    incident_list list;
    std::exception_ptr error;
    try {
        list = read_incidents(whole_text(in, table_bytes_max, "a list of incidents"), o.dates,
                              o.columns, o.filters, period);
    } catch (std::exception const&) {
        error = std::current_exception();
    }
    bool const is_short = has_short_lengths(list);
    bool const may_be_response_times =
        (is_short || list.incidents.empty()) && columns.end == incident_columns::none &&
        columns.titles[columns.duration].has_word({"duration", "length", "dauer"});
    auto const layout = o.columns.has_end() ? std::nullopt : find_layout(head, o.columns);
    auto const table = layout ? columns_of(in, *layout, o.columns) : std::nullopt;
    std::optional<check_reader> checks;
    try {
        if (table)
            checks.emplace(in, *table, o);
    } catch (std::invalid_argument const&) {
        if (may_be_response_times && error && has_steady_pace(*layout))
            throw;
    }
    // No list of incidents has a hundred rows of uptime at a steady pace.
    if (checks && may_be_response_times && checks->fits(false))
        return checks->read();
    if (!list.is_log &&
        (checks ? checks->fits(is_short) : layout && is_short && has_steady_pace(*layout))) {
        auto const [role, title] = columns.roles().back();
        throw std::invalid_argument(
            "the rows may be checks with response times, or incidents; for checks, say" +
            flag("--columns", "result",
                 table ? table->layout.table.columns.titles[table->results[0]].written : "TITLE") +
            ", and for incidents" + flag("--columns", role, title));
    }
    if (error)
        std::rethrow_exception(error);
    return list;
}

} // namespace detail

/** @param period   bad rows of a list are skipped outside it
 *  @throws std::invalid_argument if the input is wrong or unclear; std::runtime_error as input does
 */
inline incident_list read_history(input const& in, reading_options const& o,
                                  time_span const& period)
{
    using namespace detail;
    auto const head = head_of(in, row_bytes_max);
    if (trimmed(head).empty())
        throw std::invalid_argument("the input is empty");
    if (is_json(head))
        return read_range_query(in, o);
    bool const wants_checks = !o.columns.result.empty() || o.services != service_choice::unknown;
    auto const list = wants_checks ? std::nullopt : find_titles(head, o.columns);
    if (!list && (wants_checks || !o.columns.has_end())) {
        auto const layout = find_layout(head, o.columns);
        if (auto const table = layout ? columns_of(in, *layout, o.columns) : std::nullopt)
            return check_reader(in, *table, o).read();
    }
    if (wants_checks)
        throw text_error(1, "no row has the titles of a table of checks: a column " +
                                in_quotes(o.columns.start.empty() ? "time" : o.columns.start) +
                                ", and one " +
                                in_quotes(o.columns.result.empty() ? "result" : o.columns.result));
    if (!list)
        refuse_titles(head, o.columns);
    if (o.interval)
        throw std::invalid_argument("--interval is for samples; if each row is one check, say "
                                    "--columns time=TITLE,result=TITLE");
    return read_with_lengths(in, head, list->columns, o, period);
}

} // namespace tool

#endif
