// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_SHARD_CALLS_HPP
#define PERDURE_ENTITIES_DETAIL_SHARD_CALLS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/commands/listed_queries.hpp>
#include <perdure/durable/detail/commands/start_command.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_of.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/entities/detail/entity_commands.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/clients/encoded_query.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/associator.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/mp11/algorithm.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

// The calls of a shard, in one form for both engines. A state that is not sharded is the only shard.

namespace perdure::detail {

inline void execute_in(state_engine& e, shard_key, waiting_operation& who, any_command& command)
{
    e.execute(who, command, nullptr);
}
inline void execute_in(sharded_engine& e, shard_key key, waiting_operation& who,
                       any_command& command)
{
    e.execute(who, command, nullptr, key);
}

template <class State>
State const& state_in(state_engine const& e) noexcept
{
    return static_cast<typed_state<State> const&>(e.state()).value;
}

template <class State>
void query_in(state_engine& e, shard_key, shard_query q)
{
    auto const bytes = q.arguments.size();
    e.query(bytes, [&e, q = std::move(q)](error_code ec) {
        memory_source in(q.arguments);
        memory_sink out;
        try {
            if (!ec)
                detail::answer_query(state_in<State>(e), q.number, in, out);
        } catch (...) {
            ec = code_of(std::current_exception(), errc::query_threw);
        }
        q.answer(ec, out.bytes());
    });
}
template <class State>
void query_in(sharded_engine& e, shard_key key, shard_query q)
{
    e.query(key, std::move(q));
}

template <class F>
void count_shards_of(state_engine&, F f)
{
    f(error_code(), 1);
}
template <class F>
void count_shards_of(sharded_engine& e, F f)
{
    e.count_shards(std::move(f));
}

/// Whether the state lists a query of this type.
template <class State, class Query>
concept may_list_query =
    has_queries<State> &&
    boost::mp11::mp_contains<std::remove_const_t<decltype(State::queries)>, Query>::value;

/// The bytes of a call of one of State::queries.
template <class State, class Query, class... Args>
shard_query encoded_query(Query query, Args&&... args)
{
    return with_encoded_query<State>(
        [](auto, std::uint32_t number, std::vector<std::byte> arguments) {
            return shard_query{number, std::move(arguments)};
        },
        query, std::forward<Args>(args)...);
}

/// Gets the outcome of a query of one entity, which is nothing if a copy of an unknown one was wanted.
template <class Value>
using entity_reply = shared_function<void(error_code, std::optional<Value>)>;

/// Sends a call of State::copy or State::ask, whose answer has the bytes of a `Value`.
template <class State, class Value, class Engine>
void query_entity(Engine& e, std::string const& key, shard_query q, entity_reply<Value> reply)
{
    q.answer = [reply = std::move(reply)](error_code ec, std::span<std::byte const> bytes) {
        std::optional<Value> value;
        if (auto const answer = decode_query_result<typename State::answer>(bytes, ec))
            value = decode_query_result<Value>(*answer, ec);
        reply(ec, std::move(value));
    };
    query_in<State>(e, key, std::move(q));
}

/// During an upgrade, the shard may have newer classes than this program. The list of the own ones is
/// long, so only a second query carries it.
template <class State, class Engine>
void copy_entity(std::shared_ptr<Engine> const& engine, std::string const& key,
                 std::function<bool()> const& is_wanted, entity_reply<typename State::entity> reply)
{
    using entity = typename State::entity;
    auto const request = [key, is_wanted](known_classes const& known) {
        auto q = encoded_query<State>(&State::copy, key, known);
        q.is_wanted = is_wanted;
        return q;
    };
    auto check = [weak = std::weak_ptr(engine), key, request,
                  reply = std::move(reply)](error_code ec, std::optional<entity> copy) {
        auto const e = weak.lock();
        if (ec != errc::unsupported_version || !e)
            return reply(ec, std::move(copy));
        run_on(e->executor(), [e, key, request, reply] {
            known_classes known;
            for (auto const& c : noted_versions())
                known.emplace_back(c.name, c.version);
            query_entity<State, entity>(*e, key, request(known), reply);
        });
    };
    query_entity<State, entity>(*engine, key, request({}), std::move(check));
}

/// Completes a caller with `finish(value)`, which may throw.
template <class Value, class Result, class Finish>
entity_reply<Value> reply_to(waiting<Result> who, Finish finish)
{
    return [who = std::move(who), finish = std::move(finish)](error_code ec,
                                                              std::optional<Value> value) mutable {
        Result found{};
        try {
            if (!ec)
                found = finish(std::move(value));
        } catch (...) {
            ec = code_of(std::current_exception(), errc::query_threw);
        }
        if (!who->empty()) // The program's function may have cancelled the call.
            who->complete_front(ec, std::move(found));
    };
}

/// Completes with the result of a call of State::ask, or without one, with `finish(optional<entity>)`.
template <class State, bool MayBeListed, class Engine, class Finish, class Token>
auto ask_entity(std::shared_ptr<Engine> const& engine, std::string key,
                std::optional<shard_query> listed, Finish finish, Token&& token)
{
    using entity = typename State::entity;
    using result = std::decay_t<std::invoke_result_t<Finish&, std::optional<entity>>>;
    return ask<result>(
        engine,
        [engine, key = std::move(key), listed = std::move(listed),
         finish = std::move(finish)](Engine&, waiting<result> who) mutable {
            auto const is_wanted = [who] { return !who->empty(); };
            if constexpr (MayBeListed) {
                if (listed) {
                    listed->is_wanted = is_wanted;
                    auto const take = [](std::optional<result> r) { return std::move(r).value(); };
                    return query_entity<State, result>(*engine, key, std::move(*listed),
                                                       reply_to<result>(who, take));
                }
            }
            copy_entity<State>(engine, key, is_wanted, reply_to<entity>(who, std::move(finish)));
        },
        std::forward<Token>(token));
}

/// Asks all shards for a list, and completes with the first `size` of all elements, or with the first error.
template <class State, class Element, class Engine, class Order, class Token>
auto ask_all_shards(std::shared_ptr<Engine> const& engine, shard_query query, std::size_t size,
                    Order order, Token&& token)
{
    using list = std::vector<Element>;
    struct gathered {
        list first;
        std::uint32_t missing = 0;
    };
    auto const gather = [=](Engine& e, shard_query q, std::uint32_t shards, waiting<list> who) {
        q.is_wanted = [who] { return !who->empty(); };
        q.answer = [=, all = std::make_shared<gathered>(list(), shards)](
                       error_code ec, std::span<std::byte const> bytes) {
            auto more = decode_query_result<list>(bytes, ec);
            if (ec)
                return who->complete_all(ec, {});
            list both;
            std::ranges::merge(all->first, more, std::back_inserter(both), {}, order, order);
            both.resize((std::min)(both.size(), size));
            all->first = std::move(both);
            if (--all->missing == 0)
                who->complete_all({}, all->first);
        };
        for (std::uint32_t n = 0; n != shards; ++n)
            query_in<State>(e, shard_key::of_shard(n), q);
    };
    return ask<list>(
        engine,
        [gather, q = std::move(query)](Engine& e, waiting<list> who) {
            count_shards_of(e, [gather, &e, q, who](error_code ec, std::uint32_t shards) {
                ec ? who->complete_all(ec, {}) : gather(e, q, shards, who);
            });
        },
        std::forward<Token>(token));
}

/// Gives a caller's handler the alternative `Index` of an entity_result.
template <class Handler, std::size_t Index, class Result>
struct result_handler {
    Handler handler;

