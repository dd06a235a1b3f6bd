// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The planner's verdicts on nodes, from reports that the test writes.

#include "support/catch.hpp"
#include <perdure/sharded/detail/even_placement.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/detail/shard_planner.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::problem_kind;
namespace detail = perdure::detail;

/// Whether node 4 of four counts as lost, after it has reported this problem for a minute.
bool is_lost_with(problem_kind kind)
{
    perdure::sharded_options o{.shards = 4};
    for (perdure::member_id id = 1; id <= 4; ++id)
        o.nodes.push_back({id, "host:" + std::to_string(id)});
    auto map = detail::first_map(o);
    map.identity = 1;
    detail::node_reports reports;
    detail::shard_planner planner(30s, 2);
    for (auto time = 0s; time != 60s; ++time) {
        reports.advance(perdure::time_point(time));
        for (perdure::member_id id = 1; id <= 4; ++id)
            reports.add(id, {.facts = {.problems = id == 4 ? detail::bit_of(kind) : 0}});
        map = planner.plan(map, reports, {});
        REQUIRE((time >= 30s || !map.nodes[3].is_lost));
    }
    return map.nodes[3].is_lost;
}

using detail::even_placement, detail::node_ids;
using places = std::vector<even_placement::place>;

/// A founded cluster whose nodes have no zones.
detail::shard_map founded_map(perdure::member_id nodes, std::uint32_t shards)
{
    perdure::sharded_options o{.shards = shards};
    for (perdure::member_id id = 1; id <= nodes; ++id)
        o.nodes.push_back({id, "host:" + std::to_string(id)});
    auto map = detail::first_map(o);
    map.identity = 1;
    for (auto const n : map.groups()) {
        map.group(n)->identity = 1;
        map.group(n)->voters = map.group(n)->wanted;
    }
    return map;
}

/// The first voter of each group leads it.
detail::node_report report_of(detail::shard_map const& map, perdure::member_id id)
{
    detail::node_report r{.address = map.node(id)->address};
    for (auto const n : map.groups())
        r.copies.push_back({n, map.group(n)->voters.front()});
    return r;
}

std::map<perdure::member_id, double> loads_of(std::vector<node_ids> const& shards)
{
    std::map<perdure::member_id, double> all;
    for (auto const& ids : shards)
        for (auto const id : ids)
            ++all[id];
    return all;
}

/// Whether no zone has two copies more than another one that has a node to spare.
bool is_spread(node_ids const& ids, places const& nodes)
{
    std::map<std::string, int> in_zone;
    int most = 0;
    for (auto const id : ids)
        most = std::max(most, ++in_zone[nodes.at(id - 1).zone]);
    return std::ranges::all_of(nodes, [&](auto const& n) {
        return detail::has_node(ids, n.id) || in_zone[n.zone] + 1 >= most;
    });
}

/// Whether no copy could move to a node with less, by any chain of moves that keeps shards spread.
bool is_even(std::vector<node_ids> const& shards, places const& nodes)
{
    auto loads = loads_of(shards);
    for (auto const& giver : nodes) {
        std::vector reached{giver.id};
        for (std::size_t next = 0; next != reached.size(); ++next)
            for (auto const& ids : shards)
                for (auto const& taker : nodes) {
                    auto changed = ids;
                    if (std::ranges::contains(reached, taker.id) ||
                        detail::has_node(ids, taker.id) || std::erase(changed, reached[next]) == 0)
                        continue;
                    detail::insert_node(changed, taker.id);
                    if (!is_spread(changed, nodes))
                        continue;
                    if ((loads[taker.id] + 0.5) / taker.weight <
                        (loads[giver.id] - 0.5) / giver.weight)
                        return false;
                    reached.push_back(taker.id);
                }
    }
    return true;
}

} // namespace

TEST_CASE("sharded planner: only a problem that needs a restart costs a node its copies")
{
    CHECK(is_lost_with(problem_kind::disk_failed));
    CHECK(is_lost_with(problem_kind::stopped));
    CHECK(!is_lost_with(problem_kind::disk_full));
    CHECK(!is_lost_with(problem_kind::backup_failed));
}

TEST_CASE("sharded planner: its own pause makes no node silent")
{
    detail::node_reports reports;
    reports.advance(perdure::time_point(0s));
    reports.add(1, {});
    reports.advance(perdure::time_point(1h));
    CHECK(reports.of(1) != nullptr);
    for (auto const more : {1s, 2s, 3s})
        reports.advance(perdure::time_point(1h + more));
    CHECK(reports.of(1) == nullptr);
}

TEST_CASE("sharded planner: a stopped copy counts against its node only if its shard works")
{
    auto map = founded_map(3, 4);
    perdure::member_id const stopped = GENERATE(1U, 2U, 3U);
    detail::node_reports reports;
    for (perdure::member_id id = 1; id <= 3; ++id) {
        auto r = report_of(map, id);
        if (id <= stopped) {
            r.facts.problems = detail::bit_of(problem_kind::stopped);
            r.stopped = {2};
        }
        reports.add(id, r);
    }
    map = detail::shard_planner(30s, 2).plan(map, reports, {});
    CHECK(std::ranges::count_if(map.nodes, &detail::mapped_node::is_away) ==
          (stopped == 1 ? 1 : 0));
    CHECK(map.stopped == (stopped == 3 ? node_ids{2} : node_ids()));
    CHECK(map.shards[2].lagging == (stopped == 2 ? node_ids{1, 2} : node_ids()));
}

