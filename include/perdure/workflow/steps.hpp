// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_STEPS_HPP
#define PERDURE_WORKFLOW_STEPS_HPP

#include <perdure/workflow/detail/asked_step.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/journal_reader.hpp>
#include <perdure/workflow/detail/step_attempt.hpp>
#include <perdure/workflow/detail/step_calls.hpp>
#include <perdure/workflow/step_info.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iterator>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// A step that another process does: see work_pool.hpp.
template <class Result>
struct on_worker;

class workflow_run;

} // namespace detail

/// A step, sleep or signal that a workflow can `co_await`. It has already begun.
/// @par Thread safety  as steps.
template <class T>
class step {
public:
    /** A compensation. If the workflow fails, and this step did not: calls `f` with its result, as a step of that name. The step that ended last is
     *  undone first.
     *
     *  `f` is a function, or a lambda that captures by value: the workflow's variables are gone by then. If it fails, perdure repeats it until it succeeds, or
     *  until basic_workflows::async_give_up, and the remaining undos wait. The pauses grow from one second to the longest pause of this step's retry(), and
     *  to five minutes at most. It starts when every attempt of this step has returned, even a slow copy on a worker.
     */
    template <class F>
    step undo(std::string name, F f) const
    {
        return undo_with_result(std::move(name), std::move(f), std::nullopt);
    }
    /// The same with its own attempts and pauses.
    template <class F>
    step undo(std::string name, F f, step_retry const& how) const
    {
        return undo_with_result(std::move(name), std::move(f), how);
    }

    /// Does not compile: it explains an undo's arguments.
    template <class F, class First, class... Others>
        requires(!std::convertible_to<First, step_retry>)
    step undo(std::string const&, F, First const&, Others const&...) const
    {
        static_assert(false, "an undo gets the result of its step, and no other arguments: "
                             "return what it needs from the step, or use undo_even_if_failed");
        return *this;
    }

    /** A compensation for a step that may have had an effect although it failed, or although its outcome is unknown. If the workflow fails: calls
     *  `f(args...)` as a step of that name, however this step ended.
     *
     *      co_await run("charge", charge, cents).undo_even_if_failed("refund", refund, cents);
     *
     *  `f` gets no result. It finds the effect by step_info::undoes, and must succeed if there is none. Start, order and retries are as for undo().
     *  A step has one undo: the last that you give it.
     */
    template <class F, class... Args>
    step undo_even_if_failed(std::string name, F f, Args&&... args) const
    {
        return undo_with(std::move(name), std::nullopt, std::move(f), std::forward<Args>(args)...);
    }
    /// The same with its own attempts and pauses.
    template <class F, class... Args>
    step undo_even_if_failed(std::string name, step_retry const& how, F f, Args&&... args) const
    {
        return undo_with(std::move(name), how, std::move(f), std::forward<Args>(args)...);
    }

    /// A compensation that changes a state which the program keeps: see steps::apply.
    template <class State, class Command, class... Args>
        requires detail::made_from<Command, Args...>
    step undo_by(Args&&... args) const
    {
        Command const made{std::forward<Args>(args)...};
        return undo_by<State>(made);
    }
    /// The same for a whole command.
    template <class State, class Command>
    step undo_by(Command const& c) const;

    /// Sets the retry policy: a failed step is tried again, with growing pauses.
    step retry(step_retry const& how) const
    {
        auto const pauses = detail::pauses_of(how);
        if (step_->work) {
            step_->work->retry = how;
            step_->work->retry.backoff = pauses;
            step_->work->has_retry = true;
        }
        step_->pause_max = pauses.longest;
        return *this;
    }
    /** Runs the step at most once. If the process dies before the result is on disk, the step has
     *  failed, because its progress is unknown. A hand-over or a close lets it finish.
     *
     *  Costs one record more.
     */
    step once() const
    {
        if (step_->work)
            step_->work->once = true;
        return *this;
    }

private:
    friend class steps;
    template <class>
    friend class workflow;
    step(steps& of, detail::asked_step& s) : of_(&of), step_(&s) {}

    using undo_retry = std::optional<step_retry>;

