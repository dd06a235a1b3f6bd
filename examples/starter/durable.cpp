// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The counter on one machine. Kill it, and its next start continues the count.

#include "counter.hpp"
#include <perdure/durable.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <exception>
#include <iostream>

namespace {

boost::asio::awaitable<void> count(boost::asio::io_context& io)
{
    perdure::durable<starter::counter, starter::add> total(io, {.directory = "counter.state"});
    co_await total.async_open();
    while (true) {
        starter::add const one{.amount = 1}; // GCC 12 needs commands created outside co_await.
        long const value = co_await total.async_execute(one); // on disk by now
        std::cout << "count " << value << '\n' << std::flush;
        boost::asio::steady_timer pause(io, std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::deferred);
    }
}

} // namespace

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, count(io), [](std::exception_ptr const& error) {
        if (error)
            std::rethrow_exception(error);
    });
    try {
        io.run();
    } catch (std::exception const& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
