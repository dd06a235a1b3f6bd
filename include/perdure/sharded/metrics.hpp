// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_METRICS_HPP
#define PERDURE_SHARDED_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

namespace perdure {

/// Adds the metrics of a node of a sharded state; see write_metrics. Their number does not grow with
/// the shards.
template <class... Parameters>
void collect_metrics(metric_set& m, basic_sharded<Parameters...> const& node,
                     std::string const& given)
{
    auto const& engine = *engine_of(node);
    auto const name = detail::name_or_directory(given, engine.options().directory);
    metric_set::labels const l{{"name", name}};
    auto const s = node.status();
    std::size_t leaderless = 0, lagging = 0;
    for (auto const& shard : s.shards) {
        leaderless += shard.leader == 0;
        lagging += shard.lagging.size();
    }
    m.gauge("perdure_sharded_shards", "The number of shards.", s.shards.size(), l);
    m.gauge("perdure_sharded_leaderless_shards", "Shards without a leader.", leaderless, l);
    m.gauge("perdure_sharded_lagging_copies", "Copies that are away or behind.", lagging, l);
    m.gauge("perdure_sharded_moving_shards", "Shards that are moving now.", s.moves, l);
    m.gauge("perdure_sharded_misplaced_shards", "Shards that move, or wait for a move.",
            s.misplaced, l);
    m.gauge("perdure_sharded_map_current", "1 if the map was confirmed lately.", s.current, l);
    if (s.backup_age)
        m.gauge("perdure_backup_age_seconds",
                "The age of the oldest command that the backup lacks.", *s.backup_age, l);
    for (auto const& n : s.nodes)
        if (n.id == s.self) {
            m.gauge("perdure_sharded_copies", "This node's copies.", n.copies, l);
            m.gauge("perdure_sharded_led_shards", "The shards that this node leads.", n.leads, l);
        }
    std::size_t pending = 0;
    bool has_log = false;
    engine.for_each_copy([&](auto const& copy) {
        pending += copy.status().under_way;
        if (std::exchange(has_log, true))
            return;
        auto const log = copy.host().metrics().log; // All copies share it.
        detail::collect_log(m, log.counters, log.sync_times, name);
    });
    m.gauge("perdure_state_pending_commands", "Commands that wait to be applied.", pending, l);
    detail::collect_problems(m, s.problems, name);
}

} // namespace perdure

#endif
