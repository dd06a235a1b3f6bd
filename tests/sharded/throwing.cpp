// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands that throw, while the node that took them is drained or killed.

#include "fleet.hpp"

#include <string>
#include <vector>

namespace {

using namespace sharded_tests;

void flood(fleet& f, member_id on, long count)
{
    for (long i = 1; i <= count; ++i)
        f[on].async_execute("a", "a", -i, [](error_code, long) {});
}

bool takes_command(fleet& f, member_id on)
{
    for (auto const end = f.machines.now() + 25s; f.machines.now() < end; f.machines.run_for(1s))
        if (!f.run<long>(f[on]["a"].async_execute_once("good", "a", 1)).first)
            return true;
    return false;
}

} // namespace

TEST_CASE("sharded: a node that has founded its cluster alone reports a command that throws")
{
    std::vector<perdure::durable_event_kind> heard;
    fleet f(1);
    f.options.copies = 1;
    f.options.storage.on_event = [&](perdure::durable_event const& e) { heard.push_back(e.kind); };
    f.found(1);
    flood(f, 1, 1);
    f.machines.run_for(5s);
    CHECK(heard == std::vector{perdure::durable_event_kind::command_threw});
}

TEST_CASE("sharded: a drained node first finishes its skips")
{
    fleet f(1);
    f.found(3);
    f.options.joins = f[1].status().identity;
    f.start(4);
    REQUIRE(!f.add(4));
    f.settle();
    auto const leaves = f[1].status().shards.at(0).leader, stays = leaves == 1 ? 2U : 1U;
    f.fill(leaves, 1);
    flood(f, leaves, 500);
    f.machines.run_for(10ms);
    REQUIRE(!f.error_of(f[stays].async_drain(leaves)));
    REQUIRE(takes_command(f, stays));
    CHECK(f.sum(stays) == 2);
    for (member_id id = 1; id <= 4; ++id)
        CHECK(f.problem(id, problem_kind::skips_unconfirmed).empty());
}

TEST_CASE("sharded: a shard continues after a kill at any time among commands that throw")
{
    int listed = 0;
    for (std::uint64_t seed = 1; seed <= 24; ++seed) {
        CAPTURE(seed);
        fleet f(1, seed);
        f.found(3);
        auto const killed = static_cast<member_id>(seed % 3 + 1), other = killed % 3 + 1;
        f.fill(killed, 1);
        flood(f, killed, 20);
        f.machines.run_for(seed * seed * 100us);
        f.machines.kill(f.name(killed));
        f.machines.run_for(1s);
        f.machines.restart(f.name(killed));
        REQUIRE(takes_command(f, other));
        REQUIRE(f.sum(killed) == 2);
        f.machines.run_for(2s);
        auto const problem = f.problem(other, problem_kind::skips_unconfirmed);
        listed += problem.contains("perdure-ctl confirm") ? 1 : 0;
        REQUIRE(f.problem(killed, problem_kind::skips_unconfirmed) == problem);
        REQUIRE(f.problem(other, problem_kind::stopped).empty());
    }
    CHECK(listed >= 12);
}
