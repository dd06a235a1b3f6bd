// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "members.hpp"
#include <perdure/repair.hpp>
#include <perdure/replicated/peer_link.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

namespace asio = boost::asio;

namespace {

struct price {
    std::uint64_t version = 1;
    std::string text;
};

struct prices final : perdure::repair_copy {
    std::map<std::string, price, std::less<>> all;
    std::vector<perdure::key_range> gone;

    void read(std::span<perdure::key_range const> ranges, visitor const& visit,
              perdure::error_code&) override
    {
        auto const item = [](auto const& p) {
            return perdure::repair_item{p.first, p.second.version,
                                        perdure::as_bytes(p.second.text)};
        };
        perdure::read_sorted(all, ranges, item, visit);
    }
    std::vector<perdure::key_range> lost() const override { return gone; }
};

// The first member has all. The others miss some, and know it of some.
prices copy_of(unsigned member)
{
    prices p;
    for (int i = 10'000; i != 15'000; ++i)
        p.all["price/" + std::to_string(i)].text =
            std::string(static_cast<std::size_t>(i % 50), 'x');
    p.all["price/large"].text.assign(300'000, 'y');
    for (unsigned m = 2; m <= members; ++m)
        p.all["price/" + std::to_string(10'000 + m)] = {2, "changed"};
    if (member == 1)
        return p;
    p.all["price/" + std::to_string(10'000 + member)] = {1, "old"};
    p.all.erase("price/large");
    p.all.erase("price/12000");
    p.gone = {{"price/12000", "price/12001"}};
    return p;
}

std::string text(prices const& p)
{
    std::string all;
    for (auto const& [key, value] : p.all)
        all += key + ' ' + std::to_string(value.version) + ' ' + value.text + '\n';
    return all;
}

asio::awaitable<void> answer(perdure::peer_link& link, prices& own)
{
    for (;;) {
        auto const question = co_await link.async_receive();
        perdure::error_code ec;
        auto const found = perdure::answer_repair(own, question.bytes, ec);
        expect(!ec, "a question is refused: " + ec.message());
        co_await link.async_send(question.from, found, 2);
    }
}

asio::awaitable<void> mend(perdure::peer_link& link, prices& own)
{
    perdure::repair all(own);
    while (auto const question = all.next()) {
        co_await link.async_send(1, *question, 3);
        auto const found = co_await link.async_receive();
        expect(found.from == 1, "the answer is of another member");
        perdure::error_code ec;
        all.take(
            found.bytes,
            [&](perdure::repair_item const& i) {
                own.all[std::string(i.key)] = {i.version, std::string(perdure::as_text(i.bytes))};
            },
            ec);
        expect(!ec, "an answer is refused: " + ec.message());
    }
    expect(all.report().items == 3, "another number of items was fetched");
}

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    auto const self = this_member().self;
    perdure::peer_link_options how;
    how.self = self;
    how.listen = address_of(self);
    how.cluster = "prices";
    how.silence_max = std::chrono::seconds(10);
    for (unsigned id = 1; id <= members; ++id)
        if (id != self)
            how.peers.push_back({id, address_of(id)});
    perdure::peer_link link(io, how);
    link.open();
    auto own = copy_of(self);
    if (self == 1)
        asio::co_spawn(io, answer(link, own), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
    else
        co_await mend(link, own);
    auto const all = text(own);
    co_await meet(directory, "mended", all);
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

void read(std::string const&) {} // Nothing is stored.
