// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Three members of a group in one process; usually each has its own. Member 1 asks the others for
 * their names, and all of them report the events of their connections. Prints, in some order:
 *
 *   member 1: peer 2 at 127.0.0.1:...: connected
 *   ...
 *   member 2 says: I am Berta
 *   member 3 says: I am Carla
 */

#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/peer_link.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <exception>
#include <iostream>
#include <string>

namespace asio = boost::asio;

perdure::peer_link_options options(perdure::member_id self)
{
    return {.self = self,
            .listen = "127.0.0.1:0", // The system chooses a port.
            .cluster = "tutorial",
            .on_event = [self](perdure::peer_link_event const& e) {
                std::cout << "member " << self << ": " << e << '\n';
            }};
}

asio::awaitable<void> answer(perdure::peer_link& peers, std::string name)
{
    auto const question = co_await peers.async_receive(asio::use_awaitable);
    co_await peers.async_send(question.from, "I am " + name, asio::use_awaitable);
}

asio::awaitable<void> ask(perdure::peer_link& peers)
{
    // Sending waits for the connection, if there is none yet.
    co_await peers.async_send(2, "Who are you?", asio::use_awaitable);
    co_await peers.async_send(3, "Who are you?", asio::use_awaitable);
    for (int i = 0; i != 2; ++i) {
        auto const message = co_await peers.async_receive(asio::use_awaitable);
        auto const& [from, bytes] = message;
        std::cout << "member " << from << " says: " << perdure::as_text(bytes) << '\n';
    }
}

int main()
{
    asio::io_context io;
    perdure::peer_link anna(io, options(1));
    perdure::peer_link berta(io, options(2));
    perdure::peer_link carla(io, options(3));
    anna.open();
    berta.open();
    carla.open();

    // It is enough if one of two members knows the other's address. Usually you list all addresses
    // in the options.
    anna.add_peer({2, berta.address()});
    anna.add_peer({3, carla.address()});
    berta.add_peer({1, ""});
    carla.add_peer({1, ""});

    auto const rethrow = [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    };
    asio::co_spawn(io, answer(berta, "Berta"), rethrow);
    asio::co_spawn(io, answer(carla, "Carla"), rethrow);
    asio::co_spawn(io, ask(anna), [&](std::exception_ptr const& e) {
        io.stop();
        rethrow(e);
    });
    io.run();
}
