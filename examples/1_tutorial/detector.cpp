// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Three nodes tell one another that they are alive. Node 2 leaves on purpose; node 3 stops without a word, and is started again. Prints
 * what node 1 notices, each with its evidence on one line:
 *
 *   node 2 up ...
 *   node 3 up ...
 *   node 2 down (was up): said that it leaves ...
 *   node 3 suspect (was up): silent for ... ms, limit ... ms, level 8.0 of 8.0 ...
 *   node 3 down (was suspect): ...
 *   node 3 restarted (was down): boot ... after boot ...
 */

#include <perdure/detector/heartbeats.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <optional>

namespace asio = boost::asio;
using namespace std::chrono_literals;

// The same on all nodes, but for their own number.
perdure::heartbeats::options_type node(perdure::node_id self)
{
    auto const at = [](unsigned short port) {
        return asio::ip::udp::endpoint(asio::ip::address_v4::loopback(), port);
    };
    return {.cluster = perdure::id_of("tutorial"),
            .node = self,
            .peers = {{1, at(7101)}, {2, at(7102)}, {3, at(7103)}},
            .monitor = {.down_after = 500ms}};
}

asio::awaitable<void> run(asio::io_context& io)
{
    // Each would be in a process of its own.
    perdure::heartbeats first(io, node(1));
    perdure::heartbeats second(io, node(2));
    std::optional<perdure::heartbeats> third(std::in_place, io, node(3));
    first.open();
    second.open();
    third->open();

    for (int up = 0; true;) {
        auto const event = co_await first.async_wait_event();
        std::cout << event << std::endl;
        if (event.change == perdure::peer_change::up && ++up == 2) {
            second.leave();
            third.reset();
        }
        if (event.node == 3 && event.change == perdure::peer_change::down) {
            third.emplace(io, node(3));
            third->open();
        }
        if (event.change == perdure::peer_change::restarted)
            co_return;
    }
}

int main()
{
    asio::io_context io; // your loop
    asio::co_spawn(io, run(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
