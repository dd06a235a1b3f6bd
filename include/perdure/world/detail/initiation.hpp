// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_INITIATION_HPP
#define PERDURE_WORLD_DETAIL_INITIATION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <utility>

namespace perdure::detail {

/** The first argument of asio::async_initiate. It starts an operation with `start(handler, owner, args...)`.
 *
 *  A plain lambda is not enough, because tokens such as asio::cancel_after ask the initiation for its executor.
 *
 *  @tparam Owner  a World, or a pointer to something that has `executor()` or `get_executor()`
 */
template <class Owner, class Start>
struct initiation {
    using executor_type = asio::any_io_executor;

    executor_type get_executor() const noexcept
    {
        if constexpr (requires { owner->executor(); })
            return owner->executor();
        else if constexpr (requires { owner->get_executor(); })
            return owner->get_executor();
        else
            return owner.get_executor();
    }

    template <class Handler, class... Args>
    void operator()(Handler&& handler, Args&&... args) &&
    {
        start(std::forward<Handler>(handler), std::move(owner), std::forward<Args>(args)...);
    }
    template <class Handler, class... Args>
    void operator()(Handler&& handler, Args&&... args) const&
    {
        start(std::forward<Handler>(handler), owner, std::forward<Args>(args)...);
    }

    Owner owner;
    Start start;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
