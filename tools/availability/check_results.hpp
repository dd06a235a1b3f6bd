// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_RESULTS_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_RESULTS_HPP

#include "check_columns.hpp"
#include "samples.hpp"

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
    /// @param is_one_up  1 means up, whatever the title
    result_column(std::size_t c, column_title const& title, row_selection const& selection,
                  bool is_one_up)
        : place(c),
          tally{title.written},
          selection_(selection),
          has_only_(selection.has_filter(action::only, c)),
          has_except_(selection.has_filter(action::except, c)),
          has_flags_(is_one_up || has_flags_for_up(title)),
          is_one_up_(names(action::only, "0") || names(action::except, "1") ||
                     (has_flags_ && !has_only_ && !names(action::except, "0") &&
                      !names(action::except, "false")))
    {
    }

    /// Adds the row to the tally too.
    sample sample_of(table_row const& row, time_point at)
    {
        auto const cell = row.cell(place);
        bool const planned = selection_.matches(action::maintenance, row);
        if (!last_ || last_->cell != cell || last_->planned != planned) { // Most rows repeat it.
            auto const known = meanings_.find(cell);
            auto const is = planned                    ? meaning{0.}
                            : known != meanings_.end() ? known->second
                                                       : meaning_of(row);
            if (!planned && known == meanings_.end() && meanings_.size() < values_max)
                meanings_.emplace(cell, is);
            auto& values = is.is_unclear  ? tally.unclear
                           : is.down > 0. ? tally.counted
                                          : tally.not_counted;
            bool const is_tallied = !(is.down > 0. && is.down < 1.) &&
                                    (values.size() < values_max || values.contains(cell));
            last_ = result{std::string(cell), planned, is,
                           is_tallied ? &values[std::string(cell)] : nullptr};
        }
        if (last_->rows != nullptr)
            ++*last_->rows;
        auto const& [down, is_unclear] = last_->is;
        return {at, down, is_unclear ? 1 : down.value_or(0), row.line, planned};
    }

    std::size_t place;
    status_tally tally;
    bool has_known = false; ///< Some cell is a result.
    bool may_be_up = false; ///< Some cell says neither "down" nor the stage of a ticket.

private:
    using action = row_filter::action;
    static constexpr std::size_t values_max = 1000;

    struct meaning {
        std::optional<double> down{}; ///< the share of the check's time; nothing if nobody watched
        bool is_unclear = false;
    };
    struct result {
        std::string cell;
        bool planned;
        meaning is;
        std::size_t* rows; ///< in the tally
    };

    [[nodiscard]] bool names(action does, std::string_view value) const
    {
        return selection_.matches(does, {0, std::vector(place + 1, value)}, place);
    }

    /// An --only may have overlooked a kind of failure, or be misspelled if it matches no row.
    [[nodiscard]] bool may_be_overlooked(std::string_view cell) const
    {
        bool const is_up =
            names_success(cell) || (cell.size() == 3 && is_number(cell) && cell[0] == '2') ||
            (is_set(cell) && (has_flags_ || names(action::only, "false"))) ||
            (is_clear(cell) && (names(action::only, "1") || names(action::only, "true")));
        return !is_up && (names_failure(cell) || (is_clear(cell) && has_flags_) ||
                          selection_.has_unmatched_only(place));
    }

    meaning meaning_of(table_row const& row)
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
        if (!has_only_ && !has_except_ && !share && !says_up(cell) && !says_down(cell))
            return {0., true};
        has_known = true;
        if (is_named)
            return {is_excepted ? 0. : 1.};
        if (share)
            return {1 - *share};
        return has_only_ ? meaning{0., may_be_overlooked(cell)} : meaning{says_up(cell) ? 0. : 1.};
    }

    row_selection const& selection_;
    bool has_only_, has_except_, has_flags_, is_one_up_;
    std::map<std::string, meaning, std::less<>> meanings_;
    std::optional<result> last_;
};

} // namespace tool::detail

#endif
