// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_OBSERVER_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_OBSERVER_HPP

#include <perdure/workflow/detail/workflow_run.hpp>
#include <perdure/workflow/options.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/* An event is prepared while its run exists, because the run may be gone when the outcome is known. */
struct prepared_event {
    std::shared_ptr<workflow_event>
        event{}; ///< Null without a listener, so that steps do not pay for it.
    bool undo = false;
};

/* Counts the events of workflows, and reports them to workflow_options::on_event.
 */
class workflow_observer {
public:
    explicit workflow_observer(std::function<void(workflow_event const&)> on_event)
        : on_event_(std::move(on_event))
    {
    }

    workflow_counters const& counters() const noexcept { return counters_; }
    void count_start() noexcept { ++counters_.started; }

    prepared_event prepare(workflow_run const& run, std::uint64_t epoch) const
    {
        if (!on_event_)
            return {};
        return {std::make_shared<workflow_event>(
            workflow_event{.id = run.id(),
                           .function = run.journal().function,
                           .context = run.context(),
                           .epoch = epoch,
                           .since = std::chrono::nanoseconds(run.journal().begun)})};
    }
    prepared_event prepare(workflow_run const& run, std::uint64_t epoch, asked_step const& s,
                           std::uint32_t attempt) const
    {
        auto e = prepare(run, epoch);
        e.undo = run.is_undo(s);
        if (e.event) {
            e.event->undo = e.undo;
            e.event->attempt = attempt;
            e.event->step = *s.name;
            e.event->key = run.key_of(s);
        }
        return e;
    }

    void report(prepared_event const& p, workflow_event_kind kind, std::int64_t now,
                std::string const& error)
    {
        using enum workflow_event_kind;
        counters_.completed += kind == completed;
        counters_.failed += kind == failed;
        (p.undo ? counters_.undos_started : counters_.steps_started) += kind == step_started;
        (p.undo ? counters_.undos_failed : counters_.steps_failed) += kind == step_failed;
        if (!p.event)
            return;
        auto& e = *p.event;
        e.kind = kind;
        e.error = error;
        e.time = std::chrono::nanoseconds(now);
        if (kind == step_started)
            e.since = e.time;
        on_event_(e);
    }

private:
    std::function<void(workflow_event const&)> on_event_;
    workflow_counters counters_;
};

} // namespace perdure::detail

#endif
