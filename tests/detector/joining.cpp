// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include "support/thrown.hpp"
#include <perdure/detector/detail/address_book.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using asio::ip::udp;
using perdure::detail::decode_heartbeat;
using perdure::detail::heartbeat_size_max;

namespace {

using node = basic_heartbeats<phi_accrual, simulation::world>;

struct test_key {
    static constexpr std::size_t tag_size = 8;
    std::uint64_t key;
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const
    {
        store_little(tag.data(), key * crc32c(message));
    }
};

// Node 1 is the seed of the others, and has none itself.
struct fleet {
    explicit fleet(std::uint64_t seed = 1, simulation::options const& o = {}) : machines(seed, o) {}

    udp::endpoint at(std::string const& machine) { return {machines.address(machine), 7100}; }
    node::options_type options(node_id id)
    {
        node::options_type o{
            .node = id, .keys = authentication(test_key{3}), .listen = "0.0.0.0:7100"};
        o.join.enabled = id == 1;
        o.join.forget_after = 10s;
        if (id != 1)
            o.join.seeds = {machines.address("1").to_string() + ":7100"};
        return o;
    }
    void start(node::options_type const& o, std::string const& machine = {})
    {
        machines.add(machine.empty() ? std::to_string(o.node) : machine,
                     [this, o](simulation::world const& w) {
                         auto n = std::make_shared<node>(w, o);
                         n->open();
                         nodes[o.node] = n;
                         return n;
                     });
    }
    node& operator[](node_id id) { return *nodes.at(id).lock(); }

    // Whether the nodes 1 to `count` see each other as up, and know no others.
    bool is_complete(node_id count)
    {
        for (node_id a = 1; a <= count; ++a)
            for (node_id b = 1; b <= count; ++b)
                if (a == b ? (*this)[a].peers_count() != count - 1
                           : (*this)[a].status(b) != peer_status::up)
                    return false;
        return true;
    }
    bool completes(node_id count)
    {
        machines.run_for(2s); // Verdicts from before the last fault must not count.
        for (int i = 0; i != 60 && !is_complete(count); ++i)
            machines.run_for(500ms);
        return is_complete(count);
    }

    std::map<node_id, std::weak_ptr<node>> nodes;
    simulation::cluster machines;
};

detail::node_address v4(unsigned char last)
{
    return {{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, last}, 7100};
}

} // namespace

TEST_CASE("join: nodes find each other despite loss, restarts, moves and partitions",
          "[detector][sim]")
{
    for (auto const seed : searched_seeds(10)) {
        INFO("replay: PERDURE_SEED=" << seed << " tests/run.sh detector/joining");
        simulation::options faults;
        faults.network.loss = faults.network.duplication = 0.1;
        fleet f(seed, faults);
        for (node_id id = 5; id != 0; --id) { // The seed comes last.
            f.start(f.options(id));
            f.machines.run_for(300ms);
        }
        REQUIRE(f.completes(5));

        f.machines.crash("1");
        f.machines.restart("1");
        REQUIRE(f.completes(5));

        f.machines.crash("5");
        f.start(f.options(5), "elsewhere");
        REQUIRE(f.completes(5));
        CHECK(f[2].address(5) == f.at("elsewhere"));

        f.machines.crash("elsewhere");
        f.machines.run_for(5s);
        CHECK(f[2].status(5) == peer_status::down);
        REQUIRE(f.completes(4));
        CHECK_FALSE(f[2].address(5).has_value());

        f.machines.partition({{"1", "2"}, {"3", "4"}});
        f.machines.run_for(15s);
        CHECK(f[3].peers() == std::vector<node_id>{4});
        f.machines.heal();
        REQUIRE(f.completes(4));
    }
}

TEST_CASE("join: a cluster whose list needs several datagrams forms within a round",
          "[detector][sim]")
{
    fleet f;
    for (node_id id = 1; id <= 44; ++id) {
        if (id == 44)
            f.machines.run_for(3s);
        auto o = f.options(id);
        o.interval = 700ms;
        f.start(o);
    }
    f.machines.run_for(900ms);
    CHECK(f.is_complete(44));
}

