// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_ADMISSION_HPP
#define PERDURE_SHARDED_DETAIL_NODE_ADMISSION_HPP

#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/* Decides when the copies of a node that has just started may vote.
 *
 * Its disk cannot show that it is an older copy of itself, or that a recovery has replaced its groups.
 * Only other nodes know that, so it first asks those with which it shares a group.
 *
 * It waits for the planner's answer, or for all. Some may be down, so it waits only for a moment once
 * it reaches any node. Until then the wait costs nothing, because its groups have no majority.
 */
class node_admission {
public:
    /// @param stamp  of the disk; 0: unknown, as on an empty disk or one of perdure 0.8.0
    /// @param grace  the time in which running nodes connect
    node_admission(member_id self, std::uint64_t stamp, std::chrono::nanoseconds grace)
        : self_(self),
          stamp_(stamp),
          grace_(grace),
          has_stamp_(stamp != 0),
          is_admitted_(stamp == 0)
    {
    }

    bool is_admitted() const noexcept { return is_admitted_; }
    /// Whether another node has known a later state of this disk.
    bool is_older() const noexcept { return is_older_; }
    /// The stamp for the next write of the map, which no node has seen yet.
    std::uint64_t next_stamp() const noexcept { return (std::max)(stamp_, highest_) + 1; }

    void on_stored(std::uint64_t stamp) { stamp_ = stamp; }
    /// The disk has none of its older copies any more.
    void on_renewed() { is_older_ = has_stamp_ = false; }

    void on_answer(member_id from, std::uint64_t known_stamp, bool is_planner)
    {
        insert_node(answered_, from);
        highest_ = (std::max)(highest_, known_stamp);
        is_older_ = is_older_ || (has_stamp_ && known_stamp > stamp_);
        has_heard_planner_ = has_heard_planner_ || is_planner;
    }

    /// @param reaches_node  it is connected to another node
    /// @param is_refused    another process has its id
    /// @returns the nodes that it must ask.
    node_ids step(shard_map const& map, bool is_current, bool reaches_node, bool is_refused,
                  time_point now)
    {
        if (is_over_)
            return {};
        node_ids missing;
        bool votes_alone = false;
        for (auto const n : map.groups())
            if (auto const& g = *map.group(n); n == map_group || g.involves(self_)) {
                votes_alone = votes_alone || g.voters == node_ids{self_} ||
                              (map.pending_recovery(n) && g.wanted == node_ids{self_});
                for (auto const* const ids : {&g.voters, &g.wanted})
                    add_missing(map, *ids, missing);
            }
        add_missing(map, map.keepers.wanted, missing);
        if (is_refused)
            waits_since_.reset();
        else if (!waits_since_ && (reaches_node || votes_alone))
            waits_since_ = now;
        // A planner of 0.8.0 answers no roll call.
        bool const knows_all =
            missing.empty() || has_heard_planner_ || (is_current && !map.has_additions);
        is_admitted_ = is_admitted_ || knows_all || (waits_since_ && now - *waits_since_ >= grace_);
        is_over_ = knows_all ||
                   (is_admitted_ && is_current && now - waits_since_.value_or(now) > 4 * grace_);
        return is_over_ ? node_ids() : missing;
    }

private:
    void add_missing(shard_map const& map, node_ids const& ids, node_ids& to) const
    {
        for (auto const id : ids)
            if (id != self_ && map.node(id) && !has_node(answered_, id))
                insert_node(to, id);
    }

    member_id self_;
    std::uint64_t stamp_;
    std::uint64_t highest_ = 0; ///< That the others know.
    std::chrono::nanoseconds grace_;
    std::optional<time_point> waits_since_;
    node_ids answered_;
    bool has_stamp_, is_admitted_;
    bool is_older_ = false, has_heard_planner_ = false, is_over_ = false;
};

} // namespace perdure::detail

#endif
