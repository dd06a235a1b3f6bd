// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_WORKFLOW_RUN_HPP
#define PERDURE_WORKFLOW_DETAIL_WORKFLOW_RUN_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/workflow/detail/task_notes.hpp>
#include <perdure/workflow/detail/wait_notes.hpp>
#include <perdure/workflow/workflow.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Makes the coroutine of a workflow from its arguments. Throws workflow_diverged if they are of other types.
using workflow_maker = std::function<std::pair<std::coroutine_handle<>, workflow_end*>(
    steps&, workflow_journal const&)>;

/* One round of a workflow: takes its coroutine through the entries of its journal. Its owner begins
 * the steps and writes the entries.
 *
 * A coroutine runs until it waits, receives one entry, and so on, so each replay takes the same way.
 *
 * Invariants:
 *   1. the coroutine begins once, and is not resumed after it has ended;
 *   2. every end of the coroutine passes leave(), and the rest of the journal is still compared;
 *   3. the workflow ends only when no step is under way, and the journal has no unknown step;
 *   4. steps are undone only after a failure, each at most once;
 *   5. a replay that does not reach the last recorded wait is parked.
 */
class workflow_run {
public:
    workflow_run(std::string id, workflow_journal const& journal,
                 std::shared_ptr<step_home const> home)
        : steps_(std::move(id), journal, std::move(home)),
          round_(journal.round),
          seed_(journal.seed)
    {
    }
    workflow_run(workflow_run const&) = delete;
    workflow_run& operator=(workflow_run const&) = delete;
    ~workflow_run()
    {
        if (main_)
            main_.destroy();
    }

    void begin(workflow_maker const& make)
    {
        BOOST_ASSERT(!main_);
        guarded([&] {
            std::tie(main_, end_) = make(steps_, *steps_.journal_);
            resume(main_);
        });
        // No other signal of the backlog can resume the coroutine.
        while (auto const place = journal().backlog && parked_.empty() ? next_awaited() : 0)
            guarded([&] {
                reach(place);
                resume_if_ready();
            });
    }

    /// Receives the new entries of the journal.
    void catch_up()
    {
        auto const& all = steps_.journal_->entries;
        BOOST_ASSERT(heard_ <= all.size());
        if (parked_ == no_steps)
            parked_.clear();
        for (auto i = heard_; i != all.size() && parked_.empty(); ++i)
            if (wait_notes::is_note(all[i]))
                waits_.read(all[i], seed_);
        if (auto const* const note = has_caught_up_ ? nullptr : waits_.binding(journal())) {
            hear_until(note->position);
            if (parked_.empty() && !has_reached(*note)) {
                if (steps_.home_->records_waits)
                    parked_ = missed_wait(*note);
                else
                    waits_.withdraw();
            }
        }
        hear_until(~std::uint32_t{});
        if (std::exchange(has_caught_up_, true))
            return;
        for (auto const& tried : journal().attempts)
            if (parked_.empty() && !steps_.find(tried.name, tried.number))
                parked_ = unknown_step(tried.name);
    }

    /// Whether it belongs to this journal, and not to an earlier round or workflow of that id.
    bool is_of(workflow_journal const* j) const noexcept
    {
        return j == steps_.journal_ && j->seed == seed_ && j->round == round_;
    }
    /// The number of entries that the coroutine received before it returned or threw. Later
    /// signals are refused.
    std::uint32_t received() const noexcept { return received_; }
    /// Whether a cancellation has reached the coroutine, or has made the workflow fail after it.
    bool was_cancelled() const noexcept { return was_cancelled_; }

    /// The entry that makes a workflow fail although its coroutine ended without an exception.
    static workflow_entry failure(std::string error)
    {
        return {.name = std::string(failure_name), .failed = true, .error = std::move(error)};
    }