    template <class F>
    step undo_with_result(std::string name, F f, undo_retry const& how) const;
    template <class F, class... Args>
    step undo_with(std::string name, undo_retry const& how, F f, Args... args) const;

    /// The retries of an undo without its own policy.
    step_retry until_done() const
    {
        step_retry how{.attempts = (std::numeric_limits<std::uint32_t>::max)()};
        how.backoff.longest = std::clamp(step_->pause_max, how.backoff.first, how.backoff.longest);
        return how;
    }

    steps* of_;
    detail::asked_step* step_;
};

/// The first of several steps; `co_await` gives its place among them.
/// @par Thread safety  as steps.
class first_step {
private:
    friend class steps;
    template <class>
    friend class workflow;
    first_step(steps& of, std::vector<detail::asked_step*> all) : of_(&of), all_(std::move(all)) {}

    steps* of_;
    std::vector<detail::asked_step*> all_;
};

/// A pending continue-as-new; see steps::again.
/// @par Thread safety  as steps.
class begin_again {
private:
    friend class steps;
    template <class>
    friend class workflow;
    begin_again(steps& of, detail::next_round next) : of_(&of), next_(std::move(next)) {}

    steps* of_;
    detail::next_round next_;
};

/** A workflow's context. Everything that may differ between runs goes through it, and is recorded
 *  in the journal.
 *
 *  A step is identified by its name and the number of earlier steps with that name. The code
 *  between steps must be deterministic: it may depend only on arguments and results.
 *
 *  @par Thread safety  only its workflow uses it.
 */
class steps {
public:
    /// For the engine that runs the workflow. The journal must outlive it.
    steps(std::string id, detail::workflow_journal const& journal,
          std::shared_ptr<detail::step_home const> home)
        : id_(std::move(id)),
          journal_(&journal),
          reader_(journal),
          home_(std::move(home)),
          now_(journal.begun),
          random_(journal.seed | 1),
          in_order_(detail::rules_of(journal.format).orders_signals)
    {
    }
    steps(steps const&) = delete;
    steps& operator=(steps const&) = delete;

    /** Begins a step: `f(args...)`, which returns a value or an asio::awaitable. It is called again if the process dies before its result is on
     *  disk, and never after that.
     *
     *  The step keeps `f` and copies of the arguments until its last attempt has returned, which may be after the workflow has ended. So let
     *  a lambda capture the workflow's variables by value.
     */
    template <class F, class... Args>
    auto operator()(std::string name, F f, Args... args)
    {
        constexpr bool fit =
            detail::step_function<F, Args...> && (... && std::is_copy_constructible_v<Args>);
        static_assert(fit, "the arguments do not fit the step: run(name, f, args...) calls "
                           "f(args...) or f(step_info, args...) with const copies of them");
        if constexpr (fit)
            return start(std::move(name), std::move(f), std::move(args)...);
        else
            return step<typename detail::likely_result<F>::type>(*this, ask(std::move(name)));
    }

    /** Changes a state that the program keeps beside its workflows, see basic_workflows::keep. Step
     *  and change are one record on disk: whatever crashes, both happened once or neither did.
     *
     *      auto const left = co_await run.apply<accounts, transfer>("lamps", "taxes", 190);
     *
     *  @param args  the command's fields
     *  @returns     a step that gives the result of `State::apply`
     */
    template <class State, class Command, class... Args>
        requires detail::made_from<Command, Args...>
    auto apply(Args&&... args)
    {
        Command const made{std::forward<Args>(args)...};
        return apply<State>(made);
    }
    /// The same for a whole command.
    template <class State, class Command>
    auto apply(Command const& c)
    {
        using result = typename detail::change_result<State, Command>::type;
        detail::workflow_change change;
        try {
            change = detail::change_of<State>(*home_, c);
        } catch (detail::workflow_diverged const& e) {
            diverged_ = e.what();
        }
        auto& s = ask("change " + change.state);
        s.work = std::make_shared<detail::step_work>();
        s.work->change = std::move(change);
        s.is_change = true;
        s.work->type = detail::fingerprint_of<result>();
        return step<result>(*this, s);
    }

