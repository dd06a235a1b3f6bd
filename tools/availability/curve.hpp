// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_CURVE_HPP
#define PERDURE_TOOLS_AVAILABILITY_CURVE_HPP

#include <perdure/availability/structure/diagram.hpp>
#include <perdure/availability/units.hpp>

#include <algorithm>
#include <functional>
#include <optional>
#include <vector>

// A model's unavailability over time.
namespace tool {

namespace availability = perdure::availability;

struct point {
    availability::duration time;
    double down;
};

/// Evaluates a model at a time. Returns nothing if it has no value there, as 1 / t has none at 0.
using model_at = std::function<std::optional<availability::fault_tree>(availability::duration)>;

/// @param built  the model's diagram at any time; building one costs far more than evaluating it
inline std::vector<point> curve_of(model_at const& model, availability::diagram const& built,
                                   availability::duration mission)
{
    using namespace availability;
    constexpr int steps = 200;
    std::vector<point> curve;
    std::optional<diagram> rebuilt;
    std::vector<chance> chances, scratch;
    for (int i = 0; i <= steps; ++i) {
        duration const t = i == steps ? mission : mission * i / steps;
        auto const tree = model(t);
        if (!tree)
            continue;
        // A tree lacks the common causes whose chance is 0 at its time.
        auto const fits = [&](diagram const& d) {
            return std::ranges::equal(d.events(), tree->events(), {}, &basic_event::name,
                                      &basic_event::name);
        };
        auto const& fitting = fits(built)                 ? built
                              : rebuilt && fits(*rebuilt) ? *rebuilt
                                                          : rebuilt.emplace(*tree);
        // A large tree with constant probabilities needs only one evaluation.
        if (!curve.empty() && !rebuilt &&
            std::ranges::equal(chances, tree->events(), {}, {}, &basic_event::happens)) {
            curve.push_back({t, curve.back().down});
            continue;
        }
        chances.clear();
        for (auto const& event : tree->events())
            chances.push_back(event.happens);
        curve.push_back({t, fitting.evaluate(chances, scratch).yes});
    }
    return curve;
}

} // namespace tool

#endif