    /// Calls f(step) for each that is asked for and has not begun.
    template <class F>
    void begin_steps(F f)
    {
        BOOST_ASSERT(begun_ <= steps_.order_.size());
        while (begun_ != steps_.order_.size() && parked_.empty()) {
            auto& s = *steps_.order_[begun_++];
            if (s.place == 0)
                f(s);
        }
    }
    /// The steps that have become unwanted since the last call.
    std::vector<asked_step*> take_unwanted() { return std::exchange(unwanted_, {}); }
    /// The attempts whose steps an operator has ended since the last call.
    std::vector<std::uint64_t> take_overtaken() { return std::exchange(overtaken_, {}); }
    /// Whether only the result of this step can undo its effect, and the workflow may still fail.
    bool needs_result(asked_step const& s) const
    {
        auto const undo = steps_.undos_.find(&s);
        return undo != steps_.undos_.end() && !undo->second.even_if_failed &&
               (failing_ || !has_left_);
    }
    /// Whether the coroutine has ended, and a late failure would pass this step's result to its undo.
    bool only_undo_reads(asked_step const& s) const
    {
        return has_left_ && steps_.undos_.contains(&s);
    }
    task_notes const& notes() const noexcept { return notes_; }
    /// Whether begin_steps would begin one that does something.
    bool has_work() const
    {
        return std::any_of(steps_.order_.begin() + static_cast<std::ptrdiff_t>(begun_),
                           steps_.order_.end(),
                           [](auto const& s) { return s->work && s->place == 0; });
    }
    bool has_queued_step() const
    {
        return std::ranges::count(steps_.under_way_, step_phase::queued, &asked_step::phase) != 0;
    }
    /// Whether it waits for nothing that is under way in this process.
    bool rests() const
    {
        return was_begun() && parked_.empty() && !has_left_ && begun_ == steps_.order_.size() &&
               std::none_of(steps_.under_way_.begin(), steps_.under_way_.end(),
                            [](auto const* s) { return s->work || s->phase != step_phase::idle; });
    }
    /// A step that it asked for, and that has not ended.
    asked_step* find(std::string const& name, std::uint32_t number)
    {
        auto* const s = steps_.find(name, number);
        return s && s->place == 0 ? s : nullptr;
    }
    std::string key_of(asked_step const& s) const { return steps_.key_of(s); }
    /// Nothing if the step is no sleep. A recorded deadline holds, whatever the program asks for.
    std::optional<sleep_time> sleep_of(asked_step const& s) const
    {
        auto const at = steps_.sleeps_.find(&s);
        if (at == steps_.sleeps_.end())
            return std::nullopt;
        if (!steps_.home_->records_waits)
            return at->second;
        return waits_.deadline_of(s.number, at->second).value_or(at->second);
    }

    /// If the coroutine waits for a sleep or a signal, and the journal lacks the note of that: the
    /// number of entries after which the wait began.
    std::optional<std::uint32_t> unrecorded_wait() const
    {
        if (!steps_.waiting_ || !parked_.empty() ||
            std::ranges::none_of(steps_.awaited_, is_wait) ||
            (!steps_.home_->records_waits && !waits_.has_withdrawn()) ||
            !rules_of(journal().format).records_waits || waits_.has_note_since(resumed_at_))
            return std::nullopt;
        if (!misfits().empty()) // A program with the right type would not wait here.
            return std::nullopt;
        return resumed_at_;
    }
    /// That note. It is no event, so it has the time of the last one.
    workflow_entry note_of_wait() const
    {
        wait_note note{.seed = seed_, .position = entries_heard(), .under_way = last_under_way()};
        for (auto const* const s : steps_.awaited_)
            if (is_wait(s))
                note.awaited.push_back({*s->name, s->number});
        for (auto const* const s : steps_.under_way_)
            if (auto const sleep = sleep_of(*s); sleep && !waits_.deadline_of(s->number, *sleep))
                note.deadlines.push_back({s->number, *sleep});
        return {.what = workflow_entry::kind::signal,
                .time = steps_.now_,
                .result = archive_command_codec<wait_note>::encode(note)};
    }