    /** Begins a step for each value: `f(value)`, which the workers of a work_pool do. Needs work_pool.hpp, and a pool that was provided.
     *
     *  @returns  a std::vector of steps, in the order of the values
     */
    template <class Values, class Made, class... Args>
    auto each(std::string const& name, Values const& values, Made (*)(Args...))
    {
        using result = typename detail::step_result<Made>::type;
        constexpr bool fit = requires {
            requires detail::task_function<Made (*)(Args...), Args...>;
            std::size(values);
            detail::to_archive<detail::last_of<Args...>>(*std::ranges::begin(values));
        };
        static_assert(fit, "run.each(name, values, f) needs a container, and a function that takes "
                           "one of its values, or a step_info and one of its values");
        std::vector<step<result>> all;
        if constexpr (fit) {
            all.reserve(std::size(values));
            using value = detail::last_of<Args...>;
            for (auto const& v : values) {
                auto& s = ask(name);
                s.work = std::make_shared<detail::step_work>();
                s.work->is_task = true;
                s.work->type = detail::fingerprint_of<result>();
                s.work->begin = detail::on_worker<result>{name, detail::to_archive<value>(v),
                                                          detail::fingerprint_of<value>()};
                all.push_back({*this, s});
            }
        }
        return all;
    }
    /// Does not compile: it explains that `f` must be a plain function.
    template <class Values, class F>
        requires(!detail::function_pointer<F>)
    std::vector<step<void>> each(std::string const&, Values const&, F)
    {
        static_assert(detail::function_pointer<F>,
                      "run.each(name, values, f) needs a plain function, not a lambda");
        return {};
    }

    /// A durable timer. It ends `d` after now(), even if the process restarts meanwhile. Once the
    /// journal has its deadline, a program with another `d` does not move it.
    step<void> sleep(std::chrono::nanoseconds d)
    {
        auto& s = ask("sleep");
        auto const length =
            std::min<std::int64_t>(d.count(), (std::numeric_limits<std::int64_t>::max)() - now_);
        sleeps_[&s] = {now_ + length, length};
        return {*this, s};
    }

    /** Ends when a signal of this name has arrived. Each signal is kept until the first `co_await`
     *  that wants one of its type, in the order in which they were sent.
     *
     *  `first` takes the one that it names. A signal with a newer class version than T parks the
     *  workflow, so that no timeout wins against it. That needs journals of format 2.
     */
    template <class T>
    step<T> signal(std::string const& name)
    {
        auto waits_as = detail::journal_reader::wait_for(name);
        auto& s = ask(std::move(waits_as), []([[maybe_unused]] detail::workflow_entry const& e) {
            if constexpr (std::is_void_v<T>)
                return true;
            else
                return detail::read_archive<T>(e.result, e.type).has_value();
        });
        if constexpr (!std::is_void_v<T>)
            s.is_newer = &detail::newer_version<T>;
        return {*this, s};
    }

    /// Waits for the first of several steps. Without any, the workflow is parked until it is cancelled.
    template <class... T>
    first_step first(step<T> const&... all)
    {
        return {*this, {all.step_...}};
    }
    /// The same for a vector, to take results as they arrive.
    template <class T>
    first_step first(std::vector<step<T>> const& all)
    {
        std::vector<detail::asked_step*> steps;
        steps.reserve(all.size());
        for (auto const& s : all)
            steps.push_back(s.step_);
        return {*this, std::move(steps)};
    }

    /** Continue-as-new, for long-running workflows. `co_await` ends the workflow here, and restarts
     *  it as `f(args...)`, with the same id and an empty journal.
     *
     *  Signals that no `co_await` took pass to the new run. Nothing is undone. Steps under way end
     *  first, as when the workflow returns.
     */
    template <class T, class... Params, class... Args>
    begin_again again(workflow<T> (*f)(steps&, Params...), Args... args)
    {
        return {*this,
                {reinterpret_cast<void (*)()>(f),
                 detail::arguments_for<std::tuple<Params...>>(std::move(args)...),
                 detail::fingerprint_of<std::tuple<Params...>>()}};
    }
    /// Does not compile: it explains which form `f` must have.
    template <class F, class... Args>
        requires(!detail::is_workflow<F>)
    begin_again again(F, Args...)
    {
        return again(detail::no_workflow<F>());
    }

