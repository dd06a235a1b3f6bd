// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// benchmarks/build_time.py compares the components' tutorials with this program, which uses only Asio.

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <iostream>

namespace asio = boost::asio;

asio::awaitable<void> echo(asio::io_context& io)
{
    asio::steady_timer timer(io, std::chrono::milliseconds(1));
    co_await timer.async_wait(asio::use_awaitable);
    asio::ip::udp::socket socket(io, {asio::ip::address_v4::loopback(), 0});
    char text[] = "hello";
    socket.send_to(asio::buffer(text), socket.local_endpoint());
    std::cout << co_await socket.async_receive(asio::buffer(text), asio::use_awaitable) << '\n';
}

int main()
{
    asio::io_context io;
    asio::co_spawn(io, echo(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
