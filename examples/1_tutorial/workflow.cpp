// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* An order that is paid, sent or refunded, by a process that is killed on the way. Prints
 *
 *   process 1: 0 workflows go on, ...
 *     charge 1999 cents (order-17/charge/0)
 *     reserve a lamp
 *   killed
 *   process 2: 1 workflows go on, ...
 *     refund card 42
 *   order-17: not sent in time
 */

#include <perdure/workflow.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <filesystem>
#include <iostream>
#include <signal.h>
#include <stdexcept>
#include <string>
#include <sys/wait.h>
#include <unistd.h>

namespace asio = boost::asio;
using namespace std::chrono_literals;

struct order {
    std::string item;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& item& cents; }
};

// Steps: plain functions, or coroutines that talk to other services.

std::string charge(perdure::step_info const& step, long cents)
{
    std::cout << "  charge " << cents << " cents (" << step.key << ")" << std::endl;
    return "card 42";
}
void refund(std::string const& card)
{
    std::cout << "  refund " << card << std::endl;
}
asio::awaitable<void> reserve(std::string item)
{
    std::cout << "  reserve a " << item << std::endl;
    co_return;
}

perdure::workflow<std::string> buy(perdure::steps& run, order o)
{
    co_await run("charge", charge, o.cents).undo("refund", refund);
    co_await run("reserve", reserve, o.item);

    auto sent = run.signal<std::string>("sent");
    auto late = run.sleep(1s); // In a real shop, three days.
    if (co_await run.first(sent, late) == 1)
        throw std::runtime_error("not sent in time"); // This undoes the steps.
    co_return "sent as " + co_await sent;
}

asio::awaitable<void> serve(asio::io_context& io, int process)
{
    perdure::workflows orders(io, {.directory = "workflow_example"});
    orders.add("buy", 1, buy);
    auto const report = co_await orders.async_open();
    std::cout << "process " << process << ": " << report << std::endl;

    // This has no effect if the workflow has started before.
    co_await orders.async_start("order-17", buy, order{"lamp", 1999});
    auto const result = co_await orders.async_result("order-17");
    std::cout << "order-17: " << (result.failed() ? result.error() : result.get<std::string>())
              << std::endl;
}

int main()
{
    std::filesystem::remove_all("workflow_example");
    for (int process = 1; process != 3; ++process) {
        pid_t const child = ::fork();
        if (child < 0) // kill(-1) would hit all your processes.
            return 1;
        if (child == 0) {
            asio::io_context io;
            asio::co_spawn(io, serve(io, process), [](std::exception_ptr const& e) {
                if (e)
                    std::rethrow_exception(e);
            });
            io.run();
            return 0;
        }
        if (process == 1) {
            ::usleep(500'000);
            ::kill(child, SIGKILL);
            std::cout << "killed" << std::endl;
        }
        ::waitpid(child, nullptr, 0);
    }
}
