// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_NODE_ENDPOINT_HPP
#define PERDURE_DETECTOR_DETAIL_NODE_ENDPOINT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detector/detail/join_message.hpp>

#include <boost/asio/ip/udp.hpp>

// Converts between Asio's endpoints and the addresses of the cores.
namespace perdure::detail {

inline node_address to_node_address(asio::ip::udp::endpoint const& e)
{
    auto const ip = e.address();
    auto const v6 =
        ip.is_v4() ? asio::ip::make_address_v6(asio::ip::v4_mapped, ip.to_v4()) : ip.to_v6();
    return {v6.to_bytes(), e.port()};
}

inline asio::ip::udp::endpoint to_endpoint(node_address const& a)
{
    asio::ip::address_v6 const v6(a.ip);
    if (a.is_v4())
        return {asio::ip::make_address_v4(asio::ip::v4_mapped, v6), a.port};
    return {v6, a.port};
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
