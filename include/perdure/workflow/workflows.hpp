// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORKFLOWS_HPP
#define PERDURE_WORKFLOW_WORKFLOWS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/commands/made_command.hpp>
#include <perdure/durable/detail/state_query.hpp>
#include <perdure/durable/detail/view_check.hpp>
#include <perdure/fwd.hpp>
#include <perdure/workflow/detail/workflow_engine.hpp>
#include <perdure/workflow/result.hpp>
#include <perdure/workflow/workflow.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

template <class Result>
struct signature_with {
    using type = void(error_code, Result);
};
template <>
struct signature_with<void> {
    using type = void(error_code);
};
/// The completion signature of async_apply.
template <class State, class Command>
using change_signature =
    typename signature_with<typename change_result<State, Command>::type>::type;

/// The arguments are one for each of a workflow's parameters, and then a completion token.
template <std::size_t Parameters, class... Args>
concept start_with_token =
    sizeof...(Args) == Parameters + 1 && last_is_token<void(error_code, bool), Args...>;

} // namespace detail

/** Coroutines that outlive their process (durable execution): each resumes where it was when the
 *  process died.
 *
 *      perdure::workflows orders(io, {.directory = "orders"});
 *      orders.add("buy", 1, buy);                                        // name and version
 *      std::cout << co_await orders.async_open() << '\n';                // interrupted workflows resume
 *      co_await orders.async_start("order-17", buy, order);              // the id makes it happen once
 *      auto const result = co_await orders.async_result("order-17");
 *
 *  A step's result is on disk before the coroutine receives it. After a start the coroutine runs
 *  from its beginning: steps that ended give their results at once, the others begin again. All
 *  workflows share one log, and steps that end together one sync.
 *
 *  @par Memory         journals of all workflows that live.
 *  @par Errors         a write error other than a full disk stops all workflows. Waiting and later
 *                      calls get that error; a new object resumes them.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  Cancelling an operation of this class ends only the wait, never a workflow. To cancel a
 *  workflow, call async_cancel.
 *
 *  Destroying it stops its workflows where they are. Object and loop may be destroyed in any order.
 */
template <class World>
class basic_workflows {
    using engine = detail::workflow_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_workflows(Source&& source, workflow_options options)
        : engine_(detail::make_workflow_engine(
              detail::erase_source<World>(std::forward<Source>(source)), std::move(options)))
    {
    }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Provides a service to steps, such as a client of another system. step_info::service finds it
     *  by its type. Call it before opening.
     *
     *  The service must live as long as steps run.
     */
    template <class T>
    void provide(T& service)
    {
        engine_->provide(typeid(T), &service);
    }

    /** Names a function that runs as a workflow, before opening.
     *
     *  Raise the version when the function's behaviour changes, and keep the old behaviour for
     *  workflows of older versions: `if (run.version() < 2)`.
     */
    template <class T, class... Args>
    void add(std::string name, std::uint32_t version, workflow<T> (*f)(steps&, Args...))
    {
        constexpr bool values = (... && !std::is_reference_v<Args>);
        static_assert(
            values,
            "a workflow's arguments are values: what a reference means is gone after a restart");
        if constexpr (values)
            engine_->add(
                {std::move(name), version, reinterpret_cast<void (*)()>(f),
                 [f](steps& run, detail::workflow_journal const& j) {
                     return std::apply(
                         [&](auto&... args) { return f(run, std::move(args)...).release(); },
                         as_lvalue(detail::from_archive<std::tuple<Args...>>(
                             j.arguments, "the arguments", j.arguments_type)));
                 }});
    }
    /// Does not compile: it explains which form the function must have.
    template <class F>
        requires(!detail::is_workflow<F>)
    void add(std::string name, std::uint32_t version, F)
    {
        add(std::move(name), version, detail::no_workflow<F>());
    }

    /** Keeps a state of your own beside the workflows, in the same log, before opening. Their steps
     *  change it by steps::apply, and other code by async_apply.
     *
     *      struct accounts { long apply(transfer const&); void serialize(auto& archive, unsigned); };
     *      bank.keep<accounts, transfer>("accounts");
     *
     *  @tparam State     see state_machine. With strong_apply, a command that throws fails only its
     *                    step or its call
     *  @tparam Commands  the types of its commands; add new ones at the end
     *  @param  name      by which it is found on disk
     */
    template <class State, class... Commands>
    void keep(std::string name)
    {
        static_assert((... && state_machine<State, Commands>),
                      "State needs a member apply that takes a Command const&, all of it if that "
                      "is a std::variant; see perdure/durable/state_machine.hpp");
        engine_->keep(detail::own_state_type_of<State, Commands...>(std::move(name)));
    }

