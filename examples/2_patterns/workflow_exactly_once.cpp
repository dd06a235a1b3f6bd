// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Pays exactly once through a bank that knows nothing of workflows. The process dies after the bank
 * has booked the payment, and before the journal records that. The step then runs again with the
 * same idempotency key, which the bank recognises. Prints
 *
 *   the bank books 1999 cents for order-17/pay/0
 *   the process dies
 *   the bank has booked order-17/pay/0 before
 *   order-17 is paid, and the bank has booked 1 payment
 */

#include <perdure/workflow.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <cstdlib>
#include <exception>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <set>
#include <stdexcept>
#include <string>
#include <sys/wait.h>
#include <unistd.h>

namespace asio = boost::asio;

/// Stands in for the outside service. A database does the same with `insert ... on conflict do
/// nothing`, and the key as its primary key.
class bank {
public:
    bank()
    {
        std::ifstream in("bank");
        for (std::string key; std::getline(in, key);)
            booked_.insert(key);
    }
    bool book(std::string const& key, long cents)
    {
        bool const first = booked_.insert(key).second;
        if (first) {
            std::ofstream("bank", std::ios::app) << key << std::endl;
            std::cout << "the bank books " << cents << " cents for " << key << std::endl;
        } else {
            std::cout << "the bank has booked " << key << " before" << std::endl;
        }
        return first;
    }
    std::size_t payments() const { return booked_.size(); }

private:
    std::set<std::string> booked_;
};

void pay(perdure::step_info const& step, long cents)
{
    if (step.service<bank>().book(step.key, cents)) {
        std::cout << "the process dies" << std::endl;
        std::_Exit(1); // The worst moment.
    }
}

perdure::workflow<void> buy(perdure::steps& run, long cents)
{
    co_await run("pay", pay, cents);
}

asio::awaitable<void> serve(asio::io_context& io, bank& b)
{
    perdure::workflows orders(io, {.directory = "orders-paid-once"});
    orders.provide(b);
    orders.add("buy", 1, buy);
    co_await orders.async_open();
    co_await orders.async_start("order-17", buy, 1999L); // Only the first time.
    auto const result = co_await orders.async_result("order-17");
    if (result.failed())
        throw std::runtime_error(result.error());
    std::cout << "order-17 is paid, and the bank has booked " << b.payments() << " payment\n";
}

int main()
{
    std::filesystem::remove_all("orders-paid-once");
    std::filesystem::remove("bank");
    int status = 1;
    for (int start = 0; start != 2; ++start) { // The first process dies.
        if (::fork() == 0) {
            asio::io_context io;
            bank b;
            asio::co_spawn(io, serve(io, b), [](std::exception_ptr const& e) {
                if (e)
                    std::rethrow_exception(e);
            });
            io.run();
            return 0;
        }
        ::wait(&status);
    }
    return status == 0 ? 0 : 1;
}
