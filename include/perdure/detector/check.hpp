// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_CHECK_HPP
#define PERDURE_DETECTOR_CHECK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/check_result.hpp>
#include <perdure/detector/detail/check_run.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/system/system_error.hpp>

#include <exception>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>

namespace perdure {

namespace detail {

/// Returns a World with streams and datagrams: the caller's World if it passed one, else the real
/// one.
template <class Source>
any_world world_for_checks(Source&& where)
{
    using world =
        std::conditional_t<real_source<Source>, system_world, std::remove_cvref_t<Source>>;
    return erase_source_with_datagrams<world>(where).with(streams_of<world>(where));
}

/// @throws std::invalid_argument
inline void validate(check_options const& o)
{
    if (o.attempts == 0)
        throw std::invalid_argument("check_options::attempts is 0; at least 1");
    if (o.timeout.count() <= 0)
        throw std::invalid_argument("check_options::timeout is not positive");
}

template <class Token>
auto start_check(any_world const& w, check_target target, check_options const& o, Token&& token)
{
    validate(o);
    return asio::async_initiate<Token, void(error_code, check_result)>(
        initiation(
            w,
            [](auto handler, any_world const& world, check_target t, check_options const& options) {
                auto waiting = make_waiting<check_result>(std::move(handler), world.get_executor());
                std::make_shared<check_run>(
                    world, std::move(t), options,
                    [waiting](check_result const& r) { waiting->complete_all({}, r); },
                    [waiting] { return waiting->empty(); })
                    ->start();
            }),
        token, std::move(target), o);
}

} // namespace detail

/** Runs one health check, and reports in bounded time whether the target is alive.
 *
 *      auto const health = co_await perdure::async_check(io, "db.internal:5432", {.attempts = 3, .timeout = 200ms});
 *      std::cout << health << '\n';   // alive after 1.2 ms | refused: nobody listens | silent for 600 ms, 3 attempts
 *
 *  @param where   an execution context, an executor or a World
 *  @param target  "host:port": whether it takes a connection. "http://host:port/path": whether it answers with a status from 200 to 399. "udp://host:port":
 *                 whether it answers an empty datagram.
 *  @throws std::invalid_argument if the target has another form, or an option is out of range
 *  @par Completion signature        void(error_code, check_result)
 *  @par Errors                      operation_aborted: cancelled. A failure of the target is not an
 *                                   error; the check_result reports it.
 *  @par Per-operation cancellation  terminal, partial, total: no further attempt begins.
 *  @par Executor                    the handler's associated executor, else that of `where`; never inline.
 */
template <class Source,
          asio::completion_token_for<void(error_code, check_result)> Token = asio::deferred_t>
[[nodiscard]] auto async_check(Source&& where, std::string const& target, check_options o = {},
                               Token&& token = {})
{
    return detail::start_check(detail::world_for_checks(where), detail::check_target::parse(target),
                               o, std::forward<Token>(token));
}

/// The same with the default options.
template <class Source,
          detail::token_instead_of<check_options, void(error_code, check_result)> Token>
[[nodiscard]] auto async_check(Source&& where, std::string const& target, Token&& token)
{
    return perdure::async_check(std::forward<Source>(where), target, check_options(),
                                std::forward<Token>(token));
}

/** Runs a health check with your own operation. `f()` returns an asio::awaitable<void>, which
 *  throws if the target is unhealthy. An attempt that takes too long does not count, but its
 *  operation is not stopped.
 */
template <class Source,
          asio::completion_token_for<void(error_code, check_result)> Token = asio::deferred_t>
[[nodiscard]] auto async_check(Source&& where, std::function<asio::awaitable<void>()> f,
                               check_options o = {}, Token&& token = {})
{
    auto world = detail::world_for_checks(where);
    detail::check_target t{.what = detail::check_target::kind::call};
    t.call = [f = std::move(f), on = world.get_executor()](std::function<void(error_code)> done) {
        // Inside the coroutine, because f may throw before it returns one. `done` keeps it alive.
        auto const begin = [&f] { return f(); };
        asio::co_spawn(on, begin, [done = std::move(done)](std::exception_ptr const& e) {
            try {
                if (e)
                    std::rethrow_exception(e);
                done({});
            } catch (boost::system::system_error const& x) {
                done(x.code());
            } catch (...) {
                done(asio::error::fault);
            }
        });
    };
    return detail::start_check(world, std::move(t), o, std::forward<Token>(token));
}

/// The same with the default options.
template <class Source,
          detail::token_instead_of<check_options, void(error_code, check_result)> Token>
[[nodiscard]] auto async_check(Source&& where, std::function<asio::awaitable<void>()> f,
                               Token&& token)
{
    return perdure::async_check(std::forward<Source>(where), std::move(f), check_options(),
                                std::forward<Token>(token));
}

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
