// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/replicated/detail/link/peer_inbox.hpp>
#include <perdure/replicated/detail/link/peer_outbox.hpp>
#include <perdure/replicated/peer_link_options.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <random>
#include <string>
#include <vector>

using namespace perdure;
using namespace perdure::detail;
namespace format = perdure::detail::peer_format;

namespace {

using bytes = std::vector<std::byte>;

bytes copy(std::span<std::byte const> all)
{
    return {all.begin(), all.end()};
}

bytes pattern(std::size_t size, unsigned seed)
{
    bytes all(size);
    for (std::size_t i = 0; i != size; ++i)
        all[i] = static_cast<std::byte>(i * 7 + i / 251 + seed);
    return all;
}

bytes greeting_of_two()
{
    std::array<std::byte, format::greeting_bytes_max> room;
    return copy(encode(format::greeting{.from = 2,
                                        .to = 1,
                                        .message_bytes_max = 65536,
                                        .boot = 0x1122334455667788,
                                        .cluster = "orders"},
                       room));
}

/// Takes all that waits, in one piece.
bytes write_all(peer_outbox& out)
{
    bytes all;
    std::array<std::span<std::byte const>, 8> parts;
    while (auto const n = out.gather(parts)) {
        std::size_t size = 0;
        for (std::size_t i = 0; i != n; ++i) {
            all.insert(all.end(), parts[i].begin(), parts[i].end());
            size += parts[i].size();
        }
        out.written(size);
    }
    return all;
}

error_code error_of(std::span<std::byte const> greeting)
{
    format::greeting g;
    error_code ec;
    CHECK((decode(greeting, g, ec) == 0 || !ec));
    return ec;
}

/// With a checksum that fits again.
bytes mended(bytes greeting)
{
    auto const size = greeting.size() - 4;
    store_little(greeting.data() + size, crc32c(std::span(greeting).first(size)));
    return greeting;
}

} // namespace

