// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_LOOPBACK_HPP
#define PERDURE_WORLD_DETAIL_LOOPBACK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/simulated_context.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/address.hpp>

#include <string>
#include <string_view>

#if defined(__linux__)
#include <sys/utsname.h>
#endif

namespace perdure::detail {

/// Whether only this machine can reach a socket that listens at `host`, a name or an IP address.
inline bool is_loopback(std::string const& host)
{
    error_code ec;
    auto const ip = asio::ip::make_address(host, ec);
    if (ec)
        return is_localhost(host);
    if (ip.is_v6() && ip.to_v6().is_v4_mapped())
        return asio::ip::make_address_v4(asio::ip::v4_mapped, ip.to_v6()).is_loopback();
    return ip.is_loopback();
}

/// Whether the executor belongs to a simulation::world, or to an ordinary program in the simulator.
inline bool is_in_simulator(asio::any_io_executor const& executor)
{
    if (asio::has_service<simulated_context>(asio::query(executor, asio::execution::context)))
        return true;
#if defined(__linux__)
    // The simulated kernel reports this version. Those of Linux begin with '#'.
    utsname names{};
    return ::uname(&names) == 0 && std::string_view(names.version) == "perdure";
#else
    return false;
#endif
}

/** The check of everything that would listen without security.
 *
 *  @param field     the option that gave the address, such as "primary_options::listen"
 *  @param security  the missing option, as a program assigns it: ".network.security"
 *  @throws std::invalid_argument if other machines could reach `at`.
 */
inline void require_loopback(asio::any_io_executor const& executor, std::string const& field,
                             host_port const& at, std::string const& security)
{
    if (is_loopback(at.host) || is_in_simulator(executor))
        return;
    throw_bad_value(
        field, '\'' + to_string(at) + '\'',
        "this process would listen beyond loopback without a secret. Make one, and copy it to "
        "each machine of the service:\n"
        "    (umask 077; openssl rand -hex 32 > orders.secret)\n"
        "Then include <perdure/secret.hpp>, link perdure::secret, and set\n    " +
            security +
            " = perdure::secret(\"orders.secret\")\n"
            "If everybody who can reach this port may read and change the data, set instead\n    " +
            security + " = perdure::trusted_network()");
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
