// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_START_COMMAND_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_START_COMMAND_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/durable/detail/commands/cancellable_wait.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>

#include <concepts>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// Copies a command_identity, because a deferred operation outlives the caller's text.
template <class Identity>
auto own_identity(Identity const& identity)
{
    if constexpr (std::convertible_to<Identity const&, std::string_view>)
        return std::string(std::string_view(identity));
    else
        return client_command(identity);
}

/// The initiating function of async_execute. The identity is null, an idempotency key or a
/// client_command. Further arguments go to the engine's `execute`.
template <class State, class Command, class Codec, class Engine>
struct start_command {
    using waiter = waiting_command<State, Command, Codec>;
    using signature = typename execute_result<checked_apply_result<State, Command>>::signature;

    /// Only a command whose caller can leave pays for that.
    template <class Handler>
    static waiter& make(Handler handler, asio::any_io_executor const& home, Command& command,
                        [[maybe_unused]] bool may_leave)
    {
        if constexpr (may_have_slot<Handler>)
            if (may_leave)
                return make_waiter<waiter>(cancellable_wait<signature>(std::move(handler), home),
                                           home, &command);
        return make_waiter<waiter>(std::move(handler), home, &command);
    }

    template <class Identity>
    void operator()(auto handler, std::shared_ptr<Engine> const& by, Identity identity,
                    Command const& command, auto... more) const
    {
        (*this)(std::move(handler), by, std::move(identity), Command(command), more...);
    }
    template <class Identity>
    void operator()(auto handler, std::shared_ptr<Engine> const& by, Identity identity,
                    Command&& command, auto... more) const
    {
        call_scope const scope(*by);
        if (!scope)
            return;
        bool const may_leave = asio::get_associated_cancellation_slot(handler).is_connected();
        auto& made = make(std::move(handler), by->executor(), command, may_leave);
        if constexpr (std::same_as<Identity, std::string>)
            made.set_key(std::move(identity));
        if (scope.is_queued() || may_leave)
            made.detach_from_caller();
        if constexpr (std::same_as<Identity, client_command>)
            hand_over(scope, by, made,
                      [=](Engine& e, waiter& w) { e.execute(w, w, &identity, more...); });
        else
            hand_over(scope, by, made,
                      [=](Engine& e, waiter& w) { e.execute(w, w, nullptr, more...); });
    }
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
