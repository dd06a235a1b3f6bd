// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_HTTP_HPP
#define STORE_HTTP_HPP

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <sys/resource.h>
#include <utility>

namespace web {

namespace asio = boost::asio;

/// The n-th part of the file descriptors that this process may have, and at most 10 000.
inline int share_of_descriptors(::rlim_t n)
{
    ::rlimit descriptors{};
    if (::getrlimit(RLIMIT_NOFILE, &descriptors) != 0)
        return 100;
    return static_cast<int>(std::clamp<::rlim_t>(descriptors.rlim_cur / n, 1, 10'000));
}

struct request {
    std::string method, target;
};

struct response {
    int status = 200;
    std::string body;
    char const* type = "text/plain; charset=utf-8";
};

/** As much of HTTP/1.1 as the status page needs, on the service's own loop: a request line and headers of at most 8 KiB
 *  within five seconds, no body, one request a connection.
 *
 *  Connections take an eighth of the descriptors that the process may have, at most: the log needs some to go on. More clients
 *  wait in the system's queue until one has been answered.
 */
class http_endpoint {
public:
    using handler = std::function<asio::awaitable<response>(request)>;

    http_endpoint(asio::any_io_executor const& executor, asio::ip::tcp::endpoint const& at,
                  handler handle)
        : acceptor_(executor, at.protocol()), room_(executor), handle_(std::move(handle))
    {
        acceptor_.set_option(asio::socket_base::reuse_address(true));
        if (at.address().is_v6())
            acceptor_.set_option(
                asio::ip::v6_only(false)); // Where it listens to all addresses, IPv4 is among them.
        acceptor_.bind(at);
        acceptor_.listen();
    }

    asio::ip::tcp::endpoint endpoint() const { return acceptor_.local_endpoint(); }
    /// Requests that are being answered.
    int under_way() const { return under_way_; }
    /// No new connections; those that are open are answered.
    void stop_accepting()
    {
        boost::system::error_code ignored;
        acceptor_.close(ignored);
        room_.cancel();
    }

    /// Until stop_accepting(). *this outlives it and what it answers.
    asio::awaitable<void> run()
    {
        while (acceptor_.is_open()) {
            if (under_way_ < connections_max_) {
                auto [ec, socket] =
                    co_await acceptor_.async_accept(asio::as_tuple(asio::use_awaitable));
                if (!ec)
                    asio::co_spawn(acceptor_.get_executor(), answer(std::move(socket)),
                                   asio::detached);
                if (!ec || !acceptor_.is_open())
                    continue;
            }
            // Without descriptors, accepting fails again at once. It is tried when one may be free.
            room_.expires_after(std::chrono::milliseconds(100));
            co_await room_.async_wait(asio::as_tuple(asio::use_awaitable));
        }
    }

private:
    asio::awaitable<void> answer(asio::ip::tcp::socket accepted)
    {
        ++under_way_;
        auto const held = std::make_shared<asio::ip::tcp::socket>(std::move(accepted));
        auto& socket = *held;
        // A client that says nothing, or reads nothing, is dropped.
        asio::steady_timer limit(socket.get_executor(), std::chrono::seconds(5));
        limit.async_wait([held](boost::system::error_code ec) {
            boost::system::error_code ignored;
            if (!ec)
                held->close(ignored);
        });
        std::string text;
        auto [ec, size] =
            co_await asio::async_read_until(socket, asio::dynamic_buffer(text, 8192), "\r\n\r\n",
                                            asio::as_tuple(asio::use_awaitable));
        response out{400, "bad request\n"};
        auto const line = text.substr(0, text.find("\r\n"));
        auto const first = line.find(' '), second = line.rfind(' ');
        if (!ec && first != std::string::npos && second > first &&
            line.compare(second + 1, 5, "HTTP/") == 0) {
            request in{line.substr(0, first), line.substr(first + 1, second - first - 1)};
            out = co_await handle_(std::move(in));
        }
        if (socket.is_open()) {
            auto all = "HTTP/1.1 " + std::to_string(out.status) +
                       (out.status < 300 ? " OK" : " No") + "\r\nContent-Type: " + out.type +
                       "\r\nContent-Length: " + std::to_string(out.body.size()) +
                       "\r\nConnection: close\r\n\r\n";
            if (!line.starts_with("HEAD "))
                all += out.body;
            co_await asio::async_write(socket, asio::buffer(all),
                                       asio::as_tuple(asio::use_awaitable));
        }
        limit.cancel();
        --under_way_;
    }

    asio::ip::tcp::acceptor acceptor_;
    asio::steady_timer room_;
    handler handle_;
    int under_way_ = 0, connections_max_ = share_of_descriptors(8);
};

} // namespace web

#endif
