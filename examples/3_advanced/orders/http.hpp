// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef ORDERS_HTTP_HPP
#define ORDERS_HTTP_HPP

// HTTP with Boost.Beast. Nothing here is about perdure.

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace asio = boost::asio;

struct request {
    std::string method;            ///< HEAD arrives as GET.
    std::vector<std::string> path; ///< Its parts between the slashes, decoded.
    std::string key;               ///< The header Idempotency-Key.
};
struct response {
    unsigned status = 200;
    std::string text;
    std::set<std::string> methods{}; ///< With status 405: the methods that the path allows.
};

class http_server {
public:
    /// Listens at "host:port", or at all addresses for "*:port". If `answer` throws
    /// std::invalid_argument or that error code, the status is 400. For other exceptions it is 503.
    http_server(asio::any_io_executor const& on, std::string const& address,
                std::function<asio::awaitable<response>(request)> answer);
    asio::awaitable<void> run();
    /// Accepts no more, and waits for the requests under way.
    asio::awaitable<void> drain();
    /// Whether the last free connections should go to requests that are answered at once.
    bool is_crowded() const { return under_way_ > 400; }

private:
    asio::awaitable<void> talk(asio::ip::tcp::socket socket);

    asio::ip::tcp::acceptor acceptor_;
    std::function<asio::awaitable<response>(request)> answer_;
    int under_way_ = 0;
};

/// Cancels one operation after a time. Since Boost 1.86, asio::cancel_after does the same.
class time_limit {
public:
    time_limit(asio::io_context& io, std::chrono::seconds time) : timer_(io, time)
    {
        timer_.async_wait([signal = signal_](boost::system::error_code ec) {
            if (!ec)
                signal->emit(asio::cancellation_type::terminal);
        });
    }
    auto token() const
    {
        return asio::bind_cancellation_slot(signal_->slot(), asio::use_awaitable);
    }

private:
    std::shared_ptr<asio::cancellation_signal> signal_ =
        std::make_shared<asio::cancellation_signal>();
    asio::steady_timer timer_;
};

/// Sends a POST with an Idempotency-Key, and returns the status of the response.
asio::awaitable<unsigned> post(std::string address, std::string target, std::string key);

asio::awaitable<void> sleep_for(std::chrono::milliseconds time);

#endif
