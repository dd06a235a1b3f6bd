// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Look at a rebalance before it happens: who would copy what from whom, as text and as a picture.
//
// A cluster of nine nodes gets a tenth of twice the size while an old one is drained. Prints the
// plan, writes it to rebalance.svg, and then runs it under limits. Another node fails meanwhile.
// Every slot is served by owners that have its data at all times.

#include <perdure/placement/load_report.hpp>
#include <perdure/placement/movement_queue.hpp>
#include <perdure/placement/movement_svg.hpp>
#include <perdure/placement/placement_diff.hpp>
#include <perdure/placement/replica_inventory.hpp>

#include <cstdio>
#include <fstream>
#include <string>
#include <vector>

using perdure::node_state;

// Makes the copies that may run concurrently. A real program sends data here.
void copy_some(perdure::movement_queue& queue, perdure::replica_inventory& inventory)
{
    std::vector<std::size_t> under_way;
    while (auto const i = queue.start())
        under_way.push_back(*i);
    for (auto i : under_way) {
        auto const& move = queue.plan().moves[i];
        inventory.add(move.slot, queue.plan().nodes[move.to].name);
        queue.finish(i, true);
    }
}

bool owners_have_data(perdure::placement_map const& map, perdure::replica_inventory const& inventory)
{
    for (std::uint32_t slot = 0; slot != map.slots(); ++slot)
        for (auto owner : map.owners(slot))
            if (!inventory.has(slot, map.node(owner).name))
                return false;
    return true;
}

int main()
{
    perdure::placement_rules rules;
    rules.slots = 2048;
    rules.at_most_per_zone = 1;
    perdure::placement_map before(rules);
    for (int i = 1; i != 10; ++i)
        before.join({.name = "node-" + std::to_string(i),
                     .zone = "zone-" + std::string(1, "abc"[i % 3]),
                     .rack = {},
                     .host = {},
                     .weight = 1,
                     .state = node_state::up});

    auto after = before;
    after.join({.name = "node-10", .zone = "zone-b", .weight = 2});
    after.set_state("node-4", node_state::draining);
    std::vector<std::uint64_t> const sizes(rules.slots, 64 << 20);
    auto const plan = plan_movement(before, after, sizes);

    std::printf("%s\n", diff(before, after).text().c_str());
    std::printf("%s\n", plan.text().c_str());
    std::printf("%s\n", measure_load(after).text().c_str());
    std::ofstream("rebalance.svg") << movement_svg(plan);
    std::printf("the picture is in rebalance.svg\n");

    // Approved. The old owners serve each slot until its copies have arrived.
    perdure::replica_inventory inventory(before);
    auto map = after;
    map.hold(before);
    perdure::movement_limits const limits{.into_node = 8, .out_of_node = 4, .on_link = 6};
    perdure::movement_queue queue(plan_repair(map, inventory).missing, limits);
    for (int round = 1; !queue.finished(); ++round) {
        copy_some(queue, inventory);
        if (round == 20) { // A failure is one more change, and takes the same steps.
            std::printf("node-5 fails while %zu slots are held\n", map.held_count());
            inventory.remove_node("node-5");
            before = map;
            map.set_state("node-5", node_state::down);
            map.hold(before);
            queue = perdure::movement_queue(plan_repair(map, inventory).missing, limits);
        }
        update_owners(map, inventory); // A real program publishes the map here.
        if (!owners_have_data(map, inventory))
            return 1;
    }
    for (auto const& copy : plan_repair(map, inventory).surplus)
        inventory.remove(copy.slot, copy.node); // A real program then deletes the data.
    if (map.held_count() != 0 || !owners_have_data(map, inventory))
        return 1;
    map.leave("node-4");
    std::printf("node-4 may be switched off at epoch %llu\n",
                static_cast<unsigned long long>(map.epoch()));
}
