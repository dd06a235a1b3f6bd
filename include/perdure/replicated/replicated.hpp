// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REPLICATED_HPP
#define PERDURE_REPLICATED_REPLICATED_HPP

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/made_command.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/replicated_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/report.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

namespace perdure {

/** A state that survives the loss of machines: each member of a group has a copy, and a command counts once a majority has it on disk.
 *
 *  State and Command are those of a `durable` state; see state_machine.hpp. `apply` has to come to the same on every machine: it
 *  depends on state and command alone, not on time, chance, addresses or the order of an unordered container.
 *
 *      perdure::replicated<counter, long> total(io, {.directory = "counter", .self = 1,
 *          .members = {{1, "10.0.0.1:7001"}, {2, "10.0.0.2:7001"}, {3, "10.0.0.3:7001"}}});
 *      co_await total.async_open();            // needs this member's own disk only
 *      co_await total.async_execute(5);        // on the disks of a majority, then applied; from any member
 *      long const now = co_await total.async_query([](counter const& c) { return c.value; });
 *
 *  Members find out by themselves who leads, and send it their commands. Without a majority nothing is lost and nothing goes on:
 *  commands and queries wait, as long as `patience` says.
 *
 *  @par Failures       as docs/replicated.md says: machines stop and come back, disks lose what they had, networks lose, delay,
 *                      repeat and reorder messages, and fall apart in any way. Members that lie are not tolerated, nor are
 *                      strangers who can reach the ports, unless peer_link_options::security keeps them out.
 *  @par Memory         the state, and the log's end, as replica_options says.
 *  @par Thread safety  Distinct objects: safe. One object: use it from its executor; on a loop with several threads give
 *                      it a strand.
 *
 *  Destroying it is what a crash is to the group: its operations end with `operation_aborted`, and commands under way may take
 *  effect or not. Object and loop may be destroyed in any order.
 */
template <class State, class Command, class World, class Codec>
class basic_replicated {
    static_assert(std::default_initializable<State> && std::movable<State>,
                  "State needs a default constructor, which makes the state before the first "
                  "command, and a move "
                  "constructor");
    static_assert(state_machine<State, Command>,
                  "State needs a member apply that takes a Command const&, all of it if that is a "
                  "std::variant; see perdure/durable/state_machine.hpp");
    static_assert(command_codec<Codec, Command>,
                  "Codec needs static functions encode and decode for Command; see command_codec");

    using engine = detail::state_engine;

public:
    using executor_type = typename detail::executor_of_world<World>::type;
    using result_type = apply_result<State, Command>; ///< What applying a command gives.
    /// `void(error_code, result_type)`, or `void(error_code)` if applying a command gives nothing.
    using execute_signature = typename detail::execute_result<result_type>::signature;

    /// Touches nothing. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_replicated(Source&& source, replicated_options options)
        : basic_replicated(detail::make_replicated_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>()))
    {
    }

    /** In the group of another state: one directory, port, log and list of members for both.
     *
     *      perdure::replicated<shop, change> stock(io, {.directory = "shop", .self = 1, .members = {...}});
     *      perdure::replicated<accounts, transfer> bank(stock, "accounts");
     *      perdure::coordination locks(stock, "locks");
     *      co_await stock.async_open();
     *
     *  All members construct the same states, before the group is opened. Opening one of them opens the group; async_open of the others waits
     *  until it is open. Closing or destroying `group` ends it for all; closing or destroying this one ends its own operations.
     *  Snapshots hold all states.
     *
     *  @param group  a `replicated`, `coordination` or `replicated_workflows`
     *  @param name   by which the log and snapshots know this state, of at most 255 bytes
     *  @throws std::invalid_argument: the name is taken or empty, or the group was opened
     */
    template <detail::in_group<executor_type> Other>
    basic_replicated(Other const& group, std::string const& name)
        : basic_replicated(detail::make_state_beside(group_of(group).group->world(),
                                                     group_of(group), name,
                                                     detail::types_of<State, Command, Codec>()))
    {
    }

    /// What other states that join its group need.
    friend detail::replicated_engine group_of(basic_replicated const& r)
    {
        return {r.engine_.shared(), r.group_};
    }

