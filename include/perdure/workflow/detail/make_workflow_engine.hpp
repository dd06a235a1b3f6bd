// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_MAKE_WORKFLOW_ENGINE_HPP
#define PERDURE_WORKFLOW_DETAIL_MAKE_WORKFLOW_ENGINE_HPP

#include <perdure/durable/detail/log/wait_for_space.hpp>
#include <perdure/workflow/detail/workflow_driver.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/durable/detail/make_durable_engine.hpp>
#endif

#include <memory>
#include <utility>

namespace perdure::detail {

template <class World>
std::shared_ptr<workflow_engine> make_workflow_engine(World world, workflow_options options)
{
    validate(options);
    auto storage = options.storage;
    storage.directory = options.directory;
    if (storage.type.empty())
        storage.type = journal_type;
    wait_for_space(storage, "workflows"); // A full disk must not lose a step's result.
    return std::make_shared<workflow_driver<World>>(
        world, std::move(options), [&](durable_types const& types) {
            return replicated_engine{make_durable_engine(world, storage, types), nullptr};
        });
}

} // namespace perdure::detail

#endif
