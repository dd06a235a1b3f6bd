// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_REPLICATED_HPP
#define PERDURE_REPLICATED_REPLICATED_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/kept_state.hpp>
#include <perdure/durable/state_machine.hpp>
#include <perdure/error.hpp>
#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/group_member.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/report.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure {

/** A replicated state machine, which survives the loss of machines. Each member of a group has a
 *  copy, and a command commits once a majority has it on disk.
 *
 *  State and Command are those of a `durable` state; see state_machine.hpp. `apply` must have the
 *  same outcome on every machine: it depends on state and command alone, not on time, random
 *  numbers, addresses or the order of an unordered container.
 *
 *      perdure::replicated<counter, long> total(io, {.directory = "counter", .self = 1,
 *          .members = {{1, "10.0.0.1:7001"}, {2, "10.0.0.2:7001"}, {3, "10.0.0.3:7001"}},
 *          .network = {.security = perdure::secret("counter.secret")}});
 *      co_await total.async_open();            // needs this member's own disk only
 *      co_await total.async_execute(5);        // on the disks of a majority, then applied; from any member
 *      long const now = co_await total.async_query([](counter const& c) { return c.value; });
 *
 *  Members elect a leader automatically, and send it their commands. Without a majority nothing is
 *  lost, but there is no progress: commands and queries time out after `patience`. See
 *  basic_commands, basic_kept_state and group_member for its functions.
 *
 *  @par Commands       A command takes effect once, whatever happens to messages and leaders, as
 *                      long as this member runs. Handlers run in the order of the calls, unless
 *                      `apply` throws; see state_machine. These
 *                      errors mean no effect: unavailable: no majority could be reached in time, or
 *                      this member was removed; too_large; overloaded; unsupported_version: a
 *                      member has an older program. timed_out: it left this member and may have
 *                      taken effect, or may still; async_execute_once settles it, on any member.
 *                      result_forgotten: it took effect, and its result is not known here.
 *  @par Failures       Machines may crash and restart, and disks may lose their data. Networks may
 *                      lose, delay, repeat and reorder messages, and partition in any way: see
 *                      docs/consensus.md. Byzantine members are not tolerated.
 *  @par Memory         the state, and the tail of the log, which replica_options limits.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 *
 *  To the group, destroying it looks like a crash. Its operations end with `operation_aborted`, and
 *  commands in flight may or may not take effect. Object and loop may be destroyed in any order.
 */
template <class State, class Command, class World, class Codec>
class basic_replicated : public basic_kept_state<State, Command, World, Codec>,
                         public group_member {
public:
    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_replicated(Source&& source, replicated_options options)
        : basic_replicated(detail::make_replicated_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>()))
    {
    }

    /// The same for a state that `make` constructs: see state_factory.
    template <world_source<World> Source, state_factory<State> Factory>
    basic_replicated(Source&& source, replicated_options options, Factory make)
        : basic_replicated(detail::make_replicated_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options,
              detail::types_of<State, Command, Codec>(std::move(make))))
    {
    }

    /** Makes a named state in another state's group. Both share one directory, port, log and list
     *  of members.
     *
     *      perdure::replicated<shop, change> stock(io, {.directory = "shop", .self = 1, .members = {...}});
     *      perdure::replicated<accounts, transfer> bank(stock, "accounts");
     *      perdure::coordination locks(stock, "locks");
     *      co_await stock.async_open();
     *
     *  All members must construct the same states, before the group is opened. Opening one state
     *  opens the group, and async_open of the others waits until it is open. Closing or destroying
     *  the group's first state ends all of them. Closing or destroying a named state ends only its
     *  own operations. Snapshots hold all states.
     *
     *  @param group  a `replicated`, `coordination` or `replicated_workflows`
     *  @param name   identifies this state in the log and in snapshots; 1 to 255 bytes
     *  @throws std::invalid_argument: the name is taken or empty, or the group was opened
     */
    template <detail::in_group<typename detail::executor_of_world<World>::type> Other>
    basic_replicated(Other const& group, std::string const& name)
        : basic_replicated(detail::make_named_state(group_of(group).group->world(), group_of(group),
                                                    name,
                                                    detail::types_of<State, Command, Codec>()))
    {
    }

    /// The same for a state that `make` constructs: see state_factory.
    template <detail::in_group<typename detail::executor_of_world<World>::type> Other,
              state_factory<State> Factory>
    basic_replicated(Other const& group, std::string const& name, Factory make)
        : basic_replicated(
              detail::make_named_state(group_of(group).group->world(), group_of(group), name,
                                       detail::types_of<State, Command, Codec>(std::move(make))))
    {
    }

    /// Gives the group to other states that join it.
    friend detail::replicated_engine group_of(basic_replicated const& r)
    {
        return {r.engine(), r.group()};
    }

    /// Gives the engine to rehearse().
    friend detail::state_engine const* engine_of(basic_replicated const& r)
    {
        return r.engine().get();
    }

    /** Recovers this member from its disk, and connects to the others. Call it once, before
     *  anything else.
     *
     *  It does not wait for other members. Entries that the disk lost are fetched from the other
     *  members.
     *
     *  @par Completion signature        void(error_code, replicated_report)
     *  @par Errors                      as wal::async_open and snapshot_store::async_load_newest;
     *                                   cannot_decode, unsupported_version: the stored data is of
     *                                   another type or a newer program; wrong_member: it is
     *                                   another member's directory; the system's error if it cannot
     *                                   listen. already_open, closed: it was opened or closed
     *                                   before, and nothing changes. The error's what() names the
     *                                   directory or the port, and the remedy.
     *  @par Per-operation cancellation  none.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline.
     */
    template <
        asio::completion_token_for<void(error_code, replicated_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return detail::ask_uncancellable<replicated_report>(
            this->engine(),
            [group = group()](detail::state_engine& e, auto& who) { group->open(e, who); },
            std::forward<Token>(token));
    }

protected:
    /// Takes an engine that a derived class has made.
    explicit basic_replicated(detail::replicated_engine e)
        : basic_replicated::basic_kept_state(std::move(e.state)), group_member(std::move(e.group))
    {
        this->engine()->starts = group()->starts;
    }
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/group/make_replicated_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