TEST_CASE("join: it needs the option, the key, the cluster and room", "[detector][sim]")
{
    fleet f;
    auto first = f.options(1), second = f.options(2);
    auto const fault = GENERATE(0, 1, 2, 3);
    first.join.enabled = fault != 0;
    if (fault == 1)
        second.keys = authentication(test_key{5});
    second.cluster = fault == 2 ? 9 : 0;
    first.monitor.peers_max = fault == 3 ? 1 : 2;
    f.start(first);
    f[1].add_peer(7);
    f.start(second);
    f.machines.run_for(3s);
    CHECK(f[1].peers() == std::vector<node_id>{7});
    CHECK(f[1].sender().counters().sent == 0);
    auto const c = f[1].listener_counters();
    std::array const reasons{c.join_messages, c.not_authentic, c.wrong_cluster,
                             f[1].joins_refused()};
    CHECK(reasons.at(static_cast<std::size_t>(fault)) != 0);
}

TEST_CASE("join: at the limit, a new node replaces only one that is down", "[detector][sim]")
{
    fleet f;
    auto first = f.options(1);
    first.join.peers_max = 1;
    for (auto const& o : {first, f.options(2), f.options(3)}) {
        f.start(o);
        f.machines.run_for(2s);
    }
    CHECK(f[1].peers() == std::vector<node_id>{2});
    f.machines.crash("2");
    f.machines.run_for(4s);
    CHECK(f[1].peers() == std::vector<node_id>{3});
}

TEST_CASE("join: listed peers are passed on and never forgotten, and need not join",
          "[detector][sim]")
{
    fleet f;
    for (node_id id = 1; id <= 3; ++id) {
        auto o = f.options(id);
        o.peers = {{1, f.at("1")}, {2, f.at("2")}, {3, f.at("3")}};
        o.join.seeds.clear();
        o.join.enabled = id != 3;
        f.start(o);
    }
    REQUIRE(f.completes(3));
    f.start(f.options(4));
    f.machines.run_for(1s);
    CHECK(f[4].peers() == std::vector<node_id>{1, 2});
    f.machines.crash("2");
    f.machines.run_for(15s);
    CHECK(f[1].status(2) == peer_status::down);
    CHECK(f[4].peers() == std::vector<node_id>{1});
}

TEST_CASE("join: a peer without an address is watched from the start, and never forgotten",
          "[detector][sim]")
{
    fleet f;
    auto first = f.options(1);
    first.peers = {{1}, {2}};
    f.start(first);
    f.start(f.options(3));
    f.machines.run_for(8s);
    CHECK(f[1].status(2) == peer_status::down);
    CHECK(f[1].add_peer(heartbeat_peer{3})); // It has joined before.
    CHECK_FALSE(f[1].add_peer(heartbeat_peer{3}));
    CHECK_FALSE(f[1].add_peer(heartbeat_peer{1}));
    f.start(f.options(2));
    REQUIRE(f.completes(3));
    CHECK(f[1].address(2) == f.at("2"));

    f.machines.crash("3");
    f.machines.run_for(15s);
    CHECK(f[1].status(3) == peer_status::down);
    CHECK_FALSE(f[2].status(3).has_value());
    f.start(f.options(3), "elsewhere");
    CHECK(f.completes(3));
    CHECK(f[1].problems().empty());

    CHECK(f[1].remove_peer(3)); // It still runs, and so joins again as an ordinary peer.
    REQUIRE(f.completes(3));
    f.machines.crash("elsewhere");
    f.machines.run_for(15s);
    CHECK_FALSE(f[1].status(3).has_value());
}

TEST_CASE("heartbeats: each mistake is reported once, by name", "[detector][sim]")
{
    udp::endpoint const any(udp::v4(), 7100);
    std::vector<std::pair<node::options_type, std::string>> const rows{
        {{.node = 1, .join = {.seeds = {"ordres:7100"}}}, "seed 'ordres:7100' does not resolve"},
        {{.node = 1, .peers = {{1, any}, {2, {}, "tow:1"}}}, "'tow:1' of node 2 does not resolve"},
        {{.peers = {{1, any}}}, "`node` is 0"},
        {{.join = {.enabled = true}}, "`node` is 0"},
        {{.node = 4, .peers = {{1, any}}}, "this node, 4, is missing from `peers`"},
        {{.node = 1, .peers = {{1, any}, {1, any}, {1, any}}},
         "node 1 is in `peers` more than once"},
        {{.node = 1, .peers = {{1, any}, {2}}}, "node 2 has no address"},
        {{.node = 0, .peers = {{0, any}}}, ""},
        {{.node = 4, .peers = {{1, any}}, .listen = "0.0.0.0:7101"}, ""}};
    for (auto const& row : rows) {
        INFO(row.second);
        std::vector<std::string> reported;
        fleet f;
        auto o = row.first;
        o.on_problem = [&](std::string const& text) { reported.push_back(text); };
        f.start(o);
        f.machines.run_for(12s);
        CHECK(reported == f[o.node].problems());
        REQUIRE(reported.size() == (row.second.empty() ? 0U : 1U));
        for (auto const& text : reported)
            CHECK(text.find(row.second) != text.npos);
    }
}

