// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ANY_ADDRESS_HPP
#define PERDURE_WORLD_DETAIL_ANY_ADDRESS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shortage.hpp>
#include <perdure/error.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/address.hpp>

namespace perdure::detail {

/** The address at which a `Socket` of this World listens on all addresses of the machine.
 *
 *  That is "::" if it includes IPv4, and "0.0.0.0" otherwise. It includes IPv4 if it takes the port
 *  away from a socket of IPv4. A shortage says nothing about that, so it is an error.
 */
template <class Socket, class World>
asio::ip::address any_address(World const& world, error_code& shortage)
{
    asio::ip::address v4 = asio::ip::address_v4::any();
    asio::ip::address const v6 = asio::ip::address_v6::any();
    Socket first(world);
    Socket second(world);
    error_code ec;
    first.open({v6, 0}, ec);
    bool const has_v6 = !ec;
    if (has_v6)
        second.open({v4, first.local_endpoint(ec).port()}, ec);
    shortage = is_shortage(ec) ? ec : error_code();
    return has_v6 && ec == asio::error::address_in_use ? v6 : v4;
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
