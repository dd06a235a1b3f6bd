// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_ANY_MONITOR_HPP
#define PERDURE_DETECTOR_DETAIL_ANY_MONITOR_HPP

#include <perdure/detector/detail/peer_view.hpp>
#include <perdure/detector/estimator.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/detector/monitor_options.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace perdure {

template <estimator Estimator>
class monitor;

namespace detail {

/// A monitor with its estimator type erased, so that the detector is compiled once. The functions
/// match those of monitor.
struct any_monitor : peer_view {
    virtual bool add_peer(node_id, time_point now, std::chrono::microseconds interval) = 0;
    virtual bool remove_peer(node_id) = 0;

    virtual void handle_heartbeat(heartbeat const&, time_point now) = 0;
    virtual void handle_heartbeats(std::span<heartbeat const>, time_point now) = 0;
    virtual void handle_timeout(time_point now) = 0;
    virtual void handle_overflow(time_point now) = 0;
    virtual void handle_closed_port(node_id, time_point now) = 0;
    virtual void handle_drained(time_point now) = 0;

    virtual bool wants_drain() const = 0;
    virtual std::optional<peer_event> poll_event() = 0;
    virtual std::optional<time_point> next_deadline() const = 0;
};

/// Adds the function that depends on the estimator.
template <class Estimator>
struct monitor_of : any_monitor {
    virtual void set_estimator_options(typename Estimator::options_type const&, time_point now) = 0;
};

/// Needs monitor.hpp.
template <class Estimator>
struct monitor_adapter final : monitor_of<Estimator> {
    monitor_adapter(monitor_options const& o, typename Estimator::options_type const& model)
        : monitor(o, model)
    {
    }

    bool add_peer(node_id node, time_point now, std::chrono::microseconds interval) override
    {
        return monitor.add_peer(node, now, interval);
    }
    bool remove_peer(node_id node) override { return monitor.remove_peer(node); }
    void set_estimator_options(typename Estimator::options_type const& o, time_point now) override
    {
        monitor.set_estimator_options(o, now);
    }

    void handle_heartbeat(heartbeat const& h, time_point now) override
    {
        monitor.handle_heartbeat(h, now);
    }
    void handle_heartbeats(std::span<heartbeat const> batch, time_point now) override
    {
        monitor.handle_heartbeats(batch, now);
    }
    void handle_timeout(time_point now) override { monitor.handle_timeout(now); }
    void handle_overflow(time_point now) override { monitor.handle_overflow(now); }
    void handle_closed_port(node_id node, time_point now) override
    {
        monitor.handle_closed_port(node, now);
    }
    void handle_drained(time_point now) override { monitor.handle_drained(now); }

    bool wants_drain() const override { return monitor.wants_drain(); }
    std::optional<peer_event> poll_event() override { return monitor.poll_event(); }
    std::optional<time_point> next_deadline() const override { return monitor.next_deadline(); }

    std::optional<peer_status> status(node_id node) const override { return monitor.status(node); }
    std::optional<peer_evidence> evidence(node_id node, time_point now) const override
    {
        return monitor.evidence(node, now);
    }
    std::vector<node_id> peers() const override { return monitor.peers(); }
    std::size_t peers_count() const override { return monitor.peers_count(); }
    monitor_counters counters() const override { return monitor.counters(); }
    monitor_options options() const override { return monitor.options(); }

    perdure::monitor<Estimator> monitor;
};

/// The default estimator's monitor is compiled with the engine.
template <class Estimator>
std::unique_ptr<any_monitor> make_monitor(monitor_options const&,
                                          typename Estimator::options_type const& model);

} // namespace detail

} // namespace perdure

#endif
