// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_MAKE_STANDBY_ENGINES_HPP
#define PERDURE_STANDBY_DETAIL_MAKE_STANDBY_ENGINES_HPP

#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/standby/detail/primary_runner.hpp>
#include <perdure/standby/detail/standby_runner.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/durable/detail/make_durable_engine.hpp>
#endif

#include <memory>
#include <utility>

namespace perdure::detail {

template <class World>
std::shared_ptr<primary_engine> make_primary_engine(World const& world,
                                                    std::shared_ptr<state_engine> const& state,
                                                    primary_options& options)
{
    require_security(world.get_executor(), "primary_options::listen", options.listen,
                     ".network.security", options.network.security);
    return std::make_shared<primary_runner<World>>(world, state, checked(std::move(options)));
}

template <class World>
std::shared_ptr<standby_engine> make_standby_engine(World const& world, standby_options& options,
                                                    durable_types const& types)
{
    require_security(world.get_executor(), "standby_options::network.listen",
                     options.network.listen, ".network.security", options.network.security);
    return std::make_shared<standby_runner<World>>(world, checked(std::move(options)), types);
}

} // namespace perdure::detail

#endif