    std::string const& id() const noexcept { return steps_.id(); }
    std::string const& context() const noexcept { return steps_.context_; }
    workflow_journal const& journal() const noexcept { return *steps_.journal_; }
    /// Why this program cannot resume it; empty if it can.
    std::string const& parked() const noexcept { return parked_; }
    void park(std::string why) { parked_ = std::move(why); }
    /// Parks a coroutine that waits for the first of no steps, until the next catch_up(). An
    /// exception would change the replay of journals in which a cancellation ends that wait.
    void park_if_stuck()
    {
        if (steps_.waiting_ && steps_.awaited_.empty() && parked_.empty() && !has_work_under_way())
            parked_ = no_steps;
    }
    /// Between what two runs of one workflow wait for, for people.
    std::string difference(workflow_run const& other) const
    {
        return "it waits for " + other.waiting_text() + ", not for " + waiting_text();
    }
    /// Of the journal that it was begun with.
    std::uint32_t round() const noexcept { return round_; }
    /// Whether the program began it: not if it was parked before.
    bool was_begun() const noexcept { return main_ != nullptr; }

    /// An exception left it or its end did not fit the journal, and what it did is undone.
    bool fails() const noexcept { return failing_; }
    /// Whether a step is the undo that runs now.
    bool is_undo(asked_step const& s) const noexcept { return undoing_ == &s; }
    /// Whether it has an outcome or a next round, and no step is under way.
    bool has_ended() const noexcept
    {
        return parked_.empty() && (outcome_ || steps_.next_) && !has_work_under_way();
    }
    /// True once for each end. An entry of failure() leads to a second one.
    bool tells_end() noexcept { return has_ended() && !std::exchange(told_, true); }
    /// How it ended, if it did.
    std::optional<workflow_outcome> const& outcome() const noexcept { return outcome_; }
    /// Its next round, if it has called steps::again.
    std::optional<next_round> const& next() const noexcept { return steps_.next_; }
    /// See journal_reader::skipped.
    std::vector<workflow_entry> skipped(std::map<std::string, std::uint32_t>& heard) const
    {
        BOOST_ASSERT(heard_ == journal().entries.size());
        for (auto const name : {task_note::signal_name, wait_note::signal_name}) {
            std::string const notes(name); // Those of earlier rounds mean nothing.
            if (auto const count = journal().backlog ? journal().backlog->count(notes) : 0)
                heard[notes] = count;
        }
        return steps_.reader_.skipped(heard);
    }
    /// Whether a replay takes only microseconds, so that its coroutine need not stay in memory.
    bool is_short() const noexcept { return length() < 100; }
    /// The number of entries that a replay reads.
    std::size_t length() const noexcept { return steps_.reader_.length(); }

    /** Format 1: the entry that ends a wait by a signal that went to another one: to that of its number, which the workflow may have given up. From this entry on
     *  signals go to whoever wants them first; journals without one keep to the numbers.
     *  Nothing if none is needed, or it is on its way.
     */
    std::optional<workflow_entry> hand_over() const
    {
        if (!steps_.waiting_ || !parked_.empty() || steps_.in_order_)
            return std::nullopt;
        for (auto* const s : steps_.awaited_) {
            auto const all = steps_.reader_.untaken().find(*s->name);
            if (!s->reads || s->phase != step_phase::idle || all == steps_.reader_.untaken().end())
                continue;
            for (auto const place : all->second)
                if (auto const& e = steps_.entry(place); s->reads(e)) {
                    s->phase = step_phase::recording;
                    return workflow_entry{
                        .name = *s->name, .number = s->number, .result = e.result};
                }
        }
        return std::nullopt;
    }
    /// Signals that came for what it waits for, and have another type: by the name of the wait, how many.
    std::map<std::string, std::uint32_t> misfits() const
    {
        std::map<std::string, std::uint32_t> found;
        if (steps_.waiting_)
            for (auto const* const s : steps_.awaited_)
                if (auto const all = steps_.reader_.untaken().find(*s->name);
                    s->reads && all != steps_.reader_.untaken().end())
                    for (auto const place : all->second)
                        if (!s->reads(steps_.entry(place)))
                            ++found[*s->name];
        return found;
    }
    /// The names of the steps that have not ended.
    std::vector<std::string> waits_for() const
    {
        std::vector<std::string> names;
        names.reserve(steps_.under_way_.size());
        for (auto const* const s : steps_.under_way_)
            names.push_back(*s->name);
        return names;
    }
    /// The same for people.
    std::string waiting_text() const
    {
        std::string text;
        for (auto const& name : waits_for())
            text += (text.empty() ? "'" : ", '") + name + "'";
        return text.empty() ? "nothing" : text;
    }

private:
    template <class F>
    void guarded(F f)
    try {
        f();
        parked_ = steps_.diverged_;
    } catch (workflow_diverged const& e) {
        parked_ = e.what();
    }

