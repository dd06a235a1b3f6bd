// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_RESULTS_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_RESULTS_HPP

#include "check_layout.hpp"
#include "samples.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tool::detail {

/// Says what the cells of one column of results mean. Filters on that column name the downtime.
class result_column {
public:
    /// @param like  a column whose flags mean the same; may be null
    result_column(std::size_t c, column_title const& title, row_selection const& selection,
                  result_column const* like)
        : place(c), tally{title.written}, selection_(selection)
    {
        auto const names = [&](action does, char const* value) {
            table_row const row{0, std::vector<std::string_view>(c + 1, value)};
            return selection.matches(does, row, c);
        };
        has_only_ = selection.has_filter(action::only, c);
        has_except_ = selection.has_filter(action::except, c);
        is_one_up_ = has_only_ || has_except_
                         ? names(action::only, "0") || names(action::except, "1")
                         : has_flags_for_up(title) || (like != nullptr && like->is_one_up_);
    }

    /// @param counts  adds the row to the tally
    sample sample_of(table_row const& row, time_point at, bool counts)
    {
        auto const cell = row.cell(place);
        bool const planned = selection_.matches(action::maintenance, row);
        auto const known = meanings_.find(cell);
        auto const down = planned ? 0. : known != meanings_.end() ? known->second : meaning_of(row);
        if (!planned && known == meanings_.end() && meanings_.size() < values_max)
            meanings_.emplace(cell, down);
        if (counts && !(down > 0. && down < 1.))
            count(down > 0. ? tally.counted : tally.not_counted, cell);
        return {at, down, row.line, planned};
    }

    /// Whether no value that counts as up can be a failure that the user has misspelled.
    [[nodiscard]] bool is_all_up() const
    {
        auto values = tally.not_counted;
        std::erase_if(values, [&](auto const& v) {
            auto const known = meanings_.find(v.first);
            return known == meanings_.end() || !known->second;
        });
        auto const is_up = [](auto const& v) { return says_up(v.first); };
        return std::ranges::all_of(values, is_up) ||
               (values.size() == 1 && !says_down(values.begin()->first));
    }

    std::size_t place;
    status_tally tally;
    std::string obstacle;   ///< the first unknown word; those count as down for comparisons
    bool has_known = false; ///< Some cell is a result.
    bool may_be_up = false; ///< Some cell says neither "down" nor the stage of a ticket.

private:
    using action = row_filter::action;
    static constexpr std::size_t values_max = 1000;

    static void count(status_tally::counts& values, std::string_view cell)
    {
        if (auto const found = values.find(cell); found != values.end())
            ++found->second;
        else if (values.size() < values_max)
            values.emplace(cell, 1);
    }

    /// Returns the share of the check's time that is down, or nothing if nobody watched.
    std::optional<double> meaning_of(table_row const& row)
    {
        auto const cell = row.cell(place);
        bool const is_excepted = selection_.matches(action::except, row, place);
        bool const is_named = is_excepted || selection_.matches(action::only, row, place);
        // A check that gets no answer has "none" or "-" in place of a code such as 200.
        bool const lacks_code = has_except_ && !has_only_ && !is_one_up_ && !cell.empty();
        if (!is_named && ((is_missing(cell) && !lacks_code) || says_unwatched(cell)))
            return {};
        may_be_up = may_be_up || !(says_down(cell) || says_ticket(cell));
        auto const share = is_one_up_ ? share_in(cell) : std::nullopt;
        if (!has_only_ && !has_except_ && !share && !says_up(cell) && !says_down(cell)) {
            if (obstacle.empty())
                obstacle = selection_.unclear_status(row, place).what();
            return 1;
        }
        has_known = true;
        if (is_named)
            return is_excepted ? 0 : 1;
        return share ? 1 - *share : has_only_ || says_up(cell) ? 0 : 1;
    }

    row_selection const& selection_;
    bool has_only_, has_except_, is_one_up_;
    std::map<std::string, std::optional<double>, std::less<>> meanings_;
};

} // namespace tool::detail

#endif