    /// The state after the last change that is on disk. The reference stays valid until the
    /// workflows are closed. @throws std::logic_error if none of this type is kept.
    template <class State>
    State const& state() const
    {
        return *static_cast<State const*>(engine_->own_state(typeid(State)));
    }

    /** Completes with `f(state, args...)` for a state that is kept, as
     *  basic_kept_state::async_query does. In a group, it sees every change that any member has
     *  acknowledged.
     *
     *      long const cents = co_await bank.async_query<accounts>(&accounts::balance, "ann");
     *
     *  @returns  a deferred operation, unless a completion token follows the arguments
     *  @par Errors                      as there; query_threw also if no state of this type is
     *                                   kept.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`; `f` may still be called.
     */
    template <class State, class F, class... Args>
    [[nodiscard]] auto async_query(F&& f, Args&&... args)
    {
        auto const state_of = [](engine const& e) -> State const& {
            return *static_cast<State const*>(e.own_state(typeid(State)));
        };
        detail::refuse_view<State, detail::bound_result<F, State, Args...>>();
        return detail::query_with_arguments<State>(engine_.shared(), state_of, std::forward<F>(f),
                                                   std::forward<Args>(args)...);
    }

    /** Changes a state that is kept, outside of any workflow.
     *
     *  @returns  a deferred operation
     *  @par Completion signature        void(error_code, R), or void(error_code): R is the result
     *                                   of `State::apply`
     *  @par Errors                      as basic_durable::async_execute. result_forgotten: it took
     *                                   effect, but its result cannot be saved or loaded.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the change may still take effect.
     */
    template <class State, class Command>
    [[nodiscard]] auto async_apply(Command const& c)
    {
        using result = typename detail::change_result<State, Command>::type;
        auto submit = [change = detail::change_of<State>(engine_.shared()->home(), c)](
                          engine& e, auto const& waiting) {
            e.change(change, [waiting](error_code ec,
                                       [[maybe_unused]] std::vector<std::byte> const& r) {
                if constexpr (std::is_void_v<result>) {
                    waiting->complete_all(ec);
                } else {
                    auto value = ec ? std::nullopt : detail::read_archive<result>(r);
                    if (!ec && !value)
                        ec = detail::explained(errc::result_forgotten,
                                               "async_apply: the change has taken effect, but the "
                                               "type of its result cannot save or load that value");
                    waiting->complete_all(ec, value ? std::move(*value) : result());
                }
            });
        };
        if constexpr (std::is_void_v<result>)
            return detail::ask<>(engine_, std::move(submit), asio::deferred);
        else
            return detail::ask<result>(engine_, std::move(submit), asio::deferred);
    }
    /// The same for the command `Command{args...}`.
    template <class State, class Command, class... Args>
        requires detail::made_from<Command, Args...>
    [[nodiscard]] auto async_apply(Args&&... args)
    {
        Command const made{std::forward<Args>(args)...};
        return async_apply<State>(made);
    }
    /// The same with a completion token after the command.
    template <class State, class Command,
              asio::completion_token_for<detail::change_signature<State, Command>> Token>
    [[nodiscard]] auto async_apply(Command const& c, Token&& token)
    {
        return async_apply<State>(c)(std::forward<Token>(token));
    }
    /// The same with a completion token after the command's fields.
    template <class State, class Command, class... Args>
        requires detail::fields_and_token<Command, Command,
                                          detail::change_signature<State, Command>, Args...>
    [[nodiscard]] auto async_apply(Args&&... args)
    {
        return detail::start_with_last(
            [&]<class... Values>(Values&&... values) {
                return this->template async_apply<State, Command>(std::forward<Values>(values)...);
            },
            std::forward<Args>(args)...);
    }

