// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A lock in etcd decides which of two machines is primary, here two processes. The first one
 * freezes, and the second takes over. When the first resumes, it acknowledges nothing.
 * coordination_etcd.sh runs it with its own etcd. Prints
 *
 *   first: 1
 *   first: 2
 *   first: 3
 *   the first one freezes
 *   second: 4
 *   first, late: the lease has ended
 */

#include <perdure/replicated/etcd.hpp>
#include <perdure/standby.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <signal.h>
#include <string>
#include <sys/wait.h>
#include <unistd.h>

using namespace std::chrono_literals;

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

//[ primary
boost::asio::awaitable<void> be_first(boost::asio::io_context& io, std::string const& member)
{
    perdure::etcd group(io, {.members = {member}});
    perdure::durable<counter, long> total(io, {.directory = "first"});
    co_await total.async_open();
    auto const lease = co_await group.async_lock("counter/primary", 2s);
    perdure::primary lead(io, total, {.listen = "127.0.0.1:7103", .lease = lease});
    co_await lead.async_open();
    try {
        for (bool late = false;; late = total.state().value == 3) {
            if (late) {
                std::cout << "the first one freezes" << std::endl;
                ::raise(SIGSTOP);
            }
            long const now = co_await total.async_execute(1);
            std::cout << "first: " << now << std::endl;
        }
    } catch (boost::system::system_error const& e) {
        std::cout << "first, late: " << e.code().message() << std::endl;
    }
}
//]

//[ standby
boost::asio::awaitable<void> be_second(boost::asio::io_context& io, std::string const& member,
                                       pid_t first)
{
    perdure::etcd group(io, {.members = {member}});
    perdure::standby<counter, long> copy(io, {.directory = "second", .primary = "127.0.0.1:7103"});
    co_await copy.async_open();
    auto const lease = co_await group.async_lock("counter/primary", 2s); // once the first is gone
    co_await copy.async_promote(lease);
    std::cout << "second: " << co_await copy->async_execute(1) << std::endl;

    ::kill(first, SIGCONT);
    ::waitpid(first, nullptr, 0);
    co_await group.async_close();
}
//]

int main(int count, char** arguments)
{
    if (count != 2) {
        std::cerr << "usage: coordination_etcd ETCD_ADDRESS\n";
        return 2;
    }
    std::string const member = arguments[1];
    pid_t const first = ::fork();
    boost::asio::io_context io;
    auto const end = [&](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
        io.stop();
    };
    if (first == 0)
        boost::asio::co_spawn(io, be_first(io, member), end);
    else
        boost::asio::co_spawn(io, be_second(io, member, first), end);
    io.run();
}
