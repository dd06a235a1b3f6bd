// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef ORDERS_SYSTEMD_HPP
#define ORDERS_SYSTEMD_HPP

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/local/datagram_protocol.hpp>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <string>

/** Tells systemd how the service is, by the datagrams of sd_notify(3), without libsystemd.
 *
 *  Does nothing where NOTIFY_SOCKET is not set, so that the same program runs by hand and in a container.
 *  A datagram that cannot be sent is dropped: whoever supervises must not hold up the service.
 */
class supervisor {
public:
    explicit supervisor(boost::asio::any_io_executor const& executor) : socket_(executor)
    {
        auto const* address = std::getenv("NOTIFY_SOCKET");
        if (!address || !*address)
            return;
        std::string path = address;
        if (path[0] == '@')
            path[0] = '\0'; // In the abstract name space.
        systemd_ = path;
        socket_.open();
        socket_.non_blocking(true);
    }

    /// The time between two "WATCHDOG=1": half of the unit's WatchdogSec, and at most a second.
    static std::chrono::milliseconds period()
    {
        auto const* const limit = std::getenv("WATCHDOG_USEC");
        auto const half = limit ? std::strtoll(limit, nullptr, 10) / 2000 : 1000;
        return std::chrono::milliseconds(std::clamp(half, 1LL, 1000LL));
    }

    /// For example "READY=1", "STOPPING=1", "WATCHDOG=1", "STATUS=draining".
    void notify(std::string const& what)
    {
        boost::system::error_code ignored;
        if (socket_.is_open())
            socket_.send_to(boost::asio::buffer(what), systemd_, 0, ignored);
    }

private:
    boost::asio::local::datagram_protocol::socket socket_;
    boost::asio::local::datagram_protocol::endpoint systemd_;
};

#endif
