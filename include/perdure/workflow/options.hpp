// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_OPTIONS_HPP
#define PERDURE_WORKFLOW_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/workflow/detail/journal.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <ostream>
#include <string>
#include <vector>

namespace perdure {

/// The kind of a workflow_event.
enum class workflow_event_kind {
    step_started,   ///< An attempt of a step or an undo (a compensation) starts.
    step_succeeded, ///< It has returned. Its result may not be on disk yet.
    step_failed,    ///< It threw, or was silent for too long. Another attempt may follow.
    completed,      ///< A workflow has returned, and its result is on disk.
    failed,         ///< An exception left a workflow, its steps are undone, and that is on disk.
};

/// Something that a workflow did in this process, for logs and traces. Replays, sleeps and signals cause none.
struct workflow_event {
    workflow_event_kind kind{};       ///< The kind of event.
    std::string id{};                 ///< The workflow's id.
    std::string function{};           ///< The name under which its function was added.
    std::string context{};            ///< See steps::set_context.
    std::string step{};               ///< The name of the step or undo. Empty if a workflow ended.
    std::string key{};                ///< See step_info::key. Empty if a workflow ended.
    std::uint32_t attempt = 0;        ///< See step_info::attempt. 0 if a workflow ended.
    std::uint64_t epoch = 0;          ///< See step_info::epoch.
    bool undo = false;                ///< The step is an undo (a compensation).
    std::string error{};              ///< Why it failed.
    std::chrono::nanoseconds since{}; ///< When the attempt or the workflow started, since 1970.
    std::chrono::nanoseconds time{};  ///< When this happened, since 1970.

    /// On one line: "order-17: attempt 2 of 'charge' failed: the bank is down".
    friend std::ostream& operator<<(std::ostream& out, workflow_event const& e)
    {
        using enum workflow_event_kind;
        out << e.id << ": ";
        if (e.attempt != 0)
            out << "attempt " << e.attempt << (e.undo ? " of undo '" : " of '") << e.step << "' ";
        if (e.kind == step_failed || e.kind == failed)
            return out << "failed: " << e.error;
        return out << (e.kind == step_started ? "started" : "succeeded");
    }
};

/// Options of workflows: their storage, limits and observers.
struct workflow_options {
    /// Holds two directories, `log` and `snapshots`. One object at a time has it open.
    std::string directory{};
    /// At least this many ended workflows are remembered with their results. It must be at least 1.
    /// Too high: memory and snapshots grow. Too low: a late caller gets no result.
    std::uint64_t results_kept = 10'000;
    /** After each step, replays the workflow from its journal, and parks it if the replay asks for
     *  other steps. Tests use it to find non-determinism: clocks, global variables and random
     *  numbers. Each check costs as much as replaying all steps so far.
     */
    bool check_replay = false;
    /// The wall clock, in nanoseconds since 1970. Empty: the system's clock. In the simulator, you
    /// must supply it.
    std::function<std::int64_t()> wall_clock{};
    durable_options storage{}; ///< How journals are kept; its directory is filled in.
    /// How many more ended workflows are remembered by id alone, in 8 to 24 bytes each, so that
    /// none starts a second time. Older ids are free again.
    /// Too high: memory and snapshots grow. Too low: a late repetition starts the workflow again.
    std::uint64_t ids_kept = 1'000'000;
    /// Called on the workflows' executor for each workflow_event. It must not throw.
    std::function<void(workflow_event const&)> on_event{};
    /// How long perdure waits for an attempt that it has told to stop, and how long async_close
    /// waits for a once() step. Give all members of a group the same value. More than 0.
    /// Too high: a hanging step delays a cancellation or a close.
    /// Too low: perdure continues while a slow step still runs.
    std::chrono::milliseconds stop_timeout{30'000};
    /// Adds a random number of each new workflow to the keys of its steps. Set it if several
    /// directories or groups use the same ids with one service. Without it, only a workflow whose
    /// id may also be that of another one in this directory or group gets the number.
    bool unique_keys = false;
    /// How many attempts of steps and undos may run concurrently in this process; at least 1. The
    /// others wait in the order of their arrival, which counts neither as silence nor as an
    /// attempt. An attempt keeps its place until its function returns. Tasks of workers and
    /// steps::apply do not count.
    /// Too high: a restart or a burst floods the services that steps call. Too low: steps queue.
    std::size_t running_max = (std::numeric_limits<std::size_t>::max)();
    /// Records the sleeps and signals that a workflow waits for, with their deadlines, and parks a
    /// replay that does not get there. With `false`, a new program can change a wait that has
    /// begun: perdure obeys no such record, and only replaces those that the program misses.
    bool record_waits = true;
    /// Parks a workflow whose wait meets a signal with a newer class version. With `false`, the
    /// wait passes over that signal, and a timeout can win after a rollback. Choose that only if
    /// signals of one name have several classes that perdure cannot tell apart.
    bool parks_at_newer_signals = true;
};

/// A step that failed and is being retried.
struct failing_step {
    std::string name{};       ///< The step's name.
    std::uint32_t failed = 0; ///< The number of failed attempts.
    std::string error{};      ///< The error of the last attempt.
};

/// The status of a live workflow.
struct workflow_status {
    std::string id{};                     ///< The workflow's id.
    std::string function{};               ///< The name of its function.
    std::uint32_t version = 0;            ///< That function's version when the workflow began.
    std::chrono::nanoseconds since{};     ///< The time of its last event, since 1970.
    std::vector<std::string> waits_for{}; ///< The steps and signals that it waits for.
    /// Why it is blocked with this program, for example by non-determinism; empty if it is not.
    std::string parked{};
    std::vector<failing_step> failing{}; ///< The steps that it waits for and that keep failing.
    /// For people: the reasons why its steps are delayed although they do not fail, such as "no
    /// worker knows 'count'".
    std::vector<std::string> obstacles{};
    /// The age of its oldest attempt that has not returned; 0 if there is none. For a task, it
    /// includes the wait for a worker. A restart begins a new attempt.
    std::chrono::nanoseconds attempt_age{};

