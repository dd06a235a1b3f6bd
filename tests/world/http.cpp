// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/world/detail/http_connection.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/write.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::any_stream;

/// A server that reads nothing and says its pieces, and a client that asks it.
struct http_scene {
    std::vector<std::string> pieces{};
    std::chrono::nanoseconds apart = 0s;
    std::size_t request_bytes = 0;
    bool steady = false;
};

struct http_outcome {
    std::string said = "nothing";
    std::chrono::seconds took{};
    bool open = false;
};

asio::awaitable<void> say_pieces(simulation::world w, http_scene const& scene)
{
    simulation::world::acceptor acceptor(w);
    error_code ec;
    acceptor.open({asio::ip::address_v4::any(), 80}, ec);
    auto client = co_await acceptor.async_accept(asio::use_awaitable);
    simulation::world::timer pause(w);
    for (auto const& piece : scene.pieces) {
        pause.expires_after(scene.apart);
        co_await pause.async_wait(asio::use_awaitable);
        co_await asio::async_write(client, asio::buffer(piece), asio::use_awaitable);
    }
    pause.expires_after(1h);
    co_await pause.async_wait(asio::use_awaitable);
}

/// Waits 10 s for each sign of life, and 100 s in all.
asio::awaitable<void> ask_once(simulation::world w, asio::ip::tcp::endpoint server,
                               http_scene const& scene, http_outcome& outcome)
{
    auto const world = detail::erase(w).with(detail::erase_streams(w));
    auto const c = std::make_shared<detail::http_connection>(world, any_stream(world));
    auto const begun = w.now();
    auto const head = detail::http_head("PUT", "/", {});
    std::vector<std::byte> const body(scene.request_bytes);
    error_code ec;
    c->allow({.step = 10s, .end = begun + 100s, .steady = scene.steady});
    co_await c->connect(server, ec);
    if (!ec)
        co_await c->ask(head, body, 1 << 20, ec);
    co_await c->read_all(ec);
    outcome.said = ec ? ec.message() : detail::body_of(c->answer());
    outcome.took = std::chrono::floor<std::chrono::seconds>(w.now() - begun);
    outcome.open = c->stream().is_open();
}

http_outcome play(http_scene const& scene)
{
    http_outcome outcome;
    simulation::cluster machines(1);
    machines.add("server", [&](simulation::world const& w) {
        asio::co_spawn(w.get_executor(), say_pieces(w, scene), asio::detached);
    });
    machines.run_for(1s);
    machines.add("client", [&](simulation::world const& w) {
        asio::co_spawn(w.get_executor(),
                       ask_once(w, {machines.address("server"), 80}, scene, outcome),
                       asio::detached);
    });
    machines.run_for(200s);
    return outcome;
}

/// An answer whose body comes in `count` pieces.
std::vector<std::string> dripping(std::size_t count, std::size_t bytes)
{
    std::vector<std::string> pieces(count, std::string(bytes, 'x'));
    pieces[0].insert(0, "HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(count * bytes) +
                            "\r\n\r\n");
    return pieces;
}

/// Streams of a World whose name server never answers.
struct nameless_streams final : detail::streams_inside {
    void resolve(std::string const&, std::string const&,
                 std::unique_ptr<detail::resolve_operation>) const override
    {
    }
    std::unique_ptr<detail::stream_inside> make_stream() const override { return {}; }
    std::unique_ptr<detail::acceptor_inside> make_acceptor() const override { return {}; }
};

asio::awaitable<void> find_name(simulation::world w, error_code& ec)
{
    auto const world = detail::erase(w).with(std::make_shared<nameless_streams>());
    std::string const host = "store.test";
    std::string const port = "80";
    std::vector<asio::ip::tcp::endpoint> found;
    co_await detail::find_server(world, host, port, w.now() + 10s, found, ec);
}

std::string const too_late = make_error_code(errc::timed_out).message();

} // namespace

TEST_CASE("HTTP: an answer may take long while it shows signs of life", "[world][sim]")
{
    auto const slow = play({.pieces = dripping(5, 1), .apart = 9s});
    CHECK(slow.said == "xxxxx");
    CHECK(slow.took == 45s);
    CHECK(slow.open);

    auto const silent = play({});
    CHECK(silent.said == too_late);
    CHECK(silent.took == 10s);
    CHECK(!silent.open);

    auto const endless = play({.pieces = dripping(50, 1), .apart = 9s});
    CHECK(endless.said == too_late);
    CHECK(endless.took == 100s);
}

TEST_CASE("HTTP: a steady answer must continue at 1 kB/s", "[world][sim]")
{
    CHECK(play({.pieces = dripping(50, 1000), .apart = 1s, .steady = true}).took == 50s);
    auto const drops = play({.pieces = dripping(50, 1), .apart = 1s, .steady = true});
    CHECK(drops.said == too_late);
    CHECK(drops.took == 21s);
}

TEST_CASE("HTTP: a server that takes no more of a request may have answered it", "[world][sim]")
{
    auto const refused = play({.pieces = {"HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno"},
                               .request_bytes = 16 << 20});
    CHECK(refused.said == "no");
    CHECK(!refused.open);

    auto const stuck = play({.request_bytes = 16 << 20});
    CHECK(stuck.said == too_late);
    CHECK(stuck.took == 10s);
}

TEST_CASE("HTTP: the wait for a name ends", "[world][sim]")
{
    error_code ec;
    simulation::cluster machines(1);
    machines.add("client", [&](simulation::world const& w) {
        asio::co_spawn(w.get_executor(), find_name(w, ec), asio::detached);
    });
    machines.run_for(11s);
    CHECK(ec == errc::timed_out);
}
