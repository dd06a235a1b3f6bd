// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_METRICS_HPP
#define PERDURE_SHARDED_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

namespace detail {

/// @param counts  call_counts
void collect_calls(metric_set& m, auto const& counts, std::string const& name, char const* kind)
{
    for (std::size_t i = 0; i != counts.outcomes.size(); ++i)
        m.counter(
            "perdure_sharded_calls_total", "Calls that were made on this node, by outcome.",
            counts.by_outcome.at(i),
            {{"name", name}, {"kind", kind}, {"outcome", std::string(counts.outcomes.at(i))}});
    collect_latency(m, "perdure_sharded_call_duration_seconds",
                    "The time from a call on this node to its result or error.", counts.latency,
                    {{"name", name}, {"kind", kind}});
}

/// Adds a sample for each of the three copies with the highest value.
void collect_highest(metric_set& m, std::string_view metric, std::string_view help, auto copies,
                     auto value_of, std::string const& name)
{
    for (int rank = 0; rank != 3 && !copies.empty(); ++rank) {
        auto const highest = std::ranges::max_element(copies, {}, value_of);
        m.gauge(metric, help, value_of(*highest),
                {{"name", name}, {"shard", std::to_string(highest->shard)}});
        copies.erase(highest);
    }
}

/// @param measured  node_measurements
void collect_node(metric_set& m, auto const& measured, std::string const& name)
{
    metric_set::labels const l{{"name", name}};
    collect_calls(m, measured.commands, name, "command");
    collect_calls(m, measured.queries, name, "query");
    collect_highest(
        m, "perdure_sharded_busiest_shard_entries_per_second",
        "The recent rate of this node's three busiest copies.", measured.copies,
        [](auto const& c) { return c.entries_per_second; }, name);
    collect_highest(
        m, "perdure_sharded_largest_shard_bytes",
        "The encoded size of this node's three largest copies, at their last snapshots.",
        measured.copies, [](auto const& c) { return c.bytes; }, name);
    m.counter("perdure_sharded_elections_total", "New leaders that this node's copies have seen.",
              measured.elections, l);
    m.gauge("perdure_sharded_election_timeout_seconds",
            "The longest election timeout of this node's copies.", measured.election_timeout, l);
    m.gauge("perdure_sharded_round_trip_seconds",
            "The longest recent round trip to another node's copy.", measured.round_trip, l);
    m.gauge("perdure_sharded_diverged_copies", "Other copies that had other results than here.",
            measured.diverged, l);
    m.gauge("perdure_sharded_outdated_copies",
            "Other copies that cannot read this program's newest commands.", measured.outdated, l);
}

class sharded_engine;

/// `Engine` is a sharded_engine. As a template, it costs nothing in a program without metrics.
template <class Engine>
void collect_sharded(metric_set& m, Engine& engine, std::string const& given)
{
    auto const name = name_or_directory(given, engine.options().directory);
    metric_set::labels const l{{"name", name}};
    engine.start_own_calls(); // As basic_sharded::status does.
    auto const s = engine.status();
    std::size_t leaderless = 0, lagging = 0;
    for (auto const& shard : s.shards) {
        leaderless += shard.leader == 0 || shard.stopped;
        lagging += shard.lagging.size();
    }
    m.gauge("perdure_sharded_shards", "The number of shards.", s.shards.size(), l);
    m.gauge("perdure_sharded_leaderless_shards", "Shards without a working leader.", leaderless, l);
    m.gauge("perdure_sharded_lagging_copies", "Copies that are away or behind.", lagging, l);
    m.gauge("perdure_sharded_moving_shards", "Shards that are moving now.", s.moves, l);
    m.gauge("perdure_sharded_misplaced_shards", "Shards that move, or wait for a move.",
            s.misplaced, l);
    m.gauge("perdure_sharded_map_current", "1 if the map was confirmed lately.", s.current, l);
    if (s.backup_age)
        m.gauge("perdure_backup_age_seconds",
                "The age of the oldest command that the backup lacks.", *s.backup_age, l);
    m.gauge("perdure_sharded_ready", "1 if this node is ready for calls.", s.ready, l);
    m.gauge("perdure_sharded_nodes", "The nodes in the map.", s.nodes.size(), l);
    m.gauge("perdure_sharded_silent_nodes", "Nodes that do not report.",
            std::ranges::count_if(s.nodes, [](auto const& n) { return !n.reachable; }), l);
    auto const& security = engine.options().network.security;
    auto const expires = security ? security->expires() : std::nullopt;
    m.gauge("perdure_group_certificate_expiry_timestamp_seconds",
            "When the first certificate in this member's chain expires; +Inf without TLS.",
            expires ? static_cast<double>(expires->time_since_epoch().count())
                    : std::numeric_limits<double>::infinity(),
            l);
    collect_node(m, engine.measurements(), name);
    for (auto const& n : s.nodes)
        if (n.id == s.self) {
            m.gauge("perdure_sharded_copies", "This node's copies.", n.copies, l);
            m.gauge("perdure_sharded_led_shards", "The shards that this node leads.", n.leads, l);
        }
    std::size_t pending = 0, clients = 0;
    bool has_log = false, is_full = false, has_failed_snapshot = false;
    engine.for_each_copy([&](auto const& copy) {
        auto const own = copy.status();
        pending += own.under_way;
        clients += own.clients;
        has_failed_snapshot = has_failed_snapshot || own.snapshot_error.failed();
        if (std::exchange(has_log, true))
            return;
        auto const log = copy.host().metrics().log; // All copies share it.
        is_full = log.is_full;
        collect_log(m, log.counters, log.sync_times, name);
    });
    m.gauge("perdure_state_pending_commands", "Commands that wait to be applied.", pending, l);
    m.gauge("perdure_state_clients", "Remembered clients of async_execute_once.", clients, l);
    m.gauge("perdure_state_snapshot_failed", "1 if the last background snapshot failed.",
            has_failed_snapshot, l);
    m.gauge("perdure_state_disk_full", "1 if the log waits for disk space.", is_full, l);
    collect_problems(m, s.problems, name);
}

#if defined(PERDURE_SEPARATE_COMPILATION)
extern template void collect_sharded(metric_set&, sharded_engine&, std::string const&);
#endif

} // namespace detail

/// Adds the metrics of a node of a sharded state; see write_metrics. Their number does not grow with
/// the shards.
template <class... Parameters>
void collect_metrics(metric_set& m, basic_sharded<Parameters...> const& node,
                     std::string const& name)
{
    detail::collect_sharded(m, *engine_of(node), name);
}

} // namespace perdure

#endif
