// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_MAP_FACTS_HPP
#define PERDURE_SHARDED_DETAIL_MAP_FACTS_HPP

#include <perdure/durable/health.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <cstddef>
#include <map>

// Copies the facts of the reports into a map. The planner then writes it. Without a planner, each
// keeper sends them as its keeper_view.

namespace perdure::detail {

inline void note_nodes(shard_map& map, node_reports const& reports)
{
    for (auto& n : map.nodes) {
        auto const* const r = reports.of(n.id);
        n.is_silent = !r;
        n.has_rival = reports.has_rival(n.id);
        if (r)
            n.facts = r->facts;
    }
}

/// A restored group begins on one disk, so it takes no commands until all its founders vote.
inline void note_configuration(mapped_group& g, group_facts const& facts)
{
    if (g.identity == 0 ? facts.identity != 0 && facts.voters == g.wanted
                        : facts.identity == g.identity && facts.configuration >= g.configuration)
        static_cast<group_facts&>(g) = facts;
}

/// A leader's own word counts most. Of two leaders, the one that has reported last counts.
inline void note_groups(shard_map& map, node_reports const& reports)
{
    for (auto const n : map.groups())
        map.group(n)->leader = 0;
    for (auto const id : reports.oldest_first())
        for (auto const& c : reports.of(id)->copies) {
            auto* const g = map.group(c.group);
            if (!g || !g->involves(id))
                continue;
            if (auto const* const r = map.pending_recovery(c.group); r && r->identity != 0) {
                if (c.leader != id || id != r->heir || c.facts.identity != r->identity)
                    continue;
                static_cast<group_facts&>(*g) = c.facts;
            }
            if (c.leader == id && c.facts.configuration != 0)
                note_configuration(*g, c.facts);
            if (g->identity != 0 && (c.leader == id || g->leader == 0))
                g->leader = c.leader;
        }
}

/// A stopped copy counts against its node only if the shard works without it. Otherwise the cause is
/// more likely a command, which would stop any node. If some copy works then, the stopped ones count
/// as lagging, because they may still vote, and nothing else would show them.
inline void note_stopped_copies(shard_map& map, node_reports const& reports)
{
    std::map<group_number, node_ids> stopped_on;
    for (auto& n : map.nodes)
        if (auto const* const r = reports.of(n.id); r && !r->stopped.empty()) {
            n.facts.problems &= ~bit_of(problem_kind::stopped);
            for (auto const group : r->stopped)
                insert_node(stopped_on[group], n.id);
        }
    map.stopped.clear();
    for (auto const& [group, ids] : stopped_on) {
        auto* const g = map.group(group);
        if (!g)
            continue;
        auto const working = static_cast<std::size_t>(std::ranges::count_if(
            g->voters, [&](member_id id) { return reports.of(id) && !has_node(ids, id); }));
        if (working == 0 && group != map_group)
            map.stopped.push_back(group);
        for (auto const id : ids)
            if (2 * working > g->voters.size())
                map.node(id)->facts.problems |= bit_of(problem_kind::stopped);
            else if (working != 0 && has_node(g->voters, id))
                insert_node(g->lagging, id);
    }
}

inline void note_facts(shard_map& map, node_reports const& reports)
{
    note_nodes(map, reports);
    note_groups(map, reports);
    note_stopped_copies(map, reports);
}

inline keeper_view view_of(shard_map map, node_reports const& reports, wanted_view what)
{
    note_facts(map, reports);
    keeper_view view{.stopped = map.stopped};
    for (auto const& n : map.nodes)
        if (auto const* const r = reports.of(n.id))
            view.nodes.push_back(
                {n.id, n.facts, what == wanted_view::details ? r->details : node_details()});
    for (auto const& g : map.shards)
        view.leaders.push_back(g.leader);
    return view;
}

/// Drops all that an unconfirmed map says about the present, because it is no evidence.
inline void forget_facts(shard_map& map)
{
    for (auto& n : map.nodes) {
        n.is_silent = true;
        n.has_rival = false;
        n.facts.problems = 0;
    }
    for (auto& g : map.shards)
        g.leader = 0;
    map.awaited.clear();
    map.stopped.clear();
}

/// One keeper that hears a node or a leader is enough.
inline void add_facts(shard_map& map, keeper_view const& view)
{
    for (auto const& heard : view.nodes)
        if (auto* const n = map.node(heard.id)) {
            n->is_silent = n->is_lost = false;
            n->facts = heard.facts;
        }
    for (std::size_t n = 0; n != (std::min)(map.shards.size(), view.leaders.size()); ++n)
        if (view.leaders[n] != 0)
            map.shards[n].leader = view.leaders[n];
    for (auto const n : view.stopped)
        if (n < map.shards.size())
            insert_node(map.stopped, n);
}

/// Only leaders know who is behind, so without a current map a copy lags if its node is silent.
inline void note_silent_voters(shard_map& map)
{
    for (auto& g : map.shards) {
        g.lagging = g.voters;
        std::erase_if(g.lagging,
                      [&map](member_id id) { return map.node(id) && !map.node(id)->is_silent; });
    }
}

} // namespace perdure::detail

#endif
