// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_CHECKED_OPTIONS_HPP
#define PERDURE_SHARDED_DETAIL_CHECKED_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace perdure::detail {

/// A node's entry in the options; null if they do not list it.
inline sharded_node const* listed_node(sharded_options const& o, member_id id)
{
    auto const at = std::ranges::find(o.nodes, id, &sharded_node::id);
    return at == o.nodes.end() ? nullptr : &*at;
}

/// The name of a group, or of a key in the user's coordination.
inline std::string name_within(sharded_options const& o, std::string const& name)
{
    return o.name.empty() ? name : o.name + '/' + name;
}

/// Names both a copy's directory and its group.
inline std::string name_of_group(group_number n)
{
    return n == map_group ? "map-group" : "shard-" + std::to_string(n);
}

/// Names a shard's storage in a backup. It has the number of shards, so that a restore with another
/// number finds nothing.
inline std::string backup_name(std::uint32_t shard, std::uint32_t shards)
{
    return name_of_group(shard) + "-of-" + std::to_string(shards) + '/';
}

/// @throws std::invalid_argument that names field, value and rule.
inline void validate(sharded_options const& o)
{
    option_check const require{"sharded_options::"};
    require(!o.nodes.empty() && o.nodes.size() <= sharded_nodes_max, "nodes.size()", o.nodes.size(),
            "from 1 to 1000");
    for (auto const& n : o.nodes) {
        if (auto const flaw = flaw_of(n); !flaw.empty())
            throw std::invalid_argument("sharded_options::nodes has " + flaw);
        require(listed_node(o, n.id) == &n, "nodes: an id that is there twice", n.id,
                "each node has its own");
        require(&*std::ranges::find(o.nodes, n.address, &sharded_node::address) == &n,
                "nodes: an address that is there twice", n.address, "each node has its own");
    }
    if (o.self == 0)
        require(o.directory.empty(), "self", 0, "name this node, or give a client no directory");
    else
        require(!o.directory.empty(), "directory", "empty", "name a directory for this node");
    require(o.self == 0 || listed_node(o, o.self), "self", o.self,
            "one of nodes, which name this node too");
    require(o.shards >= 1 && o.shards <= shards_max, "shards", o.shards, "from 1 to 8192");
    require(o.copies >= 1 && o.copies <= shard_copies_max, "copies", o.copies, "from 1 to 5");
    require(o.name.size() <= 200, "name.size()", o.name.size(), "at most 200");
    require(o.patience >= std::chrono::milliseconds(1) && o.patience <= std::chrono::hours(24),
            "patience", o.patience, "from 1 ms to a day");
    require(o.replace_after >= std::chrono::seconds(1), "replace_after", o.replace_after,
            "at least a second");
    require(o.threads >= 1 && o.threads <= 256, "threads", o.threads, "from 1 to 256");
    require(o.moves_max != 0, "moves_max", 0, "at least 1");
    require(o.move_bytes_per_second >= 1024, "move_bytes_per_second", o.move_bytes_per_second,
            "at least 1024");
}

/// The options that all groups of a node have in common. Precondition: it is no client.
inline replicated_options member_options(sharded_options const& o, std::string const& name)
{
    return {.directory = o.directory + '/' + name,
            .self = o.self,
            .members = {{o.self, listed_node(o, o.self)->address}},
            .group = name_within(o, name),
            .listen = o.listen,
            .patience = o.patience,
            .consensus = o.consensus,
            .network = o.network,
            .storage = o.storage,
            .remote_admin = o.remote_admin};
}

/// The addresses of those nodes that the map has.
inline std::vector<member_address> addresses_of(node_ids const& ids, shard_map const& map)
{
    std::vector<member_address> all;
    for (auto const id : ids)
        if (auto const* const n = map.node(id))
            all.push_back({id, n->address});
    return all;
}
/// Prefers the addresses in the options, because all nodes may have moved, or this one may reach
/// them in another way.
inline std::vector<member_address> as_listed(std::vector<member_address> all,
                                             sharded_options const& o)
{
    for (auto& m : all)
        if (auto const* const n = listed_node(o, m.id))
            m.address = n->address;
    return all;
}

} // namespace perdure::detail

#endif
