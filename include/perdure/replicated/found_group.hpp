// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_FOUND_GROUP_HPP
#define PERDURE_REPLICATED_FOUND_GROUP_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/durable.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/membership/group_founding.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <memory>
#include <utility>

namespace perdure {

/** Bootstraps a group from an open durable state. The first member gets the state, with its
 *  sessions and idempotency keys.
 *
 *      perdure::replicated_options first{.directory = "group", .self = 1, .members = {{1, "10.0.0.1:7001"}},
 *          .network = {.security = perdure::secret("counter.secret")}};
 *      co_await perdure::async_found_group(io, counter, first);
 *      first.members.push_back({2, "10.0.0.2:7001"}); // So that a lost disk founds no second group
 *      perdure::replicated<counter_state, long> shared(io, first); // In place of the durable state
 *      co_await shared.async_open();
 *      co_await shared.async_add_member(2, "10.0.0.2:7001");
 *
 *  It writes a new directory, and adds the file `moved` to that of the durable state, unless that
 *  was opened read-only. The state then refuses commands with errc::read_only, because they would
 *  be missing in the group. It takes them again only if you delete that file and reopen it. If a
 *  founding is interrupted, the group refuses to open with asio::error::in_progress, until another
 *  call has finished it.
 *
 *  @param source   the state's execution context, executor or World.
 *  @param options  those of the basic_replicated that continues from here. `members` must list
 *                  only this member. It gets its own log, even if `log` is set.
 *  @throws std::invalid_argument naming field, value and rule.
 *  @par Completion signature        void(error_code)
 *  @par Errors                      file_exists: the directory already has a group's log. Also the
 *                                   errors of opening a log and of saving a snapshot. The durable
 *                                   state then accepts commands again, and you may retry. If
 *                                   writing the log's first record fails, it stays read-only,
 *                                   because the group may exist.
 *  @par Per-operation cancellation  terminal, partial, total: the wait ends, and the founding
 *                                   continues.
 *  @par Executor                    the handler's associated executor, else that of the state;
 *                                   never inline.
 */
template <class Source, class State, class Command, class World, class Codec,
          asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    requires world_source<Source, World>
[[nodiscard]] auto async_found_group(Source&& source,
                                     basic_durable<State, Command, World, Codec>& state,
                                     replicated_options options, Token&& token = {})
{
    auto const& engine = detail::durable_access::shared(state);
    auto const founding =
        detail::make_group_founding(detail::erase_source<World>(std::forward<Source>(source)),
                                    options, engine, engine->host().types());
    founding->starts = engine->starts;
    return detail::ask<>(
        founding, [](detail::group_founding& f, auto who) { f.begin(std::move(who)); },
        std::forward<Token>(token));
}

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/group/membership/make_group_founding.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
