// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_METRICS_HPP
#define PERDURE_WAL_METRICS_HPP

#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <string>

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

/// @param c  wal_counters
void collect_log(metric_set& m, auto const& c, std::string const& name)
{
    metric_set::labels const l{{"name", name}};
    m.counter("perdure_log_records_total", "Records written to the log.", c.records, l);
    m.counter("perdure_log_groups_total", "Groups of records written together.", c.groups, l);
    m.counter("perdure_log_appended_bytes_total", "Bytes written to the log, with all overhead.",
              c.bytes, l);
    m.counter("perdure_log_syncs_total", "Syncs of segments with records.", c.syncs, l);
    m.counter("perdure_log_segments_total", "Segment files that were started.", c.segments, l);
    m.counter("perdure_log_failures_total", "Failed writes and syncs that the log survived.",
              c.failures, l);
}

} // namespace detail

/// Adds a log's write counters, and whether it has failed; see write_metrics.
template <class World>
void collect_metrics(metric_set& m, basic_wal<World> const& log, std::string const& given)
{
    auto const name = detail::name_or_directory(given, detail::directory_of_log(log));
    detail::collect_log(m, log.counters(), name);
    m.gauge("perdure_log_failed", "1 if the log has failed and must be opened again.",
            log.failure().failed(), {{"name", name}});
}

} // namespace perdure

#endif
