// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_PLACEMENT_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_PLACEMENT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/hash.hpp>
#include <perdure/placement/cluster_node.hpp>
#include <perdure/placement/placement_map.hpp>
#include <perdure/sharded/detail/even_placement.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/options.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A node without a zone fails on its own. Otherwise a first node with one would get all shards.
inline std::string zone_of(sharded_node const& n)
{
    return n.zone.empty() ? '\0' + std::to_string(n.id) : n.zone;
}

/// An odd number, because an even one survives no more. It is five only if no zone must have three
/// of them, while three could be in different zones.
inline std::size_t number_of_keepers(shard_map const& map)
{
    std::map<std::string, std::size_t> zones;
    std::size_t nodes = 0, spread = 0;
    for (auto const& n : map.nodes)
        if (n.takes_copies()) {
            ++nodes;
            spread += ++zones[zone_of(n)] <= 2;
        }
    if (nodes >= 5 && (spread >= 5 || zones.size() < 3))
        return 5;
    return staying_nodes(map) >= 3 ? 3 : 1;
}

/// The number of voters that a group should have. A lost node counts, so that a shard keeps that
/// copy until it has another.
inline std::size_t voters_for(shard_map const& map, group_number group)
{
    return group == map_group ? number_of_keepers(map)
                              : std::min<std::size_t>(map.copies, staying_nodes(map));
}

/// Where the copies belong. In the hashed placement, shard `n` is slot `n` of a placement_map, which
/// depends only on the nodes. The even one also depends on where the copies are.
class shard_placement {
public:
    /// Calculates anew if the nodes have changed.
    /// @param avoids_silent  treats silent nodes as lost
    void update(shard_map const& map, bool avoids_silent = false)
    {
        std::vector<cluster_node> nodes;
        nodes.reserve(map.nodes.size());
        for (auto const& n : map.nodes)
            nodes.push_back({.name = std::to_string(n.id),
                             .zone = zone_of(n),
                             .weight = n.weight,
                             .state = n.takes_copies() && !(avoids_silent && n.is_silent)
                                          ? node_state::up
                                          : node_state::down});
        auto const keepers = number_of_keepers(map);
        if (keeper_count_ == keepers && version_ == map.placement && nodes == nodes_)
            return;
        keeper_count_ = keepers;
        version_ = map.placement;
        nodes_ = nodes;
        shards_ = version_ == placement_version::even
                      ? even_owners(map, nodes)
                      : owners(map, nodes, map.copies, map.shard_count());
        for (auto& n : nodes)
            n.weight = 1; // The map is small, so a change of weights need not move it.
        keepers_ = owners(map, nodes, keepers, 1).front();
    }

    /// A copy has gone elsewhere, so the next update starts from there.
    void reconsider() { nodes_.clear(); }

    node_ids const& of(group_number group) const
    {
        return group == map_group ? keepers_ : shards_[group];
    }

private:
    static std::vector<node_ids> even_owners(shard_map const& map,
                                             std::vector<cluster_node> const& nodes)
    {
        std::vector<even_placement::place> places;
        for (std::size_t i = 0; i != nodes.size(); ++i)
            if (nodes[i].state == node_state::up)
                places.push_back({map.nodes[i].id, zone_of(map.nodes[i]), map.nodes[i].weight});
        std::vector<node_ids> present;
        present.reserve(map.shards.size());
        for (auto const& g : map.shards)
            present.push_back(g.wanted);
        return even_placement::of(places, map.copies, std::move(present));
    }

    static std::vector<node_ids> owners(shard_map const& map,
                                        std::vector<cluster_node> const& nodes, std::size_t copies,
                                        std::uint32_t count)
    {
        placement_map const placed({.copies = static_cast<std::uint32_t>(copies),
                                    .at_most_per_zone = 1,
                                    .slots = std::bit_ceil((std::max)(count, 2U))},
                                   nodes);
        std::vector<member_id> id_of(placed.index_bound());
        for (std::size_t i = 0; i != nodes.size(); ++i)
            id_of[placed.index_of(nodes[i].name)] = map.nodes[i].id;
        std::vector<node_ids> all(count);
        for (std::uint32_t slot = 0; slot != count; ++slot)
            for (auto const owner : placed.owners(slot))
                insert_node(all[slot], id_of[owner]);
        return all;
    }

    std::vector<cluster_node> nodes_;
    std::vector<node_ids> shards_;
    node_ids keepers_;
    std::size_t keeper_count_ = 0;
    placement_version version_ = placement_version::hashed;
};

/// The map that these options would found, without an identity.
inline shard_map first_map(sharded_options const& o)
{
    shard_map map{.copies = o.copies,
                  .has_own_group = o.coordination == nullptr,
                  .has_additions = true,
                  .placement = placement_version::even};
    for (auto const& n : o.nodes)
        map.nodes.push_back({n});
    std::ranges::sort(map.nodes, {}, &mapped_node::id);
    map.shards.resize(o.shards);
    shard_placement placement;
    placement.update(map);
    map.keepers.wanted = placement.of(map_group);
    for (group_number n = 0; n != o.shards; ++n)
        map.shards[n].wanted = placement.of(n);
    return map;
}

/// Equal if two nodes would found the same cluster, and never 0. A node may reach another one at
/// an address of its own, so those do not count.
inline std::uint64_t founding_digest(shard_map first)
{
    for (auto& n : first.nodes)
        n.address.clear();
    // perdure 0.8 lets other nodes found the restored shards, so the two must not found together.
    return hash_key(node_message::encode(first), first.is_restored ? 1U : 0U) | 1U;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
