// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_MAKE_PEER_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_MAKE_PEER_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/detail/link/peer_network.hpp>

namespace perdure::detail {

template <class World>
std::shared_ptr<peer_engine> make_peer_engine(World world, peer_link_options options,
                                              peer_listener& listener)
{
    validate(options);
    require_security(world.get_executor(), "peer_link_options::listen", options.listen, ".security",
                     options.security);
    if (options.security)
        world = world.with(options.security->over(world.streams()));
    return new_shared<peer_network<World>>(std::move(world), std::move(options), listener);
}

} // namespace perdure::detail

#endif
