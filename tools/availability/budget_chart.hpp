// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_BUDGET_CHART_HPP
#define PERDURE_TOOLS_AVAILABILITY_BUDGET_CHART_HPP

#include "canvas.hpp"
#include "charts.hpp"
#include "period_report.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <ostream>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace tool {

namespace detail {

/// The error budget that is left over a period, in front of its incidents and gaps.
class budget_chart {
public:
    explicit budget_chart(period_report const& r)
        : r_(r),
          begin_(r.when.span().first),
          highest_(std::max(ms(r.budget), 1.) * 1.08),
          lowest_(std::min(ms(r.budget - r.down), 0.) * 1.1)
    {
    }

    void draw(std::ostream& out)
    {
        c_.text(24, 28, verdict(r_), "start", r_.most == r_.down ? 15 : 13, ink,
                "font-weight='bold'");
        c_.text(24, 48, reached_text(r_), "start", 12, line_colour);
        bands(r_.unwatched, unwatched_colour, "not watched");
        bands(r_.windows, window_colour, "maintenance");
        bands(r_.unclear, unclear_colour, "unclear");
        bands(r_.outages, outage_colour, "incident");
        budget_axis();
        time_axis();
        even_spending();
        budget_left();
        c_.write(out, width, height, verdict(r_));
    }

private:
    using milliseconds = std::chrono::milliseconds;
    static constexpr double width = 860, height = 430, left = 72, right = width - 40, top = 88,
                            bottom = height - 72, legend = height - 20;
    static constexpr char const* unwatched_colour = "#dfe3e8";
    static constexpr char const* window_colour = "#f7dc8f";
    static constexpr char const* unclear_colour = "#cdb8e6";
    static constexpr char const* outage_colour = "#ee9a90";
    static constexpr char const* budget_colour = "#2a6fb0";

    static double ms(milliseconds t) { return static_cast<double>(t.count()); }
    [[nodiscard]] double x(time_point t) const
    {
        return left + (right - left) * ms(t - begin_) / ms(r_.length);
    }
    [[nodiscard]] double y(double budget) const
    {
        return bottom - (bottom - top) * (budget - lowest_) / (highest_ - lowest_);
    }

    void name_in_legend(std::string const& name)
    {
        c_.text(legend_x_ + 28, legend + 4, name, "start", 11);
        legend_x_ += 52 + 6 * static_cast<double>(name.size());
    }

    /// A band is wide enough to be seen, and those that touch are one shape.
    void bands(std::vector<time_span> const& spans, char const* colour, char const* name)
    {
        std::vector<std::pair<double, double>> shapes;
        for (auto const& [from, until] : spans) {
            if (from == until)
                continue;
            if (shapes.empty() || shapes.back().second < x(from))
                shapes.emplace_back(x(from), x(from) + 1.5);
            shapes.back().second = std::max(shapes.back().second, x(until));
        }
        for (auto const& [from, until] : shapes)
            c_.bar(from, top, until - from, bottom - top, colour);
        if (!shapes.empty()) {
            c_.bar(legend_x_, legend - 6, 22, 12, colour);
            name_in_legend(name);
        }
    }

    void budget_axis()
    {
        double const range = highest_ - lowest_;
        auto const [unit, name] = range > 6e8   ? std::pair{864e5, "days"}
                                  : range > 2e7 ? std::pair{36e5, "hours"}
                                  : range > 3e5 ? std::pair{6e4, "minutes"}
                                                : std::pair{1e3, "seconds"};
        double const step = round_step(range / unit, 7) * unit;
        for (auto i = std::lround(std::ceil(lowest_ / step));
             static_cast<double>(i) * step <= highest_; ++i) {
            double const budget = static_cast<double>(i) * step;
            c_.line(left, y(budget), right, y(budget), line_colour, i == 0 ? 1.2 : 0.2);
            c_.text(left - 8, y(budget) + 4, short_number(budget / unit, "%.6g"), "end", 11);
        }
        c_.text(24, top - 12, std::string(name) + " of the error budget left", "start", 11);
        c_.line(left, top, left, bottom);
    }

