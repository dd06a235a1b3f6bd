// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Shards that have lost their majority, and disks that have gone back in time.

#include "fleet.hpp"
#include <perdure/sharded/detail/recovery_plan.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace sharded_tests;
using perdure::recovered_shards;
using disk_image = std::map<std::string, std::vector<std::byte>>;

std::pair<error_code, recovered_shards> recover(fleet& f, member_id on, std::vector<member_id> lost)
{
    return f.run<recovered_shards>(f[on].async_recover(std::move(lost)));
}

disk_image image_of(fleet& f, member_id id)
{
    disk_image files;
    for (auto const& path : f.machines.disk(fleet::name(id)).paths())
        files[path] = f.machines.disk(fleet::name(id)).contents(path);
    return files;
}
/// Leaves the node stopped.
void put_back(fleet& f, member_id id, disk_image const& files)
{
    f.machines.kill(fleet::name(id));
    f.machines.wipe(fleet::name(id));
    for (auto const& [path, bytes] : files)
        f.machines.disk(fleet::name(id)).put(path, bytes);
}

/// The nodes lack `joins`, which is a problem while most first nodes are drained.
void await_health(fleet& f, std::vector<member_id> const& nodes)
{
    auto const is_expected = [](auto const& p) { return p.kind == problem_kind::unsafe_founder; };
    for (auto const id : nodes) {
        f.settle(id);
        f.await([&, &node = f[id]] {
            return std::ranges::all_of(node.problems(), is_expected) && node.status().ready;
        });
    }
}

} // namespace

TEST_CASE("sharded: the last of three nodes continues with all that it has")
{
    fleet f(8, GENERATE(1U, 2U));
    f.options.remote_admin = true;
    f.found(3);
    f.start(0);
    f.fill(0);
    f.machines.crash("node1");
    f.fill(0); // Node 3 has each of these, but may not know that the last ones are chosen.
    f.machines.crash("node2");
    f.machines.run_for(10s);

    auto const [ec, shards] = recover(f, GENERATE(0U, 3U), {1, 2});
    REQUIRE(!ec);
    CHECK(shards.continued.size() == 8);
    CHECK(shards.missing.empty());
    CHECK(f.sum(0) == 80);
    f.fill(0);
    await_health(f, {3});
    CHECK(f[3].status().nodes.size() == 1);
    CHECK(recover(f, 3, {1, 2}).second.continued.empty());

    // The two are a majority of each former group, and know nothing of the recovery.
    for (int starts = 0; starts != 2; ++starts) {
        f.machines.restart("node1");
        f.machines.restart("node2");
        f.fill(1, 10);
        CHECK(f.sum(2) == 130 + 10 * starts);
    }
    CHECK(f.sum(3) == 140);
    f.machines.run_for(20s);
    CHECK_THAT(f.problem(1, problem_kind::not_a_member), Catch::Contains("given up"));
    CHECK(f.directories(1).contains("shard-0"));

    REQUIRE(!f.add(1, 3));
    REQUIRE(!f.add(2, 3));
    await_health(f, {3, 1, 2});
    f.machines.crash("node3");
    CHECK(f.sum(1) == 140);
}

TEST_CASE("sharded: nodes that were given up hear of it before they vote for each other")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.crash("node1");
    f.machines.crash("node2");
    REQUIRE(!recover(f, 3, {1, 2}).first);
    f.fill(3);
    f.machines.kill("node3");
    f.machines.restart("node1");
    f.machines.restart("node2");
    std::optional<long> seen;
    f[1][tenant(0)].async_query(&usage::total, tenant(0),
                                [&seen](error_code ec, long total) { seen = ec ? -1 : total; });
    f.machines.run_for(1s);
    f.machines.restart("node3");
    f.await([&] { return seen.has_value(); });
    CHECK((seen == 2 || seen == -1));
    CHECK(f.sum(1) == 80);
}

