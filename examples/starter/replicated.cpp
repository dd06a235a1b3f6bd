// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The counter in three processes. Start members 1, 2 and 3. Kill one, and the others continue.

#include "counter.hpp"
#include <perdure/replicated.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <string>

namespace {

boost::asio::awaitable<void> count(boost::asio::io_context& io, perdure::member_id self)
{
    perdure::replicated<starter::counter, starter::add> total(
        io, {.directory = "counter-" + std::to_string(self),
             .self = self,
             .members = {{1, "127.0.0.1:7101"}, {2, "127.0.0.1:7102"}, {3, "127.0.0.1:7103"}}});
    co_await total.async_open(); // needs only this member's disk
    while (true) {
        // The command is on two disks when this returns. Without a majority, it throws after 10 s.
        long const value = co_await total.async_execute(starter::add{.amount = 1});
        std::cout << "count " << value << '\n' << std::flush;
        boost::asio::steady_timer pause(io, std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::deferred);
    }
}

} // namespace

int main(int argc, char** argv)
{
    std::string const member = argc == 2 ? argv[1] : "";
    if (member != "1" && member != "2" && member != "3") {
        std::cerr << "usage: replicated 1|2|3\n";
        return 2;
    }
    auto const self = static_cast<perdure::member_id>(std::stoi(member));

    boost::asio::io_context io;
    boost::asio::co_spawn(io, count(io, self), [](std::exception_ptr const& error) {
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
