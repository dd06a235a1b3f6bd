// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/v6_only.hpp>

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using asio::ip::udp;

namespace {

// Names that the test decides on.
struct names : detail::streams_inside {
    void resolve(std::string const& host, std::string const& port,
                 std::unique_ptr<detail::resolve_operation> o) const override
    {
        ++lookups;
        for (auto const& address : known[host])
            o->result.emplace_back(asio::ip::make_address(address),
                                   static_cast<unsigned short>(std::stoi(port)));
        auto const executor = o->executor;
        auto const ec = o->result.empty() ? error_code(asio::error::host_not_found) : error_code();
        detail::run_on(executor, [o = std::move(o), ec]() mutable { o.release()->complete(ec); });
    }
    std::unique_ptr<detail::stream_inside> make_stream() const override { return nullptr; }
    std::unique_ptr<detail::acceptor_inside> make_acceptor() const override { return nullptr; }

    mutable std::map<std::string, std::vector<std::string>> known;
    mutable int lookups = 0;
};

} // namespace

TEST_CASE("host_addresses: follows a name, even if it changes while its node is up",
          "[detector][sim]")
{
    auto const dns = std::make_shared<names>();
    std::set<std::string> sent_to;
    std::map<node_id, boot_id> up;
    auto const text = [](udp::endpoint const& e) {
        return e.address().to_string() + ':' + std::to_string(e.port());
    };
    dns->known["b"] = {"10.0.0.2", "fd00::2"};
    simulation::cluster machines(1);
    std::shared_ptr<detail::host_addresses> hosts;
    machines.add("a", [&](simulation::world const& w) {
        hosts = std::make_shared<detail::host_addresses>(
            detail::erase_with_datagrams(w).with(
                std::shared_ptr<detail::streams_inside const>(dns)),
            [&](node_id node) { return up[node]; },
            [&](udp::endpoint const& e) { CHECK(sent_to.insert(text(e)).second); },
            [&](udp::endpoint const& e) { CHECK(sent_to.erase(text(e)) == 1); });
        hosts->add(2, {"b", 71});
        hosts->add(3, {"c", 72});
        hosts->open();
    });
    machines.run_for(1s);
    CHECK(sent_to == std::set<std::string>{"10.0.0.2:71", "fd00::2:71"});
    auto const failing = [&] {
        std::string all;
        hosts->for_each_failure([&](node_id, auto const& name, error_code) { all += name.host; });
        return all;
    };
    CHECK(failing() == "c");
    dns->known["c"] = {"10.0.0.3"}; // It gets its name only now.
    machines.run_for(5s);
    CHECK(sent_to.contains("10.0.0.3:72"));
    CHECK(failing().empty());

    up = {{2, 1}, {3, 1}};
    machines.run_for(5s);
    auto const lookups = dns->lookups;
    machines.run_for(60s);
    CHECK(dns->lookups == lookups + 8);
    dns->known["b"] = {"10.0.0.8"}; // The name follows long after the node has moved.
    machines.run_for(15s);
    CHECK(sent_to == std::set<std::string>{"10.0.0.8:71", "10.0.0.3:72"});

    dns->known["b"] = {"10.0.0.9",
                       "fd00::2"}; // It comes back elsewhere, sooner than anybody looks.
    up[2] = 2;
    machines.run_for(6s);
    CHECK(sent_to == std::set<std::string>{"10.0.0.9:71", "fd00::2:71", "10.0.0.3:72"});
    up[3] = 0;
    dns->known["c"] = {}; // What was known last is better than nothing.
    machines.run_for(60s);
    CHECK(dns->lookups > lookups + 10);
    CHECK(sent_to.contains("10.0.0.3:72"));
    hosts->remove(3);
    CHECK(sent_to.size() == 2);
    hosts->close();
    hosts.reset();
}

TEST_CASE("heartbeats: its own place by name, and addresses as text", "[detector][sim]")
{
    using node = basic_heartbeats<phi_accrual, simulation::world>;
    simulation::cluster machines(1);
    auto const at = [&](char const* name) { return machines.address(name).to_string() + ":7100"; };
    std::vector<heartbeat_peer> const places{{.node = 1, .host = "one:7100"},
                                             {.node = 2, .host = at("2")}};
    std::shared_ptr<node> one, two;
    machines.add("1", [&](simulation::world const& w) {
        one = std::make_shared<node>(w, node::options_type{.node = 1, .peers = places});
        one->open();
    });
    machines.add("2", [&](simulation::world const& w) {
        two = std::make_shared<node>(
            w, node::options_type{.node = 2, .peers = {places[1], {.node = 1, .host = at("1")}}});
        two->open();
    });
    machines.run_for(1s);
    CHECK(one->status(2) == peer_status::up);
    CHECK(two->status(1) == peer_status::up);
    one.reset();
    two.reset();
}

