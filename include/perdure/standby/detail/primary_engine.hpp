// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_PRIMARY_ENGINE_HPP
#define PERDURE_STANDBY_DETAIL_PRIMARY_ENGINE_HPP

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>

#include <memory>
#include <string>

namespace perdure::detail {

/// The engine of basic_primary, whose functions have the same names and document these.
class primary_engine : public call_target {
public:
    using opening = waiting<primary_epoch>;

    virtual ~primary_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void open(opening) = 0;
    virtual void wait_for(standbys) = 0;
    virtual primary_status status() const = 0;
    /// Of the state. Not after abandon().
    virtual std::string const& directory() const noexcept = 0;
    virtual std::string address() const = 0;
    virtual void abandon() = 0;
};

/// @param world  has its streams. @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<primary_engine>
make_primary_engine(World const& world, std::shared_ptr<state_engine> const&, primary_options&);

} // namespace perdure::detail

#endif
