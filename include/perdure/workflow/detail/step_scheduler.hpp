// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_STEP_SCHEDULER_HPP
#define PERDURE_WORKFLOW_DETAIL_STEP_SCHEDULER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/retry/backoff.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/attempt_table.hpp>
#include <perdure/workflow/detail/workflow_effects.hpp>
#include <perdure/workflow/detail/workflow_run.hpp>
#include <perdure/workflow/detail/workflow_timers.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A workflow whose coroutine is in memory.
struct loaded_workflow {
    /// A step that the next visit examines again.
    struct pending_step {
        asked_step* step = nullptr;
        std::uint32_t renewals = 1; ///< Of its once() marker, when it was last examined.
        time_point until{};         ///< The last renewal holds until then.
    };

    std::shared_ptr<workflow_run> run{};
    std::vector<pending_step> pending{};
    bool is_inherited = false; ///< This epoch has not yet begun the steps that it found.
};

/// How an attempt has ended. Only the first three say something about its step.
enum class attempt_end : std::uint8_t {
    succeeded,
    failed,
    failed_for_good, ///< Another attempt would fail in the same way.
    interrupted,     ///< perdure has stopped it, which may have caused its value or its error.
    wrong_program,   ///< This program cannot run the step.
};

/* The part of workflow_core that takes one step through its phases: it starts attempts, retries
 * them, stops them and records their results. Steps and tasks take the same way.
 *
 * Invariants:
 *   1. a step has one current attempt at most, and then its phase is `running`;
 *   2. an unwanted step gets no retry;
 *   3. an attempt is not signalled if only its result can undo its effect;
 *   4. no coroutine sees the value of an attempt that was interrupted or had the wrong program, and
 *      such an attempt ends its step only if the step is unwanted, or is once() and has begun;
 *   5. at most `running_max` attempts run in this process.
 */
class step_scheduler {
protected:
    using kind = workflow_command::kind;
    using purpose = write_ticket::purpose;
    using event = workflow_event_kind;

    static constexpr char const* too_large = "its result is too large for the journal";
    static constexpr char const* error_too_large = "its error is too large for the journal";
    static constexpr char const* stopped = "it was stopped";

    step_scheduler(workflow_journals const& journals, std::shared_ptr<step_home const> home,
                   workflow_observer const& observer, workflow_options const& options,
                   std::uint64_t seed)
        : journals_(journals),
          home_(std::move(home)),
          observer_(observer),
          stop_timeout_(options.stop_timeout),
          running_max_(options.running_max),
          random_(seed)
    {
    }

    std::uint64_t random() noexcept
    {
        auto x = random_ += 0x9e3779b97f4a7c15; // splitmix64
        x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
        x = (x ^ x >> 27) * 0x94d049bb133111eb;
        return x ^ x >> 31;
    }

    step_ref ref(workflow_run const& run) const
    {
        return {run.id(), run.journal().seed, run.round(), epoch_};
    }
    step_ref ref(workflow_run const& run, asked_step const& s) const
    {
        return {run.id(), run.journal().seed, run.round(), epoch_, *s.name, s.number};
    }

    /// Whether attempts of an epoch before this one may still run in another process.
    bool former_epoch_may_run(std::uint64_t before) const
    {
        if (now_.steady >= former_epochs_end_)
            return false;
        auto const& active = journals_.active_epochs();
        return !active.empty() && *active.begin() < before;
    }

    /// Decides what an idle or held step does next. Returns when to examine it again, if it is held.
    time_point examine(loaded_workflow& w, loaded_workflow::pending_step p)
    {
        auto& run = *w.run;
        auto& s = *p.step;
        if (s.place != 0 || (s.phase != step_phase::idle && s.phase != step_phase::held))
            return never;
        if (auto const sleep = run.sleep_of(s)) {
            timers_.add({sleep->until, run.id(), run.journal().seed, *s.name, s.number},
                        sleep->length);
            return never;
        }
        if (!s.work)
            return never;
        auto const* const tried = attempts_of(run, s);
        if (is_held(run, p, tried)) {
            s.phase = step_phase::held;
            w.pending.push_back(p);
            return p.until > now_.steady ? p.until : never;
        }
        if (s.work->once && tried)
            record_failure(run, s, "the process died while it ran, and it is to be done once");
        else if (s.is_unwanted && !needs_first_attempt(run, s, tried))
            record_failure(run, s, tried ? tried->error : stopped);
        else if (tried && tried->next > now_.wall)
            pause(run, s, tried->next, s.work->retry.backoff.longest);
        else
            start(run, s);
        return never;
    }

    /// A timer of this step has ended.
    void wake(loaded_workflow& w, asked_step& s)
    {
        if (!s.work && s.phase == step_phase::idle) {
            s.phase = step_phase::recording;
            out_.write(kind::add,
                       {.why = purpose::result, .of = ref(*w.run, s), .is_shortest = true},
                       {.time = now_.wall});
        } else if (s.phase == step_phase::pausing && (!s.is_unwanted || s.is_change)) {
            start(*w.run, s);
        }
    }

