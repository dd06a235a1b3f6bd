// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_STATE_METRICS_HPP
#define PERDURE_DURABLE_DETAIL_STATE_METRICS_HPP

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/options.hpp>

#include <chrono>
#include <optional>

namespace perdure::detail {

/// The log on this machine's disk.
struct log_status {
    wal_format::log_id id{};
    wal_counters counters{};
    latency_histogram sync_times{};
    bool is_full = false;    ///< The log waits for disk space.
    bool has_failed = false; ///< The log takes no more records, but has not called stopped().
};

/// The measurements of a state and its log.
struct state_metrics {
    log_status log{};                    ///< Empty once the state is abandoned.
    latency_histogram command_latency{}; ///< See command_times.
    refusal_counts refusals{};
    std::optional<std::chrono::duration<double>> snapshot_interval{};
};

} // namespace perdure::detail

#endif
