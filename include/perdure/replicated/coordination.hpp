// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_HPP
#define PERDURE_REPLICATED_COORDINATION_HPP

#include <perdure/fwd.hpp>
#include <perdure/replicated/any_coordination.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/replicated/detail/coordination/coordination_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <memory>
#include <string>

namespace perdure {

/** Coordination on a group of machines: shared settings, locks and leader election.
 *
 *      perdure::coordination shared(io, {.directory = "shared", .self = 1,
 *          .members = {{1, "10.0.0.1:7001"}, {2, "10.0.0.2:7001"}, {3, "10.0.0.3:7001"}},
 *          .network = {.security = perdure::secret("orders.secret")}});
 *      co_await shared.async_open();
 *      auto const lock = co_await shared.async_lock("nightly report");   // only one process holds it
 *      co_await store.async_write(report, lock.epoch());                 // the store refuses earlier holders
 *
 *  It is a `replicated` state: opening, closing, members, status and failures are those of
 *  basic_replicated. You can call any member. The functions of any_coordination complete like
 *  async_execute and async_query, unless their comments say otherwise.
 *
 *  @par Memory         all keys and values. They may contain any bytes. One key and its value must
 *                      fit into replica_options::command_bytes_max.
 *  @par Thread safety  as basic_replicated.
 */
template <class World>
class basic_coordination : public basic_replicated<coordination_state, coordination_command, World>,
                           public any_coordination {
public:
    /// Does no I/O. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_coordination(Source&& source, replicated_options options)
        : basic_coordination(detail::make_coordination_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)), options))
    {
    }

    /** Makes a named state in another state's group. Both share one directory, port, log and list
     *  of members.
     *
     *      perdure::coordination locks(stock, "locks"); // stock: a perdure::replicated that is not open yet
     *
     *  @param name  see the same constructor of basic_replicated, also for opening and closing
     */
    template <detail::in_group<typename detail::executor_of_world<World>::type> Other>
    basic_coordination(Other const& group, std::string const& name)
        : basic_coordination(detail::make_coordination_engine(group_of(group).group->world(),
                                                              group_of(group), name))
    {
    }

private:
    explicit basic_coordination(std::shared_ptr<detail::coordination_engine> const& s)
        : basic_replicated<coordination_state, coordination_command, World>(s->group()),
          any_coordination(s)
    {
        s->starts = this->engine()->starts;
    }
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/coordination/coordination_driver.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#endif