    void pause(workflow_run const& run, asked_step& s, std::int64_t until,
               std::chrono::nanoseconds longest)
    {
        s.phase = step_phase::pausing;
        timers_.add({until, run.id(), run.journal().seed, *s.name, s.number}, longest.count());
    }

    /// The workflow no longer wants this step.
    void stop(workflow_run& run, asked_step& s)
    {
        BOOST_ASSERT(s.is_unwanted);
        auto const* const tried = attempts_of(run, s);
        if (s.place != 0 || (s.is_change && !tried))
            return;
        if (s.phase == step_phase::pausing ||
            (s.phase == step_phase::queued && !(s.is_inherited && run.needs_result(s)))) {
            record_failure(run, s, tried ? tried->error : stopped);
        } else if (s.phase == step_phase::running && !run.needs_result(s)) {
            attempts_.stop({run.id(), s.attempt}, now_.steady);
        } else if (s.phase == step_phase::running && !s.is_inherited) {
            attempts_.withdraw({run.id(), s.attempt}, now_.steady);
        }
    }

    bool has_room() const noexcept { return attempts_.running_here() < running_max_; }
    /// Whether this is the suspect whose turn it is.
    bool has_turn(std::string const& id) const { return !id.empty() && id == journals_.alone(); }

    /// The turn of a step in the run queue has come.
    void admit(workflow_run& run, asked_step& s)
    {
        if (s.phase == step_phase::queued && run.parked().empty())
            start_attempt(run, s);
    }

    /// The current attempt of a step has its outcome.
    void conclude(workflow_run& run, asked_step& s, attempt_key const& key,
                  attempt_table::attempt& a, attempt_end how, workflow_entry&& e)
    {
        BOOST_ASSERT(s.work && s.phase == step_phase::running);
        s.attempt = 0;
        s.phase = step_phase::recording;
        if (how == attempt_end::wrong_program) {
            run.park("step '" + *s.name + "' cannot be done: " + e.error);
            if (a.once != attempt_table::marker::written)
                return;
        } else if (how == attempt_end::failed) {
            if (schedule_retry(run, s, e.error))
                return;
            if (s.work->is_task && !s.work->has_retry && !s.work->once && !s.is_unwanted)
                e.error = last_failure(attempt_number(run, s), e.error);
        }
        attempts_.record(key, a, std::move(e));
    }

    /// An attempt has failed. Returns false if it was the last one.
    bool schedule_retry(workflow_run const& run, asked_step& s, std::string const& error)
    {
        auto const failed = attempt_number(run, s);
        if (s.work->once || s.is_unwanted || failed >= s.work->retry.attempts)
            return false;
        s.is_inherited = false;
        auto const wait = backoff(s.work->retry.backoff, verdict::harmless, failed + 1, random());
        write_failed_attempt(ref(run, s), error, now_.wall + wait.count());
        return true;
    }

    /// Lists the tasks that start() has queued since the last call.
    void write_task_notes(workflow_run const& run)
    {
        for (auto const& note : std::exchange(queued_, {}))
            out_.write_note({.of = ref(run)}, note, now_.wall);
    }

    void write_failed_attempt(step_ref const& of, std::string error, std::int64_t next)
    {
        bool const is_shortest = error == error_too_large;
        if (error.empty()) // Only the text tells a failed attempt from the marker of once().
            error = "an exception";
        out_.write(
            kind::attempt,
            {.why = purpose::failed_attempt, .of = of, .time = next, .is_shortest = is_shortest},
            {.time = next, .error = std::move(error)});
    }

    void write_failure(step_ref const& of, std::string error)
    {
        bool const is_shortest = error == too_large;
        out_.write(kind::add, {.why = purpose::result, .of = of, .is_shortest = is_shortest},
                   {.time = now_.wall, .failed = true, .error = std::move(error)});
    }

    static constexpr time_point never = (time_point::max)();

    workflow_journals const& journals_;
    std::shared_ptr<step_home const> home_;
    workflow_observer const& observer_;
    std::chrono::nanoseconds stop_timeout_;
    std::size_t running_max_;
    /// The steps that wait for room. It keeps those that have ended meanwhile.
    std::deque<step_ref> run_queue_;
    workflow_time now_;
    std::uint64_t epoch_ = 0;        ///< 0 while this process does not run the workflows.
    time_point former_epochs_end_{}; ///< From then on, their attempts count as ended.
    std::int64_t epoch_began_ = 0;   ///< No result of this epoch has an earlier time.
    workflow_effects out_;
    workflow_timers timers_;
    attempt_table attempts_{journals_, out_, stop_timeout_};
    /// The id, name and number of each retried step whose success is on its way to the journal. An
    /// operator may give the step up meanwhile, but its workflow must stay to undo it.
    std::set<std::tuple<std::string, std::string, std::uint32_t>> late_successes_;

private:
    /// Null if the journal knows of no attempt that has begun.
    static workflow_attempts const* attempts_of(workflow_run const& run, asked_step const& s)
    {
        auto const* const tried = run.journal().attempts_of(*s.name, s.number);
        return tried && tried->next != attempt_table::not_begun ? tried : nullptr;
    }
    static std::uint32_t attempt_number(workflow_run const& run, asked_step const& s)
    {
        auto const* const tried = attempts_of(run, s);
        return tried ? tried->begun + 1 : 1;
    }

