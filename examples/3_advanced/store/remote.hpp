// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_REMOTE_HPP
#define STORE_REMOTE_HPP

#include "redis.hpp"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/connect.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace store {

namespace asio = boost::asio;

/// Passes requests on to another node, over one connection that is opened when it is needed.
class remote : public std::enable_shared_from_this<remote> {
public:
    enum class ending {
        replied,
        not_sent,
        unknown, ///< No reply came. It may have taken effect.
    };
    using ended_function = std::function<void(ending, std::string reply)>;

    remote(asio::any_io_executor const& on, std::string host, int port)
        : resolver_(on), socket_(on), host_(std::move(host)), port_(std::to_string(port))
    {
    }

    void ask(redis::request const& words, ended_function f)
    {
        waiting_.push_back(std::move(f));
        output_ += redis::encode(words);
        write();
        if (!std::exchange(running_, true))
            asio::co_spawn(
                socket_.get_executor(), [self = shared_from_this()] { return self->run(); },
                asio::detached);
    }

    /// Closes the connection if replies are due, and the node has been silent for six of these
    /// calls.
    void look()
    {
        if (waiting_.empty() || ++silent_ < 6)
            return;
        boost::system::error_code ignored;
        resolver_.cancel();
        socket_.close(ignored);
    }

private:
    asio::awaitable<void> run()
    {
        silent_ = 0;
        auto const [unknown, found] =
            co_await resolver_.async_resolve(host_, port_, asio::as_tuple(asio::use_awaitable));
        auto [ec, at] =
            co_await asio::async_connect(socket_, found, asio::as_tuple(asio::use_awaitable));
        connected_ = !ec;
        auto const ending = connected_ ? ending::unknown : ending::not_sent;
        if (connected_)
            socket_.set_option(asio::ip::tcp::no_delay(true));
        write();
        std::array<char, 16384> piece{};
        while (!ec) {
            auto const [failed, size] = co_await socket_.async_read_some(
                asio::buffer(piece), asio::as_tuple(asio::use_awaitable));
            ec = failed;
            silent_ = 0;
            input_.append(piece.data(), size);
            take_replies();
        }
        boost::system::error_code ignored;
        socket_.close(ignored);
        connected_ = running_ = false;
        input_.clear();
        output_.clear();
        for (auto const& f : std::exchange(waiting_, {}))
            f(ending, {});
    }

    void take_replies()
    {
        std::size_t begin = 0;
        while (!waiting_.empty()) {
            auto const size = redis::reply_size(std::string_view(input_).substr(begin));
            if (size == 0)
                break;
            auto const f = std::move(waiting_.front());
            waiting_.pop_front();
            f(ending::replied, input_.substr(begin, size));
            begin += size;
        }
        input_.erase(0, begin);
    }

    void write()
    {
        if (!connected_ || writing_ || output_.empty())
            return;
        writing_ = true;
        sending_ = std::exchange(output_, {});
        asio::async_write(socket_, asio::buffer(sending_),
                          [self = shared_from_this()](boost::system::error_code, std::size_t) {
                              self->writing_ = false;
                              self->write();
                          });
    }

    asio::ip::tcp::resolver resolver_;
    asio::ip::tcp::socket socket_;
    std::string host_, port_;
    std::deque<ended_function> waiting_; ///< In the order of the requests.
    std::string output_, sending_, input_;
    bool running_ = false, connected_ = false, writing_ = false;
    int silent_ = 0;
};

} // namespace store

#endif
