// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_ENGINE_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_ENGINE_HPP

#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/standby/report.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/ask.hpp>

#include <cstdint>
#include <memory>

namespace perdure::detail {

/// The engine of basic_standby, whose functions have the same names and document these.
class standby_engine : public change_source {
public:
    virtual ~standby_engine() = default;

    virtual void open(waiting<standby_report>) = 0;
    /// See standby_core::promote.
    virtual void promote(std::uint64_t number, bool is_forced, waiting<primary_epoch>) = 0;
    virtual void reach(position, waiting<>) = 0;
    virtual void close(waiting<>) = 0;
    virtual standby_status status() const = 0;
    /// The copy. Another one when it was closed for a while. Never null.
    virtual std::shared_ptr<state_engine> const& copy() const noexcept = 0;
    virtual void abandon() = 0;
};

/// @param world  has its streams. @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<standby_engine> make_standby_engine(World const& world, standby_options&,
                                                    durable_types const&);

} // namespace perdure::detail

#endif
