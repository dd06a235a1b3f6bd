// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_WORLD_EDGE_HPP
#define PERDURE_WORLD_DETAIL_WORLD_EDGE_HPP

#include <perdure/fwd.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/world_source.hpp>

#include <concepts>
#include <memory>
#include <utility>

/* How a driver gets from its template parameter World to the any_world that its engine runs on. The real World is not
 * looked into here, and need not be defined: a file that only uses a driver is compiled without its sockets and files.
 */
namespace perdure {

namespace detail {

/// The executor of a World.
template <class World>
struct executor_of_world {
    using type = typename World::executor_type;
};
template <class Calls>
struct executor_of_world<basic_system_world<Calls>> {
    using type = asio::any_io_executor;
};

/// Whether a thread may wait for another one there: see blocks_threads.
template <class World>
concept lets_threads_wait =
    std::same_as<World, system_world> || requires { requires World::blocks_threads; };

/// The real World on an executor. @throws std::invalid_argument if that belongs to a simulated process.
template <class World>
any_world make_system_world(asio::any_io_executor);

/// A World as an any_world: see world_adapter.hpp, which the Worlds include.
template <class World>
any_world erase(World world);
template <>
inline any_world erase(any_world world)
{
    return world;
}

template <real_source Source>
asio::any_io_executor executor_of_source(Source&& source)
{
    if constexpr (std::convertible_to<Source, asio::any_io_executor>)
        return std::forward<Source>(source);
    else
        return source.get_executor();
}

template <class World, class Source>
any_world erase_source(Source&& source)
{
    if constexpr (std::same_as<World, system_world> && real_source<Source>)
        return make_system_world<World>(executor_of_source(std::forward<Source>(source)));
    else
        return erase(World(std::forward<Source>(source)));
}

template <class World>
any_world make_system_files(asio::any_io_executor);

/// As erase_source, for a driver that makes no timer. The real World's timers are not compiled.
template <class World, class Source>
any_world erase_source_without_timers(Source&& source)
{
    if constexpr (std::same_as<World, system_world> && real_source<Source>)
        return make_system_files<World>(executor_of_source(std::forward<Source>(source)));
    else
        return erase(World(std::forward<Source>(source)));
}

/// The streams of the real World on an executor.
template <class World>
std::shared_ptr<streams_inside const> make_system_streams(asio::any_io_executor);

/// The streams of a World: see any_streams.hpp, which the Worlds include.
template <class World>
std::shared_ptr<streams_inside const> erase_streams(World const& world);
template <>
inline std::shared_ptr<streams_inside const> erase_streams(any_world const& world)
{
    return world.streams();
}

/// The streams that a driver adds to its World:
/// `erase_source<World>(source).with(streams_of<World>(source))`.
template <class World, class Source>
std::shared_ptr<streams_inside const> streams_of(Source&& source)
{
    if constexpr (std::same_as<World, system_world> && real_source<Source>)
        return make_system_streams<World>(executor_of_source(source));
    else
        return erase_streams<World>(World(source));
}

template <class World>
std::shared_ptr<streams_inside const> make_system_names(asio::any_io_executor);

/// As streams_of, for a driver that only looks up names. It must not make a stream or an acceptor.
template <class World, class Source>
std::shared_ptr<streams_inside const> names_of(Source&& source)
{
    if constexpr (std::same_as<World, system_world> && real_source<Source>)
        return make_system_names<World>(executor_of_source(source));
    else
        return erase_streams<World>(World(source));
}

/// The real World with its datagrams and without its files, for drivers that need none.
template <class World>
any_world make_system_datagrams(asio::any_io_executor);

/// The same of a World: see world_adapter.hpp, which the Worlds include.
template <class World>
any_world erase_with_datagrams(World world);
template <>
inline any_world erase_with_datagrams(any_world world)
{
    return world;
}

template <class World, class Source>
any_world erase_source_with_datagrams(Source&& source)
{
    if constexpr (std::same_as<World, system_world> && real_source<Source>)
        return make_system_datagrams<World>(executor_of_source(std::forward<Source>(source)));
    else
        return erase_with_datagrams(World(std::forward<Source>(source)));
}

/// The executor of the World that was erased.
template <class Executor>
Executor unerased(asio::any_io_executor const& e)
{
    if constexpr (std::same_as<Executor, asio::any_io_executor>)
        return e;
    else
        return *e.target<Executor>();
}

} // namespace detail

} // namespace perdure

#endif
