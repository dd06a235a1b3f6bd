// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_CHANGES_HPP
#define PERDURE_SHARDED_DETAIL_NODE_CHANGES_HPP

#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/node.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

// An operator's changes of the nodes. The caller and the planner judge them with the same functions.

namespace perdure::detail {

inline std::string node_name(member_id id)
{
    return "node " + std::to_string(id);
}

inline bool is_sharded_weight(double weight) noexcept
{
    return weight >= 1e-3 && weight <= 1e6;
}

/// Why no map can have this node; empty if one can.
inline std::string flaw_of(sharded_node const& n)
{
    if (n.id == 0 || n.id >= first_guest_id)
        return node_name(n.id) + ", whose id must be from 1 to 2147483647";
    if (n.address.size() > 255 || !host_port().parse(n.address))
        return node_name(n.id) + ", whose address must be host:port, such as 10.0.0.2:7001";
    if (n.zone.size() > 255)
        return node_name(n.id) + ", whose zone must have at most 255 bytes";
    if (!is_sharded_weight(n.weight))
        return node_name(n.id) + ", whose weight must be from 0.001 to 1000000";
    return {};
}

/// The nodes that are not draining.
inline std::size_t staying_nodes(shard_map const& map)
{
    return static_cast<std::size_t>(
        std::ranges::count(map.nodes, false, &mapped_node::is_draining));
}

/// The nodes that can take a copy now, apart from one.
inline std::size_t nodes_with_room(shard_map const& map, member_id without = 0)
{
    return static_cast<std::size_t>(std::ranges::count_if(
        map.nodes, [without](mapped_node const& n) { return n.id != without && n.has_room(); }));
}

/// Whether so few first nodes, after the loss of their disks, could found a second cluster beside
/// the others. See is_unsafe_founder.
inline bool is_outnumbered(node_facts const& facts, std::size_t nodes) noexcept
{
    return facts.founders != 0 && std::size_t{2} * facts.founders <= nodes;
}
inline std::string joins_remedy(shard_map const& map, member_id id)
{
    return "add `.joins = " + std::to_string(map.identity) + "U` to the sharded_options of " +
           node_name(id) + ", and restart it";
}

/// Whether the map shows the change. A drain may still have to move copies.
inline bool is_in_effect(shard_map const& map, node_request const& c)
{
    auto const* const n = map.node(c.node.id);
    if (c.what == node_request::kind::drain)
        return n ? n->is_draining
                 : !map.has_additions || map.has_forgotten_drains ||
                       std::ranges::contains(map.drained, c.node.id);
    if (c.what == node_request::kind::rebalance)
        return map.placement == placement_version::even;
    if (c.what == node_request::kind::set_weight)
        return n && n->weight == c.node.weight;
    return n && !n->is_draining && static_cast<sharded_node const&>(*n) == c.node;
}

/// A node that is added again keeps its zone and weight, unless the request names others.
inline node_request completed_from(shard_map const& map, node_request c)
{
    auto const* const n = c.what == node_request::kind::add ? map.node(c.node.id) : nullptr;
    if (n && c.node.zone.empty())
        c.node.zone = n->zone;
    if (n && c.node.weight == sharded_node().weight && !c.names_weight)
        c.node.weight = n->weight;
    return c;
}

/// Whether the drain lacks only nodes that are in the map, and may be starting just now.
inline bool lacks_running_nodes(shard_map const& map, node_request const& c)
{
    auto const id = c.node.id;
    return c.what == node_request::kind::drain && staying_nodes(map) > map.copies &&
           nodes_with_room(map, id) < map.copies &&
           std::ranges::any_of(map.shards, [id](auto const& g) { return has_node(g.voters, id); });
}

inline std::string objection_to_draining(shard_map const& map, node_request const& c)
{
    auto const name = node_name(c.node.id), copies = std::to_string(map.copies) + " copies";
    if (!map.node(c.node.id))
        return name + ", which it has never had; its status lists the nodes";
    if (staying_nodes(map) <= map.copies)
        return name + ", without which too few nodes are left for " + copies + "; add a node first";
    if (lacks_running_nodes(map, c))
        return name + ", without which too few nodes work for " + copies +
               "; first bring the others back, or add a node";
    return {};
}

inline std::string objection_to_adding(shard_map const& map, sharded_node const& added)
{
    if (auto flaw = flaw_of(added); !flaw.empty())
        return flaw;
    bool const is_new = !map.node(added.id);
    if (is_new && map.nodes.size() >= sharded_nodes_max)
        return node_name(added.id) + ", because a cluster has at most 1000 nodes";
    for (auto const& n : map.nodes) {
        if (n.id != added.id && n.address == added.address)
            return "the address " + added.address + ", which " + node_name(n.id) +
                   " has; give each node its own";
        // Options that are unsafe already forbid nothing, because that must not hold up a repair.
        if (is_new && is_outnumbered(n.facts, map.nodes.size() + 1) &&
            !is_outnumbered(n.facts, map.nodes.size()))
            return node_name(added.id) +
                   ", with which a lost disk could found a second cluster; first " +
                   joins_remedy(map, n.id);
    }
    return {};
}

/// Why the change is refused; empty if it is not. Precondition: it is not in effect.
inline std::string objection_to(shard_map const& map, node_request const& c)
{
    auto const name = node_name(c.node.id);
    switch (c.what) {
    case node_request::kind::add:
        return objection_to_adding(map, c.node);
    case node_request::kind::drain:
        return objection_to_draining(map, c);
    case node_request::kind::rebalance:
        for (auto const& n : map.nodes)
            if (n.own_address.empty()) // As the planner, it would move all copies back.
                return "a new placement, because " + node_name(n.id) +
                       " has not reported perdure 0.9.0 or later; upgrade and start it";
        return {};
    case node_request::kind::set_weight:
        if (!map.node(c.node.id))
            return name + ", which is not in the cluster; add it";
        return is_sharded_weight(c.node.weight) ? ""
                                                : "a weight, which must be from 0.001 to 1000000";
    }
    return "an unknown change";
}

/// Does nothing if the change is outdated, in effect or refused.
inline void change_nodes(shard_map& map, node_request const& c)
{
    if (c.based_on != map.nodes_version || is_in_effect(map, c) || !objection_to(map, c).empty())
        return;
    ++map.nodes_version;
    if (c.what == node_request::kind::rebalance) {
        map.placement = placement_version::even;
        return;
    }
    std::erase(map.drained, c.node.id);
    auto* n = map.node(c.node.id);
    if (!n)
        n = &*map.nodes.emplace(
            std::ranges::lower_bound(map.nodes, c.node.id, {}, &mapped_node::id));
    if (c.what == node_request::kind::set_weight) {
        n->weight = c.node.weight;
        return;
    }
    n->is_draining = c.what == node_request::kind::drain;
    if (c.what == node_request::kind::add)
        static_cast<sharded_node&>(*n) = c.node;
}

} // namespace perdure::detail

#endif
