// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_ANSWERS_HPP
#define PERDURE_TOOLS_AVAILABILITY_ANSWERS_HPP

#include "../common/plain_text.hpp"
#include "curve.hpp"
#include "model_objective.hpp"
#include <perdure/availability/estimate.hpp>
#include <perdure/availability/structure/cut_sets.hpp>
#include <perdure/availability/structure/diagram.hpp>
#include <perdure/availability/structure/importance.hpp>
#include <perdure/availability/structure/system_times.hpp>
#include <perdure/availability/text.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <format>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tool {

/// One component's part in the whole.
struct ranked_event {
    std::string name;
    double down;
    availability::importance importance;
};

/// Everything that is printed of a model.
struct answers {
    std::string title;
    double down = 0;
    std::optional<availability::estimate<availability::unavailability>> interval;
    std::optional<availability::long_run_times>
        times;                                ///< where every component that matters has rates
    std::string sets;                         ///< how many minimal cut sets; empty if not wanted
    std::vector<availability::cut_set> worst; ///< the most probable ones
    std::vector<std::string> worst_names;
    std::vector<ranked_event> events; ///< most critical first
    std::vector<point> curve;
    availability::duration mission{};
    bool long_run = true; ///< `down` holds in the long run; else at the mission time
    std::uint32_t order_max = availability::any_order; ///< of the cut sets
    std::optional<objective_forecast> objective;
    bool has_failovers = false; ///< whose rates `interval` does not vary
};

namespace detail {

/// At most `width` characters of a name, and so many spaces that there are as many.
inline std::string padded(std::string_view name, std::size_t width)
{
    return std::format("{0:{1}.{1}}", plain(name), width);
}

} // namespace detail

// The table has four parts, so that each can appear when it is ready.

inline void print_probability(answers const& a, std::ostream& out)
{
    using detail::short_number;
    using namespace availability;
    unavailability const u(std::min(a.down, 1.));
    out << detail::plain(a.title) << "\n\n";
    out << "unavailability   " << short_number(a.down, "%.6g") << "\n";
    out << "availability     " << to_text(u) << ", " << short_number(u.nines(), "%.2f")
        << " nines\n";
    if (a.interval) {
        out << "                 " << to_text(*a.interval) << ", from the components' data"
            << (a.has_failovers ? ", with a fixed rate of failovers\n" : "\n");
    }
    out << "down             " << to_text(u.downtime(sre_calendar.year)) << " a year, "
        << to_text(u.downtime(sre_calendar.month)) << " in 30 days\n";
}

inline void print_frequency(answers const& a, std::ostream& out)
{
    using namespace availability;
    if (a.times && a.times->failures > 0 && !std::isnan(a.times->mean_down)) {
        out << "fails            every " << to_text(duration(hours(a.times->between_failures())))
            << ", for " << to_text(duration(hours(a.times->mean_down))) << " on average\n";
    }
}

inline void print_causes(answers const& a, std::ostream& out)
{
    using detail::short_number;
    out << "minimal cut sets " << a.sets;
    if (a.order_max != availability::any_order) {
        out << " up to order " << a.order_max;
    }
    out << "\n";
    if (!a.worst.empty()) {
        out << "\nmost probable causes\n";
        for (std::size_t i = 0; i < a.worst.size(); ++i) {
            out << "  " << short_number(a.worst[i].probability, "%-10.3g") << " "
                << (a.worst_names[i].empty() ? "(always)" : detail::plain(a.worst_names[i]))
                << "\n";
        }
    }
    if (!a.events.empty()) {
        std::size_t width = 9;
        for (auto const& e : a.events) {
            width = std::max(width, std::min<std::size_t>(e.name.size(), 40));
        }
        out << "\n"
            << std::string("component") + std::string(width - 9, ' ')
            << "  down        share of U  Birnbaum    if down (x U)  if never down (U / x)\n";
        for (std::size_t i = 0; i < a.events.size() && i < 20; ++i) {
            auto const& e = a.events[i];
            out << detail::padded(e.name, width) << "  " << short_number(e.down, "%-10.3g") << "  "
                << short_number(100 * e.importance.criticality, "%8.2f %%") << "  "
                << short_number(e.importance.birnbaum, "%-10.3g") << "  "
                << short_number(e.importance.achievement_worth, "%-13.4g") << "  "
                << short_number(e.importance.reduction_worth, "%.4g") << "\n";
        }
    }
}

