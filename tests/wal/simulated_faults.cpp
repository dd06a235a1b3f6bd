// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A log on a simulated disk that is full or cannot be read. tests/search/log.cpp has the drawn faults.

#include "support/catch.hpp"
#include "support/kill_after.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using perdure::errc;
using perdure::error_code;
using perdure::position;
using log_type = perdure::basic_wal<simulation::world>;

error_code append_large(simulation::cluster& cluster, log_type& log)
{
    error_code result = errc::closed;
    log.async_append(std::string(100'000, 'x'), [&](error_code ec, position) { result = ec; });
    cluster.run_for(1s);
    return result;
}

/// Adds a machine whose process opens a log with the default options.
std::shared_ptr<std::weak_ptr<log_type>> add_log(simulation::cluster& cluster)
{
    auto process = std::make_shared<std::weak_ptr<log_type>>();
    cluster.add("log", [process](simulation::world const& w) {
        auto log = std::make_shared<log_type>(w, perdure::wal_options{.directory = "a/b/log"});
        *process = log;
        log->async_open([](error_code, perdure::recovery_report const&) {});
        return log;
    });
    return process;
}

} // namespace

TEST_CASE("wal: records that follow a failed write do not take its positions", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.capacity = 200'000;
    std::uint64_t refused = 0;
    for (std::uint64_t seed = 1; seed != 20; ++seed) {
        simulation::cluster cluster(seed, surroundings);
        struct copy {
            explicit copy(simulation::world const& w)
                : log(w, {.directory = "log", .segment_bytes = 8192, .waiting_bytes_max = 4096})
            {
            }
            log_type log;
        };
        std::weak_ptr<copy> process;
        cluster.add("copy", [&](simulation::world const& w) {
            auto p = std::make_shared<copy>(w);
            process = p;
            p->log.async_open([](error_code, perdure::recovery_report const&) {});
            return p;
        });
        REQUIRE(cluster.run_until([&] { return process.lock()->log.is_open(); }, 1s));
        auto& disk = cluster.disk("copy");
        disk.put("others", std::vector<std::byte>(surroundings.disk.capacity - disk.taken()));
        for (position next = 1; next < 3000;) {
            for (auto n = cluster.random().between(1, 20); n != 0; --n, ++next) {
                auto const text = std::to_string(next) + std::string(100, '.');
                auto const record = perdure::as_bytes(text);
                process.lock()->log.async_append_group_at(
                    next, {{record}}, [&, next](error_code ec, position at) {
                        CHECK((ec || at == next));
                        refused += ec == errc::position_out_of_range;
                    });
            }
            cluster.run_for(std::chrono::microseconds(cluster.random().between(1, 400)));
            if (next > 1500 && disk.exists("others")) {
                error_code ec;
                simulation::disk_files(disk).remove("others", ec);
            }
        }
        cluster.run_for(1s);
        error_code ec;
        process.lock()->log.replay(
            1,
            [&](position at, std::span<std::byte const> b) {
                CHECK(std::stoull(std::string(perdure::as_text(b))) == at);
            },
            ec);
        CHECK(!ec);
    }
    CHECK(refused != 0);
}

TEST_CASE("wal: a log that waits for space gets what its own trim gives back", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.capacity = 100'000;
    simulation::cluster cluster(1, surroundings);
    std::weak_ptr<log_type> process;
    int told = 0;
    cluster.add("log", [&](simulation::world const& w) {
        perdure::wal_options o{.directory = "log", .segment_bytes = 8192};
        o.waiting_bytes_max = 4096;
        o.waits_for_space = true;
        o.on_event = [&](perdure::wal_event const& e) {
            told += e.kind == perdure::wal_event_kind::no_space;
        };
        auto log = std::make_shared<log_type>(w, std::move(o));
        process = log;
        log->async_open([](error_code ec, perdure::recovery_report const&) { CHECK(!ec); });
        return log;
    });
    cluster.run_for(1s);
    auto const log = [&]() -> log_type& { return *process.lock(); };
    std::size_t appended = 0;
    for (int i = 0; i != 300; ++i)
        log().async_append(perdure::as_bytes(std::string(1000, 'x')),
                           [&](error_code ec, position) { appended += !ec; });
    cluster.run_for(5s);
    auto const before = appended;
    CHECK(before > 30);
    CHECK(before < 100);
    CHECK(told == 1);
    log().async_trim(log().durable_position(), [](error_code ec) { CHECK(!ec); });
    cluster.run_for(5s);
    CHECK(appended > before + 30);
    while (appended != 300 && appended != before) {
        log().async_trim(log().durable_position(), [](error_code) {});
        cluster.run_for(2s);
    }
    CHECK(told > 1);
}

TEST_CASE("wal: growing segments do not fill a small disk for good", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.capacity = 5'600'000;
    int const crashes_after = GENERATE(0, 5, 50);
    CAPTURE(crashes_after);
    simulation::cluster cluster(1, surroundings);
    auto const process = add_log(cluster);
    auto const append = [&] { return append_large(cluster, *process->lock()); };
    cluster.run_for(1s);
    for (int n = 1; n != 70; ++n) {
        if (append()) {
            process->lock()->async_trim(process->lock()->durable_position(), [](error_code) {});
            cluster.run_for(1s);
            REQUIRE(!append());
        }
        if (n == crashes_after) {
            cluster.crash("log");
            cluster.restart("log");
            cluster.run_for(1s);
        }
    }
    CHECK(process->lock()->durable_position() == 69);
}

TEST_CASE("wal: a kill during a trim or an opening does not leave the disk full", "[wal][sim]")
{
    std::string const step = GENERATE("opening", "opening after a trim", "trim");
    auto const interrupts_trim = step == "trim";
    auto const killed_after = GENERATE(range<std::size_t>(1, 16));
    CAPTURE(step, killed_after);
    simulation::options surroundings;
    surroundings.disk.capacity = 8'000'000;
    simulation::cluster cluster(1, surroundings);
    auto const process = add_log(cluster);
    auto& disk = cluster.disk("log");
    auto const append = [&] { return append_large(cluster, *process->lock()); };
    auto const trim = [&] {
        process->lock()->async_trim(process->lock()->durable_position(), [](error_code) {});
    };
    // The opening leaves a spare segment, and the trim leaves the first segments.
    position const records = interrupts_trim ? 14 : 10;
    cluster.run_for(1s);
    for (position n = 0; n != records; ++n)
        REQUIRE(!append());
    if (step == "opening after a trim") {
        trim();
        cluster.run_for(1s);
    }

    auto const before = disk.paths();
    if (!interrupts_trim)
        cluster.kill("log");
    test::kill_after(cluster, "log", killed_after,
                     [&] { interrupts_trim ? trim() : cluster.restart("log"); });

    auto const has_leftovers =
        std::ranges::all_of(before, [&](auto const& path) { return disk.exists(path); });
    REQUIRE((has_leftovers || killed_after != 1));
    if (has_leftovers)
        disk.put("others", std::vector<std::byte>(surroundings.disk.capacity - disk.taken()));
    cluster.restart("log");
    cluster.run_for(1s);
    if (interrupts_trim) { // The first one may have been lost.
        trim();
        cluster.run_for(1s);
    }
    CHECK(!append());
    cluster.crash("log");
    cluster.restart("log");
    cluster.run_for(1s);
    CHECK(process->lock()->durable_position() == records + 1);
}

TEST_CASE("wal: a log survives a power cut although its first opening was killed", "[wal][sim]")
{
    simulation::options surroundings;
    surroundings.disk.name_lost = 1;
    for (std::uint64_t seed = 1; seed != 100; ++seed) {
        CAPTURE(seed);
        simulation::cluster cluster(seed, surroundings);
        auto const process = add_log(cluster);
        cluster.run_for(std::chrono::microseconds(seed % 2 * cluster.random().below(5000)));
        cluster.kill("log");
        cluster.restart("log");
        cluster.run_for(1s);
        process->lock()->async_append(std::string("x"), [](error_code, position) {});
        cluster.run_for(1s);
        cluster.crash("log");
        cluster.restart("log");
        cluster.run_for(1s);
        REQUIRE(process->lock()->durable_position() == 1);
    }
}

TEST_CASE("wal: salvage reports the records of any page that cannot be read", "[wal][sim]")
{
    auto const records = GENERATE(position{3}, position{20}, position{21}, position{27});
    int losses = 0;
    for (std::size_t spoiled = 0;; ++spoiled) {
        CAPTURE(records, spoiled);
        simulation::cluster cluster(1);
        std::weak_ptr<log_type> process;
        std::optional<perdure::recovery_report> report;
        cluster.add("log", [&](simulation::world const& w) {
            auto log = std::make_shared<log_type>(
                w, perdure::wal_options{.directory = "log",
                                        .segment_bytes = 16384,
                                        .mode = perdure::recovery_mode::salvage});
            process = log;
            log->async_open([&](error_code, perdure::recovery_report const& r) { report = r; });
            return log;
        });
        REQUIRE(cluster.run_until([&] { return report.has_value(); }, 1s));
        for (position acknowledged = 0; acknowledged != records;) {
            auto const before = acknowledged;
            process.lock()->async_append(std::string(1000, 'x'),
                                         [&](error_code, position at) { acknowledged = at; });
            REQUIRE(cluster.run_until([&] { return acknowledged > before; }, 1s));
        }
        cluster.crash("log");

        auto& disk = cluster.disk("log");
        std::vector<std::pair<std::string, std::uint64_t>> pages;
        for (auto const& path : disk.paths())
            for (auto const at : disk.written_pages(path))
                if (path.ends_with(".seg") && at != 0) // A header has its own rules.
                    pages.emplace_back(path, at);
        if (spoiled == pages.size())
            break;
        disk.spoil(pages[spoiled].first, pages[spoiled].second);
        report.reset();
        cluster.restart("log");
        REQUIRE(cluster.run_until([&] { return report.has_value(); }, 1s));
        INFO(*report);
        position found = 0;
        error_code ignored;
        process.lock()->replay([&](position, std::span<std::byte const>) { ++found; }, ignored);
        CHECK(process.lock()->is_open());
        if (found != records) {
            ++losses;
            CHECK(report->outcome == perdure::recovery_outcome::damaged);
            CHECK((!report->lost.empty() || report->recovered.empty()));
        }

        // The page stays bad, and the next opening loses nothing more.
        report.reset();
        cluster.crash("log");
        cluster.restart("log");
        REQUIRE(cluster.run_until([&] { return report.has_value(); }, 1s));
        position found_again = 0;
        process.lock()->replay([&](position, std::span<std::byte const>) { ++found_again; },
                               ignored);
        CHECK(found_again == found);
    }
    CHECK(losses != 0);
}
