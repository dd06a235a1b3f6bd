// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_SHARED_CONNECTIONS_STATE_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_SHARED_CONNECTIONS_STATE_HPP

#include <perdure/replicated/peer_link_options.hpp>

#include <memory>
#include <optional>

namespace perdure {

struct replicated_options;

namespace detail {

class any_world;
class peer_engine;
class peer_listener;
template <class World>
class link_share;

using link_share_factory = std::shared_ptr<peer_engine>(any_world const&, replicated_options const&,
                                                        peer_listener&);
template <class World>
std::shared_ptr<peer_engine> make_link_share(World const&, replicated_options const&,
                                             peer_listener&);

/// The contents of a shared_connections.
struct shared_connections_state {
    link_share_factory* make_share; ///< Groups call only this, so that they do not compile it.
    std::optional<peer_link_options> options{}; ///< Set by the first group.
    std::weak_ptr<void> link{};                 ///< A shared_link, while a group is open.
};

} // namespace detail
} // namespace perdure

#endif