    bool is_held(workflow_run const& run, loaded_workflow::pending_step& p,
                 workflow_attempts const* tried) const
    {
        auto const& work = *p.step->work;
        if (work.once && tried) {
            if (std::exchange(p.renewals, tried->begun) != tried->begun)
                p.until = after(now_.steady, stop_timeout_);
            return former_epoch_may_run(epoch_) || now_.steady < p.until;
        }
        // If the step was settled before this epoch, the last one has ended it or has not run it.
        auto const before =
            work.settled_at && *work.settled_at < epoch_began_ ? epoch_ - 1 : epoch_;
        return work.comes_last && (attempts_.runs(run.id(), work.undoes) ||
                                   (run.journal().epoch < before && former_epoch_may_run(before)));
    }

    /// Whether an unwanted step runs all the same.
    bool needs_first_attempt(workflow_run const& run, asked_step const& s,
                             workflow_attempts const* tried) const
    {
        if (tried && (!s.is_inherited || tried->next > now_.wall))
            return false;
        // A dead process may have had the effect, and only another attempt gives its result.
        if (s.is_inherited && run.needs_result(s))
            return true;
        return !s.work->is_task; // Asking for a local step has begun it, if there is room.
    }

    void record_failure(workflow_run const& run, asked_step& s, std::string error)
    {
        s.phase = step_phase::recording;
        write_failure(ref(run, s), std::move(error));
    }

    void start(workflow_run& run, asked_step& s)
    {
        BOOST_ASSERT(s.work && s.attempt == 0);
        if (s.is_change && run.id().empty()) // The format takes that for a change without a step.
            return run.park("its id is empty, so it cannot change a state; terminate it, and start "
                            "it with another id");
        if (s.is_change)
            return write_change(run, s);
        if (s.work->is_task || (has_room() && run_queue_.empty()))
            return start_attempt(run, s);
        s.phase = step_phase::queued;
        auto place = run_queue_.end();
        if (has_turn(run.id())) // A crash counts against it meanwhile, so it must not wait long.
            place =
                std::ranges::find_if(run_queue_, [&](auto const& q) { return q.id != run.id(); });
        run_queue_.insert(place, ref(run, s));
        if (s.is_unwanted)
            stop(run, s);
    }

    void start_attempt(workflow_run& run, asked_step& s)
    {
        BOOST_ASSERT(s.work->is_task || has_room());
        auto const a = std::make_shared<step_attempt>();
        a->work = s.work;
        a->info.key = run.key_of(s);
        a->info.epoch = epoch_;
        a->info.home = home_;
        a->info.running = a;
        a->info.undoes = s.work->undoes;
        a->info.context = run.context();
        a->number = attempt_number(run, s);
        if (!s.work->is_task && (a->number > 1 || s.is_inherited))
            a->later.emplace(a->info.key);
        // A note is a signal, so it would end the count of a suspect's deaths.
        a->is_noted = s.work->is_task && !s.work->once && !s.is_inherited && a->number == 1 &&
                      run.needs_result(s) && run.journal().deaths == 0;
        if (a->is_noted)
            note_as_queued(run, s);
        s.phase = step_phase::running;
        s.attempt = attempts_.start(ref(run, s), a, observer_.prepare(run, epoch_, s, a->number),
                                    now_.steady);
        if (s.is_unwanted)
            stop(run, s);
    }

    void note_as_queued(workflow_run const& run, asked_step const& s)
    {
        if (queued_.empty() || queued_.back().name != *s.name || queued_.back().end != s.number)
            queued_.push_back({run.journal().seed, epoch_, *s.name, s.number});
        queued_.back().end = s.number + 1;
    }

    void write_change(workflow_run const& run, asked_step& s)
    {
        s.phase = step_phase::recording;
        if (attempts_of(run, s))
            late_successes_.emplace(run.id(), *s.name, s.number);
        auto started = observer_.prepare(run, epoch_, s, attempt_number(run, s));
        out_.report(started, event::step_started);
        auto& c = out_.write(
            kind::change, {.why = purpose::change, .of = ref(run, s), .event = std::move(started)},
            {.time = now_.wall, .type = s.work->type});
        c.change = *s.work->change;
    }

    std::uint64_t random_;
    std::vector<task_note> queued_;
};

} // namespace perdure::detail

#endif
