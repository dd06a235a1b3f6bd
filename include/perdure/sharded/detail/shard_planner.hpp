// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_PLANNER_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_PLANNER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/sharded/detail/map_facts.hpp>
#include <perdure/sharded/detail/move_pace.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Compares where the shards are with where they belong, and writes the next steps into the map.
 *
 *     reports -> facts of nodes and groups -> placement -> wanted members, successors
 *
 * It gives no orders. Each leader reads its group's wanted members, and decides by next_change when
 * a step is safe. The planner itself keeps only timers, so another node can take over at any time.
 *
 * Invariants:
 * 1. Only a group_recovery changes a recorded identity, or lets a configuration go back.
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
        if (!std::exchange(map.has_additions, true))
            map.has_forgotten_drains = map.nodes_version != 0;
        note_facts(map, reports);
        for (auto const& c : changes)
            change_nodes(map, c);
        note_addresses(map, reports);
        note_losses(map);
        placement_.update(map);
        ready_.clear();
        for (auto const& n : map.nodes)
            if (auto const* const r = reports.of(n.id); r && !r->is_closing && n.has_room())
                ready_.insert(n.id);
        if (!map.has_own_group && !placement_.of(map_group).empty())
            map.keepers.wanted = placement_.of(map_group);
        pace_.begin_plan(reports);
        plan_moves(map);
        note_awaited(map);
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

    // -- facts

    /// Whether other machines can dial it.
    static bool is_public(std::string const& address)
    {
        host_port at;
        return at.parse(address) && at.port != 0 && at.host != "*" && at.host != "0.0.0.0" &&
               at.host != "::";
    }

    /// The map follows a node's own address, unless an operator has given it another. A claim must
    /// last for a while, so that a rival has the time to show.
    void note_addresses(shard_map& map, node_reports const& reports)
    {
        auto const claims = std::exchange(claims_, {});
        for (auto& n : map.nodes) {
            auto const* const r = reports.of(n.id);
            if (!r || n.has_rival || r->address == n.own_address)
                continue;
            if (n.own_address == n.address && is_public(r->address)) {
                auto const since = claims_[n.id] = claims.contains(n.id) ? claims.at(n.id) : now_;
                auto const has_it = [&](mapped_node const& other) {
                    auto const* const own = reports.of(other.id);
                    return other.id != n.id && own && own->address == r->address;
                };
                if (now_ - since < report_lifetime || std::ranges::any_of(map.nodes, has_it))
                    continue;
                n.address = r->address;
            }
            n.own_address = r->address;
        }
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
                away += n.is_away();
            }
        if (3 * away >= counted)
            away_since_.clear();
        for (auto& n : map.nodes) {
            if (!n.is_away()) {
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
            if (leaves) {
                away_since_.erase(n.id);
                map.drained.push_back(n.id);
            }
            return leaves;
        });
        while (map.drained.size() > drained_ids_max)
            map.drained.erase(map.drained.begin());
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
                if (!has_node(g.voters, id) && !map.node(id)->is_away())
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
                    (n.is_away() && !std::ranges::includes(g.wanted, g.voters)));
        };
        if (std::ranges::none_of(g.wanted, is_hopeless))
            return;
        auto voters = g.voters;
        std::erase_if(voters, [&map](member_id id) { return !map.node(id); });
        if (!voters.empty())
            g.wanted = std::move(voters);
    }

    /// A move needs all its wanted members. One that has not begun needs its newcomer.
    void note_awaited(shard_map& map) const
    {
        map.awaited.clear();
        for (auto const n : map.groups()) {
            auto const& g = *map.group(n);
            if (g.identity == 0)
                continue;
            for (auto const id : g.is_settled() ? placement_.of(n) : g.wanted)
                if (auto const& node = *map.node(id); node.takes_copies() && !node.has_room() &&
                                                      !(g.is_settled() && has_node(g.wanted, id)))
                    insert_node(map.awaited, id);
        }
    }

    void begin_move(shard_map& map, group_number n)
    {
        auto& g = *map.group(n);
        // A copy that must go does not wait for a silent node, which may never return.
        bool const must_leave = std::ranges::any_of(
            g.wanted, [&map](member_id id) { return !map.node(id)->takes_copies(); });
        bool const takes_refuge =
            must_leave && std::ranges::any_of(map.nodes, [](auto const& node) {
                return node.is_silent && node.takes_copies();
            });
        if (takes_refuge)
            refuge_.update(map, true);
        auto const& belongs = (takes_refuge ? refuge_ : placement_).of(n);
        auto const arrives = std::ranges::find_if(belongs, [&](member_id id) {
            return !has_node(g.wanted, id) && ready_.contains(id) && pace_.allows(g.leader, id);
        });
        mapped_node const* newcomer = nullptr;
        if (g.wanted.size() <= voters_for(map, n)) {
            if (arrives == belongs.end())
                return;
            newcomer = map.node(*arrives);
            insert_node(g.wanted, *arrives);
            if (!has_node(placement_.of(n), *arrives))
                placement_.reconsider();
            pace_.begin(n, g.leader, *arrives);
        }
        // A copy that must go comes first, and then one that is away. One in the newcomer's zone
        // keeps the shard spread between its moves.
        auto const urgency = [&](member_id id) {
            auto const& node = *map.node(id);
            return std::tuple(!has_node(belongs, id), !node.takes_copies(), node.is_away(),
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
    std::map<member_id, duration> claims_; ///< Since then a node has reported a new address.
    std::vector<duration> handed_over_;    ///< By shard.
};

} // namespace perdure::detail

#endif
