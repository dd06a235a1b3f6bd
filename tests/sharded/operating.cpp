// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What an operator sees of a sharded state: its status, its nodes' facts, and its readiness.

#include "fleet.hpp"
#include "local_nodes.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/secret.hpp>
#include <perdure/sharded/metrics.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

namespace {

using namespace sharded_tests;
using perdure::sharded_options;
constexpr auto refused = boost::asio::error::invalid_argument;

std::string metrics_of(meters const& node)
{
    std::ostringstream out;
    perdure::write_metrics(out, perdure::with_name("m", node));
    return out.str();
}

auto leaderless(meters const& node)
{
    return std::ranges::count(node.status().shards, 0U, &perdure::shard_status::leader);
}
auto reachable(meters const& node)
{
    return std::ranges::count(node.status().nodes, true, &perdure::sharded_node_status::reachable);
}
std::string address_of(fleet& f, member_id id)
{
    return f[1].status().nodes.at(id - 1).address;
}

std::string secret_file(temporary_directory const& in, char letter)
{
    auto const name = in / std::string(1, letter);
    std::ofstream(name) << std::string(32, letter);
    return name;
}

/// Machine 9 runs node 3 at its own address, on the files that node 3 has now. It is left stopped.
void clone_node_3(fleet& f)
{
    f.before_construction = [address = f.place(9).address](world const&, sharded_options& o) {
        if (o.self == 9) {
            o.self = 3;
            o.nodes.pop_back();
            o.nodes[2].address = address;
        }
        return nullptr;
    };
    f.start(9);
    f.machines.kill("node9");
    f.machines.wipe("node9");
    for (auto const& path : f.machines.disk("node3").paths())
        f.machines.disk("node9").put(path, f.machines.disk("node3").contents(path));
}

} // namespace

TEST_CASE("sharded: a map that nobody confirms is no evidence")
{
    fleet f;
    f.found(3);
    f.start(0);
    f.fill(0, 1);
    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.run_for(9s);
    for (member_id const id : {0U, 3U}) {
        CHECK(leaderless(f[id]) == 8);
        CHECK(reachable(f[id]) == 1);
        CHECK(f[id].status().nodes[0].leads == 0);
        CHECK_THAT(metrics_of(f[id]), Catch::Contains("leaderless_shards{name=\"m\"} 8\n"));
        CHECK(!f.problem(id, problem_kind::no_leader).empty());
    }
    CHECK(f[3].status().ready);
}

TEST_CASE("sharded: two idle copies of five have no leader")
{
    fleet f(5);
    f.options.copies = 5;
    f.found(5);
    f.machines.run_for(10s);
    REQUIRE(f[5].status().nodes[4].leads == 1);
    for (member_id id = 1; id <= 3; ++id)
        f.machines.crash(fleet::name(id));
    f.machines.run_for(9s);
    CHECK(leaderless(f[5]) == 5);
}

TEST_CASE("sharded: without the map's store, the keepers say which shards work")
{
    fleet f;
    f.found(7);
    f.start(0);
    f.fill(0, 1);
    std::vector<member_id> keepers;
    for (member_id id = 1; id <= 7; ++id)
        if (f.directories(id).contains("map-group"))
            keepers.push_back(id);
    keepers.resize(3);
    auto const down = std::ranges::count_if(f.voters(), [&](auto const& voters) {
        return std::ranges::count_if(
                   voters, [&](auto id) { return std::ranges::contains(keepers, id); }) >= 2;
    });
    REQUIRE(down < 8);
    for (auto const id : keepers)
        f.machines.crash(fleet::name(id));
    f.machines.run_for(20s);
    CHECK(!f[0].status().current);
    CHECK(leaderless(f[0]) == down);
    CHECK(reachable(f[0]) == 4);
}

TEST_CASE("sharded: the status names those who lack the new secret")
{
    temporary_directory const files;
    auto const previous = secret_file(files, 'a'), next = secret_file(files, 'b');
    fleet f(2);
    f.options.network.security =
        perdure::changing_secret(previous, next, perdure::secret_step::use_new);
    f.found(3);
    CHECK(f[1].status().unproved_peers.empty());
    f.options.network.security = perdure::secret(previous);
    f.start(0);
    f.fill(0, 1);
    auto const unproved = f[1].status().unproved_peers;
    REQUIRE(unproved.size() == 1);
    CHECK_THAT(unproved[0].address, Catch::StartsWith(f.machines.address("node0").to_string()));
}

