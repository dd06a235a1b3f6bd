// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Stores nothing. Nodes join by a seed and leave, and send their descriptions.

#include "members.hpp"
#include <perdure/detector/heartbeats.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <exception>
#include <set>
#include <string>

namespace asio = boost::asio;

namespace {

perdure::heartbeats::options_type options_of(unsigned self)
{
    perdure::heartbeats::options_type o;
    o.cluster = 1;
    o.node = self;
    o.listen = address_of(self);
    o.join.seeds = {address_of(1)};
    o.monitor.down_after = std::chrono::hours(1); // So only a leave makes a node down.
    o.description = {"node", std::string(512, 'x')};
    o.watches_closed_ports = true;
    o.security = perdure::trusted_network();
    return o;
}

asio::awaitable<void> join_and_leave(asio::io_context& io, std::string directory)
{
    auto const self = this_member().self;
    perdure::heartbeats nodes(io, options_of(self));
    nodes.open();
    for (std::set<perdure::node_id> heard; heard.size() != members - 1;)
        if (auto const event = co_await nodes.async_wait_event();
            event.change == perdure::peer_change::up)
            heard.insert(event.node);
    co_await meet(directory, "joined", std::to_string(nodes.listener_counters().unreadable));
    expect(nodes.listener_counters().unreadable == 0, "a datagram was unreadable");

    if (self == 1)
        nodes.leave();
    while (self != 1 && nodes.status(1) != perdure::peer_status::down)
        co_await nodes.async_wait_event();
    co_await meet(directory, "left", "");
}

} // namespace

void write(std::string const& directory)
{
    asio::io_context io;
    asio::co_spawn(io, join_and_leave(io, directory), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}

void read(std::string const& directory)
{
    expect(std::filesystem::exists(directory + "/left-1"), "the first node never left");
}
