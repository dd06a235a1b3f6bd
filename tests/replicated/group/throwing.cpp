// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands that throw in a group: only in its replays, and while the member that took them is away.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <stdexcept>

namespace {

using namespace perdure;
using namespace std::chrono_literals;

/// It returns nothing, so its log has no digests.
struct fragile_sum {
    static inline long hated = 0; ///< This one throws, as if the host had changed.
    long sum = 0;

    void apply(long n)
    {
        if (n == hated || n < 0)
            throw std::domain_error("a bad number");
        sum += n;
    }
    void serialize(auto& archive, unsigned) { archive& sum; }
};

struct fragile_group : simulated_group<> {
    using member = basic_replicated<fragile_sum, long, simulation::world>;

    explicit fragile_group(std::uint64_t seed) : simulated_group(seed)
    {
        fragile_sum::hated = 0;
        install(3, [](simulation::world const& w, replicated_options const& o) {
            auto made = std::make_shared<member>(w, o);
            made->async_open([](error_code, replicated_report const&) {});
            return made;
        });
        machines.run_for(3s);
    }

    error_code add(member_id on, long n)
    {
        return error_of([&](auto done) { process_of<member>(on)->async_execute(n, done); });
    }
    void restart_hating(long n)
    {
        for (member_id id = 1; id <= 3; ++id)
            machines.crash(name(id));
        fragile_sum::hated = n;
        for (member_id id = 1; id <= 3; ++id)
            machines.restart(name(id));
        machines.run_for(5s);
    }
};

} // namespace

TEST_CASE("replicated: a member that lacked an acknowledged command is no witness of its throw",
          "[replicated][sim]")
{
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        CAPTURE(seed);
        fragile_group g(seed);
        REQUIRE(!g.add(1, 1));
        REQUIRE(!g.add(static_cast<member_id>(seed % 3 + 1), 10)); // Only a majority has it yet.
        g.restart_hating(10);
        CHECK(g.add(1, 100) == errc::unavailable);
        g.restart_hating(0);
        REQUIRE(!g.add(1, 1000));
        CHECK(g.process_of<fragile_group::member>(1)->state().sum == 1011);
    }
}

TEST_CASE("replicated: a group skips the bad commands of a member that stays away",
          "[replicated][sim]")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        fragile_group g(seed);
        auto const away = static_cast<member_id>(seed % 3 + 1), other = away % 3 + 1;
        REQUIRE(g.add(away, -1) == errc::apply_threw);
        for (long n = 2; n <= 20; ++n)
            g.process_of<fragile_group::member>(away)->async_execute(-n, [](error_code) {});
        g.machines.run_for(10ms + seed * 700us);
        g.machines.isolate(g.name(away)); // It keeps its own skip, and sends that later.
        g.machines.run_for(15s);
        REQUIRE(!g.add(other, 1));
        REQUIRE(!g.error_of(g.process_of<fragile_group::member>(other)->async_snapshot()));
        if (seed % 2 == 0) {
            g.machines.kill(g.name(other));
            g.machines.restart(g.name(other));
        }
        g.machines.heal();
        g.machines.run_for(5s);
        for (member_id id = 1; id <= 3; ++id) {
            REQUIRE(!g.add(id, 1));
            auto const m = g.process_of<fragile_group::member>(id);
            CHECK(m->state().sum == 1 + id);
            CHECK(std::ranges::count(m->problems(), problem_kind::stopped, &health_problem::kind) ==
                  0);
        }
    }
}
