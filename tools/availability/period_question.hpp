// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP

#include "history.hpp"
#include "period_report.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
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
    input incidents{};                                              ///< or samples
    std::vector<std::pair<std::string, std::string>> maintenance{}; ///< names and texts of files
    date_order dates = date_order::unknown;
    column_names columns{};
    std::vector<row_filter> filters{};
    window_choice windows = window_choice::unknown;
    std::optional<std::chrono::milliseconds> last{};     ///< a rolling period, in place of `when`
    std::optional<std::chrono::milliseconds> interval{}; ///< of samples
    bool gaps_are_up = false;                            ///< in place of being left out
    service_choice services = service_choice::unknown;

    [[nodiscard]] period period_at(time_point now) const
    {
        std::chrono::year_month_day const today(std::chrono::floor<std::chrono::days>(now));
        auto const rolling = last ? std::optional(time_span(now - *last, now)) : std::nullopt;
        return when.value_or(period{today.year() / today.month(), 1, rolling});
    }
};

/// The readings of a file disagree. The text has a line for each, and is safe for a terminal.
struct several_readings : std::invalid_argument {
    using std::invalid_argument::invalid_argument;
};

namespace detail {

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

/// The list's times decide which of the two clocks applies.
inline period_report report_of(period_question const& q, incident_list list,
                               std::vector<row_filter> const& filters, time_point utc_now,
                               time_point local_now)
{
    if (q.gaps_are_up)
        list.watched.reset();
    auto const now = list.zoned ? utc_now : local_now;
    auto when = q.period_at(now);
    skip_future(list, when, now);
    if (q.last) // The list's clock may be ahead, and its newest incidents must count.
        when = q.period_at(present_of(list, now));
    if (q.maintenance.empty())
        return report_period(std::move(list), q.percent, when, now);

    auto const report_with = [&](std::vector<row_filter> const& wanted) {
        auto whole = list;
        for (auto const& [file, text] : q.maintenance) {
            try {
                add_maintenance(whole, read_maintenance(text, q.dates, wanted, when.span()));
            } catch (std::invalid_argument const& e) {
                throw std::invalid_argument(file + ": " + e.what());
            }
        }
        return report_period(std::move(whole), q.percent, when, now);
    };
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

/// Whether the verdicts are the same, and the downtimes differ by at most a tenth.
inline bool agree(std::vector<period_report> const& reports)
{
    auto const [least, most] = std::ranges::minmax_element(reports, {}, &period_report::down);
    return 10 * (most->down - least->down) <= most->down &&
           std::ranges::all_of(reports, [&](auto const& r) { return r.met() == reports[0].met(); });
}

} // namespace detail

/** Answers the question, if all readings of the file agree.
 *  @throws several_readings if they do not; std::invalid_argument if a list is wrong
 */
inline period_report judge(period_question const& q, time_point utc_now, time_point local_now)
{
    using namespace detail;
    time_span const by_either_clock(q.period_at(std::min(utc_now, local_now)).span().first,
                                    q.period_at(std::max(utc_now, local_now)).span().second);
    auto readings = read_history(
        q.incidents, {q.dates, q.columns, q.filters, q.interval, q.services}, by_either_clock);
    auto const filters = filters_of_windows(q.filters, readings.back().list);
    std::vector<period_report> reports;
    std::string lines;
    bool has_obstacle = false;
    for (auto& [flags, list, obstacle] : readings) {
        auto const span = q.period_at(list.zoned ? utc_now : local_now).span();
        if (!obstacle.empty()) {
            has_obstacle = true;
            lines += "\n " + plain(flags + "  " + obstacle);
        } else if (&list == &readings.back().list || !list.watched ||
                   without({span}, *list.watched) != std::vector{span}) { // not a retired service
            reports.push_back(report_of(q, std::move(list), filters, utc_now, local_now));
            lines += "\n " + plain(flags) + "  " + (reports.back().met() ? "met" : "missed") +
                     ", " + amounts(reports.back());
        }
    }
    if (!has_obstacle && agree(reports))
        return std::move(reports.back());
    if (std::ranges::count(readings, readings[0].obstacle, &reading::obstacle) ==
            std::ssize(readings) &&
        has_obstacle)
        throw std::invalid_argument(readings[0].obstacle);
    throw several_readings("the file has several readings, so there is no verdict; choose one:" +
                           lines);
}

} // namespace tool

#endif
