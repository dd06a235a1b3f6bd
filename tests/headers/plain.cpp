// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What a program costs that uses Boost and nothing of ours: benchmarks/build_time.py compiles it beside ours. A coroutine waits for a
// timer and writes a Boost archive.

#include <boost/archive/binary_iarchive.hpp>
#include <boost/archive/binary_oarchive.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <sstream>

struct counter {
    long value = 0;
    void serialize(auto& archive, unsigned) { archive& value; }
};

boost::asio::awaitable<void> count(boost::asio::io_context& io)
{
    boost::asio::steady_timer timer(io, std::chrono::milliseconds(1));
    co_await timer.async_wait(boost::asio::use_awaitable);
    std::stringstream saved;
    counter const now{5};
    boost::archive::binary_oarchive(saved) << now;
    counter then;
    boost::archive::binary_iarchive(saved) >> then;
    std::cout << "count " << then.value << '\n';
}

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, count(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