// A simulated connection may close before the alert of TLS is sent, so this uses real ones.
TEST_CASE("sharded: a node with another secret says so")
{
    temporary_directory const files;
    boost::asio::io_context io;
    local_nodes<usage, record> nodes(io, 3);
    auto const start = [&](member_id id, char secret) {
        nodes.options.network.security = perdure::secret(secret_file(files, secret));
        nodes.start(id);
    };
    auto const blames_secret = [&nodes](problem_kind kind) {
        return std::ranges::any_of(nodes[3].problems(), [kind](auto const& p) {
            return p.kind == kind && p.text.contains("secret") && !p.remedy.contains("start");
        });
    };
    start(1, 'a');
    start(2, 'a');
    start(3, 'b');
    nodes.await([&] { return blames_secret(problem_kind::no_leader); });
    start(3, 'a');
    nodes.await([&] { return nodes[3].status().ready && nodes[3].problems().empty(); });
    nodes.await([&] { return std::filesystem::exists(nodes.directory(3) / "map"); });
    start(3, 'b');
    nodes.await([&] { return blames_secret(problem_kind::member_unreachable); });
}

TEST_CASE("sharded: a drain needs a known id and room on nodes that work")
{
    fleet f;
    f.found(4);
    f.fill(1);
    CHECK_THAT(f.error_of(f[1].async_drain(7)).what(), Catch::Contains("never had"));
    SECTION("a dead node is no room")
    {
        f.machines.crash("node4");
        f.machines.run_for(6s);
        CHECK(f.error_of(f[1].async_drain(3)) == refused);
        CHECK(!f.error_of(f[1].async_drain(4)));
        for (member_id id = 1; id <= 3; ++id)
            f.machines.restart(fleet::name(id));
        f.settle();
        CHECK(!f.error_of(f[2].async_drain(4)));
    }
    SECTION("the room is lost during the drain")
    {
        f[1].async_drain(3, [](error_code) {});
        f.await([&] { return f[1].status().nodes[2].draining; });
        f.machines.crash("node4");
        f.machines.run_for(20s);
        CHECK_THAT(f.problem(1, problem_kind::move_blocked),
                   Catch::Contains("drain of node 3") && Catch::Contains("add a node"));
        f.machines.restart("node4");
        f.await([&] { return f[1].status().nodes.size() == 3 && f[1].problems().empty(); });
    }
    SECTION("moves wait for a node that was added, but does not run")
    {
        REQUIRE(!f.add(5));
        f.machines.run_for(5s);
        CHECK_THAT(f.problem(1, problem_kind::move_blocked),
                   Catch::Contains("node 5, which is silent"));
        CHECK(!f.error_of(f[1].async_drain(5)));
        f.await([&] { return f[1].problems().empty(); });
    }
}

TEST_CASE("sharded: another number of shards is an error")
{
    fleet f;
    f.found(3);
    f.machines.run_for(1s);
    f.options.shards = 16;
    f.machines.restart("node3");
    CHECK(f.opening(3) == refused);
    CHECK_THAT(f.opening(3).what(), Catch::Contains("16 as sharded_options::shards"));
    f.start(0);
    f.await([&] { return !f.problem(0, problem_kind::options_differ).empty(); });
}

