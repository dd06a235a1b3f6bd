// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_QUESTION_HPP

#include "history.hpp"
#include "period_report.hpp"

#include <algorithm>
#include <chrono>
#include <ctime>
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
    gap_choice gaps = gap_choice::unknown;
    service_choice services = service_choice::unknown;

    [[nodiscard]] period period_at(time_point now) const
    {
        std::chrono::year_month_day const today(std::chrono::floor<std::chrono::days>(now));
        auto const rolling = last ? std::optional(time_span(now - *last, now)) : std::nullopt;
        return when.value_or(period{today.year() / today.month(), 1, rolling});
    }
};

namespace detail {

/// How far this machine's clock is ahead of UTC. Unlike current_zone(), localtime() obeys TZ.
inline std::chrono::seconds local_offset_at(time_point utc)
{
    using namespace std::chrono;
    auto const at = floor<seconds>(utc);
    std::time_t const count = at.time_since_epoch().count();
    auto const* const t = std::localtime(&count);
    return t == nullptr ? 0s
                        : sys_days(year(t->tm_year + 1900) / (t->tm_mon + 1) / t->tm_mday) +
                              hours(t->tm_hour) + minutes(t->tm_min) + seconds(t->tm_sec) - at;
}

/// If local times lack only the hour that this machine's clock skips in spring, no check is missing.
inline void drop_skipped_hours(incident_list& list)
{
    using namespace std::chrono;
    auto const step = std::min<milliseconds>(list.interval, 1h) + 1min;
    for (auto& [from, until] : list.gaps) {
        auto const due = from - local_offset_at(from - 24h);
        auto const skipped = local_offset_at(due + 1min) - local_offset_at(due - step);
        if (skipped > 0s && until < from + skipped + step)
            from = std::min<time_point>(from + skipped, until);
    }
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

} // namespace detail

/// The list's times decide which of the two clocks applies. @throws std::invalid_argument
inline period_report judge(period_question const& q, time_point utc_now, time_point local_now)
{
    using namespace detail;
    time_span const by_either_clock(q.period_at(std::min(utc_now, local_now)).span().first,
                                    q.period_at(std::max(utc_now, local_now)).span().second);
    auto list =
        read_history(q.incidents, {q.dates, q.columns, q.filters, q.interval, q.services, q.gaps},
                     by_either_clock);
    if (q.gaps != gap_choice::unknown)
        list.gaps.clear();
    if (!list.zoned)
        drop_skipped_hours(list);
    if (q.gaps == gap_choice::up) {
        list.watched.reset();
        list.extents.clear();
    }
    auto const now = list.zoned ? utc_now : local_now;
    auto when = q.period_at(now);
    skip_future(list, when, now);
    if (q.last) // The list's clock may be ahead, and its newest incidents must count.
        when = q.period_at(present_of(list, now));
    if (q.maintenance.empty())
        return report_period(std::move(list), q.percent, when, now);

    // A filter on the status says what downtime is, so it does not concern windows.
    auto filters = q.filters;
    for (auto const& status : list.statuses)
        std::erase_if(filters,
                      [&](auto const& f) { return lower(f.title) == lower(status.title); });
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
    if (q.windows == window_choice::all)
        return report;
    if (auto const hidden = report_with(filters).most - report.most; hidden.count() > 0)
        throw std::invalid_argument(
            "--maintenance-file has windows that do not match the filters, and they would hide " +
            amount(hidden) +
            " of downtime; say --windows matching to leave them out, or --windows all");
    return report;
}

} // namespace tool

#endif
