// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_KEPT_STATE_HPP
#define PERDURE_DURABLE_KEPT_STATE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/commands.hpp>
#include <perdure/durable/detail/change_watch.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_query.hpp>
#include <perdure/durable/detail/view_check.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/ask.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/** A state that this process keeps: the common base of basic_durable and basic_replicated.
 *
 *  @par Thread safety  As that of the derived class.
 */
template <class State, class Command, class World, class Codec>
class basic_kept_state : public basic_commands<State, Command, World, Codec, detail::state_engine> {
public:
    /** Completes with `f(state, args...)`, which runs on the loop when the state is current. This
     *  form is right with every compiler. For a database_state, `f` runs on another thread.
     *
     *      int const left = co_await shop.async_query(&stock::left, item);
     *      co_await shop.async_query([](stock const& s, std::string const& name) { return s.left(name); }, item);
     *
     *  A durable state is current when it has applied all earlier commands. A replicated state is
     *  current when it has applied every command that any member has acknowledged (a linearizable
     *  read). A majority confirms that, but see replica_options::read_lease. state() does not wait.
     *
     *  @param f     a function, a const member function or a lambda. Its result is
     *               default-constructible and copyable. It must not point into the state, which
     *               may change before the handler runs. So views, pointers and iterators do not compile,
     *               unless the state declares `views_are_constant`.
     *  @param args  are copied. A completion token may follow them, unless `f` would take it.
     *  @returns     a deferred operation, if there is no token
     *  @par Completion signature        void(error_code, R): R is the result of `f`
     *  @par Errors                      closed: not open. unavailable: no majority confirmed it in
     *                                   time. query_threw: `f` threw; if a
     *                                   boost::system::system_error, its code. apply_threw: the
     *                                   state may be half changed; see state_machine. overloaded: 256 MiB
     *                                   of queries wait. Each counts 512 bytes, and its `args`.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends; `f` may still be
     *                                   called. A query of a database is interrupted.
     */
    template <class F, class... Args>
        requires detail::query_with<F, State, Args...>
    [[nodiscard]] auto async_query(F f, Args&&... args)
    {
        detail::refuse_view<State, detail::bound_result<F, State, Args...>>();
        return detail::query_with_arguments<State>(this->engine(), &value_of, std::move(f),
                                                   std::forward<Args>(args)...);
    }

    /// The same for `f(state)`, and with any completion token.
    template <class F, asio::completion_token_for<void(error_code, detail::query_result<F, State>)>
                           Token = asio::deferred_t>
    [[nodiscard]] auto async_query(F&& f, Token&& token = {})
    {
        detail::refuse_view<State, detail::query_result<F, State>>();
        return detail::query(this->engine(), &value_of, std::forward<F>(f),
                             std::forward<Token>(token));
    }

    /// @cond
    template <class F, class Handler>
        requires std::invocable<std::decay_t<F>&, State const&> &&
                 (!asio::completion_token_for<Handler,
                                              void(error_code, detail::query_result<F, State>)>)
    auto async_query(F&&, Handler&&)
    {
        static_assert(false,
                      "the handler must take (perdure::error_code, the result of the query)");
    }
    /// @endcond

    /** Watches the state: waits until it has changed after the position `since`, and gives its
     *  position. Pass the last result, or 0 at first.
     *
     *      for (perdure::position seen = 0;;) {
     *          seen = co_await shop.async_changed(seen);
     *          show(shop.state());
     *      }
     *
     *  You miss no change, but one completion stands for all changes so far. So a slow caller costs
     *  no memory and delays no command. Each applied command of this state is a change, even if
     *  `apply` did nothing, and so is a loaded snapshot. Positions are those of basic_durable::applied
     *  and replicated_status::applied. They mean the same after a restart, and on all members.
     *
     *  It waits while the state opens or takes in a snapshot. A close reports the last changes first.
     *
     *  @par Completion signature        void(error_code, position)
     *  @par Errors                      closed: not open. log_failed, apply_threw, or the error that
     *                                   has stopped this member.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and loses nothing.
     *  @par Complexity                  a batch of commands is linear in the callers that wait.
     */
    template <asio::completion_token_for<void(error_code, position)> Token = asio::deferred_t>
    [[nodiscard]] auto async_changed(position since, Token&& token = {})
    {
        return detail::wait_for_change(this->engine(), since, std::forward<Token>(token));
    }

