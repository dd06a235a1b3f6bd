// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_LISTING_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_LISTING_HPP

#include <perdure/workflow/detail/workflow_core.hpp>
#include <perdure/workflow/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The operator's view of workflows.
namespace perdure::detail {

/// The record of a failed attempt may reach the journal after an operator has ended its step.
inline std::vector<workflow_attempts const*> failing_steps(workflow_journal const& j)
{
    std::vector<workflow_attempts const*> failing;
    for (auto const& tried : j.attempts)
        if (!tried.error.empty())
            failing.push_back(&tried);
    if (failing.empty())
        return failing;
    std::set<std::pair<std::string_view, std::uint32_t>> ended;
    for (auto const& e : j.entries)
        if (e.what == workflow_entry::kind::step)
            ended.emplace(e.name, e.number);
    std::erase_if(failing, [&](auto const* a) { return ended.contains({a->name, a->number}); });
    return failing;
}

inline std::vector<std::string> obstacles_of(workflow_core const& core, loaded_workflow const& w)
{
    std::set<std::string> all;
    for (auto const& p : w.pending) {
        if (p.step->phase != step_phase::held || !p.step->work)
            continue;
        auto const& undone = p.step->work->undoes;
        all.insert(core.attempts().runs(w.run->id(), undone)
                       ? "an attempt of " + undone + " still runs"
                       : "'" + *p.step->name +
                             "' waits for the process that ran the workflows before");
    }
    for (auto const& a : core.attempts().handles(w.run->id()))
        if (a->remote)
            all.insert(a->remote->obstacle());
    if (w.run->has_queued_step())
        all.insert("a step is queued, because running_max others run");
    all.erase("");
    return {all.begin(), all.end()};
}

inline workflow_status status_of(workflow_core const& core, workflow_program const& program,
                                 std::string const& id, workflow_journal const& j, time_point now)
{
    auto const at = core.loaded().find(id);
    bool const is_loaded = at != core.loaded().end() && at->second.run->is_of(&j);
    auto const run = is_loaded ? at->second.run : program.replayed(id, j);
    workflow_status s{
        .id = id,
        .function = j.function,
        .version = j.version,
        .since = std::chrono::nanoseconds(j.entries.empty() ? j.begun : j.entries.back().time),
        .waits_for = run->waits_for(),
        .parked = run->parked(),
        .attempt_age = core.attempts().oldest_age(id, now)};
    if (is_loaded)
        s.obstacles = obstacles_of(core, at->second);
    for (auto const* const tried : failing_steps(j))
        s.failing.push_back({tried->name, tried->begun, tried->error});
    for (auto const& [name, count] : run->misfits())
        s.failing.push_back({name, count, "a signal of another type came"});
    return s;
}

inline std::vector<workflow_status> list_of(workflow_core const& core, workflow_state const& state,
                                            std::string const& first_id, std::size_t count_max,
                                            time_point now)
{
    std::vector<workflow_status> all;
    auto const& living = state.journals.living();
    for (auto at = living.lower_bound(first_id); at != living.end() && all.size() < count_max; ++at)
        if (auto const& [id, journal] = *at; id != ended_ids_journal)
            all.push_back(status_of(core, state.program(), id, journal, now));
    return all;
}

inline bool is_failing(workflow_run const& run)
{
    return !failing_steps(run.journal()).empty() || !run.misfits().empty();
}

/// All stuck workflows are in memory, so it replays none.
inline std::vector<workflow_status> stuck_of(workflow_core const& core, workflow_state const& state,
                                             std::chrono::nanoseconds age_max,
                                             std::size_t count_max, time_point now)
{
    std::map<std::string, workflow_journal const*> stuck;
    for (auto const& [id, w] : core.loaded()) {
        auto const* const j = journal_of(state.journals, id);
        if (w.run->is_of(j) && (!w.run->parked().empty() || is_failing(*w.run) ||
                                core.attempts().oldest_age(id, now) > age_max))
            stuck.emplace(id, j);
        if (stuck.size() > count_max)
            stuck.erase(std::prev(stuck.end()));
    }
    std::vector<workflow_status> all;
    all.reserve(stuck.size());
    for (auto const& [id, j] : stuck)
        all.push_back(status_of(core, state.program(), id, *j, now));
    return all;
}

/// It visits only the workflows in memory, because a million others may wait.
inline workflow_census take_census(workflow_core const& core, workflow_journals const& all,
                                   time_point now)
{
    workflow_census c{.attempt_age = core.attempts().oldest_age(now)};
    for (auto const& [id, w] : core.loaded()) {
        auto const* const j = journal_of(all, id);
        if (!w.run->is_of(j))
            continue;
        if (!w.run->parked().empty())
            ++c.parked;
        else if (is_failing(*w.run))
            ++c.failing;
    }
    auto const& living = all.living();
    c.running = living.size() - living.count(std::string(ended_ids_journal)) - c.failing - c.parked;
    return c;
}

inline void count_workflows(workflow_report& r, workflow_core const& core,
                            workflow_state const& state, time_point now)
{
    auto const& living = state.journals.living();
    std::map<std::string, workflow_journal const*> parked;
    for (auto const& [id, w] : core.loaded())
        if (!w.run->parked().empty())
            parked.emplace(id, &w.run->journal());
    for (auto const& [id, journal] : parked)
        r.parked.push_back(status_of(core, state.program(), id, *journal, now));
    r.going_on = living.size() - r.parked.size() - living.count(std::string(ended_ids_journal));
}

/// Fails a step with its last error, in the name of the present epoch. Nothing if it is not failing.
inline std::optional<workflow_command> give_up_command(workflow_journals const& all,
                                                       std::string const& id,
                                                       std::string const& step, std::int64_t now)
{
    if (auto const* const j = journal_of(all, id))
        for (auto const* const tried : failing_steps(*j))
            if (tried->name == step)
                return workflow_command{.id = id,
                                        .entry = {.name = step,
                                                  .number = tried->number,
                                                  .time = now,
                                                  .failed = true,
                                                  .error = tried->error},
                                        .epoch = all.epoch(),
                                        .round = j->round};
    return std::nullopt;
}

} // namespace perdure::detail

#endif
