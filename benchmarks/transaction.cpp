// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Transactions a second over two participants, 256 at once: two durable states, and the same over two PostgreSQL databases, if PERDURE_POSTGRESQL names
 * benchmarks/postgresql.sh and this program.
 *
 *     benchmark_transaction [--smoke]
 *     benchmark_transaction postgresql TRANSACTIONS A B     prints the figure of the databases A and B
 *     benchmark_transaction callers TURNS A B               compares with plain libpq, for 1 to 200 callers; fails if a transfer aborts
 */

#include "support/measure.hpp"
#include "transaction/plain_libpq.hpp"
#include <perdure/transaction.hpp>
#include <perdure/transaction/postgresql.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

namespace asio = boost::asio;
using perdure::error_code;

namespace {

constexpr int at_once = 256;

struct account {
    long cents = 0;
    bool prepare(long) { return true; }
    void commit(long by) { cents += by; }
    void abort(long) {}
    void serialize(auto& archive, unsigned) { archive& cents; }
};

void check(error_code ec, char const* what)
{
    if (!ec)
        return;
    std::fprintf(stderr, "%s failed: %s\n", what, ec.message().c_str());
    std::exit(1);
}

/// begin(n) is an operation: the n-th transaction.
template <class Begin>
double a_second(asio::io_context& io, int transactions, Begin begin, int callers = at_once)
{
    int begun = 0, ended = 0;
    auto const from = std::chrono::steady_clock::now();
    auto const next = [&](auto const& self) -> void {
        if (begun == transactions)
            return;
        begin(begun++)([&, self](error_code ec, perdure::transaction_result const& r) {
            check(ec, "a transaction");
            if (!r) {
                std::cerr << "a transaction is " << r << '\n';
                std::exit(1);
            }
            ++ended;
            self(self);
        });
    };
    for (int i = 0; i != callers; ++i)
        next(next);
    benchmark::run_until(io, [&] { return ended == transactions; });
    return transactions /
           std::chrono::duration<double>(std::chrono::steady_clock::now() - from).count();
}

template <class Operation>
void wait_for(asio::io_context& io, Operation operation)
{
    bool done = false;
    std::move(operation)([&](error_code ec, auto const&...) {
        check(ec, "opening");
        done = true;
    });
    benchmark::run_until(io, [&] { return done; });
}

double over_states(int transactions)
{
    std::string const directory = "benchmark-transaction";
    std::filesystem::remove_all(directory);
    asio::thread_pool files(2);
    double rate = 0;
    {
        asio::io_context io(1);
        auto const work = asio::make_work_guard(io);
        perdure::system_world const with_threads(io, files.get_executor());
        perdure::transactional<account, long> a(with_threads, {.directory = directory + "/a"});
        perdure::transactional<account, long> b(with_threads, {.directory = directory + "/b"});
        perdure::transactions money(io, {.directory = directory + "/transactions"});
        money.add("a", a);
        money.add("b", b);
        wait_for(io, a.async_open());
        wait_for(io, b.async_open());
        wait_for(io, money.async_open());
        rate = a_second(io, transactions, [&](int n) {
            return money.async_commit(std::to_string(n), a.change(-1), b.change(1));
        });
    }
    files.join();
    std::filesystem::remove_all(directory);
    return rate;
}

/// Each transaction under way has rows of its own, so that none waits for another one.
double over_databases(int transactions, std::string const& a_is_at, std::string const& b_is_at)
{
    std::string const directory = "benchmark-transaction";
    std::filesystem::remove_all(directory);
    asio::io_context io(1);
    auto const work = asio::make_work_guard(io);
    std::size_t const connections = 64; // With 16 or 256 it is slower.
    perdure::postgresql_database a(io, {.connection = a_is_at, .connections = connections});
    perdure::postgresql_database b(io, {.connection = b_is_at, .connections = connections});
    perdure::transactions money(io, {.directory = directory});
    money.add("a", a);
    money.add("b", b);
    wait_for(io, money.async_open());
    auto const rate = a_second(io, transactions, [&](int n) {
        char const* const change = "UPDATE account SET cents = cents + $1 WHERE id = $2";
        return money.async_commit(std::to_string(n), a.change(change, -1, n % (4 * at_once)),
                                  b.change(change, 1, n % (4 * at_once)));
    });
    std::filesystem::remove_all(directory);
    return rate;
}

/// All sides have perdure's default number of connections. They take short turns, so that other
/// load on the machine slows them alike.
void compare_callers(int turns, std::string const& a_is_at, std::string const& b_is_at)
{
    std::string const directory = "benchmark-transaction";
    std::filesystem::remove_all(directory);
    asio::io_context io(1);
    auto const work = asio::make_work_guard(io);
    perdure::postgresql_database a(io, {.connection = a_is_at}), b(io, {.connection = b_is_at});
    perdure::transactions money(io, {.directory = directory + "/perdure"});
    money.add("a", a);
    money.add("b", b);
    wait_for(io, money.async_open());
    benchmark::plain_libpq const peer(a_is_at, b_is_at, perdure::postgresql_options().connections,
                                      directory + "/peer");
    int ids = 0;
    std::printf("| pairs of rows | callers | perdure | perdure / usual | perdure / batched "
                "| perdure / guarded | guarded / batched |\n|---|---|---|---|---|---|---|\n");
    for (int const rows : {1, 100})
        for (int const callers : {1, 2, 16, 200}) {
            auto const transfer = [&](int n) {
                char const* const change = "UPDATE account SET cents = cents + $1 WHERE id = $2";
                return money.async_commit(std::to_string(++ids), a.change(change, -1, n % rows),
                                          b.change(change, 1, n % rows));
            };
            int const transfers = std::clamp(6 * callers, 30, 250);
            using style = benchmark::plain_libpq::style;
            auto const theirs = [&](style how) {
                return peer.rate(how, transfers, static_cast<std::size_t>(callers), rows);
            };
            std::vector<double> ours, to_usual, to_batched, to_guarded, limit;
            for (int turn = 0; turn != turns; ++turn) {
                auto const usual = theirs(style::usual);
                ours.push_back(a_second(io, transfers, transfer, callers));
                to_usual.push_back(ours.back() / usual);
                auto const guarded = theirs(style::guarded);
                auto const batched = theirs(style::batched);
                to_batched.push_back(ours.back() / batched);
                to_guarded.push_back(ours.back() / guarded);
                limit.push_back(guarded / batched);
            }
            std::printf("| %d | %d | %.0f/s | %.2f | %.2f | %.2f | %.2f |\n", rows, callers,
                        benchmark::median(ours), benchmark::median(to_usual),
                        benchmark::median(to_batched), benchmark::median(to_guarded),
                        benchmark::median(limit));
            std::fflush(stdout);
        }
    wait_for(io, money.async_close());
    std::filesystem::remove_all(directory);
}

} // namespace

int main(int argc, char** argv)
{
    if (argc == 5 && std::strcmp(argv[1], "postgresql") == 0) {
        std::printf("%f\n", over_databases(std::atoi(argv[2]), argv[3], argv[4]));
        return 0;
    }
    if (argc == 5 && std::strcmp(argv[1], "callers") == 0) {
        compare_callers(std::max(1, std::atoi(argv[2])), argv[3], argv[4]);
        return 0;
    }
    auto const s = benchmark::settings::from(argc, argv);
    benchmark::print_header();
    benchmark::print_row("transactions a second over two participants, 256 at once",
                         over_states(s.smoke ? 500 : 50'000), "",
                         benchmark::ask_peer("PERDURE_POSTGRESQL", s.smoke ? "500" : "5000"),
                         "PostgreSQL");
}