    /** Sets a text that steps and events carry from now on, such as a trace context: see step_info::context and workflow_event::context.
     *
     *  It is not stored. Take it from the workflow's arguments, so that a replay sets it again.
     */
    void set_context(std::string text) { context_ = std::move(text); }

    /// The workflow's id, which its starter chose.
    std::string const& id() const noexcept { return id_; }
    /// The function's version when the workflow began. Use `if (run.version() < 2)` to keep the old
    /// behaviour for old workflows.
    std::uint32_t version() const noexcept { return journal_->version; }
    /// The time of the workflow's last event, since 1970. It can go back: clocks differ, and a
    /// signal or a cancellation has the time of its call, which may precede an earlier event.
    std::chrono::nanoseconds now() const noexcept { return std::chrono::nanoseconds(now_); }
    /// A deterministic random number: each replay gets the same sequence.
    std::uint64_t random() noexcept
    {
        random_ ^= random_ << 13; // xorshift
        random_ ^= random_ >> 7;
        random_ ^= random_ << 17;
        return random_;
    }

private:
    template <class>
    friend class step;
    template <class>
    friend class workflow;
    friend class detail::workflow_run;

    template <class F, class... Args>
    auto start(std::string name, F f, Args... args)
    {
        using made = decltype(detail::call_step(std::declval<step_info const&>(), f, args...));
        using result = typename detail::step_result<made>::type;
        auto& s = ask(std::move(name));
        s.work = std::make_shared<detail::step_work>();
        s.work->type = detail::fingerprint_of<result>();
        s.work->begin = [f = std::move(f),
                         ... args = std::move(args)](detail::attempt_ptr const& a) {
            auto const& info = a->info;
            try {
                if constexpr (!std::same_as<made, result>)
                    detail::spawn_step<result>(info.home->executor,
                                               detail::call_lasting_step(a->lent, info, f, args...),
                                               a);
                else if constexpr (std::is_void_v<result>)
                    detail::call_step(info, f, args...), a->end({});
                else
                    a->end({.result = detail::to_archive(detail::call_step(info, f, args...))});
            } catch (...) {
                detail::end_failed(a, std::current_exception());
            }
        };
        return step<result>(*this, s);
    }

    detail::asked_step& ask(std::string name,
                            bool (*reads)(detail::workflow_entry const&) = nullptr)
    {
        auto const named = asked_.try_emplace(std::move(name)).first;
        auto const number = static_cast<std::uint32_t>(named->second.size());
        order_.push_back(std::make_unique<detail::asked_step>(&named->first, number));
        auto& s = *order_.back();
        s.reads = reads;
        named->second.push_back(&s);
        under_way_.push_back(&s);
        if (reads && !early_.empty())
            if (auto const early = early_.find({*s.name, number}); early != early_.end())
                give(s, early->second);
        return s;
    }

    /// The place of the entry that ended a step, or of the signal that a wait would take; 0: none.
    detail::entry_place place_of(detail::asked_step const& s)
    {
        if (s.place != 0 || !s.reads || !in_order_)
            return s.place;
        auto const place = reader_.find_signal(*s.name, s.reads);
        return place <= reached_ ? place : 0;
    }

    /** Parks the workflow if this wait would pass over a signal of a newer program, which would take
     *  that signal. `winner` is the place of the entry that ends the `co_await`; 0: none does yet.
     */
    void park_at_newer_signal(detail::asked_step const& s, detail::entry_place winner)
    {
        if (!s.is_newer || s.place != 0 || !detail::rules_of(journal_->format).has_extensions)
            return;
        auto const untaken = reader_.untaken().find(*s.name);
        if (untaken == reader_.untaken().end())
            return;
        for (auto const place : untaken->second) {
            if (winner != 0 && place >= winner)
                return;
            auto const& e = entry(place);
            auto const reads_it = [&](auto* o) {
                return o->reads && o->name == s.name && o->reads(e);
            };
            if (auto const why = s.is_newer(e.result, e.type);
                !why.empty() && std::ranges::none_of(under_way_, reads_it)) {
                if (home_->parks_at_newer_signals && !has_continued(winner))
                    diverged_ = "'" + *s.name + "' is for a newer program: " + why;
                return;
            }
        }
    }
    /// Whether the journal shows that an earlier run got beyond this point. A replay must follow it.
    bool has_continued(detail::entry_place winner) const
    {
        auto const last = reader_.last_step();
        return last > reached_ || (last == reached_ && last == winner && last != 0) ||
               std::ranges::any_of(journal_->attempts,
                                   [this](auto const& a) { return !find(a.name, a.number); });
    }

