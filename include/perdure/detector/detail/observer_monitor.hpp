// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_MONITOR_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_MONITOR_HPP

#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/detail/observer_core.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <span>
#include <vector>

namespace perdure::detail {

/// Lets a detector's engine run an observer_core in place of a monitor, with the same timer, events and
/// queries. The roster passes it the messages.
struct observer_monitor final : any_monitor {
    observer_monitor(observer_core::settings const& s, monitor_options const& o) : core(s, o) {}

    bool add_peer(node_id node, time_point now, std::chrono::microseconds) override
    {
        return core.table().list(node, now);
    }
    bool remove_peer(node_id node) override { return core.table().remove(node); }

    // One node's opinion does not count, and lost datagrams only cause probes.
    void handle_heartbeat(heartbeat const&, time_point) override {}
    void handle_heartbeats(std::span<heartbeat const>, time_point) override {}
    void handle_overflow(time_point) override {}
    void handle_closed_port(node_id, time_point) override {}

    void handle_timeout(time_point now) override
    {
        auto const late = now - next_deadline().value_or(now);
        if (late > options().stall_tolerance) {
            ++core.table().counters().stalls;
            core.table().counters().stalled += late;
        }
        is_draining = core.has_verdicts(now);
        if (!is_draining && core.is_started())
            core.handle_timeout(now);
    }
    bool wants_drain() const override { return is_draining; }
    void handle_drained(time_point now) override
    {
        is_draining = false;
        if (core.is_started())
            core.handle_timeout(now);
    }

    std::optional<peer_event> poll_event() override { return core.table().poll_event(); }
    std::optional<time_point> next_deadline() const override
    {
        return core.is_started() ? std::optional(core.next_deadline()) : std::nullopt;
    }

    std::optional<peer_status> status(node_id node) const override
    {
        auto const* const m = core.table().find(node);
        return m ? std::optional(m->status) : std::nullopt;
    }
    std::optional<peer_evidence> evidence(node_id node, time_point now) const override
    {
        auto const* const m = core.table().find(node);
        return m ? std::optional(core.table().evidence(*m, now)) : std::nullopt;
    }
    std::vector<node_id> peers() const override
    {
        std::vector<node_id> nodes;
        for (auto const& [key, m] : core.table().all())
            if (m.fact.node != core.table().self().node)
                nodes.push_back(m.fact.node);
        std::sort(nodes.begin(), nodes.end());
        return nodes;
    }
    std::size_t peers_count() const override { return core.table().peers_count(); }
    monitor_counters counters() const override { return core.table().counters(); }
    monitor_options options() const override { return core.table().options(); }

    observer_core core;
    bool is_draining = false;
};

} // namespace perdure::detail

#endif
