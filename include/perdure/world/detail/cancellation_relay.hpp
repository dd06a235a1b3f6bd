// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CANCELLATION_RELAY_HPP
#define PERDURE_WORLD_DETAIL_CANCELLATION_RELAY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/world/detail/mapped_handler.hpp>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/cancellation_type.hpp>

#include <atomic>
#include <memory>
#include <utility>

namespace perdure::detail {

/// Passes a caller's cancellation on to the current step of an operation, and remembers it. A running
/// job cannot be cancelled, and no step listens between two steps.
struct cancellation_relay {
    asio::cancellation_signal to_step;
    std::atomic<bool> is_cancelled = false;

    /// Null if the slot is not connected.
    static std::shared_ptr<cancellation_relay> listen(auto slot)
    {
        if (!slot.is_connected())
            return nullptr;
        auto relay = std::make_shared<cancellation_relay>();
        slot.assign([weak = std::weak_ptr(relay)](asio::cancellation_type type) {
            if (auto const self = weak.lock(); self && type != asio::cancellation_type::none) {
                self->is_cancelled = true;
                self->to_step.emit(type);
            }
        });
        return relay;
    }
};

/// What an operation knows of its caller, just before it calls the handler.
enum class caller_interest : unsigned char {
    certain,   ///< The wait cannot be cancelled, so it is in no race.
    likely,    ///< It has won its race. A race around that one may still drop the result.
    withdrawn, ///< It was cancelled, so the result may be dropped.
};

/* Returns a handler that calls `f(handler, caller_interest, results...)` on the handler's executor.
 *
 * In `wait || timer`, both may complete in one turn of the loop. If the timer's handler runs first, Asio
 * cancels the wait, and drops the result that is on its way. So an operation that hands something over
 * must decide here, where no other handler can come in between.
 */
template <class Handler, class F>
auto with_interest(Handler handler, F f)
{
    auto relay = cancellation_relay::listen(asio::get_associated_cancellation_slot(handler));
    auto const slot = relay ? relay->to_step.slot() : asio::cancellation_slot();
    auto ask = [relay = std::move(relay),
                f = std::move(f)]<class... Results>(Handler&& h, Results&&... results) mutable {
        using enum caller_interest;
        auto const interest = !relay ? certain : relay->is_cancelled ? withdrawn : likely;
        f(std::move(h), interest, std::forward<Results>(results)...);
    };
    return asio::bind_cancellation_slot(slot, mapped_handler{std::move(handler), std::move(ask)});
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
