// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_SHARD_HPP
#define PERDURE_SHARDED_SHARD_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/commands.hpp>
#include <perdure/durable/detail/commands/made_command.hpp>
#include <perdure/durable/detail/commands/start_command.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/view_check.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/clients/encoded_query.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/last_token.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure {

/** The shard of one key in a basic_sharded, as `meters[tenant]` gives it. It has the calls of a
 *  basic_replicated_client, with their errors and `closed`.
 *
 *      co_await meters[tenant].async_execute_once(request, used);
 *
 *  It is a cheap value that stays right when the shard moves. Its operations do not need it any more
 *  once they are made. Calls fail with `closed` after the node is closed or destroyed.
 *
 *  @par Thread safety  Any thread.
 */
template <class State, class Command, class Codec>
class basic_shard {
    using engine = detail::sharded_engine;

    template <class Made, class... Args>
    static constexpr bool are_fields =
        !std::same_as<Made, Command> ||
        !detail::is_command<Command,
                            typename detail::execute_result<
                                detail::checked_apply_result<State, Command>>::signature,
                            Args...>;

public:
    /// The result of applying a command: apply_result.
    using result_type = detail::checked_apply_result<State, Command>;
    /// `void(error_code, result_type)`, or `void(error_code)` if applying a command returns nothing.
    using execute_signature = typename detail::execute_result<result_type>::signature;

    /** Executes `Made{args...}`, and completes with its result, as basic_commands::async_execute.
     *
     *  @param args  the fields of `Made`. A completion token may follow.
     *  @returns     a deferred operation, if there is no token
     *  @par Completion signature        execute_signature
     *  @par Per-operation cancellation  terminal, partial: the wait ends, and the command continues.
     */
    template <class Made = Command, class... Args>
        requires are_fields<Made, Args...>
    [[nodiscard]] auto async_execute(Args&&... args) const
    {
        return execute<Made>(nullptr, std::forward<Args>(args)...);
    }
    /// The same for a whole command.
    template <asio::completion_token_for<execute_signature> Token = asio::deferred_t>
    [[nodiscard]] auto async_execute(Command command, Token&& token = {}) const
    {
        return start(nullptr, std::move(command), std::forward<Token>(token));
    }

    /// The same with an idempotency key, or a client's number, as basic_commands::async_execute_once.
    /// Each shard remembers its own, so repeat a command on the same shard, through any node. A
    /// client numbers its commands for each shard.
    template <class Made = Command, command_identity Identity = client_command, class... Args>
        requires are_fields<Made, Args...>
    [[nodiscard]] auto async_execute_once(Identity const& identity, Args&&... args) const
    {
        return execute<Made>(detail::own_identity(identity), std::forward<Args>(args)...);
    }
    /// The same for a whole command.
    template <asio::completion_token_for<execute_signature> Token = asio::deferred_t,
              command_identity Identity = client_command>
    [[nodiscard]] auto async_execute_once(Identity const& identity, Command command,
                                          Token&& token = {}) const
    {
        return start(detail::own_identity(identity), std::move(command),
                     std::forward<Token>(token));
    }

    /** Calls a query, as basic_replicated_client::async_query does (a linearizable read).
     *
     *  @param query  a const member function that State::queries lists
     *  @param args   its arguments. A completion token may follow.
     *  @par Completion signature        void(error_code, R): R is the query's result
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <class Query, class... Args>
    [[nodiscard]] auto async_query(Query query, Args&&... args) const
    {
        if constexpr (detail::query_and_token<Query, State, Args...>)
            return detail::start_with_last(
                [&]<class... Values>(Values&&... values) {
                    return this->async_query(query, std::forward<Values>(values)...);
                },
                std::forward<Args>(args)...);
        else
            return detail::with_encoded_query<State>(
                [this](auto result, std::uint32_t number, std::vector<std::byte> arguments) {
                    return this->template ask<typename decltype(result)::type>(
                        {number, std::move(arguments)});
                },
                query, std::forward<Args>(args)...);
    }

private:
    template <class, class, class, class>
    friend class basic_sharded;

    basic_shard(std::shared_ptr<engine> e, shard_key key) : engine_(std::move(e)), key_(key) {}

    template <class Made, class Identity, class... Args>
    auto execute(Identity identity, Args&&... args) const
    {
        if constexpr (!are_fields<Made, Args...>)
            return start(std::move(identity), std::forward<Args>(args)...);
        else if constexpr (detail::braces_make<Made, Command, Args...>)
            return start(std::move(identity),
                         detail::make_command<Command, Made>(std::forward<Args>(args)...));
        else if constexpr (detail::fields_and_token<Made, Command, execute_signature, Args...>)
            return detail::with_token_first(
                [&]<class Token, class... Values>(Token&& token, Values&&... values) {
                    return this->start(
                        std::move(identity),
                        detail::make_command<Command, Made>(std::forward<Values>(values)...),
                        std::forward<Token>(token));
                },
                std::forward<Args>(args)...);
        else
            static_assert(false,
                          "async_execute takes a command or its fields in their order, and perhaps "
                          "a handler for (perdure::error_code, the result of apply)");
    }

    template <class Identity, class Token = asio::deferred_t>
    auto start(Identity identity, Command command, Token&& token = {}) const
    {
        detail::refuse_view<State, result_type>();
        return asio::async_initiate<Token, execute_signature>(
            detail::initiation(engine_, detail::start_command<State, Command, Codec, engine>()),
            token, std::move(identity), std::move(command), key_);
    }

    template <class Result>
    auto ask(detail::shard_query query) const
    {
        return detail::ask<Result>(
            engine_,
            [key = key_, q = std::move(query)](engine& e, auto who) mutable {
                q.answer = [who](error_code ec, std::span<std::byte const> answer) {
                    auto result = detail::decode_query_result<Result>(answer, ec);
                    who->complete_all(ec, std::move(result));
                };
                q.is_wanted = [who] { return !who->empty(); };
                e.query(key, std::move(q));
            },
            asio::deferred);
    }

    std::shared_ptr<engine> engine_;
    shard_key key_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
