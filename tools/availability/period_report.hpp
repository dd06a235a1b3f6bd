// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP

#include "incidents.hpp"
#include "plain_text.hpp"
#include <perdure/availability/slo.hpp>
#include <perdure/availability/text.hpp>
#include <perdure/detail/valid_text.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdio>
#include <map>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

// "Do we meet 99.9 % this month?"
namespace tool {

/// A month, quarter or year of the calendar, by the clock of the list.
struct period {
    std::chrono::year_month first;
    int months = 1; ///< 1, 3 or 12

    [[nodiscard]] std::string kind() const
    {
        return months == 1 ? "month" : months == 3 ? "quarter" : "year";
    }
    [[nodiscard]] time_span span() const
    {
        using std::chrono::sys_days;
        return {sys_days(first / 1), sys_days((first + std::chrono::months(months)) / 1)};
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

    [[nodiscard]] bool met() const { return down <= budget; }
    [[nodiscard]] bool over() const { return gone == length; }
};

namespace detail {

/// Sorts spans, and joins those that touch.
inline std::vector<time_span> merged(std::vector<time_span> spans)
{
    std::ranges::sort(spans);
    std::vector<time_span> out;
    for (auto const& span : spans) {
        if (out.empty() || out.back().second < span.first) {
            out.push_back(span);
        }
        out.back().second = std::max(out.back().second, span.second);
    }
    return out;
}

inline std::chrono::milliseconds covered_by(std::vector<time_span> const& spans)
{
    std::chrono::milliseconds sum{};
    for (auto const& [from, until] : merged(spans)) {
        sum += until - from;
    }
    return sum;
}

/// @param windows  as merged() returns them
inline bool is_within(time_span const& span, std::vector<time_span> const& windows)
{
    auto const window = std::ranges::lower_bound(windows, span.second, {}, &time_span::second);
    return window != windows.end() && window->first <= span.first;
}

inline constexpr std::chrono::days clock_lead_max{1};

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

/** Adds up the downtime of one period outside its maintenance windows. These do not shorten the budget.
 *  @param now      by the list's clock, or up to a day behind it; incidents that last go on until then
 *  @throws std::invalid_argument if the period has not begun, or an incident lies further ahead
 */
inline period_report report_period(incident_list const& list, double percent, period when,
                                   time_point now)
{
    using namespace std::chrono;
    now = detail::present_of(list, now);
    time_point const begin = when.span().first;
    time_point const end = when.span().second;
    if (now < begin) {
        throw std::invalid_argument("the " + when.kind() + " has not begun yet");
    }
    period_report r{percent, when, end - begin, std::min(now, end) - begin, {}, {}, 0, false, {}};
    r.source = list;
    r.budget =
        milliseconds(std::llround((100 - percent) / 100 * static_cast<double>(r.length.count())));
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
    auto const planned = detail::covered_by(windows);
    r.down = detail::covered_by(spans) - planned;
    if (!windows.empty()) {
        r.maintenance = planned;
    }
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
    double percent = 0;
    auto const [end, error] =
        std::from_chars(number.data(), number.data() + number.size(), percent);
    if (error != std::errc{} || end != number.data() + number.size() ||
        !(percent >= 1 && percent < 100)) {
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

/// As read_period() reads it.
inline std::string period_text(period p)
{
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
    if (p.months != 1) {
        return period_text(p);
    }
    static constexpr char const* names[] = {"January",   "February", "March",    "April",
                                            "May",       "June",     "July",     "August",
                                            "September", "October",  "November", "December"};
    return std::string(names[static_cast<unsigned>(p.first.month()) - 1]) + " " +
           std::to_string(static_cast<int>(p.first.year()));
}
inline std::string percentage(double x, char const* format = "%.10g %%")
{
    char text[40];
    std::snprintf(text, sizeof text, format, x);
    return text;
}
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

/// "'Down' in 2 rows, 'Slow' in 1 row"
inline std::string tally_text(std::map<std::string, std::size_t> const& values)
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

inline void print_reading(incident_list const& list, std::ostream& out)
{
    char const* separator = "columns       ";
    for (auto const& [role, title] : list.columns) {
        out << std::exchange(separator, ", ") << role << "=" << plain(title);
    }
    out << "\n";
    if (list.statuses.empty()) {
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

inline void print_reading_json(incident_list const& list, std::ostream& out)
{
    using perdure::detail::json_text;
    auto const object = [](auto const& pairs, auto const& to_json) {
        std::string text;
        for (auto const& [key, value] : pairs) {
            text += (text.empty() ? "" : ", ") + json_text(key) + ": " + to_json(value);
        }
        return "{" + text + "}";
    };
    auto const number = [](std::size_t n) { return std::to_string(n); };
    out << ",\n  \"columns\": " << object(list.columns, json_text) << ",\n  \"statuses\": [";
    char const* separator = "";
    for (auto const& status : list.statuses) {
        out << std::exchange(separator, ", ") << "{\"column\": " << json_text(status.title)
            << ", \"counted\": " << object(status.counted, number)
            << ", \"not_counted\": " << object(status.not_counted, number) << "}";
    }
    out << "],\n  \"skipped_rows\": " << list.skipped.size();
}

} // namespace detail

/// The answer in one line, and the numbers behind it.
inline void print_period(period_report const& r, std::ostream& out)
{
    using detail::percentage;
    using perdure::availability::duration;
    using perdure::availability::to_text;
    auto const days = [](std::chrono::milliseconds t) {
        return percentage(static_cast<double>(t.count()) / 86400e3, "%.3g");
    };
    out << (r.met() ? "yes" : "no") << (r.over() || !r.met() ? "" : ", so far") << ": "
        << percentage(r.percent) << " is " << (r.met() ? "met" : "missed") << " in "
        << detail::period_name(r.when) << ", with " << to_text(duration(r.down)) << " down of "
        << to_text(duration(r.budget)) << " allowed\n\n";
    out << "objective     " << percentage(r.percent) << "\n";
    out << r.when.kind() << std::string(14 - r.when.kind().size(), ' ')
        << detail::period_name(r.when) << ", "
        << (r.over() ? days(r.length) + " days"
                     : days(r.gone) + " of " + days(r.length) + " days gone")
        << "\n";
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
            << detail::iso_time(x->begin) << " to " << detail::iso_time(*x->end) << ", in line "
            << x->line << (r.incidents == 0 ? ", not counted\n" : "\n");
    }
    detail::print_reading(r.source, out);
}

inline void print_period_json(period_report const& r, std::ostream& out)
{
    auto const seconds = [](std::chrono::milliseconds t) {
        return detail::percentage(static_cast<double>(t.count()) / 1000, "%.15g");
    };
    out << "{\n  \"met\": " << (r.met() ? "true" : "false")
        << ",\n  \"objective_percent\": " << detail::percentage(r.percent, "%.15g") << ",\n  \""
        << r.when.kind() << "\": \"" << detail::period_text(r.when) << "\",\n  \"" << r.when.kind()
        << "_over\": " << (r.over() ? "true" : "false");
    detail::print_reading_json(r.source, out);
    if (auto const& x = r.longest) {
        out << ",\n  \"longest\": {\"line\": " << x->line << ", \"start\": \""
            << detail::iso_time(x->begin) << "\", \"seconds\": " << seconds(*x->end - x->begin)
            << "}";
    }
    out << ",\n  \"incidents\": " << r.incidents << ",\n  \"down_seconds\": " << seconds(r.down)
        << (r.maintenance ? ",\n  \"maintenance_seconds\": " + seconds(*r.maintenance) : "")
        << ",\n  \"budget_seconds\": " << seconds(r.budget)
        << ",\n  \"left_seconds\": " << seconds(r.budget - r.down) << "\n}\n";
}

} // namespace tool

#endif
