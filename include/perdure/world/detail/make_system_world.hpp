// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_MAKE_SYSTEM_WORLD_HPP
#define PERDURE_WORLD_DETAIL_MAKE_SYSTEM_WORLD_HPP

#include <perdure/world/system_world.hpp>

namespace perdure::detail {

template <class World>
any_world make_system_world(asio::any_io_executor executor)
{
    return erase(World(std::move(executor)));
}

template <class World>
any_world make_system_files(asio::any_io_executor executor)
{
    World const world(std::move(executor));
    return {world.get_executor(), new_shared<untimed_adapter<World, true>>(world)};
}

template <class World>
std::shared_ptr<streams_inside const> make_system_streams(asio::any_io_executor executor)
{
    return erase_streams(World(std::move(executor)));
}

template <class World>
std::shared_ptr<streams_inside const> make_system_names(asio::any_io_executor executor)
{
    return new_shared<names_adapter<World>>(World(std::move(executor)));
}

template <class World>
any_world make_system_datagrams(asio::any_io_executor executor)
{
    return erase_with_datagrams(World(std::move(executor)));
}

} // namespace perdure::detail

#endif
