// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_PLANNER_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_PLANNER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/sharded/detail/move_pace.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

constexpr std::uint64_t bit_of(problem_kind k) noexcept
{
    return std::uint64_t{1} << static_cast<unsigned>(k);
}

/* Compares where the shards are with where they belong, and writes the next steps into the map.
 *
 *     reports -> facts of nodes and groups -> placement -> wanted members, successors
 *
 * It gives no orders. Each leader reads its group's wanted members, and decides by next_change when
 * a step is safe. The planner itself keeps only timers, so another node can take over at any time.
 *
 * Invariants:
 * 1. A recorded identity never changes, and a group's configuration never goes back.
 * 2. A move replaces, adds or removes one member of a settled group that has a leader.
 * 3. A node leaves the map only when no group involves it.
 */
class shard_planner {
public:
    shard_planner(std::chrono::nanoseconds replace_after, std::uint32_t moves_max,
                  std::uint64_t bytes_per_second = sharded_options().move_bytes_per_second)
        : replace_after_(replace_after), pace_(moves_max, bytes_per_second)
    {
    }

    /// Returns the next map, with the same version. It equals `map` if there is nothing to do.
    shard_map plan(shard_map map, node_reports const& reports,
                   std::span<node_request const> changes)
    {
        now_ = reports.clock();
        note_nodes(map, reports);
        for (auto const& c : changes)
            change_nodes(map, c);
        note_groups(map, reports);
        note_losses(map);
        placement_.update(map);
        ready_.clear();
        for (auto const& n : map.nodes)
            if (auto const* const r = reports.of(n.id);
                r && !r->is_closing && n.takes_copies() && (n.facts.problems & unfit) == 0)
                ready_.insert(n.id);
        if (!map.has_own_group && !placement_.of(map_group).empty())
            map.keepers.wanted = placement_.of(map_group);
        pace_.begin_plan(reports);
        plan_moves(map);
        plan_leaders(map);
        remove_drained(map);
        BOOST_ASSERT(map.is_valid());
        return map;
    }

private:
    using duration = std::chrono::nanoseconds;

    static constexpr std::size_t hand_overs_max = 16;
    static constexpr std::chrono::seconds hand_over_time{3};
    /// A group may reject its new leader, for example because its link is slow.
    static constexpr std::chrono::seconds hand_over_interval{30};
    /// These problems last until a restart, so such a node counts as away.
    static constexpr std::uint64_t failed =
        bit_of(problem_kind::disk_failed) | bit_of(problem_kind::stopped);
    /// A node with one of these problems gets no copies and no leaders.
    static constexpr std::uint64_t unfit =
        failed | bit_of(problem_kind::disk_full) | bit_of(problem_kind::disk_stalled);

    static bool is_away(mapped_node const& n)
    {
        return n.is_silent || (n.facts.problems & failed) != 0;
    }

    // -- facts

    static void note_nodes(shard_map& map, node_reports const& reports)
    {
        for (auto& n : map.nodes) {
            auto const* const r = reports.of(n.id);
            n.is_silent = !r;
            if (r)
                n.facts = r->facts;
        }
    }

    /// A leader's own word counts most. Of two leaders, the one that has reported last counts.
    static void note_groups(shard_map& map, node_reports const& reports)
    {
        for (auto const n : map.groups())
            map.group(n)->leader = 0;
        for (auto const id : reports.oldest_first())
            for (auto const& c : reports.of(id)->copies) {
                auto* const g = map.group(c.group);
                if (!g || !g->involves(id))
                    continue;
                if (c.leader == id && c.facts.configuration != 0)
                    note_configuration(*g, c.facts);
                if (g->identity != 0 && (c.leader == id || g->leader == 0))
                    g->leader = c.leader;
            }
    }
    /// A restored group begins on one disk, so it takes no commands until all its founders vote.
    static void note_configuration(mapped_group& g, group_facts const& facts)
    {
        if (g.identity == 0
                ? facts.identity != 0 && facts.voters == g.wanted
                : facts.identity == g.identity && facts.configuration >= g.configuration)
            static_cast<group_facts&>(g) = facts;
    }

    /// If many nodes are away, the cause is more likely the network, or a zone that will return.
    /// Copying their data would only overload the others.
    void note_losses(shard_map& map)
    {
        auto const involved = involved_nodes(map);
        std::size_t counted = 0, away = 0;
        for (auto const& n : map.nodes)
            if (!n.is_lost || involved.contains(n.id)) { // Not those that are replaced.
                ++counted;
                away += is_away(n);
            }
        if (3 * away >= counted)
            away_since_.clear();
        for (auto& n : map.nodes) {
            if (!is_away(n)) {
                away_since_.erase(n.id);
                n.is_lost = false;
            } else if (now_ - away_since_.try_emplace(n.id, now_).first->second >= replace_after_) {
                n.is_lost = true;
            }
        }
    }

    static std::set<member_id> involved_nodes(shard_map const& map)
    {
        std::set<member_id> all(map.keepers.wanted.begin(), map.keepers.wanted.end());
        for (auto const n : map.groups()) {
            auto const& g = *map.group(n);
            for (auto const* const ids : {&g.wanted, &g.voters, &g.learners})
                all.insert(ids->begin(), ids->end());
        }
        return all;
    }

