// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_REPLICATED_WORKFLOWS_HPP
#define PERDURE_WORKFLOW_REPLICATED_WORKFLOWS_HPP

#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/group_member.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/workflow/workflows.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure {

/** Workflows that resume on another machine when theirs is lost.
 *
 *      perdure::replicated_workflows orders(io, {.directory = "orders", .self = 1, .members = {{1, "10.0.0.1:7001"}, ...},
 *          .network = {.security = perdure::secret("orders.secret")}});
 *
 *  Their journals are a `replicated` state: steps count once a majority has their results on disk.
 *  The leader of the group runs all workflows; when another member leads, they resume there. All
 * members add the same functions, and may start, signal and query. A frozen member that has not
 * noticed the loss of its leadership may still run a step, whose result is refused. Services can
 * detect that by the key and the epoch in step_info.
 *
 *  See group_member for the status and the members of the group.
 *
 *  @par Thread safety  as basic_workflows.
 */
template <class World>
class basic_replicated_workflows : public basic_workflows<World>, public group_member {
public:
    /// @param options  its directory and storage are not used. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_replicated_workflows(Source&& source, replicated_options group,
                               workflow_options options = {})
        : basic_workflows<World>(detail::make_group_workflow_engine(
              detail::erase_source<World>(source).with(detail::streams_of<World>(source)),
              std::move(options), std::move(group))),
          group_member(this->inner().group().group)
    {
        this->share_starts(*this->group());
    }

    /** In the group of another state: one directory, port, log and list of members for both.
     *
     *      perdure::replicated_workflows orders(stock, "orders"); // stock: a perdure::replicated that is not open yet
     *
     *  Call add() and keep() before the group is opened.
     *
     *  @param name     see the same constructor of basic_replicated, which says what opening and closing do
     *  @param options  its directory and storage are not used
     */
    template <detail::in_group<typename basic_workflows<World>::executor_type> Other>
    basic_replicated_workflows(Other const& group, std::string const& name,
                               workflow_options options = {})
        : basic_workflows<World>(detail::make_group_workflow_engine(
              group_of(group).group->world(), std::move(options), group_of(group), name)),
          group_member(this->inner().group().group)
    {
        this->share_starts(*this->group());
    }

    /// Gives the group to other states that join it.
    friend detail::replicated_engine group_of(basic_replicated_workflows const& w)
    {
        return w.inner().group();
    }
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/workflow/detail/make_group_workflow_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#endif