    static constexpr std::string_view no_steps =
        "run.first got no steps, so it cannot end; pass at least one, or cancel the workflow";
    static constexpr std::string_view failure_name{"\0failed", 7};
    static bool is_failure(workflow_entry const& e)
    {
        return e.what == workflow_entry::kind::step && e.name == failure_name;
    }
    std::string unknown_step(std::string const& name) const
    {
        if (has_left_ && !failing_)
            return "the program ends before its journal does";
        return "step '" + name + "' ran before, and the program does not ask for it any more; " +
               (has_left_ ? "it fails with: " + error_ : "it waits for " + waiting_text());
    }

    /// Whether a step that has not ended is a sleep or a wait for a signal.
    static bool is_wait(asked_step const* s) noexcept { return !s->work; }

    /// As wait_note::under_way.
    std::map<std::string, std::uint32_t> last_under_way() const
    {
        std::map<std::string, std::uint32_t> last;
        for (auto const* const s : steps_.under_way_)
            if (!s->reads)
                last[*s->name] = s->number;
        return last;
    }

    /// The program may wait for more signals. Another step or sleep would write an entry, and then
    /// the former program would no longer fit.
    bool has_reached(wait_note const& note) const
    {
        return steps_.waiting_ && last_under_way() == note.under_way &&
               std::ranges::all_of(note.awaited, [this](wait_note::wait const& w) {
                   return std::ranges::count(steps_.awaited_, steps_.find(w.name, w.number)) != 0;
               });
    }
    std::string missed_wait(wait_note const& note) const
    {
        auto all = note.under_way;
        for (auto const& w : note.awaited)
            all.emplace(w.name, w.number);
        std::string text = "it had begun to wait for ";
        for (auto const& [name, number] : all)
            text += "'" + name + "', ";
        return text + "and the program " +
               (failing_    ? "fails with: " + error_
                : has_left_ ? "ends before its journal does"
                            : "waits elsewhere, for " + waiting_text());
    }

    /// The first signal that the coroutine waits for and has not received, or 0.
    entry_place next_awaited()
    {
        entry_place first = 0;
        for (auto const* const s : steps_.awaited_)
            if (auto const place = s->reads ? steps_.reader_.find_signal(*s->name, s->reads) : 0;
                place > steps_.reached_ && (first == 0 || place < first))
                first = place;
        return first;
    }

    /// As workflow_command::received. The whole backlog counts.
    std::uint32_t entries_heard() const noexcept
    {
        return journal().backlog_size() + static_cast<std::uint32_t>(heard_);
    }

    void reach(entry_place place)
    {
        steps_.reached_ = place;
        steps_.now_ = steps_.entry(place).time;
    }

    void hear_until(std::uint32_t position)
    {
        while (heard_ != journal().entries.size() && entries_heard() < position && parked_.empty())
            guarded([&] { hear(steps_.reader_.place_of(heard_++)); });
    }