TEST_CASE("sharded: a recovery is refused unless it names exactly the silent nodes")
{
    fleet f;
    f.found(3);
    f.start(0);
    f.fill(1);
    auto const refusal = [&f](member_id on, std::vector<member_id> lost) {
        auto const ec = recover(f, on, std::move(lost)).first;
        CHECK(ec == boost::asio::error::invalid_argument);
        return ec.what();
    };
    CHECK_THAT(refusal(3, {1, 2}), Catch::Contains("node 1, which runs"));
    CHECK_THAT(refusal(3, {7}), Catch::Contains("node 7, which is not in"));
    CHECK_THAT(refusal(3, {1, 2, 3}), Catch::Contains("all nodes"));
    CHECK_THAT(refusal(0, {}), Catch::Contains("remote_admin"));

    f.machines.crash("node1");
    auto const [ec, shards] = recover(f, 3, {1});
    CHECK((!ec && shards.continued.empty() && !f[3].status().nodes[0].draining));

    f.machines.crash("node2");
    f.machines.run_for(30s);
    CHECK_THAT(refusal(3, {1}), Catch::Contains("node 2, which does not answer"));
    CHECK_THAT(refusal(3, {2}), Catch::Contains("node 1, which does not answer"));
    f.machines.restart("node1");
    f.machines.restart("node2");
    await_health(f, {1, 2, 3});
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a recovery gives up no node that any other one reaches")
{
    fleet f(16);
    f.found(5);
    for (auto const* const name : {"node1", "node2"}) { // Node 3 decides.
        f.machines.block(name, "node3");
        f.machines.block("node3", name);
    }
    f.machines.run_for(20s);
    CHECK_THAT(recover(f, 4, {1, 2}).first.what(), Catch::Contains("node 1, which runs"));
}

TEST_CASE("sharded: calls do not wait for a group that a recovery has replaced")
{
    fleet f(4);
    f.options.patience = 1min;
    f.found(3);
    f.start(0);
    f.machines.run_for(2s); // The nodes store the map.
    load callers(f, {0, 0, 0, 0});
    f.machines.run_for(200ms);
    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.crash("node3");
    f.machines.restart("node3");
    REQUIRE(!recover(f, 3, {1, 2}).first);
    auto const before = callers.succeeded;
    f.machines.run_for(2s);
    CHECK(callers.succeeded > before + 50);
    callers.stop();
    auto const in_doubt = std::ranges::count(callers.errors, error_code(errc::timed_out));
    CHECK(f.sum(0) <= callers.succeeded + in_doubt);
}

TEST_CASE("sharded: a call waits for a recovery that its node has not seen complete")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.run_for(1s);
    f.start(4);
    REQUIRE(!f.add(4));
    f.machines.run_for(12ms);
    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.run_for(5s);
    REQUIRE(!recover(f, 4, {1, 2}).first);
    CHECK(f.sum(3) == 40);
}

TEST_CASE("sharded: of two remaining copies, the better one continues")
{
    fleet f(4);
    f.options.copies = 5;
    f.found(5);
    f.fill(1);
    member_id const behind = GENERATE(4U, 5U);
    f.machines.crash(fleet::name(behind));
    f.fill(1);
    f.machines.run_for(1s);
    for (member_id id = 1; id <= 3; ++id)
        f.machines.crash(fleet::name(id));
    f.machines.restart(fleet::name(behind));
    REQUIRE(!recover(f, 5, {1, 2, 3}).first);
    await_health(f, {4, 5});
    CHECK(f.voters(4) == std::vector<std::vector<member_id>>(4, {4, 5}));
    CHECK(f.sum(behind) == 80);
}

TEST_CASE("sharded: a recovery touches only the shards that have no majority")
{
    fleet f(16);
    f.found(5);
    f.fill(1);
    f.machines.run_for(1s);
    auto const lost = GENERATE(std::vector<member_id>{1, 2}, std::vector<member_id>{1, 2, 3});
    recovered_shards expected;
    for (std::uint32_t n = 0; auto const& voters : f.voters()) {
        auto const gone = std::ranges::count_if(
            voters, [&lost](member_id id) { return std::ranges::contains(lost, id); });
        if (gone >= 2)
            (gone == 2 ? expected.continued : expected.missing).push_back(n);
        ++n;
    }
    for (auto const id : lost)
        f.machines.crash(fleet::name(id));
    f.machines.run_for(10s);
    auto const [ec, shards] = recover(f, 5, lost);
    REQUIRE(!ec);
    CHECK(shards.continued == expected.continued);
    CHECK(shards.missing == expected.missing);
    CHECK(!expected.continued.empty());
    CHECK(expected.missing.empty() == (lost.size() == 2));
    if (!expected.missing.empty()) {
        f.machines.restart("node3");
        f.machines.run_for(10s);
        CHECK(recover(f, 5, {1, 2}).second.continued == expected.missing);
    }
    f.settle(5);
    CHECK(f.sum(4) == 40);
}

