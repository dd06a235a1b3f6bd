// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_OUTSIDE_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_OUTSIDE_HPP

#include "search/run.hpp"
#include "search/workflow_job.hpp"
#include <perdure/workflow/result.hpp>
#include <perdure/workflow/steps.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <stdexcept>
#include <string>
#include <utility>

namespace search::workflow {

inline constexpr char const* not_parked =
    "a workflow is not parked, although its program does not fit its journal; ";

inline constexpr char const* depends_on_process =
    "a workflow goes another way than if its process is left alone; ";

inline constexpr char const* termination_reason = "by the operator";
inline constexpr char const* drawn_failure = "the workflow fails as drawn";

/// The oracle: the world that steps change. It also hears all that coroutines see, and all that callers are told.
class outside {
public:
    /// Workflows and steps are plain functions, so they find it here. Each seed has its own process.
    static inline outside* current = nullptr;

    std::deque<job> jobs;
    std::deque<request> requests;
    std::function<duration()> now, unix_time;

    // -- the circumstances, which decide the promises that hold
    std::uint64_t results_kept = 0, ids_kept = 0;
    bool refuses_concurrent_keys = false;
    bool is_group = false;
    bool has_fast_disk = false;
    std::size_t running_max = 0;
    bool gives_tasks_up = true; ///< The pool does, after it has lost a few of their workers.
    std::uint64_t life = 1;     ///< Grows whenever a server destroys its workflows.
    bool may_cut_off = false;   ///< Machines may freeze, or lose their network or disk space.
    bool has_died = false;      ///< A process has ended without closing.
    bool has_moved = false;     ///< The workflows have had a second epoch.

    moment next_moment() { return ++clock_; }
    /// Grows whenever a workflow advances.
    std::uint64_t progress() const { return progress_; }
    request& at(long number) { return requests.at(static_cast<std::size_t>(number)); }

    // -- coroutines

    /// Returns false for a second workflow with the same id.
    bool enters(job& j, long round, std::uint64_t seed)
    {
        j.round = std::max(j.round, round);
        // A workflow that is terminated at once never enters, and takes its signals with it.
        j.is_reborn |=
            j.seeds.empty() && j.may_be_terminated && j.start_calls > 1 && may_start_again();
        if (j.is_reborn && j.seeds.empty())
            return false;
        if (j.seeds.try_emplace(round, seed).first->second == seed)
            return true;
        require(round == 0, "a replay has other random numbers; ", j.id);
        require(may_start_again(), "an id starts a second workflow; ", j.id);
        j.is_reborn = true;
        return false;
    }

    /// The number of a request, which is the same in each replay.
    long asks(job& j, long round, std::size_t place, int turn, instruction const& how)
    {
        auto const [known, is_new] =
            j.requests.try_emplace({round, place, turn}, static_cast<long>(requests.size()));
        if (is_new) {
            require(!j.has_ended(), "a replay asks for more than the workflow did; ", j.id);
            requests.push_back(
                {.of = &j, .how = &how, .round = round, .place = place, .asked = next_moment()});
        }
        if (auto& r = at(known->second); std::exchange(r.life, life) != life) {
            r.reached = next_moment();
            r.due.reset();
            // Less than the 0.1 s for which a suspected workflow runs alone.
            if (is_new && j.woken == now() && has_fast_disk && !is_group && !may_cut_off &&
                requests.size() <= running_max)
                r.due = now() + 90ms;
        }
        return known->second;
    }

    /// Returns whether the outcome is news, and not a replay.
    bool sees(request& r, long outcome)
    {
        if (r.outcome) {
            require(r.outcome == outcome, "a replay sees another outcome; ", name_of(r));
            return false;
        }
        r.outcome = outcome;
        ++progress_;
        note("  ", now(), ' ', name_of(r), " gives ", outcome);
        // A signal may be older than the cancellation, even if its wait is not.
        require(r.of->saw_cancellation || r.how->what == verb::signal ||
                    !precedes(r.of->cancelled, r.asked),
                "a workflow misses its cancellation; ", name_of(r));
        return true;
    }

    void sees_result(request& r, long result)
    {
        sees(r, result);
        require(result != unconfirmed, depends_on_process, name_of(r), " was interrupted");
        require(r.how->what == verb::change ? result == 1 : r.results.contains(result),
                "a step has a result that no attempt returned; ", name_of(r));
    }

    void sees_failure(request& r, std::string const& error)
    {
        if (!sees(r, request::failed) || may_fail(r))
            return;
        require(!r.how->once, "a once-step fails, although no process died; ", name_of(r), ": ",
                error);
        require(r.refusals == 0, "a task fails because of its copies; ", name_of(r), ": ", error);
        fail("a step fails without a reason; ", name_of(r), ": ", error);
    }

