// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The counter of durable.cpp on three machines: here three processes, each of which counts. Start `replicated 1`, `replicated 2` and
// `replicated 3`, kill any of them with SIGKILL, and start it again: no count is lost or given twice. replicated.sh does so.

#include <perdure/replicated.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <cstdlib>
#include <iostream>

struct counter {
    long value = 0;
    long apply(long by) { return value += by; } // the only way it changes
    void serialize(auto& archive, unsigned) { archive& value; }
};

boost::asio::awaitable<void> count(boost::asio::io_context& io, perdure::member_id self)
{
    perdure::replicated<counter, long> total(
        io, {.directory = "counter-" + std::to_string(self),
             .self = self,
             .members = {{1, "127.0.0.1:7001"}, {2, "127.0.0.1:7002"}, {3, "127.0.0.1:7003"}}});
    co_await total.async_open(); // needs this member's own disk only
    while (true) {
        // The command is on two disks when this returns. Without a majority, it throws after 10 s.
        std::cout << "count " << co_await total.async_execute(1) << std::endl;
        boost::asio::steady_timer pause(io, std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::deferred);
    }
}

int main(int argc, char** argv)
{
    boost::asio::io_context io; // your loop
    auto const self = argc == 2 ? std::atoi(argv[1]) : 1;
    boost::asio::co_spawn(io, count(io, static_cast<perdure::member_id>(self)),
                          [](std::exception_ptr const& e) {
                              if (e)
                                  std::rethrow_exception(e);
                          });
    io.run();
}