TEST_CASE("heartbeats: a second process with the same id is a problem until it ends",
          "[detector][sim]")
{
    fleet f;
    auto o = f.options(2);
    if (GENERATE(false, true))
        o = {.node = 2, .peers = {{1, f.at("1")}}, .listen = o.listen};
    f.start(o, "twin");
    f.start(o, "1"); // It also gets its own messages.
    f.machines.run_for(3s);
    CHECK(f[2].problems().at(0).starts_with("another process also runs as node 2"));
    f.machines.crash("twin");
    f.machines.run_for(61s);
    CHECK(f[2].problems().empty());
}

TEST_CASE("heartbeats: a wait before open() is a problem", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("1", [](simulation::world const&) {});
    node n(machines.world_of("1"), {.node = 1, .peers = {{1, {machines.address("1"), 7100}}}});
    CHECK(n.problems().empty());
    n.async_wait_event([](error_code, peer_event const&) {});
    machines.run_for(1s);
    REQUIRE(n.problems().size() == 1);
    CHECK(n.problems()[0].ends_with("call open()"));
    n.open();
    CHECK(n.problems().empty());
    n.close();
    CHECK(n.problems().empty());
}

TEST_CASE("heartbeats: on_problem needs an open node, and may destroy it", "[detector][sim]")
{
    simulation::cluster machines(1);
    machines.add("1", [](simulation::world const&) {});
    std::unique_ptr<node> n;
    int calls = 0;
    node::options_type o{.peers = {{1}, {2}}};
    o.on_problem = [&](std::string const&) {
        if (++calls == 2)
            n.reset();
    };
    n = std::make_unique<node>(machines.world_of("1"), o);
    CHECK(n->problems().size() == 3);
    n->open();
    n->close();
    machines.run_for(3s);
    REQUIRE(calls == 0);
    n->open();
    machines.run_for(3s);
    CHECK(calls == 2);
}

TEST_CASE("heartbeats: addresses may come from the lines of a file", "[detector][sim]")
{
    fleet f;
    auto const seed = f.options(2).join.seeds.at(0);
    f.start({.node = 1, .listen = " 0.0.0.0:7100\r", .join = {.enabled = true}});
    f.start({.node = 2, .join = {.seeds = {"\xef\xbb\xbf " + seed + " \r", "\r"}}});
    f.start({.node = 3, .peers = {{1, {}, '\t' + seed + "\r\n"}}, .join = {.enabled = true}});
    CHECK(f.completes(3));
}

TEST_CASE("join: heartbeats go to the announced address", "[detector][sim]")
{
    fleet f;
    auto hidden = f.options(2);
    hidden.join.announce = f.machines.address("gateway").to_string() + ":7100";
    auto gateway = f.options(9);
    gateway.join = {};
    f.start(f.options(1));
    f.start(gateway, "gateway");
    f.start(hidden);
    f.machines.run_for(1s);
    CHECK(f[1].address(2) == f.at("gateway"));
    CHECK(f[9].listener_counters().heartbeats != 0);
    CHECK(f[2].listener_counters().heartbeats == 0);
}

TEST_CASE("heartbeats: add_peer begins to send to a node that is already watched",
          "[detector][sim]")
{
    fleet f;
    f.start({.node = 1, .peers = {{1, f.at("1")}}, .monitor = {.admit_unknown = true}});
    f.start({.node = 2, .peers = {{1, f.at("1")}, {2, f.at("2")}}});
    f.machines.run_for(1s);
    CHECK(f[1].add_peer({2, f.at("2")}));
    CHECK_FALSE(f[1].add_peer({2, f.at("3")}));
    CHECK(f.completes(2));

    basic_detector<phi_accrual, simulation::world>& base = f[1];
    CHECK(base.remove_peer(2));
    CHECK(f[1].add_peer({2, f.at("2")}));
    CHECK(f.completes(2));
}

