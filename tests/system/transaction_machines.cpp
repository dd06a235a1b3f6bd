// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Two accounts and the transactions between them live on three machines, here three processes. The one that moves money is lost half-way and for good;
 * another one releases what was promised, and moves the money. Prints
 *
 *   machine 1: a has promised 6 cents
 *   machine 1 is lost
 *   machine 2: nothing is promised any more
 *   machine 2: order-17: committed
 *   machine 2: a has 4, b has 16
 */

#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <array>
#include <chrono>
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
using namespace std::chrono_literals;

/// Takes amounts, below 0 if money leaves.
struct account {
    long cents = 0, held = 0;

    bool prepare(long by) { return by >= 0 || (cents - held + by >= 0 && (held -= by, true)); }
    void commit(long by) { abort(by), cents += by; }
    void abort(long by) { held += by < 0 ? by : 0; }
    void serialize(auto& archive, unsigned) { archive& cents& held; }
};

/// What the machines keep together, each on its own port.
enum { for_a, for_b, for_money };
std::array<std::vector<perdure::member_address>, 3> groups;

asio::awaitable<void> serve(asio::io_context& io, perdure::member_id self)
{
    auto const machine = "machine " + std::to_string(self);
    auto const group = [&](int i) {
        return perdure::replicated_options{.directory = machine + "/" + std::to_string(i),
                                           .self = self,
                                           .members = groups[static_cast<std::size_t>(i)]};
    };
    perdure::replicated_transactional<account, long> a(io, group(for_a)), b(io, group(for_b));
    perdure::replicated_transactions money(io, group(for_money), {.silence_max = 1s});
    money.add("a", a);
    money.add("b", b);
    co_await a.async_open();
    co_await b.async_open();
    co_await money.async_open(); // When two machines are there.

    if (self == 1) {
        co_await a.async_change(10);
        co_await b.async_change(10);
        money.async_commit("order-17", a.change(-6), b.change(6))(asio::detached);
        while (a.in_doubt().empty())
            co_await asio::post(io, asio::use_awaitable);
        std::cout << machine << ": a has promised " << a.state().held << " cents\n"
                  << machine << " is lost" << std::endl;
        ::kill(::getpid(), SIGKILL);
    }
    asio::steady_timer pause(io);
    for (bool promised = false; self == 3 || !promised || !a.in_doubt().empty();) {
        promised = promised || !a.in_doubt().empty();
        pause.expires_after(10ms);
        co_await pause.async_wait(asio::deferred);
    }
    std::cout << machine << ": nothing is promised any more" << std::endl;
    auto const result = co_await money.async_commit("order-17", a.change(-6), b.change(6));
    std::cout << machine << ": order-17: " << result << '\n'
              << machine << ": a has " << a.state().cents << ", b has " << b.state().cents
              << std::endl;
}

int main()
{
    {
        asio::io_context io;
        std::vector<tcp::acceptor> taken; // So that the ports differ.
        for (auto& members : groups)
            for (perdure::member_id id = 1; id <= 3; ++id) {
                taken.emplace_back(io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
                auto const port = taken.back().local_endpoint().port();
                members.push_back({id, "127.0.0.1:" + std::to_string(port)});
            }
    }
    std::array<pid_t, 3> processes{};
    for (perdure::member_id id = 1; id <= 3; ++id) {
        std::filesystem::remove_all("machine " + std::to_string(id));
        processes[id - 1] = ::fork();
        if (processes[id - 1] == 0) {
            asio::io_context io;
            asio::co_spawn(io, serve(io, id), [](std::exception_ptr const& e) {
                if (e)
                    std::rethrow_exception(e);
            });
            io.run();
            return 0;
        }
    }
    ::waitpid(processes[1], nullptr, 0);
    ::kill(processes[2], SIGKILL);
    ::waitpid(processes[2], nullptr, 0);
    ::waitpid(processes[0], nullptr, 0);
}
