// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Which detectors need the option `security`, and which keys it gives them. Only those on loopback are opened.

#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detector/heartbeats.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct toy_signer final : detail::heartbeat_signer {
    explicit toy_signer(unsigned k) : key(k) {}
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const override
    {
        std::ranges::fill(tag, static_cast<std::byte>(crc32c(message) + key));
    }
    unsigned key;
};

// Key 0 stands for unsigned heartbeats. Without keys, it is like certificates.
struct toy_security final : stream_security {
    std::shared_ptr<detail::streams_inside const>
    over(std::shared_ptr<detail::streams_inside const> below) const override
    {
        return below;
    }
    std::vector<std::shared_ptr<detail::heartbeat_signer const>> signers() const override
    {
        return all;
    }
    std::vector<std::shared_ptr<detail::heartbeat_signer const>> all;
};

std::shared_ptr<stream_security const> with_keys(std::vector<unsigned> const& keys)
{
    auto made = std::make_shared<toy_security>();
    for (auto const key : keys)
        made->all.push_back(key == 0 ? nullptr : std::make_shared<toy_signer>(key));
    return made;
}

constexpr char const* accepted = "nothing was thrown";

test::thrown refusal(heartbeats::options_type const& o)
{
    asio::io_context io;
    return test::thrown([&] { heartbeats const node(io, o); });
}

} // namespace

TEST_CASE("detector: an address beyond loopback needs security", "[detector][asio]")
{
    authentication const own(detail::signer_key{std::make_shared<toy_signer>(1)});
    for (std::string const at : {"0.0.0.0:7100", "[::]:7100", "10.0.0.1:7100", "128.0.0.1:7100",
                                 "[::ffff:10.0.0.1]:7100"}) {
        CHECK(refusal({.listen = at}) % ("heartbeats_options::listen is '" + at + "'"));
        CHECK(refusal({.node = 1, .peers = {{.node = 1, .host = at}}}) % ("address is '" + at));
        CHECK(refusal({.keys = authentication(no_key()), .listen = at}) % "without a secret");
        CHECK(refusal({.keys = own, .listen = at}) == accepted);
        CHECK(refusal({.listen = at, .security = trusted_network()}) == accepted);
        CHECK(refusal({.listen = at, .security = with_keys({1})}) == accepted);
    }
    for (std::string const at : {"127.0.0.1:7100", "127.9.9.9:7100", "[::1]:7100",
                                 "[::ffff:127.0.0.1]:1", "localhost:1"}) {
        CHECK(refusal({.listen = at}) == accepted);
        CHECK(refusal({.node = 1, .peers = {{.node = 1, .host = at}}}) == accepted);
    }
    auto const text = refusal({.node = 1, .peers = {{.node = 1, .host = "localhost.example:1"}}});
    CHECK(text % "(umask 077; openssl rand -hex 32 > orders.secret)");
    CHECK(text % " .security = perdure::secret(\"orders.secret\")");
    CHECK(text % " .security = perdure::trusted_network()");
    CHECK(refusal({.join = {.enabled = true}}) % "'0.0.0.0:0'");

    asio::io_context io;
    CHECK(test::thrown([&] { detector const refused(io); }) % ".listener.security = ");
    CHECK(refusal({.keys = own, .security = with_keys({1})}) % "security is set together with");
    CHECK(refusal({.security = with_keys({})}) % "heartbeats_options::security is certificates");
    CHECK(test::thrown([&] { heartbeat_sender const refused(io, {.security = with_keys({})}); }) %
          "heartbeat_sender_options::security is certificates");
}

TEST_CASE("detector: nodes that join on a trusted network need a cluster", "[detector][asio]")
{
    heartbeats::options_type o{.join = {.seeds = {"127.0.0.1:1"}}, .security = trusted_network()};
    CHECK(refusal(o) % "cluster is 0");
    CHECK(refusal({.observers = true, .security = trusted_network()}) % "cluster is 0");
    CHECK(refusal({.join = o.join, .security = with_keys({0, 1})}) == accepted);
    o.cluster = 1;
    CHECK(refusal(o) == accepted);
}

TEST_CASE("detector: localhost, and a node that only sends, listen on loopback", "[detector][asio]")
{
    asio::io_context io;
    heartbeats named(io, {.node = 1, .listen = "localhost:0"});
    named.open();
    auto const at = named.local_endpoint();
    CHECK(at.address().is_loopback());
    named.close();
    heartbeats listed(
        io, {.node = 1, .peers = {{.node = 1, .host = "LocalHost:" + std::to_string(at.port())}}});
    listed.open();
    CHECK(listed.local_endpoint() == at);
    heartbeats sending(io, {.node = 2, .peers = {{1, at}}});
    sending.open();
    CHECK(sending.local_endpoint().address().is_loopback());
}

TEST_CASE("detector: security signs with its first key, and accepts all", "[detector][asio]")
{
    struct row {
        std::shared_ptr<stream_security const> listener, sender;
        bool is_heard;
    };
    for (auto const& r :
         {row{with_keys({1}), with_keys({1, 2}), true},
          row{with_keys({2, 1}), with_keys({1}), true}, row{with_keys({1, 0}), nullptr, true},
          row{trusted_network(), with_keys({0, 1}), true}, row{nullptr, trusted_network(), true},
          row{with_keys({1}), with_keys({2, 1}), false},
          row{with_keys({1}), trusted_network(), false}}) {
        asio::io_context io;
        heartbeats::options_type o{.cluster = 1,
                                   .node = 1,
                                   .listen = "localhost:0",
                                   .join = {.enabled = true},
                                   .security = r.listener};
        heartbeats seed(io, o);
        seed.open();
        o.node = 2;
        o.join.seeds = {"127.0.0.1:" + std::to_string(seed.local_endpoint().port())};
        o.security = r.sender;
        heartbeats joining(io, o);
        joining.open();
        heartbeat_sender sender(
            io,
            {.cluster = 1, .node = 3, .listeners = {seed.local_endpoint()}, .security = r.sender});
        sender.open();
        auto const end = std::chrono::steady_clock::now() + 60s;
        auto seen = seed.listener_counters();
        while (r.is_heard ? seen.heartbeats == 0 || seen.join_messages == 0
                          : seen.not_authentic < 2) {
            REQUIRE(std::chrono::steady_clock::now() < end);
            io.run_one_for(10ms);
            seen = seed.listener_counters();
        }
        CHECK((r.is_heard ? seen.not_authentic : seen.heartbeats + seen.join_messages) == 0);
        CHECK(seed.peers().empty() == !r.is_heard);
    }
}
