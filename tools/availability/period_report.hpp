// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP

#include "incidents.hpp"
#include "json_report.hpp"
#include "time_spans.hpp"
#include <perdure/availability/slo.hpp>
#include <perdure/availability/text.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdio>
#include <optional>
#include <ostream>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// "Do we meet 99.9 % this month?"
namespace tool {

/// A month, quarter or year of the calendar, or a rolling period, by the clock of the list.
struct period {
    std::chrono::year_month first;
    int months = 1;                     ///< 1, 3 or 12
    std::optional<time_span> rolling{}; ///< ends now, and replaces the months

    [[nodiscard]] std::string kind() const
    {
        return rolling ? "period" : months == 1 ? "month" : months == 3 ? "quarter" : "year";
    }
    [[nodiscard]] time_span span() const
    {
        using std::chrono::sys_days;
        return rolling ? *rolling
                       : time_span(sys_days(first / 1),
                                   sys_days((first + std::chrono::months(months)) / 1));
    }
};

/// A period's downtime against its objective.
struct period_report {
    double percent; ///< the objective, of the time up
    period when;
    std::chrono::milliseconds length;
    std::chrono::milliseconds gone; ///< of the period; all of it once it is over
    std::chrono::milliseconds down; ///< times that overlap count once
    std::chrono::milliseconds budget;
    std::size_t incidents = 0;        ///< that reach into the period
    bool lasting = false;             ///< one of them has not ended
    std::optional<time_point> latest; ///< the start of the list's last incident, in any period
    /// The length of the maintenance windows so far; nothing if the list has none.
    std::optional<std::chrono::milliseconds> maintenance{};
    /// The longest of `incidents`, or of the whole list if there are none, because a misread length
    /// may be the reason. It is not cut to the period, and ends now if it lasts.
    std::optional<incident> longest{};
    incident_list source{}; ///< shows how the file was read
    // These are merged, and lie in the part of the period that is gone.
    std::vector<time_span> outages{}; ///< without their parts in `windows`
    std::vector<time_span> windows{}; ///< of maintenance
    std::vector<time_span> unwatched{};
    std::chrono::milliseconds watched{}; ///< `gone` without `unwatched`

