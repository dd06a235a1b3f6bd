// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/link/linked_peers.hpp"
#include "replicated/link/pair_of_peers.hpp"
#include "support/driver_contract.hpp"
#include "support/named_streams.hpp"
#include "support/race.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/detail/link/peer_outbox.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace linked_peers;

TEST_CASE("peer_link: all find each other, also when all call at once", "[replicated][sim]")
{
    for (std::uint64_t seed = 1; seed != 40; ++seed) {
        simulation::options o;
        o.network.shortened_transfer = 0.3;
        o.network.delay_tail = std::chrono::milliseconds(seed % 5);
        group g(4, o, seed);
        CAPTURE(seed);
        g.start_all();
        REQUIRE(g.c.run_until([&] { return g.all_connected(); }, 2s));
        g.c.run_for(5s);
        INFO(g.told());
        REQUIRE(g.all_connected());
        for (member_id id = 1; id <= 4; ++id) {
            CHECK(g.count(id, event::disconnected) == 0);
            CHECK(g.count(id, event::connected) == 3);
            CHECK(g.count(id, event::refused) == 0);
            for (member_id to = 1; to <= 4; ++to)
                CHECK(!g[id].try_send(to, "hi") == (to != id));
        }
        g.c.run_for(100ms);
        auto got = g.read(1);
        std::ranges::sort(got);
        CHECK(got == texts{"2 hi", "3 hi", "4 hi"});
    }
}

TEST_CASE("peer_link: one address is enough for two", "[replicated][sim]")
{
    auto const caller = GENERATE(1U, 2U);
    group g(2);
    for (member_id id = 1; id <= 2; ++id) {
        auto o = g.options(id);
        o.peers = {{3 - id, id == caller ? g.peers[2 - id].address : ""}};
        if (id == caller)
            o.listen.clear();
        g.start(name(id), o);
    }
    g.c.run_for(1s);
    CHECK(g.all_connected());
    CHECK(g[caller].address().empty());
    CHECK(g[3 - caller].address() == "0.0.0.0:7000");
    CHECK(!g[1].try_send(2, "there"));
    CHECK(!g[2].try_send(1, "and back"));
    g.c.run_for(1s);
    CHECK(g.read(2) == texts{"1 there"});
    CHECK(g.read(1) == texts{"2 and back"});
    CHECK(to_string(g[caller].status().at(0))
              .starts_with("peer " + std::to_string(3 - caller) + " at 10.0.0."));
}

TEST_CASE("peer_link: a name lookup may take longer than silence_max", "[replicated][sim]")
{
    auto const time = GENERATE(50ms, 2050ms, 5050ms);
    CAPTURE(time.count());
    group g(2);
    auto const names = std::make_shared<with_names>();
    names->found.emplace_back(g.c.address(name(2)), std::uint16_t{7000});
    // As in the real World, concurrent requests share a lookup.
    using lookups = std::vector<named_streams::lookup>;
    names->delay = [&g, time, joint = std::weak_ptr<lookups>()](named_streams::lookup l) mutable {
        if (auto const waiting = joint.lock())
            return waiting->push_back(std::move(l));
        auto const waiting = std::make_shared<lookups>();
        waiting->push_back(std::move(l));
        joint = waiting;
        auto const timer = std::make_shared<world::timer>(g.c.world_of(name(1)));
        timer->expires_after(time);
        timer->async_wait([timer, waiting](error_code) {
            for (auto& each : *waiting)
                each.release()->complete({});
        });
    };
    g.peers.clear();
    auto o = g.options(1);
    o.security = names;
    g.start(name(1), o);
    g.c.run_for(1s);
    g[1].add_peer({2, "m2.test:7000"});
    g.c.run_for(1min); // The pauses between attempts grow meanwhile.
    g.peers = {{1, ""}};
    g.start(2);
    CHECK(g.c.run_until([&] { return g.connected(1, 2); }, 1min));
}

TEST_CASE("peer_link: strangers are welcome where the options say so", "[replicated][sim]")
{
    group g(1);
    auto o = g.options(1);
    o.welcomes_strangers = true;
    g.start(name(1), o);
    for (member_id const id : {7U, 8U})
        g.start(name(id), g.options(id));
    g.c.run_for(100ms);
    REQUIRE(g[1].status().size() == 2);
    CHECK(!g[7].try_send(1, "seven"));
    CHECK(!g[1].try_send(8, "eight"));
    g.c.run_for(100ms);
    CHECK(g.read(1) == texts{"7 seven"});
    CHECK(g.read(8) == texts{"1 eight"});
    g[1].remove_peer(7);
    CHECK(g[1].status().size() == 1);
}

