// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_COORDINATION_ENGINE_HPP

#include <perdure/replicated/detail/coordination/coordination_service.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/options.hpp>

#include <memory>
#include <string>

namespace perdure::detail {

/// A coordination_service whose state is replicated by a group.
class coordination_engine : public coordination_service {
public:
    virtual replicated_engine const& group() const noexcept = 0;
};

/// Makes a coordination with its own group; see make_replicated_engine.
template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_options&);
/// Makes a coordination in another state's group; see make_named_state.
template <class World>
std::shared_ptr<coordination_engine> make_coordination_engine(World const& world,
                                                              replicated_engine const& group,
                                                              std::string const& name);

} // namespace perdure::detail

#endif