    void time_axis()
    {
        using namespace std::chrono;
        using namespace std::chrono_literals;
        auto const end = begin_ + r_.length;
        auto const tick = [&](time_point t, std::string const& label) {
            if (t < begin_ || t > end)
                return;
            c_.line(x(t), bottom, x(t), bottom + 5);
            c_.text(x(t), bottom + 19, label, "middle", 11);
        };
        c_.line(left, bottom, right, bottom, line_colour, 0.6);
        if (r_.length > 130 * 24h) {
            months const step(r_.length / (200 * 24h) + 1);
            year_month_day const first(floor<days>(begin_));
            for (auto month = first.year() / first.month(); sys_days(month / 1) <= end;
                 month += step)
                tick(sys_days(month / 1), iso_time(sys_days(month / 1)).substr(0, 7));
            return;
        }
        minutes step{};
        for (int const length : {1, 5, 15, 60, 180, 360, 720, 1440, 2880, 5760, 10080, 20160})
            if (step = minutes(length); r_.length <= 8 * step)
                break;
        for (time_point t = floor<days>(begin_); t <= end; t += step)
            tick(t, t == floor<days>(t) ? iso_time(t).substr(0, 10) : iso_time(t).substr(11));
    }

    /// Time that the file does not cover has no budget, so this line is level there.
    void even_spending()
    {
        std::vector<time_span> const whole{{begin_, begin_ + r_.length}};
        auto const judged = without(whole, r_.outside);
        constexpr char const* dashed = "stroke-dasharray='6 4'";
        falling_line(judged, ms(r_.budget) / ms(covered_by(judged)), whole.front().second,
                     std::string("stroke='") + line_colour + "' " + dashed);
        c_.line(legend_x_, legend, legend_x_ + 22, legend, line_colour, 1, dashed);
        name_in_legend("even spending");
    }

    void budget_left()
    {
        auto const end = begin_ + r_.gone;
        falling_line(r_.outages, 1, end,
                     std::string("stroke='") + budget_colour + "' stroke-width='2.2'");
        c_.line(legend_x_, legend, legend_x_ + 22, legend, budget_colour, 2.2);
        name_in_legend("budget left");
        label_outages();
        c_.text(right, top - 12, rest_text(r_), "end", 12, r_.met() ? budget_colour : accent,
                "font-weight='bold'");
    }

    /// A label stands beside the drop of its outage, so labels cannot overlap.
    void label_outages()
    {
        auto budget = r_.budget;
        for (auto const& [from, until] : r_.outages) {
            double const before = y(ms(budget));
            budget -= until - from;
            if (double const after = y(ms(budget)); after - before >= 14) {
                bool const fits = x(until) + 64 < right;
                c_.text(fits ? x(until) + 6 : x(from) - 6, (before + after) / 2 + 4,
                        amount(until - from), fits ? "start" : "end", 11, accent);
            }
        }
    }

    /// Starts at the whole budget, and loses `slope` times the length of each span.
    void falling_line(std::vector<time_span> const& spans, double slope, time_point end,
                      std::string const& style)
    {
        std::ostringstream points;
        double budget = ms(r_.budget), drawn_x = -1, drawn_y = -1;
        auto const add = [&](time_point t) {
            if (t != end && x(t) - drawn_x < 0.3 && y(budget) - drawn_y < 0.3)
                return; // Thousands of short outages need no more points than there are pixels.
            points << (drawn_x = x(t)) << "," << (drawn_y = y(budget)) << " ";
        };
        add(begin_);
        for (auto const& [from, until] : spans) {
            add(from);
            budget -= slope * ms(until - from);
            add(until);
        }
        add(end);
        c_.raw("<polyline points='" + points.str() + "' fill='none' " + style + "/>");
    }

    period_report const& r_;
    time_point begin_;
    double highest_, lowest_; ///< of the budget's axis, in milliseconds
    double legend_x_ = left;
    canvas c_;
};

} // namespace detail

inline void draw_budget(period_report const& r, std::ostream& out)
{
    detail::budget_chart(r).draw(out);
}

} // namespace tool

#endif
