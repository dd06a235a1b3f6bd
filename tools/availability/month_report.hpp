// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MONTH_REPORT_HPP
#define PERDURE_TOOLS_AVAILABILITY_MONTH_REPORT_HPP

#include "incidents.hpp"
#include <perdure/availability/slo.hpp>
#include <perdure/availability/text.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdio>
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

/// A month's downtime against its objective.
struct month_report {
    double percent;                ///< the objective, of the time up
    std::chrono::year_month month; ///< by the clock of the list
    std::chrono::milliseconds length;
    std::chrono::milliseconds gone; ///< of the month; all of it once it is over
    std::chrono::milliseconds down; ///< times that overlap count once
    std::chrono::milliseconds budget;
    std::size_t incidents = 0;        ///< that reach into the month
    bool lasting = false;             ///< one of them has not ended
    std::optional<time_point> latest; ///< the start of the list's last incident, in any month

    [[nodiscard]] bool met() const { return down <= budget; }
    [[nodiscard]] bool over() const { return gone == length; }
};

/** Adds up what the incidents take of one month.
 *  @param now      by the same clock as the list; incidents that last go on until then
 *  @throws std::invalid_argument if the month has not begun, or an incident lies ahead of `now`
 */
inline month_report report_month(incident_list const& list, double percent,
                                 std::chrono::year_month month, time_point now)
{
    using namespace std::chrono;
    time_point const begin = sys_days(month / 1);
    time_point const end = sys_days((month + months(1)) / 1);
    if (now < begin) {
        throw std::invalid_argument("the month has not begun yet");
    }
    month_report r{percent, month, end - begin, std::min(now, end) - begin, {}, {}, 0, false, {}};
    r.budget =
        milliseconds(std::llround((100 - percent) / 100 * static_cast<double>(r.length.count())));
    std::vector<std::pair<time_point, time_point>> spans;
    for (auto const& x : list.incidents) {
        if (x.begin > now + days(1)) { // clocks of two places differ by less
            throw text_error(x.line, "the incident starts in the future");
        }
        r.latest = std::max(r.latest.value_or(x.begin), x.begin);
        auto const from = std::max(x.begin, begin);
        auto const until = std::min({x.end.value_or(now), now, end});
        if (from < until) {
            spans.emplace_back(from, until);
            r.lasting = r.lasting || !x.end;
        }
    }
    r.incidents = spans.size();
    std::ranges::sort(spans);
    time_point covered = begin;
    for (auto const& [from, until] : spans) {
        r.down += std::max(until - std::max(from, covered), milliseconds(0));
        covered = std::max(covered, until);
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

/// "2026-11". @throws std::invalid_argument if it is none
inline std::chrono::year_month read_month(std::string const& text)
{
    detail::time_scanner in(text);
    auto const year = in.digits();
    bool const joined = in.accept('-');
    auto const month = in.digits();
    std::chrono::year_month const result{
        std::chrono::year(detail::small_number(year)),
        std::chrono::month(static_cast<unsigned>(detail::small_number(month)))};
    if (!joined || year.size() != 4 || month.empty() || month.size() > 2 || !in.done() ||
        !result.ok()) {
        throw std::invalid_argument("the month is '" + text + "'; write it as 2026-11");
    }
    return result;
}

namespace detail {

inline std::string month_name(std::chrono::year_month m)
{
    static constexpr char const* names[] = {"January",   "February", "March",    "April",
                                            "May",       "June",     "July",     "August",
                                            "September", "October",  "November", "December"};
    return std::string(names[static_cast<unsigned>(m.month()) - 1]) + " " +
           std::to_string(static_cast<int>(m.year()));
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

} // namespace detail

/// The answer in one line, and the numbers behind it.
inline void print_month(month_report const& r, std::ostream& out)
{
    using detail::percentage;
    using perdure::availability::duration;
    using perdure::availability::to_text;
    auto const days = [](std::chrono::milliseconds t) {
        return percentage(static_cast<double>(t.count()) / 86400e3, "%.3g");
    };
    out << (r.met() ? "yes" : "no") << (r.over() || !r.met() ? "" : ", so far") << ": "
        << percentage(r.percent) << " is " << (r.met() ? "met" : "missed") << " in "
        << detail::month_name(r.month) << ", with " << to_text(duration(r.down)) << " down of "
        << to_text(duration(r.budget)) << " allowed\n\n";
    out << "objective     " << percentage(r.percent) << "\n";
    out << "month         " << detail::month_name(r.month) << ", "
        << (r.over() ? days(r.length) + " days"
                     : days(r.gone) + " of " + days(r.length) + " days gone")
        << "\n";
    out << "downtime      " << to_text(duration(r.down)) << " in " << r.incidents
        << (r.incidents == 1 ? " incident" : " incidents") << (r.lasting ? ", one still lasts" : "")
        << "\n";
    out << "budget        " << to_text(duration(r.budget)) << ", "
        << (r.met() ? to_text(duration(r.budget - r.down)) + " left"
                    : to_text(duration(r.down - r.budget)) + " overspent")
        << "\n";
    out << "last incident " << (r.latest ? detail::iso_time(*r.latest) : "none in the list")
        << "\n";
}

inline void print_month_json(month_report const& r, std::ostream& out)
{
    auto const seconds = [](std::chrono::milliseconds t) {
        return detail::percentage(static_cast<double>(t.count()) / 1000, "%.15g");
    };
    char month[16];
    std::snprintf(month, sizeof month, "%04d-%02u", static_cast<int>(r.month.year()),
                  static_cast<unsigned>(r.month.month()));
    out << "{\n  \"met\": " << (r.met() ? "true" : "false")
        << ",\n  \"objective_percent\": " << detail::percentage(r.percent, "%.15g")
        << ",\n  \"month\": \"" << month
        << "\",\n  \"month_over\": " << (r.over() ? "true" : "false")
        << ",\n  \"incidents\": " << r.incidents << ",\n  \"down_seconds\": " << seconds(r.down)
        << ",\n  \"budget_seconds\": " << seconds(r.budget)
        << ",\n  \"left_seconds\": " << seconds(r.budget - r.down) << "\n}\n";
}

} // namespace tool

#endif