TEST_CASE("peer format: the bytes of version 1.0", "[replicated][core]")
{
    CHECK(hex(greeting_of_two()) == "7064706c01002a0000000600020000000100000000000100"
                                    "88776655443322116f72646572733e9a7653");
    peer_outbox out(1 << 20);
    out.put_heartbeat();
    CHECK(hex(write_all(out)) == "c74b674800000000");
    out.put_message(3, as_bytes("hello"));
    CHECK(hex(write_all(out)) == "b356a8120500010368656c6c6f");
    auto const large = pattern(40'000, 0);
    out.put_message(0, large);
    auto const two = write_all(out);
    REQUIRE(two.size() == 40'000 + 2 * 8 + 4);
    CHECK(hex(std::span(two).first(16)) == "06940580f87f0200409c000000070e15");
    CHECK(hex(std::span(two).subspan(32768, 16)) == "1e21f2624c1c03002e353c434a51585f");
}

TEST_CASE("peer format: version 1.1 adds an identity", "[replicated][core]")
{
    auto expected = greeting_of_two();
    expected[5] = std::byte{1};
    expected[6] = static_cast<std::byte>(expected.size() + 8);
    expected.insert(expected.end() - 4, 8, std::byte{7});
    expected = mended(expected);
    format::greeting g;
    error_code ec;
    REQUIRE(decode(expected, g, ec) == expected.size());
    CHECK(g.identity == 0x0707070707070707);
    g.minor = 0;
    std::array<std::byte, format::greeting_bytes_max> room;
    CHECK(copy(encode(g, room)) == expected);

    peer_outbox out(1 << 20);
    out.put_heartbeat(9);
    auto const beat = write_all(out);
    CHECK(hex(std::span(beat).subspan(4)) == "080000000900000000000000");
    format::frame f;
    REQUIRE(decode(beat, f, ec) == beat.size());
    CHECK(identity_in(f) == 9);
}

TEST_CASE("peer format: a greeting is believed whole or not at all", "[replicated][core]")
{
    auto const good = greeting_of_two();
    format::greeting g;
    error_code ec;
    CHECK(decode(good, g, ec) == good.size());
    CHECK(g.from == 2);
    CHECK(g.to == 1);
    CHECK(g.boot == 0x1122334455667788);
    CHECK(g.message_bytes_max == 65536);
    CHECK(g.cluster == "orders");
    for (std::size_t n = 0; n != good.size(); ++n) {
        CHECK(decode(std::span(good).first(n), g, ec) == 0);
        CHECK(!ec);
    }
    for (std::size_t i = 0; i != good.size(); ++i) {
        auto bad = good;
        bad[i] ^= std::byte{0x10};
        CAPTURE(i);
        bool const is_longer = i == 6 || i == 7; // More is awaited, or it is too long.
        CHECK((error_of(bad) || is_longer));
    }
    CHECK(error_of(as_bytes("GET / HTTP/1.1\r\n")) == errc::bad_magic);
    auto other = good;
    other[4] = std::byte{2};
    CHECK(error_of(other) == errc::unsupported_version);
    other = good;
    other[10] = std::byte{7};
    CHECK(error_of(mended(other)) == errc::malformed);
    other = good;
    other[12] = std::byte{0};
    CHECK(error_of(mended(other)) == errc::malformed);

    // A later minor version says more.
    other = good;
    other[5] = std::byte{3};
    other[6] = static_cast<std::byte>(good.size() + 5);
    other.insert(other.end() - 4, 5, std::byte{9});
    auto const later = mended(other); // The name is a view of it.
    CHECK(decode(later, g, ec) == good.size() + 5);
    CHECK(g.minor == 3);
    CHECK(g.cluster == "orders");
}

TEST_CASE("peer format: messages come out as they were put in, however they are cut",
          "[replicated][core]")
{
    for (unsigned seed = 0; seed != 60; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        auto const below = [&](std::size_t n) { return random() % n; };
        std::size_t const waiting_max = 4096 << below(6);
        peer_outbox out(waiting_max,
                        seed % 2 ? peer_outbox::short_bytes : peer_outbox::block_bytes);
        peer_inbox in(1 << 20);
        std::array<std::deque<bytes>, format::channels>
            sent; // By channel; in another order among them.
        bytes wire;
        int received = 0;
        for (unsigned step = 0; step != 2000; ++step) {
            if (below(2) == 0) {
                auto const channel = static_cast<std::uint8_t>(below(below(2) ? 2 : 8));
                auto const size = below(3) ? below(200) : below(std::size_t{1} << below(18));
                if (out.has_room(channel, size)) {
                    sent[channel].push_back(pattern(size, step));
                    out.put_message(channel, sent[channel].back());
                }
            } else {
                std::array<std::span<std::byte const>, 4> parts;
                auto const n = out.gather(parts);
                if (n == 0)
                    continue;
                std::size_t all = 0;
                for (std::size_t i = 0; i != n; ++i)
                    all += parts[i].size();
                auto left = below(2) ? all : 1 + below(all);
                // Messages that are added meanwhile do not change it.
                if (below(3) == 0 && out.has_room(0, 5)) {
                    sent[0].push_back(pattern(5, step));
                    out.put_message(0, sent[0].back());
                }
                auto const written = left;
                for (std::size_t i = 0; left != 0; ++i) {
                    auto const part = std::min(left, parts[i].size());
                    wire.insert(wire.end(), parts[i].begin(),
                                parts[i].begin() + static_cast<std::ptrdiff_t>(part));
                    left -= part;
                }
                out.written(written);
            }
            std::size_t used = 0;
            format::frame f;
            error_code ec;
            while (auto const n = decode(std::span(wire).subspan(used), f, ec)) {
                used += n;
                std::span<std::byte const> message;
                if (in.take(f, message, ec)) {
                    ++received;
                    REQUIRE(!sent[f.channel].empty());
                    REQUIRE(std::ranges::equal(message, sent[f.channel].front()));
                    sent[f.channel].pop_front();
                }
                REQUIRE(!ec);
            }
            REQUIRE(!ec);
            wire.erase(wire.begin(), wire.begin() + static_cast<std::ptrdiff_t>(used));
        }
        CHECK(received > 300);
        // Exactly the bytes that were neither written nor read are left.
        std::size_t unread = 0;
        for (auto const& row : sent)
            for (auto const& m : row)
                unread += m.size();
        CHECK(out.waiting() + wire.size() + (1 << 20) >= unread);
        write_all(out);
        CHECK(out.waiting() == 0);
    }
}

TEST_CASE("peer format: a message is written from where it lies, and only its rest is queued",
          "[replicated][core]")
{
    for (unsigned seed = 0; seed != 300; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        auto const below = [&](std::size_t n) { return random() % n; };
        auto const message = pattern(1 + below(seed % 2 ? 300'000 : 40'000), seed);
        std::vector<std::span<std::byte const>> parts; // Some are empty.
        for (auto rest = std::span(message); !rest.empty();) {
            parts.push_back(rest.first(std::min(rest.size(), below(2 << (8 + seed % 10)))));
            rest = rest.subspan(parts.back().size());
        }

        peer_outbox out(1 << 20, peer_outbox::short_bytes);
        bytes wire;
        auto const is_whole = seed % 3 == 0;
        auto const spans_taken = seed % 3 == 1 ? below(70) : ~std::size_t{0}; // Often whole frames.
        auto room = seed % 3 == 2 ? below(message.size()) : ~std::size_t{0};
        std::size_t spans_seen = 0, in_place = 0;
        out.write_through(1, parts, [&](message_parts spans) {
            auto const before = wire.size();
            for (auto span : spans) {
                span = span.first(spans_seen++ < spans_taken ? std::min(room, span.size()) : 0);
                wire.insert(wire.end(), span.begin(), span.end());
                room -= span.size();
                if (std::less_equal()(message.data(), span.data()) &&
                    std::less()(span.data(), message.data() + message.size()))
                    in_place += span.size();
            }
            return wire.size() - before;
        });
        CHECK(out.progress(1).written == wire.size());
        if (is_whole)
            CHECK((out.waiting() == 0 && in_place == message.size()));

        out.put_message(0, pattern(5, 0)); // It must not cut into a frame that is partly written.
        auto const rest = write_all(out);
        wire.insert(wire.end(), rest.begin(), rest.end());
        peer_inbox in(1 << 20);
        std::array<std::vector<bytes>, 2> received;
        format::frame f;
        error_code ec;
        auto unread = std::span<std::byte const>(wire);
        while (auto const n = decode(unread, f, ec)) {
            unread = unread.subspan(n);
            if (std::span<std::byte const> whole; in.take(f, whole, ec))
                received.at(f.channel).push_back(copy(whole));
            REQUIRE(!ec);
        }
        CHECK(unread.empty());
        REQUIRE((received[0].size() == 1 && received[1].size() == 1));
        CHECK((received[0].front() == pattern(5, 0) && received[1].front() == message));
    }
}

TEST_CASE("peer format: a small message waits behind one block of a large one",
          "[replicated][core]")
{
    peer_outbox out(16 << 20);
    out.put_message(1, pattern(10 << 20, 0));
    std::array<std::span<std::byte const>, 2> parts;
    REQUIRE(out.gather(parts) == 2);
    out.written(parts[0].size() + 5); // The second block is begun.
    out.put_message(0, as_bytes("vote"));
    REQUIRE(out.gather(parts) == 2);
    CHECK(parts[0].size() == peer_outbox::block_bytes - 5);
    CHECK(as_text(parts[1]).ends_with("vote"));
}

TEST_CASE("peer format: on a slow link a small message waits behind one frame",
          "[replicated][core]")
{
    peer_outbox out(16 << 20, peer_outbox::short_bytes);
    out.put_message(1, pattern(1 << 20, 0));
    std::array<std::span<std::byte const>, 3> parts;
    REQUIRE(out.gather(parts) == 3);
    out.written(peer_outbox::short_bytes + 5);
    out.put_message(0, as_bytes("vote"));
    REQUIRE(out.gather(parts) == 3);
    CHECK(parts[0].size() == peer_outbox::short_bytes - 5);
    CHECK(as_text(parts[1]).ends_with("vote"));
    CHECK(parts[2].data() == parts[0].data() + parts[0].size());
    CHECK(out.progress(1).written == peer_outbox::short_bytes + 5);
    CHECK(out.progress(0).queued == format::frame_header + 4);
}

TEST_CASE("peer format: room is bounded, and one message always finds it", "[replicated][core]")
{
    peer_outbox out(10'000);
    CHECK(out.has_room(0, 1 << 20));
    out.put_message(0, pattern(9'000, 0));
    CHECK(out.has_room(0, 900));
    CHECK_FALSE(out.has_room(0, 1'000));
    CHECK(out.has_room(1, 1 << 20)); // Another channel's is its own.
    write_all(out);
    CHECK(out.has_room(0, 1 << 20));
}

TEST_CASE("peer format: frames that fit no message are refused before they take memory",
          "[replicated][core]")
{
    peer_inbox in(1000);
    std::span<std::byte const> message;
    error_code ec;
    auto const take = [&](format::kind k, std::span<std::byte const> payload,
                          std::uint8_t channel = 0) {
        ec = {};
        return in.take({static_cast<std::uint8_t>(k), channel, payload}, message, ec);
    };
    auto const first = [](std::uint32_t size, std::size_t part) {
        bytes all(4 + part);
        store_little(all.data(), size);
        return all;
    };
    using format::kind;
    CHECK_FALSE(take(kind::message, bytes(1001)));
    CHECK(ec == errc::too_large);
    CHECK_FALSE(take(kind::first, first(1001, 1)));
    CHECK(ec == errc::too_large);
    CHECK_FALSE(take(kind::first, first(0, 0)));
    CHECK(ec == errc::malformed);
    CHECK_FALSE(take(kind::first, bytes(3)));
    CHECK(ec == errc::malformed);
    CHECK_FALSE(take(kind::more, bytes(1)));
    CHECK(ec == errc::malformed);
    CHECK_FALSE(take(kind::message, bytes(1), 8));
    CHECK(ec == errc::malformed);

    CHECK_FALSE(take(kind::first, first(1000, 500)));
    CHECK(!ec);
    CHECK_FALSE(take(kind::message, bytes(1)));
    CHECK(ec == errc::malformed);
    CHECK(take(kind::message, bytes(1), 1));
    CHECK_FALSE(take(kind::more, bytes(501)));
    CHECK(ec == errc::malformed);
    CHECK(take(kind::more, bytes(500)));
    CHECK(message.size() == 1000);
    CHECK(take(kind::message, {})); // An empty message is one.

    // Frames of a later version are skipped.
    CHECK_FALSE(take(static_cast<kind>(77), bytes(9), 200));
    CHECK(!ec);
}

TEST_CASE("peer_link_options: an address is a host and a port", "[replicated][core]")
{
    auto const parsed = [](char const* text) {
        host_port a;
        return a.parse(text) ? a.host + " " + std::to_string(a.port) + " " + to_string(a) : "";
    };
    CHECK(parsed("10.0.0.2:7001") == "10.0.0.2 7001 10.0.0.2:7001");
    CHECK(parsed("orders-2.example:1") == "orders-2.example 1 orders-2.example:1");
    CHECK(parsed("[fe80::2]:7001") == "fe80::2 7001 [fe80::2]:7001");
    for (auto const* const bad : {"", "10.0.0.2", "10.0.0.2:", ":7001", "fe80::2:7001", "a:b",
                                  "a:65536", "a:-1", "a:7001 "})
        CHECK(parsed(bad).empty());

    peer_link_options good{.self = 1, .listen = "0.0.0.0:0", .peers = {{2, "b:1"}, {3, ""}}};
    CHECK_NOTHROW(validate(good));
    auto const refused = [&](auto change) {
        auto o = good;
        change(o);
        try {
            validate(o);
        } catch (std::invalid_argument const& e) {
            return std::string(e.what());
        }
        return std::string();
    };
    CHECK(refused([](auto& o) { o.self = 0; }) ==
          "peer_link_options::self is 0; from 1 to 4294967295");
    CHECK(
        refused([](auto& o) { o.listen = "7001"; }) ==
        "peer_link_options::listen is '7001'; host:port, such as 10.0.0.2:7001 or [fe80::2]:7001");
    CHECK(refused([](auto& o) {
              o.peers[0].address = "b";
          }).starts_with("the address of peer 2 is 'b'"));
    CHECK(refused([](auto& o) { o.peers[1].id = 2; }).ends_with("each peer has its own"));
    CHECK(!refused([](auto& o) { o.peers[1].id = 0; }).empty());
    CHECK(!refused([](auto& o) { o.cluster = std::string(256, 'x'); }).empty());
    CHECK(!refused([](auto& o) { o.message_bytes_max = 0; }).empty());
    CHECK(!refused([](auto& o) { o.waiting_bytes_max = 1; }).empty());
    CHECK(!refused([](auto& o) { o.silence_max = std::chrono::milliseconds(1); }).empty());
    CHECK(!refused([](auto& o) { o.retry_max = std::chrono::hours(1000); }).empty());
}

TEST_CASE("peer format: memory grows with the bytes that arrive", "[replicated][core]")
{
    constexpr std::uint32_t size = 1'000'000;
    peer_inbox in(size);
    std::span<std::byte const> message;
    error_code ec;
    bytes part(4 + 1000);
    store_little(part.data(), size);
    auto kind = format::kind::first;
    for (std::size_t arrived = 1000; arrived <= size; arrived += 1000) {
        REQUIRE(in.take({static_cast<std::uint8_t>(kind), 0, part}, message, ec) ==
                (arrived == size));
        REQUIRE(in.held() >= arrived);
        REQUIRE(in.held() <= 4 * arrived);
        kind = format::kind::more;
        part.resize(1000);
    }
    CHECK(message.size() == size);
    in.release();
    CHECK(in.held() == 0);
}

TEST_CASE("peer format: a long message reuses the memory of the last, until a heartbeat",
          "[replicated][core]")
{
    peer_inbox in(1 << 20);
    std::span<std::byte const> message;
    error_code ec;
    auto const take = [&](format::kind k, bytes const& payload) {
        return in.take({static_cast<std::uint8_t>(k), 0, payload}, message, ec);
    };
    auto const held_after_first_frame = [&] {
        bytes first(4 + 10);
        store_little(first.data(), std::uint32_t{50'010});
        take(format::kind::first, first);
        auto const held = in.held();
        REQUIRE(take(format::kind::more, pattern(50'000, 1)));
        CHECK(std::ranges::equal(message.subspan(10), pattern(50'000, 1)));
        in.release();
        CHECK(in.held() == 0);
        return held;
    };
    CHECK(held_after_first_frame() <= 40);
    CHECK(held_after_first_frame() == 50'010);
    take(format::kind::heartbeat, {});
    CHECK(held_after_first_frame() <= 40);
}