    /** Waits for the operations in flight, and closes the log, so that the next opening is quick.
     *  It takes no more commands. A close during the opening waits for that to end.
     *
     *  It takes a snapshot, so that the next program need not replay these commands. It takes none
     *  of a database or a failed state, without new commands, or if snapshots are off, a class
     *  version would rise, disk space is short, or it would take over 5 s. If that snapshot fails,
     *  the close still succeeds, and reports an event and a problem. It does not trim the log.
     *
     *  The leader of a group hands over first. So the group continues without a pause, and counts
     *  this member as one that is down.
     *
     *  A backup gets up to four seconds to send its last commands. If it cannot, the close still
     *  succeeds, and reports the event `backup_incomplete`.
     *
     *  @par Completion signature        void(error_code)
     *  @par Per-operation cancellation  none.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return wait_for(&detail::state_engine::close, std::forward<Token>(token));
    }

    /** The state after the last command that was applied here. A group's member may lag, but is
     *  never wrong. The state changes between handlers, never during one.
     *
     *  After an `apply` has thrown, the object is half changed until its rebuild. The handlers of
     *  this object's operations wait for that. If other code calls state() meanwhile, a durable
     *  state or a standby finishes the rebuild first, which blocks the loop.
     *
     *  @throws boost::system::system_error with errc::apply_threw: a group's member is being
     *          rebuilt, or the state has stopped while it was half changed. async_query waits instead.
     */
    State const& state() const
    {
        static_assert(!database_state<State>,
                      "a database changes on another thread; read it with async_query");
        if (this->engine()->state().is_half_changed) [[unlikely]]
            this->engine()->host().rebuild_now();
        return value_of(*this->engine());
    }

    /// The number of commands in flight: submitted here and not applied yet.
    std::size_t under_way() const noexcept { return started().status().under_way; }

    /// The error of the last background snapshot, or of the trim after it; none if both succeeded.
    /// The log is kept while snapshots fail.
    error_code snapshot_error() const noexcept { return this->engine()->status().snapshot_error; }

    /// The present faults of this state, its backups and its group, with causes and remedies. Empty
    /// if none is known, and unless it is open. durable_options::on_health reports the changes.
    std::vector<health_problem> problems() const { return this->engine()->check_health(); }

    /// The ids of the keys that this machine's log and snapshots still need. Unset unless the state is
    /// open and could list its snapshots. A backup needs old keys longer: see backup_status::needed_keys.
    std::optional<std::set<std::uint32_t>> needed_keys() const
    {
        return this->engine()->host().needed_keys();
    }

    /// The number of remembered clients of async_execute_once.
    std::size_t clients() const noexcept { return this->engine()->status().clients; }

    /// The log's counters since it was opened.
    wal_counters counters() const { return started().host().metrics().log.counters; }

protected:
    /// Owns the engine, and abandons it on destruction.
    explicit basic_kept_state(std::shared_ptr<detail::state_engine> e)
        : basic_kept_state::basic_commands(std::move(e))
    {
    }

    /// Starts an operation of the engine with a completion token.
    template <class... Results, class Token>
    auto wait_for(void (detail::state_engine::*operation)(detail::arriving<Results...>&),
                  Token&& token)
    {
        return detail::ask_uncancellable<Results...>(
            this->engine(),
            [operation](detail::state_engine& e, auto& who) { (e.*operation)(who); },
            std::forward<Token>(token));
    }

private:
    detail::state_engine const& started() const
    {
        this->engine()->start_own_calls();
        return *this->engine();
    }
    static State const& value_of(detail::state_engine const& e) noexcept
    {
        return static_cast<detail::typed_state<State> const&>(e.state()).value;
    }
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
