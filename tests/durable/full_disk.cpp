// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A state frees what a kill has left behind before it gives up on a small disk.

#include "support/catch.hpp"
#include "support/kill_after.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
namespace simulation = perdure::simulation;

struct ballast {
    std::string weight = std::string(300'000, 'w');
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
        cluster.add("a", [this, waits_for_space](simulation::world const& w) {
            perdure::durable_options o{.directory = "state"};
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
