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
    /// @param is_one_up  1 means up, whatever the title
    result_column(std::size_t c, column_title const& title, row_selection const& selection,
                  bool is_one_up)
        : place(c), tally{title.written}, selection_(selection)
    {
        has_only_ = selection.has_filter(action::only, c);
        has_except_ = selection.has_filter(action::except, c);
        is_one_up_ = has_only_ || has_except_
                         ? names(action::only, "0") || names(action::except, "1")
                         : has_flags_for_up(title) || is_one_up;
    }

    /// @param counts  adds the row to the tally
    sample sample_of(table_row const& row, time_point at, bool counts)
    {
        auto const cell = row.cell(place);
        bool const planned = selection_.matches(action::maintenance, row);
        if (!last_ || last_->cell != cell || last_->planned != planned) { // Most rows repeat it.
            auto const known = meanings_.find(cell);
            auto const down = planned                    ? 0.
                              : known != meanings_.end() ? known->second
                                                         : meaning_of(row);
            if (!planned && known == meanings_.end() && meanings_.size() < values_max)
                meanings_.emplace(cell, down);
            auto& values = down > 0. ? tally.counted : tally.not_counted;
            bool const is_tallied =
                !(down > 0. && down < 1.) && (values.size() < values_max || values.contains(cell));
            last_ = result{std::string(cell), planned, down,
                           is_tallied ? &values[std::string(cell)] : nullptr};
        }
        if (counts && last_->rows != nullptr)
            ++*last_->rows;
        return {at, last_->down, row.line, planned};
    }

    [[nodiscard]] bool is_one_up() const { return is_one_up_; }

    /// The values that have counted as up.
    [[nodiscard]] std::vector<std::string> words_for_up() const
    {
        std::vector<std::string> words;
        for (auto const& [word, down] : meanings_)
            if (down == 0.)
                words.push_back(word);
        return words;
    }
    /// Whether such a value cannot be the failure that an --only has named in vain.
    [[nodiscard]] bool is_up(std::string const& word) const
    {
        return says_up(word) || names(action::except, word) || (is_one_up_ && share_in(word)) ||
               is_one_of(word,
                         {"pass", "passed", "success", "successful", "succeeded", "good", "yes"}) ||
               (word.size() == 3 && is_number(word) && word[0] == '2') ||
               (is_set(word) && names(action::only, "false")) ||
               (is_clear(word) && (names(action::only, "1") || names(action::only, "true")));
    }

    std::size_t place;
    status_tally tally;
    std::string obstacle;    ///< the first unknown word; those count as down for comparisons
    bool has_known = false;  ///< Some cell is a result.
    bool has_outage = false; ///< Some cell is false, or a share below 1.
    bool may_be_up = false;  ///< Some cell says neither "down" nor the stage of a ticket.

private:
    using action = row_filter::action;
    static constexpr std::size_t values_max = 1000;

    struct result {
        std::string cell;
        bool planned;
        std::optional<double> down;
        std::size_t* rows; ///< in the tally
    };

    [[nodiscard]] bool names(action does, std::string_view value) const
    {
        return selection_.matches(does, {0, std::vector(place + 1, value)}, place);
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
        has_outage = has_outage || share_in(cell).value_or(1) < 1;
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
    std::optional<result> last_;
};

} // namespace tool::detail

#endif
