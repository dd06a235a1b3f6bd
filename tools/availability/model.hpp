// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_MODEL_HPP
#define PERDURE_TOOLS_AVAILABILITY_MODEL_HPP

#include "text_error.hpp"
#include <perdure/availability/failover.hpp>
#include <perdure/availability/posterior.hpp>
#include <perdure/availability/structure/diagram.hpp>
#include <perdure/availability/structure/fault_tree.hpp>
#include <perdure/availability/structure/importance.hpp>
#include <perdure/availability/two_state.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// What a text model says, and the fault tree that it stands for.
namespace tool {

namespace availability = perdure::availability;

/// A formula over components and named formulas.
struct formula {
    enum class kind { name, all_of, any_of, at_least, negation };
    kind is = kind::name;
    std::string name; ///< of a component or formula
    std::uint32_t threshold = 0;
    std::vector<formula> parts;
    std::optional<std::size_t> failover{}; ///< A place in model::failovers. The parts are members.
};

/// The replacement of a group's active member, by a failover or an election.
struct failover {
    std::string name; ///< "storage:failover"; the colon keeps it apart from the user's names
    availability::failover_time time;
    std::size_t line = 0;
    bool needs_majority = false; ///< or else one member

    [[nodiscard]] std::string name_if_failed() const { return name + "-failed"; }
};

struct component {
    std::string name;
    availability::chance down; ///< in the long run
    std::optional<availability::two_state> unit;
    std::optional<availability::unavailability_posterior> learnt; ///< where data were given
    std::string declared{}; ///< the name in its line, which all parts of a `count` share
    std::string cause{};    ///< the component that stands for their `common` failures

    /// The chance to be down `t` after the start. A component with rates starts up.
    [[nodiscard]] availability::chance down_at(availability::duration t) const
    {
        return unit ? availability::chance(unit->at(t).value()) : down;
    }

    /// The same with its failure rate and its repair rate multiplied. Without rates, `failures`
    /// multiplies the chance.
    [[nodiscard]] component scaled(double failures, double repairs = 1) const
    {
        auto c = *this;
        if (!unit) {
            c.down = availability::chance(failures * down.yes);
            return c;
        }
        c.unit = availability::two_state(failures * unit->failures(), repairs * unit->repairs());
        c.down = availability::chance(c.unit->steady_state().value());
        return c;
    }
};

struct model {
    std::vector<component> components;
    std::map<std::string, formula> formulas;
    formula top;
    bool works = true; ///< `system = ...` says what must work, `top = ...` what must happen
    availability::duration mission = availability::days(30);
    std::vector<std::string> order{}; ///< of the formulas: each before those that use it
    std::vector<failover> failovers{};
    std::vector<std::string> notes{}; ///< what is allowed, but probably a mistake

    /// What has to happen that the system is down: at a time, or else in the long run.
    /// @throws text_error if a failover lacks the failure rate of a component
    [[nodiscard]] availability::fault_tree
    tree(std::optional<availability::duration> at = {}) const;
};

namespace detail {

/// Turns formulas into nodes: those of a block diagram into what makes them fail.
class tree_builder {
public:
    tree_builder(model const& m, std::optional<availability::duration> at) : model_(m), at_(at)
    {
        for (auto const& c : m.components) {
            components_.emplace(c.name, &c);
        }
    }
    availability::fault_tree build()
    {
        for (auto const& name : model_.order) {
            nodes_.emplace(name, node_of(model_.formulas.at(name), name));
        }
        tree_.set_top(node_of(model_.top, model_.works ? "system" : "top"));
        return std::move(tree_);
    }

private:
    using node = availability::fault_tree::node;

