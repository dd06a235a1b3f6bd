// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Restarts long-running tasks when they fail, with a growing pause, and gives up if they fail too
 * often. Prints, with other numbers,
 *
 *   prices: connection lost; again in 12 ms
 *   mail: no route; again in 31 ms
 *   mail: all is sent
 *   prices: connection lost; again in 80 ms
 *   prices: connection lost; given up, since it failed 3 times within 10 s
 */

#include <perdure/retry/backoff.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <deque>
#include <exception>
#include <iostream>
#include <random>
#include <stdexcept>
#include <string>

namespace asio = boost::asio;
using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

/// Runs a task until it ends without an exception. If it gives up, it throws the last failure's
/// exception to its own supervisor.
asio::awaitable<void> supervise(std::string name, asio::awaitable<void> (*task)())
{
    std::size_t const most = 3;
    auto const within = 10s;
    std::deque<steady::time_point> failures;
    std::random_device random;
    for (;;) {
        std::exception_ptr why;
        try {
            co_return co_await task();
        } catch (std::exception const& e) {
            std::cout << name << ": " << e.what() << "; ";
            why = std::current_exception();
        }
        auto const now = steady::now();
        failures.push_back(now);
        while (failures.front() < now - within)
            failures.pop_front();
        if (failures.size() == most) {
            std::cout << "given up, since it failed " << most << " times within 10 s" << std::endl;
            std::rethrow_exception(why);
        }
        auto const drawn = std::uint64_t(random()) << 32;
        auto const pause = perdure::backoff({}, perdure::verdict::harmless,
                                            static_cast<unsigned>(failures.size()) + 1, drawn);
        std::cout << "again in " << pause / 1ms << " ms" << std::endl;
        asio::steady_timer t(co_await asio::this_coro::executor, pause);
        co_await t.async_wait(asio::use_awaitable);
    }
}

asio::awaitable<void> follow_prices()
{
    asio::steady_timer t(co_await asio::this_coro::executor, 10ms);
    co_await t.async_wait(asio::use_awaitable);
    throw std::runtime_error("connection lost");
}

asio::awaitable<void> send_mail()
{
    static int attempts = 0;
    if (++attempts == 1)
        throw std::runtime_error("no route");
    std::cout << "mail: all is sent" << std::endl;
    co_return;
}

int main()
{
    asio::io_context io;
    auto const ended = [](std::exception_ptr const&) {}; // A service would stop here, and say why.
    asio::co_spawn(io, supervise("prices", follow_prices), ended);
    asio::co_spawn(io, supervise("mail", send_mail), ended);
    io.run();
}