TEST_CASE("sharded planner: a map of 0.8.0 keeps its places until an operator asks")
{
    auto map = founded_map(4, 16);
    map.has_additions = false;
    map.placement = detail::placement_version::hashed;
    detail::shard_placement hashed;
    hashed.update(map);
    for (detail::group_number n = 0; n != 16; ++n)
        map.shards[n].voters = map.shards[n].wanted = hashed.of(n);
    map =
        detail::node_message::decode<detail::shard_map>(detail::node_message::encode(map)).value();

    detail::shard_planner planner(30s, 2);
    auto const plan = [&](bool is_upgraded, bool asks) {
        detail::node_reports reports;
        for (perdure::member_id id = 1; id <= 4; ++id) {
            auto r = report_of(map, id);
            if (id == 4 && !is_upgraded)
                r.address.clear();
            reports.add(id, r);
        }
        std::vector<detail::node_request> const changes(
            asks ? 1 : 0, {.what = detail::node_request::kind::rebalance});
        map = planner.plan(map, reports, changes);
        return map.misplaced;
    };
    CHECK(plan(false, false) == 0);
    CHECK(plan(false, true) == 0);
    CHECK(plan(true, false) == 0);
    CHECK(plan(true, true) != 0);
}

TEST_CASE("sharded planner: a drain that 0.8.0 has completed can be repeated")
{
    auto map = founded_map(3, 4);
    map.has_additions = GENERATE(false, true);
    map.nodes_version = GENERATE(0U, 1U);
    bool const may_have_drained = !map.has_additions && map.nodes_version != 0;
    detail::shard_planner planner(30s, 2);
    map = planner.plan(planner.plan(map, {}, {}), {}, {});
    CHECK(detail::is_in_effect(map, {detail::node_request::kind::drain, {.id = 4}}) ==
          may_have_drained);
}

TEST_CASE("sharded placement: a new cluster is within one copy of even")
{
    for (perdure::member_id nodes = 1; nodes <= 12; ++nodes)
        for (std::uint32_t const shards : {5U, 16U, 64U}) {
            std::vector<node_ids> all;
            for (auto const& g : founded_map(nodes, shards).shards)
                all.push_back(g.wanted);
            auto loads = loads_of(all);
            for (perdure::member_id id = 1; id <= nodes; ++id)
                CHECK_THAT(loads[id], Catch::Matchers::WithinAbs(
                                          std::min(nodes, 3U) * double(shards) / nodes, 0.99));
        }
}

TEST_CASE("sharded placement: with any zones and weights, it is as even as they allow, and stays")
{
    for (std::uint32_t seed = 1; seed <= 300; ++seed) {
        CAPTURE(seed);
        std::minstd_rand random(seed * 7919UL);
        std::size_t const copies = 1 + random() % 5, zones = 1 + random() % 6;
        std::vector<node_ids> shards(1 + random() % 12);
        for (int change = 0; change != 3; ++change) {
            places nodes(1 + random() % 8);
            for (perdure::member_id id = 1; id <= nodes.size(); ++id)
                nodes[id - 1] = {id, std::to_string(random() % zones),
                                 random() % 3 == 0 ? 4.0 : 1.0};
            shards = even_placement::of(nodes, copies, shards);
            for (auto const& ids : shards)
                REQUIRE((ids.size() == std::min(copies, nodes.size()) && is_spread(ids, nodes)));
            REQUIRE(is_even(shards, nodes));
            REQUIRE(even_placement::of(nodes, copies, shards) == shards);
        }
    }
}

TEST_CASE("sharded placement: only the share of a new node moves")
{
    places nodes;
    std::vector<node_ids> shards(64);
    for (perdure::member_id id = 1; id <= 12; ++id) {
        nodes.push_back({id, std::to_string(id)});
        auto const before = std::exchange(shards, even_placement::of(nodes, 3, shards));
        for (std::size_t n = 0; n != shards.size(); ++n)
            for (auto const holder : shards[n])
                REQUIRE((holder == id || detail::has_node(before[n], holder)));
    }
}

TEST_CASE("sharded planner: a node takes two large moves at a time, or many small ones")
{
    auto const [kib, expected] = GENERATE(table<std::uint32_t, int>(
        {{4, 64}, {1024, 16}, {8192, 2}, {0, 2}, {60'000, 2}, {1'000'000, 1}}));
    detail::node_reports reports;
    for (auto const time : {0s, 1s, 2s})
        reports.advance(perdure::time_point(time));
    reports.add(1, {.copies = {{.group = 0, .leader = 1, .kib = kib}}});
    detail::move_pace pace(2, 64U << 20);
    pace.begin_plan(reports);
    int begun = 0;
    for (; pace.allows(1, 2); ++begun)
        pace.begin(0, 1, 2);
    CHECK(begun == expected);
    CHECK(!pace.allows(3, 2));
    CHECK(!pace.allows(1, 3));
    CHECK(pace.allows(3, 4));
}