    void sees_signal(request& r, long value)
    {
        auto& j = *r.of;
        if (!sees(r, value) || j.is_reborn)
            return;
        auto const found = j.signals.find(value);
        require(found != j.signals.end() && found->second.fits && found->second.name == r.how->name,
                "a workflow hears a value that nobody sent; ", name_of(r));
        auto& s = found->second;
        require(!s.is_refused, "a workflow hears a signal that was refused; ", name_of(r));
        require(!s.heard_in_round, s.has_key ? "a signal with a key" : "a signal", " counts twice",
                s.heard_in_round == r.round ? "; " : ", in two rounds; ", name_of(r));
        s.heard_in_round = r.round;
        if (precedes(r.reached, s.sent) && std::ranges::all_of(j.requests, [this](auto const& one) {
                return at(one.second).outcome.has_value();
            }))
            j.woken = now();
        auto const older = j.unheard(s.name, s.sent);
        require(older == 0, "a signal overtakes an older one; ", name_of(r), " skips ", older);
    }

    void sees_timeout(request& r)
    {
        if (!sees(r, request::failed) || r.of->is_reborn)
            return;
        auto const waiting = r.of->unheard(r.how->name, r.asked);
        require(waiting == 0, "a wait times out, although its signal came before it; ", name_of(r),
                " skips ", waiting);
    }

    void sees_return(job& j, long result, std::string const& idle_signal)
    {
        require(!j.error && j.result.value_or(result) == result, "a replay ends in another way; ",
                j.id);
        j.ended = j.ended == 0 ? next_moment() : j.ended;
        j.result = result;
        j.idle_signal = idle_signal;
    }

    void sees_exception(job& j, std::string const& error)
    {
        require(!j.result && j.error.value_or(error) == error, "a replay ends in another way; ",
                j.id);
        j.ended = j.ended == 0 ? next_moment() : j.ended;
        j.error = error;
    }

    // -- steps

    /// An attempt begins. Returns its number, from 1.
    int begins(request& r, perdure::step_info const& info)
    {
        auto const& how = *r.how;
        ++progress_;
        note("  ", now(), ' ', name_of(r), " begins in epoch ", info.epoch);
        check_key(r.key, info.key);
        ++r.begun;
        require(!r.of->terminated || !is_calm() || now() < *r.of->terminated + 500ms,
                "a terminated workflow begins more steps; ", name_of(r));
        require(!how.once || r.begun == 1, how.what == verb::task ? "a once-task" : "a once-step",
                " begins twice; ", name_of(r));
        if (how.what == verb::step) {
            require(!is_calm() || steps_running(r.of->set) < running_max,
                    "more than running_max steps run; ", name_of(r));
            require(r.begun != 1 || now() <= r.due.value_or(now()),
                    "a step begins late, although its workflow has only waited; ", name_of(r));
            require(has_moved || r.begun <= static_cast<int>(how.attempts),
                    "a step has too many attempts; ", name_of(r));
            require(r.outcome.value_or(request::failed) == request::failed ||
                        info.epoch < r.results.at(*r.outcome),
                    "a step runs again after its result was recorded; ", name_of(r));
        } else if (r.begun == 1 && r.of->left_by_cancellation && is_calm()) {
            require(now() < *r.of->left_by_cancellation + 500ms,
                    "a cancelled workflow begins more tasks; ", name_of(r));
        }
        if (how.what == verb::task && refuses_concurrent_keys && r.running != 0) {
            ++r.refusals;
            throw std::runtime_error("a request with this key is in progress");
        }
        return r.begun;
    }

    /// The only step of a second workflow with a forgotten id. `seed` tells such workflows apart.
    void begins_again(std::uint64_t seed, perdure::step_info const& info)
    {
        check_key(reborn_keys_[seed], info.key);
    }

    /// As the manual advises, the service refuses an effect that comes after its undo.
    void acts(request const& r, perdure::step_info const& info) const
    {
        if (!r.is_undone)
            return;
        auto const is_former = info.epoch < r.undo_epoch;
        // A process that is cut off or destroyed cannot wait for its attempts.
        require((is_former || r.how->what == verb::task) &&
                    (may_cut_off || (has_died && (r.how->stubborn || r.how->what == verb::task))),
                is_former ? "a step of a former epoch" : "a step",
                " has an effect after its undo; ", name_of(r));
    }

