// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_MAP_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_MAP_HPP

#include <perdure/durable/health.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/sharded/node.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace perdure::detail {

/// Node ids in ascending order.
using node_ids = std::vector<member_id>;

inline bool has_node(node_ids const& all, member_id id)
{
    return std::ranges::binary_search(all, id);
}
inline void insert_node(node_ids& all, member_id id)
{
    if (!has_node(all, id))
        all.insert(std::ranges::lower_bound(all, id), id);
}

/// A shard's number, or map_group.
using group_number = std::uint32_t;
/// The group that stores the map. Its members are the keepers.
inline constexpr group_number map_group = 0xffff'ffff;

inline constexpr std::uint32_t shards_max = 8192;
inline constexpr std::uint32_t shard_copies_max = 5;
inline constexpr std::uint32_t sharded_nodes_max = 1000;
inline constexpr std::size_t drained_ids_max = 1000;

/// The rule that says where the copies belong. See shard_placement.
enum class placement_version : std::uint8_t { hashed = 1, even = 2 };

constexpr std::uint64_t bit_of(problem_kind k) noexcept
{
    return std::uint64_t{1} << static_cast<unsigned>(k);
}
/// These problems last until a restart, so such a node counts as away.
inline constexpr std::uint64_t failed_node_problems =
    bit_of(problem_kind::disk_failed) | bit_of(problem_kind::stopped);
/// A node with one of these problems gets no copies and no leaders.
inline constexpr std::uint64_t unfit_node_problems =
    failed_node_problems | bit_of(problem_kind::disk_full) | bit_of(problem_kind::disk_stalled);

/// A node's report on itself, which the map passes on to all.
struct node_facts {
    /// The length of its list of nodes, if that is so short that it could found a second cluster.
    std::uint8_t founders = 0;
    std::uint64_t problems = 0; ///< One bit for each problem_kind of its copies.
    bool has_backup = false;
    std::uint32_t backup_age_s = 0; ///< Of the shards that it leads; see backup_coverage.

    friend bool operator==(node_facts const&, node_facts const&) = default;
};

struct mapped_node : sharded_node {
    bool is_draining = false;
    bool is_silent = false;
    bool is_lost = false;
    node_facts facts{};
    /// The address in its own options, as it has last reported it. Empty: unknown.
    std::string own_address{};
    /// Its disk had at least this stamp. A node raises that while it works, so a copy falls behind.
    std::uint64_t stamp = 0;
    bool has_rival = false; ///< Another process claims its id.

    bool takes_copies() const noexcept { return !is_draining && !is_lost; }
    bool is_away() const noexcept
    {
        return is_silent || (facts.problems & failed_node_problems) != 0;
    }
    /// Whether it can take a copy now.
    bool has_room() const noexcept
    {
        return takes_copies() && !is_silent && (facts.problems & unfit_node_problems) == 0;
    }

    friend bool operator==(mapped_node const&, mapped_node const&) = default;
};

/// A group's committed configuration, as its leader sees it.
struct group_facts {
    std::uint64_t identity = 0;  ///< 0: the group is not founded yet, and takes no commands.
    log_index configuration = 0; ///< The index of its entry.
    node_ids voters{}, learners{};
    node_ids lagging{}; ///< Among the voters.

    friend bool operator==(group_facts const&, group_facts const&) = default;
};

struct mapped_group : group_facts {
    node_ids wanted{}; ///< The leader changes the members until these are the voters.
    member_id leader = 0;
    member_id successor = 0; ///< The leader hands over to this voter; 0: it stays.

    bool involves(member_id id) const
    {
        return has_node(wanted, id) || has_node(voters, id) || has_node(learners, id);
    }
    bool is_settled() const { return voters == wanted && learners.empty(); }

    friend bool operator==(mapped_group const&, mapped_group const&) = default;
};

/// An operator has let one copy continue, because the group had lost its majority.
struct group_recovery {
    group_number group = 0;
    member_id heir = 0;       ///< The node of that copy.
    std::uint64_t former = 0; ///< The identity that the group gives up.
    /// The one that it takes. 0: the heir founds it anew, as the map's group or an unfounded shard.
    std::uint64_t identity = 0;

    friend bool operator==(group_recovery const&, group_recovery const&) = default;
};

/// A recovery lets the map's version leap to a later era, which no planner of the former groups reaches.
inline constexpr std::uint64_t versions_in_era = std::uint64_t{1} << 40;
constexpr std::uint64_t era_of(std::uint64_t version) noexcept
{
    return version / versions_in_era;
}

