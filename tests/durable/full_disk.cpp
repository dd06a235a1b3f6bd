// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state keeps its log within a small disk, and frees what a kill has left behind.

#include "support/catch.hpp"
#include "support/kill_after.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
namespace simulation = perdure::simulation;

struct ballast {
    static inline std::size_t bytes = 0;
    std::string weight = std::string(bytes, 'w');
    int commands = 0;
    void apply(std::string const&) { ++commands; }
    void serialize(auto& archive, unsigned) { archive& weight& commands; }
};

struct small_server {
    using state = perdure::basic_durable<ballast, std::string, simulation::world>;

    /// The disk has room for three snapshots, and for the commands between them.
    static simulation::options surroundings()
    {
        simulation::options o;
        o.disk.capacity = 2'000'000;
        return o;
    }

    explicit small_server(bool waits_for_space = false)
    {
        ballast::bytes = 300'000;
        cluster.add("a", [this, waits_for_space](simulation::world const& w) {
            perdure::durable_options o{.directory = "state", .snapshot_every_bytes = 0};
            o.log.segment_bytes = 32'768;
            o.log.waits_for_space = waits_for_space;
            auto made = std::make_shared<state>(w, o);
            made->async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
            process = made;
            return made;
        });
        cluster.run_for(1s);
    }
    void execute(int count)
    {
        for (int i = 0; i != count; ++i) {
            process.lock()->async_execute(std::string(10'000, 'c'),
                                          [](error_code ec) { REQUIRE(!ec); });
            cluster.run_for(100ms);
        }
    }
    void begin_snapshot()
    {
        is_saved = false;
        process.lock()->async_snapshot([this](error_code ec, auto const&...) { is_saved = !ec; });
    }
    bool snapshot()
    {
        begin_snapshot();
        cluster.run_for(1s);
        return is_saved;
    }

    std::vector<std::string> snapshots()
    {
        auto all = cluster.disk("a").paths();
        std::erase_if(all, [](std::string const& path) {
            return !path.starts_with("state/snapshots/snapshot-") || !path.ends_with(".snap");
        });
        return all;
    }

    /// @returns snapshots()
    std::vector<std::string> prepare_third_snapshot()
    {
        for (int i = 0; i != 2; ++i) {
            execute(40);
            REQUIRE(snapshot());
        }
        execute(40);
        return snapshots();
    }

    std::weak_ptr<state> process;
    bool is_saved = false;
    simulation::cluster cluster{1, surroundings()};
};

struct lone_counter {
    lone_counter(std::uint64_t capacity, perdure::durable_options options)
        : cluster(1, {.disk = {.capacity = capacity}})
    {
        ballast::bytes = 0;
        options.directory = "state";
        cluster.add("a", [this, options](simulation::world const& w) {
            auto made = std::make_shared<small_server::state>(w, options);
            made->async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
            process = made;
            return made;
        });
        cluster.run_for(1s);
    }
    error_code execute(std::size_t bytes)
    {
        std::optional<error_code> result;
        process.lock()->async_execute(std::string(bytes, 'c'), [&](error_code ec) { result = ec; });
        REQUIRE(cluster.run_until([&] { return result.has_value(); }, 1min));
        return result.value();
    }

    std::weak_ptr<small_server::state> process;
    simulation::cluster cluster;
};

} // namespace

TEST_CASE("full disk: a kill after a snapshot leaves room for the next one", "[durable][sim]")
{
    int with_three_snapshots = 0;
    for (std::size_t changes = 1;; ++changes) {
        CAPTURE(changes);
        small_server s;
        auto const before = s.prepare_third_snapshot();
        if (!test::kill_after(s.cluster, "a", changes, [&] { s.begin_snapshot(); }))
            break;
        auto const after = s.snapshots();
        if (after.back() == before.back())
            continue;
        with_three_snapshots += after.size() == 3 ? 1 : 0;
        // These commands take the room that the next snapshot needs, unless the log is trimmed.
        auto const more = after.size() == 3 ? 3 : 20;

        s.cluster.restart("a");
        s.cluster.run_for(1s);
        s.execute(more);
        CHECK((s.snapshot() || s.snapshot()));
        s.cluster.crash("a");
        s.cluster.restart("a");
        s.cluster.run_for(1s);
        CHECK(s.process.lock()->state().commands == 120 + more);
    }
    CHECK(with_three_snapshots != 0);
}