TEST_CASE("join: by a DNS name, over real sockets", "[detector][asio]")
{
    asio::io_context io;
    heartbeats::options_type o{.node = 1, .listen = "127.0.0.1:0", .join = {.enabled = true}};
    std::vector<heartbeats> all;
    for (; o.node <= 3; ++o.node) {
        all.emplace_back(io, o).open();
        o.join.seeds = {"localhost:" + std::to_string(all[0].local_endpoint().port())};
    }
    for (auto const end = std::chrono::steady_clock::now() + 60s;
         all[1].status(3) != peer_status::up || all[2].status(2) != peer_status::up;) {
        REQUIRE(std::chrono::steady_clock::now() < end);
        io.run_for(10ms);
    }
    CHECK(all[2].address(2) == all[1].local_endpoint());
    for (auto& n : all)
        n.close();
    io.run_for(60s);
    CHECK(io.stopped());
}

TEST_CASE("join: bad options are named", "[detector][asio]")
{
    asio::io_context io;
    auto const error = [&](join_options join, char const* listen = "localhost:0") {
        heartbeats::options_type const o{.listen = listen, .join = std::move(join)};
        return test::thrown([&] { heartbeats const refused(io, o); });
    };
    for (std::string const seed : {"", "db", "db:0", "db:70000", "d b:1", " \r", "a:1,b:1", "a,b:1",
                                   "udp://db:1", "::1:7100"})
        CHECK(error({.seeds = {seed}}) % ("join_options::seeds is '" + seed + "'"));
    for (auto const* const place : {"db:1", "10.0.0.1", "10.0.0.1:0", "224.0.0.1:1"})
        CHECK(error({.announce = place}) % "join_options::announce is");
    CHECK(error({.peers_max = 0}) % "join_options::peers_max is 0");
    CHECK(error({.forget_after = 0s}) % "join_options::forget_after is 0");
    CHECK(error({}, "7100") % "listen is '7100'");
}

TEST_CASE("join: a replayed message neither moves a node nor gets an answer", "[detector][core]")
{
    detail::monitor_adapter<phi_accrual> peers({.admit_unknown = true}, {});
    detail::address_book book({.node = 0, .peers_max = 9, .forget_after = 1h}, peers);
    book.add_seed(v4(2));
    book.handle_round({});
    CHECK(book.take_effects().messages.at(0).second.digest ==
          0xe220a8397b1dcdaf); // SplitMix64's first value

    detail::join_message m{.boot = 5, .sequence = 2, .sender = {2, {{}, 7100}}};
    book.handle_message(m, v4(2), {});
    peers.handle_heartbeat({.node = 2, .boot = 5}, {});
    book.handle_message(m, v4(66), {});
    m.boot = 4;
    book.handle_message(m, v4(66), {});
    CHECK(book.address(2) == v4(2));
    CHECK(book.take_effects().messages.size() == 1);
}

TEST_CASE("join: the bytes of a message", "[detector][core][format]")
{
    detail::join_message const m{
        .kind = detail::join_kind::reply,
        .cluster = 1,
        .boot = 5,
        .sequence = 6,
        .sender = {2, v4(2)},
        .nodes = {{3, {{0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3}, 7101}}}};
    std::string const hex =
        "70646a6e010301000100000000000000050000000000000006000000000000000000000000000000"
        "020000000000000000000000000000000000ffff0a000002bc1b"
        "0300000000000000fd000000000000000000000000000003bd1b67592bc1";
    std::vector<std::byte> golden(hex.size() / 2);
    for (std::size_t i = 0; i != golden.size(); ++i)
        golden[i] = static_cast<std::byte>(std::stoi(hex.substr(2 * i, 2), nullptr, 16));
    std::array<std::byte, heartbeat_size_max> room{};
    CHECK(std::ranges::equal(encode_join_message(m, {}, room), golden));
    error_code ec;
    CHECK(detail::decode_join_message(golden, {}, ec) == m);
    detail::decode_join_message(golden, authentication(test_key{3}), ec);
    CHECK(ec == errc::not_authentic);
    decode_heartbeat(golden, {}, ec); // It is no heartbeat.
    CHECK(ec == errc::bad_magic);
    for (std::size_t i = 0; i != golden.size(); ++i) {
        detail::decode_join_message(std::span(golden).first(i), {}, ec);
        CHECK(ec.failed());
        auto damaged = golden;
        damaged[i] ^= std::byte{1};
        detail::decode_join_message(damaged, {}, ec);
        CHECK(ec.failed());
    }
}
