// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Money moves from one durable state to another one, by a process that is killed on the way. Prints
 *
 *   process 1: a has promised to pay
 *   killed
 *   process 2: 0 changes in doubt were committed, 2 aborted
 *   order-17: committed
 *   order-18: aborted, since a refused
 *   a has 4, b has 16
 */

#include <perdure/transaction.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

namespace asio = boost::asio;

/// Its change is an amount, which is negative if money leaves.
struct account {
    long cents = 0, held = 0;

    // Returns whether the change is possible, and reserves the money that it needs.
    bool prepare(long by)
    {
        if (cents - held + by < 0)
            return false;
        held -= by < 0 ? by : 0;
        return true;
    }
    void commit(long by) // Makes the prepared change.
    {
        abort(by);
        cents += by;
    }
    void abort(long by) { held += by < 0 ? by : 0; } // Releases the reservation.

    void serialize(auto& archive, unsigned) { archive& cents& held; }
};

asio::awaitable<void> serve(asio::io_context& io, int process)
{
    perdure::transactional<account, long> a(io, {.directory = "bank_a"});
    perdure::transactional<account, long> b(io, {.directory = "bank_b"});
    perdure::transactions money(io, {.directory = "transactions"});
    money.add("a", a);
    money.add("b", b);
    co_await a.async_open();
    co_await b.async_open();
    auto const report = co_await money.async_open(); // Settles transactions in doubt.

    if (process == 1) {
        co_await a.async_change(10);
        co_await b.async_change(10);
        money.async_commit("order-17", a.change(-6), b.change(6))(asio::detached);
        while (a.in_doubt().empty())
            co_await asio::post(io, asio::use_awaitable);
        std::cout << "process 1: a has promised to pay\nkilled" << std::endl;
        ::kill(::getpid(), SIGKILL);
    }

    std::cout << "process 2: " << report << '\n';
    for (auto const* const order : {"order-17", "order-18"})
        std::cout << order << ": " << co_await money.async_commit(order, a.change(-6), b.change(6))
                  << '\n';
    std::cout << "a has " << a.state().cents << ", b has " << b.state().cents << '\n';
}

int main()
{
    for (auto const* const directory : {"bank_a", "bank_b", "transactions"})
        std::filesystem::remove_all(directory);
    for (int process = 1; process != 3; ++process) {
        pid_t const child = ::fork();
        if (child == 0) {
            asio::io_context io;
            asio::co_spawn(io, serve(io, process), [](std::exception_ptr const& e) {
                if (e)
                    std::rethrow_exception(e);
            });
            io.run();
            return 0;
        }
        ::waitpid(child, nullptr, 0);
    }
}
