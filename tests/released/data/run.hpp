// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_RUN_HPP
#define PERDURE_TESTS_RELEASED_DATA_RUN_HPP

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>

/// Runs the coroutine `work(io)` to its end, and leaves what else is under way then.
template <class Work>
void run(Work work)
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, work(io), [&](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        io.stop();
    });
    io.run();
}

inline boost::asio::awaitable<void> pause_for(std::chrono::milliseconds time)
{
    boost::asio::steady_timer timer(co_await boost::asio::this_coro::executor, time);
    co_await timer.async_wait(boost::asio::use_awaitable);
}

#endif
