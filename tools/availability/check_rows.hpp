// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CHECK_ROWS_HPP
#define PERDURE_TOOLS_AVAILABILITY_CHECK_ROWS_HPP

#include "check_columns.hpp"
#include "incidents.hpp"
#include "input_text.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tool::detail {

/// Goes through the checks that the filters leave. It keeps none in memory, unless it must sort them.
class check_rows {
public:
    /// Returns false to stop.
    using visitor = std::function<bool(table_row const&, time_point)>;

    check_rows(input const& in, check_columns const& columns, row_selection& selection,
               date_order order)
        : in_(in),
          layout_(columns.layout),
          results_(columns.results),
          selection_(selection),
          order_(order)
    {
    }

    void for_each(visitor const& visit)
    {
        if (sorted_.empty())
            return layout_.stream(in_, [&](table_row const& row) {
                auto const at = time_of(row);
                return !at || visit(row, *at);
            });
        table_row row;
        for (auto const& place : sorted_) {
            auto rest = std::string_view(text_).substr(place.offset);
            row_splitter{layout_.table.separator, place.line}.take(rest, row);
            visit(row, place.at);
        }
    }

    void sort()
    {
        text_ = whole_text(in_, table_bytes_max, "checks that are not in order of time");
        row_splitter splitter{layout_.table.separator};
        table_row row;
        std::size_t offset = 0;
        for (std::string_view rest = text_; splitter.take(rest, row);) {
            refuse_open_quote(splitter);
            if (auto const at = layout_.is_check(row) ? time_of(row) : std::nullopt)
                sorted_.push_back({*at, static_cast<std::uint32_t>(offset),
                                   static_cast<std::uint32_t>(row.line)});
            offset = text_.size() - rest.size();
        }
        std::ranges::stable_sort(sorted_, {}, &row_place::at);
    }

    [[nodiscard]] bool is_zoned() const { return zoned_.value_or(false); }

    /// The number of lost rows above this one.
    [[nodiscard]] std::size_t losses_before(table_row const& row) const
    {
        return static_cast<std::size_t>(std::ranges::lower_bound(lost_lines_, row.line) -
                                        lost_lines_.begin());
    }

private:
    struct row_place {
        time_point at;
        std::uint32_t offset, line;
    };

    /// Returns nothing if the row is lost, or the filters leave it out.
    std::optional<time_point> time_of(table_row const& row)
    {
        auto const& table = layout_.table;
        auto const& columns = table.columns;
        if (row.is_lost) {
            if (lost_lines_.empty() || lost_lines_.back() < row.line)
                lost_lines_.push_back(row.line);
            return {};
        }
        selection_.see(row);
        if (selection_.is_filtered_by_other_than(results_, row))
            return {};
        auto const t = incident_table::time_at(row, columns.begin_day, columns.begin, order_);
        if (!t)
            throw no_time(row.line, table.begin_of(row));
        if (order_ == date_order::unknown && !knows_order_ &&
            (t->ambiguous || t->dotted || t->short_year)) {
            knows_order_ = true;
            order_ = order_of(columns, [this](auto const& see) {
                layout_.stream(in_, [&](table_row const& other) { return see(other), true; });
            });
            return time_of(row);
        }
        bool const has_zone = t->zoned || is_in_utc_;
        if (zoned_.value_or(has_zone) != has_zone)
            throw text_error(row.line, in_quotes(table.begin_of(row)) +
                                           (has_zone ? " has" : " lacks") +
                                           " a distance from UTC, unlike the times before it");
        zoned_ = has_zone;
        if (row.cells.size() > columns.titles.size() &&
            results_.front() + 1 == columns.titles.size())
            throw text_error(row.line, "the row has more cells than there are titles; put quotes "
                                       "around cells that contain the separator");
        return t->at;
    }

    input const& in_;
    check_layout const& layout_;
    std::vector<std::size_t> const& results_;
    row_selection& selection_;
    date_order order_;
    bool knows_order_ = false, is_in_utc_ = layout_.table.columns.is_in_utc();
    std::optional<bool> zoned_;
    std::string text_;
    std::deque<row_place> sorted_;
    std::vector<std::size_t> lost_lines_;
};

} // namespace tool::detail

#endif
