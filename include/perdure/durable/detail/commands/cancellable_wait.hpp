// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_CANCELLABLE_WAIT_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_CANCELLABLE_WAIT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/cancellation_type.hpp>

#include <atomic>
#include <concepts>
#include <memory>
#include <utility>

namespace perdure::detail {

struct no_slot {};

/// False for a plain function, so that it does not compile a cancellable_wait.
template <class Handler>
concept may_have_slot =
    !std::same_as<asio::associated_cancellation_slot_t<Handler, no_slot>, no_slot>;

template <class Signature>
class cancellable_wait;

/* Takes the place of a caller's handler, so that the caller can leave while its command continues.
 * The engine notices nothing, because it still needs the command to apply it or to send it again.
 *
 * Invariants:
 *   1. either the result or a cancellation takes the caller. They may come on different threads;
 *   2. the command uses neither the caller's allocator nor its executor, which may end first.
 */
template <class... Results>
class cancellable_wait<void(error_code, Results...)> {
public:
    /// Precondition: the handler's cancellation slot is connected.
    template <class Handler>
    cancellable_wait(Handler handler, asio::any_io_executor const& home)
    {
        auto slot = asio::get_associated_cancellation_slot(handler);
        place_->caller = &make_arriving<Results...>(std::move(handler), home);
        slot.assign([weak = std::weak_ptr(place_)](asio::cancellation_type type) {
            if (auto const p = weak.lock())
                p->cancel(type);
        });
    }

    void operator()(error_code ec, Results... results) const
    {
        auto who = place_->take();
        if (!who)
            return;
        who->result = {ec, std::move(results)...};
        // A post would let later queries and events overtake this result.
        auto const target = who->route.target();
        dispatch_to(target, [who = std::move(who)]() mutable { who.release()->invoke(); });
    }

private:
    using owned_caller = queued_waiter<arriving<Results...>>;

    struct place {
        std::atomic<arriving<Results...>*> caller = nullptr;

        ~place() { take().reset(); }
        owned_caller take() noexcept { return owned_caller(caller.exchange(nullptr)); }

        void cancel(asio::cancellation_type type)
        {
            // A total cancellation would promise that the command has no effect.
            if (!(type & (asio::cancellation_type::terminal | asio::cancellation_type::partial)))
                return;
            if (auto who = take()) {
                who->abort();
                post_waiter(*who.release());
            }
        }
    };

    std::shared_ptr<place> place_ = std::make_shared<place>();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
