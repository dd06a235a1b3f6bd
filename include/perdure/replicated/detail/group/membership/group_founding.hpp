// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_GROUP_FOUNDING_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_GROUP_FOUNDING_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/world/detail/ask.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <memory>

namespace perdure::detail {

/// The engine of async_found_group.
class group_founding : public call_target {
public:
    virtual ~group_founding() = default;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void begin(waiting<>) = 0;
};

/// Moves from the options. @throws std::invalid_argument naming field, value and rule.
template <class World>
std::shared_ptr<group_founding> make_group_founding(World const& world, replicated_options&,
                                                    std::shared_ptr<state_engine> const&,
                                                    durable_types const&);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
