// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/placement/placement_codec.hpp>
#include <perdure/ring/hash_ring.hpp>

#include <cstdint>

namespace {

perdure::placement_map cluster(std::uint32_t scatter_width)
{
    std::vector<perdure::cluster_node> nodes;
    for (int i = 0; i != 12; ++i) {
        perdure::cluster_node n;
        n.name = "node-" + std::to_string(i);
        n.zone = "zone-" + std::to_string(i % 3);
        n.rack = "rack-" + std::to_string(i % 2);
        n.weight = 1 + i % 4 * 0.5;
        n.state = i == 7 ? perdure::node_state::draining : perdure::node_state::up;
        nodes.push_back(n);
    }
    perdure::placement_rules rules;
    rules.at_most_per_zone = 1;
    rules.slots = 1024;
    rules.scatter_width = scatter_width;
    rules.seed = 5;
    perdure::placement_map map(rules, nodes);
    map.pin(17, {"node-0", "node-4"});
    return map;
}

// A line for each slot of the map, and for keys on a ring: who owns it.
std::string owners(perdure::placement_map const& map)
{
    std::string text;
    for (std::uint32_t slot = 0; slot != map.rules().slots; ++slot) {
        for (auto const o : map.owners(slot))
            text += map.node(o).name + ' ';
        text += '\n';
    }
    perdure::hash_ring ring;
    for (int i = 0; i != 12; ++i)
        ring.add("node-" + std::to_string(i), 1 + i % 4 * 0.5);
    for (int key = 0; key != 1000; ++key)
        text += ring.node_for("key-" + std::to_string(key)) + '\n';
    return text;
}

} // namespace

void write(std::string const& directory)
{
    for (std::uint32_t const width : {0U, 6U}) {
        auto const map = cluster(width);
        auto const name = directory + "/map-" + std::to_string(width);
        write_file(name, perdure::encode_placement(map.spec()));
        auto const text = owners(map);
        write_file(name + "-owners", std::as_bytes(std::span(text)));
    }
}

void read(std::string const& directory)
{
    for (std::uint32_t const width : {0U, 6U}) {
        auto const name = directory + "/map-" + std::to_string(width);
        auto const decoded = perdure::decode_placement(read_file(name));
        expect(decoded.spec.has_value(), name + ": " + decoded.message);
        perdure::placement_map const map(*decoded.spec);
        expect(map == cluster(width), name + " is another map");
        auto const before = read_file(name + "-owners");
        expect(perdure::as_text(before) == owners(map), name + ": slots or keys have other owners");
    }
}
