// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_EVEN_PLACEMENT_HPP
#define PERDURE_SHARDED_DETAIL_EVEN_PLACEMENT_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <queue>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Spreads the copies within one of even, as far as zones and weights allow, and moves few of them.
 *
 * The copies of a shard spread over the zones as evenly as they can. Within that rule, each node
 * gets a quota by the Sainte-Lague method. Copies stay where they are, unless their node is gone or
 * above its quota. If none can go straight to a node below its quota, a shortest chain of moves does
 * that (an augmenting path). So a placement that is even already comes back unchanged.
 *
 * It takes about copies x shards x nodes steps.
 */
class even_placement {
public:
    struct place {
        member_id id = 0;
        std::string zone{};
        double weight = 1;
    };

    /// @param nodes    those that take copies, in the order of their ids
    /// @param present  the nodes of each shard now
    static std::vector<node_ids> of(std::vector<place> const& nodes, std::size_t copies,
                                    std::vector<node_ids> present)
    {
        even_placement p(nodes, copies);
        for (auto const& ids : present)
            p.keep(ids, nodes);
        p.set_quotas();
        p.fill();
        while (p.move_directly() || p.move_along_chain())
            ;
        for (std::size_t s = 0; s != present.size(); ++s) {
            present[s].clear();
            for (auto const n : p.shards_[s])
                insert_node(present[s], nodes[n].id);
        }
        return present;
    }

private:
    using index = std::size_t; ///< Of a node.
    using holders = std::vector<index>;
    static constexpr index nobody = ~index{0};

    struct node {
        std::size_t zone = 0;
        double weight = 1;
        std::int64_t held = 0, quota = 0;
    };

    even_placement(std::vector<place> const& nodes, std::size_t copies)
        : copies_((std::min)(copies, nodes.size()))
    {
        std::map<std::string, std::size_t> zones;
        for (auto const& n : nodes) {
            nodes_.push_back({zones.try_emplace(n.zone, zones.size()).first->second, n.weight});
            zone_sizes_.resize(zones.size());
            ++zone_sizes_[nodes_.back().zone];
        }
        while (copies_at(level_) < copies_)
            ++level_;
        full_zones_max_ = copies_ - copies_at(level_ - 1);
    }

    /// The copies of a shard that has so many in each zone that is large enough.
    std::size_t copies_at(std::size_t level) const
    {
        std::size_t sum = 0;
        for (auto const size : zone_sizes_)
            sum += (std::min)(size, level);
        return sum;
    }
    std::int64_t lack(index n) const { return nodes_[n].quota - nodes_[n].held; }

    /// Whether the zones allow this node as a further holder, or in place of one.
    bool fits(holders const& all, index added, index replaced = nobody) const
    {
        auto const in_zone_of = [&](index n) {
            return static_cast<std::size_t>(std::ranges::count_if(all, [&](index other) {
                return other != replaced && nodes_[other].zone == nodes_[n].zone;
            }));
        };
        auto const there = in_zone_of(added) + 1;
        if (there > level_ || std::ranges::contains(all, added))
            return false;
        std::size_t in_full_zones = 0;
        for (auto const n : all)
            in_full_zones += n != replaced && in_zone_of(n) == level_;
        return there < level_ || in_full_zones / level_ < full_zones_max_;
    }

    void add(holders& all, index n)
    {
        all.push_back(n);
        ++nodes_[n].held;
    }
    void replace(holders& all, index from, index to)
    {
        --nodes_[from].held;
        std::erase(all, from);
        add(all, to);
    }

    void keep(node_ids const& ids, std::vector<place> const& places)
    {
        auto& all = shards_.emplace_back();
        for (auto const id : ids) {
            auto const at = std::ranges::lower_bound(places, id, {}, &place::id);
            auto const n = static_cast<index>(at - places.begin());
            if (at != places.end() && at->id == id && all.size() < copies_ && fits(all, n))
                add(all, n);
        }
    }

