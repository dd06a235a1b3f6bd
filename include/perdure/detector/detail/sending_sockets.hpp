// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_SENDING_SOCKETS_HPP
#define PERDURE_DETECTOR_DETAIL_SENDING_SOCKETS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detector/heartbeat_options.hpp>
#include <perdure/error.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/any_datagrams.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/udp.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Sends datagrams so that unreachable hosts cannot hold up those to other hosts.
 *
 * A datagram to a switched-off host of the local network waits for ARP for seconds, and counts
 * against its socket's buffer meanwhile. No buffer is large enough for any number of such hosts, and
 * a sender cannot tell them from the others. So datagrams that do not fit go through a spare socket,
 * and a full spare is replaced. The system limits the waiting datagrams for each host.
 *
 * The main socket is never replaced, because its port might not be free again.
 */
template <class World>
class sending_sockets {
public:
    using endpoint = asio::ip::udp::endpoint;

    sending_sockets(World const& w, endpoint from)
        : from_(std::move(from)), main_(w), same_family_(w), other_family_(w)
    {
    }

    /// Fails if there are `receivers`, and all are of a family in which it cannot send.
    /// @param on_closed_port  gets the destination of each "port unreachable"; may be empty
    void open(std::span<endpoint const> receivers, error_code& ec,
              std::function<void(endpoint const&)> const& on_closed_port = {})
    {
        main_.open(from_, ec);
        if (ec)
            return;
        if (on_closed_port)
            on_closed_port_ = new_shared<std::function<void(endpoint const&)>>(on_closed_port);
        watch(main_);
        if (receivers.empty())
            return;
        for (auto const& r : receivers)
            if (r.protocol() == from_.protocol())
                return;
        ec = renew(other_family_, receivers.front().protocol());
        if (ec)
            close();
    }
    void close()
    {
        error_code ignored;
        on_closed_port_.reset();
        main_.close(ignored);
        same_family_.close();
        other_family_.close();
    }
    endpoint local_endpoint() const
    {
        error_code ignored;
        return main_.local_endpoint(ignored);
    }

    void send(std::span<endpoint const> receivers, std::span<std::byte const> bytes)
    {
        for (auto const family : {asio::ip::udp::v4(), asio::ip::udp::v6()}) {
            outgoing_.clear();
            for (auto const& r : receivers)
                if (r.protocol() == family)
                    outgoing_.push_back({r, bytes});
            if (family == from_.protocol())
                send_all(same_family_, fill(main_, outgoing_));
            else
                send_all(other_family_, outgoing_);
        }
    }

    heartbeat_sender_counters counters() const { return counters_; }
    error_code last_error() const { return last_error_; }

private:
    using batch = std::span<outgoing_datagram const>;

    struct spare {
        explicit spare(World const& w) : socket(w) {}
        void close()
        {
            error_code ignored;
            socket.close(ignored);
            is_open = false;
        }

        typename World::datagram_socket socket;
        bool is_open = false;
    };

    error_code renew(spare& s, asio::ip::udp family)
    {
        bool const is_same = family == from_.protocol();
        if (!is_same && !from_.address().is_unspecified())
            return asio::error::address_family_not_supported;
        s.close();
        error_code ec;
        s.socket.open(is_same ? endpoint(from_.address(), 0) : endpoint(family, 0), ec);
        s.is_open = !ec;
        if (s.is_open)
            watch(s.socket);
        return ec;
    }

    void watch(typename World::datagram_socket& socket)
    {
        if constexpr (reports_closed_ports<typename World::datagram_socket>)
            if (on_closed_port_ && socket.watch_closed_ports())
                wait_for_closed_port(socket);
    }
    void wait_for_closed_port(typename World::datagram_socket& socket)
    {
        socket.async_wait(asio::socket_base::wait_error,
                          [this, &socket, weak = std::weak_ptr(on_closed_port_)](error_code ec) {
                              auto const report = weak.lock(); // Only an open object has it.
                              if (ec || !report)
                                  return;
                              // The report runs the program's code, which may destroy this object.
                              std::vector<endpoint> closed;
                              while (auto const at = socket.take_closed_port())
                                  closed.push_back(*at);
                              wait_for_closed_port(socket);
                              for (auto const& at : closed)
                                  (*report)(at);
                          });
    }

    void send_all(spare& s, batch rest)
    {
        if (s.is_open)
            rest = fill(s.socket, rest);
        while (!rest.empty()) {
            auto const before = rest.size();
            if (auto const ec = renew(s, rest.front().peer.protocol())) {
                last_error_ = ec;
                counters_.failed += before;
                return;
            }
            rest = fill(s.socket, rest);
            if (rest.size() == before) { // Even an empty socket has no room.
                counters_.dropped += before;
                return;
            }
        }
    }

    // Returns the datagrams for which the socket had no room.
    batch fill(typename World::datagram_socket& socket, batch rest)
    {
        for (int failures = 0; !rest.empty();) {
            error_code ec;
            auto const count = socket.try_send(rest, ec);
            counters_.sent += count;
            rest = rest.subspan(count);
            if (!ec || rest.empty())
                break;
            // A socket that watches closed ports also fails once for each earlier datagram that bounced.
            failures = count == 0 ? failures + 1 : 1;
            if (on_closed_port_ && failures <= 2)
                continue;
            failures = 0;
            // This receiver cannot be reached; the others may be.
            last_error_ = ec;
            ++counters_.failed;
            rest = rest.subspan(1);
        }
        return rest;
    }

    endpoint from_;
    typename World::datagram_socket main_;
    spare same_family_, other_family_;
    std::vector<outgoing_datagram> outgoing_;
    heartbeat_sender_counters counters_;
    error_code last_error_;
    std::shared_ptr<std::function<void(endpoint const&)>> on_closed_port_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
