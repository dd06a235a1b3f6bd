// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP

#include "check_table.hpp"
#include "incidents.hpp"
#include "period_report.hpp"
#include "range_query.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

// Turns the user's files and options into the report of one period.
namespace tool {

/// The windows of a maintenance file that count. A column of the same title need not mean the same
/// in both lists: "Monitor=shop" should select windows, but "Severity=major" should not.
enum class window_choice { unknown, all, matching };

struct period_question {
    double percent = 0;
    std::optional<period> when{};                                   ///< nothing: the current month
    std::string incidents{};                                        ///< the list's text
    std::vector<std::pair<std::string, std::string>> maintenance{}; ///< names and texts of files
    date_order dates = date_order::unknown;
    column_names columns{};
    std::vector<row_filter> filters{};
    window_choice windows = window_choice::unknown;
    std::optional<std::chrono::milliseconds> last{};     ///< a rolling period, in place of `when`
    std::optional<std::chrono::milliseconds> interval{}; ///< of samples
    bool gaps_are_up = false;                            ///< in place of being left out

    [[nodiscard]] period period_at(time_point now) const
    {
        std::chrono::year_month_day const today(std::chrono::floor<std::chrono::days>(now));
        auto const rolling = last ? std::optional(time_span(now - *last, now)) : std::nullopt;
        return when.value_or(period{today.year() / today.month(), 1, rolling});
    }
};

namespace detail {

inline incident_list read_any_list(period_question const& q, time_span const& period)
{
    if (trimmed(q.incidents).empty())
        throw std::invalid_argument("the input is empty");
    if (is_json(q.incidents))
        return read_range_query(q.incidents, q.filters, q.interval);
    if (has_checks(q.incidents, q.columns))
        return read_checks(q.incidents, q.dates, q.columns, q.filters, q.interval);
    if (q.interval)
        throw std::invalid_argument("--interval is for samples; if each row is one check, say "
                                    "--columns time=TITLE,result=TITLE");
    return read_incidents(q.incidents, q.dates, q.columns, q.filters, period);
}

/// report_period() refuses incidents in the future, but those after the period cannot change it.
inline void skip_future(incident_list& list, period when, time_point now)
{
    auto const is_skipped = [&](incident const& x) {
        return !x.planned && x.begin > now + clock_lead_max && x.begin >= when.span().second;
    };
    for (auto const& x : list.incidents)
        if (is_skipped(x))
            list.skipped.emplace_back(starts_in_future(x).what());
    std::erase_if(list.incidents, is_skipped);
}

/// A filter on the status says what downtime is, so it does not concern windows.
inline std::vector<row_filter> filters_of_windows(std::vector<row_filter> filters,
                                                  incident_list const& list)
{
    for (auto const& status : list.statuses)
        std::erase_if(filters,
                      [&](row_filter const& f) { return lower(f.title) == lower(status.title); });
    return filters;
}

} // namespace detail

/** Answers the question. The list's times decide which of the two clocks applies.
 *  @throws std::invalid_argument if a list is wrong, or the answer would be a guess
 */
inline period_report judge(period_question const& q, time_point utc_now, time_point local_now)
{
    time_span const by_either_clock(q.period_at(std::min(utc_now, local_now)).span().first,
                                    q.period_at(std::max(utc_now, local_now)).span().second);
    auto list = detail::read_any_list(q, by_either_clock);
    if (q.gaps_are_up)
        list.watched.reset();
    auto const now = list.zoned ? utc_now : local_now;
    auto when = q.period_at(now);
    detail::skip_future(list, when, now);
    if (q.last) // The list's clock may be ahead, and its newest incidents must count.
        when = q.period_at(detail::present_of(list, now));

    auto const report_with = [&](std::vector<row_filter> const& filters) {
        auto whole = list;
        for (auto const& [file, text] : q.maintenance) {
            try {
                add_maintenance(whole, read_maintenance(text, q.dates, filters, when.span()));
            } catch (std::invalid_argument const& e) {
                throw std::invalid_argument(file + ": " + e.what());
            }
        }
        return report_period(whole, q.percent, when, now);
    };
    auto const filters = detail::filters_of_windows(q.filters, list);
    if (q.windows == window_choice::matching)
        return report_with(filters);
    auto report = report_with({});
    if (q.windows == window_choice::unknown) {
        perdure::availability::duration const hidden = report_with(filters).down - report.down;
        if (hidden.count() > 0)
            throw std::invalid_argument(
                "--maintenance-file has windows that do not match the filters, and they would "
                "hide " +
                perdure::availability::to_text(hidden) +
                " of downtime; say --windows matching to leave them out, or --windows all");
    }
    return report;
}

} // namespace tool

#endif
