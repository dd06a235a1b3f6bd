// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP

#include <perdure/detector/detail/direct_roster.hpp>
#include <perdure/detector/detail/observer_roster.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

template <class World>
std::shared_ptr<roster_engine> make_roster_engine(World const& world, roster_parts parts)
{
    std::shared_ptr<roster_base<World>> made;
    if (parts.has_observers)
        made = std::make_shared<observer_roster<World>>(world, std::move(parts));
    else
        made = std::make_shared<direct_roster<World>>(world, std::move(parts));
    made->connect();
    return made;
}

} // namespace perdure::detail

#endif