    void remove_drained(shard_map& map)
    {
        auto const involved = involved_nodes(map);
        std::erase_if(map.nodes, [&](mapped_node const& n) {
            bool const leaves = n.is_draining && !involved.contains(n.id);
            if (leaves)
                away_since_.erase(n.id);
            return leaves;
        });
    }

    // -- moves

    void plan_moves(shard_map& map)
    {
        std::vector<group_number> movable;
        map.misplaced = 0;
        for (auto const n : map.groups()) {
            auto& g = *map.group(n);
            bool const is_placed = g.is_settled() && g.wanted.size() == voters_for(map, n) &&
                                   std::ranges::includes(g.wanted, placement_.of(n));
            map.misplaced += !is_placed;
            if (is_placed || g.leader == 0)
                continue;
            if (g.is_settled())
                movable.push_back(n);
            else
                give_up_hopeless_move(map, g);
            for (auto const id : g.wanted)
                if (!has_node(g.voters, id) && !is_away(*map.node(id)))
                    pace_.count(n, g.leader, id);
        }
        // Groups that lack a copy come first.
        std::ranges::stable_partition(movable, [&map](group_number n) {
            return n == map_group || std::ranges::any_of(map.group(n)->wanted, [&](member_id id) {
                       return map.node(id)->is_lost;
                   });
        });
        for (auto const n : movable)
            begin_move(map, n);
    }

    /// A move waits for all its wanted members, so it must not want one that will never come.
    static void give_up_hopeless_move(shard_map const& map, mapped_group& g)
    {
        auto const is_hopeless = [&](member_id id) {
            auto const& n = *map.node(id);
            return !n.takes_copies() &&
                   (!has_node(g.voters, id) ||
                    (is_away(n) && !std::ranges::includes(g.wanted, g.voters)));
        };
        if (std::ranges::none_of(g.wanted, is_hopeless))
            return;
        auto voters = g.voters;
        std::erase_if(voters, [&map](member_id id) { return !map.node(id); });
        if (!voters.empty())
            g.wanted = std::move(voters);
    }

    void begin_move(shard_map& map, group_number n)
    {
        auto& g = *map.group(n);
        // A copy that must go does not wait for a silent node, which may never return.
        bool const must_leave = std::ranges::any_of(
            g.wanted, [&map](member_id id) { return !map.node(id)->takes_copies(); });
        if (must_leave)
            refuge_.update(map, true);
        auto const& belongs = (must_leave ? refuge_ : placement_).of(n);
        auto const arrives = std::ranges::find_if(belongs, [&](member_id id) {
            return !has_node(g.wanted, id) && ready_.contains(id) && pace_.allows(g.leader, id);
        });
        mapped_node const* newcomer = nullptr;
        if (g.wanted.size() <= voters_for(map, n)) {
            if (arrives == belongs.end())
                return;
            newcomer = map.node(*arrives);
            insert_node(g.wanted, *arrives);
            pace_.begin(n, g.leader, *arrives);
        }
        // A copy that must go comes first, and then one that is away. One in the newcomer's zone
        // keeps the shard spread between its moves.
        auto const urgency = [&](member_id id) {
            auto const& node = *map.node(id);
            return std::tuple(!has_node(belongs, id), !node.takes_copies(), is_away(node),
                              newcomer && node.zone == newcomer->zone);
        };
        if (g.wanted.size() > voters_for(map, n))
            g.wanted.erase(std::ranges::max_element(g.wanted, {}, urgency));
    }

    // -- leaders

    void plan_leaders(shard_map& map)
    {
        std::map<member_id, double> led;
        std::size_t hand_overs = 0;
        handed_over_.resize(map.shards.size(), -duration(hand_over_interval));
        for (group_number n = 0; n != map.shards.size(); ++n) {
            auto& g = map.shards[n];
            if (g.successor == g.leader || now_ - handed_over_[n] > hand_over_time)
                g.successor = 0;
            hand_overs += g.successor != 0;
            ++led[g.successor != 0 ? g.successor : g.leader];
        }
        for (group_number n = 0; n != map.shards.size() && hand_overs < hand_overs_max; ++n) {
            auto& g = map.shards[n];
            auto const* const leader = map.node(g.leader);
            if (!leader || !g.is_settled() || now_ - handed_over_[n] < hand_over_interval)
                continue;
            auto lowest = led[g.leader] / leader->weight;
            for (auto const id : g.voters)
                if (auto const load = (led[id] + 1) / map.node(id)->weight;
                    load < lowest && ready_.contains(id) && !has_node(g.lagging, id)) {
                    lowest = load;
                    g.successor = id;
                }
            if (g.successor == 0)
                continue;
            handed_over_[n] = now_;
            ++hand_overs;
            --led[g.leader];
            ++led[g.successor];
        }
    }

    duration replace_after_;
    move_pace pace_;
    duration now_{}; ///< All times are those of node_reports::clock().
    shard_placement placement_;
    shard_placement refuge_;    ///< Without the silent nodes.
    std::set<member_id> ready_; ///< The nodes that can take a copy or lead now.
    std::map<member_id, duration> away_since_;
    std::vector<duration> handed_over_; ///< By shard.
};

} // namespace perdure::detail

#endif
