// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A shop keeps its stock, its locks and its orders in one group: one directory, one port, one list of machines.

#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/workflow/replicated_workflows.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <iostream>
#include <map>
#include <string>

struct delivery {
    std::string what;
    long count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};

struct shelves {
    std::map<std::string, long> stock;
    long apply(delivery const& d) { return stock[d.what] += d.count; }
    void serialize(auto& archive, unsigned) { archive& stock; }
};

std::string pack(std::string const& what)
{
    return "a box of " + what;
}

perdure::workflow<std::string> order(perdure::steps& run, std::string what)
{
    co_return co_await run("pack", pack, what);
}

boost::asio::awaitable<void> run(boost::asio::io_context& io)
{
    //[ several
    // A group of one. With three machines, each lists all three.
    perdure::replicated<shelves, delivery> shop(
        io, {.directory = "shop", .self = 1, .members = {{1, "127.0.0.1:0"}}});
    perdure::coordination locks(shop, "locks");
    perdure::replicated_workflows orders(shop, "orders");
    orders.add("order", 1, order);
    co_await shop.async_open();
    co_await orders.async_open();
    //]

    std::cout << "in stock: " << co_await shop.async_execute(delivery{"apples", 20}) << '\n';
    {
        auto const lock = co_await locks.async_lock("stocktaking");
        std::cout << "stocktaking: " << (lock.held() ? "by this process" : "by another one")
                  << '\n';
    }
    std::string const what = "apples";
    co_await orders.async_start("order-17", order, what);
    auto const sent = co_await orders.async_result("order-17");
    std::cout << "order-17: " << sent.get<std::string>() << '\n';
    co_await shop.async_close();
}

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, run(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
