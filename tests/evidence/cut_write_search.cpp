// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>

/* Writes of a log stop after any byte, and its process ends. Records have all sizes, up to several segments. The log must open again, and hold
 * every record that was acknowledged.
 *
 * PERDURE_SEEDS says how many seeds; PERDURE_SEED is the first.
 */

using namespace perdure;
using namespace std::chrono_literals;

TEST_CASE("cut write search: a log opens with all that was acknowledged, wherever a write stopped",
          "[wal][sim]")
{
    using log_type = basic_wal<simulation::world>;
    auto const seeds = searched_seeds(100, {723});
    std::size_t cuts = 0;
    for (auto const seed : seeds) {
        INFO("again: PERDURE_SEED=" << seed
                                    << " PERDURE_SEEDS=1 tests/run.sh evidence/cut_write_search");
        simulation::random_stream draw(seed, "test");
        simulation::options faults;
        (draw.chance(0.5) ? faults.disk.write_error : faults.disk.no_space) = 0.1;
        wal_options options{.directory = "log", .segment_bytes = 8192U << draw.below(3)};
        std::map<position, std::string> acknowledged;
        std::weak_ptr<log_type> log;
        std::optional<error_code> ended;
        std::string report;

        simulation::cluster machines(seed, faults);
        auto const wait = [&] {
            REQUIRE(machines.run_until([&] { return ended.has_value(); }, 1min));
            auto const ec = *ended;
            ended.reset();
            return ec;
        };
        machines.add("a", [&](simulation::world const& w) {
            auto made = std::make_shared<log_type>(w, options);
            made->async_open([&](error_code ec, recovery_report const& r) {
                ended = ec;
                report = to_string(r);
            });
            log = made;
            return made;
        });

        for (int life = 0; life != 20; ++life) {
            auto ec = wait();
            if (ec == condition::corruption)
                FAIL("the log does not open: " << report);
            if (!ec) {
                auto missing = acknowledged;
                log.lock()->replay(1, [&](position at, std::span<std::byte const> bytes) {
                    if (missing.contains(at) && missing[at] == as_text(bytes))
                        missing.erase(at);
                });
                if (!missing.empty())
                    FAIL("record " << missing.begin()->first << " was acknowledged and is lost");
            }
            for (auto n = draw.below(10); n != 0 && !ec; --n) {
                std::string const text(draw.below(std::uint64_t{4} << draw.below(16)),
                                       static_cast<char>(draw.below(3)));
                log.lock()->async_append(as_bytes(text), [&](error_code e, position at) {
                    ended = e;
                    if (!e)
                        acknowledged[at] = text;
                });
                ec = wait();
                cuts += ec.failed();
            }
            if (draw.chance(0.3))
                machines.crash("a");
            machines.restart("a");
        }
    }
    if (seeds.size() >= 30) // The search has been where it should go.
        CHECK(cuts > 2 * seeds.size());
}