    void hear(entry_place place)
    {
        reach(place);
        auto const& e = steps_.entry(place);
        if (is_failure(e)) {
            if (!has_left_)
                throw workflow_diverged("it had ended, and the program waits for " +
                                        waiting_text());
            return failing_ ? void() : fail(e.error);
        }
        if (e.what == workflow_entry::kind::cancel)
            cancel(e);
        else if (e.what == workflow_entry::kind::signal)
            hear_signal(e, place);
        else if (auto* const s = steps_.find(e.name, e.number); !s)
            throw workflow_diverged(unknown_step(e.name));
        else if (s->reads)
            take_in_order(*s);
        else
            hear_end(e, place, *s);
        if (failing_)
            return undo_next();
        resume_if_ready();
    }

    void resume_if_ready()
    {
        if (steps_.waiting_ && steps_.until_()) {
            steps_.awaited_ = {};
            resume(std::exchange(steps_.waiting_, nullptr));
        }
    }

    void cancel(workflow_entry const& e)
    {
        if (failing_)
            return;
        was_cancelled_ = was_cancelled_ || !has_left_;
        if (!rules_of(journal().format).cancels_once) {
            if (e.number == 0)
                steps_.cancelled_ = cancelled::all;
            else if (steps_.cancelled_ == cancelled::none)
                steps_.cancelled_ = cancelled::next;
        } else if (steps_.cancelled_ == cancelled::none) {
            steps_.cancelled_ = cancelled::next;
            if (!has_left_)
                stop_steps(false);
            else if (has_work_under_way()) // It has returned, but has not done all its steps.
                fail(workflow_cancelled().what());
            was_cancelled_ = was_cancelled_ || failing_;
        }
    }

    /// Marks the steps under way as unwanted: all, or those that have lost a race.
    void stop_steps(bool only_raced)
    {
        for (auto* const s : steps_.under_way_)
            if (s->work && (s->is_raced || !only_raced) && !std::exchange(s->is_unwanted, true))
                unwanted_.push_back(s);
    }

    void hear_end(workflow_entry const& e, entry_place place, asked_step& s)
    {
        if (s.work)
            s.may_overlap = s.work->is_task || s.work->retry.silence_max.count() != 0;
        s.work.reset();
        if (s.attempt != 0)
            overtaken_.push_back(std::exchange(s.attempt, 0));
        if (e.failed && s.place != 0 && !steps_.entry(s.place).failed)
            return; // It was given up when its result was on its way to the journal.
        to_undo_.erase(s.place);
        steps_.end(s, place);
        if (failing_ && needs_undo(s))
            to_undo_[place] = &s;
    }

    bool needs_undo(asked_step const& s) const
    {
        auto const undo = steps_.undos_.find(&s);
        return undo != steps_.undos_.end() && s.place != 0 &&
               (undo->second.even_if_failed || !steps_.entry(s.place).failed);
    }

    void hear_signal(workflow_entry const& e, entry_place place)
    {
        if (e.name == task_note::signal_name)
            return notes_.read(e, seed_);
        if (wait_notes::is_note(e))
            return; // catch_up() has read it.
        auto const name = journal_reader::wait_for(e.name);
        steps_.reader_.add_signal(name, place);
        if (steps_.in_order_)
            return;
        if (auto* const s = steps_.find(name, e.number); !s)
            steps_.early_[{name, e.number}] = place;
        else if (s->reads && s->place == 0)
            steps_.give(*s, place);
    }

    /// An entry of hand_over.
    void take_in_order(asked_step& to)
    {
        to.phase = step_phase::idle;
        if (std::exchange(steps_.in_order_, true))
            return;
        for (auto const& [name, places] : steps_.reader_.untaken())
            for (auto const place : places)
                if (auto* const s = steps_.find(name, steps_.entry(place).number);
                    s && s->place == place) {
                    s->place = 0;
                    steps_.under_way_.push_back(s);
                }
    }

