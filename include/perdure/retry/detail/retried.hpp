// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_RETRIED_HPP
#define PERDURE_RETRY_DETAIL_RETRIED_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/lasting_call.hpp>
#include <perdure/retry/attempt.hpp>
#include <perdure/retry/detail/retry_engine.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/spawn_cancellable.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/system/system_error.hpp>

#include <array>
#include <concepts>
#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

namespace perdure::detail {

/// The result types of an attempt, which is an awaitable<T> or a deferred operation.
template <class Made>
struct attempt_result {
    using signature = typename asio::completion_signature_of<Made>::type;
    using token = asio::deferred_t; ///< Makes the whole call return the same kind of operation.
    template <class Handler>
    static void start(Made&& made, asio::any_io_executor const&, Handler handler)
    {
        std::move(made)(std::move(handler));
    }
};
template <class T, class Executor>
struct attempt_result<asio::awaitable<T, Executor>> {
    using signature = void(std::exception_ptr, T);
    using token = asio::use_awaitable_t<Executor>;
    template <class Handler>
    static void start(asio::awaitable<T, Executor>&& made, asio::any_io_executor const& on,
                      Handler handler)
    {
        auto const stop = handler.get_cancellation_slot();
        detail::spawn_cancellable(on, std::move(made), stop, std::move(handler));
    }
};
template <class Executor>
struct attempt_result<asio::awaitable<void, Executor>> {
    using signature = void(std::exception_ptr);
    using token = asio::use_awaitable_t<Executor>;
    template <class Handler>
    static void start(asio::awaitable<void, Executor>&& made, asio::any_io_executor const& on,
                      Handler handler)
    {
        auto const stop = handler.get_cancellation_slot();
        detail::spawn_cancellable(on, std::move(made), stop, std::move(handler));
    }
};

template <class F, class... Args>
auto call_with(std::shared_ptr<void>& lent, attempt const& a, F& f, Args const&... args)
{
    if constexpr (std::invocable<F&, attempt, Args const&...>)
        return detail::lasting_call(lent, f, keep_as<attempt>(lent, a), args...);
    else
        return detail::lasting_call(lent, f, args...);
}
template <class F, class... Args>
using made_by =
    decltype(call_with(std::declval<std::shared_ptr<void>&>(), std::declval<attempt const&>(),
                       std::declval<F&>(), std::declval<Args const&>()...));

template <class F, class... Args>
struct takes_arguments : std::disjunction<std::is_invocable<F&, attempt, Args const&...>,
                                          std::is_invocable<F&, Args const&...>> {};

/// `F` takes all arguments but the last, so that one is the completion token.
template <class F, class... Args>
concept attempt_and_token = sizeof...(Args) != 0 && !takes_arguments<F, Args...>::value &&
                            without_last<takes_arguments, F, Args...>::value;

inline error_code code_of_attempt(error_code ec)
{
    return ec;
}
/// Returns the exception's error code, or a final error if it has none.
inline error_code code_of_attempt(std::exception_ptr const& e)
{
    if (!e)
        return {};
    try {
        std::rethrow_exception(e);
    } catch (boost::system::system_error const& s) {
        if (s.code())
            return s.code();
    } catch (std::system_error const& s) {
        if (s.code())
            return s.code();
    } catch (...) {
    }
    return make_error_code(boost::system::errc::state_not_recoverable);
}

template <class Error>
Error error_from(error_code ec)
{
    if constexpr (std::same_as<Error, std::exception_ptr>)
        return std::make_exception_ptr(boost::system::system_error(ec));
    else
        return ec;
}

/// The completion handler of an attempt. It notifies the engine if a loop that shuts down destroys
/// it.
template <class Call>
class attempt_handler {
public:
    explicit attempt_handler(std::shared_ptr<retry_attempt> a) : attempt_(std::move(a)) {}
    attempt_handler(attempt_handler&&) noexcept = default;
    attempt_handler& operator=(attempt_handler&&) = delete;
    ~attempt_handler()
    {
        if (attempt_ && attempt_->starts)
            attempt_->dropped = true;
        else if (attempt_)
            attempt_->engine->lost(*attempt_);
    }

    using executor_type = asio::any_io_executor;
    executor_type get_executor() const noexcept { return attempt_->engine->executor(); }
    using cancellation_slot_type = asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept { return attempt_->stop.slot(); }

    template <class Error, class... Results>
    void operator()(Error e, Results... results)
    {
        auto const a = std::move(attempt_);
        auto const ec = code_of_attempt(e);
        if (a->call)
            static_cast<Call*>(a->call)->take(a->place, std::move(e), std::move(results)...);
        a->engine->ended(a, ec);
    }

private:
    std::shared_ptr<retry_attempt> attempt_;
};

template <class F, class Args, class Signature>
class retried;

/* A call with its function, its arguments and its results. */
template <class F, class... Args, class Error, class... Results>
class retried<F, std::tuple<Args...>, void(Error, Results...)> : public waiting_operation,
                                                                 public retry_call {
public:
    struct what {
        F f;
        std::tuple<Args...> args;
    };

    retried(completion_route&& r, what&& w)
        : waiting_operation(std::move(r)), what_(std::make_shared<what>(std::move(w)))
    {
    }

    void abort() override { fail(asio::error::operation_aborted); }
    void fail(error_code ec) override { result = {error_from<Error>(ec), Results{}...}; }
    void keep(int place) override { result = std::move(results_[static_cast<std::size_t>(place)]); }
    waiting_operation& operation() override { return *this; }

    void start(std::shared_ptr<retry_attempt> begun) override
    {
        attempt const a(this->made, this->options.deadline, begun->asked);
        begun->lent = what_;
        using made = made_by<F, Args...>;
        std::optional<made> operation;
        try {
            std::apply(
                [&](auto const&... args) {
                    operation.emplace(call_with(begun->lent, a, what_->f, args...));
                },
                what_->args);
        } catch (...) { // The function threw before it returned an operation.
            return end_with(begun, std::current_exception());
        }
        begun->starts = true;
        try {
            attempt_result<made>::start(std::move(*operation), begun->engine->executor(),
                                        attempt_handler<retried>(begun));
        } catch (...) {
            begun->starts = false;
            if (!begun->dropped)
                throw; // The operation has the handler, and still ends the attempt.
            begun->stop.slot().clear();
            return end_with(begun, std::current_exception());
        }
        begun->starts = false;
        if (begun->dropped)
            begun->engine->lost(*begun);
    }

    /// Stores the result of an attempt.
    void take(int place, Error e, Results... results)
    {
        results_[static_cast<std::size_t>(place)] = {std::move(e), std::move(results)...};
    }

    std::tuple<Error, Results...> result{};

protected:
    ~retried() = default;

private:
    /// Ends an attempt whose operation could not be made or started.
    static void end_with(std::shared_ptr<retry_attempt> const& a, std::exception_ptr thrown)
    {
        run_on(a->engine->executor(),
               [h = attempt_handler<retried>(a), e = std::move(thrown)]() mutable {
                   if constexpr (std::same_as<Error, std::exception_ptr>)
                       h(std::move(e), Results{}...);
                   else
                       h(code_of_attempt(e), Results{}...);
               });
    }

    std::shared_ptr<what> what_;
    std::array<std::tuple<Error, Results...>, 2> results_{};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
