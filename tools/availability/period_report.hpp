// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP
#define PERDURE_TOOLS_AVAILABILITY_PERIOD_REPORT_HPP

#include "incidents.hpp"
#include "time_spans.hpp"
#include <perdure/availability/slo.hpp>
#include <perdure/availability/text.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <format>
#include <optional>
#include <ostream>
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
    std::chrono::milliseconds down; ///< the least that the file allows; overlaps count once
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
    std::vector<time_span> outages{};    ///< without their parts in `windows`
    std::vector<time_span> windows{};    ///< of maintenance
    std::vector<time_span> unclear{};    ///< by rows or columns of unknown meaning
    std::vector<time_span> outside{};    ///< not judged, so it has no budget
    std::vector<time_span> unwatched{};  ///< `outside`, and the gaps between rows
    std::chrono::milliseconds most{};    ///< `down`, `unclear`, and the gaps outside `windows`
    std::optional<time_span> part{};     ///< all that the file covers, if that is not the period
    std::chrono::milliseconds watched{}; ///< `gone` without `unwatched`

    /// The availability in the watched time so far, in percent; the least if the objective is met.
    [[nodiscard]] double reached() const
    {
        auto const up = watched - down - detail::covered_by(met() ? unclear : decltype(unclear)());
        return watched.count() == 0 ? 100 : 100. * up / watched;
    }
    /// Without proof, the objective is neither met nor missed.
    [[nodiscard]] bool met() const { return most <= budget; }
    [[nodiscard]] bool missed() const { return down > budget; }
    [[nodiscard]] bool over() const { return gone == length; }
};

