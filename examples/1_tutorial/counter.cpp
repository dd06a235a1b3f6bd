// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A counter that survives `kill -9`. It counts until it is killed, and continues from there when it
// is started again, as counter.sh shows.

#include <perdure/durable.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <exception>
#include <iostream>

using namespace std::chrono_literals;

//[ counter
struct counter {
    long value = 0;
    long apply(long by) { return value += by; } // the only way it changes
    void serialize(auto& archive, unsigned) { archive& value; }
};

boost::asio::awaitable<void> count(boost::asio::io_context& io)
{
    perdure::durable<counter, long> total(io, {.directory = "counter.state"});
    co_await total.async_open();
    while (true) {
        long const value = co_await total.async_execute(1); // on disk by now
        std::cout << "count " << value << std::endl;
        boost::asio::steady_timer pause(io, 200ms);
        co_await pause.async_wait(boost::asio::deferred);
    }
}
//]

int main()
{
    boost::asio::io_context io; // your loop
    boost::asio::co_spawn(io, count(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    try {
        io.run();
    } catch (std::exception const& e) { // Such as a locked or read-only directory.
        std::cerr << "counter.state: " << e.what() << '\n';
        return 1;
    }
}