TEST_CASE("peer_link: a send that waits for a guest ends when the guest is forgotten",
          "[replicated][sim]")
{
    group g(1);
    auto host = g.options(1), guest = g.options(7);
    host.welcomes_strangers = guest.guest = true;
    g.start(name(1), host);
    g.start(name(7), guest);
    REQUIRE(g.c.run_until([&] { return g.connected(1, 7); }, 1s));
    g.c.crash(name(7));
    REQUIRE(g.c.run_until([&] { return !g.connected(1, 7); }, 10s));
    REQUIRE(g[1].status().size() == 1);
    std::optional<error_code> sent;
    g[1].async_send(7, "the answer", [&](error_code ec) { sent = ec; });
    g.c.run_for(10s);
    CHECK(g[1].status().empty());
    CHECK(sent == errc::unknown_member);
}

TEST_CASE("peer_link: who is no peer is refused, and both are told why", "[replicated][sim]")
{
    group g(2);
    g.start_all();
    g.c.run_for(1s);
    REQUIRE(g.all_connected());

    auto other = g.options(7); // It knows us, and we don't know it.
    g.start("stranger", other);
    g.c.run_for(3s);
    CHECK(g.count(1, event::refused, errc::unknown_member, 7) == 1);
    CHECK(g.count(7, event::unreachable, errc::unknown_member, 1) == 1);

    other = g.options(8);
    other.cluster = "billing";
    g.start("of another cluster", other);
    g.c.run_for(3s);
    CHECK(g.count(1, event::refused, errc::wrong_cluster, 8) == 1);
    CHECK(g.count(8, event::unreachable, errc::wrong_cluster, 1) == 1);
    CHECK(g.told().find("it is of 'billing'") != std::string::npos);
    CHECK(g.told().find("it is of 'test'") != std::string::npos);

    other = g.options(9);
    std::swap(other.peers[0].address, other.peers[1].address);
    g.start("with crossed addresses", other);
    g.c.run_for(3s);
    CHECK(g.count(1, event::refused, errc::wrong_member, 9) == 1);
    CHECK(g.count(9, event::unreachable, errc::wrong_member, 1) == 1);
    CHECK(g.told().find("it is member 2") != std::string::npos);
    CHECK(g.told().find("it calls member 2") != std::string::npos);

    // A second process that says it is member 2, which goes on unharmed.
    other = g.options(2);
    other.on_event = [&](auto const& e) { g.events.emplace_back(22, e); };
    g.start("second", other);
    g.c.run_for(10s);
    CHECK(g.count(1, event::refused, errc::duplicate_member, 2) == 1);
    CHECK(g.count(22, event::unreachable, errc::duplicate_member, 1) >= 1);
    CHECK(g.count(2, event::disconnected) == 0);
    CHECK(g.all_connected());

    // Its own address.
    auto const at = g.c.address("alone").to_string() + ":7000";
    other = g.options(5);
    other.peers = {{6, at}};
    g.start("alone", other);
    g.c.run_for(3s);
    CHECK(g.count(5, event::unreachable, errc::wrong_member, 6) == 1);
    CHECK(g.told().find("it is this process") != std::string::npos);
    CHECK(g.count(1, event::disconnected) == 0);
}

TEST_CASE("peer_link: who speaks another language or says nothing is sent away",
          "[replicated][sim]")
{
    group g(1);
    g.start_all();
    g.c.add("prober", [](world const&) {});
    auto const open = [&] {
        auto s = std::make_unique<world::stream>(g.c.world_of("prober"));
        s->async_connect({g.c.address(name(1)), 7000}, [](error_code ec) { CHECK(!ec); });
        g.c.run_for(10ms);
        return s;
    };
    std::array<char, 100> room;
    error_code ended;
    auto const read = [&](world::stream& s) {
        s.async_read_some(asio::buffer(room), [&](error_code ec, std::size_t) { ended = ec; });
    };

    auto browser = open();
    browser->async_write_some(asio::buffer("GET / HTTP/1.1\r\n\r\n", 18), asio::detached);
    read(*browser);
    g.c.run_for(100ms);
    CHECK(ended);
    CHECK(g.count(1, event::refused, errc::bad_magic) == 1);

    // A later major version is told ours.
    auto later = open();
    std::array<std::byte, perdure::detail::peer_format::greeting_bytes_max> greeting;
    auto const size =
        encode(perdure::detail::peer_format::greeting{.from = 2, .to = 1}, greeting).size();
    greeting[4] = std::byte{2};
    later->async_write_some(asio::buffer(greeting, size), asio::detached);
    ended = {};
    read(*later);
    g.c.run_for(100ms);
    CHECK(!ended);
    CHECK(std::string_view(room.data(), 5) == "pdpl\1");
    CHECK(room[8] == 2);

    // A check whether the port is open is no event.
    auto const before = g.events.size();
    open();
    g.c.run_for(100ms);
    // More that say nothing than are let in at once.
    std::vector<std::unique_ptr<world::stream>> silent;
    for (int i = 0; i != 100; ++i)
        silent.push_back(open());
    ended = {};
    read(*silent[0]);
    g.c.run_for(5s);
    CHECK(ended);
    ended = {};
    read(*silent[99]);
    g.c.run_for(5s);
    CHECK(ended);
    CHECK(g.events.size() == before);
}