    /// The availability in the watched time so far, in percent.
    [[nodiscard]] double reached() const
    {
        return watched.count() == 0 ? 100
                                    : 100 * static_cast<double>((watched - down).count()) /
                                          static_cast<double>(watched.count());
    }
    [[nodiscard]] bool met() const { return down <= budget; }
    [[nodiscard]] bool over() const { return gone == length; }
};

namespace detail {

inline constexpr std::chrono::days clock_lead_max{1};

inline std::string iso_time(time_point t)
{
    using namespace std::chrono;
    auto const day = floor<days>(t);
    year_month_day const date(day);
    hh_mm_ss const clock(floor<minutes>(t - day));
    char text[80];
    std::snprintf(text, sizeof text, "%04d-%02u-%02u %02d:%02d", static_cast<int>(date.year()),
                  static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                  static_cast<int>(clock.hours().count()),
                  static_cast<int>(clock.minutes().count()));
    return text;
}

[[noreturn]] inline void refuse_unwatched(std::vector<time_span> const& watched, period when,
                                          time_point now)
{
    auto const range = [](time_point from, time_point until) {
        return "from " + iso_time(from) + " to " + iso_time(until);
    };
    throw std::invalid_argument(
        "the file covers none of the " + when.kind() + " " +
        range(when.span().first, when.span().second) +
        (watched.empty() || watched.front().first == time_point::min()
             ? ""
             : "; it reaches " +
                   range(watched.front().first,
                         watched.back().second == time_point::max() ? now : watched.back().second) +
                   ". Choose a period with --month, --quarter, --year or --last"));
}

inline text_error starts_in_future(incident const& x)
{
    return {x.line, "the incident starts in the future"};
}

/** The present by the list's clock. That is ahead of ours if an incident starts after `now`.
 *  @throws text_error if it would be more than a day ahead
 */
inline time_point present_of(incident_list const& list, time_point now)
{
    auto const limit = now + clock_lead_max;
    auto present = now;
    for (auto const& x : list.incidents) {
        if (x.planned || x.begin <= now) {
            continue;
        }
        if (x.begin > limit) {
            throw starts_in_future(x);
        }
        present = std::max(present, std::min(x.end.value_or(x.begin), limit));
    }
    return list.zoned ? now : present; // UTC is the same everywhere.
}

} // namespace detail

/** Adds up the downtime of one period outside its maintenance windows. These do not shorten the
 *  budget, but time that nobody has watched does.
 *  @param now      by the list's clock, or up to a day behind it; incidents that last go on until then
 *  @throws std::invalid_argument if the period has not begun or was never watched, or an incident
 *          lies further ahead
 */
inline period_report report_period(incident_list source, double percent, period when,
                                   time_point now)
{
    using namespace std::chrono;
    now = detail::present_of(source, now);
    time_point const begin = when.span().first;
    time_point const end = when.span().second;
    if (now < begin) {
        throw std::invalid_argument("the " + when.kind() + " has not begun yet");
    }
    period_report r{percent, when, end - begin, std::min(now, end) - begin, {}, {}, 0, false, {}};
    auto const& list = r.source = std::move(source);
    auto const clipped = [&](incident const& x) {
        return time_span(std::clamp(x.begin, begin, begin + r.gone),
                         std::clamp(x.end.value_or(now), begin, begin + r.gone));
    };
    std::vector<time_span> spans;
    for (auto const& x : list.incidents) {
        if (x.planned) {
            spans.push_back(clipped(x));
        }
    }
    auto const windows = detail::merged(spans);
    auto const keep_longer = [now](std::optional<incident>& longest, incident const& x) {
        auto const until = x.end.value_or(std::max(now, x.begin));
        if (!longest || until - x.begin > *longest->end - longest->begin) {
            longest = incident{x.line, x.begin, until};
        }
    };
    std::optional<incident> longest_of_all;
    for (auto const& x : list.incidents) {
        if (x.planned) {
            continue;
        }
        r.latest = std::max(r.latest.value_or(x.begin), x.begin);
        if (auto const span = clipped(x);
            span.first < span.second && !detail::is_within(span, windows)) {
            spans.push_back(span);
            ++r.incidents;
            r.lasting = r.lasting || !x.end;
            keep_longer(r.longest, x);
        }
        keep_longer(longest_of_all, x);
    }
    r.longest = r.longest ? r.longest : longest_of_all;
    r.windows = windows;
    r.outages = detail::without(detail::merged(std::move(spans)), windows);
    r.down = detail::covered_by(r.outages);
    if (!windows.empty()) {
        r.maintenance = detail::covered_by(windows);
    }
    if (list.watched) {
        r.unwatched =
            detail::without(detail::without({{begin, begin + r.gone}}, *list.watched), r.outages);
    }
    auto const unwatched = detail::covered_by(r.unwatched);
    r.watched = r.gone - unwatched;
    if (r.watched.count() == 0 && unwatched.count() != 0) {
        detail::refuse_unwatched(*list.watched, when, now);
    }
    r.budget = milliseconds(
        std::llround((100 - percent) / 100 * static_cast<double>((r.length - unwatched).count())));
    return r;
}

/// "99.9", "99,9 %": a percentage below 100. @throws std::invalid_argument if it is none
inline double read_objective(std::string text)
{
    std::ranges::replace(text, ',', '.');
    auto number = detail::trimmed(text);
    if (number.ends_with('%')) {
        number = detail::trimmed(number.substr(0, number.size() - 1));
    }
    double const percent = detail::number_in<double>(number).value_or(0);
    if (!(percent >= 1 && percent < 100)) {
        throw std::invalid_argument("the objective is '" + text +
                                    "'; it must be a percentage from 1 to below 100, as 99.9");
    }
    return percent;
}

/// "2026-11", "2026-Q4" or "2026", for 1, 3 or 12 months. @throws std::invalid_argument if it is none
inline period read_period(std::string const& text, int months)
{
    detail::time_scanner in(text);
    auto const year = in.digits();
    int number = 1; // of the period in its year
    if (months != 12) {
        in.accept('-');
        number = in.word() == (months == 3 ? "q" : "") ? detail::small_number(in.digits()) : 0;
    }
    if (year.size() != 4 || number < 1 || number > 12 / months || !in.done()) {
        throw std::invalid_argument("the " + period{{}, months}.kind() + " is '" + text +
                                    "'; write it as 2026" +
                                    (months == 1   ? "-11"
                                     : months == 3 ? "-Q4"
                                                   : ""));
    }
    return {std::chrono::year(detail::small_number(year)) / ((number - 1) * months + 1), months};
}

namespace detail {

/// "30 days", "90 minutes": in the largest unit that divides the length.
inline std::string length_text(std::chrono::milliseconds length)
{
    for (auto const& [name, unit] : {std::pair{" day", 86'400'000},
                                     {" hour", 3'600'000},
                                     {" minute", 60'000},
                                     {" second", 1000}}) {
        if (length.count() % unit == 0) {
            return std::to_string(length.count() / unit) + name +
                   (length.count() == unit ? "" : "s");
        }
    }
    return std::to_string(length.count()) + " ms";
}

/// A period of the calendar is as read_period() reads it.
inline std::string period_text(period p)
{
    if (p.rolling) {
        return "the last " + length_text(p.rolling->second - p.rolling->first);
    }
    auto const month = static_cast<unsigned>(p.first.month());
    auto text = std::to_string(static_cast<int>(p.first.year()));
    if (p.months == 1) {
        text += (month < 10 ? "-0" : "-") + std::to_string(month);
    } else if (p.months == 3) {
        text += "-Q" + std::to_string((month + 2) / 3);
    }
    return text;
}
inline std::string period_name(period p)
{
    if (p.rolling || p.months != 1) {
        return period_text(p);
    }
    return std::string(month_names[static_cast<unsigned>(p.first.month()) - 1]) + " " +
           std::to_string(static_cast<int>(p.first.year()));
}

/// "'Down' in 2 rows, 'Slow' in 1 row"
inline std::string tally_text(status_tally::counts const& values)
{
    constexpr std::size_t shown_max = 10;
    std::string text;
    std::size_t shown = 0;
    for (auto const& [value, rows] : values) {
        if (shown++ == shown_max) {
            return text + ", and " + std::to_string(values.size() - shown_max) + " more";
        }
        text += (text.empty() ? "" : ", ") + plain(in_quotes(value)) + " in " +
                std::to_string(rows) + (rows == 1 ? " row" : " rows");
    }
    return text.empty() ? "none" : text;
}

/// Rounds down, so that a miss never looks like its objective, and a gap never like 100 %.
inline std::string rounded_down(double percent, int decimals)
{
    double const scale = std::pow(10., decimals);
    return short_number(std::floor(percent * scale + 1e-6) / scale, "%.12g %%");
}
inline std::string watched_share(period_report const& r)
{
    double const percent = 100 * static_cast<double>(r.watched.count()) /
                           std::max(static_cast<double>(r.gone.count()), 1.);
    return percent < 0.1 ? short_number(percent, "%.2g %%")
                         : rounded_down(std::min(percent, r.unwatched.empty() ? 100 : 99.9), 1);
}

inline std::string amounts(period_report const& r)
{
    using perdure::availability::duration;
    using perdure::availability::to_text;
    return "with " + to_text(duration(r.down)) + " down of " + to_text(duration(r.budget)) +
           " allowed";
}
inline std::string verdict(period_report const& r)
{
    return std::string(r.met() ? "yes" : "no") + (r.over() || !r.met() ? "" : ", so far") +
           (r.source.is_partial ? ", by partial data: " : ": ") +
           short_number(r.percent, "%.10g %%") + " is " + (r.met() ? "met" : "missed") + " in " +
           period_name(r.when) + ", " + amounts(r);
}

inline std::string reached_text(period_report const& r)
{
    // Two digits follow the last nine of the objective or of the result.
    double const least = r.down.count() == 0 ? 1 : std::min(100 - r.reached(), 100 - r.percent);
    int const decimals = std::clamp(static_cast<int>(std::ceil(1 - std::log10(least))), 3, 9);
    return rounded_down(r.reached(), decimals) + " reached" +
           (r.unwatched.empty() ? ""
                                : " in the " + watched_share(r) + " of the time that was watched");
}

inline std::vector<std::string> warnings_of(incident_list const& list)
{
    auto all = list.warnings;
    for (auto const& status : list.statuses) {
        std::set<std::string> values;
        for (auto const& counted : status.counted) {
            values.insert(lower(counted.first));
        }
        if (values.size() > 1) {
            all.push_back("several values of " + in_quotes(status.title) +
                          " count as downtime: " + tally_text(status.counted) +
                          "; choose with --only '" + status.title + "=VALUE'");
        }
    }
    return all;
}

inline void print_reading(incident_list const& list, std::ostream& out)
{
    if (list.samples != 0) {
        out << "samples       " << list.samples << ", each for " << length_text(list.interval)
            << "\n";
    }
    char const* separator = "columns       ";
    for (auto const& [role, title] : list.columns) {
        out << std::exchange(separator, ", ") << role << "=" << plain(title);
    }
    out << (list.columns.empty() ? "" : "\n");
    if (list.statuses.empty() && list.samples == 0) {
        out << "status        no column; all rows are downtime, unless --only or --except selects "
               "some\n";
    }
    for (auto const& status : list.statuses) {
        out << "status        " << plain(status.title) << "\n";
        out << "  counted     " << tally_text(status.counted) << "\n";
        out << "  not counted " << tally_text(status.not_counted) << "\n";
    }
    if (!list.skipped.empty()) {
        out << "bad rows      " << list.skipped.size() << " outside the period, skipped\n";
    }
}

} // namespace detail

/// The answer in one line, and the numbers behind it.
inline void print_period(period_report const& r, std::ostream& out)
{
    using detail::short_number;
    using perdure::availability::duration;
    using perdure::availability::to_text;
    auto const days = [](std::chrono::milliseconds t) {
        return short_number(static_cast<double>(t.count()) / 86400e3, "%.3g");
    };
    out << detail::verdict(r) << "; " << detail::reached_text(r) << "\n";
    for (auto const& warning : detail::warnings_of(r.source)) {
        out << "note: " << detail::plain(warning) << "\n";
    }
    out << "\n";
    out << "objective     " << short_number(r.percent, "%.10g %%") << "\n";
    out << r.when.kind() << std::string(14 - r.when.kind().size(), ' ')
        << detail::period_name(r.when) << ", "
        << (r.when.rolling ? "until " + detail::iso_time(r.when.rolling->second)
            : r.over()     ? days(r.length) + " days"
                           : days(r.gone) + " of " + days(r.length) + " days gone")
        << "\n";
    if (r.source.watched) {
        out << "watched       " << to_text(duration(r.watched)) << " of "
            << to_text(duration(r.gone));
        if (auto const gaps = r.unwatched.size(); gaps != 0) {
            auto const longest = std::ranges::max(
                r.unwatched, {}, [](time_span const& gap) { return gap.second - gap.first; });
            out << "; " << to_text(duration(r.gone - r.watched)) << " in " << gaps
                << (gaps == 1 ? " gap" : " gaps") << " not judged, the longest from "
                << detail::iso_time(longest.first) << " to " << detail::iso_time(longest.second);
        }
        out << "\n";
    }
    out << "downtime      " << to_text(duration(r.down)) << " in " << r.incidents
        << (r.incidents == 1 ? " incident" : " incidents") << (r.lasting ? ", one still lasts" : "")
        << "\n";
    if (r.maintenance) {
        out << "maintenance   " << to_text(duration(*r.maintenance)) << ", not counted\n";
    }
    out << "budget        " << to_text(duration(r.budget)) << ", "
        << (r.met() ? to_text(duration(r.budget - r.down)) + " left"
                    : to_text(duration(r.down - r.budget)) + " overspent")
        << "\n";
    out << "last incident " << (r.latest ? detail::iso_time(*r.latest) : "none in the list")
        << "\n";
    if (auto const& x = r.longest) {
        out << "longest       " << to_text(duration(*x->end - x->begin)) << ", from "
            << detail::iso_time(x->begin) << " to " << detail::iso_time(*x->end)
            << (x->line == 0 ? "" : ", in line " + std::to_string(x->line))
            << (r.incidents == 0 ? ", not counted\n" : "\n");
    }
    detail::print_reading(r.source, out);
}

inline void print_period_json(period_report const& r, std::ostream& out)
{
    using namespace detail;
    auto const seconds = [](std::chrono::milliseconds t) {
        return static_cast<double>(t.count()) / 1000;
    };
    auto const object = [](auto const& pairs) {
        json::object fields;
        for (auto const& [name, value] : pairs)
            fields[name] = value;
        return fields;
    };
    auto const& list = r.source;
    json::array statuses;
    for (auto const& s : list.statuses) {
        statuses.push_back({{"column", s.title},
                            {"counted", object(s.counted)},
                            {"not_counted", object(s.not_counted)}});
    }
    auto const warnings = warnings_of(list);
    json::object report{{"met", r.met()},
                        {"objective_percent", r.percent},
                        {r.when.kind(), period_text(r.when)},
                        {r.when.kind() + "_over", r.over()},
                        {"reached_percent", r.reached()},
                        {"start", iso_time(r.when.span().first)},
                        {"watched_seconds", seconds(r.watched)},
                        {"unwatched_seconds", seconds(r.gone - r.watched)},
                        {"columns", object(list.columns)},
                        {"statuses", statuses},
                        {"skipped_rows", list.skipped.size()},
                        {"warnings", json::array(warnings.begin(), warnings.end())}};
    if (list.is_partial) {
        report["partial"] = true;
    }
    if (list.samples != 0) {
        report.insert({{"samples", list.samples}, {"interval_seconds", seconds(list.interval)}});
    }
    if (auto const& x = r.longest) {
        report["longest"] = {{"line", x->line},
                             {"start", iso_time(x->begin)},
                             {"seconds", seconds(*x->end - x->begin)}};
    }
    report.insert({{"incidents", r.incidents}, {"down_seconds", seconds(r.down)}});
    if (r.maintenance) {
        report["maintenance_seconds"] = seconds(*r.maintenance);
    }
    report.insert(
        {{"budget_seconds", seconds(r.budget)}, {"left_seconds", seconds(r.budget - r.down)}});
    out << laid_out(report);
}

} // namespace tool

#endif
