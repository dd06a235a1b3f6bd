// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Uses a store for a while, and judges whether it answered as a single copy would that takes one request at a time.
 *
 *   store_watch SECONDS PORT...     clients at these ports of this machine
 *
 * Any server that speaks Redis' protocol will do. Exit status: 0 it did; 1 it did not, and what nobody can explain is printed.
 */

#include "../../support/key_value.hpp"
#include "examples/3_advanced/store/redis.hpp"
#include <perdure/simulation/history.hpp>
#include <perdure/simulation/linearizability.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace asio = boost::asio;
using asio::ip::tcp;
using std::chrono::milliseconds;
using std::chrono::steady_clock;
using test::key_value;

namespace {

constexpr auto quiet = asio::as_tuple(asio::use_awaitable);

/// What all clients share.
struct watch {
    std::vector<std::uint16_t> ports{};
    steady_clock::time_point end{};
    perdure::simulation::history<key_value::command, key_value::result> seen{
        [] { return steady_clock::now().time_since_epoch(); }};
    std::mt19937 random{std::random_device()()};
    std::size_t answered = 0;
    steady_clock::time_point last = steady_clock::now();
    steady_clock::duration pause{};
};

/// One connection, which is given up when a reply takes too long.
class link {
public:
    explicit link(asio::any_io_executor const& on) : socket_(on), patience_(on) {}

    asio::awaitable<bool> connect(std::uint16_t port)
    {
        tcp::endpoint const at(asio::ip::address_v4::loopback(), port);
        auto const [ec] = co_await socket_.async_connect(at, quiet);
        co_return !ec;
    }

    /// Nothing if no reply came.
    asio::awaitable<std::optional<std::string>> ask(std::string request)
    {
        patience_.expires_after(milliseconds(1500));
        patience_.async_wait([this](boost::system::error_code ec) {
            if (!ec)
                socket_.cancel();
        });
        auto [ec, sent] = co_await asio::async_write(socket_, asio::buffer(request), quiet);
        std::string reply;
        std::array<char, 4096> piece{};
        while (!ec && store::redis::reply_size(reply) == 0) {
            auto const [failed, size] =
                co_await socket_.async_read_some(asio::buffer(piece), quiet);
            ec = failed;
            reply.append(piece.data(), size);
        }
        patience_.cancel();
        co_return ec ? std::nullopt : std::optional(std::move(reply));
    }

private:
    tcp::socket socket_;
    asio::steady_timer patience_;
};

key_value::command draw(watch& w, std::uint64_t number)
{
    auto const key = "watched-" + std::to_string(w.random() % 16);
    switch (w.random() % 4) {
    case 0:
        return key_value::put(key, std::to_string(number));
    case 1:
        return key_value::append(key, "," + std::to_string(number));
    default:
        return key_value::get(key);
    }
}

std::string request_for(key_value::command const& c)
{
    using kind = key_value::command::kind;
    if (c.what == kind::get)
        return store::redis::encode({"GET", c.key});
    return store::redis::encode({c.what == kind::put ? "SET" : "APPEND", c.key, c.value});
}

asio::awaitable<void> use(watch& w, std::uint64_t client)
{
    auto const executor = co_await asio::this_coro::executor;
    for (std::uint64_t number = client; steady_clock::now() < w.end;) {
        link server(executor);
        bool works = co_await server.connect(w.ports[w.random() % w.ports.size()]);
        while (works && steady_clock::now() < w.end) {
            number += 1000;
            auto const asked = draw(w, number);
            auto const call = w.seen.call(client, asked);
            auto const reply = co_await server.ask(request_for(asked));
            works = reply && !reply->starts_with('-');
            if (reply && reply->starts_with("-CLUSTERDOWN"))
                w.seen.had_no_effect(call);
            if (!works)
                break; // Else its outcome is unknown.
            if (asked.what != key_value::command::kind::get)
                w.seen.returned(call);
            else if (*reply == store::redis::none)
                w.seen.returned(call, std::nullopt);
            else
                w.seen.returned(call, reply->substr(reply->find('\n') + 1,
                                                    reply->size() - reply->find('\n') - 3));
            ++w.answered;
            auto const now = steady_clock::now();
            w.pause = std::max(w.pause, now - std::exchange(w.last, now));
        }
        asio::steady_timer pause(executor, milliseconds(20));
        co_await pause.async_wait(quiet);
    }
}

} // namespace

int main(int argc, char** argv)
{
    watch w;
    for (int i = 2; i < argc; ++i)
        w.ports.push_back(static_cast<std::uint16_t>(std::atoi(argv[i])));
    if (w.ports.empty()) {
        std::cerr << "usage: store_watch SECONDS PORT...\n";
        return 2;
    }
    w.end = steady_clock::now() + std::chrono::seconds(std::atoi(argv[1]));
    asio::io_context io(1);
    for (std::uint64_t client = 1; client <= 8; ++client)
        asio::co_spawn(io, use(w, client), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
    io.run();
    auto const report = perdure::simulation::check_linearizability<key_value>(w.seen);
    std::cout << w.answered << " requests answered, the longest pause "
              << std::chrono::duration_cast<milliseconds>(w.pause).count() << " ms; " << report
              << '\n';
    return report.ok() ? 0 : 1;
}
