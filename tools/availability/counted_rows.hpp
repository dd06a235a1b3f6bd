// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_COUNTED_ROWS_HPP
#define PERDURE_TOOLS_AVAILABILITY_COUNTED_ROWS_HPP

#include "bad_rows.hpp"
#include "row_selection.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// No list of words for "up" is complete. So the tool checks the rows that it has counted as
// downtime, and shows their statuses.
namespace tool {

/// The values of a status column in the whole list, each with its number of rows.
struct status_tally {
    std::string title;
    std::map<std::string, std::size_t> counted{};
    std::map<std::string, std::size_t> not_counted{};
};

namespace detail {

/// Incidents leave time for being up, while a monitor's log has rows for that time too.
enum class spacing {
    apart,     ///< Most spans do not begin where another ends.
    unclear,   ///< There are few spans, or long gaps.
    continuous ///< Most spans begin where another ends, and they fill nine tenths of their time.
};

inline spacing spacing_of(std::vector<time_span> spans)
{
    constexpr std::chrono::minutes rounding(1);
    std::ranges::sort(spans);
    std::set<time_point> ends;
    std::size_t successors = 0;
    std::chrono::milliseconds gaps{};
    for (auto const& [from, until] : spans) {
        if (auto const end = ends.lower_bound(from - rounding); end != ends.end())
            successors += *end <= from + rounding ? 1U : 0U;
        else if (!ends.empty())
            gaps += from - *ends.rbegin();
        ends.insert(until);
    }
    if (2 * successors > spans.size() && 10 * gaps < *ends.rbegin() - spans.front().first)
        return spacing::continuous;
    return 2 * successors < spans.size() ? spacing::apart : spacing::unclear;
}

/// The rows that count as downtime.
struct counted_rows {
    incident_table const& table;
    row_selection const& selection;
    std::vector<table_row const*> rows{}; ///< in the order of the table
    std::vector<time_span> spans{};

    /// Refuses rows that count only because nobody has said what their status means.
    void refuse_unclear(bad_rows& bad) const
    {
        auto const columns = selection.status_columns();
        auto const is_chosen = [this](std::size_t c) {
            return selection.has_filter(row_filter::action::only, c);
        };
        if (selection.understands_status() || std::ranges::any_of(columns, is_chosen))
            return;
        auto const spaced = spacing_of(spans);
        bool const is_log = spaced == spacing::continuous;
        for (auto const c : columns) {
            auto const any = [&](auto const& holds) {
                return std::ranges::any_of(rows,
                                           [&](auto const* row) { return holds(row->cell(c)); });
            };
            // After --except, the remaining values are the user's choice, unless they are opposites.
            if (selection.has_filter(row_filter::action::except, c) &&
                !(any(is_set) && any(is_clear)))
                continue;
            // A tracker numbers the states of its tickets, such as 6 for resolved and 7 for closed.
            if (spaced == spacing::apart && !any(is_clear))
                continue;
            bool const differs = any(
                [&](std::string_view cell) { return lower(cell) != lower(rows.front()->cell(c)); });
            for (auto const* row : rows) {
                auto const cell = row->cell(c);
                bool const is_code =
                    may_have_codes(table.columns.titles[c]) &&
                    (is_set(cell) || is_clear(cell) || (cell.size() == 1 && is_number(cell)));
                if (is_code ? differs || is_log : differs && is_log && !says_down(cell))
                    bad.refuse(*row, selection.unclear_status(*row, c));
            }
        }
    }

    [[nodiscard]] std::vector<status_tally> statuses(bad_rows const& bad) const
    {
        std::vector<status_tally> all;
        for (auto const c : selection.status_columns()) {
            status_tally tally{table.columns.titles[c].written};
            for (auto const& row : table.rows) {
                if (bad.skipped().contains(row.line) || selection.is_filtered_by_other_than(c, row))
                    continue;
                auto& values =
                    std::ranges::binary_search(rows, &row) ? tally.counted : tally.not_counted;
                ++values[std::string(row.cell(c))];
            }
            all.push_back(std::move(tally));
        }
        return all;
    }
};

} // namespace detail

} // namespace tool

#endif