    /// What rehearse() needs.
    friend detail::state_engine const* engine_of(basic_replicated const& r) { return &*r.engine_; }

    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_->executor());
    }

    /** Brings this member's part back from its disk, and joins the others. Once, before anything else.
     *
     *  It does not wait for anybody. What the disk lost is fetched from the other members.
     *
     *  @par Completion signature        void(error_code, replicated_report)
     *  @par Errors                      as wal::async_open and snapshot_store::async_load_newest; cannot_decode,
     *                                   unsupported_version: what is there is of another type or a newer program; what the system
     *                                   says if it cannot listen. already_open, closed: this is not the first time, and changed
     *                                   nothing.
     *  @par Per-operation cancellation  none.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <
        asio::completion_token_for<void(error_code, replicated_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, replicated_report)>(
            [](auto handler, std::shared_ptr<engine> const& e,
               std::shared_ptr<detail::replicated_group> const& group) {
                group->open(*e, detail::make_waiter<engine::arriving<replicated_report>>(
                                    std::move(handler), e->executor(), std::monostate()));
            },
            token, engine_.shared(), group_);
    }

    /** Makes a command count for the whole group, applies it here, and completes with its result.
     *
     *  It takes effect once, whatever happens to messages and leaders, as long as this member lives.
     *
     *  In a coroutine, give what the command is made from (below), or a command that has a name; see basic_durable.
     *
     *  @par Completion signature        execute_signature
     *  @par Errors                      It had no effect: unavailable: no majority could be reached in time, or this member was
     *                                   removed; too_large; overloaded; cannot_encode (or what its type threw); closed.
     *                                   timed_out: it left this member and may have taken effect, or may still:
     *                                   async_execute_once settles it. result_forgotten: it took effect, and its result is
     *                                   not known here. apply_threw, or the code that `apply` threw, as with `durable`.
     *  @par Per-operation cancellation  none.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline. Handlers
     *                                   run in the order in which the commands were given.
     */
    template <asio::completion_token_for<execute_signature> Token = asio::deferred_t>
    [[nodiscard]] auto async_execute(Command command, Token&& token = {})
    {
        return asio::async_initiate<Token, execute_signature>(initiate_execute{engine_, {}}, token,
                                                              std::move(command));
    }

    /// The same for `Command{args...}`, or one of its alternatives: right in every coroutine, with every compiler.
    template <class Made = Command, class... Args>
        requires detail::makes_command<Made, Command, execute_signature, Args...>
    [[nodiscard]] auto async_execute(Args&&... args)
    {
        return async_execute(detail::make_command<Command, Made>(std::forward<Args>(args)...),
                             asio::deferred);
    }

    /** As async_execute, for a command that a client may give again, to any member, because it got no answer: it takes effect once,
     *  and completes with the same result each time.
     *
     *  The rules for clients and their numbers are those of basic_durable::async_execute_once.
     *
     *  @par Errors  as async_execute, and result_forgotten, session_expired and invalid_argument as there.
     */
    template <asio::completion_token_for<execute_signature> Token = asio::deferred_t>
        requires exactly_once_state<State>
    [[nodiscard]] auto async_execute_once(client_command from, Command command, Token&& token = {})
    {
        return asio::async_initiate<Token, execute_signature>(initiate_execute{engine_, from},
                                                              token, std::move(command));
    }

    /// The same for `Command{args...}`, or one of its alternatives, as with async_execute.
    template <class Made = Command, class... Args>
        requires exactly_once_state<State> &&
                 detail::makes_command<Made, Command, execute_signature, Args...>
    [[nodiscard]] auto async_execute_once(client_command from, Args&&... args)
    {
        return async_execute_once(
            from, detail::make_command<Command, Made>(std::forward<Args>(args)...), asio::deferred);
    }

    /** Asks the state when it holds every result that any member gave before now: `f(State const&)`, on the loop.
     *
     *  A majority has to confirm that; see replica_options::read_lease for the way without. state() asks nobody.
     *
     *  @par Completion signature        void(error_code, R): what `f` returns; R is default-constructible and copyable.
     *  @par Errors                      unavailable: nobody confirmed it in time; closed; query_threw: `f` threw; if a
     *                                   boost::system::system_error, its code. apply_threw: see basic_durable.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends; `f` may still be called.
     *  @par Executor                    the handler's associated executor, else get_executor(); never inline.
     */
    template <class F, asio::completion_token_for<
                           void(error_code, std::decay_t<std::invoke_result_t<F&, State const&>>)>
                           Token = asio::deferred_t>
    [[nodiscard]] auto async_query(F f, Token&& token = {})
    {
        using result = std::decay_t<std::invoke_result_t<F&, State const&>>;
        return asio::async_initiate<Token, void(error_code, result)>(
            [](auto handler, std::shared_ptr<engine> const& e, F question) {
                auto waiting =
                    std::make_shared<waiter_queue<void(error_code, result)>>(e->executor());
                waiting->push(std::move(handler));
                e->when_current([raw = e.get(), waiting,
                                 question = std::move(question)](error_code ec) mutable {
                    try {
                        if (!ec)
                            return waiting->complete_all({}, question(value_of(*raw)));
                    } catch (...) {
                        ec = detail::code_of(std::current_exception(), errc::query_threw);
                    }
                    waiting->complete_all(ec, result());
                });
            },
            token, engine_.shared(), std::move(f));
    }

    // -- members; from any of them

    /** Takes a member in, or gives it another address or role. Completes when it has it (a voter: when it has caught up), and the voters
     *  that answer know that.
     *
     *  Start the new member with itself and the others in its options. To replace a machine that is gone, start a new one with the
     *  old id and an empty directory: it is taken in by itself.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      timed_out: it is not so yet; asking again is safe. asio::error::invalid_argument: it cannot
     *                                   be, and nothing was changed. closed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_add_member(member_address member,
                                        member_role role = member_role::voter, Token&& token = {})
    {
        return wish({detail::member_wish::kind::add, member.id, role, std::move(member.address)},
                    std::forward<Token>(token));
    }
    /// Takes a member out. As async_add_member.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_remove_member(member_id who, Token&& token = {})
    {
        return wish({detail::member_wish::kind::remove, who, member_role::voter, {}},
                    std::forward<Token>(token));
    }
    /// Has a voter lead, before its machine or another one is taken down, say. As async_add_member.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_hand_over(member_id to, Token&& token = {})
    {
        return wish({detail::member_wish::kind::lead, to, member_role::voter, {}},
                    std::forward<Token>(token));
    }

    /** Waits for what is under way, hands leadership over, and closes. The group goes on without a pause, and counts this member as one
     *  that is down.
     *
     *  @par Completion signature        void(error_code)
     *  @par Per-operation cancellation  none.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(wait_for<>{engine_, &engine::close},
                                                             token);
    }

    /// This member's copy, as far as it has come: perhaps behind the others, never wrong. Changes between, never during, handlers.
    State const& state() const noexcept { return value_of(*engine_); }

    /// Who leads, who lags, and why nobody leads.
    replicated_status status() const { return group_->status(); }

    /// Where other members connect, as their options name it: of use with a port that the system chose.
    std::string address() const { return group_->address(); }

protected:
    /// On an engine that a derived class has made.
    explicit basic_replicated(detail::replicated_engine e)
        : engine_(std::move(e.state)), group_(std::move(e.group))
    {
    }

private:
    static State const& value_of(engine const& e) noexcept
    {
        return static_cast<detail::state_of<State> const&>(e.state()).value;
    }

    struct initiate_execute {
        std::shared_ptr<engine> by;
        std::optional<client_command> from;
        void operator()(auto handler, Command command) const
        {
            auto& waiting = detail::make_waiter<detail::waiting_command<State, Command, Codec>>(
                std::move(handler), by->executor(), &command);
            by->execute(waiting, waiting, from ? &*from : nullptr);
        }
    };

    // Has a handler wait for an operation of the engine.
    template <class... Results>
    struct wait_for {
        std::shared_ptr<engine> by;
        void (engine::*operation)(engine::arriving<Results...>&);
        void operator()(auto handler) const
        {
            ((*by).*operation)(detail::make_waiter<engine::arriving<Results...>>(
                std::move(handler), by->executor(), std::monostate()));
        }
    };

    template <class Token>
    auto wish(detail::member_wish w, Token&& token)
    {
        return asio::async_initiate<Token, void(error_code)>(
            [](auto handler, std::shared_ptr<engine> const& e,
               std::shared_ptr<detail::replicated_group> const& group,
               detail::member_wish const& what) {
                group->change(what, detail::make_waiter<engine::arriving<>>(
                                        std::move(handler), e->executor(), std::monostate()));
            },
            token, engine_.shared(), group_, std::move(w));
    }

    detail::owned_engine<engine> engine_;
    std::shared_ptr<detail::replicated_group> group_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/make_replicated_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#endif
