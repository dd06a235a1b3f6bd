// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_MAKE_GROUP_WORKFLOW_ENGINE_HPP
#define PERDURE_WORKFLOW_DETAIL_MAKE_GROUP_WORKFLOW_ENGINE_HPP

#include <perdure/replicated/options.hpp>
#include <perdure/workflow/detail/workflow_driver.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/group/make_replicated_engine.hpp>
#endif

#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/// Journals on the disks of a group. Its leader runs the workflows.
template <class World>
std::shared_ptr<workflow_engine> make_group_workflow_engine(World world, workflow_options options,
                                                            replicated_options group)
{
    options.directory = group.directory;
    if (group.storage.type.empty())
        group.storage.type = journal_type;
    validate(options);
    return std::make_shared<workflow_driver<World>>(
        world, std::move(options),
        [&](durable_types const& types) { return make_replicated_engine(world, group, types); });
}

/// Journals beside another state of a group.
template <class World>
std::shared_ptr<workflow_engine>
make_group_workflow_engine(World const& world, workflow_options options,
                           replicated_engine const& group, std::string const& name)
{
    options.directory = group.state->options().directory;
    validate(options);
    return std::make_shared<workflow_driver<World>>(
        world, std::move(options),
        [&](durable_types const& types) { return make_named_state(world, group, name, types); });
}

} // namespace perdure::detail

#endif