TEST_CASE("peer_link: a frozen peer and a link cut in one direction are noticed in time",
          "[replicated][sim]")
{
    group g(3);
    g.start_all();
    g.c.run_for(1s);
    REQUIRE(g.all_connected());

    // A peer that was frozen for a while blames nobody, and nobody blames it.
    g.c.freeze("m2");
    g.c.run_for(1500ms);
    g.c.thaw("m2");
    g.c.run_for(5s);
    for (member_id id = 1; id <= 3; ++id)
        CHECK(g.count(id, event::disconnected) == 0);

    g.c.freeze("m2");
    CHECK(!g[1].try_send(2, "into the void"));
    g.c.run_for(2100ms);
    CHECK(g.count(1, event::disconnected, errc::timed_out, 2) == 1);
    CHECK(g.count(3, event::disconnected, errc::timed_out, 2) == 1);
    CHECK(g[1].try_send(2, "lost") == asio::error::not_connected);
    g.c.run_for(10s);
    CHECK(g.count(1, event::unreachable, errc::timed_out, 2) <= 1); // Its system still accepts.
    g.c.thaw("m2");
    CHECK(g.c.run_until([&] { return g.all_connected(); }, 4s));

    for (auto const& [from, to] : {std::pair("m1", "m3"), std::pair("m3", "m1")}) {
        g.events.clear();
        g.c.block(from, to);
        g.c.run_for(2100ms);
        CHECK(g.count(1, event::disconnected, errc::timed_out, 3) == 1);
        CHECK(g.count(3, event::disconnected, errc::timed_out, 1) == 1);
        g.c.run_for(20s);
        CHECK_FALSE(g.connected(1, 3));
        CHECK(g.connected(1, 2));
        g.c.heal();
        CHECK(g.c.run_until([&] { return g.all_connected(); }, 4s));
    }
}

TEST_CASE("peer_link: a peer that was started anew takes the place of the one that is gone",
          "[replicated][sim]")
{
    simulation::options o;
    o.network.reset_on_crash = 0; // Nobody hears of it.
    group g(2, o);
    g.start_all();
    g.c.run_for(1s);
    REQUIRE(g.all_connected());
    g.c.crash("m2");
    g.c.run_for(10ms);
    g.c.restart("m2");
    CHECK(g.c.run_until([&] { return g.connected(2, 1); }, 4s));
    g.c.run_for(100ms);
    CHECK(g.all_connected());
    CHECK(g.count(1, event::refused) == 0);
    CHECK(!g[1].try_send(2, "again"));
    g.c.run_for(100ms);
    CHECK(g.read(2) == texts{"1 again"});
}

TEST_CASE("peer_link: a race with a timer loses no message, and keeps their order",
          "[replicated][asio]")
{
    pair_of_peers p(nullptr, nullptr);
    REQUIRE(p.run_until([&] { return p.connected(); }));
    texts sent, seen;
    for (int i = 0; i != 100; ++i)
        REQUIRE(!p.two->try_send(1, sent.emplace_back(std::to_string(i))));
    int ticks = 0; // Those that win against a message which has arrived.
    auto const receive = [&]() -> asio::awaitable<void> {
        using asio::experimental::awaitable_operators::operator||;
        for (int round = 0; seen.empty() || seen.back() != sent.back(); ++round) {
            auto const first =
                co_await (test::after_turns(round % 3) || p.one.async_receive(asio::use_awaitable));
            if (first.index() == 1)
                seen.emplace_back(perdure::as_text(std::get<1>(first).bytes));
            else if (peer_message m; !seen.empty() && ++ticks % 2 == 0 && p.one.try_receive(m))
                seen.emplace_back(perdure::as_text(m.bytes));
        }
    };
    auto const has_ended = test::spawn_racer(p.io.get_executor(), receive());
    CHECK(p.run_until([&] { return *has_ended; }));
    CHECK(seen == sent);
    CHECK(ticks > 5);
}