    void undoes(request& r, perdure::step_info const& info)
    {
        auto& j = *r.of;
        ++progress_;
        note("  ", now(), ' ', name_of(r), " is undone in epoch ", info.epoch);
        check_key(r.undo_key, info.key);
        require(r.key.empty() || info.undoes == r.key,
                "an undo gets another key than its step had; ", name_of(r));
        require((j.error || may_fail_late(j)) && r.round == j.round,
                "a step is undone, although its workflow has not failed; ", name_of(r));
        for (auto const& [where, number] : j.requests)
            if (auto const& later = at(number); r.outcome && r.how->when == awaited::at_once &&
                                                later.place > r.place &&
                                                later.how->what != verb::change)
                require(later.is_undone || !needs_undo(later),
                        "steps are undone in the wrong order; ", name_of(r));
        if (++r.undos_begun <= r.how->undo_throws) {
            j.failing_step = "undo " + r.how->name;
            throw std::runtime_error("the undo fails as drawn");
        }
        j.has_failed_late |= !j.error;
        r.is_undone = true;
        r.undo_epoch = std::max(r.undo_epoch, info.epoch);
    }

    // -- callers

    void hears_start(job& j, bool began)
    {
        if (j.started == 0) {
            j.started = next_moment();
            j.next_call = 0;
            ++progress_;
        }
        require(!began || ++j.starts == 1 || may_start_again(), "an id starts a second workflow; ",
                j.id);
    }

    void hears_termination(job& j)
    {
        if (may_start_again())
            return; // It may have hit a later workflow with this id.
        require(!j.terminated, "a workflow is terminated twice; ", j.id);
        require(j.may_be_terminated, "a workflow is terminated after its end; ", j.id);
        j.terminated = now();
    }

    /// A call that was made at that moment has found no workflow.
    static void hears_of_none(job const& j, moment sent)
    {
        require(!precedes(j.started, sent) || j.has_ended() || may_fail_late(j) ||
                    j.may_be_terminated,
                j.change ? not_parked : "", "a live workflow is unknown; ", j.id);
    }

    /// `result` is null if it is forgotten.
    void hears_end(job& j, moment asked, perdure::workflow_result const* result)
    {
        if (!result && !precedes(j.started, asked))
            return;
        progress_ += j.is_over ? 0U : 1U;
        j.is_over = true;
        if (j.is_reborn)
            return;
        if (result && result->error() == text("terminated: ", termination_reason))
            return require(j.may_be_terminated, "a workflow is terminated, although nobody asked; ",
                           j.id);
        if (j.may_be_terminated && (!result || may_start_again()))
            return;
        require(!j.terminated, "a terminated workflow has another result; ", j.id);
        j.may_be_terminated = false; // So all its books must be right.
        auto const* const cause = j.change ? not_parked : "";
        require(j.has_ended() || may_fail_late(j), cause, "a workflow ends before its coroutine; ",
                j.id);
        j.has_failed_late |= result && result->failed() && !j.error;
        j.is_outcome_known |= result != nullptr;
        if (result && is_repeatable(j))
            require(result->error() == error_if_left_alone(j), depends_on_process, j.id, ": ",
                    result->error());
        // A cancellation that passes to the next round may find that one ended.
        if (result && j.cancelled != 0 && j.program.rounds == 1 && !j.change && !may_start_again())
            require(j.saw_cancellation || j.has_failed_late,
                    "an acknowledged cancellation has no effect; ", j.id);
        if (!result)
            require(jobs.size() > results_kept, "a result is forgotten too early; ", j.id);
        else if (result->failed())
            require(j.error ? result->error().starts_with(*j.error) : may_fail_late(j), cause,
                    "a workflow has another error; ", j.id, ": ", result->error());
        else
            require(j.result == result->get<long>(), cause, "a workflow has another result; ",
                    j.id);
        for (auto const& [where, number] : j.requests)
            if (auto const& r = at(number); r.how->what != verb::change)
                require(r.is_undone || !needs_undo(r), cause,
                        "a failed workflow leaves a step that is not undone; ", name_of(r));
    }

    /// Checks all effects, after the last attempt has returned. `changes` is the own state of that set.
    void check_effects(std::size_t set, std::map<long, long> const& changes)
    {
        for (auto const& j : jobs) {
            if (j.set != set || j.is_reborn || (may_fail_late(j) && !j.is_outcome_known))
                continue;
            if (j.may_be_terminated) { // That undoes nothing, and repeats nothing.
                for (auto const& [where, number] : j.requests)
                    if (auto const made = changes.find(number); made != changes.end())
                        require(made->second == 1 || (made->second == 0 && needs_undo(at(number))),
                                "a change of a terminated workflow counts ", made->second,
                                " times; ", j.id);
                continue;
            }
            for (auto const& [value, s] : j.signals)
                require(s.has_key || !precedes(j.ended, s.sent) || s.acknowledged == 0 || j.change,
                        "a signal is acknowledged after the end of its coroutine; ", j.id, " gets ",
                        value);
            auto const lost = j.result ? j.unheard(j.idle_signal) : 0;
            require(lost == 0, "an acknowledged signal is lost at the end of a workflow; ", j.id,
                    " skips ", lost);
            for (auto const& [where, number] : j.requests) {
                auto const& r = at(number);
                if (r.how->what == verb::change) {
                    auto const made = changes.contains(number) ? changes.at(number) : 0;
                    require(made == (needs_undo(r) ? 0 : 1), j.change ? not_parked : "",
                            "a change of the own state counts ", made, " times; ", name_of(r));
                } else if (r.how->what <= verb::task && !is_rolled_back(r)) {
                    require(!r.results.empty() || may_fail(r),
                            "a workflow succeeds without a step that it began; ", name_of(r));
                    require(!r.is_undone, "a workflow succeeds with a step undone; ", name_of(r));
                } else if (r.how->what <= verb::task) {
                    require(r.is_undone || !needs_undo(r), j.change ? not_parked : "",
                            "an effect is neither kept nor undone; ", name_of(r));
                }
            }
        }
    }

private:
    static std::string name_of(request const& r)
    {
        return text(r.of->id, " round ", r.round, " place ", r.place);
    }

