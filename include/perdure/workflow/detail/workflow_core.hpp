// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_CORE_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/workflow/detail/delivery_checks.hpp>
#include <perdure/workflow/detail/step_scheduler.hpp>
#include <perdure/workflow/detail/suspects.hpp>
#include <perdure/workflow/detail/wait_recorder.hpp>
#include <perdure/workflow/detail/workflow_state.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace perdure::detail {

inline bool is_too_large(error_code const& ec) noexcept
{
    return ec == errc::too_large || ec == errc::record_too_large;
}

/* Decides what the workflows of a process do. It reads their journals and resumes their coroutines,
 * which are deterministic. Writes and calls of steps are its effects.
 *
 * A coroutine receives an event only after the journal has it. A new epoch visits the journals in
 * slices, and earlier those that change. After another process, it begins with those that changed
 * last, because their callers probably wait. A workflow that only waits has no coroutine meanwhile.
 *
 * Invariants:
 *   1. epochs grow, and workflows are loaded only while this process has the newest one;
 *   2. a loaded workflow belongs to the present journal of its id;
 *   3. only a workflow whose coroutine and steps have ended gets an end in its journal.
 */
class workflow_core : private step_scheduler {
public:
    /// Its order must not decide the order of effects.
    using loaded_map = std::unordered_map<std::string, loaded_workflow>;

    workflow_core(workflow_state const& state, workflow_observer const& observer,
                  workflow_options const& options, std::uint64_t seed)
        : step_scheduler(state.journals, state.program().home, observer, options, seed),
          state_(state),
          checks_replay_(options.check_replay),
          replacements_(state.replacements()),
          seen_(journals_.revision())
    {
    }

    // -- inputs

    /// Call it before each other input, and before step().
    void set_time(workflow_time const& now)
    {
        now_ = now;
        epoch_began_ = (std::min)(epoch_began_, now.wall);
        timers_.observe(now);
    }

    /// This process has got the epoch. `is_alone`: no other process can have run the workflows.
    void lead(std::uint64_t epoch, bool is_alone)
    {
        resign();
        read_changes();
        BOOST_ASSERT(epoch > last_epoch_ && epoch <= journals_.epoch());
        epoch_ = last_epoch_ = epoch;
        epoch_began_ = now_.wall;
        former_epochs_end_ = is_alone ? now_.steady : after(now_.steady, stop_timeout_);
        awaits_former_epochs_ = true;
        unvisited_ = "";
        recent_ = is_alone ? 0 : journals_.revision();
        deliveries_.forget_replays();
    }

    /// Stops running the workflows. is_drained() says when their attempts are over.
    void resign()
    {
        if (epoch_ != 0)
            attempts_.retire(epoch_, now_.steady);
        unload();
    }

    void close()
    {
        auto const epoch = epoch_;
        read_changes();
        if (epoch_ == journals_.epoch())
            waits_.close(epoch_);
        resign();
        attempts_.close(now_.steady);
        // Other members need not wait for this one's attempts before they take over.
        if (epoch != 0 && attempts_.has_attempts())
            out_.write(kind::probe, {.of = {.epoch = epoch}});
    }

    /// The journals take no more commands. Returns the attempts to stop, and adds the epochs that
    /// have not rested. The core takes no input after this.
    std::vector<std::weak_ptr<step_attempt>> halt(std::vector<std::uint64_t>& epochs)
    {
        if (epoch_ != 0)
            epochs.push_back(epoch_);
        is_halted_ = true;
        return attempts_.halt(epochs);
    }

    /// Asks whether a signal or a cancellation has come in time.
    void check_signal(std::string const& id, accepted_signal signal)
    {
        deliveries_.add(id, std::move(signal));
        changed_.push_back(id);
    }

    /// Allows another slice of the backlog. Give the loop a turn before each one.
    void allow_slice() noexcept
    {
        budget_ = slice;
        starts_left_ = starts_per_slice;
    }