    /// On one line: "order-17 (buy, version 1): waits for 'signal sent', 'sleep'".
    friend std::ostream& operator<<(std::ostream& out, workflow_status const& s)
    {
        out << s.id << " (" << s.function << ", version " << s.version << "): ";
        if (!s.parked.empty())
            return out << "parked: " << s.parked;
        out << "waits for ";
        for (auto const& name : s.waits_for)
            out << (&name == &s.waits_for.front() ? "'" : ", '") << name << '\'';
        for (auto const& f : s.failing)
            out << "; '" << f.name << "' failed " << f.failed << " times: " << f.error;
        for (auto const& obstacle : s.obstacles)
            out << "; " << obstacle;
        if (auto const minutes = s.attempt_age / std::chrono::minutes(1); minutes != 0)
            out << "; an attempt began " << minutes << " min ago";
        return out;
    }
};

/// Counters of the workflows in this process since they were opened. Replays do not count.
struct workflow_counters {
    std::uint64_t started = 0;       ///< Workflows that `async_start` of this process started.
    std::uint64_t completed = 0;     ///< Workflows that returned. `run.again` does not count.
    std::uint64_t failed = 0;        ///< Workflows that ended with an exception.
    std::uint64_t steps_started = 0; ///< Attempts of steps, without sleeps, signals and undos.
    std::uint64_t steps_failed = 0;  ///< Those of them that failed.
    std::uint64_t undos_started = 0; ///< Attempts of undos.
    std::uint64_t undos_failed = 0;  ///< Those of them that failed.
};

/// The result of opening workflows.
struct workflow_report {
    std::size_t going_on = 0;              ///< Live workflows that are not parked.
    std::vector<workflow_status> parked{}; ///< Live workflows that are blocked with this program.
    durable_report storage{};              ///< The recovery of the journals.

    /// On one line, and one for each that is parked.
    friend std::ostream& operator<<(std::ostream& out, workflow_report const& r)
    {
        out << r.going_on << " workflows go on, " << r.parked.size() << " are parked; "
            << r.storage;
        for (auto const& s : r.parked)
            out << '\n' << s;
        return out;
    }
};

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(workflow_options const& o)
{
    detail::option_check const require{"workflow_options::"};
    require(!o.directory.empty(), "directory", "empty", "name a directory for the journals");
    require(o.results_kept != 0, "results_kept", 0, "at least 1, or nobody could ask for a result");
    require(o.stop_timeout.count() > 0, "stop_timeout", o.stop_timeout.count(), "more than 0 ms");
    require(o.running_max != 0, "running_max", 0, "at least 1, or no step could run");
}

} // namespace perdure

#endif
