// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_METRICS_HPP
#define PERDURE_DETECTOR_METRICS_HPP

#include <perdure/detector/detector.hpp>
#include <perdure/detector/work_monitor.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/metrics.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace perdure {

namespace detail {

/// `name_of(node)` is a peer's name, which may be empty.
template <class Detector, class NameOf>
void collect_detector_metrics(metric_set& m, Detector const& d, std::string const& name,
                              NameOf name_of)
{
    auto const peers = d.peers();
    // A leave is no failure, so an alert on `down` stays quiet after a scale-in.
    std::map<std::string_view, std::size_t> counts;
    for (auto const node : peers) {
        auto const status = *d.status(node);
        bool const has_left =
            status == peer_status::down && d.evidence(node)->cause == peer_cause::left;
        ++counts[has_left ? "left" : to_string(status)];
    }
    for (char const* const state : {"unknown", "up", "suspect", "down", "left"})
        m.gauge("perdure_members", "Watched peers by state.", counts[state],
                {{"name", name}, {"state", state}});

    auto const c = d.counters();
    m.counter("perdure_member_flaps_total", "Peers that came back after they were suspect or down.",
              c.flaps, {{"name", name}});
    for (auto const node : peers)
        m.gauge("perdure_detector_suspicion",
                "How suspicious a peer's silence is, in the unit of the model.",
                d.evidence(node)->level,
                {{"name", name}, {"peer", std::to_string(node)}, {"peer_name", name_of(node)}});

    auto const heartbeats = [&](char const* outcome, std::uint64_t count) {
        m.counter("perdure_detector_heartbeats_total",
                  "Heartbeats that arrived, by what became of them.", count,
                  {{"name", name}, {"outcome", outcome}});
    };
    auto const l = d.listener_counters();
    heartbeats("accepted", c.accepted);
    heartbeats("duplicate", c.duplicates);
    heartbeats("late", c.late);
    heartbeats("old_boot", c.old_boot);
    heartbeats("unknown_peer", c.unknown_peer);
    heartbeats("wrong_cluster", l.wrong_cluster);
    heartbeats("not_authentic", l.not_authentic);
    heartbeats("unreadable", l.unreadable);
    if (l.overflows != 0) // Some systems cannot count them, so 0 would promise too much.
        heartbeats("overflow", l.overflows);

    m.counter("perdure_detector_stalls_total", "How often this process itself was late.", c.stalls,
              {{"name", name}});
    m.counter("perdure_detector_stalled_seconds_total", "By how much this process itself was late.",
              c.stalled, {{"name", name}});
}

} // namespace detail

/// Adds a detector's metrics; see write_metrics. Each peer adds one line, so with many thousands of
/// peers, write only the metrics that you need yourself.
template <class Estimator, class World>
void collect_metrics(metric_set& m, basic_detector<Estimator, World> const& d,
                     std::string const& name)
{
    detail::collect_detector_metrics(m, d, name, [](node_id) { return std::string(); });
}

/// Adds the metrics of its detector with the peers' names, the number of its problems, and how many peers are idle, working, lagging or hung.
template <class Estimator, class World>
void collect_metrics(metric_set& m, basic_heartbeats<Estimator, World> const& nodes,
                     std::string const& name)
{
    detail::collect_detector_metrics(m, nodes, name,
                                     [&](node_id node) { return nodes.description(node).name; });
    m.gauge("perdure_detector_problems", "Present mistakes in this node's configuration.",
            nodes.problems().size(), {{"name", name}});
    auto const peers = nodes.peers();
    for (auto const s :
         {work_status::idle, work_status::working, work_status::lagging, work_status::hung}) {
        auto const has_status = [&](node_id node) {
            auto const work = nodes.work(node);
            return work && work->status == s;
        };
        m.gauge("perdure_members_work", "Peers that are up and send their progress, by state.",
                std::ranges::count_if(peers, has_status),
                {{"name", name}, {"state", to_string(s)}});
    }
}

} // namespace perdure

#endif
