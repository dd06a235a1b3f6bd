// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_PEER_VIEW_HPP
#define PERDURE_DETECTOR_DETAIL_PEER_VIEW_HPP

#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/monitor_options.hpp>
#include <perdure/time.hpp>

#include <cstddef>
#include <optional>
#include <vector>

namespace perdure::detail {

/// What a node reports about its peers, in either protocol. The functions match those of monitor.
struct peer_view {
    virtual ~peer_view() = default;

    virtual std::optional<peer_status> status(node_id) const = 0;
    virtual std::optional<peer_evidence> evidence(node_id, time_point now) const = 0;
    virtual std::vector<node_id> peers() const = 0;
    virtual std::size_t peers_count() const = 0;
    virtual monitor_counters counters() const = 0;
    virtual monitor_options options() const = 0;
};

} // namespace perdure::detail

#endif
