// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "standby/machines.hpp"
#include "support/seeds.hpp"
#include <perdure/simulation/random.hpp>

#include <algorithm>
#include <string>

// tests/search/standby.cpp has the other faults of standbys.
using namespace standby_machines;

namespace {

/// May be so large that it stands still while a snapshot is encoded. The standby then hears of a failed write late.
struct heavy_journal : journal {
    static inline std::size_t ballast_bytes = 0;
    std::string ballast = std::string(ballast_bytes, '.');
    void serialize(auto& archive, unsigned) { archive& values& ballast; }
};

} // namespace

TEST_CASE("standby search: refused writes never put a command in the place of another",
          "[standby][sim]")
{
    auto const seeds = searched_seeds(30, {16});
    std::size_t compared = 0;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED=" << seed
                                    << " PERDURE_SEEDS=1 tests/run.sh standby/search -- *refused*");
        simulation::random_stream draw(seed, "test");
        simulation::options o;
        o.disk.no_space = 0.01 * static_cast<double>(draw.between(1, 15));
        o.disk.write_tail = draw.between(10us, 3ms);
        o.disk.stall = 0.05 * static_cast<double>(draw.below(4));
        o.disk.stall_mean = 20ms;
        heavy_journal::ballast_bytes = draw.chance(0.5) ? 5 << 20 : 0;
        machines<heavy_journal> m(seed, 2, o);
        m.leading.wait_for = standbys::none;
        m.leading.beat = 50ms;
        m.following.silence_max = draw.between(200ms, 500ms);
        m.storage.snapshot_every_bytes = 1000 + draw.below(10'000);
        m.start();
        auto const pause = draw.between(200us, 5ms);
        for (std::uint64_t value = 1; value != 500; ++value) {
            m.cluster.run_for(draw.exponential(pause));
            for (unsigned i = 0; i != 2; ++i)
                if (m.at(i)->failed)
                    m.cluster.restart(m.name(i));
            if (!m.at(0)->leads)
                continue;
            m.execute(0, value, [](error_code) {});
            if (!m.at(1)->opened || !m.at(1)->copy->status().following)
                continue;
            if (draw.chance(0.1))
                m.at(1)->state()->async_snapshot([](error_code, snapshot_info const&) {});
            auto const& theirs = m.at(0)->state()->state().values;
            auto const& own = m.at(1)->state()->state().values;
            auto const [a, b] = std::ranges::mismatch(own, theirs);
            if (a != own.end() && b != theirs.end())
                FAIL("the standby has command " << *a << " where the primary has " << *b);
            ++compared;
        }
    }
    if (seeds.size() >= 30)
        CHECK(compared > 50 * seeds.size());
}

TEST_CASE("standby search: a replaced primary takes no command from a standby", "[standby][sim]")
{
    machines<journal> m(1, 3);
    m.start();
    for (unsigned i = 0; i != 3; ++i)
        REQUIRE(m.opened(i));
    m.cluster.freeze("a");
    m.promote(1, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(1)->leads; }));
    m.cluster.restart("c");
    REQUIRE(m.opened(2));
    REQUIRE(!m.execute(1, 7));
    m.cluster.block("a", "b"); // So the old primary does not hear of the new one.
    m.cluster.thaw("a");
    m.misled[2] = 0;
    m.cluster.restart("c");
    m.execute(0, 8, [](error_code) {});
    m.cluster.run_for(5s);
    m.cluster.crash("b");
    m.promote(2, [](error_code) {});
    REQUIRE(m.wait([&] { return m.at(2)->leads; }));
    CHECK(std::ranges::count(m.at(2)->state()->state().values, 7U) == 1);
}

TEST_CASE("standby search: a copy does not count before it is complete", "[standby][sim]")
{
    machines<journal> m(1, 2);
    m.storage.snapshot_every_bytes = 0;
    m.storage.log.waiting_bytes_max = 16384; // So that a copy's log takes several syncs.
    m.start();
    REQUIRE(m.opened(0));
    REQUIRE(m.opened(1));
    m.cluster.crash("b");
    m.replace_disk(1);
    m.at(0)->lead->wait_for(standbys::none);
    for (std::uint64_t i = 1; i != 100; ++i)
        m.execute(0, i);
    m.at(0)->lead->wait_for(standbys::one);
    std::uint64_t done = 100, on_one_disk = 0;
    for (std::uint64_t i = 100; i != 5000; ++i)
        m.execute(0, i, [&, i](error_code ec) {
            ++done;
            on_one_disk += !ec && m.at(1)->copy->status().last < i;
        });
    m.cluster.restart("b");
    CHECK(m.wait([&] { return done == 5000; }, 60s));
    CHECK(on_one_disk == 0);
}