TEST_CASE("sharded: nodes that have lost their disks get the recovered shards")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.run_for(1s);
    for (auto const* const name : {"node1", "node2"}) {
        f.machines.kill(name);
        f.machines.wipe(name);
    }
    if (GENERATE(false, true)) { // Other machines take their ids.
        ++f.options.nodes[0].address.back();
        ++f.options.nodes[1].address.back();
    }
    f.machines.restart("node1");
    f.machines.restart("node2");
    f.machines.run_for(20s);
    CHECK(!f.problem(3, problem_kind::no_leader).empty());
    auto const [ec, shards] = recover(f, 2, {});
    REQUIRE(!ec);
    CHECK(shards.continued.size() == 8);
    await_health(f, {1, 2, 3});
    CHECK(f.voters() == std::vector<std::vector<member_id>>(8, {1, 2, 3}));
    CHECK(f.sum(1) == 40);
}

TEST_CASE("sharded: a recovery survives a power cut at any moment")
{
    fleet f(2);
    f.found(3);
    f.fill(1, 10);
    f.machines.run_for(1s);
    f.machines.crash("node1");
    f.machines.crash("node2");
    f.machines.run_for(10s);
    f[3].async_recover({1, 2}, [](error_code, recovered_shards const&) {});
    REQUIRE(
        f.machines.run_until([&, &node = f[3]] { return node.status().nodes[0].draining; }, 1min));
    f.machines.run_for(GENERATE(0ms, 25ms, 45ms, 65ms, 85ms, 110ms, 150ms, 300ms, 700ms));
    f.machines.crash("node3");
    f.machines.restart("node3");
    REQUIRE(!recover(f, 3, {1, 2}).first);
    await_health(f, {3});
    CHECK(f.sum(3) == 10);
}

// The stored map then lacks identities. Some of those groups have commands, and others are not founded.
TEST_CASE("sharded: a recovery works after a power cut at any moment of the founding")
{
    auto const delay = GENERATE(15ms, 55ms, 95ms, 135ms, 215ms, 335ms, 455ms, 695ms);
    auto const lost =
        GENERATE(std::vector<member_id>{1, 2}, std::vector<member_id>{1}, std::vector<member_id>{});
    CAPTURE(delay.count(), lost);
    fleet f(3);
    f.list(3);
    for (member_id id = 1; id <= 3; ++id)
        f.start(id);
    REQUIRE(f.machines.run_until(
        [&] { return std::ranges::contains(f.machines.disk("node3").paths(), "data/map"); }, 1min));
    long acknowledged = 0;
    f[3][tenant(0)].async_execute(tenant(0), 1,
                                  [&acknowledged](error_code ec, long) { acknowledged += !ec; });
    f.machines.run_for(delay);
    for (member_id id = 1; id <= 3; ++id)
        f.machines.crash(fleet::name(id));
    for (member_id id = 1; id <= 3; ++id)
        if (!std::ranges::contains(lost, id)) {
            if (lost.empty() && id != 3)
                f.machines.wipe(fleet::name(id));
            f.machines.restart(fleet::name(id));
        }
    f.machines.run_for(5s);
    auto const [ec, shards] = recover(f, 3, lost);
    REQUIRE(!ec);
    CHECK(shards.missing.empty());
    auto const before = f.sum(3);
    CHECK((before == 1 || (before == 0 && (acknowledged == 0 || lost.size() != 1))));
    f.fill(3, 10);
    for (auto const id : lost) {
        f.machines.restart(fleet::name(id));
        f.settle(3);
        REQUIRE(!f.add(id, 3));
    }
    await_health(f, {3, 1, 2});
    CHECK(f.sum(1) == before + 10);
}

TEST_CASE("sharded: an older disk has no vote")
{
    fleet f;
    f.found(3);
    f.fill(1);
    f.machines.run_for(10s);
    auto const older = image_of(f, 3);
    f.fill(1);
    f.machines.run_for(10s);

    SECTION("so it makes no majority with a node that lags")
    {
        f.machines.crash("node2");
        f.fill(1); // Only nodes 1 and 3 have these.
        f.machines.crash("node1");
        put_back(f, 3, older);
        f.machines.restart("node3");
        f.machines.run_for(GENERATE(0s, 30s));
        f.machines.restart("node2");
        f.machines.run_for(30s);
        CHECK(f.run<long>(f[2][tenant(0)].async_query(&usage::total, tenant(0))).first);
        CHECK_THAT(f.problem(3, problem_kind::duplicate_node), Catch::Contains("older copy"));
        CHECK(!f[3].status().ready);
        if (GENERATE(false, true)) {
            REQUIRE(!recover(f, 3, {1}).first);
            await_health(f, {2, 3});
            CHECK(f.sum(3) == 80);
            return;
        }
        f.machines.restart("node1");
    }
    SECTION("and fetches the shards that work without it")
    {
        f.fill(1);
        put_back(f, 3, older);
        f.machines.restart("node3");
        f.await([&] { return !f.problem(3, problem_kind::duplicate_node).empty(); });
    }
    await_health(f, {1, 2, 3});
    f.machines.run_for(2s);
    f.machines.crash("node1");
    f.machines.restart("node3");
    CHECK(f.sum(3) == 120);
}

