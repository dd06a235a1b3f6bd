// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A command that throws only in the replays of a group.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated.hpp>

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
        if (n == hated)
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
