// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MODEL_OBJECTIVE_HPP
#define PERDURE_TOOLS_AVAILABILITY_MODEL_OBJECTIVE_HPP

#include "model.hpp"
#include "outage_mix.hpp"
#include <perdure/availability/structure/cut_sets.hpp>
#include <perdure/availability/structure/diagram.hpp>
#include <perdure/availability/structure/importance.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

// "Will this design meet 99.99 %, and what helps most?"
namespace tool {

struct period_risk {
    char const* name;
    availability::duration budget;
    double missed; ///< the chance
};

struct improvement {
    std::string change;
    double down; ///< the unavailability with that change
};

struct objective_forecast {
    double percent = 0;
    bool met = false;                   ///< on average
    std::vector<period_risk> periods{}; ///< empty if `unknown` has the reason
    std::string unknown{};
    std::vector<improvement> improvements{}; ///< the best first
};

namespace detail {

/// An outage is a minimal cut set that is down, and it ends with the first repair in that set. Only
/// the most probable sets are listed, and the last of them stands for the rest.
inline void add_risks(objective_forecast& forecast, availability::diagram const& built,
                      availability::cut_sets const& sets)
{
    using namespace availability;
    auto const whole = built.evaluate();
    constexpr std::size_t listed_max = 500;
    auto const causes = sets.most_probable(listed_max);
    double sum = 0;
    for (auto const& set : causes)
        sum += set.probability;
    if (!built.monotone())
        forecast.unknown = "the model has negations";
    else if (whole.no == 0)
        forecast.unknown = "the system is always down";
    else if (causes.size() < listed_max && sum < 0.9 * whole.yes)
        forecast.unknown = "--cut-set-order leaves out causes that matter";
    if (!forecast.unknown.empty())
        return;
    outage_mix outages;
    for (auto const& set : causes) {
        if (set.probability == 0)
            continue;
        rate ends;
        for (auto const& member : set.members) {
            auto const& event = built.events()[member.event];
            if (!(event.repairs > 0)) {
                forecast.unknown =
                    "'" + event.name + "' has no mttr, the mean length of its outages";
                return;
            }
            ends = ends + rate::per_hour(event.repairs);
        }
        // Sets overlap, so their sum may exceed the exact unavailability.
        double const rest = &set == &causes.back() ? std::max(whole.yes - sum, 0.) : 0;
        double const down = set.probability * std::min(whole.yes / sum, 1.) + rest;
        outages.add(down / whole.no * ends, ends);
    }
    for (auto const& [name, length] : {std::pair{"month", sre_calendar.month},
                                       {"quarter", sre_calendar.quarter},
                                       {"year", sre_calendar.year}}) {
        duration const budget = (100 - forecast.percent) / 100 * length;
        forecast.periods.push_back({name, budget, outages.chance_of_more_than(budget, length)});
    }
}

/// Solves the model again for each change, because fewer failures also mean fewer failovers.
/// @param events  the most important first
inline std::vector<improvement> improvements_of(model const& m,
                                                std::vector<std::string> const& events)
{
    constexpr std::size_t tried_max = 100;
    std::vector<improvement> all;
    auto const down_with = [&](auto const& change) {
        auto changed = m;
        change(changed);
        return availability::diagram(changed.tree()).evaluate().yes;
    };
    std::map<std::string, component const*> components;
    for (auto const& c : m.components)
        components.emplace(c.name, &c);
    std::set<std::string> tried;
    for (std::size_t e = 0; e != events.size() && tried.size() != tried_max; ++e) {
        for (std::size_t i = 0; i != m.failovers.size(); ++i) {
            auto const& f = m.failovers[i];
            if (events[e] == f.name)
                all.push_back({"halve the time of " + f.name,
                               down_with([i](model& x) { x.failovers[i].time.usual /= 2; })});
            else if (events[e] == f.name_if_failed())
                all.push_back(
                    {"halve the chance that " + f.name + " fails",
                     down_with([i](model& x) { x.failovers[i].time.failure_chance /= 2; })});
            else
                continue;
            tried.insert(events[e]);
        }
        auto const* const c = components[events[e]];
        if (c == nullptr || !tried.insert(c->declared).second)
            continue;
        auto const scaled = [&](double failures, double repairs) {
            return down_with([&](model& x) {
                for (auto& part : x.components)
                    if (part.declared == c->declared)
                        part = part.scaled(failures, repairs);
            });
        };
        double const rarer = scaled(0.5, 1), faster = scaled(1, 2);
        if (!c->unit) {
            all.push_back({"halve the downtime of " + c->declared, rarer});
        } else if (std::abs(rarer - faster) <= 1e-9 * rarer) {
            all.push_back({"halve the failures or the mttr of " + c->declared, rarer});
        } else {
            all.push_back({"halve the failures of " + c->declared, rarer});
            all.push_back({"halve the mttr of " + c->declared, faster});
        }
    }
    return all;
}

} // namespace detail

/// @param text  the model of the diagram; null for Open-PSA
inline objective_forecast forecast(double percent, availability::diagram const& built,
                                   availability::cut_sets const& sets,
                                   std::vector<availability::importance> const& importances,
                                   model const* text)
{
    double const down = built.evaluate().yes;
    // The margin lets a part of 99.9 % meet 99.9 %, however both were rounded.
    objective_forecast result{percent, down <= (100 - percent) / 100 + 1e-15};
    detail::add_risks(result, built, sets);

    auto& all = result.improvements;
    for (std::size_t e = 0; e != importances.size(); ++e)
        all.push_back({built.events()[e].name, down - importances[e].improvement / 2});
    std::ranges::stable_sort(all, {}, &improvement::down);
    std::vector<std::string> events;
    events.reserve(all.size());
    for (auto& x : all)
        events.push_back(std::exchange(x.change, "halve the probability of " + x.change));
    if (text != nullptr)
        all = detail::improvements_of(*text, events);
    std::erase_if(all, [&](improvement const& x) { return !(x.down < down * (1 - 1e-9)); });
    std::ranges::stable_sort(all, {}, &improvement::down);
    all.resize(std::min<std::size_t>(all.size(), 5));
    return result;
}

} // namespace tool

#endif
