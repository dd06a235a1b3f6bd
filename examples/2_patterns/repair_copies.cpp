// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Two machines have the same prices, until one of them misses some changes. It finds them over a connection, without sending
 * all 10 000. Prints, with other numbers,
 *
 *   equal: 0 items fetched with 0 bytes, 27 bytes of digests, 110000 bytes compared, 0 undecided
 *   mended: 4 items fetched with 42 bytes, 5099 bytes of digests, 258669 bytes compared, 1 undecided
 *   nobody can decide about price/0777
 *   both have 10001 prices
 */

#include <perdure/repair.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <cstdint>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <string>
#include <vector>

namespace asio = boost::asio;
using asio::ip::tcp;
using bytes = std::vector<std::byte>;

struct price {
    std::uint64_t version = 1; // Rises with each change, on whatever machine.
    std::string text;
};

struct prices final : perdure::repair_copy {
    std::map<std::string, price, std::less<>> all;

    void read(std::span<perdure::key_range const> ranges, visitor const& visit,
              perdure::error_code&) override
    {
        auto const item = [](auto const& p) {
            return perdure::repair_item{p.first, p.second.version,
                                        perdure::as_bytes(p.second.text)};
        };
        perdure::read_sorted(all, ranges, item, visit);
    }
};

asio::awaitable<void> send(tcp::socket& to, bytes const& message)
{
    std::array<std::byte, 4> size;
    perdure::store_little(size.data(), static_cast<std::uint32_t>(message.size()));
    std::array<asio::const_buffer, 2> const both{asio::buffer(size), asio::buffer(message)};
    co_await asio::async_write(to, both, asio::use_awaitable);
}

asio::awaitable<bytes> receive(tcp::socket& from)
{
    std::array<std::byte, 4> size;
    co_await asio::async_read(from, asio::buffer(size), asio::use_awaitable);
    bytes message(perdure::load_little<std::uint32_t>(size.data()));
    co_await asio::async_read(from, asio::buffer(message), asio::use_awaitable);
    co_return message;
}

// One machine answers, and keeps no state between questions.
asio::awaitable<void> answer(tcp::acceptor& at, prices& mine)
{
    tcp::socket peer = co_await at.async_accept(asio::use_awaitable);
    try {
        for (;;) {
            bytes const question = co_await receive(peer);
            perdure::error_code ec;
            bytes const found = perdure::answer_repair(mine, question, ec);
            co_await send(peer, found);
        }
    } catch (boost::system::system_error const&) {
        // The other side has finished.
    }
}

// The other one asks.
asio::awaitable<void> mend(char const* what, tcp::endpoint other, prices& mine)
{
    tcp::socket peer(co_await asio::this_coro::executor);
    co_await peer.async_connect(other, asio::use_awaitable);
    asio::steady_timer timer(peer.get_executor());
    perdure::repair all(mine, {.bytes_per_second = 10'000'000});
    while (auto const question = all.next()) {
        co_await send(peer, *question);
        bytes const found = co_await receive(peer);
        perdure::error_code ec;
        all.take(
            found,
            [&](perdure::repair_item const& i) {
                mine.all[std::string(i.key)] = {i.version, std::string(perdure::as_text(i.bytes))};
            },
            ec);
        if (ec)
            throw boost::system::system_error(ec, "repair");
        timer.expires_after(all.pause());
        co_await timer.async_wait(asio::use_awaitable);
    }
    std::cout << what << ": " << all.report() << '\n';
    for (auto const& key : all.report().undecided_keys)
        std::cout << "nobody can decide about " << key << '\n';
}

int main()
{
    prices here, there;
    for (int i = 10'000; i != 20'000; ++i)
        here.all["price/" + std::to_string(i).substr(1)] = {1, "1"};
    there.all = here.all;

    asio::io_context io;
    tcp::acceptor at(io, {asio::ip::address_v4::loopback(), 0});
    auto const repair = [&](char const* what) {
        asio::co_spawn(io, answer(at, there), asio::detached);
        asio::co_spawn(io, mend(what, at.local_endpoint(), here), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
        io.restart();
        io.run();
    };
    repair("equal");

    there.all["price/0042"] = {2, "99"}; // Newer there,
    there.all["price/new"] = {1, "5"};   // and only there.
    here.all.erase("price/5000");        // Lost here.
    here.all.erase("price/5001");
    here.all["price/1000"] = {3, "7"};  // Newer here: it stays.
    here.all["price/0777"] = {1, "10"}; // Changed without a new version.
    repair("mended");
    std::cout << "both have " << here.all.size() << " prices\n";
}
