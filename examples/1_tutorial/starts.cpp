// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Counts its own starts in snapshots. The first start finds none, and begins with an empty state. Run it again to see the count grow.

#include <perdure/snapshot/store.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <iostream>

struct usage {
    long starts = 0;
    void serialize(auto& archive, unsigned) { archive& starts; }
};

boost::asio::awaitable<void> start(boost::asio::io_context& io)
{
    //[ start
    perdure::snapshot_store store(io, "starts.state", {.type = "usage"});
    usage state = store.load_newest<usage>().value.value_or(usage{}); // no value on the first start
    ++state.starts;
    co_await store.async_save(state);
    //]
    std::cout << "start " << state.starts << '\n';
}

int main()
{
    boost::asio::io_context io; // your loop
    boost::asio::co_spawn(io, start(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
