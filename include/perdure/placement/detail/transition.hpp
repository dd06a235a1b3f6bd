// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_PLACEMENT_DETAIL_TRANSITION_HPP
#define PERDURE_PLACEMENT_DETAIL_TRANSITION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

// Rules for the step from one map to the next, on which holds and plans must agree.

#include <perdure/detail/bad_value.hpp>
#include <perdure/placement/cluster_node.hpp>
#include <perdure/placement/placement_rules.hpp>

#include <cstdint>
#include <string>

namespace perdure::detail {

/// Throws std::invalid_argument unless `rules` keep every key in the slot in which it was stored.
inline void check_same_slots(char const* caller, std::uint32_t slots, std::uint64_t seed,
                             placement_rules const& rules)
{
    auto const same = [&](char const* field, std::uint64_t was, std::uint64_t is) {
        if (was == is)
            return;
        auto const rule =
            "it must stay " + std::to_string(was) + ", because keys would fall into other slots";
        throw_bad_value(caller, field, std::to_string(is), rule);
    };
    same("slots", slots, rules.slots);
    same("seed", seed, rules.seed);
}

/// Whether a node is back without the copies that it had when it went down.
constexpr bool returns_empty(node_state before, node_state after) noexcept
{
    return before == node_state::down && after == node_state::joining;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