TEST_CASE("peer_link: a reader who does not read costs bounded memory, and loses nothing",
          "[replicated][sim]")
{
    group g(2);
    for (member_id id = 1; id <= 2; ++id) {
        auto o = g.options(id);
        o.waiting_bytes_max = 20'000;
        o.unread_bytes_max = 50'000;
        g.start(name(id), o);
    }
    g.c.run_for(1s);
    auto const text = [](int i) { return std::to_string(i) + std::string(1000, '.'); };
    int completed = 0;
    std::optional<error_code> cancelled;
    asio::cancellation_signal stop;
    for (int i = 0; i != 1000; ++i) {
        if (i == 500)
            g[1].async_send(
                2, "never sent",
                asio::bind_cancellation_slot(stop.slot(), [&](error_code ec) { cancelled = ec; }));
        g[1].async_send(2, text(i), [&](error_code ec) {
            CHECK(!ec);
            ++completed;
        });
    }
    CHECK(g[1].try_send(2, "overtakes") == errc::overloaded);
    CHECK(completed == 0);
    g.c.run_for(60s);
    CHECK(g.all_connected());
    CHECK(g.count(1, event::disconnected) == 0);
    // Here 20 000 wait, 65 536 are in the network, 131 072 in the peer's buffer, and 50 000 read.
    CHECK(completed > 60);
    CHECK(completed < 280);
    CHECK(g[1].status()[0].waiting_bytes <= 20'000);
    stop.emit(asio::cancellation_type::total);

    texts got;
    for (int i = 0; i != 2000; ++i) {
        for (auto& t : g.read(2))
            got.push_back(std::move(t));
        g.c.run_for(1ms);
    }
    CHECK(cancelled == asio::error::operation_aborted);
    CHECK(completed == 1000);
    REQUIRE(got.size() == 1000);
    for (int i = 0; i != 1000; ++i)
        REQUIRE((got[static_cast<std::size_t>(i)] == "1 " + text(i)));
    CHECK(!g[1].try_send(2, "last"));
}

TEST_CASE("peer_link: a large message holds up only its own channel", "[replicated][sim]")
{
    group g(2);
    g.start_all();
    g.c.run_for(1s);
    auto const large = text(20'000'000);
    CHECK(!g[1].try_send(2, large, 1));
    CHECK(g[1].try_send(2, "no room", 1) == errc::overloaded);
    g[1].async_send(2, "behind it", 1, asio::detached);
    g.c.run_for(50ms);
    CHECK(g.read(2).empty());
    CHECK(!g[1].try_send(2, "vote"));
    g.c.run_for(20ms);
    CHECK(g.read(2) == texts{"1 vote"});
    g.c.run_for(20s);
    auto const got = g.read(2);
    REQUIRE(got.size() == 1);
    CHECK((got[0] == "1 " + large));
    g.c.run_for(1s); // So much was unread that no more was.
    CHECK(g.read(2) == texts{"1 behind it"});

    CHECK(g[1].try_send(2, text(65'000'000)) == std::error_code());
    CHECK(g[1].try_send(2, std::string((64 << 20) + 1, 'x')) == errc::too_large);
    CHECK(g[1].try_send(2, "x", 8) == asio::error::invalid_argument);
}

TEST_CASE("peer_link: closing writes what waits", "[replicated][sim]")
{
    group g(3);
    g.start_all();
    g.c.run_for(1s);
    for (int i = 0; i != 300; ++i)
        REQUIRE(!g[1].try_send(2, std::to_string(i) + std::string(10'000, 'x')));
    CHECK(!g[2].try_send(1, "too late"));
    g.c.freeze("m3"); // It reads nothing more, and is given up.
    CHECK(!g[1].try_send(3, "lost"));
    std::optional<error_code> closed, twice, received, sent;
    g[1].async_receive([&](error_code ec, peer_message const&) { received = ec; });
    g[1].async_close([&](error_code ec) { closed = ec; });
    g[1].async_send(2, "refused", [&](error_code ec) { sent = ec; });
    CHECK(!closed);
    g.c.run_for(500ms);
    CHECK(g.read(2).size() == 300);
    CHECK(!closed);
    g.c.run_for(2s);
    CHECK(closed == error_code());
    CHECK(received == errc::closed);
    CHECK(sent == errc::closed);
    g[1].async_close([&](error_code ec) { twice = ec; });
    g.c.run_for(1s);
    CHECK(twice == errc::closed);
    CHECK(g.count(2, event::disconnected, asio::error::eof, 1) == 1);
    error_code ec;
    g[1].open(ec);
    CHECK(ec == errc::already_open);
}

TEST_CASE("peer_link: a receiver with a full queue gets all messages before a close",
          "[replicated][sim]")
{
    group g(2);
    auto o = g.options(2);
    o.unread_bytes_max = 100;
    g.start(1);
    g.start(name(2), o);
    g.c.run_for(1s);
    REQUIRE(!g[1].try_send(2, text(200'000))); // It makes the read buffer grow.
    g.c.run_for(1s);
    REQUIRE(g.read(2).size() == 1);
    int received = 0;
    std::function<void(error_code, peer_message const&)> next = [&](error_code ec,
                                                                    peer_message const&) {
        if (ec)
            return;
        ++received;
        g[2].async_receive(next);
    };
    g[2].async_receive(next);
    for (int i = 0; i != 100; ++i)
        REQUIRE(!g[1].try_send(2, text(200)));
    std::optional<error_code> closed;
    g[1].async_close([&](error_code ec) { closed = ec; });
    g.c.run_for(1s);
    CHECK(closed == error_code());
    CHECK(received == 100);
}

TEST_CASE("peer_link: closing ends if the last connected peer is removed", "[replicated][sim]")
{
    group g(2);
    g.start_all();
    g.c.run_for(1s);
    g.c.freeze("m2");
    std::optional<error_code> closed;
    g[1].async_close([&](error_code ec) { closed = ec; });
    g.c.run_for(100ms);
    REQUIRE(!closed);
    g[1].remove_peer(2);
    g.c.run_for(10s);
    CHECK(closed == error_code());
}

TEST_CASE("peer_link: peers come and go", "[replicated][sim]")
{
    group g(3);
    auto const everybody = g.peers;
    g.peers.pop_back();
    g.start(1);
    g.start(2);
    g.peers = everybody;
    g.start(3);
    g.c.run_for(3s);
    CHECK_FALSE(g.connected(3, 1));
    CHECK(g[1].try_send(3, "who?") == errc::unknown_member);
    g[1].add_peer(everybody[2]);
    g[2].add_peer(everybody[2]);
    CHECK(g.c.run_until([&] { return g.all_connected(); }, 2s));

    g.c.crash("m3");
    g.c.run_for(5s);
    std::optional<error_code> waited;
    g[1].async_send(3, "are you there?", [&](error_code ec) { waited = ec; });
    g.c.run_for(5s);
    CHECK(!waited);
    g[1].remove_peer(3);
    g[2].remove_peer(3);
    g.c.run_for(1s);
    CHECK(waited == errc::unknown_member);
    CHECK(g[2].status().size() == 1);
    CHECK(g.connected(1, 2));
    CHECK_THROWS_AS(g[1].add_peer({4, "nowhere"}), std::invalid_argument);
    REQUIRE(g[1].status().size() == 1);
    CHECK(g[1].status().front().peer == 2);
}

TEST_CASE("peer_link: it may be destroyed by who is told of an event", "[replicated][sim]")
{
    auto const last = GENERATE(event::connected, event::disconnected, event::unreachable);
    group g(2);
    std::optional<sim_link> peers;
    auto o = g.options(1);
    o.on_event = [&](perdure::peer_link_event const& e) {
        if (e.kind == last)
            peers.reset();
    };
    g.c.add("m1", [&](world const& w) { peers.emplace(w, o); });
    std::optional<error_code> received;
    peers->async_receive([&](error_code ec, peer_message const&) { received = ec; });
    peers->open();
    if (last != event::unreachable)
        g.start(2);
    g.c.run_for(100ms);
    if (last == event::disconnected)
        g.c.kill("m2");
    g.c.run_for(5s);
    CHECK_FALSE(peers);
    CHECK(received == asio::error::operation_aborted);
}

namespace {

/// Greets member 1, sends the first `bytes` of a message of 8 MiB on each channel, and stays.
asio::awaitable<void> begin_messages(world w, tcp::endpoint to, member_id self, std::size_t bytes)
{
    namespace format = perdure::detail::peer_format;
    perdure::detail::peer_outbox out(4096);
    out.put_greeting({.from = self, .to = 1, .message_bytes_max = 1, .boot = 7, .cluster = "test"});
    out.put_heartbeat();
    world::stream s(w);
    co_await s.async_connect(to, asio::use_awaitable);
    std::array<std::span<std::byte const>, 1> next;
    for (std::size_t sent = 0; sent <= format::channels * bytes && out.gather(next) != 0;) {
        if (sent == 0 &&
            bytes != 0) { // Only now, because other channels would overtake the greeting.
            std::vector<std::byte> const message(8 << 20);
            for (std::uint8_t channel = 0; channel != format::channels; ++channel)
                out.put_message(channel, message);
        }
        sent += co_await asio::async_write(s, asio::buffer(next[0].data(), next[0].size()),
                                           asio::use_awaitable);
        out.written(next[0].size());
    }
    for (char ignored = 0;;)
        co_await s.async_read_some(asio::buffer(&ignored, 1), asio::use_awaitable);
}

void add_caller(group& g, std::string const& process, member_id id, std::size_t bytes)
{
    g.c.add(process, [to = tcp::endpoint(g.c.address("m1"), 7000), id, bytes](world const& w) {
        asio::co_spawn(w.get_executor(), begin_messages(w, to, id, bytes), asio::detached);
    });
}

} // namespace

TEST_CASE("peer_link: incomplete messages share one budget, and others still pass",
          "[replicated][sim]")
{
    group g(2);
    auto o = g.options(1);
    o.welcomes_strangers = true;
    o.message_bytes_max = 8 << 20;
    o.silence_max = 1min;
    g.start("m1", o);
    o.self = 2;
    g.start("m2", o);
    // Each takes 16 of the 64 MiB.
    for (member_id id = 3; id != 9; ++id)
        add_caller(g, name(id), id, 600'000);
    g.c.run_for(5s);
    auto const dropped = g.count(1, event::disconnected, errc::overloaded);
    CHECK(dropped >= 2);
    CHECK(dropped <= 3);
    CHECK_FALSE(g[2].try_send(1, text(100'000)));
    g.c.run_for(20s); // Long enough for the link to check its invariants.
    CHECK(g.read(1).size() == 1);
    CHECK(g.all_connected());
}

TEST_CASE("peer_link: messages of an abandoned connection never follow those of the next one",
          "[replicated][sim]")
{
    bool const is_overtaken = GENERATE(false, true);
    group g(2);
    g.start(1);
    g.c.add("m2", [](world const&) {});
    struct call {
        world::stream stream;
        perdure::detail::peer_outbox out{4096};
    };
    auto const flush = [&](call& c) {
        std::array<std::span<std::byte const>, 1> next;
        REQUIRE(c.out.gather(next) == 1);
        asio::async_write(c.stream, asio::buffer(next[0].data(), next[0].size()), asio::detached);
        g.c.run_for(50ms);
        c.out.written(next[0].size());
    };
    auto const send = [&](call& c, std::string_view message) {
        c.out.put_message(0, std::as_bytes(std::span(message)));
        flush(c);
    };
    call first{world::stream(g.c.world_of("m2"))}, second{world::stream(g.c.world_of("m2"))};
    for (auto* const c : {&first, &second}) {
        c->stream.async_connect({g.c.address("m1"), 7000}, asio::detached);
        g.c.run_for(50ms);
        c->out.put_greeting(
            {.from = 2, .to = 1, .message_bytes_max = 1, .boot = 7, .cluster = "test"});
        flush(*c);
    }
    if (is_overtaken) {
        send(second, "new");
        send(first, "old");
    } else {
        send(first, "old");
        send(second, "new");
    }
    send(second, "newest");
    CHECK(g.read(1) ==
          (is_overtaken ? texts{"2 new", "2 newest"} : texts{"2 old", "2 new", "2 newest"}));
}

TEST_CASE("peer_link: a peer may be removed while its new connection replaces the old one",
          "[replicated][sim]")
{
    group g(1);
    auto o = g.options(1);
    o.welcomes_strangers = true;
    o.on_event = [&g, record = o.on_event](perdure::peer_link_event const& e) {
        record(e);
        if (e.kind == event::disconnected)
            g[1].remove_peer(e.peer);
    };
    g.start("m1", o);
    for (auto const* process : {"old", "new"}) {
        add_caller(g, process, 2, 0);
        g.c.run_for(100ms);
    }
    CHECK(g.count(1, event::connected) == 1);
    CHECK(g.count(1, event::disconnected, asio::error::connection_reset) == 1);
    CHECK(g[1].status().empty());
}

TEST_CASE("peer_link: a star listens on IPv4 where the World has no IPv6", "[replicated][sim]")
{
    group g(2);
    auto o = g.options(1);
    o.listen = "*:7000";
    o.peers = {{2, ""}};
    g.start("m1", o);
    g.start(2);
    g.c.run_for(1s);
    CHECK(g.all_connected());
}

namespace {

/// A simulated machine whose sockets have both families, and which has few of them.
struct dual_world : world {
    int* free_sockets;

    struct acceptor : world::acceptor {
        explicit acceptor(dual_world const& w) : world::acceptor(w), free_sockets(w.free_sockets) {}
        acceptor(acceptor&&) = default;
        acceptor& operator=(acceptor&&) = default;
        ~acceptor() { *free_sockets += is_open() ? 1 : 0; }

        void open(tcp::endpoint const& at, error_code& ec)
        {
            ec = asio::error::no_descriptors;
            if (*free_sockets != 0)
                world::acceptor::open({tcp::v4(), at.port()}, ec);
            *free_sockets -= ec ? 0 : 1;
            address = at.address();
        }
        tcp::endpoint local_endpoint(error_code& ec) const
        {
            return {address, world::acceptor::local_endpoint(ec).port()};
        }

        int* free_sockets;
        asio::ip::address address{};
    };
};

} // namespace

TEST_CASE("peer_link: a star does not give up IPv6 for a lack of sockets", "[replicated][sim]")
{
    int free_sockets = GENERATE(0, 1);
    simulation::cluster machines(1);
    machines.add("m1", [](world const&) { return std::make_shared<int>(); });
    machines.run_for(1ms);
    perdure::basic_peer_link<dual_world> one(dual_world{machines.world_of("m1"), &free_sockets},
                                             {.self = 1, .listen = "*:7000"});
    error_code ec;
    one.open(ec);
    CHECK(ec == asio::error::no_descriptors);
    free_sockets = 2;
    one.open();
    CHECK(one.address() == "[::]:7000");
}

namespace {

/// For the driver contract: a message to a peer that is connected, or to one that is only up while the loop runs.
template <bool Waits>
class send_fixture {
public:
    static constexpr bool destroying_the_driver_cancels = true;

    send_fixture() : group_(std::make_unique<group>(2))
    {
        group_->c.add("m1", [this](world const& w) { world_.emplace(w); });
        driver_.emplace(*world_, group_->options(1));
        driver_->open();
        group_->start(2);
        run();
    }

    template <class Token = asio::deferred_t>
    auto start(Token&& token = {})
    {
        return driver_->async_send(2, "message", std::forward<Token>(token));
    }
    asio::any_io_executor executor() { return world_->get_executor(); }
    int effects() const { return received_; }
    void hold()
    {
        held_ = true;
        stop_peer();
    }
    void release() { held_ = false; }
    void release_soon() {}
    void run()
    {
        if (!held_ && !group_->c.is_up("m2"))
            group_->c.restart("m2");
        poll(2s);
        if (!held_)
            received_ += static_cast<int>(group_->read(2).size());
        if (Waits)
            stop_peer();
    }
    void poll(simulation::duration d = 1ms) { group_->c.run_for(d); }
    void run_until_stuck() { poll(); }
    void finish_without_delivery() {}
    bool has_driver() const { return driver_.has_value(); }
    void destroy_driver() { driver_.reset(); }
    void destroy_loop()
    {
        group_->c.crash("m1");
        group_.reset();
    }

private:
    void stop_peer()
    {
        group_->c.kill("m2");
        poll(100ms);
    }

    std::unique_ptr<group> group_;
    std::optional<world> world_;
    std::optional<sim_link> driver_;
    int received_ = 0;
    bool held_ = false;
};

template <class Fixture>
void check_destructions()
{
    using namespace contract;
    for (auto at : {stage::initiated, stage::stuck, stage::undelivered})
        for (auto in : {order::driver_first, order::driver_first_and_loop_runs, order::loop_first})
            check_destruction<Fixture>(at, in);
}

} // namespace

// Left out is that what has begun cannot be cancelled: a message that waits has not begun.
TEST_CASE("peer_link: sending keeps the driver contract", "[replicated][sim]")
{
    using namespace contract;
    using connected = send_fixture<false>;
    using waiting = send_fixture<true>;
    check_never_inline<connected>();
    check_cancellation_race<connected>();
    check_chains<connected>();
    check_destructions<connected>();
    check_never_inline<waiting>();
    check_executor<waiting>();
    check_allocator<waiting>();
    check_cancellation_race<waiting>();
    check_tokens<waiting>();
    check_cancelled_coroutine<waiting>();
    check_destructions<waiting>();
}

namespace {

asio::awaitable<void> echo(perdure::peer_link& peers)
{
    for (;;) {
        auto const [ec, m] = co_await peers.async_receive(asio::as_tuple(asio::use_awaitable));
        if (ec)
            co_return;
        co_await peers.async_send(m.from, m.bytes, asio::use_awaitable);
    }
}

asio::awaitable<void> talk(perdure::peer_link& peers, perdure::peer_link& others, int& right)
{
    auto const large = text(20'000'000);
    for (int i = 0; i != 1000; ++i)
        co_await peers.async_send(1, std::to_string(i), asio::use_awaitable);
    co_await peers.async_send(1, large, asio::use_awaitable);
    for (int i = 0; i != 1000; ++i) {
        auto const m = co_await peers.async_receive(asio::use_awaitable);
        right += m.from == 1 && perdure::as_text(m.bytes) == std::to_string(i);
    }
    auto const m = co_await peers.async_receive(asio::use_awaitable);
    right += perdure::as_text(m.bytes) == large;
    co_await peers.async_close(asio::use_awaitable);
    co_await others.async_close(asio::use_awaitable);
}

} // namespace

TEST_CASE("peer_link: in the real world, by name", "[replicated][asio]")
{
    asio::io_context io;
    perdure::peer_link one(io, {.self = 1, .listen = "127.0.0.1:0", .peers = {{2, ""}}});
    one.open();
    auto const port = one.address().substr(one.address().find(':'));
    CHECK(port != ":0");
    perdure::peer_link two(io, {.self = 2, .peers = {{1, "localhost" + port}}});
    two.open();
    int right = 0;
    asio::co_spawn(io, echo(one), [](std::exception_ptr const& e) { CHECK_FALSE(e); });
    asio::co_spawn(io, talk(two, one, right), [](std::exception_ptr const& e) { CHECK_FALSE(e); });
    io.run(); // Until both are closed.
    CHECK(right == 1001);

    perdure::peer_link taken(io, {.self = 3, .listen = "127.0.0.1:0"});
    taken.open();
    perdure::peer_link late(io, {.self = 4, .listen = taken.address()});
    error_code ec;
    late.open(ec);
    CHECK(ec == asio::error::address_in_use);
    CHECK_THROWS_AS(perdure::peer_link(io, {.self = 1, .listen = "orders-1:1"}),
                    std::invalid_argument);
}

TEST_CASE("peer_link: a lone message leaves at once, and those of a busy turn share a write",
          "[replicated][asio]")
{
    asio::io_context io;
    perdure::peer_link one(
        io, {.self = 1, .listen = "127.0.0.1:0", .peers = {{2, ""}}, .silence_max = 1h});
    one.open();
    std::optional<perdure::peer_link> two;
    two.emplace(io, perdure::peer_link_options{
                        .self = 2, .peers = {{1, one.address()}}, .silence_max = 1h});
    two->open();
    while (!one.status()[0].connected)
        io.run_one();
    // Sends messages in one turn. For each: whether it has left when try_send returns.
    auto const send = [&](std::size_t count) {
        io.poll();
        CHECK(two->status()[0].waiting_bytes == 0);
        std::string left;
        while (left.size() != count) {
            REQUIRE(!two->try_send(1, "x"));
            left += two->status()[0].waiting_bytes == 0 ? 'y' : 'n';
        }
        return left;
    };
    CHECK(send(3) == "ynn");
    CHECK(send(3) == "nnn");
    CHECK(send(1) == "n");
    CHECK(send(1) == "y");
    REQUIRE(!one.try_send(2, "answer"));
    for (peer_message m; !two->try_receive(m);)
        io.run_one();
    CHECK(send(2) == "yn");
    if (GENERATE(true, false)) // Both write what waits for the end of the turn.
        two.reset();
    else
        two->remove_peer(1);
    while (one.status()[0].connected)
        io.run_one();
    int received = 0;
    for (peer_message m; one.try_receive(m);)
        ++received;
    CHECK(received == 10);
}

TEST_CASE("peer_link: a star listens on IPv4 and IPv6", "[replicated][asio]")
{
    asio::io_context io;
    perdure::peer_link one(io, {.self = 1,
                                .listen = "*:0",
                                .welcomes_strangers = true,
                                .security = perdure::trusted_network()});
    one.open();
    if (one.address().starts_with("0.0.0.0"))
        SKIP("no socket has both families here");
    auto const port = one.address().substr(one.address().rfind(':'));
    auto const reaches = [&](member_id self, std::string const& host) {
        std::optional<event> heard;
        perdure::peer_link other(io, {.self = self,
                                      .peers = {{1, host + port}},
                                      .on_event = [&](auto const& e) { heard = e.kind; }});
        other.open();
        while (!heard || (heard == event::connected &&
                          (one.status().size() < self - 1 || !one.status().back().connected)))
            io.run_one();
        return heard == event::connected;
    };
    REQUIRE(reaches(2, "127.0.0.1"));
    CHECK(one.status().back().address.starts_with("127.0.0.1:"));
    error_code ec;
    tcp::acceptor(io, tcp::v6()).bind({asio::ip::address_v6::loopback(), 0}, ec);
    if (!ec)
        CHECK(reaches(3, "[::1]"));
}
