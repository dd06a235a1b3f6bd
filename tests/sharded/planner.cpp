// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The planner's verdicts on nodes, from reports that the test writes.

#include "support/catch.hpp"
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_placement.hpp>
#include <perdure/sharded/detail/shard_planner.hpp>

#include <chrono>
#include <cstdint>
#include <string>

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
