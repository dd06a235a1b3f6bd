// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/link/linked_peers.hpp"
#include "support/seeds.hpp"
#include <perdure/bytes/codec.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

using namespace linked_peers;

namespace {

/// Passes bytes on and changes one now and then.
asio::awaitable<void> pass(std::shared_ptr<world::stream> from, std::shared_ptr<world::stream> to,
                           world w, int& changed)
{
    std::vector<char> room(10'000);
    for (;;) {
        auto const [ec, n] =
            co_await from->async_read_some(asio::buffer(room), asio::as_tuple(asio::use_awaitable));
        error_code ignored;
        if (ec) {
            to->close(ignored);
            co_return;
        }
        if (w.entropy() % 20 == 0 && n > 100) {
            {
                auto& damaged = room[w.entropy() % n];
                damaged = static_cast<char>(damaged ^ (1 << w.entropy() % 8));
            }
            ++changed;
        }
        co_await asio::async_write(*to, asio::buffer(room.data(), n),
                                   asio::as_tuple(asio::use_awaitable));
    }
}

asio::awaitable<void> relay(world w, tcp::endpoint target, int& changed)
{
    world::acceptor a(w);
    error_code ec;
    a.open({tcp::v4(), 7000}, ec);
    for (;;) {
        auto const caller =
            std::make_shared<world::stream>(co_await a.async_accept(asio::use_awaitable));
        auto const called = std::make_shared<world::stream>(w);
        co_await called->async_connect(target, asio::as_tuple(asio::use_awaitable));
        asio::co_spawn(w.get_executor(), pass(caller, called, w, changed), asio::detached);
        asio::co_spawn(w.get_executor(), pass(called, caller, w, changed), asio::detached);
    }
}

} // namespace

TEST_CASE("peer_link: bytes that were changed on their way reach nobody", "[replicated][sim]")
{
    group g(2);
    int changed = 0;
    auto o = g.options(1);
    o.peers = {{2, g.c.address("relay").to_string() + ":7000"}};
    o.retry_max = 20ms;
    g.start("m1", o);
    o = g.options(2);
    o.peers = {{1, ""}};
    g.start("m2", o);
    g.c.add("relay", [&](world const& w) {
        asio::co_spawn(w.get_executor(), relay(w, {g.c.address("m2"), 7000}, changed),
                       asio::detached);
    });
    std::string const text(3000, 'x');
    int received = 0;
    for (int i = 0; changed < 100 || received < 1000; ++i) {
        REQUIRE(i < 100'000);
        g[1].try_send(2, text);
        g[2].try_send(1, text);
        g.c.run_for(1ms);
        for (member_id id = 1; id <= 2; ++id)
            for (auto const& t : g.read(id)) {
                ++received;
                REQUIRE((t.substr(2) == text));
            }
    }
    CHECK(g.count(1, event::disconnected, errc::checksum_mismatch) +
              g.count(2, event::disconnected, errc::checksum_mismatch) >
          20);
}

namespace {

/// Numbered messages between all members, whatever happens to them.
struct traffic {
    using row =
        std::tuple<member_id, std::uint64_t, member_id, char>; // from, its start, to, channel

    void send(sim_link& peers, member_id from, std::uint64_t start, member_id to, char channel,
              std::size_t size)
    {
        auto& number = sent[{from, start, to, channel}];
        auto text = std::to_string(start) + " " + channel + " " + std::to_string(number + 1) + " " +
                    std::to_string(size) + " ";
        text.append(size, static_cast<char>('a' + number % 26));
        if (!peers.try_send(to, text, static_cast<std::uint8_t>(channel - '0')))
            ++number;
    }
    void receive(member_id to, peer_message const& m)
    {
        std::istringstream in{std::string(perdure::as_text(m.bytes))};
        std::uint64_t start = 0, number = 0;
        std::size_t size = 0;
        char channel = 0;
        in >> start >> channel >> number >> size;
        std::string rest;
        in >> rest;
        row const key{m.from, start, to, channel};
        auto& last = received[key];
        if (number <= last || number > sent[key] || rest.size() != size ||
            rest.find_first_not_of(
                rest.empty() ? 'a' : static_cast<char>('a' + (number - 1) % 26)) != rest.npos)
            wrong = "member " + std::to_string(to) + " got from " + std::to_string(m.from) + ": " +
                    std::string(perdure::as_text(m.bytes)).substr(0, 60) + ", after number " +
                    std::to_string(last);
        last = number;
        ++messages;
        latest[{m.from, to}] = messages;
    }

    std::map<row, std::uint64_t> sent, received;
    std::map<std::pair<member_id, member_id>, std::uint64_t> latest;
    std::uint64_t messages = 0;
    std::string wrong;
};

/// One member: sends and receives by a clock, sometimes slowly.
struct talker : std::enable_shared_from_this<talker> {
    talker(world const& w, perdure::peer_link_options o, traffic& t)
        : w(w), self(o.self), start(w.entropy()), all(t), timer(w), peers(w, std::move(o))
    {
        peers.open();
    }
    void turn()
    {
        timer.expires_after(std::chrono::milliseconds(1 + w.entropy() % 20));
        timer.async_wait([weak = weak_from_this()](error_code ec) {
            if (auto const t = weak.lock(); t && !ec)
                t->turn();
        });
        for (auto const& s : peers.status()) {
            waiting_max = std::max(waiting_max, s.waiting_bytes);
            all.send(peers, self, start, s.peer, '0', w.entropy() % 100);
            if (w.entropy() % 30 == 0)
                all.send(peers, self, start, s.peer, '1', w.entropy() % 200'000);
        }
        peer_message m;
        for (auto n = w.entropy() % 20; n != 0 && peers.try_receive(m); --n)
            all.receive(self, m);
    }

    world w;
    member_id self;
    std::uint64_t start;
    traffic& all;
    world::timer timer;
    sim_link peers;
    std::size_t waiting_max = 0;
};

} // namespace

TEST_CASE("peer_link: whatever happens, messages come in order, once and whole",
          "[replicated][sim]")
{
    auto const seeds = searched_seeds(25, {96002634});
    std::size_t false_duplicates = 0;
    std::map<std::string, int> causes;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED=" << seed << " tests/run.sh replicated/link/peer_link_search");
        simulation::options o;
        o.network.shortened_transfer = 0.2;
        o.network.loss = seed % 3 == 0 ? 0.02 : 0;
        o.network.stream_window = 4096U << seed % 6;
        traffic all;
        group g(3, o, seed);
        std::map<member_id, talker*> talkers;
        for (member_id id = 1; id <= 3; ++id) {
            auto options = g.options(id);
            options.waiting_bytes_max = 300'000;
            options.unread_bytes_max = 100'000;
            g.c.add(name(id), [&, id, options](world const& w) {
                auto t = std::make_shared<talker>(w, options, all);
                t->turn();
                g.running[name(id)] = &t->peers;
                talkers[id] = t.get();
                return t;
            });
        }
        auto& random = g.c.random();
        std::map<std::string, bool> frozen;
        for (int fault = 0; fault != 60; ++fault) {
            auto const id = static_cast<member_id>(1 + random.below(3));
            auto const victim = name(id);
            auto const other = name(1 + id % 3);
            switch (random.below(8)) {
            case 0:
                g.c.block(victim, other);
                break;
            case 1:
                g.c.isolate(victim);
                break;
            case 2:
            case 3:
                g.c.heal();
                break;
            case 4:
                g.c.crash(victim);
                break;
            case 5:
                g.c.kill(victim);
                break;
            case 6:
                if (g.c.is_up(victim))
                    g.c.freeze(victim);
                break;
            case 7:
                if (g.c.is_up(victim))
                    g.c.thaw(victim);
                else
                    g.c.restart(victim);
                break;
            }
            g.c.run_for(std::chrono::milliseconds(random.below(random.below(2) ? 50 : 4000)));
        }
        g.c.heal();
        for (member_id id = 1; id <= 3; ++id)
            g.c.is_up(name(id)) ? g.c.thaw(name(id)) : g.c.restart(name(id));
        INFO(g.told());
        CHECK(g.c.run_until([&] { return g.all_connected(); }, 10s));
        auto const before = all.messages;
        g.c.run_for(5s);
        CHECK(g.all_connected());
        CHECK(all.latest.size() == 6);
        for (auto const& [pair, at] : all.latest)
            CHECK(at > before);
        if (!all.wrong.empty())
            FAIL(all.wrong);
        for (auto const& [id, t] : talkers)
            CHECK(t->waiting_max <= 600'000);
        for (auto const& [who, e] : g.events) {
            ++causes[e.cause.message()];
            if (e.kind == event::refused) {
                CHECK(e.cause == errc::duplicate_member);
                ++false_duplicates;
            }
        }
    }
    // The system of a killed process still sends its bytes, which may look like a living twin.
    CHECK(false_duplicates <= 1 + seeds.size() / 200);
    if (seeds.size() >= 25) {
        CHECK(causes[error_code(errc::timed_out).message()] > 0);
        CHECK(causes[error_code(asio::error::eof).message()] > 0);
        CHECK(causes[error_code(asio::error::connection_reset).message()] > 0);
        CHECK(causes[error_code(asio::error::connection_refused).message()] > 0);
    }
}
