// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Settings that all processes share and follow, and a list of the services that are up.

#include <perdure/replicated/coordination.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <cstdint>
#include <iostream>
#include <string>

//[ settings
boost::asio::awaitable<void> follow(perdure::coordination& shared, std::string_view prefix)
{
    for (perdure::coordinated_values now;;) {
        now = co_await shared.async_watch(prefix, now.revision);
        for (auto const& v : now.values)
            std::cout << v.key << " = " << v.value << '\n';
        if (now.values.size() == 2)
            co_return; // A service would continue.
    }
}
//]

boost::asio::awaitable<void> run(boost::asio::io_context& io)
{
    perdure::coordination shared(
        io, {.directory = "settings", .self = 1, .members = {{1, "127.0.0.1:0"}}});
    co_await shared.async_open();

    // This entry vanishes when the process ends or becomes unreachable.
    auto const alive = co_await shared.async_lease();
    co_await shared.async_set("services/web", "10.0.0.7:8080", alive);

    // Two processes may change a setting concurrently. The one that read an older value tries
    // again.
    co_await shared.async_set("settings/limit", "100");
    for (std::uint64_t changed = 0; changed == 0;) {
        auto const limit = co_await shared.async_get("settings/limit");
        auto const doubled = std::to_string(2 * std::stoi(limit.value));
        changed = co_await shared.async_compare_and_swap("settings/limit", limit.revision, doubled);
    }
    co_await shared.async_set("settings/colour", "green");
    co_await follow(shared, "settings/");
    co_await shared.async_close();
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
