// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_MAP_STATUS_HPP
#define PERDURE_SHARDED_DETAIL_MAP_STATUS_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/status.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

// The status and the problems that the map alone shows. A node adds its own, and perdure-ctl does not.

namespace perdure::detail {

/// "3, 7, 12", or the first ten and the number of the others.
inline std::string list_text(std::vector<std::uint32_t> const& numbers)
{
    constexpr std::size_t shown = 10;
    std::string text;
    for (std::size_t i = 0; i != (std::min)(numbers.size(), shown); ++i)
        text += (i == 0 ? "" : ", ") + std::to_string(numbers[i]);
    if (numbers.size() > shown)
        text += " and " + std::to_string(numbers.size() - shown) + " more";
    return text;
}

/// The nodes without which a group would have no working majority.
inline std::set<member_id> needed_nodes(shard_map const& map)
{
    std::set<member_id> needed;
    for (auto const n : map.groups()) {
        auto const& g = *map.group(n);
        auto const works = [&](member_id id) {
            return g.leader != 0 && !has_node(g.lagging, id) && map.node(id) &&
                   !map.node(id)->is_silent;
        };
        auto const working = static_cast<std::size_t>(std::ranges::count_if(g.voters, works));
        for (auto const id : g.identity == 0 ? g.wanted : g.voters)
            if (2 * (working - works(id)) <= g.voters.size())
                needed.insert(id);
    }
    return needed;
}

/// See sharded_status::backup_age. A silent node's shards have other leaders.
inline std::optional<std::chrono::nanoseconds> backup_age_of(shard_map const& map)
{
    bool has_backup = false;
    std::uint32_t seconds = 0;
    for (auto const& n : map.nodes) {
        has_backup = has_backup || n.facts.has_backup;
        seconds = (std::max)(seconds, n.is_silent ? 0 : n.facts.backup_age_s);
    }
    if (!has_backup)
        return std::nullopt;
    return std::chrono::seconds(seconds);
}

inline sharded_status status_of(shard_map const& map, bool is_current)
{
    sharded_status s{.identity = map.identity, .current = is_current, .misplaced = map.misplaced};
    s.backup_age = backup_age_of(map);
    auto const needed = needed_nodes(map);
    for (auto const& n : map.nodes) {
        s.nodes.push_back(
            {n, !n.is_silent, n.is_draining, n.is_lost, is_current && !needed.contains(n.id)});
        for (std::uint8_t k = 0; k != 64; ++k)
            if ((n.facts.problems >> k & 1U) != 0)
                s.nodes.back().problems.push_back(problem_kind{k});
    }
    auto const count = [&](member_id id, std::uint32_t sharded_node_status::*field) {
        if (auto const* const n = map.node(id))
            ++(s.nodes[static_cast<std::size_t>(n - map.nodes.data())].*field);
    };
    for (auto const& g : map.shards) {
        s.shards.push_back({g.leader, g.voters, g.lagging, g.wanted,
                            has_node(map.stopped, static_cast<group_number>(s.shards.size()))});
        s.moves += g.identity != 0 && !g.is_settled();
        count(g.leader, &sharded_node_status::leads);
        for (auto const id : g.voters)
            count(id, &sharded_node_status::copies);
    }
    return s;
}

/// "node 4, which is silent"
inline std::string hindrance_of(mapped_node const& n)
{
    auto const has = [&n](problem_kind k) { return (n.facts.problems & bit_of(k)) != 0; };
    return node_name(n.id) + (n.is_silent                       ? ", which is silent"
                              : has(problem_kind::disk_full)    ? ", whose disk is full"
                              : has(problem_kind::disk_stalled) ? ", whose disk has stalled"
                              : has(problem_kind::disk_failed)  ? ", whose disk has failed"
                                                                : ", which has a stopped copy");
}

/// Names what a drain or a move waits for, if one does.
inline void add_blocked_moves(shard_map const& map, std::vector<std::uint32_t> const& leaderless,
                              std::vector<health_problem>& to)
{
    auto const add = [&to](std::string text, std::string remedy, member_id member = 0) {
        to.push_back(make_problem(problem_kind::move_blocked, std::move(text), std::move(remedy)));
        to.back().member = member;
    };
    for (auto const& n : map.nodes) {
        if (!n.is_draining)
            continue;
        auto const text = "cannot finish the drain of " + node_name(n.id) + ", because ";
        auto stuck = leaderless;
        std::erase_if(stuck, [&](auto shard) { return !map.shards[shard].involves(n.id); });
        if (auto const room = nodes_with_room(map); room < map.copies)
            add(text + "too few nodes work: " + std::to_string(room) + " for " +
                    std::to_string(map.copies) + " copies",
                "bring the others back, or add a node", n.id);
        else if (!stuck.empty())
            add(text + "shard " + list_text(stuck) + " has no leader", "bring its copies back",
                n.id);
    }
    for (auto const id : map.awaited)
        add("has moves that wait for " + hindrance_of(*map.node(id)), "repair it, or drain it", id);
}

/// @param leaderless  the shards without a leader
inline void add_map_problems(shard_map const& map, std::vector<std::uint32_t> const& leaderless,
                             std::vector<health_problem>& to)
{
    if (!leaderless.empty()) {
        node_ids holders;
        for (auto const n : leaderless)
            for (auto const id :
                 map.shards[n].identity == 0 ? map.shards[n].wanted : map.shards[n].voters)
                insert_node(holders, id);
        to.push_back(make_problem(
            problem_kind::no_leader, "knows no leader for shard " + list_text(leaderless),
            "each needs a majority of its copies, which are on node " + list_text(holders) +
                "; if those are gone for good, see `perdure-ctl recover`"));
    }
    if (!map.stopped.empty())
        to.push_back(make_problem(problem_kind::stopped,
                                  "knows no working copy of shard " + list_text(map.stopped),
                                  "the problems of its nodes have the cause"));
    add_blocked_moves(map, leaderless, to);
    bool const lacks_room = nodes_with_room(map) < map.copies;
    for (auto const& n : map.nodes) {
        if (n.has_rival) {
            to.push_back(make_problem(
                problem_kind::duplicate_node,
                "knows a second process or an older disk that claims to be " + node_name(n.id) +
                    ", and keeps the address " + n.address,
                "stop the copy; if the original is gone, add the node with the copy's address"));
            to.back().member = n.id;
        }
        if (!n.is_silent)
            continue;
        to.push_back(make_problem(
            problem_kind::member_unreachable,
            (n.is_lost ? "has given up " : "gets no report from ") + node_name(n.id) + " at " +
                n.address,
            lacks_room ? "start it; if it is gone for good, add a node and drain this one"
                       : "start it, or drain it if it is gone for good"));
        to.back().member = n.id;
    }
}

} // namespace perdure::detail

#endif
