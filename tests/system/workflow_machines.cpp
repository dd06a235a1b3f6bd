// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A coroutine that sleeps on one machine and goes on on another, since its own is lost meanwhile. Three processes stand for three machines; the one that
 * runs the workflow is killed. Prints, with other numbers,
 *
 *   member 2 charges 1999 cents
 *   member 2 was killed
 *   member 3 delivers the lamp
 */

#include <perdure/workflow/replicated_workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <array>
#include <chrono>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <iostream>
#include <signal.h>
#include <string>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace asio = boost::asio;
using asio::ip::tcp;

perdure::member_id self = 0; // Of this process.
int said = -1;               // Where it tells what it does.

void say(std::string const& what)
{
    auto const line = "member " + std::to_string(self) + " " + what + "\n";
    if (::write(said, line.data(), line.size()) < 0)
        std::perror("saying something");
}

void charge(long cents)
{
    say("charges " + std::to_string(cents) + " cents");
}
void deliver(std::string const& item)
{
    say("delivers the " + item);
}

perdure::workflow<void> buy(perdure::steps& run, std::string item, long cents)
{
    co_await run("charge", charge, cents);
    co_await run.sleep(std::chrono::seconds(2));
    co_await run("deliver", deliver, item);
}

asio::awaitable<void> serve(asio::io_context& io, std::vector<perdure::member_address> members)
{
    perdure::replicated_workflows orders(
        io, {.directory = "machine-" + std::to_string(self), .self = self, .members = members});
    orders.add("buy", 1, buy);
    co_await orders.async_open();
    std::string const item = "lamp";
    co_await orders.async_start("order-17", buy, item,
                                1999L); // All of them do, and it begins once.
    co_await orders.async_result("order-17");
}

int main()
{
    std::vector<perdure::member_address> members;
    {
        asio::io_context io;
        std::vector<tcp::acceptor> taken; // So that the ports differ.
        for (perdure::member_id id = 1; id <= 3; ++id) {
            taken.emplace_back(io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
            members.push_back(
                {id, "127.0.0.1:" + std::to_string(taken.back().local_endpoint().port())});
        }
    }
    std::array<int, 2> pipe{};
    if (::pipe(pipe.data()) != 0)
        return 1;
    std::array<pid_t, 4> processes{};
    for (auto const& m : members) {
        std::filesystem::remove_all("machine-" + std::to_string(m.id));
        processes[m.id] = ::fork();
        if (processes[m.id] != 0)
            continue;
        self = m.id;
        said = pipe[1];
        asio::io_context io;
        asio::co_spawn(io, serve(io, members), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
        io.run();
        return 0;
    }
    auto* const told = ::fdopen(pipe[0], "r");
    std::array<char, 100> line{};
    while (std::fgets(line.data(), line.size(), told)) {
        std::string const what = line.data();
        std::cout << what << std::flush;
        auto const who = static_cast<std::size_t>(what[7] - '0');
        if (what.find("charges") != what.npos) {
            ::usleep(200'000); // Until the others know that it did.
            ::kill(processes[who], SIGKILL);
            std::cout << "member " << who << " was killed" << std::endl;
        } else if (what.find("delivers") != what.npos) {
            break;
        }
    }
    for (auto const p : processes)
        if (p != 0) {
            ::kill(p, SIGKILL);
            ::waitpid(p, nullptr, 0);
        }
}