    /// A worker is free for a task that the journal must hear of first.
    void on_ready(attempt_key const& key)
    {
        auto* const a = attempts_.find(key);
        if (!a || !a->is_noted)
            return attempts_.mark(key);
        if (!a->is_stopped && !std::exchange(a->is_ready, true))
            out_.write_note({.why = purpose::task_begins, .of = a->of, .attempt = key.serial},
                            {a->of.seed, 0, a->of.name, a->of.number, a->of.number + 1}, now_.wall);
    }
    void on_requeued(attempt_key const& key) { attempts_.unmark(key); }

    void on_ended(attempt_key const& key, workflow_entry&& e)
    {
        auto* const a = attempts_.find(key);
        if (!a || a->has_outcome)
            return;
        auto* const w = loaded(a->of);
        auto* const s = w ? w->run->find(a->of.name, a->of.number) : nullptr;
        bool const is_current = s && s->attempt == key.serial;
        auto const handle = a->handle.lock();
        auto how = attempt_end::succeeded;
        if (handle && !handle->parked.empty()) {
            how = attempt_end::wrong_program;
            e = {.failed = true, .error = handle->parked};
            if (e.error.ends_with(not_begun_remark))
                attempts_.unmark(key);
        } else if (a->is_stopped) {
            how = attempt_end::interrupted;
            if (!e.failed && !(is_current && w->run->only_undo_reads(*s)))
                e = {.failed = true, .error = stopped};
        } else if (e.failed) {
            how = handle && handle->is_final ? attempt_end::failed_for_good : attempt_end::failed;
        }
        a->has_outcome = true;
        out_.report(a->event, e.failed ? event::step_failed : event::step_succeeded, e.error);
        e.time = now_.wall;
        if (is_current && !e.failed && handle && handle->number > 1)
            late_successes_.emplace(a->of.id, a->of.name, a->of.number);
        if (is_current)
            conclude(*w->run, *s, key, *a, how, std::move(e));
        else if (a->once == attempt_table::marker::written && !a->is_abandoned)
            attempts_.record(key, *a, std::move(e)); // The next epoch repeats all other steps.
    }

    /// The attempt's function has returned, or has been destroyed.
    void on_returned(attempt_key const& key)
    {
        auto const* const a = attempts_.find(key);
        if (!a)
            return;
        if (!a->has_outcome)
            on_ended(key, {.failed = true, .error = stopped});
        if (auto const w = loaded_.find(a->of.id); w != loaded_.end() && !w->second.pending.empty())
            changed_.push_back(a->of.id);
        attempts_.on_returned(key);
    }

    /// The attempt has sent no heartbeat for so long.
    void on_silent(attempt_key const& key, std::chrono::duration<double> limit)
    {
        on_ended(key, {.failed = true,
                       .error = "no sign of life for " + std::to_string(limit.count()) + " s"});
        attempts_.stop(key, now_.steady);
    }

    void on_written(write_ticket const& t, error_code const& ec, bool is_taken)
    {
        forget_late_success(t);
        if (t.why == purpose::result && t.attempt == 0 && !ec)
            return; // read_changes() finds the entry.
        attempt_key const key{t.of.id, t.attempt};
        if (t.why == purpose::once_marker && attempts_.on_marked(key, is_taken, now_.steady))
            on_unstarted(key, is_taken);
        // The journal does not fence a note, so the next epoch may have missed this one.
        bool const continues = is_taken && t.of.epoch == epoch_ && epoch_ == journals_.epoch();
        if (t.why == purpose::task_begins && continues)
            attempts_.proceed(key);
        if (t.why == purpose::wait && t.of.epoch == epoch_)
            waits_.on_written();
        if (t.why == purpose::once_unmarker)
            attempts_.on_unmarked(key, continues, now_.steady);
        if (t.why == purpose::change)
            out_.report(t.event, is_taken ? event::step_succeeded : event::step_failed,
                        is_taken ? ""
                        : ec     ? ec.message()
                                 : "another process runs the workflow");
        if (is_too_large(ec))
            return write_shorter(t);
        if (t.why == purpose::result && t.attempt != 0)
            attempts_.on_recorded(key, !ec);
        if (t.why == purpose::change && ec == errc::unsupported_version)
            return wait_for_members(t.of);
        if (t.why == purpose::change && ec == errc::cannot_encode)
            return retry_or_fail(t.of, "its command's type cannot load what it has saved");
        // The outcome is unknown. A new epoch continues from the journals, and fences the command.
        if (ec && t.why != purpose::notice && t.of.epoch == epoch_)
            resign();
        if (is_taken)
            on_taken(t);
    }

