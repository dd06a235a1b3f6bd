// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_HEALTH_HPP
#define PERDURE_SHARDED_DETAIL_NODE_HEALTH_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_copies.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/security.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// What a node knows of its own health: from its copies, its options and its connections.

namespace perdure::detail {

// -- copies

using copy_list = std::map<group_number, shard_copy>;

/// The map shows some kinds better. After a hand-over, a backup waits for the old leader's lock.
/// @param current  the map; null unless it is current
inline bool concerns_node(health_problem const& p, shard_map const* current)
{
    using enum problem_kind;
    bool const has_lasted = p.lasted >= std::chrono::seconds(10);
    if (p.kind == backup_failed && p.cause == errc::locked)
        return has_lasted;
    if (p.kind == member_unreachable) { // Only the copies know of a bad link between two nodes.
        auto const* const other = current ? current->node(p.member) : nullptr;
        return has_lasted && other && !other->is_silent;
    }
    return p.kind != no_leader && p.kind != not_a_member && p.kind != unsafe_founder;
}

/// One for each kind, from the first copy that has it.
inline std::vector<health_problem> copy_problems(copy_list const& copies, shard_map const* current)
{
    using enum problem_kind;
    std::vector<health_problem> all;
    for (auto const& [n, c] : copies) {
        if (c.failure && !find_problem(all, stopped))
            all.push_back(make_problem(
                stopped, "cannot open its copy " + name_of_group(n),
                "remove the cause, or delete that directory to fetch it again", c.failure));
        if (c.at != shard_copy::phase::open)
            continue;
        for (auto const& p : c.status.problems)
            if (concerns_node(p, current) && !find_problem(all, p.kind, p.member)) {
                all.push_back(p);
                all.back().text += ", in " + name_of_group(n);
            }
    }
    return all;
}

inline void add_health(node_report& r, std::vector<health_problem> const& problems,
                       copy_list const& copies)
{
    for (auto const& p : problems)
        if (p.kind != problem_kind::process_paused) {
            r.facts.problems |= bit_of(p.kind);
            r.details.problems.push_back(
                {p.kind, p.text + (p.remedy.empty() ? "" : "; " + p.remedy)});
        }
    for (auto const& [n, c] : copies) {
        if (c.has_stopped())
            r.stopped.push_back(n);
        for (auto const& m : c.status.members)
            if (m.older)
                insert_node(r.details.older, m.id);
    }
}

/// This node's copy of a shard, if it knows the leader at first hand. Otherwise null.
inline shard_copy const* voting_copy(shard_map const& map, group_number n, member_id self,
                                     copy_list const& copies)
{
    auto const own = copies.find(n);
    bool const knows = own != copies.end() && own->second.at == shard_copy::phase::open &&
                       !own->second.has_stopped() && !own->second.is_held &&
                       has_node(map.shards[n].voters, self);
    return knows ? &own->second : nullptr;
}

/// Adds what the copies hear to what the keepers hear. See node_link::map_as_heard.
inline void add_own_facts(shard_map& map, member_id self, copy_list const& copies)
{
    auto const hears = [&map](member_id id) {
        if (auto* const n = map.node(id))
            n->is_silent = n->is_lost = false;
    };
    hears(self);
    for (group_number n = 0; n != map.shards.size(); ++n)
        if (auto const* const own = voting_copy(map, n, self, copies)) {
            map.shards[n].leader = own->status.leader;
            for (auto const& m : own->status.members)
                if (m.reachable)
                    hears(m.id);
        }
    note_silent_voters(map);
}

/// Whether this node serves each shard that needs its vote.
/// @param spares_leaderless  a shard without a leader does not count, because no copy can catch up
inline bool has_caught_up(shard_map const& map, member_id self, copy_list const& copies,
                          bool spares_leaderless)
{
    return std::ranges::all_of(map.groups(), [&](group_number n) {
        auto const& g = *map.group(n);
        auto const own = copies.find(n);
        // A move has all its voters already. A node that has lost its disk leaves a gap.
        bool const has_vote = has_node(g.wanted, self) &&
                              (has_node(g.voters, self) || g.voters.size() < g.wanted.size());
        bool const is_down = g.identity != 0 && (g.leader == 0 || has_node(map.stopped, n));
        return !has_vote || (is_down && spares_leaderless) ||
               (own != copies.end() && own->second.has_served);
    });
}

// -- options

/// "has 8 as sharded_options::shards, but its cluster has 64"; empty if they agree. The default
/// agrees with any number, because a client need not know it.
inline std::string conflict_of_shards(sharded_options const& o, shard_map const& map)
{
    if (o.shards == map.shard_count() || o.shards == sharded_options().shards)
        return {};
    return "has " + std::to_string(o.shards) + " as sharded_options::shards, but its cluster has " +
           std::to_string(map.shard_count());
}

inline node_facts facts_of(sharded_options const& o)
{
    bool const could_found = o.joins == 0 && o.nodes.size() <= 2;
    return {.founders = static_cast<std::uint8_t>(could_found ? o.nodes.size() : 0)};
}

/// Whether the listed nodes could found a second cluster with empty disks. The cluster calls only
/// its own nodes, and would not need them for a majority.
inline bool is_unsafe_founder(sharded_options const& o, shard_map const& map)
{
    auto const kept = static_cast<std::size_t>(
        std::ranges::count_if(o.nodes, [&map](sharded_node const& n) { return map.node(n.id); }));
    return is_outnumbered(facts_of(o), map.nodes.size()) ||
           (o.joins == 0 && 2 * kept <= o.nodes.size());
}

inline void add_option_problems(sharded_options const& o, shard_map const& map,
                                std::vector<health_problem>& to)
{
    auto const* const own = map.node(o.self);
    auto const* const listed = listed_node(o, o.self);
    if (auto conflict = conflict_of_shards(o, map); !conflict.empty())
        to.push_back(make_problem(problem_kind::options_differ, std::move(conflict),
                                  "only a restore changes that number, so correct the option"));
    else if (own && !listed->zone.empty() && listed->zone != own->zone)
        to.push_back(make_problem(
            problem_kind::options_differ,
            "is in the zone '" + listed->zone + "' by its options, but the map has " +
                (own->zone.empty() ? "none" : '\'' + own->zone + '\''),
            "correct the options, or add the node again with that zone, which may move copies"));
    if (own && is_unsafe_founder(o, map))
        to.push_back(make_problem(problem_kind::unsafe_founder,
                                  "could found a second cluster if it lost its disk",
                                  joins_remedy(map, o.self)));
}

// -- connections

/// See sharded_status::unproved_peers. @param map  null if there is none
inline std::vector<peer_link_status> unproved_peers(sharded_options const& o,
                                                    peer_engine const& peers, shard_map const* map)
{
    auto const step = o.network.security ? o.network.security->secret_change() : std::nullopt;
    if (!step)
        return {};
    auto all = peers.status_with_clients();
    if (map) // A silent node may still have the previous secret.
        for (auto const& n : map->nodes)
            if (n.is_silent && n.id != o.self &&
                !std::ranges::contains(all, n.id, &peer_link_status::peer))
                all.push_back({.peer = n.id, .address = n.address, .is_unproved = true});
    std::erase_if(all, [map](peer_link_status const& p) {
        return !p.is_unproved || (!p.connected && !(map && map->node(p.peer)));
    });
    if (step == secret_step::accept_new)
        all.insert(all.begin(),
                   {.peer = peers.options().self, .connected = true, .is_unproved = true});
    return all;
}

inline void add_security(node_details& to, sharded_options const& o, peer_engine const& peers,
                         shard_map const* map)
{
    constexpr std::size_t peers_max = 100;
    for (auto const& p : unproved_peers(o, peers, map))
        if (to.unproved.size() < peers_max)
            to.unproved.push_back({p.peer, p.address, p.connected});
    if (auto const expires = o.network.security ? o.network.security->expires() : std::nullopt)
        to.certificate_expires = expires->time_since_epoch().count();
}

/// Starting other nodes does not help a process that they refuse.
/// @param refused  see node_link::refusals
inline health_problem refusal_problem(problem_kind kind, peer_link_status const& refused)
{
    auto const other = node_name(refused.peer) + " at " + refused.address;
    if (refused.cause == errc::duplicate_member)
        return make_problem(kind, "is refused by " + other + ", where another process has its id",
                            "give each node its own id, or stop the copy", refused.cause);
    return make_problem(kind, "has a secret or certificate that does not match that of " + other,
                        "give all processes the same secret, with the same line ends, or "
                        "certificates that they trust",
                        refused.cause);
}

} // namespace perdure::detail

#endif
