// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_PLACEMENT_REPLICA_INVENTORY_HPP
#define PERDURE_PLACEMENT_REPLICA_INVENTORY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/placement/detail/planner.hpp>
#include <perdure/placement/movement_plan.hpp>
#include <perdure/placement/placement_map.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {
class real_copies;
}

/** Which node really has a copy of which slot, as nodes report it: what a repair starts from.
 *
 *  A copy is on its way (begin) or there (add). plan_repair compares with a map and says what is
 *  missing. Every listed copy may come to serve, so remove copies that have missed a write.
 *
 *  @par Complexity  O(copies of the slot) and O(log nodes) for a name. 8 bytes a copy.
 *  @par Thread safety  Distinct objects: safe. One object: const members are safe together.
 */
class replica_inventory {
public:
    explicit replica_inventory(std::uint32_t slots) : held_(slots) {}

    /// As if every owner of a map that can be read had its copies. It fits only maps with this seed.
    explicit replica_inventory(placement_map const& map) : held_(map.slots()), seed_(map.rules().seed)
    {
        for (std::uint32_t s = 0; s != map.slots(); ++s)
            for (auto o : map.owners(s))
                if (may_be_read(map.node(o).state))
                    add(s, map.node(o).name);
    }

    /// How many slots the map has that it was made for.
    std::uint32_t slots() const noexcept { return static_cast<std::uint32_t>(held_.size()); }

    // Each throws std::invalid_argument if there is no such slot. Reporting a thing twice is harmless.

    /// The node has a copy.
    void add(std::uint32_t slot, std::string_view node) { put(slot, node, true); }
    /// A copy is on its way to the node. Nothing changes if it is there already.
    void begin(std::uint32_t slot, std::string_view node)
    {
        if (!has(slot, node))
            put(slot, node, false);
    }
    /// The node has no copy, nor is one on its way.
    void remove(std::uint32_t slot, std::string_view node)
    {
        check_slot(slot);
        if (auto const id = find(node); id != none)
            std::erase_if(held_[slot], [&](copy const& c) { return c.node == id; });
    }
    /// The node lost all it had.
    void remove_node(std::string_view node)
    {
        if (auto const id = find(node); id != none)
            for (auto& slot : held_)
                std::erase_if(slot, [&](copy const& c) { return c.node == id; });
    }

    /// Whether the node has a copy. Throws std::invalid_argument if there is no such slot.
    bool has(std::uint32_t slot, std::string_view node) const { return state_of(slot, node) == 2; }
    /// Whether a copy is on its way to the node. Throws std::invalid_argument if there is no such
    /// slot.
    bool on_its_way(std::uint32_t slot, std::string_view node) const
    {
        return state_of(slot, node) == 1;
    }

    /// Calls visit(name, there) for each copy of a slot, there or on its way.
    template <class Visit>
    void for_each(std::uint32_t slot, Visit visit) const
    {
        check_slot(slot);
        for (auto const& c : held_[slot])
            visit(names_[c.node], c.there);
    }

private:
    friend class detail::real_copies;
    friend bool update_owners(placement_map& map, replica_inventory& inventory);

    static constexpr std::uint32_t none = 0xffffffff;
    struct copy {
        std::uint32_t node;
        bool there;
    };

    void check_slot(std::uint32_t slot) const
    {
        if (slot >= held_.size())
            detail::throw_bad_value("replica_inventory", "slot", std::to_string(slot),
                                    "it must be below the number of slots");
    }
    std::uint32_t find(std::string_view node) const
    {
        auto const i = ids_.find(node);
        return i == ids_.end() ? none : i->second;
    }
    int state_of(std::uint32_t slot, std::string_view node) const
    {
        check_slot(slot);
        auto const id = find(node);
        for (auto const& c : held_[slot])
            if (c.node == id)
                return c.there ? 2 : 1;
        return 0;
    }
    void remove_nodes_not_in(placement_map const& map)
    {
        std::vector<bool> gone;
        for (auto const& name : names_)
            gone.push_back(!map.contains(name));
        for (auto& slot : held_)
            std::erase_if(slot, [&](copy const& c) { return gone[c.node]; });
    }
    void put(std::uint32_t slot, std::string_view node, bool there)
    {
        check_slot(slot);
        auto id = find(node);
        if (id == none) {
            id = static_cast<std::uint32_t>(names_.size());
            names_.emplace_back(node);
            ids_.emplace(node, id);
        }
        for (auto& c : held_[slot])
            if (c.node == id) {
                c.there = there;
                return;
            }
        held_[slot].push_back({id, there});
    }

    std::vector<std::vector<copy>> held_;
    std::optional<std::uint64_t> seed_;
    std::vector<std::string> names_;
    std::map<std::string, std::uint32_t, std::less<>> ids_;
};

namespace detail {

/// An inventory in the indexes of a map, without the nodes that are down or unknown.
class real_copies {
public:
    real_copies(char const* caller, placement_map const& map, replica_inventory const& inventory)
        : inventory_(inventory)
    {
        check_same_slots(caller, inventory.slots(), inventory.seed_.value_or(map.rules().seed),
                         map.rules());
        for (auto const& name : inventory.names_) {
            auto const i = map.index_of(name);
            index_.push_back(i != no_node && map.node(i).state != node_state::down ? i : no_node);
        }
    }

