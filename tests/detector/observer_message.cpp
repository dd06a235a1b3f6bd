// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/hex.hpp"
#include "support/test_data.hpp"
#include <perdure/detector/detail/observer_message.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <fstream>
#include <iterator>
#include <span>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using detail::fact_state, detail::observer_kind, detail::observer_message;
using perdure::detail::decode_heartbeat;
using perdure::detail::heartbeat_size_max;

namespace {

constexpr detail::node_address v4{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 2}, 7100};
constexpr detail::node_address v6{{0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3}, 7101};

struct toy_key {
    static constexpr std::size_t tag_size = 8;
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const
    {
        store_little<std::uint64_t>(tag.data(), crc32c(message));
    }
};

std::vector<observer_message> one_of_each_kind()
{
    detail::node_fact const own{2, {6, 5}, fact_state::up, v4, "\3podhttp://pod"};
    detail::node_fact const other{3, {9, 8}, fact_state::silent, v6};
    std::vector<observer_message> all;
    auto const add = [&](observer_kind kind) -> observer_message& {
        return all.emplace_back(observer_message{kind, 1, 2, own.version, 7, 0xd16e57, v4});
    };
    add(observer_kind::heartbeat).ring = 3;
    add(observer_kind::heartbeat).progress = {100, 4};
    all.back().slot = 40;
    add(observer_kind::probe).facts = {own, other};
    add(observer_kind::answer).facts = {own};
    add(observer_kind::ask).facts = {{3, {9, 8}, fact_state::up, v6}};
    all.back().inquiry = 11;
    add(observer_kind::testimony).inquiry = 11;
    all.back().subject = 3;
    all.back().finding = detail::witness_finding::port_closed;
    add(observer_kind::news).facts = {other, {4, {1, 1}, fact_state::left, v4}};
    add(observer_kind::pull).digests = {1, 2};
    add(observer_kind::page).facts = {other};
    all.back().cursor = 12;
    return all;
}

std::vector<std::byte> encode(observer_message const& m, authentication const& keys = {})
{
    std::array<std::byte, heartbeat_size_max> room{};
    auto const bytes = encode_observer_message(m, keys, room);
    return {bytes.begin(), bytes.end()};
}

error_code error_of(std::span<std::byte const> bytes, authentication const& keys = {})
{
    error_code ec;
    detail::decode_observer_message(bytes, keys, ec);
    return ec;
}

} // namespace

TEST_CASE("observer_message: the bytes of each kind, and of a heartbeat with a description",
          "[detector][core][format]")
{
    std::string written;
    for (auto const& m : one_of_each_kind()) {
        written += hex(encode(m)) + '\n';
        error_code ec;
        CHECK(detail::decode_observer_message(encode(m), {}, ec) == m);
    }
    std::array<std::byte, heartbeat_size_max> room{};
    heartbeat const h{1, 2, 5, 7, std::chrono::milliseconds(100)};
    auto const described = detail::encode_heartbeat(h, "\3podhttp://pod", {}, room);
    written += hex(described) + '\n';
    error_code ec;
    CHECK(decode_heartbeat(described, {}, ec) == h);

    std::ifstream golden(std::string(test_data) + "/detector/messages.hex");
    CHECK(written == std::string(std::istreambuf_iterator<char>(golden), {}));
}

TEST_CASE("observer_message: every prefix, changed byte and wrong key is refused",
          "[detector][core][format]")
{
    authentication const keys(toy_key{});
    for (auto const& m : one_of_each_kind()) {
        auto const bytes = encode(m, keys);
        CHECK(!error_of(bytes, keys));
        CHECK(error_of(bytes) == errc::not_authentic);
        CHECK(error_of(encode(m), keys) == errc::not_authentic);
        for (std::size_t i = 0; i != bytes.size(); ++i) {
            auto damaged = bytes;
            damaged[i] ^= std::byte{1};
            REQUIRE((error_of(damaged, keys) && error_of(std::span(bytes).first(i), keys)));
        }
    }
}

TEST_CASE("observer_message: values that the format forbids", "[detector][core][format]")
{
    auto const valid = one_of_each_kind();
    auto const is_malformed = [&](std::size_t index, auto change) {
        auto m = valid.at(index);
        change(m);
        return error_of(encode(m)) == errc::malformed;
    };
    CHECK(is_malformed(0, [](auto& m) { m.kind = observer_kind{9}; }));
    CHECK_FALSE(is_malformed(0, [](auto& m) { m.version.incarnation = 0; }));
    CHECK(is_malformed(0, [](auto& m) { m.at.port = 0; }));
    CHECK(is_malformed(0, [&](auto& m) { m.facts = valid[2].facts; }));
    CHECK(is_malformed(2, [](auto& m) { m.facts[0].description = "\5pod"; }));
    CHECK(is_malformed(2, [](auto& m) { m.facts[0].description = std::string(514, '\0'); }));
    CHECK(is_malformed(2, [](auto& m) { m.facts[1].description = "\1a"; }));
    CHECK(is_malformed(2, [](auto& m) { m.facts[1].at.ip = {}; }));
    CHECK(is_malformed(2, [](auto& m) { m.facts[1].state = fact_state{5}; }));
    CHECK(is_malformed(4, [](auto& m) { m.facts.clear(); }));
    CHECK(is_malformed(7, [](auto& m) { m.digests.clear(); }));
    CHECK(is_malformed(7, [](auto& m) { m.digests.resize(257); }));
}