    /// A kept state has thrown at the change of a step, without an effect.
    void on_refused(write_ticket const& t, std::string const& error)
    {
        forget_late_success(t);
        out_.report(t.event, event::step_failed, error);
        retry_or_fail(t.of, error);
    }

    // -- effects

    /// The caller takes the effects out.
    workflow_effects& step()
    {
        read_changes();
        if (epoch_ != 0 && journals_.epoch() != epoch_)
            resign();
        while (auto const key = attempts_.take_overdue(now_.steady))
            on_ended(*key, {.failed = true, .error = "it was told to stop, and did not"});
        if (epoch_ != 0)
            step_epoch();
        deliveries_.step(changed_);
        if (!changed_.empty())
            visit_changed();
        step_backlog();
        waits_.step(epoch_, now_.steady);
        attempts_.step(now_.steady);
        PERDURE_COSTLY_ASSERT(is_halted_ || check_invariants() == 0);
        return out_;
    }

    time_point next_deadline() const
    {
        auto next = (std::min)({attempts_.next_deadline(), timers_.next_deadline(),
                                deliveries_.next_deadline(), waits_.next_deadline(), turn_ends_});
        if (awaits_former_epochs_)
            next = (std::min)(next, former_epochs_end_);
        return revisits_.empty() ? next : (std::min)(next, revisits_.begin()->first);
    }
    /// Whether it waits for allow_slice().
    bool has_backlog() const
    {
        return unvisited_ || timers_.has_due() || timers_.has_cleared() || can_admit();
    }

    bool runs_workflows() const noexcept { return epoch_ != 0 && !is_halted_; }
    /// Whether this epoch has visited all journals.
    bool has_recovered() const noexcept { return !unvisited_; }
    bool is_drained() const noexcept { return epoch_ == 0 && attempts_.is_drained(); }

    delivery_checks& deliveries() noexcept { return deliveries_; }

    /// The workflows that are in memory, with all that were found to be parked or failing.
    loaded_map const& loaded() const noexcept { return loaded_; }
    attempt_table const& attempts() const noexcept { return attempts_; }

private:
    /// A change has had no effect. An undo is repeated until it has one.
    void retry_or_fail(step_ref const& of, std::string const& error)
    {
        auto* const w = loaded(of);
        auto* const s = w ? w->run->find(of.name, of.number) : nullptr;
        if (s && !schedule_retry(*w->run, *s, error))
            write_failure(of, error);
    }

    /// The work of one slice, in entries. It takes a few milliseconds.
    static constexpr std::ptrdiff_t slice = 4096, cost_of_visit = 8;
    /// Queued steps have their own share of a slice, so that a long queue starves no timer.
    static constexpr int starts_per_slice = 256;

    bool can_admit() const noexcept { return !run_queue_.empty() && has_room(); }

    std::set<std::string> loaded_ids() const
    {
        std::set<std::string> ids;
        for (auto const& [id, w] : loaded_)
            ids.insert(id);
        return ids;
    }

    void unload()
    {
        epoch_ = 0;
        for (auto const& id : loaded_ids()) // The program's destructors run in a fixed order.
            loaded_.erase(id);
        timers_.clear();
        waits_.clear();
        run_queue_.clear();
        revisits_.clear();
        late_successes_.clear();
        unvisited_.reset();
        recent_ = 0;
        visited_early_.clear();
        suspects_ = {};
        turn_ends_ = never;
        awaits_former_epochs_ = is_answering_probe_ = false;
    }

