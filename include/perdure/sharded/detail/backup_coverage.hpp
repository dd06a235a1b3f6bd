// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_COVERAGE_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_COVERAGE_HPP

#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <bit>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A node's share of the cluster's backup: how old it is, and whether it is missing. A node without
/// a backup learns from the map that the others have one.
class backup_coverage {
public:
    /// @param own  nothing if this node has no backup
    /// @param led  the shards that it leads
    void update(shard_map const& map, member_id self, std::optional<node_backup_status> own,
                std::vector<std::uint32_t> led, time_point now)
    {
        own_ = std::move(own);
        led_ = std::move(led);
        others_.clear();
        for (auto const& n : map.nodes)
            if (n.id != self && n.facts.has_backup)
                others_.push_back(n.id);
        if (own_ || led_.empty() || others_.empty())
            uncovered_since_.reset();
        else if (!uncovered_since_)
            uncovered_since_ = now;
        age_ = own_ ? own_->age : now - uncovered_since_.value_or(now);
    }

    /// Each change of the facts writes the map. So a usual age counts as 0, and others keep only
    /// three significant bits.
    void add_facts(node_facts& to) const
    {
        to.has_backup = own_.has_value();
        if (age_ - usual_delay < (own_ ? own_->every : std::chrono::nanoseconds()))
            return;
        auto const seconds = static_cast<std::uint32_t>(age_ / std::chrono::seconds(1));
        to.backup_age_s = seconds - seconds % (std::bit_floor(seconds) / 4);
    }

    /// Adds this node's exact age to the map's rough one.
    void add_age(sharded_status& to) const
    {
        if (own_ || to.backup_age)
            to.backup_age = (std::max)(age_, to.backup_age.value_or(age_));
    }

    void add_problem(std::vector<health_problem>& to) const
    {
        if (own_ && own_->problem)
            to.push_back(*own_->problem);
        else if (!own_ && age_ >= start_time)
            to.push_back(make_problem(problem_kind::backup_failed,
                                      "leads shard " + list_text(led_) +
                                          " without a backup, although node " + list_text(others_) +
                                          " has one",
                                      "give it the same sharded_backup"));
    }

private:
    static constexpr std::chrono::seconds usual_delay{10};
    /// A program may construct its backup after the node has opened.
    static constexpr std::chrono::seconds start_time{5};

    std::optional<node_backup_status> own_;
    std::vector<std::uint32_t> led_;
    node_ids others_; ///< The other nodes with a backup.
    std::optional<time_point> uncovered_since_;
    std::chrono::nanoseconds age_{};
};

} // namespace perdure::detail

#endif
