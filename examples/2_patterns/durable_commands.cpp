// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state with several kinds of commands: goods are received and shipped. Run it again, and the
// stock is still there.

#include <perdure/durable.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <iostream>
#include <map>
#include <string>
#include <variant>

//[ commands
struct receive {
    std::string what;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};
struct ship {
    std::string what;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& what& count; }
};

struct warehouse {
    std::map<std::string, int> stock;
    int apply(receive const& c) { return stock[c.what] += c.count; }
    int apply(ship const& c) { return stock[c.what] -= c.count; }
    int apply(std::variant<receive, ship> const& any)
    {
        return std::visit([this](auto const& c) { return apply(c); }, any);
    }
    void serialize(auto& archive, unsigned) { archive& stock; }
};
//]

boost::asio::awaitable<void> work(boost::asio::io_context& io)
{
    perdure::durable<warehouse, std::variant<receive, ship>> goods(io, {.directory = "warehouse"});
    co_await goods.async_open();
    std::cout << "lamps: " << co_await goods.async_execute<receive>("lamp", 10) << '\n';
    std::cout << "lamps: " << co_await goods.async_execute<ship>("lamp", 3) << '\n';
}

int main()
{
    boost::asio::io_context io; // your loop
    boost::asio::co_spawn(io, work(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