    /// Null if the workflow's round or epoch is over.
    loaded_workflow* loaded(step_ref const& of)
    {
        auto const at = of.epoch == epoch_ ? loaded_.find(of.id) : loaded_.end();
        auto const* const j = at == loaded_.end() ? nullptr : present_journal(*at->second.run);
        return j && j->seed == of.seed && at->second.run->is_of(j) ? &at->second : nullptr;
    }

    /// The journal with the id of a loaded workflow, or null. Once all changes are read, it needs no
    /// search, by invariant 2.
    workflow_journal const* present_journal(workflow_run const& run) const
    {
        if (seen_ != journals_.revision() || replacements_ != state_.replacements())
            return journal_of(journals_, run.id());
        PERDURE_COSTLY_ASSERT(run.is_of(journal_of(journals_, run.id())));
        return &run.journal();
    }

    // -- changes of the journals

    void read_changes()
    {
        if (std::exchange(replacements_, state_.replacements()) != state_.replacements()) {
            resign();
            return skip_changes();
        }
        auto const& living = journals_.living();
        for (auto at = living.end(); seen_ != journals_.revision(); ++seen_) {
            auto const* const id = journals_.change(seen_ + 1);
            if (!id)
                return skip_changes();
            // It is often the next journal; see visit_changed().
            if (at == living.end() || ++at == living.end() || at->first != *id)
                at = living.find(*id);
            read_change(*id, at == living.end() ? nullptr : &at->second);
        }
    }

    /// It is not known which journals have changed.
    void skip_changes()
    {
        seen_ = journals_.revision();
        out_.any_may_have_ended = true;
        deliveries_.on_missed_changes(changed_);
        visited_early_.clear();
        for (auto const& id : loaded_ids())
            read_change(id, journal_of(journals_, id));
        if (epoch_ != 0)
            unvisited_ = "";
    }

    /// `j` is null if the workflow has ended.
    void read_change(std::string const& id, workflow_journal const* j)
    {
        deliveries_.on_change(id, j);
        // A round that is in memory has no attempts or timers of another one.
        if (auto const at = loaded_.find(id); at == loaded_.end() || !at->second.run->is_of(j)) {
            attempts_.abandon_others(id, j, now_.steady);
            if (!j || at != loaded_.end())
                waits_.forget(id);
            if (at != loaded_.end())
                loaded_.erase(at);
            timers_.remove(id, j ? std::optional(j->seed) : std::nullopt);
        }
        if (!j)
            out_.ended.push_back(id);
        if ((j && epoch_ != 0) || deliveries_.has_calls(id))
            changed_.push_back(id);
    }

    // -- the epoch

    void step_epoch()
    {
        if (awaits_former_epochs_ && !former_epoch_may_run(epoch_)) {
            awaits_former_epochs_ = false;
            for (auto const former : journals_.active_epochs())
                if (former < epoch_)
                    out_.write(kind::rest, {.of = {.round = 1, .epoch = former}});
            for (auto const& [id, w] : loaded_)
                if (!w.pending.empty())
                    changed_.push_back(id);
        }
        if (journals_.is_probed() && !std::exchange(is_answering_probe_, true))
            out_.write(kind::present, {.why = purpose::present, .of = {.epoch = epoch_}});
        while (!revisits_.empty() && revisits_.begin()->first <= now_.steady)
            changed_.push_back(std::move(revisits_.extract(revisits_.begin()).value().second));
        if (turn_ends_ != never && !run_queue_.empty() && has_turn(run_queue_.front().id))
            turn_ends_ = after(now_.steady, suspects::turn); // Its steps have not begun.
        if (turn_ends_ != never && (now_.steady >= turn_ends_ || journals_.alone().empty())) {
            turn_ends_ = never;
            next_suspect();
        }
    }

    /// Visits each once, in the order of the ids. Their steps often end in that order too.
    void visit_changed()
    {
        if (std::ranges::adjacent_find(changed_, std::greater_equal()) != changed_.end()) {
            std::sort(changed_.begin(), changed_.end());
            changed_.erase(std::unique(changed_.begin(), changed_.end()), changed_.end());
        }
        while (!changed_.empty() && !is_halted_) {
            auto const id = std::move(changed_.front());
            changed_.pop_front();
            visit(id);
        }
    }