TEST_CASE("sharded: the metrics show a node's calls, and its busiest and largest shards")
{
    fleet f;
    f.options.storage.snapshot_every_bytes = 2000;
    f.found(5);
    f.machines.run_for(6s);
    auto const voters = f.voters();
    std::uint32_t own = 0;
    while (!std::ranges::contains(voters.at(own), 1U))
        ++own;
    auto const key = perdure::shard_key::of_shard(own);
    f.fill(1);
    for (int n = 0; n != 120; ++n) {
        REQUIRE(!f.run<long>(f[1].async_execute(key, tenant(n) + std::string(100, 'x'), 1)).first);
        f.machines.run_for(100ms);
    }
    auto const busy = metrics_of(f[1]);
    CHECK(f.sum(1) == 160);
    CHECK(f.run<long>(f[1].async_execute(key, "a", -1)).first == errc::apply_threw);
    for (member_id id = 2; id <= 5; ++id)
        f.machines.crash(fleet::name(id));
    f.machines.run_for(5s);
    CHECK(f.run<long>(f[1].async_execute(key, "a", 1)).first == errc::timed_out);

    auto const text = metrics_of(f[1]);
    for (auto const* const line :
         {"calls_total{name=\"m\",kind=\"command\",outcome=\"succeeded\"} 160\n",
          "calls_total{name=\"m\",kind=\"command\",outcome=\"failed\"} 1\n",
          "calls_total{name=\"m\",kind=\"command\",outcome=\"timed_out\"} 1\n",
          "calls_total{name=\"m\",kind=\"query\",outcome=\"succeeded\"} 8\n",
          "call_duration_seconds_bucket{name=\"m\",kind=\"command\",le=\"5\"} 161\n",
          "call_duration_seconds_count{name=\"m\",kind=\"command\"} 162\n"})
        CHECK_THAT(text, Catch::Contains(line));
    auto const first_sample = [&](std::string const& metric) {
        auto const start =
            "gauge\n" + metric + "{name=\"m\",shard=\"" + std::to_string(own) + "\"} ";
        REQUIRE_THAT(busy, Catch::Contains(start));
        return std::stod(busy.substr(busy.find(start) + start.size()));
    };
    CHECK_THAT(first_sample("perdure_sharded_busiest_shard_entries_per_second"),
               Catch::Matchers::WithinAbs(10, 2));
    CHECK(first_sample("perdure_sharded_largest_shard_bytes") > 3000);
}

TEST_CASE("sharded: adding a node again changes only what it names")
{
    fleet f;
    f.zones = 3;
    f.found(4);
    REQUIRE(!f.error_of(f[1].async_set_weight(4, 2)));
    REQUIRE(!f.error_of(f[1].async_add_node({4, "other:7000"})));
    perdure::sharded_node const expected{4, "other:7000", "zone1", 2};
    CHECK(f[1].status().nodes[3] == expected);

    REQUIRE(!f.error_of(f[1].async_add_node({4, f.place(4).address, "elsewhere"})));
    f.machines.run_for(2s);
    CHECK_THAT(f.problem(4, problem_kind::options_differ),
               Catch::Contains("'zone1'") && Catch::Contains("'elsewhere'"));
    CHECK(f[1].status().nodes[3].problems == std::vector{problem_kind::options_differ});
    REQUIRE(!f.add(4));
    f.await([&] { return f[4].problems().empty(); });
}

TEST_CASE("sharded: the map follows the nodes' own addresses")
{
    fleet f;
    f.found(3);
    f.fill(1);
    auto const set_port = [&f](member_id id, char digit) {
        f.options.nodes[id - 1].address.back() = digit;
    };
    SECTION("all change, twice")
    {
        for (char const digit : {'1', '2'}) {
            for (member_id id = 1; id <= 3; ++id)
                set_port(id, digit);
            for (member_id id = 1; id <= 3; ++id)
                f.machines.restart(fleet::name(id));
            for (member_id id = 1; id <= 3; ++id)
                f.await([&] { return address_of(f, id).back() == digit; }, 30s);
        }
    }
    SECTION("two machines exchange their disks")
    {
        std::map<member_id, std::map<std::string, std::vector<std::byte>>> files;
        for (member_id const id : {2U, 3U}) {
            f.machines.kill(fleet::name(id));
            for (auto const& path : f.machines.disk(fleet::name(id)).paths())
                files[5 - id][path] = f.machines.disk(fleet::name(id)).contents(path);
            f.machines.wipe(fleet::name(id));
        }
        std::swap(f.options.nodes[1].address, f.options.nodes[2].address);
        f.before_construction = [](world const&, sharded_options& o) {
            o.self = 5 - o.self;
            return nullptr;
        };
        for (member_id const id : {2U, 3U}) {
            for (auto const& [path, bytes] : files[id])
                f.machines.disk(fleet::name(id)).put(path, bytes);
            f.machines.restart(fleet::name(id));
        }
        f.await([&] {
            return address_of(f, 2) == f.place(3).address && address_of(f, 3) == f.place(2).address;
        });
    }
    SECTION("but an operator's address stays")
    {
        REQUIRE(!f.error_of(f[1].async_add_node({3, "proxy:7000"})));
        for (char const digit : {'0', '1', '2'}) {
            set_port(3, digit);
            f.machines.restart("node3");
            f.machines.run_for(20s);
            CHECK(address_of(f, 3) == "proxy:7000");
        }
    }
    f.settle();
    CHECK(f.sum(1) == 40);
    f.await([&] { return f[1].problems().empty(); });
}

