// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A counter with a copy on another machine, here in another process. The primary counts until it is
 * killed, and the standby takes over. Prints
 *
 *   the standby has caught up
 *   primary: 1
 *   ...
 *   primary: 5
 *   the primary is killed
 *   standby: 6
 */

#include <perdure/standby.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; } // the only way it changes
    void serialize(auto& archive, unsigned) { archive& value; }
};

boost::asio::awaitable<void> be_primary(boost::asio::io_context& io)
{
    perdure::durable<counter, long> total(io, {.directory = "counter-primary"});
    co_await total.async_open();
    perdure::primary lead(io, total, {.listen = "127.0.0.1:7101"});
    co_await lead.async_open();
    while (total.state().value != 5) {
        long const now = co_await total.async_execute(1); // on both disks
        std::cout << "primary: " << now << std::endl;
    }
    std::cout << "the primary is killed" << std::endl;
    ::kill(::getpid(), SIGKILL);
}

boost::asio::awaitable<void> be_standby(boost::asio::io_context& io, pid_t primary)
{
    perdure::standby<counter, long> copy(
        io, {.directory = "counter-standby", .primary = "127.0.0.1:7101"});
    co_await copy.async_open();
    std::cout << "the standby has caught up" << std::endl;
    co_await copy.async_reach(5);
    ::waitpid(primary, nullptr, 0); // In a service, you or a lease decide that it is gone.

    co_await copy.async_promote();
    std::cout << "standby: " << co_await copy->async_execute(1) << std::endl;
}

int main()
{
    for (auto const* const directory : {"counter-primary", "counter-standby"})
        std::filesystem::remove_all(directory);
    pid_t const primary = ::fork();
    boost::asio::io_context io;
    auto const end = [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    };
    if (primary == 0)
        boost::asio::co_spawn(io, be_primary(io), end);
    else
        boost::asio::co_spawn(io, be_standby(io, primary), end);
    io.run();
}
