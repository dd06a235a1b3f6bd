// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_METRICS_HPP
#define PERDURE_DURABLE_METRICS_HPP

#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/fwd.hpp>
#include <perdure/wal/metrics.hpp>
#include <perdure/world/metrics.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

namespace perdure {

namespace detail {

struct durable_access;

template <class Access = durable_access>
auto const& engine_of_durable(auto const& state)
{
    return *Access::engine(state);
}

/// @param problems  a range of health_problem
void collect_problems(metric_set& m, auto const& problems, std::string const& name)
{
    for (std::uint8_t k = 0; !to_string(problem_kind{k}).empty(); ++k) {
        std::size_t count = 0;
        for (auto const& p : problems)
            count += p.kind == problem_kind{k};
        m.gauge("perdure_problems", "The present problems of this kind.", count,
                {{"name", name}, {"kind", std::string(to_string(problem_kind{k}))}});
    }
}

/// States in one group share their log and their commands, so only the first one adds them. @param e  state_engine
void collect_state(metric_set& m, auto const& e, std::string const& name)
{
    if (!e.source().log() || !m.first_time(e.source().log().get()))
        return;
    auto const status = e.status();
    auto const measured = e.host().metrics();
    collect_log(m, measured.log.counters, measured.log.sync_times, name);
    metric_set::labels const l{{"name", name}};
    m.gauge("perdure_state_applied_position", "The position of the last applied command.",
            status.applied, l);
    m.gauge("perdure_state_pending_commands", "Commands that wait to be applied.", status.under_way,
            l);
    collect_latency(m, "perdure_state_command_duration_seconds",
                    "The time from the submission of a command to its result.",
                    measured.command_latency, l);
    for (std::size_t i = 0; i != measured.refusals.by_limit.size(); ++i)
        m.counter("perdure_state_refused_commands_total",
                  "Commands that this limit has refused as overloaded.",
                  measured.refusals.by_limit.at(i),
                  {{"name", name}, {"limit", std::string(command_limit_texts.at(i).label)}});
    m.gauge("perdure_state_clients", "Remembered clients of async_execute_once.", status.clients,
            l);
    m.gauge("perdure_state_snapshot_failed", "1 if the last background snapshot failed.",
            status.snapshot_error.failed(), l);
    m.gauge("perdure_state_disk_full", "1 if the log waits for disk space.", measured.log.is_full,
            l);
    collect_problems(m, e.check_health(), name);
}

} // namespace detail

/// Adds the metrics of a durable state and of its log; see write_metrics.
template <class... Parameters>
void collect_metrics(metric_set& m, basic_durable<Parameters...> const& state,
                     std::string const& name)
{
    auto const& engine = detail::engine_of_durable(state);
    detail::collect_state(m, engine, detail::name_or_directory(name, engine.options().directory));
}

} // namespace perdure

#endif