TEST_CASE("sharded: a copy of a node's disk does not take its place")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.run_for(15s);
    clone_node_3(f);
    auto const keeps_address = [&f] {
        f.machines.run_for(30s);
        CHECK(address_of(f, 3) == f.place(3).address);
        CHECK_THAT(f.problem(1, problem_kind::duplicate_node), Catch::Contains("node 3"));
    };
    SECTION("while the original runs, nor afterwards")
    {
        f.machines.restart("node9");
        keeps_address();
        f.machines.kill("node3");
        keeps_address();
        f.machines.kill("node9");
        f.machines.restart("node3");
        f.await([&] { return f[1].problems().empty(); });
    }
    SECTION("if the original has worked since, unless an operator says so")
    {
        f.fill(1);
        f.machines.run_for(6s);
        f.machines.kill("node3");
        for (int starts = 0; starts != 2; ++starts) {
            f.machines.restart("node9");
            keeps_address();
        }
        REQUIRE(!f.error_of(f[1].async_add_node({3, f.place(9).address})));
        f.await([&] { return f[1].problems().empty(); });
    }
    SECTION("but the only disk does, and so does an empty one")
    {
        f.machines.kill("node3");
        if (GENERATE(false, true))
            f.machines.wipe("node9");
        f.machines.restart("node9");
        f.await([&] { return address_of(f, 3) == f.place(9).address && f[1].problems().empty(); });
    }
}

TEST_CASE("sharded: readiness is about one node")
{
    fleet f(16);
    f.list(3);
    f.start(1);
    f.machines.run_for(20s);
    CHECK(!f[1].status().ready);
    f.start(2);
    f.start(3);
    f.await([&] { return f[1].status().ready && f[2].status().ready && f[3].status().ready; });
    f.fill(1);

    f.start(4);
    f.machines.run_for(2s);
    CHECK(!f[4].status().ready);
    REQUIRE(!f.add(4));
    f.await([&] { return f[4].status().ready; }, 1s);
    f.await([&] {
        REQUIRE((f[1].status().ready && f[4].status().ready));
        return f[1].status().misplaced == 0;
    });

    // Once a node with an empty disk is ready, the next one may stop.
    f.machines.kill("node2");
    f.machines.wipe("node2");
    f.machines.restart("node2");
    REQUIRE(f.machines.run_until([&node = f[2]] { return node.status().ready; }, 1min));
    f.machines.crash("node3");
    CHECK(f.sum(1) == 40);

    f[1].async_close([](error_code) {});
    f.machines.run_for(1ms);
    CHECK(!f[1].status().ready);
}

TEST_CASE("sharded: nodes with the same options add themselves, and stay out after a drain")
{
    fleet f;
    f.options.adds_itself = true;
    f.list(3);
    for (member_id id = 1; id <= 5; ++id)
        f.start(id);
    auto const has_nodes = [&f](std::size_t count) {
        f.await([&] { return f[3].status().nodes.size() == count; });
        f.settle(3);
    };
    has_nodes(5);
    f.fill(1);
    for (member_id const id : {4U, 5U})
        REQUIRE(!f.error_of(f[1].async_drain(id)));
    f.machines.kill("node4"); // It has not deleted its last copies yet.
    f.machines.run_for(30s);
    has_nodes(3);
    CHECK(!f[5].status().ready);
    CHECK_THAT(f.problem(5, problem_kind::not_a_member), Catch::StartsWith("is drained"));

    f.machines.kill("node5");
    f.machines.wipe("node5");
    f.machines.restart("node4");
    f.machines.restart("node5");
    has_nodes(5);
    CHECK(f.sum(5) == 40);

    // The first nodes need `joins` only once most of them are gone.
    REQUIRE(!f.error_of(f[3].async_drain(1)));
    CHECK(f[3].problems().empty());
    REQUIRE(!f.error_of(f[3].async_drain(2)));
    f.options.joins = f[3].status().identity;
    CHECK_THAT(f.problem(3, problem_kind::unsafe_founder),
               Catch::Contains(".joins = " + std::to_string(f.options.joins)));
    f.machines.restart("node3");
    f.await([&] { return f[3].status().current && f[3].problems().empty(); });
}
