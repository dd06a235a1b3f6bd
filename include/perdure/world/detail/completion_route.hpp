// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_COMPLETION_ROUTE_HPP
#define PERDURE_WORLD_DETAIL_COMPLETION_ROUTE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_allocator.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/query.hpp>

#include <concepts>
#include <tuple>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/* The way of a completion to its handler, whose executor it keeps at work until then.
 *
 * A handler whose executor belongs to the driver's context is posted straight to it. Any other is
 * dispatched from the driver's executor, as Asio's own operations do: use_future then completes on
 * the loop, where a post would take a thread of the system's pool.
 *
 * Executors are erased, so that there is one way for all handlers, and it is compiled once.
 */
class completion_route {
public:
    completion_route(asio::any_io_executor const& target, asio::any_io_executor const& home)
        : target_(at_work(target))
    {
        if (&target == &home || target == home)
            return;
        home_ = at_work(home);
        direct_ = &context_of(target) == &context_of(home);
    }

    /// Whether post() reaches the handler's own executor. Else what is posted dispatches from there.
    bool is_direct() const noexcept { return direct_; }
    /// Whether post() goes to the driver's executor.
    bool enters_at_home() const noexcept { return !direct_ || !home_; }
    asio::any_io_executor const& target() const noexcept { return target_; }
    /// Whether post() of both goes to the same executor.
    bool shares_entry(completion_route const& other) const noexcept
    {
        return entry() == other.entry();
    }

    void post(plain_function f) const
    {
        asio::any_io_executor const executor = entry(); // A copy: *this may be gone before post returns.
        run_on(executor, std::move(f));
    }

private:
    static asio::any_io_executor at_work(asio::any_io_executor const& e)
    {
        return asio::prefer(e, asio::execution::outstanding_work.tracked);
    }
    static asio::execution_context& context_of(asio::any_io_executor const& e)
    {
        return asio::query(e, asio::execution::context);
    }
    asio::any_io_executor const& entry() const noexcept { return direct_ ? target_ : home_; }

    asio::any_io_executor home_; ///< Empty if it equals the target, as it usually does.
    asio::any_io_executor target_;
    bool direct_ = true;
};

/// A handler with an executor that any_io_executor cannot hold: it gets there by itself.
template <class Handler>
class self_routed {
public:
    using executor_type = asio::associated_executor_t<Handler>;
    using allocator_type = asio::associated_allocator_t<Handler>;

    explicit self_routed(Handler handler)
        : work_(asio::get_associated_executor(handler)), handler_(std::move(handler))
    {
    }
    allocator_type get_allocator() const noexcept
    {
        return asio::get_associated_allocator(handler_);
    }
    template <class... Results>
    void operator()(Results... results)
    {
        auto const executor = work_.get_executor();
        asio::dispatch(executor, [handler = std::move(handler_),
                                  all = std::tuple(std::move(results)...)]() mutable {
            std::apply(std::move(handler), std::move(all));
        });
    }

private:
    asio::executor_work_guard<executor_type> work_;
    Handler handler_;
};

/// Calls `make(handler, route)`; the driver's executor is `home`.
template <class Handler, class Make>
decltype(auto) with_route(Handler&& handler, asio::any_io_executor const& home, Make make)
{
    auto const& target = asio::get_associated_executor(handler, home);
    if constexpr (std::convertible_to<decltype(target), asio::any_io_executor>)
        return make(std::forward<Handler>(handler), completion_route(target, home));
    else
        return make(self_routed<std::decay_t<Handler>>(std::forward<Handler>(handler)),
                    completion_route(home, home));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