    node node_of(formula const& f, std::string const& name = {})
    {
        if (auto const known = nodes_.find(f.name); known != nodes_.end()) {
            return known->second;
        }
        if (f.is == formula::kind::name) {
            auto const own = event_of(f.name);
            return cause_of(f).empty() ? own
                                       : tree_.any_of(std::vector{own, event_of(cause_of(f))});
        }
        // A cause of all parts stands beside their gate, which then needs no decision diagram.
        auto const by_cause = [this](formula const& part) { return cause_of(part); };
        bool const has_cause =
            f.is != formula::kind::negation && !cause_of(f.parts.front()).empty() &&
            std::ranges::adjacent_find(f.parts, std::not_equal_to(), by_cause) == f.parts.end();
        std::vector<node> parts;
        for (auto const& part : f.parts) {
            parts.push_back(has_cause ? event_of(part.name) : node_of(part));
        }
        if (!has_cause && !f.failover) {
            return gate_of(f, parts, name);
        }
        std::vector causes{gate_of(f, parts, {})};
        if (has_cause) {
            causes.push_back(event_of(cause_of(f.parts.front())));
        }
        if (f.failover) {
            add_failovers(causes, model_.failovers[*f.failover]);
        }
        return tree_.any_of(causes, name);
    }
    [[nodiscard]] std::string cause_of(formula const& f) const
    {
        auto const found = components_.find(f.name);
        return found != components_.end() ? found->second->cause : std::string();
    }
    node gate_of(formula const& f, std::vector<node> const& parts, std::string const& name)
    {
        auto const n = static_cast<std::uint32_t>(parts.size());
        switch (f.is) {
        case formula::kind::all_of:
            return model_.works ? tree_.any_of(parts, name) : tree_.all_of(parts, name);
        case formula::kind::any_of:
            return model_.works ? tree_.all_of(parts, name) : tree_.any_of(parts, name);
        case formula::kind::at_least:
            return tree_.at_least(model_.works ? n - f.threshold + 1 : f.threshold, parts, name);
        default:
            return tree_.negation(parts.front(), name);
        }
    }
    node event_of(std::string const& name) { return event_of(*components_.at(name)); }
    node event_of(component const& c)
    {
        availability::basic_event event{c.name, at_ ? c.down_at(*at_) : c.down};
        if (c.unit) {
            event.failures = c.unit->failures().per_hour();
            event.repairs = c.unit->repairs().per_hour();
        }
        return tree_.add_event(std::move(event));
    }

    /// As in availability::leader_based(), failovers are outages in series with the group. Those
    /// that fail are a second event, because their length matters for a month's budget.
    void add_failovers(std::vector<node>& causes, failover const& f)
    {
        using namespace availability;
        auto const failovers = rate::per_hour(failovers_per_hour(causes.front(), f));
        auto const add = [&](std::string event, double share, duration length) {
            two_state const unit(share * failovers, rate::per(length));
            causes.push_back(
                event_of({std::move(event), chance(unit.steady_state().value()), unit, {}}));
        };
        if (f.time.usual.count() > 0) {
            add(f.name, 1 - f.time.failure_chance, f.time.usual);
        }
        if (f.time.if_failed.count() > 0) {
            add(f.name_if_failed(), f.time.failure_chance, f.time.if_failed);
        }
    }

    /// A diagram costs time for each node of its tree, so this copies only those that matter.
    [[nodiscard]] availability::fault_tree part_below(node top) const
    {
        using availability::node_kind;
        std::map<node, node> copies{{top, {}}};
        for (auto n = copies.rbegin(); n != copies.rend(); ++n) { // Inputs come before their gate.
            for (node const input : tree_.inputs(n->first)) {
                copies.try_emplace(input);
            }
        }
        availability::fault_tree part;
        for (auto& [n, copy] : copies) {
            std::vector<node> inputs;
            for (node const input : tree_.inputs(n)) {
                inputs.push_back(copies.at(input));
            }
            auto const kind = tree_.kind(n);
            copy = kind == node_kind::event      ? part.add_event(tree_.events()[tree_.event(n)])
                   : kind == node_kind::all_of   ? part.all_of(inputs)
                   : kind == node_kind::any_of   ? part.any_of(inputs)
                   : kind == node_kind::negation ? part.negation(inputs.front())
                                                 : part.at_least(tree_.threshold(n), inputs);
        }
        return part;
    }

    /// Members take turns, and each stays active until it fails. So failovers are the mean of the
    /// members' times up apart. A part whose failure stops the whole group causes none.
    double failovers_per_hour(node group, failover const& f)
    {
        using namespace availability;
        auto const whole = part_below(group);
        auto const in_group = importances(diagram(whole));
        double turns = 0, hours_up = 0;
        for (node const member : tree_.inputs(group)) {
            diagram const built(part_below(member));
            auto const in_member = importances(built);
            double failures = 0;
            for (std::size_t e = 0; e != in_member.size(); ++e) {
                auto const& event = built.events()[e];
                if (in_member[e].birnbaum == 0 ||
                    in_group[whole.event(event.name)].given > 1 - 1e-12) {
                    continue;
                }
                if (std::isnan(event.failures)) {
                    throw text_error(f.line, "the number of failovers depends on how often '" +
                                                 event.name + "' fails; add its mttr");
                }
                failures += event.failures * event.happens.no * std::abs(in_member[e].birnbaum);
            }
            if (double const up = built.evaluate().no; up > 0) {
                ++turns;
                hours_up += failures > 0 ? up / failures : HUGE_VAL;
            }
        }
        return turns == 0 ? 0 : turns / hours_up;
    }

    model const& model_;
    std::optional<availability::duration> at_;
    std::map<std::string, component const*> components_;
    std::map<std::string, node> nodes_;
    availability::fault_tree tree_;
};

} // namespace detail

inline availability::fault_tree model::tree(std::optional<availability::duration> at) const
{
    return detail::tree_builder(*this, at).build();
}

} // namespace tool

#endif
