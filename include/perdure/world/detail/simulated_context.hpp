// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SIMULATED_CONTEXT_HPP
#define PERDURE_WORLD_DETAIL_SIMULATED_CONTEXT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/execution_context.hpp>

namespace perdure::detail {

/* A mark that the simulation leaves in each of its execution contexts:
 *
 *     asio::make_service<detail::simulated_context>(context);
 *
 * Objects of the real world look for it and refuse, so that neither real time nor real files
 * slip into a simulated process.
 */
class simulated_context final : public asio::execution_context::service {
public:
    using key_type = simulated_context;
    inline static asio::execution_context::id id;

    explicit simulated_context(asio::execution_context& context) : service(context) {}

private:
    void shutdown() override {}
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
