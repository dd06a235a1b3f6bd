// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_VERDICT_HPP
#define PERDURE_RETRY_VERDICT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>

#include <boost/asio/error.hpp>

#include <cstdint>
#include <string_view>

namespace perdure {

/// Classifies the error of an attempt, which decides whether the call is retried.
enum class verdict : std::uint8_t {
    final,    ///< Trying again does not help.
    unknown,  ///< The attempt may have taken effect, so only idempotent calls are retried.
    harmless, ///< The attempt certainly had no effect.
    overload, ///< The attempt had no effect, because the service is overloaded.
};

/// Returns a short description, for display.
constexpr std::string_view to_string(verdict v) noexcept
{
    switch (v) {
    case verdict::final:
        return "final";
    case verdict::unknown:
        return "outcome unknown";
    case verdict::harmless:
        return "no effect";
    case verdict::overload:
        return "overloaded";
    }
    return "unknown verdict";
}

namespace detail {

/// Whether a TLS stream or Beast reports a connection that ended or timed out. It compares names
/// and numbers, so that programs need neither OpenSSL nor Beast.
inline bool is_lost_stream(error_code ec) noexcept
{
    auto const is = [ec](std::string_view category, int value) {
        return ec.value() == value && ec.category().name() == category;
    };
    return is("asio.ssl.stream", 1) ||     // stream_truncated
           is("asio.ssl.stream", 2) ||     // unspecified_system_error
           is("boost.beast", 1) ||         // timeout
           is("beast.http", 1) ||          // end_of_stream
           is("beast.http", 2) ||          // partial_message
           is("boost.beast.websocket", 1); // closed
}

} // namespace detail

/** The default retry predicate. It classifies the errors of Asio's sockets and TLS streams,
 *  Boost.Beast, the system and perdure. Other errors are final.
 *
 *  An error is harmless only if it proves that the request was not sent, such as a refused
 *  connection or a temporary failure to resolve a name. All other connection errors can also occur
 *  after the request. Even "no route to host" can, if the route breaks while the client waits for
 *  the answer.
 */
inline verdict judge(error_code ec) noexcept
{
    if (ec == perdure::errc::overloaded)
        return verdict::overload;
    if (ec == perdure::errc::unavailable || ec == perdure::errc::circuit_open ||
        ec == boost::system::errc::connection_refused ||
        ec == asio::error::host_not_found_try_again)
        return verdict::harmless;
    if (ec == condition::transient || ec == asio::error::eof || detail::is_lost_stream(ec))
        return verdict::unknown;
    for (auto const passing :
         {boost::system::errc::connection_reset, boost::system::errc::connection_aborted,
          boost::system::errc::broken_pipe, boost::system::errc::timed_out,
          boost::system::errc::not_connected, boost::system::errc::host_unreachable,
          boost::system::errc::network_unreachable, boost::system::errc::network_down,
          boost::system::errc::network_reset, boost::system::errc::resource_unavailable_try_again,
          boost::system::errc::no_buffer_space, boost::system::errc::too_many_files_open,
          boost::system::errc::too_many_files_open_in_system})
        if (ec == passing)
            return verdict::unknown;
    return verdict::final;
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
