// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CLIENT_HPP
#define PERDURE_REPLICATED_CLIENT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/commands.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/detail/clients/client_engine.hpp>
#include <perdure/replicated/detail/clients/encoded_query.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/deferred.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure {

/** A client of a replicated state: executes commands and queries from a process that is not a
 *  member. It has no disk and no copy of the state.
 *
 *      perdure::replicated_client<shop, change> stock(io, {.members = {{1, "10.0.0.1:7001"}, {2, "10.0.0.2:7001"}},
 *          .network = {.security = perdure::secret("orders.secret")}});
 *      co_await stock.async_execute("lamp", 3);
 *      int const left = co_await stock.async_query(&shop::left, "lamp");
 *
 *  It connects to the members' own ports with its first call. If a member cannot serve, it
 *  retries on another one, and the command still takes effect once. For that, State::exactly_once
 *  must be true. See basic_commands for the functions that execute commands.
 *
 *  It follows members that move, and never switches to another group that gets one of their
 *  addresses. So construct a new client if the group was founded again. It also avoids members whose
 *  state has never had the class `State`: see replicated_client_options::type. If all listed members
 *  are such, calls fail with wrong_type.
 *
 *  @par Commands       Concurrent commands take effect in any order. These errors mean no effect:
 *                      unavailable: no member with a majority answered in time; overloaded;
 *                      too_large; unsupported_version: a member's program is older, or has no such
 *                      state; cannot_decode, wrong_type: its commands are of another type.
 *                      timed_out: it may have taken effect, or may still; async_execute_once
 *                      settles it. result_forgotten: it took effect, and its result is not known.
 *  @par Memory         replicated_client_options::bytes_waiting_max, and a connection to each member.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  Destroying it ends its connections, and its operations with `operation_aborted`. Object and loop
 *  may be destroyed in any order.
 */
template <class State, class Command, class World, class Codec>
class basic_replicated_client
    : public basic_commands<State, Command, World, Codec, detail::client_engine> {
    static_assert(exactly_once_state<State>,
                  "a client repeats commands, so State needs `static constexpr bool exactly_once = "
                  "true;`, in the members too");

public:
    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_replicated_client(Source&& source, replicated_client_options options)
        : basic_replicated_client::basic_commands(detail::make_client_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::command_types_of<State, Command, Codec>()))
    {
    }

    /** Calls the query with these arguments on a member whose state has all commands that were
     *  acknowledged before now (a linearizable read).
     *
     *  @param query  a const member function that State::queries lists: see has_queries
     *  @returns      a deferred operation
     *  @throws std::invalid_argument if it is not listed. Exceptions from encoding the arguments
     *  propagate.
     *  @par Completion signature        void(error_code, R): R is the query's result
     *  @par Errors                      unavailable: no member with a majority answered in time.
     *                                   unsupported_version: the member's program does not list it.
     *                                   query_threw. too_large. overloaded. cannot_decode: the
     *                                   member's query has other types.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends. The member learns of
     *                                   that, as of a timeout, so that a database can drop the query.
     */
    template <class Query, class... Args>
    [[nodiscard]] auto async_query(Query query, Args&&... args)
    {
        return detail::with_encoded_query<State>(
            [this](auto result, std::uint32_t number, std::vector<std::byte> arguments) {
                return this->template ask<typename decltype(result)::type>(number,
                                                                           std::move(arguments));
            },
            query, std::forward<Args>(args)...);
    }

    /// The same with a completion token after the arguments.
    template <class Query, class... Args>
        requires detail::query_and_token<Query, State, Args...>
    [[nodiscard]] auto async_query(Query query, Args&&... args)
    {
        return detail::start_with_last(
            [&]<class... Values>(Values&&... values) {
                return this->async_query(query, std::forward<Values>(values)...);
            },
            std::forward<Args>(args)...);
    }

    /// For each known member: whether it is connected, for how long, and if not, why.
    std::vector<peer_link_status> status() const
    {
        this->engine()->start_own_calls();
        return this->engine()->status();
    }

private:
    template <class Result>
    auto ask(std::uint32_t number, std::vector<std::byte> arguments)
    {
        return detail::ask<Result>(
            this->engine(),
            [number, bytes = std::move(arguments)](detail::client_engine& e, auto who) mutable {
                e.query(
                    number, std::move(bytes),
                    [who](error_code ec, std::span<std::byte const> answer) {
                        auto result = detail::decode_query_result<Result>(answer, ec);
                        who->complete_all(ec, std::move(result));
                    },
                    [who] { return !who->empty(); });
            },
            asio::deferred);
    }
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/clients/encoded_query.hpp>
#include <perdure/replicated/detail/clients/make_client_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
