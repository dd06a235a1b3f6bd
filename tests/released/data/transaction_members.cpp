// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Two accounts and their coordinator, each a group of all three processes.

#include "account.hpp"
#include "members.hpp"
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>

namespace asio = boost::asio;

namespace {

constexpr int decided = 10; // By each member.

struct bank {
    bank(asio::io_context& io, std::string const& directory)
        : a(io, group_options(directory + "/a", 7000)),
          b(io, group_options(directory + "/b", 7010)),
          money(io, group_options(directory + "/money", 7020))
    {
        money.add("a", a);
        money.add("b", b);
    }

    asio::awaitable<void> open()
    {
        co_await a.async_open();
        co_await b.async_open();
        co_await money.async_open();
    }

    /// Repeats the call, because a try that a dead process has left may refuse it for a while.
    asio::awaitable<void> transfer(std::string id, long cents)
    {
        for (int tries = 0; tries != 300; ++tries) {
            auto const result = co_await money.async_commit(id, a.change(-cents), b.change(cents));
            if (result)
                co_return;
            co_await pause();
        }
        expect(false, id + " was refused");
    }

    static asio::awaitable<void> pause()
    {
        asio::steady_timer timer(co_await asio::this_coro::executor);
        timer.expires_after(std::chrono::milliseconds(100));
        co_await timer.async_wait(asio::use_awaitable);
    }

    perdure::replicated_transactional<bank_account, long> a, b;
    perdure::replicated_transactions money;
};

std::string order(unsigned member, int number)
{
    return "order " + std::to_string(number) + " of " + std::to_string((member - 1) % members + 1);
}

asio::awaitable<void> begin(asio::io_context& io, std::string directory)
{
    auto const self = this_member().self;
    bank all(io, directory);
    co_await all.open();
    co_await all.a.async_change(1000);
    for (int i = 0; i != decided; ++i)
        co_await all.transfer(order(self, i), 1);
    co_await meet(directory, "decided", {});
    for (int i = 0; i != decided; ++i) // Members of the other build know these decisions.
        co_await all.transfer(order(self + 1, i), 1);
    co_await meet(directory, "repeated", {});

    // Each process ends as by a crash when it sees a promise. The last one may have no majority.
    all.money.async_commit(order(self, decided), all.a.change(-100),
                           all.b.change(100))(asio::detached);
    auto const limit = std::chrono::steady_clock::now() + std::chrono::seconds(2);
    while (all.a.in_doubt().empty() && std::chrono::steady_clock::now() < limit)
        co_await asio::post(io, asio::use_awaitable);
}

asio::awaitable<void> end(asio::io_context& io, std::string directory)
{
    bank all(io, directory);
    co_await all.open();
    // Those that were committed are not done again, and the others are.
    for (int i = 0; i <= decided; ++i)
        co_await all.transfer(order(this_member().self + 1, i), i == decided ? 100 : 1);
    co_await meet(directory, "ended", {});

    long const moved = static_cast<long>(members) * (decided + 100);
    auto const is_right = [&] {
        return all.a.in_doubt().empty() && all.b.in_doubt().empty() && all.a.state().held == 0 &&
               all.a.state().cents == 3000 - moved && all.b.state().cents == moved;
    };
    for (int tries = 0; tries != 600 && !is_right(); ++tries) // This member's copies may lag.
        co_await bank::pause();
    expect(is_right(), "the accounts have " + std::to_string(all.a.state().cents) + " and " +
                           std::to_string(all.b.state().cents) + ", or a promise is left");
    co_await meet(directory, "counted", {});
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return begin(io, directory); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return end(io, directory); });
}
