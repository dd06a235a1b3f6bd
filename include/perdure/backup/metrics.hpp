// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_METRICS_HPP
#define PERDURE_BACKUP_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <string>

namespace perdure {

/// Adds how far a backup is, and what it has sent; see write_metrics. Pass its durable state separately.
template <class World>
void collect_metrics(metric_set& m, basic_backup<World> const& copy, std::string const& given)
{
    metric_set::labels const l{{"name", detail::name_or_directory(given, copy.directory())}};
    auto const s = copy.status();
    m.gauge("perdure_backup_position", "The last command that can be restored.", s.last, l);
    m.gauge("perdure_backup_age_seconds", "The age of the oldest command that the backup lacks.",
            s.age, l);
    m.gauge("perdure_backup_failing", "1 if the last attempt failed, or the backup has ended.",
            s.cause.failed(), l);
    m.counter("perdure_backup_sent_bytes_total", "Bytes sent to the storage.", s.bytes, l);
    m.counter("perdure_backup_failures_total", "Attempts that failed.", s.failures, l);
    m.gauge("perdure_backup_oldest_timestamp_seconds",
            "All times from this one on can be restored.", s.first_unix_ms / 1000, l);
    m.counter("perdure_backup_shortened_total", "Early drops of history, for lack of space.",
              s.shortened, l);
}

} // namespace perdure

#endif