    /// The nodes with a complete copy; valid until the next call.
    std::span<node_index const> there(std::uint32_t slot) { return list(slot, true, there_); }
    /// The nodes that are receiving a copy; valid until the next call.
    std::span<node_index const> coming(std::uint32_t slot) { return list(slot, false, coming_); }

private:
    std::span<node_index const> list(std::uint32_t slot, bool complete, std::vector<node_index>& nodes) const
    {
        nodes.clear();
        for (auto const& c : inventory_.held_[slot])
            if (c.there == complete && index_[c.node] != no_node)
                nodes.push_back(index_[c.node]);
        return nodes;
    }

    replica_inventory const& inventory_;
    std::vector<node_index> index_, there_, coming_;
};

} // namespace detail

/// A copy that a node has and is not to have.
struct surplus_copy {
    std::uint32_t slot = 0; ///< of which slot
    std::string node; ///< the name of who has it
    friend bool operator==(surplus_copy const&, surplus_copy const&) = default;
};

/// What to copy so that every slot has its replicas again.
struct repair_plan {
    movement_plan missing; ///< copies to make; what is on its way is not made again
    std::size_t on_their_way = 0; ///< copies that were begun already
    /// Copies that can be dropped, until the map changes or a copy is lost. Their nodes neither serve
    /// the slot nor are wanted, every wanted owner has its copy, and no draining node lacks a replacement.
    /// A slot that is pinned to fewer nodes than the rules want keeps all its copies.
    std::vector<surplus_copy> surplus;
};

/** Plans the way from the copies that nodes have to the wanted_owners() of a map.
 *
 *  Copies can be read unless their node is down or unknown to the map. A copy on its way to a wanted
 *  owner counts as neither missing nor there. `sizes` as for plan_movement. Throws
 *  std::invalid_argument if the inventory was made for another number of slots or another seed, or
 *  as plan_movement. Complexity: O(slots * copies^2 + nodes log nodes).
 */
inline repair_plan plan_repair(placement_map const& map, replica_inventory const& inventory,
                               std::span<std::uint64_t const> sizes = {})
{
    using copies_are = detail::plan_builder::copies_are;
    detail::real_copies copies("plan_repair", map, inventory);
    detail::planner planner(map, sizes);
    auto& plan = planner.plan();
    repair_plan result;
    std::vector<copies_are> worth(plan.nodes.size(), copies_are::gone);
    for (auto i : map.indexes()) {
        plan.nodes[i].was_here = true;
        if (map.node(i).state != node_state::down)
            worth[i] =
                map.node(i).state == node_state::draining ? copies_are::draining : copies_are::live;
    }
    for (std::uint32_t s = 0; s != map.slots(); ++s)
        for (auto nodes : {copies.there(s), copies.coming(s)})
            for (auto i : nodes)
                ++plan.nodes[i].before;
    planner.begin(std::move(worth), false);
    auto const needed = detail::copies_needed(map);
    for (std::uint32_t s = 0; s != map.slots(); ++s) {
        auto const there = copies.there(s);
        auto const wanted = map.wanted_owners(s);
        result.on_their_way += planner.add_moves(s, there, copies.coming(s));
        if (wanted.size() >= needed && detail::all_among(wanted, there))
            for (auto i : there)
                if (!detail::is_among(i, wanted) && !detail::is_among(i, map.owners(s)))
                    result.surplus.push_back({s, map.node(i).name});
    }
    result.missing = planner.finish();
    return result;
}

/** Lets every slot be served by nodes that have its data (cutover). Call it when the inventory or the
 *  map has changed.
 *
 *  A slot passes to its wanted owners once all of them have a copy. Until then it is held: owners
 *  without a copy stop serving, and wanted owners with one fill the gaps. A draining node serves until
 *  the map has a replacement for it. A slot without any readable copy stays as it is, and plan_repair
 *  lists it as lost. Pins by hand stay.
 *
 *  The inventory forgets the copies of nodes that are not in the map, because a new node may get the
 *  name of one that has left.
 *
 *  Returns whether the map changed; then its epoch has grown by one. Throws as plan_repair, and leaves
 *  the map as it was. Complexity: O(slots * copies^2 + nodes log nodes), so report copies in batches.
 */
inline bool update_owners(placement_map& map, replica_inventory& inventory)
{
    detail::real_copies copies("update_owners", map, inventory);
    inventory.remove_nodes_not_in(map);
    auto const needed = detail::copies_needed(map);
    placement_map::overrides holds;
    std::vector<owner_index> serving;
    for (std::uint32_t s = 0; s != map.slots(); ++s) {
        auto const there = copies.there(s);
        auto const owners = map.owners(s), wanted = map.wanted_owners(s);
        auto const offer = [&](auto nodes) {
            for (auto i : nodes)
                if (detail::is_among(i, there) && !detail::is_among(i, serving))
                    serving.push_back(static_cast<owner_index>(i));
        };
        serving.clear();
        offer(owners);
        offer(wanted);
        if (serving.empty())
            offer(there);
        if (serving.empty())
            serving.assign(owners.begin(), owners.end());
        bool const enough = wanted.size() >= std::clamp<std::size_t>(serving.size(), 1, needed) ||
                            map.pins_.contains(s);
        if (!enough || !detail::all_among(wanted, there))
            map.add_hold(holds, s, serving);
    }
    if (holds == map.holds_)
        return false;
    map.set_holds(std::move(holds));
    return true;
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