inline void print_objective(answers const& a, std::ostream& out)
{
    using detail::short_number;
    using namespace availability;
    auto const& o = a.objective.value();
    auto const yearly = [](double down) { return to_text(down * sre_calendar.year); };
    out << "\n"
        << (o.met ? "yes: " : "no: ") << short_number(o.percent, "%.10g") << " % is "
        << (o.met ? "met" : "missed") << (a.long_run ? " on average" : " at the mission time")
        << ", with " << yearly(a.down) << " down a year of " << yearly((100 - o.percent) / 100)
        << " allowed\n\nchance of a miss\n";
    if (o.periods.empty()) {
        out << "  unknown, because " << detail::plain(o.unknown) << "\n";
    }
    for (auto const& p : o.periods) {
        out << "  in a " << detail::padded(p.name, 9)
            << (p.missed < 1e-5     ? "below 0.001 %"
                : p.missed > 0.9995 ? "above 99.9 %"
                                    : short_number(100 * p.missed, "%.3g %%"))
            << ", with a budget of " << to_text(p.budget) << "\n";
    }
    if (!o.improvements.empty()) {
        out << "\ndown a year after one change\n";
    }
    for (auto const& x : o.improvements) {
        out << "  " << detail::padded(yearly(x.down), 11) << detail::plain(x.change) << "\n";
    }
}

inline void add_json(objective_forecast const& o, detail::json::object& report)
{
    detail::json::object chances;
    for (auto const& p : o.periods) {
        chances[p.name] = std::round(p.missed * 1e6) / 1e6;
    }
    report.insert({{"met", o.met}, {"objective_percent", o.percent}, {"chance_of_miss", chances}});
    if (chances.empty()) {
        report["chance_of_miss"] = nullptr;
        report["chance_unknown_because"] = o.unknown;
    }
    auto& improvements = report["improvements"].emplace_array();
    for (auto const& x : o.improvements) {
        improvements.push_back({{"change", x.change}, {"unavailability", x.down}});
    }
}

inline void print_json(answers const& a, std::ostream& out)
{
    using detail::json::value;
    auto const finite = [](double x) { return std::isfinite(x) ? value(x) : value(); };
    detail::json::object report{{"model", a.title}, {"unavailability", a.down}};
    if (auto const& x = a.interval) {
        report["interval"] = {{"sure", x->sure.level()},
                              {"lower", x->lower.value()},
                              {"median", x->value.value()},
                              {"upper", x->upper.value()}};
    }
    if (a.times) {
        report.insert({{"failures_per_hour", finite(a.times->failures)},
                       {"mean_up_hours", finite(a.times->mean_up)},
                       {"mean_down_hours", finite(a.times->mean_down)}});
    }
    if (a.objective) {
        add_json(*a.objective, report);
    }
    if (a.order_max != availability::any_order) {
        report["cut_set_order"] = a.order_max;
    }
    detail::json::array causes, components, curve;
    for (std::size_t i = 0; i < a.worst.size(); ++i) {
        causes.push_back({{"events", a.worst_names[i]}, {"probability", a.worst[i].probability}});
    }
    for (auto const& [name, down, x] : a.events) {
        components.push_back({{"name", name},
                              {"down", down},
                              {"birnbaum", finite(x.birnbaum)},
                              {"criticality", finite(x.criticality)},
                              {"diagnostic", finite(x.diagnostic)},
                              {"achievement_worth", finite(x.achievement_worth)},
                              {"reduction_worth", finite(x.reduction_worth)}});
    }
    for (auto const& p : a.curve) {
        curve.push_back({p.time / availability::hours(1), p.down});
    }
    if (!a.sets.empty()) {
        auto const exact = detail::number_in<std::uint64_t>(a.sets);
        auto const rounded = detail::number_in<double>(a.sets).value_or(HUGE_VAL);
        report.insert({{"minimal_cut_sets", exact ? value(*exact) : finite(rounded)},
                       {"most_probable", causes},
                       {"components", components},
                       {"curve", curve}});
    }
    out << detail::json_line(report) << '\n';
}

} // namespace tool

#endif