/* The map of a sharded state: the nodes, where each shard is, and where it goes next.
 *
 * It is one value in a coordination, which the planner writes. Only the identities are facts
 * that safety depends on. A stale copy of the rest sends a call to the wrong node, which refuses it.
 *
 * Invariants (is_valid):
 * 1. It has an identity, at least one node, and 1 to shards_max shards.
 * 2. All ids ascend, and each group wants at least one node.
 * 3. Each wanted or awaited node is in the list of nodes.
 */
struct shard_map {
    std::uint64_t identity = 0;
    std::uint64_t version = 0;       ///< Grows with each write.
    std::uint64_t nodes_version = 0; ///< Grows with each node_request.
    std::uint32_t copies = 0;
    /// False if the user's coordination stores it. `keepers` then only names who may plan.
    bool has_own_group = true;
    bool is_restored = false; ///< Its shards are founded from a backup, and never empty.
    std::uint32_t misplaced = 0;
    std::vector<mapped_node> nodes{};
    mapped_group keepers{};
    std::vector<mapped_group> shards{};

    /// False: it was written or passed on in version 1 of the format, which lacks the fields below
    /// and the last three of each node.
    bool has_additions = false;
    placement_version placement = placement_version::hashed;
    std::vector<member_id> drained{};    ///< The nodes that have left, the latest one last.
    node_ids awaited{};                  ///< Moves wait for these nodes, which take no copy now.
    std::vector<group_number> stopped{}; ///< The shards whose running copies have all stopped.
    bool has_forgotten_drains = false;   ///< `drained` may lack some, which 0.8.0 has completed.
    std::vector<group_recovery> recoveries{}; ///< The last one of each group, in ascending order.

    std::uint32_t shard_count() const noexcept { return static_cast<std::uint32_t>(shards.size()); }

    /// Null if there is none.
    mapped_node const* node(member_id id) const
    {
        auto const at = std::ranges::lower_bound(nodes, id, {}, &mapped_node::id);
        return at != nodes.end() && at->id == id ? &*at : nullptr;
    }
    mapped_node* node(member_id id)
    {
        return const_cast<mapped_node*>(static_cast<shard_map const&>(*this).node(id));
    }
    /// Null if there is none.
    mapped_group const* group(group_number n) const
    {
        if (n == map_group)
            return has_own_group ? &keepers : nullptr;
        return n < shards.size() ? &shards[n] : nullptr;
    }
    mapped_group* group(group_number n)
    {
        return const_cast<mapped_group*>(static_cast<shard_map const&>(*this).group(n));
    }
    /// Null if the group has had none.
    group_recovery const* recovery(group_number n) const
    {
        auto const at = std::ranges::lower_bound(recoveries, n, {}, &group_recovery::group);
        return at != recoveries.end() && at->group == n ? &*at : nullptr;
    }
    /// Null unless the group waits for its heir.
    group_recovery const* pending_recovery(group_number n) const
    {
        auto const* const r = recovery(n);
        return r && group(n)->identity == (n == map_group ? 0 : r->former) ? r : nullptr;
    }
    /// The numbers of all groups. The map's comes first, because the others cannot move without it.
    std::vector<group_number> groups() const
    {
        std::vector<group_number> all(has_own_group ? 1 : 0, map_group);
        for (group_number n = 0; n != shards.size(); ++n)
            all.push_back(n);
        return all;
    }

    bool is_valid() const
    {
        auto const ascends = [](auto const& all, auto id_of) {
            return std::ranges::adjacent_find(all, std::ranges::greater_equal(), id_of) ==
                   all.end();
        };
        auto const is_sound = [&](mapped_group const& g) {
            for (auto const* const ids : {&g.wanted, &g.voters, &g.learners, &g.lagging})
                if (!ascends(*ids, std::identity()))
                    return false;
            return !g.wanted.empty() &&
                   std::ranges::all_of(g.wanted, [this](member_id id) { return node(id); });
        };
        return identity != 0 && copies >= 1 && copies <= shard_copies_max && !shards.empty() &&
               shards.size() <= shards_max && nodes.size() <= sharded_nodes_max &&
               ascends(nodes, &mapped_node::id) && is_sound(keepers) &&
               std::ranges::all_of(shards, is_sound) && ascends(stopped, std::identity()) &&
               ascends(recoveries, &group_recovery::group) &&
               std::ranges::all_of(recoveries, [this](auto const& r) { return group(r.group); }) &&
               (stopped.empty() || stopped.back() < shards.size()) &&
               std::ranges::all_of(awaited, [this](member_id id) { return node(id); });
    }

    friend bool operator==(shard_map const&, shard_map const&) = default;
};

} // namespace perdure::detail

#endif
