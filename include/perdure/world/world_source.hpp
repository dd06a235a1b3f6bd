// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_WORLD_SOURCE_HPP
#define PERDURE_WORLD_WORLD_SOURCE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/execution_context.hpp>

#include <concepts>
#include <type_traits>

// This is not in concepts.hpp, because every driver needs it, and that header includes the sockets.
namespace perdure {

namespace detail {

/// A source from which the real World can be made: an executor or an execution context.
template <class Source>
concept real_source =
    std::convertible_to<Source, boost::asio::any_io_executor> ||
    (std::convertible_to<Source, boost::asio::execution_context&> && requires(Source&& s) {
        {
            s.get_executor()
        } -> std::convertible_to<boost::asio::any_io_executor>;
    });

// The system's World may be incomplete here. A concept does not look into it, as `||` in an expression would.
template <class World>
concept brings_timers = std::same_as<World, system_world> || requires { typename World::timer; };
template <class World>
concept brings_files = std::same_as<World, system_world> || requires { typename World::files; };
template <class World>
concept brings_datagrams =
    std::same_as<World, system_world> || requires { typename World::datagram_socket; };
template <class World>
concept brings_entropy =
    std::same_as<World, system_world> || requires(World const& w) { w.entropy(); };

} // namespace detail

/** The first argument of a driver's constructor: an execution context, an executor, or a World.
 *
 *  With the system's World, you never name the type: `wal log(io_context, options)`.
 */
template <class Source, class World>
concept world_source =
    std::same_as<World, std::remove_cvref_t<Source>> ||
    (std::same_as<World, system_world> && detail::real_source<Source>) ||
    (!std::same_as<World, system_world> && std::constructible_from<World, Source>);

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