TEST_CASE("full disk: a log that fills after such a kill gets the space of the leftovers",
          "[durable][sim]")
{
    auto const waits_for_space = GENERATE(false, true);
    int tried = 0;
    for (std::size_t changes = 1;; ++changes) {
        CAPTURE(waits_for_space, changes);
        small_server s(waits_for_space);
        auto const before = s.prepare_third_snapshot();
        if (!test::kill_after(s.cluster, "a", changes, [&] { s.begin_snapshot(); }))
            break;
        if (s.snapshots().back() == before.back())
            continue;
        ++tried;
        s.cluster.restart("a");
        s.cluster.run_for(1s);
        // Two snapshots and one interval of the log leave room for these. A few may be refused.
        for (int i = 0; i != 60; ++i) {
            s.process.lock()->async_execute(std::string(10'000, 'c'), [](error_code) {});
            s.cluster.run_for(100ms);
        }
        CHECK(s.process.lock()->state().commands >= 120 + 55);
    }
    CHECK(tried != 0);
}

TEST_CASE("full disk: the log's real size makes snapshots due, and sooner on a small disk",
          "[durable][sim]")
{
    // The commands' own bytes reach neither interval.
    auto const [capacity, interval] =
        GENERATE(std::pair(100'000'000U, 60'000U), std::pair(400'000U, 64U << 20));
    lone_counter c(capacity, {.snapshot_every_bytes = interval, .log = {.segment_bytes = 32'768}});
    std::uint64_t most = 0;
    for (int i = 0; i != 4'000; ++i) {
        REQUIRE(!c.execute(0));
        most = std::max(most, c.cluster.disk("a").taken());
    }
    CHECK(most <= 400'000);
}

namespace {

/// Returns how often the state has dropped its older snapshot.
int run_busy_state(std::size_t size, std::uint64_t capacity, std::uint64_t seed)
{
    CAPTURE(capacity, seed);
    ballast::bytes = size;
    simulation::cluster cluster(seed, {.disk = {.capacity = capacity}});
    std::weak_ptr<small_server::state> process;
    bool is_open = false;
    int acknowledged = 0, in_flight = 0, drops = 0, listed = 0;
    cluster.add("a", [&](simulation::world const& w) {
        perdure::durable_options o{.directory = "state"};
        o.on_event = [&](perdure::durable_event const& e) {
            if (e.detail.find("only the newest snapshot") == std::string::npos)
                return;
            ++drops;
            for (auto const& problem : process.lock()->problems())
                listed += problem.text.find("only the newest snapshot") != std::string::npos;
        };
        auto made = std::make_shared<small_server::state>(w, o);
        made->async_open([&](error_code ec, perdure::durable_report const&) {
            REQUIRE(!ec);
            CHECK(process.lock()->state().commands >= acknowledged);
            is_open = true;
        });
        process = made;
        return made;
    });

    // Commands arrive faster than snapshots are saved, and the power fails at any step.
    std::mt19937_64 random(seed);
    auto progress_at = cluster.now();
    for (int cuts = 0; acknowledged < 250;) {
        REQUIRE(cluster.run_until([&] { return is_open && in_flight < 4; }, 1min));
        REQUIRE(cluster.now() - progress_at < 20s);
        ++in_flight;
        process.lock()->async_execute(std::string(400'000, 'c'), [&](error_code ec) {
            --in_flight;
            CHECK((!ec || ec == perdure::errc::no_space));
            acknowledged += ec ? 0 : 1;
            progress_at = ec ? progress_at : cluster.now();
        });
        cluster.run_for(cluster.now() - progress_at < 100ms ? 1ms : 50ms);
        if (cuts != 4 && random() % 100 == 0) {
            ++cuts;
            cluster.crash("a");
            is_open = false;
            in_flight = 0;
            cluster.restart("a");
        }
    }
    CHECK(listed == drops);
    return drops;
}

} // namespace

TEST_CASE("full disk: a busy state runs on three times its size plus 16 MiB", "[durable][sim]")
{
    constexpr std::uint64_t size = 12'000'000, least = 3 * size + (16 << 20);
    CHECK(run_busy_state(size, least, 2) + run_busy_state(size, least, 3) != 0);
    CHECK(run_busy_state(size, 12 * size, 4) == 0);
}

TEST_CASE("full disk: a state frees its own log, unless it takes no snapshots", "[durable][sim]")
{
    bool const takes_snapshots = GENERATE(true, false);
    // The next segment does not fit, long before any snapshot is due.
    lone_counter c(4'000'000, {.snapshot_every_bytes = takes_snapshots ? 64U << 20 : 0});
    for (int round = 0; round != 5; ++round) {
        error_code ec;
        while (!ec)
            ec = c.execute(100'000);
        CHECK(ec == perdure::errc::no_space);
        c.cluster.run_for(1s); // The idle seal fits, but no command has yet.
        auto const problems = c.process.lock()->problems();
        REQUIRE(problems.size() == 1);
        CHECK(problems.front().kind == perdure::problem_kind::disk_full);
        REQUIRE(!c.execute(100'000) == takes_snapshots);
        CHECK(c.process.lock()->problems().empty() == takes_snapshots);
    }
}