TEST_CASE("sharded: the only disk of a node never counts as an older one")
{
    fleet f(4);
    f.found(3);
    int alarms = 0;
    f.options.storage.on_health = [&alarms](perdure::health_event const& e) {
        alarms += e.problem.kind == problem_kind::duplicate_node;
    };
    long units = 0;
    for (int round = 0; round != 12; ++round) {
        f.fill(1, 8);
        units += 8;
        f.machines.run_for(round * 730ms);
        bool const all = round % 3 == 2;
        for (member_id id = all ? 1 : 3; id <= 3; ++id) {
            round % 2 == 0 ? f.machines.crash(fleet::name(id)) : f.machines.kill(fleet::name(id));
            if (round == 4)
                f.machines.wipe(fleet::name(id));
            if (all && round > 2)
                ++f.options.nodes[id - 1].address.back();
        }
        for (member_id id = all ? 1 : 3; id <= 3; ++id)
            f.machines.restart(fleet::name(id));
        f.settle(3);
    }
    CHECK(f.sum(3) == units);
    CHECK(alarms == 0);
}

TEST_CASE("sharded: a drained id leaves no stamp that its next disk would lack")
{
    auto const distant = fleet::name(GENERATE(1U, 2U, 3U));
    fleet f(4);
    f.found(3);
    f.start(4);
    REQUIRE(!f.add(4));
    f.settle();
    for (int round = 0; round != 60; ++round) {
        f.fill(1, 8);
        f.machines.run_for(5s);
    }
    f.machines.kill("node4");
    f.machines.wipe("node4");
    REQUIRE(!f.error_of(f[1].async_drain(4)));
    REQUIRE(!f.add(4));
    f.machines.block("node4", distant);
    f.machines.block(distant, "node4");
    f.machines.restart("node4");
    f.machines.run_for(3s);
    f.machines.heal();
    f.settle();
    int alarms = 0;
    f.options.storage.on_health = [&alarms](perdure::health_event const& e) {
        alarms += e.problem.kind == problem_kind::duplicate_node;
    };
    f.machines.restart("node4");
    f.machines.run_for(20s);
    CHECK(alarms == 0);
}

TEST_CASE("sharded: after a power cut, a shard waits for no keeper")
{
    fleet f(64);
    f.found(12);
    f.machines.run_for(2s);
    auto const voters = f.voters();
    auto const shard = std::ranges::find_if(voters, [&f](auto const& ids) {
        return std::ranges::none_of(
            ids, [&f](member_id id) { return f.directories(id).contains("map-group"); });
    });
    REQUIRE(shard != voters.end());
    for (member_id id = 1; id <= 12; ++id)
        f.machines.crash(fleet::name(id));
    for (auto const id : *shard)
        f.machines.restart(fleet::name(id));
    auto const began = f.machines.now();
    auto const key =
        perdure::shard_key::of_shard(static_cast<std::uint32_t>(shard - voters.begin()));
    CHECK(!f.run<long>(f[shard->front()][key].async_execute("t", 1)).first);
    CHECK(f.machines.now() - began < 4s);
}

TEST_CASE("sharded: the best copy has the highest ballot, unless it lacks chosen entries")
{
    auto const copy = [](member_id id, perdure::detail::log_reach const& reach) {
        return std::pair(id, perdure::detail::copy_standing{.reach = reach});
    };
    using perdure::detail::best_copy;
    CHECK(best_copy({copy(1, {{1, 1}, 5, 9, true}), copy(2, {{2, 1}, 5, 6, true})}) == 2);
    CHECK(best_copy({copy(1, {{2, 1}, 5, 7, true}), copy(2, {{2, 1}, 5, 6, true})}) == 1);
    CHECK(best_copy({copy(1, {{1, 1}, 8, 8, true}), copy(2, {{2, 1}, 5, 6, true})}) == 1);
    CHECK(best_copy({copy(1, {{1, 1}, 8, 8, false})}) == 0);
}