    /// Ends the wait that has the signal's number, if the type fits. Does nothing once signals go
    /// to the first wait that wants them.
    void give(detail::asked_step& s, detail::entry_place place)
    {
        if (!in_order_ && s.reads(entry(place)))
            end(s, place);
    }
    void end(detail::asked_step& s, detail::entry_place place)
    {
        s.place = place;
        std::erase(under_way_, &s);
    }

    detail::workflow_entry const& entry(detail::entry_place place) const
    {
        return reader_.entry(place);
    }

    detail::asked_step* find(std::string const& name, std::uint32_t number) const
    {
        auto const at = asked_.find(name);
        return at == asked_.end() || at->second.size() <= number ? nullptr : at->second[number];
    }

    std::string key_of(detail::asked_step const& s) const
    {
        std::string key;
        auto const number = std::to_string(s.number);
        key.reserve(id_.size() + s.name->size() + number.size() + (journal_->round == 0 ? 2 : 13));
        detail::add_part(key, id_);
        if (journal_->unique_keys)
            (key += '@') += std::to_string(journal_->identity * 0x9e3779b97f4a7c15 >> 8);
        detail::add_part(key += '/', *s.name);
        (key += '/') += number;
        if (journal_->round != 0)
            (key += '/') += std::to_string(journal_->round);
        return key;
    }

    /// For undos.
    template <class T>
    T result_of(detail::asked_step const& s) const
    {
        auto const& e = entry(s.place);
        return detail::from_archive<T>(e.result, "the result of '" + *s.name + "'", e.type);
    }

    /** Whether a `co_await` of this step can continue, and with which value. An unreadable result
     *  ends the run here, because the user's code could mistake an exception for a failure of the
     *  step.
     */
    template <class T>
    bool take(detail::asked_step& s, std::optional<T>& value)
    {
        auto const place = place_of(s);
        park_at_newer_signal(s, place);
        if (place == 0 || !diverged_.empty())
            return false;
        took(s);
        if (entry(s.place).failed && ++failures_thrown_[&s] > throws_max) {
            diverged_ = "it catches the failure of '" + *s.name + "' in a loop that never waits";
            return false;
        }
        if constexpr (!std::same_as<T, detail::no_value>)
            if (auto const& e = entry(s.place); !e.failed) {
                value = detail::read_archive<T>(e.result, e.type);
                if (!value) {
                    diverged_ = s.is_change && !e.error.empty()
                                    ? "'" + *s.name + "' has taken effect, but " + e.error
                                    : "the result of '" + *s.name +
                                          "' has another type than when it was written";
                    return false;
                }
            }
        return true;
    }
    /// A `co_await` looks at a step that has ended.
    void took(detail::asked_step& s)
    {
        if (s.place == 0)
            end(s, place_of(s));
        if (s.reads)
            reader_.take_signal(*s.name, s.place);
    }

    /// Whether a `co_await` of these throws workflow_cancelled.
    bool is_cancelled(std::span<detail::asked_step* const> all)
    {
        if (throws_ == throws_max)
            diverged_ = "it catches its cancellation in a loop that never waits";
        if (!diverged_.empty())
            return false;
        if (cancelled_ == detail::cancelled::done)
            return all.empty();
        if (cancelled_ != detail::cancelled::waits)
            return cancelled_ != detail::cancelled::none;
        return std::none_of(all.begin(), all.end(), [&](auto* s) {
            return place_of(*s) != 0 || !(s->reads || sleeps_.contains(s));
        });
    }
    void throw_if_cancelled(std::span<detail::asked_step* const> all)
    {
        if (!is_cancelled(all))
            return;
        if (cancelled_ == detail::cancelled::next)
            cancelled_ = detail::rules_of(journal_->format).cancels_once ? detail::cancelled::done
                                                                         : detail::cancelled::waits;
        ++throws_;
        throw workflow_cancelled();
    }