    void step_backlog()
    {
        timers_.free_some(budget_);
        for (; starts_left_ > 0 && can_admit() && !is_halted_; --starts_left_) {
            auto const of = std::move(run_queue_.front());
            run_queue_.pop_front();
            auto* const w = loaded(of);
            if (auto* const s = w ? w->run->find(of.name, of.number) : nullptr)
                admit(*w->run, *s);
        }
        while (budget_ > 0 && timers_.has_due() && !is_halted_) {
            auto const timer = timers_.take();
            budget_ -= visit(timer.id, &timer);
        }
        while (budget_ > 0 && recent_ != 0 && !is_halted_) {
            auto const* const id = journals_.change(recent_);
            recent_ = id ? recent_ - 1 : 0;
            bool const is_new =
                id && journal_of(journals_, *id) && visited_early_.insert(*id).second;
            budget_ -= is_new ? visit(*id) : 1;
        }
        while (budget_ > 0 && unvisited_ && !is_halted_) {
            auto const at = journals_.living().lower_bound(*unvisited_);
            if (at == journals_.living().end()) {
                visited_early_.clear();
                return unvisited_.reset();
            }
            budget_ -= visited_early_.erase(at->first) != 0 ? 1 : visit(at->first);
            unvisited_ = at->first + '\0';
        }
    }

    // -- one workflow

    /// Takes a workflow to the end of its journal, and acts for it. Returns the cost.
    std::ptrdiff_t visit(std::string const& id, workflow_timers::timer const* timer = nullptr)
    {
        auto at = loaded_.find(id);
        bool const is_new = at == loaded_.end();
        auto const* const j = !is_new                   ? present_journal(*at->second.run)
                              : id == ended_ids_journal ? nullptr
                                                        : journal_of(journals_, id);
        if (!j || epoch_ == 0) {
            deliveries_.check(id, j, nullptr);
            return cost_of_visit;
        }
        if (timer && timer->seed != j->seed)
            timer = nullptr;
        if (is_new)
            at = loaded_.try_emplace(id).first;
        auto& w = at->second;
        if (is_new) // No step can have begun before the first epoch.
            w.is_inherited = epoch_ > 1 && unvisited_ && id >= *unvisited_ && j->epoch != epoch_;
        if (is_new || !w.run->was_begun())
            load(w, id, *j, timer != nullptr);
        auto& run = *w.run;
        run.catch_up();
        if (checks_replay_ && run.parked().empty())
            check_replay(run);
        deliveries_.check(id, j, &run);
        for (auto const attempt : run.take_overtaken())
            attempts_.abandon({id, attempt}, now_.steady);
        if (run.parked().empty() && !is_halted_)
            act(w, timer);
        run.park_if_stuck();
        auto const length = run.length();
        bool const stays = !run.rests() || !run.is_short() || !run.misfits().empty();
        waits_.observe(w.run, stays, now_.steady);
        if (!stays)
            loaded_.erase(at);
        return cost_of_visit + static_cast<std::ptrdiff_t>(length);
    }

    void load(loaded_workflow& w, std::string const& id, workflow_journal const& j, bool has_waited)
    {
        w.run = std::make_shared<workflow_run>(id, j, home_);
        std::chrono::nanoseconds const wait = suspects::pause(j);
        // The journals blame the empty id whenever there is no suspect.
        if (has_waited || id.empty() || wait == wait.zero())
            return w.run->begin(state_.program().maker_for(j));
        w.run->park("the process died each time that its steps began; they begin again " +
                    std::to_string(wait / std::chrono::seconds(1)) +
                    " s after that, or at a signal");
        // The name keeps the pauses apart, because a death may be withdrawn.
        timers_.add({j.last_death + wait.count(), id, j.seed, std::to_string(j.deaths)},
                    wait.count());
    }