    /// Whether its script alone decides its end: its steps may be repeated, and nobody intervenes.
    bool is_repeatable(job const& j) const
    {
        return !j.may_be_cancelled && j.given_up.empty() &&
               std::ranges::none_of(j.program.instructions, [this](instruction const& i) {
                   return i.once || i.silence_max != 0s ||
                          i.throws >= static_cast<int>(i.attempts) ||
                          (i.what == verb::task && (gives_tasks_up || refuses_concurrent_keys));
               });
    }
    /// Empty if it succeeds.
    static std::string error_if_left_alone(job const& j)
    {
        auto const& all = j.program.instructions;
        return !all.empty() && all.back().what == verb::failure ? drawn_failure : "";
    }

    /// The attempts of one set that run in servers.
    std::size_t steps_running(std::size_t set) const
    {
        std::size_t count = 0;
        for (auto const& r : requests)
            if (r.how->what == verb::step && r.of->set == set)
                count += static_cast<std::size_t>(r.running);
        return count;
    }

    bool is_calm() const { return !may_cut_off && !has_died && !has_moved; }

    bool may_start_again() const { return jobs.size() > ids_kept; }

    /// A cancellation fails a workflow that has returned or begun again while its steps still run.
    static bool may_fail_late(job const& j)
    {
        return !j.error && j.may_be_cancelled &&
               std::ranges::any_of(j.program.instructions,
                                   [](instruction const& i) { return i.when == awaited::never; });
    }
    static bool is_rolled_back(request const& r)
    {
        return (r.of->error || r.of->has_failed_late) && r.round == r.of->round;
    }

    /// Whether the manual gives this step a reason to fail.
    bool may_fail(request const& r) const
    {
        auto const& how = *r.how;
        auto const is_disturbed = may_cut_off || has_died;
        if (r.of->given_up.contains(how.name) || r.of->saw_cancellation ||
            (how.once && (is_disturbed || r.failures != 0)))
            return true;
        // A refusal counts only if it has met an attempt that was stopped or lost before.
        auto const has_rivals = has_moved || is_disturbed || how.silence_max != 0s;
        return r.failures + (has_rivals ? r.refusals : 0) >= static_cast<int>(how.attempts) ||
               (how.what == verb::task ? is_disturbed && (gives_tasks_up || how.silence_max != 0s)
                                       : may_cut_off && how.silence_max != 0s);
    }

    /// The books: an effect of a failed workflow is undone, unless its result was lost, or an
    /// operator gave the undo up.
    bool needs_undo(request const& r) const
    {
        auto const& how = *r.how;
        if (!is_rolled_back(r) || how.undo == undo_kind::none)
            return false;
        if (how.what != verb::change && r.of->given_up.contains("undo " + how.name))
            return false;
        if (how.what == verb::change || how.undo == undo_kind::even_if_failed ||
            r.outcome.value_or(request::failed) != request::failed)
            return true;
        auto const may_lose_result =
            how.throws != 0 || how.silence_max != 0s || r.refusals != 0 ||
            r.of->given_up.contains(how.name) ||
            ((how.once || how.what == verb::task) && (may_cut_off || has_died));
        return !r.results.empty() && !may_lose_result;
    }

    void check_key(std::string& own, std::string const& given)
    {
        require(own.empty() || own == given, "the attempts of a step have two keys; ", own, " and ",
                given);
        own = given;
        require(key_owners_.try_emplace(given, &own).first->second == &own,
                "two steps have one key; ", given);
    }

    moment clock_ = 0;
    std::uint64_t progress_ = 0;
    std::map<std::string, std::string const*> key_owners_;
    std::map<std::uint64_t, std::string> reborn_keys_;
};

} // namespace search::workflow

#endif
