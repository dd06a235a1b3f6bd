// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_LIST_MISTAKES_HPP
#define PERDURE_DETECTOR_DETAIL_LIST_MISTAKES_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/monitor_options.hpp>
#include <perdure/detector/phi_accrual.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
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

/// Describes the options that are set, although the chosen protocol does not read them.
template <class Options>
std::vector<std::string> list_ignored(Options const& o)
{
    std::vector<std::string> found;
    if (!o.observers) {
        if (o.tolerated_pause)
            found.emplace_back(
                "`tolerated_pause` needs `observers`; without them, set `estimator` and `monitor`");
        decltype(o.join) const plain;
        if (!joins_others(o) && (!o.join.announce.empty() || o.join.peers_max != plain.peers_max ||
                                 o.join.forget_after != plain.forget_after))
            found.emplace_back("`join` has no effect without `join.seeds` or `join.enabled`");
        return found;
    }
    auto const report = [&](bool is_set, std::string const& option) {
        if (is_set)
            found.push_back('`' + option +
                            "` is set, but with `observers` only `tolerated_pause` decides when "
                            "a peer that was heard is down; remove it");
    };
    monitor_options const plain;
    report(o.monitor.down_after != plain.down_after, "monitor.down_after");
    report(o.monitor.pulse != plain.pulse, "monitor.pulse");
    report(o.monitor.stall_patience != plain.stall_patience, "monitor.stall_patience");
    report(o.monitor.earlier_boot_after != plain.earlier_boot_after, "monitor.earlier_boot_after");
    if constexpr (std::same_as<decltype(o.estimator), phi_accrual_options>)
        report(o.estimator != phi_accrual_options(), "estimator");
    else
        report(true, "Estimator");
    return found;
}

/// Describes the likely mistakes in basic_heartbeats_options. They are not refused, because a
/// program can work despite each: a node that only sends needs no known port, for example.
template <class Options>
std::vector<std::string> list_mistakes(Options const& o)
{
    auto found = list_ignored(o);
    bool const joins = joins_others(o);
    id_map<node_id, std::size_t> entries;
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
