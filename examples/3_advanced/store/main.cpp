// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A key-value store on several machines that Redis' clients can talk to.
 *
 *   store NODE HOST...     runs node NODE, from 1, of those on these hosts; keeps its part in ./store-NODE
 *
 * Nodes on several machines need a secret: put the name of its file into STORE_SECRET.
 *
 * A store begins with three nodes. For a fourth, start `store 4 HOST1 HOST2 HOST3 HOST4`, and send
 * `NODE ADD 4 HOST4` to any other. Shards move to it while they are in use. `NODE REMOVE 1` moves
 * them off a node, and replies when you can stop it.
 *
 * Node 1 answers Redis' clients at port 6401, other nodes at 7401 and 7501, and browsers at 8401, node 2 at 6402, and so on. store.sh starts three here.
 * A change is on the disks of a majority before it is answered, and every later read sees it, on
 * any node. A request with several keys is not atomic, but the requests between MULTI and EXEC are.
 */

#include "connection.hpp"
#include "http.hpp"
#include "node.hpp"
#include "page.hpp"
#include <perdure/secret.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

/// Redis' clients and browsers need no secret, so a node on loopback serves only its machine.
asio::ip::address_v4 address_for_clients(std::string const& own_host)
{
    boost::system::error_code is_name;
    bool const is_local =
        asio::ip::make_address(own_host, is_name).is_loopback() || own_host == "localhost";
    return is_local ? asio::ip::address_v4::loopback() : asio::ip::address_v4::any();
}

asio::awaitable<void> serve(store::node& node, std::size_t self, asio::ip::address_v4 at)
{
    auto const executor = co_await asio::this_coro::executor;
    tcp::acceptor acceptor(executor, {at, static_cast<std::uint16_t>(store::ports::redis(self))});
    int const clients_max = web::share_of_descriptors(2); // The log and the groups need some too.
    for (int clients = 0;;) {
        auto accepted = co_await acceptor.async_accept(asio::as_tuple(asio::use_awaitable));
        auto& [ec, socket] = accepted;
        if (ec) { // No descriptors, say.
            asio::steady_timer pause(executor, std::chrono::milliseconds(100));
            co_await pause.async_wait(asio::use_awaitable);
            continue;
        }
        if (clients == clients_max) {
            // A new socket has room for this text.
            socket.write_some(
                asio::buffer(std::string_view("-ERR max number of clients reached\r\n")), ec);
            continue;
        }
        ++clients;
        std::make_shared<store::connection>(std::move(socket), node)
            ->start([&clients](std::exception_ptr const&) { --clients; });
    }
}

asio::awaitable<void> run(asio::io_context& io, store::node& node, std::size_t self,
                          asio::ip::address_v4 at)
{
    co_await node.open();
    web::http_endpoint pages(
        io.get_executor(), {at, static_cast<std::uint16_t>(store::ports::page(self))},
        [&](web::request asked) -> asio::awaitable<web::response> {
            if (asked.target == "/status") {
                auto json = co_await node.status();
                co_return web::response{200, std::move(json), "application/json"};
            }
            if (asked.target == "/")
                co_return web::response{200, store_page, "text/html; charset=utf-8"};
            co_return web::response{404, "there are / and /status\n"};
        });
    asio::co_spawn(io, pages.run(), asio::detached);
    asio::co_spawn(io, serve(node, self, at), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    std::cout << "node " << self << " answers Redis' clients at port " << store::ports::redis(self)
              << ", browsers at " << store::ports::page(self) << std::endl;

    bool stopped = false;
    asio::steady_timer second(io);
    asio::signal_set signals(io, SIGINT, SIGTERM);
    signals.async_wait([&](boost::system::error_code, int) {
        stopped = true;
        second.cancel();
    });
    while (!stopped) {
        node.look();
        second.expires_after(std::chrono::seconds(1));
        co_await second.async_wait(asio::as_tuple(asio::use_awaitable));
    }
    co_await node.close();
    io.stop();
}

} // namespace

int main(int argc, char** argv)
try {
    std::vector<std::string> const hosts(argv + (argc < 3 ? argc : 2), argv + argc);
    auto const self = argc < 3 ? 0 : std::strtoul(argv[1], nullptr, 10);
    if (self < 1 || self > hosts.size()) {
        std::cerr << "usage: store NODE HOST...   NODE is the number of this one among the hosts, "
                     "from 1\n";
        return 2;
    }
    asio::io_context io(1);
    char const* const secret = std::getenv("STORE_SECRET");
    store::node node(io.get_executor(), hosts, self, "store-" + std::to_string(self),
                     secret ? perdure::secret(secret) : nullptr);
    auto const at = address_for_clients(hosts[self - 1]);
    asio::co_spawn(io, run(io, node, self, at), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << "store: " << e.what() << '\n';
    return 1;
}
