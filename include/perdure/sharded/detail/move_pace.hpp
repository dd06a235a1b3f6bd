// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_MOVE_PACE_HPP
#define PERDURE_SHARDED_DETAIL_MOVE_PACE_HPP

#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>

namespace perdure::detail {

/* Decides when the planner may begin the next move. Its sender and its receiver each have two limits:
 *
 * - The bytes a second (a token bucket). A move begins while the node has no debt, and is then
 *   charged whole. So no shard is too large to move.
 * - The moves in flight, which protects a network that is slower than that rate. A small shard
 *   counts as a fraction of a move, because it waits mostly for round trips and reports.
 */
class move_pace {
public:
    move_pace(std::uint32_t moves_max, std::uint64_t bytes_per_second)
        : in_flight_max_(moves_max * whole_kib),
          kib_per_second_(static_cast<double>(bytes_per_second) / 1024)
    {
    }

    /// Takes the time and the sizes. Afterwards, count() all moves in flight.
    void begin_plan(node_reports const& reports)
    {
        now_ = reports.clock();
        for (auto& [id, node] : nodes_)
            node.in_flight = 0;
        for (auto const id : reports.oldest_first())
            for (auto const& c : reports.of(id)->copies)
                if (c.leader == id)
                    sizes_[c.group] = c.kib;
    }
    void count(group_number n, member_id from, member_id to)
    {
        for (auto const id : {from, to})
            nodes_[id].in_flight += std::clamp(kib_of(n), whole_kib / 32, whole_kib);
    }

    bool allows(member_id from, member_id to) const { return has_room(from) && has_room(to); }
    void begin(group_number n, member_id from, member_id to)
    {
        count(n, from, to);
        seconds const takes(static_cast<double>(kib_of(n)) / kib_per_second_);
        // An idle planner steps only with the reports, so a node may save up the time between two.
        for (auto const id : {from, to})
            nodes_[id].paid_at = (std::max)(nodes_[id].paid_at, now_ - report_interval) + takes;
    }

private:
    using seconds = std::chrono::duration<double>;

    struct node_load {
        std::uint64_t in_flight = 0; ///< In KiB, with each move clamped.
        seconds paid_at{};           ///< From then on it has no debt.
    };

    /// A shard of this size counts as a whole move.
    static constexpr std::uint64_t whole_kib = 8192;
    static constexpr std::uint64_t unknown_kib = 16384;

    std::uint64_t kib_of(group_number n) const
    {
        auto const at = sizes_.find(n);
        return at == sizes_.end() || at->second == 0 ? unknown_kib : at->second;
    }
    bool has_room(member_id id) const
    {
        auto const at = nodes_.find(id);
        return at == nodes_.end() ||
               (at->second.in_flight < in_flight_max_ && at->second.paid_at <= now_);
    }

    std::uint64_t in_flight_max_;
    double kib_per_second_;
    seconds now_{}; ///< Of node_reports::clock().
    std::map<group_number, std::uint32_t> sizes_;
    std::map<member_id, node_load> nodes_;
};

} // namespace perdure::detail

#endif