    void operator()(error_code ec, [[maybe_unused]] auto all)
    {
        if constexpr (std::is_void_v<Result>) {
            std::move(handler)(ec);
        } else {
            auto* const own = std::get_if<Index>(&all.value);
            // An idempotency key may have come with another kind of command, and is not always compared.
            if (!ec && !own)
                ec = errc::key_reused;
            std::move(handler)(ec, ec ? Result() : std::move(*own));
        }
    }
};

/// Starts the alternative `Index` of the state's commands. The identity is null, or an idempotency key.
template <class State, std::size_t Index, class Result, class Engine, class Identity, class Token>
auto execute_entity_command(std::shared_ptr<Engine> const& engine, shard_key key, Identity identity,
                            std::variant_alternative_t<Index, typename State::command> alternative,
                            Token&& token)
{
    using command = typename State::command;
    auto const start = []<class Handler>(Handler handler, std::shared_ptr<Engine> const& e,
                                         Identity once, command c, [[maybe_unused]] shard_key to) {
        start_command<State, command, archive_command_codec<command>, Engine> const go;
        result_handler<Handler, Index, Result> converting{std::move(handler)};
        if constexpr (std::is_same_v<Engine, sharded_engine>)
            go(std::move(converting), e, std::move(once), std::move(c), to);
        else
            go(std::move(converting), e, std::move(once), std::move(c));
    };
    return asio::async_initiate<Token, typename execute_result<Result>::signature>(
        initiation(engine, start), token, std::move(identity),
        command(std::in_place_index<Index>, std::move(alternative)), key);
}

} // namespace perdure::detail

/// The caller's executor, allocator and cancellation slot still count.
template <template <class, class> class Associator, class Handler, std::size_t Index, class Result,
          class Default>
struct boost::asio::associator<Associator, perdure::detail::result_handler<Handler, Index, Result>,
                               Default> : Associator<Handler, Default> {
    static typename Associator<Handler, Default>::type
    get(perdure::detail::result_handler<Handler, Index, Result> const& h,
        auto const&... candidate) noexcept
    {
        return Associator<Handler, Default>::get(h.handler, candidate...);
    }
};

#include <perdure/detail/restore_qt_macros.hpp>

#endif