TEST_CASE("heartbeats: a peer that has taken over the address of another keeps getting them",
          "[detector][sim]")
{
    using node = basic_heartbeats<phi_accrual, simulation::world>;
    simulation::cluster machines(1);
    udp::endpoint const shared(machines.address("3"), 7100);
    std::shared_ptr<node> one, three;
    machines.add("1", [&](simulation::world const& w) {
        one = std::make_shared<node>(w, node::options_type{.node = 1, .peers = {{2, shared}}});
        one->open();
    });
    machines.add("3", [&](simulation::world const& w) {
        three = std::make_shared<node>(
            w, node::options_type{.node = 3, .peers = {{3, {udp::v4(), 7100}}}});
        three->open();
    });
    three->add_peer(1);
    CHECK(one->add_peer({.node = 3, .at = shared}));
    CHECK(one->remove_peer(2));
    machines.run_for(5s);
    CHECK(three->status(1) == peer_status::up);
    CHECK(one->remove_peer(3));
    machines.run_for(5s);
    CHECK(three->status(1) == peer_status::down);
    one.reset();
    three.reset();
}

TEST_CASE("heartbeats: peers by name", "[detector][asio]")
{
    asio::io_context io;
    udp::endpoint const here(asio::ip::address_v4::loopback(), 0);
    heartbeats one(io, {.cluster = 1, .node = 1, .peers = {{1, here}}});
    heartbeats other(io, {.cluster = 1, .node = 2, .peers = {{2, here}}});
    one.open();
    other.open();
    auto const by_name = [](heartbeats const& h) {
        return "localhost:" + std::to_string(h.local_endpoint().port());
    };
    CHECK(one.add_peer({.node = 2, .host = by_name(other)}));
    CHECK(other.add_peer({.node = 1, .host = by_name(one)}));
    CHECK_FALSE(one.add_peer({.node = 2, .host = by_name(other)}));
    heartbeats moved = std::move(one); // Nothing that looks up names minds.
    for (auto const end = std::chrono::steady_clock::now() + 20s;
         moved.status(2) != peer_status::up || other.status(1) != peer_status::up;) {
        REQUIRE(std::chrono::steady_clock::now() < end);
        io.run_for(10ms);
    }
    CHECK(moved.remove_peer(2));
    auto const sent = moved.sender().counters().sent;
    io.run_for(300ms);
    CHECK(moved.sender().counters().sent == sent);

    using test::thrown;
    CHECK(thrown([&] { other.add_peer({.node = 7, .host = "db"}); }) ==
          "heartbeat_peer::host of node 7 is 'db'; host:port is allowed");
    CHECK(thrown([&] {
              other.add_peer({.node = 7, .at = other.local_endpoint(), .host = "db:1"});
          }) == "heartbeat_peer::host of node 7 is 'db:1'; with it, `at` has to be left out");
    CHECK(other.peers() == std::vector<node_id>{1});
}

TEST_CASE("heartbeats: a node that is listed by name hears IPv4 and IPv6", "[detector][asio]")
{
    asio::io_context io;
    udp::socket taken(io);
    error_code ec;
    taken.open(udp::v6(), ec);
    taken.bind({asio::ip::address_v6::loopback(), 0}, ec);
    asio::ip::v6_only only_v6;
    udp::socket fresh(io);
    fresh.open(udp::v6(), ec);
    if (ec || taken.local_endpoint().port() == 0 || (fresh.get_option(only_v6), only_v6.value()))
        SKIP("no socket has both families here");
    auto const port = taken.local_endpoint().port();
    taken.close();

    heartbeats one(io, {.node = 1,
                        .peers = {{.node = 1, .host = "one:" + std::to_string(port)}},
                        .security = trusted_network()});
    heartbeats two(io, {.node = 2, .peers = {{1, {asio::ip::address_v4::loopback(), port}}}});
    heartbeats three(io, {.node = 3, .peers = {{1, {asio::ip::address_v6::loopback(), port}}}});
    one.add_peer(2);
    one.add_peer(3);
    for (auto* node : {&one, &two, &three})
        node->open();
    REQUIRE(one.local_endpoint().address().is_v6());
    while (one.status(2) != peer_status::up || one.status(3) != peer_status::up)
        io.run_one();
}

TEST_CASE("heartbeats: an opening that fails can be repeated", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("1", [](simulation::world const&) {});
    // A simulated machine cannot send to IPv6.
    basic_heartbeats<phi_accrual, simulation::world> nodes(
        machines.world_of("1"), {.node = 1, .peers = {{.node = 2, .host = "[::1]:7100"}}});
    CHECK_THROWS(nodes.open());
    error_code ec;
    nodes.open(ec);
    CHECK(ec == asio::error::address_family_not_supported);
    nodes.remove_peer(2);
    CHECK_NOTHROW(nodes.open());
}