namespace detail {

inline constexpr std::chrono::days clock_lead_max{1};

inline std::string iso_time(time_point t)
{
    return std::format("{:%F %R}", t);
}

[[noreturn]] inline void refuse_unwatched(std::vector<time_span> const& extents, period when,
                                          time_point now)
{
    auto text = std::format("the file covers none of the {} from {} to {}", when.kind(),
                            iso_time(when.span().first), iso_time(when.span().second));
    for (auto const& [first, last] : extents) {
        text += std::format("; it reaches from {} to {}", iso_time(first),
                            iso_time(last == time_point::max() ? now : last));
    }
    throw std::invalid_argument(text +
                                ". Choose a period with --month, --quarter, --year or --last");
}

inline text_error starts_in_future(incident const& x)
{
    return {x.line, "the incident starts in the future"};
}

/// The part of the period so far that a service's rows cover, if they lack more than a few checks.
inline std::optional<time_span> covered_part(incident_list const& list, time_span const& gone)
{
    using namespace std::chrono;
    auto const slack = std::clamp<milliseconds>(3 * list.interval, minutes(1), hours(1));
    for (auto const& [first, last] : list.extents) {
        if (first < gone.second && last > gone.first &&
            (first > gone.first + slack || last < gone.second - slack)) {
            return time_span(std::max(first, gone.first), std::min(last, gone.second));
        }
    }
    return {};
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

/** Adds up the least and the most downtime of one period outside its maintenance windows. These do
 *  not shorten the budget, but time that the file does not cover does.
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
    std::vector<time_span> spans, unclear;
    for (auto const& x : list.incidents) {
        if (x.planned) {
            spans.push_back(clipped(x));
        } else if (x.unclear) {
            unclear.push_back(clipped(x));
        }
    }
    auto const& windows = r.windows = detail::merged(std::exchange(spans, {}));
    auto const keep_longer = [now](std::optional<incident>& longest, incident const& x) {
        auto const until = x.end.value_or(std::max(now, x.begin));
        if (!longest || until - x.begin > *longest->end - longest->begin) {
            longest = incident{x.line, x.begin, until};
        }
    };
    std::optional<incident> longest_of_all;
    for (auto const& x : list.incidents) {
        if (x.planned || x.unclear) {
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
    r.outages = detail::without(detail::merged(std::move(spans)), windows);
    r.down = detail::covered_by(r.outages);
    if (!windows.empty()) {
        r.maintenance = detail::covered_by(windows);
    }
    auto const known = detail::joined(r.outages, unclear);
    r.unclear = detail::without(known, detail::joined(r.outages, windows));
    auto const silent = detail::without({{begin, begin + r.gone}}, known);
    if (list.watched) {
        r.outside = detail::without(silent, detail::joined(*list.watched, list.gaps));
    }
    auto const gaps = detail::without(silent, detail::without(silent, list.gaps));
    r.unwatched = detail::joined(r.outside, gaps);
    r.watched = r.gone - detail::covered_by(r.unwatched);
    auto const outside = detail::covered_by(r.outside);
    if (outside == r.gone && outside.count() != 0) {
        detail::refuse_unwatched(detail::extent_of(detail::merged(list.extents)), when, now);
    }
    r.most =
        r.down + detail::covered_by(r.unclear) + detail::covered_by(detail::without(gaps, windows));
    r.part = detail::covered_part(list, {begin, begin + r.gone});
    r.budget = milliseconds(
        std::llround((100 - percent) / 100 * static_cast<double>((r.length - outside).count())));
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
    return p.months == 1   ? std::format("{:%Y-%m}", p.first)
           : p.months == 3 ? std::format("{:%Y}-Q{}", p.first, (unsigned{p.first.month()} + 2) / 3)
                           : std::format("{:%Y}", p.first);
}
inline std::string period_name(period p)
{
    return p.rolling || p.months != 1 ? period_text(p) : std::format("{:%B %Y}", p.first);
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
        text += std::format("{}{} in {} row{}", text.empty() ? "" : ", ", in_quotes(value), rows,
                            rows == 1 ? "" : "s");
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
    double const percent = 100. * r.watched / std::max(r.gone, std::chrono::milliseconds(1));
    return percent < 0.1 ? short_number(percent, "%.2g %%")
                         : rounded_down(std::min(percent, r.unwatched.empty() ? 100 : 99.9), 1);
}

inline std::string amount(std::chrono::milliseconds t)
{
    return perdure::availability::to_text(perdure::availability::duration(t));
}

inline std::string verdict(period_report const& r)
{
    auto const [word, outcome] = r.met() ? std::pair{r.over() ? "yes" : "yes, so far", "is met"}
                                 : r.missed() ? std::pair{"no", "is missed"}
                                              : std::pair{"not proven", "may be missed"};
    return std::format("{}{}: {:.10g} % {} in {}, with {} down{} of {} allowed", word,
                       r.source.is_partial ? ", by partial data" : "", r.percent, outcome,
                       period_name(r.when), amount(r.down),
                       r.most == r.down ? "" : " (at most " + amount(r.most) + ")",
                       amount(r.budget));
}

/// What remains of the budget, or by how much it is exceeded.
inline std::string rest_text(period_report const& r)
{
    std::string const bound = r.most == r.down ? "" : "at least ";
    return r.met()      ? bound + amount(r.budget - r.most) + " left"
           : r.missed() ? bound + amount(r.down - r.budget) + " overspent"
                        : "at most " + amount(r.budget - r.down) + " left";
}

inline std::string reached_text(period_report const& r)
{
    // Two digits follow the last nine of the objective or of the result.
    double const least = r.reached() == 100 ? 1 : std::min(100 - r.reached(), 100 - r.percent);
    int const decimals = std::clamp(static_cast<int>(std::ceil(1 - std::log10(least))), 3, 9);
    auto const share = watched_share(r) + " of the time";
    auto text = share + (r.met() || r.missed() ? " that was watched" : " was watched");
    if (r.met() || r.missed()) {
        text = (r.unclear.empty() ? ""
                : r.met()         ? "at least "
                                  : "at most ") +
               rounded_down(r.reached(), decimals) + " reached" +
               (r.unwatched.empty() ? "" : " in the " + text);
    }
    if (r.part) {
        text += std::string("; ") + (r.source.extents.size() > 1 ? "one service" : "the file") +
                " covers only " + iso_time(r.part->first) + " to " + iso_time(r.part->second);
    }
    return text;
}

/// The flags that bring the least and the most downtime together.
inline std::vector<std::string> questions_of(period_report const& r)
{
    std::vector<std::string> all;
    if (!r.unclear.empty()) {
        all = r.source.questions;
        for (auto const& status : r.source.statuses) {
            if (!status.unclear.empty()) {
                all.push_back(question_about(status));
            }
        }
    }
    if (r.most != r.down + covered_by(r.unclear)) {
        all.emplace_back("gaps may hide downtime: --ignore-gaps leaves them out");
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
        if (!status.unclear.empty()) {
            out << "  unclear     " << tally_text(status.unclear) << "\n";
        }
    }
    if (!list.skipped.empty()) {
        out << "bad rows      " << list.skipped.size() << " outside the period, skipped\n";
    }
}

} // namespace detail

/// The answer in one line, and the numbers behind it.
inline void print_period(period_report const& r, std::ostream& out)
{
    using namespace detail;
    auto const days = [](std::chrono::milliseconds t) {
        return short_number(static_cast<double>(t.count()) / 86400e3, "%.3g");
    };
    out << verdict(r) << "; " << reached_text(r);
    for (auto const& question : questions_of(r)) {
        if (!r.met() && !r.missed()) {
            out << "; " << escaped(question);
        }
    }
    out << "\n";
    for (auto const& warning : r.source.warnings) {
        out << "note: " << plain(warning) << "\n";
    }
    out << "\n";
    out << "objective     " << short_number(r.percent, "%.10g %%") << "\n";
    out << r.when.kind() << std::string(14 - r.when.kind().size(), ' ') << period_name(r.when)
        << ", "
        << (r.when.rolling ? "until " + iso_time(r.when.rolling->second)
            : r.over()     ? days(r.length) + " days"
                           : days(r.gone) + " of " + days(r.length) + " days gone")
        << "\n";
    if (r.source.watched) {
        out << "watched       " << amount(r.watched) << " of " << amount(r.gone);
        if (auto const gaps = r.unwatched.size(); gaps != 0) {
            auto const longest = std::ranges::max(
                r.unwatched, {}, [](time_span const& gap) { return gap.second - gap.first; });
            out << "; " << amount(r.gone - r.watched) << " in " << gaps
                << (gaps == 1 ? " gap" : " gaps") << ", the longest from "
                << iso_time(longest.first) << " to " << iso_time(longest.second);
        }
        out << "\n";
    }
    out << "downtime      " << amount(r.down) << " in " << r.incidents
        << (r.incidents == 1 ? " incident" : " incidents") << (r.lasting ? ", one still lasts" : "")
        << "\n";
    if (r.maintenance) {
        out << "maintenance   " << amount(*r.maintenance) << ", not counted\n";
    }
    out << "budget        " << amount(r.budget) << ", " << rest_text(r) << "\n";
    out << "last incident " << (r.latest ? iso_time(*r.latest) : "none in the list") << "\n";
    if (auto const& x = r.longest) {
        out << "longest       " << amount(*x->end - x->begin) << ", from " << iso_time(x->begin)
            << " to " << iso_time(*x->end)
            << (x->line == 0 ? "" : ", in line " + std::to_string(x->line))
            << (r.incidents == 0 ? ", not counted\n" : "\n");
    }
    print_reading(r.source, out);
}

inline void print_period_json(period_report const& r, std::ostream& out)
{
    using namespace detail;
    auto const seconds = [](std::chrono::milliseconds t) { // Shell scripts compare whole numbers.
        return t.count() % 1000 == 0 ? json::value(t.count() / 1000)
                                     : json::value(static_cast<double>(t.count()) / 1000);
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
                            {"not_counted", object(s.not_counted)},
                            {"unclear", object(s.unclear)}});
    }
    auto const questions = questions_of(r);
    json::object report{{"met", r.met() || r.missed() ? json::value(r.met()) : json::value()},
                        {"objective_percent", r.percent},
                        {r.when.kind(), period_text(r.when)},
                        {r.when.kind() + "_over", r.over()},
                        {"reached_percent", r.reached()},
                        {"start", iso_time(r.when.span().first)},
                        {"watched_seconds", seconds(r.watched)},
                        {"unwatched_seconds", seconds(r.gone - r.watched)},
                        {"covers_period", !r.part},
                        {"questions", json::array(questions.begin(), questions.end())},
                        {"columns", object(list.columns)},
                        {"statuses", statuses},
                        {"skipped_rows", list.skipped.size()},
                        {"warnings", json::array(list.warnings.begin(), list.warnings.end())}};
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
    report.insert({{"incidents", r.incidents},
                   {"down_seconds", seconds(r.down)},
                   {"most_down_seconds", seconds(r.most)}});
    if (r.maintenance) {
        report["maintenance_seconds"] = seconds(*r.maintenance);
    }
    report.insert(
        {{"budget_seconds", seconds(r.budget)}, {"left_seconds", seconds(r.budget - r.most)}});
    out << json_line(report) << '\n';
}

} // namespace tool

#endif
