// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Stores nothing. Nodes with observers join, agree after a pause, convict a silent node, and leave.

#include "members.hpp"
#include <perdure/detector/heartbeats.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <exception>
#include <string>
#include <thread>

namespace asio = boost::asio;

namespace {

asio::awaitable<void> until_described(perdure::heartbeats& nodes, std::string data)
{
    for (unsigned id = 1; id <= members; ++id)
        while (id != this_member().self &&
               (nodes.status(id) != perdure::peer_status::up || nodes.description(id).data != data))
            co_await nodes.async_wait_event();
}

asio::awaitable<void> until_down(perdure::heartbeats& nodes, unsigned id)
{
    while (nodes.status(id) != perdure::peer_status::down)
        co_await nodes.async_wait_event();
}

asio::awaitable<void> observe(asio::io_context& io, std::string directory)
{
    auto const self = this_member().self;
    perdure::heartbeats::options_type o;
    o.node = self;
    o.listen = address_of(self);
    o.join.seeds = {address_of(1)};
    o.description.data = "first";
    o.observers = true;
    perdure::heartbeats nodes(io, o);
    nodes.open();
    co_await until_described(nodes, "first");
    co_await meet(directory, "joined", "");

    if (self == 1) // It misses the news, and must refute a verdict.
        std::this_thread::sleep_for(std::chrono::milliseconds(1500));
    o.description.data = "second";
    nodes.describe(o.description);
    co_await until_described(nodes, "second");
    co_await meet(directory, "paused", "");

    if (self == 3) // The observer and its witness are of different builds.
        nodes.close();
    else
        co_await until_down(nodes, 3);
    co_await meet(directory, "convicted", "");

    if (self == 1)
        nodes.leave();
    if (self == 2)
        co_await until_down(nodes, 1);
    expect(nodes.listener_counters().unreadable == 0, "a datagram was unreadable");
    co_await meet(directory, "left", "");
}

} // namespace

void write(std::string const& directory)
{
    asio::io_context io;
    asio::co_spawn(io, observe(io, directory), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}

void read(std::string const& directory)
{
    expect(std::filesystem::exists(directory + "/left-1"), "the first node never left");
}