    void act(loaded_workflow& w, workflow_timers::timer const* timer)
    {
        auto& run = *w.run;
        for (auto* const s : run.take_unwanted())
            stop(run, *s);
        if (auto* const s = timer ? run.find(timer->name, timer->number) : nullptr)
            wake(w, *s);
        if (w.is_inherited && run.id() != journals_.alone() &&
            suspects::is_one(journals_, run.journal()) && run.has_work()) {
            if (suspects_.add(run.id()))
                next_suspect();
            return;
        }
        auto const look_at = [&](loaded_workflow::pending_step const& p) {
            if (auto const again = examine(w, p); again != never)
                revisits_.emplace(again, run.id());
        };
        for (auto const& p : std::exchange(w.pending, {}))
            look_at(p);
        run.begin_steps([&](asked_step& s) {
            // The marker of a once() step says whether it has begun.
            s.is_inherited = w.is_inherited && !(s.work && s.work->once) &&
                             !run.notes().stayed_queued(*s.name, s.number, epoch_ - 1);
            look_at({&s});
        });
        write_task_notes(run);
        w.is_inherited = false;
        if (auto e = run.hand_over()) {
            auto of = ref(run);
            of.name = e->name;
            of.number = e->number;
            e->time = now_.wall;
            out_.write(kind::add, {.why = purpose::signal_hand_over, .of = of}, std::move(*e));
        }
        if (!has_late_success(run.id()) && run.tells_end())
            run.next() ? write_next_round(run) : write_end(run, *run.outcome());
    }

    void check_replay(workflow_run& run) const
    {
        auto const again = state_.program().replayed(run.id(), run.journal());
        if (!again->parked().empty() || again->waits_for() != run.waits_for() ||
            again->has_ended() != run.has_ended())
            run.park("replayed from its journal it does something else: " +
                     (again->parked().empty() ? run.difference(*again) : again->parked()));
    }

    void write_next_round(workflow_run& run)
    {
        auto journal = state_.program().new_journal(*run.next(), random(), now_.wall);
        if (!journal)
            return run.park("it begins again as a function that was not added");
        auto& c = out_.write(kind::again, {.why = purpose::next_round, .of = ref(run)});
        c.journal = std::move(*journal);
        c.journal.entries = run.skipped(c.heard);
        for (auto& e : c.journal.entries)
            e.time = (std::max)(e.time, c.journal.begun);
    }

    void write_end(workflow_run const& run, workflow_outcome const& o)
    {
        BOOST_ASSERT(run.has_ended());
        auto& c = out_.write(kind::end, {.why = o.failed ? purpose::failure : purpose::success,
                                         .of = ref(run),
                                         .is_shortest = o.error == error_too_large,
                                         .event = observer_.prepare(run, epoch_),
                                         .error = o.error});
        c.outcome = o;
        c.received = run.received();
    }

    // -- outcomes of writes

    bool has_late_success(std::string const& id) const
    {
        if (late_successes_.empty())
            return false;
        auto const at = late_successes_.lower_bound({id, {}, 0});
        return at != late_successes_.end() && std::get<0>(*at) == id;
    }
    void forget_late_success(write_ticket const& t)
    {
        if (!late_successes_.empty() && t.of.epoch == epoch_ &&
            (t.why == purpose::result || t.why == purpose::change) &&
            late_successes_.erase({t.of.id, t.of.name, t.of.number}) != 0)
            changed_.push_back(t.of.id);
    }

    /// A local once() attempt was stopped before it ran.
    void on_unstarted(attempt_key const& key, bool has_marker)
    {
        auto& a = *attempts_.find(key);
        if (!has_marker)
            a.has_outcome = true;
        on_returned(key);
    }

    void on_taken(write_ticket const& t)
    {
        if (t.why == purpose::success || t.why == purpose::failure) {
            out_.report(t.event, t.why == purpose::success ? event::completed : event::failed,
                        t.error);
            return;
        }
        if (t.of.epoch != epoch_)
            return;
        if (t.why == purpose::present) {
            is_answering_probe_ = false;
        } else if (t.why == purpose::suspect && !t.of.id.empty()) {
            changed_.push_back(t.of.id);
            turn_ends_ = after(now_.steady, suspects::turn);
        } else if (auto* const w = t.why == purpose::failed_attempt ? loaded(t.of) : nullptr) {
            if (auto* const s = w->run->find(t.of.name, t.of.number)) {
                s->phase = step_phase::idle;
                w->pending.push_back({s});
                changed_.push_back(t.of.id);
            }
        }
    }

