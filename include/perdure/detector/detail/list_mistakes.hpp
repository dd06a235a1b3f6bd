// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_LIST_MISTAKES_HPP
#define PERDURE_DETECTOR_DETAIL_LIST_MISTAKES_HPP

#include <perdure/detector/heartbeat.hpp>

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace perdure::detail {

template <class Options>
bool joins_others(Options const& o)
{
    return o.observers || o.join.enabled || !o.join.seeds.empty();
}

/// Whether the options give the others no way to learn this node's port.
template <class Options>
bool only_sends(Options const& o)
{
    auto const is_own = [&](auto const& p) { return p.node == o.node; };
    return o.listen.empty() && !joins_others(o) &&
           std::none_of(o.peers.begin(), o.peers.end(), is_own);
}

/// Describes the likely mistakes in basic_heartbeats_options. They are not refused, because a
/// program can work despite each: a node that only sends needs no known port, for example.
template <class Options>
std::vector<std::string> list_mistakes(Options const& o)
{
    std::vector<std::string> found;
    bool const joins = joins_others(o);
    if (o.tolerated_pause && !o.observers)
        found.emplace_back(
            "`tolerated_pause` needs `observers`; without them, set `estimator` and `monitor`");
    std::map<node_id, std::size_t> entries;
    for (auto const& p : o.peers) {
        auto const node = "node " + std::to_string(p.node);
        if (++entries[p.node] == 2)
            found.push_back(node + " is in `peers` more than once; give each node its own id");
        bool const needs_address = !joins && (p.node != o.node || o.listen.empty());
        if (needs_address && p.host.empty() && p.at == decltype(p.at)())
            found.push_back(node + " has no address in `peers`; give it one, or set `join.seeds`");
    }
    if (entries.contains(o.node))
        return found;
    if (o.node == 0)
        found.emplace_back("`node` is 0, its default; set this node's id, or list 0 in `peers`");
    else if (!o.peers.empty() && only_sends(o))
        found.push_back("this node, " + std::to_string(o.node) +
                        ", is missing from `peers`, so it listens at a port that the others do not "
                        "know; list it, or set `listen`");
    return found;
}

} // namespace perdure::detail

#endif
