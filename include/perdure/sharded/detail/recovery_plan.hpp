// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RECOVERY_PLAN_HPP
#define PERDURE_SHARDED_DETAIL_RECOVERY_PLAN_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/roll_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

// Decides which groups have lost their majority, and from which copy each continues.

namespace perdure::detail {

/// The open copies of each node that has answered.
using copies_by_node = std::map<member_id, std::vector<copy_standing>>;
/// The copies of one group, with their nodes.
using standings = std::vector<std::pair<member_id, copy_standing>>;

/// One node decides, so that two requests cannot choose different copies. 0: no node is left.
inline member_id recovery_decider(shard_map const& map, node_ids const& lost)
{
    auto const first = std::ranges::find_if(
        map.nodes, [&lost](mapped_node const& n) { return !std::ranges::contains(lost, n.id); });
    return first == map.nodes.end() ? 0 : first->id;
}

inline std::string silence_refusal(member_id id)
{
    return "a recovery without " + node_name(id) +
           ", which does not answer and may have the best copies; start it, or name it as lost";
}

/// Why the recovery is refused; empty if it is not.
inline std::string objection_to_recovery(shard_map const& map, node_ids const& lost,
                                         copies_by_node const& found)
{
    for (auto const id : lost) {
        if (found.contains(id))
            return "to give up " + node_name(id) + ", which runs; name only nodes that are gone";
        if (!map.node(id) && !std::ranges::contains(map.drained, id))
            return node_name(id) + ", which is not in the cluster; its status lists the nodes";
    }
    for (auto const& n : map.nodes)
        if (!found.contains(n.id) && !std::ranges::contains(lost, n.id))
            return silence_refusal(n.id);
    return {};
}

inline bool has_majority(standings const& all)
{
    if (all.empty())
        return false;
    auto const& voters = std::ranges::max_element(all, {}, [](auto const& c) {
                             return c.second.configuration;
                         })->second.reach.voters;
    auto const votes = static_cast<std::size_t>(std::ranges::count_if(all, [&](auto const& c) {
        return c.second.reach.votes && std::ranges::contains(voters, c.first);
    }));
    return 2 * votes > voters.size() ||
           std::ranges::any_of(all, [](auto const& c) { return c.second.leads; });
}

/// The node whose log a new leader would adopt, unless that lacks entries that another copy knows to
/// be chosen. 0: none can continue.
inline member_id best_copy(standings all)
{
    std::erase_if(all, [](auto const& c) { return !c.second.reach.is_listed; });
    log_index chosen = 0;
    for (auto const& [id, c] : all)
        chosen = (std::max)(chosen, c.reach.chosen);
    auto const best = std::ranges::max_element(all, {}, [chosen](auto const& c) {
        auto const& r = c.second.reach;
        return std::tuple(r.length >= chosen, r.accepted, r.length);
    });
    return best == all.end() ? 0 : best->first;
}

class recovery_plan {
public:
    /// Precondition: there is no objection_to_recovery. @param random  makes the new identities
    recovery_plan(shard_map before, node_ids lost, copies_by_node const& found,
                  std::uint64_t random)
        : map(std::move(before)), lost_(std::move(lost)), random_(random)
    {
        for (auto const& [id, copies] : found)
            for (auto const& c : copies)
                copies_[c.group].emplace_back(id, c);
        for (group_number n = 0; n != map.shards.size(); ++n)
            plan_shard(n);
        plan_keepers();
        if (!continued.empty())
            give_up_nodes();
    }

    shard_map map;
    std::vector<group_number> continued, missing; ///< See recovery_verdict.

private:
    standings copies_of(group_number n, std::uint64_t identity)
    {
        auto all = copies_[n];
        std::erase_if(all, [identity](auto const& c) { return c.second.identity != identity; });
        return all;
    }

    bool is_lost(member_id id) const { return std::ranges::contains(lost_, id); }
    bool wants_lost_node(mapped_group const& g) const
    {
        return std::ranges::any_of(g.wanted, [this](member_id id) { return is_lost(id); });
    }

    /// A group is founded before the map says so, and a node stores that map later still. So after a
    /// power cut, only the copies may know the identity. 0: none of them has seen a founding.
    std::uint64_t identity_of(group_number n)
    {
        auto identity = map.group(n)->identity;
        for (auto const& [id, c] : copies_[n])
            identity = identity != 0 ? identity : c.identity;
        return identity;
    }

    /// Whether the group works, or will, without a recovery. A founding needs all founders.
    bool continues_by_itself(group_number n, std::uint64_t identity)
    {
        auto const& g = *map.group(n);
        return (g.identity != 0 || !wants_lost_node(g)) &&
               (identity == 0 || has_majority(copies_of(n, identity)));
    }

    void plan_shard(group_number n)
    {
        auto& g = map.shards[n];
        auto const* const pending = map.pending_recovery(n);
        auto const identity = identity_of(n);
        auto const all = copies_of(n, identity);
        if (identity == 0 && map.is_restored) // Only its founder had the state.
            return missing.push_back(n);
        if (!pending && continues_by_itself(n, identity))
            return;
        if (pending && !copies_of(n, pending->identity).empty())
            return continued.push_back(n); // An earlier request has chosen its heir.
        auto const heir = identity != 0 ? best_copy(all) : all.empty() ? 0 : all.front().first;
        if (heir == 0)
            return missing.push_back(n);
        g.identity = identity;
        g.wanted = {heir};
        g.leader = g.successor = 0;
        note({n, heir, identity, identity == 0 ? 0 : hash_key(encode_fields(n), random_) | 1U});
    }

    /// The map is all that their group stores, so it needs no copy.
    void plan_keepers()
    {
        auto& g = map.keepers;
        auto const* const earlier = map.pending_recovery(map_group);
        auto const former = earlier             ? earlier->former
                            : map.has_own_group ? identity_of(map_group)
                                                : 0;
        if (map.has_own_group
                ? continues_by_itself(map_group, earlier ? 0 : former)
                : !std::ranges::all_of(g.wanted, [this](member_id id) { return is_lost(id); }))
            return;
        g = {};
        g.wanted = {recovery_decider(map, lost_)};
        if (map.has_own_group)
            note({map_group, g.wanted.front(), former});
        else
            continued.push_back(map_group);
    }

    void note(group_recovery const& r)
    {
        std::erase_if(map.recoveries, [&r](auto const& old) { return old.group == r.group; });
        map.recoveries.insert(
            std::ranges::lower_bound(map.recoveries, r.group, {}, &group_recovery::group), r);
        continued.push_back(r.group);
    }

    /// They leave the map as drained nodes do.
    void give_up_nodes()
    {
        for (auto const id : lost_)
            if (auto* const n = map.node(id))
                n->is_draining = n->is_lost = n->is_silent = true;
        if (staying_nodes(map) == 0)
            map.node(recovery_decider(map, lost_))->is_draining = false;
        if (!std::exchange(map.has_additions, true))
            map.has_forgotten_drains = map.nodes_version != 0;
        ++map.nodes_version;
        // If the nodes that know this map are lost too, the next recovery must still outrank it.
        map.version = (era_of(map.version) + 1 + lost_.size()) * versions_in_era;
    }

    node_ids lost_;
    std::uint64_t random_;
    std::map<group_number, standings> copies_;
};

} // namespace perdure::detail

#endif
