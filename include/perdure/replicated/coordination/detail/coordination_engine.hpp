// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_DETAIL_COORDINATION_ENGINE_HPP
#define PERDURE_REPLICATED_COORDINATION_DETAIL_COORDINATION_ENGINE_HPP

#include <perdure/replicated/coordination/detail/coordination_service.hpp>
#include <perdure/replicated/group/detail/replicated_engine.hpp>
#include <perdure/replicated/group/options.hpp>

#include <memory>
#include <string>

namespace perdure::detail {

/// A coordination_service that a group keeps.
class coordination_engine : public coordination_service {
public:
    virtual replicated_engine const& group() const noexcept = 0;
};

/// As make_replicated_engine, with the group inside.
template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_options&);
/// As make_named_state.
template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_engine const& group,
                                                              std::string const& name);

} // namespace perdure::detail

#endif
