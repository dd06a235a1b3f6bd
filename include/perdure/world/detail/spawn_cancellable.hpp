// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_SPAWN_CANCELLABLE_HPP
#define PERDURE_WORLD_DETAIL_SPAWN_CANCELLABLE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/system/system_error.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/// Keeps a cancellation from co_spawn until its coroutine has begun.
struct cancellation_gate {
    asio::cancellation_signal inner;
    bool has_begun = false, is_cancelled = false;

    static std::shared_ptr<cancellation_gate> behind(asio::cancellation_slot outer)
    {
        auto gate = std::make_shared<cancellation_gate>();
        if (outer.is_connected())
            outer.assign([gate](asio::cancellation_type type) {
                if (gate->has_begun)
                    gate->inner.emit(type);
                else if (!!(type & asio::cancellation_type::terminal))
                    gate->is_cancelled = true;
            });
        return gate;
    }
};

/** asio::co_spawn for a coroutine that `stop` cancels. Signal that slot on `on`.
 *
 *  If a coroutine is cancelled before it begins, the co_spawn of Boost 1.83 throws out of the event
 *  loop, and never calls the handler. Here the handler gets that exception, as in Boost 1.91.
 */
template <class T, class Executor, class Handler>
void spawn_cancellable(asio::any_io_executor const& on, asio::awaitable<T, Executor> work,
                       asio::cancellation_slot stop, Handler handler)
{
    auto gate = cancellation_gate::behind(stop);
    auto const slot = gate->inner.slot();
    auto begin = [gate = std::move(gate), work = std::move(work)]() mutable {
        auto frame = std::move(work); // An exception must destroy it before the handler runs.
        if (gate->is_cancelled)
            throw boost::system::system_error(asio::error::operation_aborted, "co_await");
        gate->has_begun = true;
        return frame;
    };
    asio::co_spawn(on, std::move(begin), asio::bind_cancellation_slot(slot, std::move(handler)));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
