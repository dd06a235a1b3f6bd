// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Money moves between two PostgreSQL databases and a durable state, by a process that is killed again and again. transaction_postgresql.sh kills the
 * databases, too.
 *
 *   transaction_postgresql BANK SHOP     where they are, as libpq takes it: "hostaddr=127.0.0.1 port=5432 dbname=bank"
 *
 * Prints, with other numbers,
 *
 *   150 payments, 8 refused
 *   1500 cents in the savings, 0 changes in doubt
 *   the process was killed 34 times
 */

#include <perdure/transaction.hpp>
#include <perdure/transaction/postgresql.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <filesystem>
#include <iostream>
#include <random>
#include <signal.h>
#include <string>
#include <sys/wait.h>
#include <unistd.h>

namespace asio = boost::asio;

constexpr int payments = 150;

struct account {
    long cents = 0, held = 0;
    bool prepare(long by) { return by >= 0 || (cents - held + by >= 0 && (held -= by, true)); }
    void commit(long by) { abort(by), cents += by; }
    void abort(long by) { held += by < 0 ? by : 0; }
    void serialize(auto& archive, unsigned) { archive& cents& held; }
};

asio::awaitable<void> serve(asio::io_context& io, std::string bank_at, std::string shop_at)
{
    auto const limit = std::chrono::seconds(2);
    perdure::postgresql_database bank(io, {.connection = bank_at, .silence_max = limit});
    perdure::postgresql_database shop(io, {.connection = shop_at, .silence_max = limit});
    perdure::transactional<account, long> savings(io, {.directory = "savings"});
    perdure::transactions money(io, {.directory = "transactions"});
    money.add("bank", bank);
    money.add("shop", shop);
    money.add("savings", savings);
    co_await savings.async_open();
    co_await money.async_open();

    asio::steady_timer pause(io);
    int refused = 0;
    for (int i = 0; i != payments; ++i) {
        long const cents = 1 + i % 20;
        for (;;) { // A payment that was made before is not made again.
            auto const result = co_await money.async_commit(
                "payment-" + std::to_string(i),
                bank.change("UPDATE account SET cents = cents - $1 WHERE cents >= $1", 2 * cents),
                shop.change("UPDATE account SET cents = cents + $1", cents), savings.change(cents));
            refused += !result && !result.reason;
            if (result || !result.reason)
                break;
            pause.expires_after(std::chrono::milliseconds(20)); // A database is away.
            co_await pause.async_wait(asio::use_awaitable);
            co_await money.async_settle();
        }
    }
    for (auto left = co_await money.async_settle(); !left.silent.empty() || left.untold != 0;)
        left = co_await money.async_settle();
    std::cout << payments << " payments, " << refused << " refused\n"
              << savings.state().cents << " cents in the savings, " << savings.in_doubt().size()
              << " changes in doubt" << std::endl;
}

int main(int argc, char** argv)
{
    if (argc != 3) {
        std::cerr << "usage: transaction_postgresql BANK SHOP\n";
        return 2;
    }
    for (auto const* const directory : {"savings", "transactions"})
        std::filesystem::remove_all(directory);
    std::mt19937 chance(std::random_device{}());
    for (unsigned long killed = 0;; ++killed) {
        pid_t const child = ::fork();
        if (child == 0) {
            asio::io_context io;
            asio::co_spawn(io, serve(io, argv[1], argv[2]), [](std::exception_ptr const& e) {
                if (e)
                    std::rethrow_exception(e);
            });
            io.run();
            return 0;
        }
        // Longer each time, so that it ends: what a process leaves behind can hold up the next one for a second.
        auto const lives = 20'000 + chance() % 200'000 + 80'000 * killed;
        ::usleep(static_cast<useconds_t>(lives));
        int status = 0;
        if (::waitpid(child, &status, WNOHANG) == 0) {
            ::kill(child, SIGKILL);
            ::waitpid(child, &status, 0);
        }
        if (WIFEXITED(status)) {
            std::cout << "the process was killed " << killed << " times" << std::endl;
            return WEXITSTATUS(status);
        }
    }
}
