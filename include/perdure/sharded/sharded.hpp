// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_SHARDED_HPP
#define PERDURE_SHARDED_SHARDED_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/commands/made_command.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/clients/encoded_query.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/sharded_engine.hpp>
#include <perdure/sharded/key.hpp>
#include <perdure/sharded/node.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/sharded/shard.hpp>
#include <perdure/sharded/status.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/// The answer of one shard to basic_sharded::async_query_all.
template <class Result>
struct shard_result {
    error_code error{}; ///< As that of basic_shard::async_query.
    Result value{};     ///< Empty if there is an error.
};

/** A replicated state that is divided into shards, which spread over the nodes and move by
 *  themselves. Each shard is a group with its own `State`.
 *
 *      perdure::sharded<usage, record> meters(io, {.directory = "data", .self = 1,
 *          .nodes = {{1, "10.0.0.1:7001"}, {2, "10.0.0.2:7001"}, {3, "10.0.0.3:7001"}},
 *          .network = {.security = perdure::secret("meters.secret")}});
 *      co_await meters.async_open();
 *      co_await meters[tenant].async_execute(tenant, 120); // the key chooses the shard
 *      long const total = co_await meters[tenant].async_query(&usage::total, tenant);
 *
 *  State and Command are those of a basic_replicated_client: the state declares `exactly_once`, and
 *  lists its `queries`. Any node takes any call.
 *
 *  @par Commands       Calls are linearizable within each shard. Concurrent ones take effect in any
 *                      order. The errors are those of basic_replicated_client, and `closed`.
 *  @par Failures       A shard works while a majority of its copies do. Calls need neither the
 *                      map's store nor a current map.
 *  @par Memory         the states of this node's copies, sharded_options::memory, and
 *                      sharded_options::bytes_waiting_max.
 *  @par Thread safety  async_ functions and `[]`: any thread. All others, and destruction: on its executor,
 *                      which must be a strand if several threads run the loop.
 *
 *  To the others, destroying it looks like a crash. Its operations end with `operation_aborted`.
 *  Object and loop may be destroyed in any order.
 */
template <class State, class Command, class World, class Codec>
class basic_sharded {
    static_assert(detail::has_apply<State, Command>,
                  "State needs a member apply that takes a Command const&, all of it if that is a "
                  "std::variant; see perdure/durable/state_machine.hpp");
    static_assert(exactly_once_state<State>,
                  "a node repeats commands for other nodes' shards, so State needs `static "
                  "constexpr bool exactly_once = true;`");