    /** Reads the journals, and resumes all workflows. Call it once, before anything else.
     *
     *  @par Completion signature        void(error_code, workflow_report)
     *  @par Errors                      as basic_durable::async_open
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the opening continues.
     */
    template <
        asio::completion_token_for<void(error_code, workflow_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask<workflow_report>(
            engine_, [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Begins a workflow. It is on disk when this completes.
     *
     *  @param id      the idempotency key. A second start with the same id has no effect, so you
     *                 can retry, until workflow_options::ids_kept others have ended
     *  @returns       a deferred operation, unless a completion token follows the arguments
     *  @par Completion signature        void(error_code, bool): whether it began now
     *  @par Errors                      asio::error::invalid_argument: the function was not added.
     *                                   As basic_durable::async_execute.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the workflow may still start.
     *                                   Repeating the call is safe.
     */
    template <class T, class... Params, class... Args>
    [[nodiscard]] auto async_start(std::string id, workflow<T> (*f)(steps&, Params...),
                                   Args... args)
    {
        return start(std::move(id), f, std::move(args)...);
    }
    /// @cond
    template <class T, class Param, class... Params>
    [[nodiscard,
      deprecated("the workflow's arguments are missing, so it would get empty values: pass "
                 "one for each parameter of its function after steps&")]] auto
    async_start(std::string id, workflow<T> (*f)(steps&, Param, Params...))
    {
        return start(std::move(id), f);
    }
    /// @endcond
    /// Does not compile: it explains which form the function must have.
    template <class F, class... Args>
        requires(!detail::is_workflow<F>)
    [[nodiscard]] auto async_start(std::string id, F, Args...)
    {
        return async_start(std::move(id), detail::no_workflow<F>());
    }

    /** Sends a signal to a workflow, even if the workflow does not wait for it yet. A signal that
     *  has another type than the workflow waits for is left for another wait, and list() shows it.
     *
     *  @par Completion signature        void(error_code, bool): false: there is no such workflow,
     *                                   or its coroutine had ended
     *  @par Errors                      timed_out, operation_aborted: the outcome is unknown, for
     *                                   example because only a silent member has the workflow's
     *                                   version. As basic_durable::async_execute.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the signal may still be delivered.
     */
    template <class Value,
              asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_signal(std::string id, std::string name, Value const& value,
                                    Token&& token = {})
    {
        return async_signal_once({}, std::move(id), std::move(name), value,
                                 std::forward<Token>(token));
    }
    /// As async_signal, with an idempotency key, for a sender that retries when it gets no answer.
    /// Signals with the same name and key count once. The last million keys outlive steps::again.
    template <class Value,
              asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_signal_once(std::string key, std::string id, std::string name,
                                         Value const& value, Token&& token = {})
    {
        detail::workflow_entry e{.what = detail::workflow_entry::kind::signal};
        e.name = std::move(name);
        e.error = std::move(key);
        e.result = detail::to_archive(value);
        e.type = detail::fingerprint_of<Value>();
        return tell(std::move(id), std::move(e), std::forward<Token>(token));
    }
    /// @cond
    template <std::size_t N,
              asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard, deprecated("no wait for text takes an array of char: send a std::string")]] auto
    async_signal(std::string id, std::string name, char const (&value)[N], Token&& token = {})
    {
        return async_signal_once<char[N]>({}, std::move(id), std::move(name), value,
                                          std::forward<Token>(token));
    }
    template <std::size_t N,
              asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard, deprecated("no wait for text takes an array of char: send a std::string")]] auto
    async_signal_once(std::string key, std::string id, std::string name, char const (&value)[N],
                      Token&& token = {})
    {
        return async_signal_once<char[N]>(std::move(key), std::move(id), std::move(name), value,
                                          std::forward<Token>(token));
    }
    /// @endcond

    /** Cancels a workflow: its steps under way are stopped, and its next `co_await` throws
     *  workflow_cancelled. If the exception leaves the workflow, its steps are undone. A workflow
     *  that catches it can wait again, to clean up. A second call has no effect.
     *
     *  @par Completion signature        void(error_code, bool): false: there is no such workflow,
     *                                   or it was too late to cancel it
     *  @par Errors                      operation_aborted: the workflows stopped before that was
     *                                   known. As async_signal.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the workflow may still be
     *                                   cancelled.
     */
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_cancel(std::string id, Token&& token = {})
    {
        return tell(std::move(id), {.what = detail::workflow_entry::kind::cancel, .number = 1},
                    std::forward<Token>(token));
    }

    /** Ends a workflow at once, even a parked one. Its attempts are told to stop, no more of its
     *  code runs, and **nothing is undone**. Its result is the failure "terminated: " and `reason`.
     *
     *  @par Completion signature        void(error_code, bool): false: there is no such workflow
     *  @par Errors                      unsupported_version: a member cannot read the journals
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the workflow may still end.
     */
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_terminate(std::string id, std::string reason, Token&& token = {})
    {
        return detail::ask<bool>(
            engine_,
            [id = std::move(id), reason = std::move(reason)](engine& e, auto who) mutable {
                e.terminate(std::move(id), reason, std::move(who));
            },
            std::forward<Token>(token));
    }

    /** An operator's decision (heuristic decision) on a step or undo that keeps failing. The step
     *  is not tried again, and fails with its last error.
     *
     *  @param step  its name, as list() has it in `failing`
     *  @par Completion signature        void(error_code, bool): false: no such step is failing
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the step may still be given up.
     */
    template <asio::completion_token_for<void(error_code, bool)> Token = asio::deferred_t>
    [[nodiscard]] auto async_give_up(std::string id, std::string step, Token&& token = {})
    {
        return detail::ask<bool>(
            engine_,
            [id = std::move(id), step = std::move(step)](engine& e, auto who) mutable {
                e.give_up(std::move(id), step, std::move(who));
            },
            std::forward<Token>(token));
    }

    /** Waits until a workflow has ended. On one machine, a call during the opening waits for that.
     *
     *  @par Completion signature        void(error_code, workflow_result)
     *  @par Errors                      result_forgotten: there is none of this id, or it ended
     *                                   long ago. closed. The error that stopped the workflows.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and the workflow continues.
     */
    template <
        asio::completion_token_for<void(error_code, workflow_result)> Token = asio::deferred_t>
    [[nodiscard]] auto async_result(std::string id, Token&& token = {})
    {
        return detail::ask<workflow_result>(
            engine_,
            [id = std::move(id)](engine& e, auto who) mutable {
                e.result(std::move(id), std::move(who));
            },
            std::forward<Token>(token));
    }

    /** Stops all workflows where they are, and closes the log. Running steps are told to stop, and
     *  run again after the next opening. Steps that are marked once() may finish. It waits for both
     *  up to workflow_options::stop_timeout.
     *
     *  @par Completion signature        void(error_code)
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends with
     *                                   `operation_aborted`, and closing continues.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask<>(
            engine_, [](engine& e, auto who) { e.close(std::move(who)); },
            std::forward<Token>(token));
    }

    /// The status of all live workflows, including those that are parked. In a group, only the
    /// member that runs them lists them. It replays each one that waits, and blocks the loop meanwhile.
    std::vector<workflow_status> list() const { return list_from({}, ~std::size_t{}); }
    /// One page of list(): at most `count_max` workflows in the order of their ids, from `first_id`
    /// on. It replays only these. For the next page, append a zero byte to the last id.
    std::vector<workflow_status> list_from(std::string const& first_id, std::size_t count_max) const
    {
        return engine_->list(first_id, count_max);
    }
    /// The part of list() that may need an operator: workflows that are parked, have a failing step,
    /// or have an attempt older than `age_max`. It returns the first `count_max` in the order of
    /// their ids, and replays none.
    std::vector<workflow_status> list_stuck(std::chrono::nanoseconds age_max,
                                            std::size_t count_max) const
    {
        return engine_->list_stuck(age_max, count_max);
    }

    /// This process's counters since opening. In a group, the leader counts ends, steps and undos.
    workflow_counters counters() const { return engine_->counters(); }

    /// The encryption keys that the journals still need: see basic_kept_state::needed_keys.
    std::optional<std::set<std::uint32_t>> needed_keys() const
    {
        auto const* const journals = engine_->journals();
        return journals != nullptr ? journals->host().needed_keys() : std::nullopt;
    }

    /// Gives the engine to rehearse().
    friend detail::state_engine const* engine_of(basic_workflows const& w)
    {
        return w.engine_->journals();
    }
    /// Gives the numbers of workflows to collect_metrics().
    friend detail::workflow_census census_of(basic_workflows const& w)
    {
        return w.engine_->census();
    }

protected:
    /// For derived classes that keep journals elsewhere.
    explicit basic_workflows(std::shared_ptr<detail::workflow_engine> e) : engine_(std::move(e)) {}
    /// The engine that runs the workflows.
    detail::workflow_engine const& inner() const noexcept { return *engine_; }
    /// Keeps its calls in order with those of its group.
    void share_starts(detail::call_target const& with) { engine_->starts = with.starts; }

private:
    template <class T>
    static T& as_lvalue(T&& value)
    {
        return static_cast<T&>(value); // C++23 would return the name as an rvalue.
    }

    template <class T, class... Params, class... Args>
    auto start(std::string id, workflow<T> (*f)(steps&, Params...), Args&&... args)
    {
        using values = std::tuple<std::decay_t<Params>...>;
        detail::next_round first{reinterpret_cast<void (*)()>(f),
                                 detail::arguments_for<values>(std::forward<Args>(args)...),
                                 detail::fingerprint_of<values>()};
        return detail::ask<bool>(
            engine_,
            [id = std::move(id), first = std::move(first)](engine& e, auto who) mutable {
                e.start(std::move(id), first, std::move(who));
            },
            asio::deferred);
    }

    template <class T, class... Params, class... Args>
        requires detail::start_with_token<sizeof...(Params), Args...>
    auto start(std::string id, workflow<T> (*f)(steps&, Params...), Args&&... args)
    {
        return detail::start_with_last(
            [&]<class... Values>(Values&&... values) {
                return this->start(std::move(id), f, std::forward<Values>(values)...);
            },
            std::forward<Args>(args)...);
    }

    template <class Token>
    auto tell(std::string id, detail::workflow_entry what, Token&& token)
    {
        return detail::ask<bool>(
            engine_,
            [id = std::move(id), what = std::move(what)](engine& e, auto who) mutable {
                e.tell(std::move(id), std::move(what), std::move(who));
            },
            std::forward<Token>(token));
    }

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/workflow/detail/make_workflow_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
