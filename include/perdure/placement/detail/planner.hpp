// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_PLACEMENT_DETAIL_PLANNER_HPP
#define PERDURE_PLACEMENT_DETAIL_PLANNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/placement/detail/place_tree.hpp>
#include <perdure/placement/detail/plan_builder.hpp>
#include <perdure/placement/placement_map.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

template <class Nodes>
bool is_among(node_index node, Nodes const& nodes) noexcept
{
    return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

inline bool all_among(std::span<owner_index const> owners,
                      std::span<node_index const> nodes) noexcept
{
    return std::all_of(owners.begin(), owners.end(), [&](auto o) { return is_among(o, nodes); });
}

/// How many copies a slot must keep, at least 1. Unlike in limits(), draining nodes count, because a
/// drain must never reduce the number of copies.
inline std::uint32_t copies_needed(placement_map const& map)
{
    std::vector<place> places;
    for (auto i : map.indexes())
        if (map.node(i).state != node_state::down)
            places.push_back({map.zone_of(i), map.rack_of(i), map.host_of(i)});
    return std::max<std::uint32_t>(limits_for(places, map.rules()).copies, 1);
}

/** Plans the moves from the copies that exist to the wanted owners of a map.
 *
 *  plan_movement and plan_repair differ in how they know the copies. Neither chooses the targets, so
 *  a hold cannot hide a missing copy. The map's nodes keep their indexes in the plan.
 */
class planner : private plan_builder {
public:
    /// Keeps both references. Throws std::invalid_argument unless there is one size for each slot, or none.
    planner(placement_map const& map, std::span<std::uint64_t const> sizes)
        : plan_builder(map.rules().copies, map.limits()), map_(map), sizes_(sizes)
    {
        if (!sizes.empty() && sizes.size() != map.slots())
            throw_bad_value("movement_plan", "the number of sizes", std::to_string(sizes.size()),
                            "there must be one for each slot, or none");
        plan().epoch_before = plan().epoch_after = map.epoch();
        plan().slots = map.slots();
        bool const holds = map.held_count() != 0;
        for (auto i : map.indexes()) {
            add_node(i, map.node(i), {map.zone_of(i), map.rack_of(i), map.host_of(i)});
            plan().nodes[i].after = holds ? 0 : map.copies_on(i);
        }
        if (holds)
            for (std::uint32_t s = 0; s != map.slots(); ++s)
                for (auto o : map.wanted_owners(s))
                    ++plan().nodes[o].after;
        for (auto const& n : plan().nodes)
            plan().copies_wanted += n.after;
    }

    using plan_builder::add_stranger;
    using plan_builder::begin;
    using plan_builder::finish;
    using plan_builder::plan;

    /// Adds a move for each wanted owner of slot `s` whose copy is neither there nor coming. Returns
    /// the number of wanted owners whose copy is coming.
    std::size_t add_moves(std::uint32_t s, std::span<node_index const> there,
                          std::span<node_index const> coming = {})
    {
        // The builder compares 32 copies at most. Further ones are no sources, but need no move either.
        auto const compared = there.first(std::min<std::size_t>(there.size(), 32));
        auto const further = there.subspan(compared.size());
        std::size_t count = 0, on_their_way = 0;
        for (auto o : map_.wanted_owners(s)) {
            if (!coming.empty() && is_among(o, coming))
                ++on_their_way;
            else if (further.empty() || !is_among(o, further))
                targets_[count++] = o;
        }
        slot(s, sizes_.empty() ? 0 : sizes_[s], sizes_.empty() ? 1 : sizes_[s], compared,
             {targets_.data(), count});
        return on_their_way;
    }

private:
    placement_map const& map_;
    std::span<std::uint64_t const> sizes_;
    std::array<node_index, placement_rules::copies_max> targets_{};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
