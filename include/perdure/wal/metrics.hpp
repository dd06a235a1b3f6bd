// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_METRICS_HPP
#define PERDURE_WAL_METRICS_HPP

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <iterator>
#include <string>
#include <string_view>
#include <vector>

namespace perdure {

// The metrics headers only declare the classes of their parts, so that including all of them costs little and needs no other library. Therefore their
// helpers are templates.
namespace detail {

struct log_access;

template <class Access = log_access>
std::string const& directory_of_log(auto const& log)
{
    return Access::engine(log)->directory();
}

template <class Access = log_access>
latency_histogram sync_times_of(auto const& log)
{
    return Access::engine(log)->sync_times();
}

/// @param h  latency_histogram
void collect_latency(metric_set& m, std::string_view metric, std::string_view help, auto const& h,
                     metric_set::labels const& l)
{
    std::vector<double> bounds;
    for (auto const microseconds : h.bounds)
        bounds.push_back(static_cast<double>(microseconds) / 1e6);
    m.histogram(metric, help, bounds, {std::begin(h.counts), std::end(h.counts)}, h.seconds, l);
}

/// @param c  wal_counters
void collect_log(metric_set& m, auto const& c, auto const& sync_times, std::string const& name)
{
    metric_set::labels const l{{"name", name}};
    m.counter("perdure_log_records_total", "Records written to the log.", c.records, l);
    m.counter("perdure_log_groups_total", "Groups of records written together.", c.groups, l);
    m.counter("perdure_log_appended_bytes_total", "Bytes written to the log, with all overhead.",
              c.bytes, l);
    m.counter("perdure_log_syncs_total", "Syncs of segments with records.", c.syncs, l);
    collect_latency(m, "perdure_log_sync_duration_seconds",
                    "The time to write and sync a group of records.", sync_times, l);
    m.counter("perdure_log_segments_total", "Segment files that were started.", c.segments, l);
}

} // namespace detail

/// Adds a log's write counters, whether it has failed, and the lag of its consumers; see write_metrics.
template <class World>
void collect_metrics(metric_set& m, basic_wal<World> const& log, std::string const& given)
{
    auto const name = detail::name_or_directory(given, detail::directory_of_log(log));
    detail::collect_log(m, log.counters(), detail::sync_times_of(log), name);
    m.gauge("perdure_log_failed", "1 if the log has failed and must be opened again.",
            log.failure().failed(), {{"name", name}});
    for (auto const& c : log.consumers()) {
        metric_set::labels const l{{"name", name}, {"consumer", c.name}};
        m.gauge("perdure_log_consumer_lag_records", "Durable records after the consumer's place.",
                c.lag_records, l);
        m.gauge("perdure_log_consumer_lag_bytes", "The bytes of those records in the log's files.",
                c.lag_bytes, l);
        m.gauge("perdure_log_consumer_lag_seconds", "How long the oldest of them has waited.",
                c.lag_time, l);
        m.gauge("perdure_log_consumer_stuck", "1 if the consumer needs attention.", c.is_stuck, l);
    }
}

} // namespace perdure

#endif
