// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_SHARED_CONNECTIONS_HPP
#define PERDURE_REPLICATED_SHARED_CONNECTIONS_HPP

#include <perdure/replicated/detail/link/shared_connections_state.hpp>
#include <perdure/replicated/peer_link_options.hpp>

#include <memory>
#include <optional>

namespace perdure {

class shared_connections;

namespace detail {

/// The options of the first group, which the connections use. Empty before there is a group.
inline std::optional<peer_link_options> const& link_options_of(shared_connections const&) noexcept;

} // namespace detail

/** Multiplexes several groups (multi-Raft): they use one port, and one connection to each other
 *  process.
 *
 *      auto const one_port = std::make_shared<perdure::shared_connections>();
 *      perdure::replicated<shard, change> first(io, {.directory = "0", .self = 1, .members = all, .group = "0", .connections = one_port});
 *      perdure::replicated<shard, change> second(io, {.directory = "1", .self = 1, .members = all, .group = "1", .connections = one_port});
 *
 *  Each group has its own leader and members, and opens and closes independently. The port is open
 *  while any group is open. Idle groups send nothing, because one heartbeat serves each pair of
 *  processes. To share a log too, see shared_log.
 *
 *  The groups must run on one executor and have different names. A process has the same id and
 *  address in all of them. The connections use the `network` options of the group that was
 *  constructed first, and each open group gets their events. A later group that names a secret must
 *  name the same one. If one member of a group uses shared connections, all its members must.
 *
 *  @par Thread safety  Distinct objects: safe. One object: construct and use its groups on their
 *                      executor.
 */
class shared_connections {
public:
    /// Opens no port before its first group opens.
    /// @tparam World  Never given. It keeps the engine out of programs that share no connections.
    template <class World = detail::any_world>
    shared_connections() noexcept : state_{&detail::make_link_share<World>}
    {
    }

private:
    template <class>
    friend class detail::link_share;
    friend std::optional<peer_link_options> const&
    detail::link_options_of(shared_connections const&) noexcept;

    detail::shared_connections_state state_;
};

inline std::optional<peer_link_options> const&
detail::link_options_of(shared_connections const& c) noexcept
{
    return c.state_.options;
}

} // namespace perdure

// The file that constructs one compiles its engine.
#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/options.hpp> // The engine reads them.
#endif

#endif