    using engine = detail::sharded_engine;
    using change_kind = detail::node_request::kind;

public:
    /// The type of the executor on which operations run.
    using executor_type = typename detail::executor_of_world<World>::type;
    /// The result of applying a command: apply_result.
    using result_type = detail::checked_apply_result<State, Command>;
    /// `void(error_code, result_type)`, or `void(error_code)` if applying a command returns nothing.
    using execute_signature = typename detail::execute_result<result_type>::signature;

    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_sharded(Source&& source, sharded_options const& options)
        : engine_(detail::make_sharded_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>()))
    {
    }

    /// The same for states that `make` constructs: see state_factory.
    template <world_source<World> Source, state_factory<State> Factory>
    basic_sharded(Source&& source, sharded_options const& options, Factory make)
        : engine_(detail::make_sharded_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>(std::move(make))))
    {
    }

    /// The executor of the World, or of the source that this object was constructed from.
    executor_type get_executor() const noexcept
    {
        return detail::unerased<executor_type>(engine_.shared()->executor());
    }

    /** Recovers this node's copies from its disk, and connects to the others. Call it once, before
     *  anything else. It does not wait for other nodes.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      as basic_replicated::async_open, for the first copy that
     *                                   fails; what() names its directory. locked. wrong_member,
     *                                   wrong_cluster: the directory is another node's. wrong_type:
     *                                   it holds a state that is not sharded. invalid_argument:
     *                                   its cluster has another number of shards.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask(
            engine_.shared(), [](engine& e, auto who) { e.open(std::move(who)); },
            std::forward<Token>(token));
    }

    /** Waits for the calls in flight, hands over the shards that this node leads, and closes its
     *  copies. They stay this node's, so a restart moves no data.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      closed: it was not open.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return detail::ask(
            engine_.shared(), [](engine& e, auto who) { e.close(std::move(who)); },
            std::forward<Token>(token));
    }

    // -- calls

    /// The shard of this key, which takes the calls.
    basic_shard<State, Command, Codec> operator[](shard_key key) const
    {
        return {engine_.shared(), key};
    }

    /// `(*this)[key].async_execute(args...)`, for a whole command or all fields of `Made`.
    template <class Made = Command, class... Args>
    [[nodiscard]] auto async_execute(shard_key key, Args&&... args)
    {
        require_all_fields<Made, Args...>();
        return (*this)[key].template execute<Made>(nullptr, std::forward<Args>(args)...);
    }

    /// `(*this)[key].async_execute_once(idempotency_key, args...)`. It does not compile if `key` is a
    /// text, because the two could be swapped.
    template <class Made = Command, class... Args>
    [[nodiscard]] auto async_execute_once(shard_key key, std::string_view idempotency_key,
                                          Args&&... args)
    {
        require_all_fields<Made, Args...>();
        return (*this)[key].template execute<Made>(std::string(idempotency_key),
                                                   std::forward<Args>(args)...);
    }

    /// @cond
    template <class Made = Command, std::convertible_to<std::string_view> Text, class... Args>
    auto async_execute_once(Text&&, Args&&...)
    {
        static_assert(false,
                      "name the shard first, as in meters[tenant].async_execute_once(request, "
                      "command), so that the two keys cannot be swapped");
    }
    /// @endcond

    /// `(*this)[key].async_query(query, args...)`.
    template <class Query, class... Args>
    [[nodiscard]] auto async_query(shard_key key, Query query, Args&&... args)
    {
        return (*this)[key].async_query(query, std::forward<Args>(args)...);
    }

    /** Calls a query on every shard (scatter-gather). The shards answer at different moments.
     *
     *  @par Completion signature        void(error_code, std::vector<shard_result<R>>), by shard
     *  @par Errors                      only if no shard was asked: closed, or unavailable without a
     *                                   map. Each result has its shard's error.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <class Query, class... Args>
    [[nodiscard]] auto async_query_all(Query query, Args&&... args)
    {
        if constexpr (sizeof...(Args) != 0 && !std::invocable<Query, State const&, Args...>)
            return detail::start_with_last(
                [&]<class... Values>(Values&&... values) {
                    return this->query_all(query, std::forward<Values>(values)...);
                },
                std::forward<Args>(args)...);
        else
            return query_all(query, std::forward<Args>(args)...);
    }

    // -- nodes

    /** Adds a node, or replaces its address, and its zone and weight unless they have their defaults.
     *  That also takes a drain back. It completes when the map has the node; the copies follow once
     *  the node runs.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      timed_out: the map could not be changed within `patience`,
     *                                   or still may be; a retry is safe. invalid_argument: refused
     *                                   without effect, and what() gives the reason. closed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_add_node(sharded_node const& node, Token&& token = {})
    {
        return change({change_kind::add, node}, std::forward<Token>(token));
    }

    /// Moves all copies off a node, which may be down, and removes it from the map. It completes when
    /// the node may be switched off, however long that takes. It fails like async_add_node, and is
    /// refused if fewer working nodes than sharded_options::copies would be left, or if the cluster
    /// has never had this one.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_drain(member_id node, Token&& token = {})
    {
        return change({change_kind::drain, {.id = node}}, std::forward<Token>(token));
    }

    /// Changes sharded_node::weight. It completes and fails like async_add_node.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_set_weight(member_id node, double weight, Token&& token = {})
    {
        return change({change_kind::set_weight, {.id = node, .weight = weight}},
                      std::forward<Token>(token));
    }

    /// Lets a cluster that perdure 0.8.0 has founded spread its copies evenly, as newer ones do. It
    /// completes and fails like async_add_node, and is refused until all nodes are upgraded.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_rebalance(Token&& token = {})
    {
        return change({change_kind::rebalance}, std::forward<Token>(token));
    }

    /** Disaster recovery: lets each shard that has lost its majority continue from its best remaining
     *  copy, and the map too. Acknowledged commands that this copy lacks are lost.
     *
     *  It completes when those shards work again, however long that takes. The `lost` nodes are then
     *  drained. If all shards and the map have a majority, nothing changes.
     *
     *  @param lost  all nodes that do not run. Those that run with an empty or older disk are not lost.
     *
     *  @par Completion signature        void(error_code, recovered_shards)
     *  @par Errors                      invalid_argument: refused without effect, because a `lost`
     *                                   node answers, or another one does not; what() names it.
     *                                   timed_out: it may still take effect; a retry is safe. closed.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <
        asio::completion_token_for<void(error_code, recovered_shards)> Token = asio::deferred_t>
    [[nodiscard]] auto async_recover(std::vector<member_id> lost, Token&& token = {})
    {
        return detail::ask<recovered_shards>(
            engine_.shared(),
            [lost = std::move(lost)](engine& e, auto who) { e.recover(lost, std::move(who)); },
            std::forward<Token>(token));
    }

    /// The nodes, the shards with their leaders and moves, and the problems. Linear in the shards.
    sharded_status status() const { return engine_->status(); }
    /// The present faults that this node knows of. `storage.on_health` reports the changes.
    std::vector<health_problem> problems() const { return status().problems; }
    /// This node's listening address, as "host:port". Empty for a client.
    std::string address() const { return engine_->address(); }

    /// Gives the engine to backups and metrics.
    friend std::shared_ptr<engine> const& engine_of(basic_sharded const& s)
    {
        return s.engine_.shared();
    }

private:
    /// Converts to the type of any field.
    struct any_field {
        template <class T>
        operator T() const;
    };

    template <class Made, class... Fields>
    struct are_all_fields
        : std::bool_constant<(sizeof...(Fields) != 0 || std::is_empty_v<Made>) &&
                             (!std::is_aggregate_v<Made> ||
                              !requires {
        Made{std::declval<Fields>()..., any_field()}; })> {};

    template <class Made, class... Args>
    static consteval bool has_all_fields()
    {
        if constexpr (std::same_as<Made, Command> &&
                      detail::is_command<Command, execute_signature, Args...>)
            return true;
        else if constexpr (detail::fields_and_token<Made, Command, execute_signature, Args...>)
            return detail::without_last<are_all_fields, Made, Args...>::value;
        else
            return are_all_fields<Made, Args...>::value;
    }
    /// Otherwise a call without a key would take its first field as the key, and shift the others.
    template <class Made, class... Args>
    static auto require_all_fields()
    {
        static_assert(has_all_fields<Made, Args...>(),
                      "async_execute(key, ...) needs the whole command after the key, or all its "
                      "fields; apply does not get the key. Write meters[key].async_execute(...)");
    }

    template <class Query, class... Args>
    auto query_all(Query query, Args&&... args)
    {
        return detail::with_encoded_query<State>(
            [this](auto result, std::uint32_t number, std::vector<std::byte> arguments) {
                using result_t = typename decltype(result)::type;
                return detail::ask<std::vector<shard_result<result_t>>>(
                    engine_.shared(),
                    [q = detail::shard_query{number, std::move(arguments)}](engine& e, auto who) {
                        e.count_shards([&e, q, who](error_code ec, std::uint32_t shards) {
                            ec ? who->complete_all(ec, {}) : gather<result_t>(e, q, shards, who);
                        });
                    },
                    asio::deferred);
            },
            query, std::forward<Args>(args)...);
    }

    template <class Result>
    static void gather(engine& e, detail::shard_query q, std::uint32_t shards,
                       detail::waiting<std::vector<shard_result<Result>>> const& who)
    {
        struct gathered {
            std::vector<shard_result<Result>> results;
            std::uint32_t missing;
        };
        auto const all = detail::new_shared<gathered>();
        all->results.resize(all->missing = shards);
        q.is_wanted = [who] { return !who->empty(); };
        for (std::uint32_t n = 0; n != shards; ++n) {
            q.answer = [all, n, who](error_code ec, std::span<std::byte const> answer) {
                if (ec == asio::error::operation_aborted)
                    return who->complete_all(ec, {});
                all->results[n].value = detail::decode_query_result<Result>(answer, ec);
                all->results[n].error = ec;
                if (--all->missing == 0)
                    who->complete_all({}, std::move(all->results));
            };
            e.query(shard_key::of_shard(n), q);
        }
    }

    template <class Token>
    auto change(detail::node_request what, Token&& token)
    {
        return detail::ask(
            engine_.shared(),
            [what = std::move(what)](engine& e, auto who) { e.change(what, std::move(who)); },
            std::forward<Token>(token));
    }

    detail::owned_engine<engine> engine_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/sharded/detail/sharded_runner.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