    /// First each zone gets the copies that it must have, and then the rest go where they may.
    void set_quotas()
    {
        std::vector<std::size_t> of_zone(zone_sizes_.size());
        std::size_t given = 0;
        using claim =
            std::tuple<double, bool, index>; // In a tie, a node that has the copy keeps it.
        auto const claim_of = [this](index n) {
            return claim((static_cast<double>(nodes_[n].quota) + 0.5) / nodes_[n].weight,
                         lack(n) >= 0, n);
        };
        for (auto const level : {level_ - 1, level_}) {
            std::priority_queue<claim, std::vector<claim>, std::greater<>> claims;
            for (index n = 0; n != nodes_.size(); ++n)
                claims.push(claim_of(n));
            while (!claims.empty() && given != copies_ * shards_.size()) {
                auto const n = std::get<2>(claims.top());
                auto const zone = nodes_[n].zone;
                claims.pop();
                if (std::cmp_equal(nodes_[n].quota, shards_.size()) ||
                    of_zone[zone] == (std::min)(zone_sizes_[zone], level) * shards_.size())
                    continue;
                ++nodes_[n].quota;
                ++of_zone[zone];
                ++given;
                claims.push(claim_of(n));
            }
        }
    }

    /// The fitting node that lacks most. Ties go by chance, so that shards have different nodes.
    index neediest(std::size_t shard, index replaced) const
    {
        index best = nobody;
        std::pair<std::int64_t, std::uint64_t> most;
        for (index n = 0; n != nodes_.size(); ++n) {
            auto chance = (std::uint64_t{shard} << 20 | n) * 0x9e37'79b9'7f4a'7c15U;
            chance = (chance ^ chance >> 29) * 0xbf58'476d'1ce4'e5b9U;
            if (std::pair const need(lack(n), chance);
                (best == nobody || need > most) && fits(shards_[shard], n, replaced)) {
                best = n;
                most = need;
            }
        }
        return best;
    }

    void fill()
    {
        for (std::size_t s = 0; s != shards_.size(); ++s)
            while (shards_[s].size() < copies_) {
                auto const n = neediest(s, nobody);
                BOOST_ASSERT(n != nobody);
                add(shards_[s], n);
            }
    }

    /// Moves at most one copy of each shard. @returns whether any has moved.
    bool move_directly()
    {
        bool any = false;
        for (std::size_t s = 0; s != shards_.size(); ++s) {
            auto givers = shards_[s];
            std::ranges::sort(givers, {}, [this](index n) { return std::pair(lack(n), n); });
            for (auto const from : givers)
                if (auto const to = lack(from) < 0 ? neediest(s, from) : nobody;
                    to != nobody && lack(to) > 0) {
                    replace(shards_[s], from, to);
                    any = true;
                    break;
                }
        }
        return any;
    }

    /// Searches breadth first, from all nodes above their quota. @returns false if there is none.
    bool move_along_chain()
    {
        struct step {
            index from = nobody;
            std::size_t shard = 0, depth = 0;
        };
        std::vector<step> reached(nodes_.size());
        std::vector<index> open;
        for (index n = 0; n != nodes_.size(); ++n)
            if (lack(n) < 0)
                reached[n].depth = 1;
            else
                open.push_back(n);
        auto const extend = [&](index from, std::size_t s) {
            for (auto const to : open)
                if (reached[to].depth == 0 && fits(shards_[s], to, from))
                    reached[to] = {from, s, reached[from].depth + 1};
        };
        for (std::size_t depth = 1;; ++depth) {
            for (std::size_t s = 0; s != shards_.size(); ++s)
                for (auto const from : shards_[s])
                    if (reached[from].depth == depth)
                        extend(from, s);
            auto const is_reached = [&](index n) { return reached[n].depth != 0; };
            auto const end =
                std::ranges::find_if(open, [&](index n) { return is_reached(n) && lack(n) > 0; });
            if (end != open.end()) {
                for (auto to = *end; reached[to].from != nobody; to = reached[to].from)
                    replace(shards_[reached[to].shard], reached[to].from, to);
                return true;
            }
            if (std::erase_if(open, is_reached) == 0)
                return false;
        }
    }

    std::size_t copies_;
    std::vector<node> nodes_;
    std::vector<std::size_t> zone_sizes_;
    /// A shard has so many copies in `full_zones_max_` zones, and fewer in the others.
    std::size_t level_ = 1, full_zones_max_ = 0;
    std::vector<holders> shards_;
};

} // namespace perdure::detail

#endif
