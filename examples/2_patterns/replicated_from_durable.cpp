// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A counter that ran on one machine becomes the first member of a group, and keeps its count. A second member joins it. Prints
 *
 *   alone: 3
 *   first member of the group: 4
 *   with a second member: 5
 */

#include <perdure/replicated/found_group.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <string>

namespace asio = boost::asio;
using asio::ip::tcp;

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

/// Returns a member with a free port of this machine.
perdure::member_address member(asio::io_context& io, perdure::member_id id)
{
    tcp::acceptor const free(io, {asio::ip::address_v4::loopback(), 0});
    return {id, "127.0.0.1:" + std::to_string(free.local_endpoint().port())};
}

asio::awaitable<void> run(asio::io_context& io)
{
    perdure::durable<counter, long> alone(io, {.directory = "counter"});
    co_await alone.async_open();
    std::cout << "alone: " << co_await alone.async_execute(3) << std::endl;

    auto const one = member(io, 1), two = member(io, 2);
    //[ replicated_found
    perdure::replicated_options first{
        .directory = "founded-1", .self = 1, .members = {one}}; // a new directory
    co_await perdure::async_found_group(io, alone, first);
    first.members.push_back(two); // so that it founds no second group if it loses its disk
    perdure::replicated<counter, long> shared(io, first);
    co_await shared.async_open();
    //]
    std::cout << "first member of the group: " << co_await shared.async_execute(1) << std::endl;

    perdure::replicated<counter, long> second( // on another machine
        io, {.directory = "founded-2", .self = 2, .members = {one, two}});
    co_await second.async_open();
    co_await shared.async_add_member(two);
    std::cout << "with a second member: " << co_await second.async_execute(1) << std::endl;
}

int main()
{
    for (auto const* const old : {"counter", "founded-1", "founded-2"})
        std::filesystem::remove_all(old);
    asio::io_context io;
    asio::co_spawn(io, run(io), [&](std::exception_ptr const& e) {
        io.stop();
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
