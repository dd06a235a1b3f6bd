// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_METRICS_HPP
#define PERDURE_WORKFLOW_METRICS_HPP

#include <perdure/durable/metrics.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/world/metrics.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

namespace perdure {

namespace detail {

/// @param flows  basic_workflows
void collect_workflows(metric_set& m, auto const& flows, std::string const& name)
{
    auto const c = flows.counters();
    m.counter("perdure_workflows_started_total", "Workflows that this process started.", c.started,
              {{"name", name}});
    auto const ended = [&](char const* outcome, std::uint64_t count) {
        m.counter("perdure_workflows_ended_total", "Workflows that ended here, by outcome.", count,
                  {{"name", name}, {"outcome", outcome}});
    };
    ended("completed", c.completed);
    ended("failed", c.failed);
    auto const attempts = [&](char const* kind, std::uint64_t started, std::uint64_t failed) {
        metric_set::labels const l{{"name", name}, {"kind", kind}};
        m.counter("perdure_workflow_attempts_total", "Attempts of steps and undos.", started, l);
        m.counter("perdure_workflow_attempt_failures_total",
                  "Attempts of steps and undos that failed.", failed, l);
    };
    attempts("step", c.steps_started, c.steps_failed);
    attempts("undo", c.undos_started, c.undos_failed);

    auto const census = census_of(flows);
    auto const live = [&](char const* state, std::size_t count) {
        m.gauge("perdure_workflows", "Workflows that have not ended, by state.", count,
                {{"name", name}, {"state", state}});
    };
    live("running", census.running);
    live("failing", census.failing);
    live("parked", census.parked);
    m.gauge("perdure_workflow_oldest_attempt_age_seconds",
            "Age of the oldest attempt of a step or undo that has not returned.",
            std::chrono::duration<double>(census.attempt_age).count(), {{"name", name}});
}

} // namespace detail

/// Adds the metrics of workflows and of their journals, until they are closed; see write_metrics. It does not visit workflows that only wait.
template <class World>
void collect_metrics(metric_set& m, basic_workflows<World> const& flows, std::string const& given)
{
    auto const* const journals = engine_of(flows);
    if (!journals)
        return;
    auto const name = detail::name_or_directory(given, journals->options().directory);
    detail::collect_state(m, *journals, name);
    detail::collect_workflows(m, flows, name);
}

/// The same with the metrics of their group. Workflows in another state's group are called by their own name, not by the directory.
template <class World>
void collect_metrics(metric_set& m, basic_replicated_workflows<World> const& flows,
                     std::string const& given)
{
    if (!engine_of(flows))
        return;
    auto const e = group_of(flows);
    detail::collect_group(m, e, given);
    auto name = detail::name_or_directory(given, e.group->options().directory);
    if (auto const& others = e.state->host().types().beside; given.empty() && others)
        for (auto const& other : *others)
            if (&state_named(*e.state, other.first) == &e.state->state())
                name = other.first;
    detail::collect_workflows(m, flows, name);
}

} // namespace perdure

#endif
