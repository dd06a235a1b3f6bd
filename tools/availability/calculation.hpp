// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CALCULATION_HPP
#define PERDURE_TOOLS_AVAILABILITY_CALCULATION_HPP

#include "answers.hpp"
#include "progress_line.hpp"
#include <perdure/availability/propagate.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace tool {

/// Finds a model's answers in steps. Each may take long for a large tree, so callers run only those
/// whose results they show.
class calculation {
public:
    /// Finds the unavailability. @param text  the tree's model, which must outlive this; null for Open-PSA
    calculation(std::string title, availability::fault_tree const& tree,
                availability::duration mission, model const* text)
        : built_(solved(tree)), text_(text)
    {
        a_.title = std::move(title);
        a_.mission = mission;
        a_.long_run = text != nullptr;
        a_.has_failovers = text != nullptr && !text->failovers.empty();
        a_.down = built_.evaluate().yes;
    }

    [[nodiscard]] answers const& so_far() const { return a_; }

    void find_interval()
    {
        using namespace availability;
        if (text_ == nullptr)
            return;
        std::vector<uncertain_input> inputs;
        for (auto const& event : built_.events())
            inputs.push_back({{}, event.happens.yes});
        bool any = false;
        for (auto const& c : text_->components) {
            if (!c.learnt)
                continue;
            auto const event = std::ranges::find(built_.events(), c.name, &basic_event::name);
            if (event != built_.events().end()) {
                inputs[static_cast<std::size_t>(event - built_.events().begin())].learnt = c.learnt;
                any = true;
            }
        }
        if (!any)
            return;
        progress_line const shown("calculating the interval");
        std::vector<chance> now(inputs.size()), scratch;
        auto const whole = propagate(
            [&](std::span<unavailability const> u) {
                for (std::size_t e = 0; e < u.size(); ++e)
                    now[e] = chance(u[e].value());
                return unavailability(std::min(built_.evaluate(now, scratch).yes, 1.));
            },
            std::span<uncertain_input const>(inputs));
        a_.interval = whole.interval(confidence::two_sided(0.9));
    }

    void rank_events()
    {
        progress_line const shown("ranking the components");
        importances_ = importances(built_);
        auto const events = built_.events();
        for (std::size_t i = 0; i < events.size(); ++i)
            a_.events.push_back({events[i].name, events[i].happens.yes, importances_[i]});
        std::ranges::stable_sort(a_.events, [](auto const& l, auto const& r) {
            return l.importance.criticality > r.importance.criticality;
        });
    }

    /// @param needs_means  the frequency is of no use without the mean times  @pre rank_events()
    void find_frequency(bool needs_means)
    {
        // Such an event of Open-PSA has its chance at the mission time, which is no long run.
        auto const is_never_repaired = [this](std::size_t i) {
            auto const& event = built_.events()[i];
            return event.repairs == 0 && event.failures * event.happens.no > 0;
        };
        for (std::size_t i = 0; needs_means && i < importances_.size(); ++i)
            if (importances_[i].birnbaum != 0 && is_never_repaired(i))
                return;
        progress_line const shown("calculating the frequency of failures");
        try {
            auto& times = a_.times.emplace(long_run_of(built_));
            for (std::size_t i = 0; i < times.causes.size(); ++i)
                if (times.causes[i] > 0 && is_never_repaired(i))
                    times.mean_up = times.mean_down = std::numeric_limits<double>::quiet_NaN();
        } catch (std::invalid_argument const&) {
            a_.times.reset(); // A component has no rates.
        }
    }

    void find_cut_sets(std::uint32_t order_max)
    {
        progress_line const shown("finding the cut sets (--cut-set-order limits them)");
        try {
            sets_ = availability::cut_sets::minimal(built_, {.order_max = order_max});
        } catch (std::length_error const& e) {
            throw std::length_error(std::string(e.what()) +
                                    "; use --cut-set-order or --probability-only");
        }
        a_.order_max = order_max;
        a_.sets = sets_->count().str();
        a_.worst = sets_->most_probable(10);
        for (auto const& set : a_.worst)
            a_.worst_names.push_back(sets_->names(set));
    }

    void find_curve(model_at const& over_time)
    {
        progress_line const shown("calculating the curve");
        a_.curve = curve_of(over_time, built_, a_.mission);
    }

    /// @pre rank_events() and find_cut_sets()
    void judge(double percent)
    {
        progress_line const shown("comparing with the objective");
        a_.objective = forecast(percent, built_, sets_.value(), importances_, text_);
    }

private:
    /// A learnt component's distribution, or one number.
    struct uncertain_input {
        std::optional<availability::unavailability_posterior> learnt;
        double fixed = 0;
        [[nodiscard]] availability::unavailability quantile(double p) const
        {
            return learnt ? learnt->quantile(p) : availability::unavailability(fixed);
        }
    };

    static availability::diagram solved(availability::fault_tree const& tree)
    {
        progress_line const shown("calculating the probability");
        return availability::diagram(tree);
    }

    availability::diagram built_;
    model const* text_;
    answers a_;
    std::vector<availability::importance> importances_;
    std::optional<availability::cut_sets> sets_;
};

} // namespace tool

#endif
