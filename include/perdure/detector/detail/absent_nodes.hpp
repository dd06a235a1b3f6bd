// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_ABSENT_NODES_HPP
#define PERDURE_DETECTOR_DETAIL_ABSENT_NODES_HPP

#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <tuple>
#include <vector>

namespace perdure::detail {

/* Chooses which of the nodes that are down gets the next call.
 *
 * Such a node may be cut off, or may have restarted and know nobody. But an autoscaled fleet has
 * hundreds that never return, so the calls are few. A third go to the latest losses, a third to the
 * latest of those that did not leave, and a third visit all in turn.
 */
class absent_nodes {
public:
    void add(node_id node, time_point down_since, bool has_left)
    {
        nodes_.push_back({node, down_since, has_left});
    }
    std::size_t size() const { return nodes_.size(); }

    /// Precondition: there is a node. O(n).
    node_id choose(std::uint64_t turn)
    {
        constexpr std::size_t latest = 4;
        auto const rank = [kind = turn % 3](entry const& e) {
            return std::tuple(kind == 0 && !e.has_left, e.down_since, e.node);
        };
        auto const among = turn % 3 == 2 ? size() : (std::min)(latest, size());
        auto const chosen = nodes_.begin() + static_cast<std::ptrdiff_t>(turn / 3 % among);
        std::nth_element(nodes_.begin(), chosen, nodes_.end(),
                         [&](entry const& a, entry const& b) { return rank(a) > rank(b); });
        return chosen->node;
    }

private:
    struct entry {
        node_id node;
        time_point down_since;
        bool has_left;
    };
    std::vector<entry> nodes_;
};

} // namespace perdure::detail

#endif