    /// A change has had no effect, because a member of the group cannot read it yet.
    void wait_for_members(step_ref const& of)
    {
        constexpr std::chrono::nanoseconds wait = std::chrono::seconds(1);
        auto* const w = loaded(of);
        if (auto* const s = w ? w->run->find(of.name, of.number) : nullptr)
            pause(*w->run, *s, now_.wall + wait.count(), wait);
    }

    /// A command did not fit a record.
    void write_shorter(write_ticket const& t)
    {
        if (t.why == purpose::result && t.attempt != 0)
            attempts_.drop_result({t.of.id, t.attempt});
        if (t.why == purpose::result && !t.is_shortest)
            return write_failure(t.of, too_large);
        auto* const w = loaded(t.of);
        if (!w || t.why == purpose::notice || t.why == purpose::wait)
            return;
        if (t.is_shortest || t.why == purpose::once_marker || t.why == purpose::task_begins ||
            t.why == purpose::suspect)
            return w->run->park(
                "its id and the name of a step or signal are too large for the journal");
        if (t.why == purpose::failed_attempt)
            return write_failed_attempt(t.of, error_too_large, t.time);
        if (t.why == purpose::change)
            return write_failure(t.of, "its command is too large for the journal");
        if (t.why == purpose::failure && w->run->has_ended())
            return write_end(*w->run, {.failed = true, .error = error_too_large});
        write_ticket shortest{.why = purpose::result, .of = t.of, .is_shortest = true};
        workflow_entry e; // A replay does not need the value in a signal's hand-over.
        if (t.why != purpose::signal_hand_over) {
            // The journal must say so before the undos begin, because a replay cannot know it.
            e = workflow_run::failure(t.why == purpose::next_round
                                          ? "its next round is too large for the journal"
                                          : too_large);
            shortest.of.name = e.name;
        }
        e.time = now_.wall;
        out_.write(kind::add, std::move(shortest), std::move(e));
    }

    void next_suspect()
    {
        out_.write(kind::alone,
                   {.why = purpose::suspect, .of = {.id = suspects_.next(), .epoch = epoch_}});
    }

    /// The number of the first invariant that does not hold, or 0.
    int check_invariants() const
    {
        if (epoch_ == 0 ? !loaded_.empty() : epoch_ != journals_.epoch())
            return 1;
        // A sample, so that a step's cost does not grow with the number of workflows.
        if (auto const w = loaded_.begin();
            w != loaded_.end() && !w->second.run->is_of(journal_of(journals_, w->first)))
            return 2;
        return 0;
    }

    workflow_state const& state_;
    bool checks_replay_;
    std::uint64_t replacements_;
    std::uint64_t seen_; ///< The revision of the journals that it has read.
    std::uint64_t last_epoch_ = 0;
    loaded_map loaded_;
    delivery_checks deliveries_{state_, out_, now_.steady};
    wait_recorder waits_{out_};
    std::deque<std::string> changed_; ///< The next step visits them.
    std::set<std::pair<time_point, std::string>> revisits_;
    std::optional<std::string> unvisited_; ///< This epoch has visited the journals before this id.
    std::uint64_t recent_ = 0; ///< Before those, it visits the changes from this revision back.
    std::set<std::string> visited_early_; ///< The ids of these changes.
    std::ptrdiff_t budget_ = slice;
    int starts_left_ = starts_per_slice;
    suspects suspects_;
    time_point turn_ends_ = never; ///< The turn of a suspect.
    bool awaits_former_epochs_ = false;
    bool is_answering_probe_ = false;
    bool is_halted_ = false; ///< A coroutine may cause this in the middle of a step.
};

} // namespace perdure::detail

#endif