    /// `all` and the objects that `until` refers to are in the coroutine's frame.
    void wait(std::coroutine_handle<> who, std::span<detail::asked_step* const> all,
              std::function<bool()> until)
    {
        throws_ = 0;
        failures_thrown_.clear();
        waiting_ = who;
        awaited_ = all;
        until_ = std::move(until);
    }

    /// A workflow that catches one exception so often without waiting would block the loop.
    static constexpr std::uint32_t throws_max = 10'000;

    std::string id_;
    detail::workflow_journal const* journal_;
    detail::journal_reader reader_;
    detail::entry_place reached_ = 0; ///< The coroutine has received the entries up to here.
    std::shared_ptr<detail::step_home const> home_;
    std::int64_t now_;
    std::uint64_t random_;

    std::vector<std::unique_ptr<detail::asked_step>> order_;        ///< As they were asked for.
    std::vector<detail::asked_step*> under_way_;                    ///< Those that have not ended.
    std::map<std::string, std::vector<detail::asked_step*>> asked_; ///< By name and number.
    std::map<std::pair<std::string, std::uint32_t>, detail::entry_place>
        early_; ///< Places of signals that came before the wait of their number.
    /// Signals go to the first wait that wants them, not to the wait of their number.
    bool in_order_;
    std::map<detail::asked_step const*, detail::sleep_time> sleeps_;
    std::map<detail::asked_step const*, detail::step_undo> undos_;
    std::string context_;
    detail::cancelled cancelled_ = detail::cancelled::none;
    std::uint32_t throws_ = 0; ///< Of workflow_cancelled, since it last waited.
    std::map<detail::asked_step const*, std::uint32_t> failures_thrown_; ///< Likewise.
    std::string diverged_; ///< Why it cannot continue with this program; empty if it can.
    std::coroutine_handle<> waiting_;
    std::span<detail::asked_step* const> awaited_; ///< By `waiting_`.
    std::function<bool()> until_;
    std::optional<detail::next_round> next_;
};

/// For undo().
template <class T>
template <class F>
step<T> step<T>::undo_with_result(std::string name, F f, undo_retry const& how) const
{
    detail::refuse_references<F>();
    constexpr bool fit = std::is_void_v<T> ? detail::step_function<F> : detail::step_function<F, T>;
    static_assert(fit, "an undo takes the result of its step, or nothing if that is void, and may "
                       "take a step_info first");
    if constexpr (fit)
        of_->undos_[step_] = {[s = *this, name = std::move(name), f = std::move(f), how] mutable {
            auto const retry = how.value_or(s.until_done());
            if constexpr (std::is_void_v<T>)
                s.of_->start(name, std::move(f)).retry(retry);
            else
                s.of_->start(name, std::move(f), s.of_->template result_of<T>(*s.step_))
                    .retry(retry);
        }};
    return *this;
}

/// For undo_even_if_failed().
template <class T>
template <class F, class... Args>
step<T> step<T>::undo_with(std::string name, undo_retry const& how, F f, Args... args) const
{
    detail::refuse_references<F>();
    constexpr bool fit =
        detail::step_function<F, Args...> && (... && std::is_copy_constructible_v<Args>);
    static_assert(fit, "undo_even_if_failed(name, f, args...) calls f(args...) or f(step_info, "
                       "args...), without the result of the step");
    if constexpr (fit) {
        auto ask = [s = *this, name = std::move(name), how, f = std::move(f),
                    ... args = std::move(args)] mutable {
            s.of_->start(name, std::move(f), args...).retry(how.value_or(s.until_done()));
        };
        of_->undos_[step_] = {std::move(ask), true};
    }
    return *this;
}

template <class T>
template <class State, class Command>
step<T> step<T>::undo_by(Command const& c) const
{
    of_->undos_[step_] = {
        [s = *this, c] { s.of_->template apply<State>(c).retry(s.until_done()); }};
    return *this;
}

} // namespace perdure

#endif
