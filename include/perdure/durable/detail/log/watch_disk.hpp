// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_WATCH_DISK_HPP
#define PERDURE_DURABLE_DETAIL_LOG_WATCH_DISK_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/wal/event.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <memory>

namespace perdure::detail {

/// Makes a state check its health at each event of its log, so that its hook needs no timer.
/// @returns the place for the state, which is made after its log.
template <class World>
std::shared_ptr<std::weak_ptr<state_engine>> watch_disk(durable_options& o, World const& world)
{
    auto watcher = new_shared<std::weak_ptr<state_engine>>();
    if (o.on_health || prints_problems(world))
        o.log.on_event = [earlier = o.log.on_event, watcher](wal_event const& e) {
            if (auto const state = watcher->lock())
                state->check_health();
            if (earlier)
                earlier(e);
        };
    return watcher;
}

} // namespace perdure::detail

#endif
