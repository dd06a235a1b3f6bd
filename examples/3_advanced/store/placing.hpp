// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_PLACING_HPP
#define STORE_PLACING_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/ring/hash_ring.hpp>

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace store {

using perdure::member_id;

/** Which nodes should have a shard, and which of them should lead it.
 *
 * Every node calculates the same result, and little changes when a node comes or goes.
 */
class placing {
public:
    static constexpr std::size_t copies = 3;

    placing(std::vector<member_id> const& nodes, std::size_t shards)
    {
        perdure::hash_ring ring;
        for (auto const id : nodes)
            ring.add(std::to_string(id));
        std::map<member_id, std::size_t> led;
        for (std::size_t s = 0; s != shards; ++s) {
            auto& holders = holders_.emplace_back();
            for (auto const& name : ring.nodes_for("shard " + std::to_string(s), copies))
                holders.push_back(static_cast<member_id>(std::stoul(name)));
            // Spreads the leaders over all nodes.
            auto const leader =
                std::min_element(holders.begin(), holders.end(),
                                 [&](member_id a, member_id b) { return led[a] < led[b]; });
            if (leader == holders.end())
                continue;
            ++led[*leader];
            std::iter_swap(holders.begin(), leader);
        }
    }

    /// The intended leader comes first. Empty if there are no nodes.
    std::vector<member_id> const& holders(std::size_t shard) const { return holders_[shard]; }

private:
    std::vector<std::vector<member_id>> holders_;
};

} // namespace store

#endif
