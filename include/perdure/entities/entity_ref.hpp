// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_ENTITY_REF_HPP
#define PERDURE_ENTITIES_ENTITY_REF_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/state_query.hpp>
#include <perdure/durable/detail/view_check.hpp>
#include <perdure/entities/detail/entity_commands.hpp>
#include <perdure/entities/detail/shard_calls.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/last_token.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/mp11/algorithm.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace perdure {

/** The entity of one key, as `bank["ann"]` gives it. The entity need not exist.
 *
 *      bool const paid = co_await bank["ann"].async_execute(pay{"bob", 100});
 *      long const cents = co_await bank["bob"].async_query(&account::balance);
 *
 *  It is a value that stays right when the entity moves. Its operations do not need it any more once
 *  they are made. They have the errors of the durable, replicated or sharded state that the entities
 *  run on.
 *
 *  @par Thread safety  Any thread.
 */
template <class State, class Engine>
class entity_ref {
    using entity = typename State::entity;
    using variant = typename State::variant;

    /// The only kind of command also takes whatever converts to it.
    template <class Given>
    using kind_of = std::conditional_t<std::variant_size_v<variant> == 1,
                                       std::variant_alternative_t<0, variant>, std::decay_t<Given>>;

public:
    /// The entity's key.
    std::string const& key() const noexcept { return key_; }

    /** Executes one kind of command, and completes with the result of that `apply`. The entity appears
     *  with its first command.
     *
     *  @par Completion signature        void(error_code, R), or void(error_code) if `apply` returns nothing
     *  @par Errors                      It had no effect: apply_threw, or the code that `apply` threw;
     *                                   overloaded: see entity_options::waiting_max.
     *  @par Per-operation cancellation  terminal, partial: the wait ends, and the command continues.
     */
    template <int&..., class Given, class Token = asio::deferred_t>
    [[nodiscard]] auto async_execute(Given&& command, Token&& token = {}) const
    {
        return start<kind_of<Given>>(nullptr, std::forward<Given>(command),
                                     std::forward<Token>(token));
    }
    /// The same for `Kind{args...}`, as a deferred operation.
    template <class Kind, class... Args>
    [[nodiscard]] auto async_execute(Args&&... args) const
    {
        return start<Kind>(nullptr, Kind{std::forward<Args>(args)...}, asio::deferred);
    }

    /** The same with an idempotency key, as basic_commands::async_execute_once. Each entity has its own
     *  such keys. One that `overloaded` has refused can be used again.
     *
     *  @par Errors  invalid_argument: the idempotency key is empty, or has over 253 bytes together with key().
     */
    template <int&..., class Given, class Token = asio::deferred_t>
    [[nodiscard]] auto async_execute_once(std::string_view idempotency_key, Given&& command,
                                          Token&& token = {}) const
    {
        return start<kind_of<Given>>(detail::entity_idempotency_key(key_, idempotency_key),
                                     std::forward<Given>(command), std::forward<Token>(token));
    }
    /// The same for `Kind{args...}`, as a deferred operation.
    template <class Kind, class... Args>
    [[nodiscard]] auto async_execute_once(std::string_view idempotency_key, Args&&... args) const
    {
        return async_execute_once(idempotency_key, Kind{std::forward<Args>(args)...});
    }

    /** Completes with `f(entity, args...)`, once the entity has all acknowledged commands (a
     *  linearizable read). For an unknown key, `f` gets a new entity, and none is created.
     *
     *  Sharded entities copy the entity to this process for that. If it is large, list its queries as
     *  a state does: see has_queries. These run in its shard.
     *
     *  @param f     a const member function, a pointer to a member, or a lambda. It runs on the executor
     *  @param args  are copied. A completion token may follow them, unless `f` would take it.
     *  @par Completion signature        void(error_code, R): R is the result of `f`
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <class F, class... Args>
    [[nodiscard]] auto async_query(F f, Args&&... args) const
    {
        detail::refuse_view<entity, detail::bound_result<F, entity, Args...>>();
        auto const start = [&]<class Token, class... Values>(Token&& token, Values&&... values) {
            return this->query(std::forward<Token>(token), std::move(f),
                               std::forward<Values>(values)...);
        };
        if constexpr (detail::query_and_token<F, entity, std::decay_t<Args>&...>)
            return detail::with_token_first(start, std::forward<Args>(args)...);
        else
            return start(asio::deferred, std::forward<Args>(args)...);
    }

    /// As async_query, for a copy of the entity; nothing if it does not exist.
    template <asio::completion_token_for<void(error_code, std::optional<entity>)> Token =
                  asio::deferred_t>
    [[nodiscard]] auto async_get(Token&& token = {}) const
    {
        return detail::ask_entity<State, false>(engine_, key_, std::nullopt, std::identity(),
                                                std::forward<Token>(token));
    }

private:
    template <class, class, class, class, template <class...> class>
    friend class basic_entities;

    entity_ref(std::shared_ptr<Engine> e, std::string key)
        : engine_(std::move(e)), key_(std::move(key))
    {
    }

    template <class Kind, class Identity, class Given, class Token>
    auto start(Identity identity, Given&& command, Token&& token) const
    {
        constexpr auto index = boost::mp11::mp_find<variant, Kind>::value;
        static_assert(
            index != std::variant_size_v<variant>,
            "pass one of the entity's kinds of commands, because each has its own result; "
            "for a std::variant, use std::visit");
        using result = typename State::template apply_of<Kind>::result;
        detail::refuse_view<entity, result>();
        return detail::execute_entity_command<State, detail::own_entity_commands + index, result>(
            engine_, key_, std::move(identity), {{}, key_, Kind(std::forward<Given>(command))},
            std::forward<Token>(token));
    }

    template <class Token, class F, class... Args>
    auto query(Token&& token, F f, Args&&... args) const
    {
        if constexpr (std::is_same_v<Engine, detail::state_engine>) {
            auto read = [key = key_, bound = detail::bind_query<entity>(
                                         std::move(f), std::forward<Args>(args)...)](
                            State const& s) mutable { return s.read(key, bound); };
            return detail::query(engine_, &detail::state_in<State>, std::move(read),
                                 std::forward<Token>(token), key_.size());
        } else {
            using result = std::decay_t<detail::bound_result<F, entity, Args...>>;
            constexpr bool may_be_listed = detail::may_list_query<entity, F>;
            std::optional<detail::shard_query> listed;
            if constexpr (may_be_listed) {
                if (detail::number_of_query<entity>(f)) {
                    auto const own = detail::encoded_query<entity>(f, args...);
                    listed =
                        detail::encoded_query<State>(&State::ask, key_, own.number, own.arguments);
                }
            }
            auto finish =
                [bound = detail::bind_query<entity>(std::move(f), std::forward<Args>(args)...)](
                    std::optional<entity> copy) mutable -> result {
                return bound(std::as_const(copy ? *copy : copy.emplace()));
            };
            return detail::ask_entity<State, may_be_listed>(
                engine_, key_, std::move(listed), std::move(finish), std::forward<Token>(token));
        }
    }

    std::shared_ptr<Engine> engine_;
    std::string key_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