    bool has_work_under_way() const noexcept
    {
        return std::any_of(steps_.under_way_.begin(), steps_.under_way_.end(),
                           [](auto const* s) { return s->work != nullptr; });
    }

    void resume(std::coroutine_handle<> h)
    {
        BOOST_ASSERT(h && !h.done());
        BOOST_ASSERT(!has_left_);
        resumed_at_ = entries_heard();
        h.resume();
        if ((main_.done() || steps_.next_) && steps_.diverged_.empty())
            leave();
    }

    /// The coroutine has returned, thrown or called steps::again.
    void leave()
    {
        has_left_ = true;
        if (end_->error)
            return fail(failed_entry(end_->error).error);
        stop_steps(true);
        if (steps_.next_) // The next round gets later signals.
            return;
        received_ = entries_heard();
        outcome_ = workflow_outcome{.result = std::move(end_->result), .type = end_->type};
    }

    void fail(std::string error)
    {
        BOOST_ASSERT(has_left_ && !failing_);
        received_ = (std::min)(received_, entries_heard());
        stop_steps(false);
        outcome_.reset();
        steps_.next_.reset();
        told_ = false;
        error_ = std::move(error);
        failing_ = true;
        for (auto const& [s, undo] : steps_.undos_)
            if (needs_undo(*s))
                to_undo_[s->place] = s;
        undo_next();
    }

    /// This copies or encodes the program's values outside the coroutine. An exception would leave
    /// the event loop, and again in every replay.
    static void ask_for(step_undo const& undo)
    try {
        undo.ask();
    } catch (workflow_diverged const&) {
        throw;
    } catch (...) {
        throw workflow_diverged("an undo cannot begin: " +
                                failed_entry(std::current_exception()).error);
    }

    /// Steps under way end first. Then the steps are undone, the last one first.
    void undo_next()
    {
        BOOST_ASSERT(failing_);
        if (has_work_under_way())
            return;
        if (undoing_)
            if (auto const& e = steps_.entry(undoing_->place); e.failed)
                error_ += "; undoing it, '" + *undoing_->name + "' failed: " + e.error;
        undoing_ = nullptr;
        outcome_.reset();
        if (to_undo_.empty()) {
            outcome_ = workflow_outcome{.failed = true, .error = error_};
            return;
        }
        auto const last = std::prev(to_undo_.end());
        auto const undo = steps_.undos_.extract(last->second);
        BOOST_ASSERT(!undo.empty());
        to_undo_.erase(last);
        ask_for(undo.mapped());
        undoing_ = steps_.order_.back().get();
        undoing_->work->undoes = key_of(*undo.key());
        undoing_->work->comes_last = !undo.key()->is_change;
        if (auto const& e = steps_.entry(undo.key()->place); !e.failed && !undo.key()->may_overlap)
            undoing_->work->settled_at = e.time;
    }

    steps steps_;
    std::uint32_t round_;
    std::uint64_t seed_;
    std::coroutine_handle<> main_;
    workflow_end* end_ = nullptr;
    std::size_t heard_ = 0; ///< Entries.
    std::size_t begun_ = 0; ///< Of steps_.order_.
    std::uint32_t received_ = ~std::uint32_t{};
    std::uint32_t resumed_at_ = 0; ///< entries_heard() when the coroutine last ran.
    bool has_caught_up_ = false;
    bool has_left_ = false;
    bool failing_ = false;
    bool was_cancelled_ = false;
    bool told_ = false;
    std::map<entry_place, asked_step const*> to_undo_; ///< By the places of their results.
    asked_step const* undoing_ = nullptr;
    std::vector<asked_step*> unwanted_;
    std::vector<std::uint64_t> overtaken_;
    task_notes notes_;
    wait_notes waits_;
    std::string error_;
    std::string parked_;
    std::optional<workflow_outcome> outcome_;
};

} // namespace perdure::detail

#endif
