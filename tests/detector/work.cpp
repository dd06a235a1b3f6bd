// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detector/watchdog.hpp>
#include <perdure/detector/work_monitor.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// A node that beats ten times a second.
struct worker_node {
    std::string beat(std::uint64_t done, std::uint64_t pending, int times = 1)
    {
        std::string changes;
        for (int i = 0; i != times; ++i) {
            now += 100ms;
            ++sequence;
            heartbeat h;
            h.node = 3;
            h.boot = boot;
            h.sequence = sequence;
            h.progress = work_progress{done, pending};
            if (auto const e = monitor.hear(h, now)) {
                std::ostringstream text;
                text << *e << '\n';
                changes += text.str();
            }
        }
        return changes;
    }

    work_monitor monitor{{.hung_after = 2s, .lag_max = 5s}};
    time_point now{};
    boot_id boot = 1;
    std::uint64_t sequence = 0;
};

} // namespace

TEST_CASE("work: idle, working, lagging and hung are told apart", "[detector][core]")
{
    worker_node n;
    CHECK(n.beat(0, 0, 100).empty()); // Idle for as long as it likes.
    CHECK(n.beat(1, 5) == "node 3 is working: 5 wait, 10 are done a second\n");
    CHECK(n.beat(2, 5).empty());
    CHECK(n.beat(2, 5, 19).empty());
    CHECK(n.beat(2, 17, 5) == "node 3 is hung: 17 wait, nothing was done for 2 s\n");
    CHECK(n.monitor.status(3)->stuck == 2400ms);
    CHECK(n.beat(3, 17).find("node 3 is working") == 0);
    CHECK(n.beat(3, 0) == "node 3 is idle: 0 wait, 7.6 are done a second\n");
    CHECK(n.beat(4, 1000).find("node 3 is lagging: 1000 wait") == 0);
    CHECK(n.beat(5, 3).find("node 3 is working") == 0);

    n.sequence -= 2; // An older heartbeat that arrives late changes nothing.
    CHECK(n.beat(4, 0).empty());
    CHECK(n.monitor.status(3)->progress.done == 5);

    n.boot = 2; // Started again, it begins anew.
    CHECK(n.beat(0, 5, 19).empty());
    CHECK(n.beat(0, 5, 5).find("hung") != std::string::npos);
    n.monitor.forget(3);
    CHECK_FALSE(n.monitor.status(3));
    CHECK_THROWS_AS(work_monitor({.hung_after = 0s}), std::invalid_argument);
}

TEST_CASE("watchdog: a loop and a thread that hang are named, once each time",
          "[detector][threads]")
{
    std::mutex m;
    std::vector<std::string> stuck;
    watchdog dog({.limit = 500ms, .on_stuck = [&](std::string const& name, auto) {
                      std::lock_guard const lock(m);
                      stuck.push_back(name);
                  }});
    auto const seen = [&](std::size_t count) {
        for (int i = 0; i != 1000; ++i) {
            {
                std::lock_guard const lock(m);
                if (stuck.size() >= count)
                    return stuck;
            }
            std::this_thread::sleep_for(10ms);
        }
        return stuck;
    };
    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    std::thread loop([&] { io.run(); });
    dog.watch("loop", io.get_executor());

    std::atomic<bool> hangs{true};
    asio::post(io, [&] {
        while (hangs)
            std::this_thread::sleep_for(1ms);
    });
    CHECK(seen(1) == std::vector<std::string>{"loop"});
    hangs = false;
    auto const alive = dog.watch("thread");
    CHECK(seen(2) == std::vector<std::string>{"loop", "thread"});
    alive();
    CHECK(seen(3) == std::vector<std::string>{"loop", "thread", "thread"});
    dog.remove("thread");
    dog.remove("loop");
    io.stop();
    loop.join();
    CHECK_THROWS_AS(watchdog({.limit = 1s}), std::invalid_argument);
}

TEST_CASE("watchdog: a loop that was removed is not used any more", "[detector][threads]")
{
    asio::io_context io;
    std::promise<void> removed;
    auto const done = removed.get_future();
    std::unique_ptr<watchdog> dog;
    watchdog_options o{.limit = 10ms};
    o.on_stuck = [&](std::string const& name, std::chrono::nanoseconds) {
        if (name == "start") { // From here, so that both begin in the same round.
            dog->watch("thread");
            dog->watch("loop", io.get_executor());
        } else if (name == "thread") {
            io.poll();
            dog->remove("loop");
            removed.set_value();
        }
    };
    dog = std::make_unique<watchdog>(o);
    dog->watch("start");
    done.wait();
    dog.reset();
    io.restart();
    CHECK(io.poll() == 0);
}

TEST_CASE("work: heartbeats that have waited for the listener do not make their sender hung",
          "[detector][core]")
{
    using namespace std::chrono_literals;
    perdure::work_monitor work({.hung_after = 2s});
    auto const hear = [&](std::uint64_t slot, std::chrono::seconds at) {
        work.hear({.node = 1,
                   .boot = 1,
                   .sequence = slot,
                   .interval = 100ms,
                   .progress = perdure::work_progress{5, 1}},
                  perdure::time_point(at));
        return work.status(1)->status;
    };
    CHECK(hear(1, 0s) == perdure::work_status::working);
    CHECK(hear(2, 3s) == perdure::work_status::working);
    CHECK(hear(31, 3s) == perdure::work_status::hung);
}

TEST_CASE("work: an idle node that was cut off is not hung by new work", "[detector][core]")
{
    work_monitor work;
    auto const hear = [&](unsigned second, std::uint64_t pending) {
        work.hear({.sequence = second, .interval = 1s, .progress = work_progress{7, pending}},
                  time_point() + std::chrono::seconds(second));
        return work.status(0)->status;
    };
    CHECK(hear(1, 0) == work_status::idle);
    CHECK(hear(60, 1) == work_status::working);
    CHECK(hear(70, 1) == work_status::hung);
}

TEST_CASE("work: a burst of delayed heartbeats does not end a lag", "[detector][core]")
{
    work_monitor work;
    auto const hear = [&](unsigned slot, std::chrono::milliseconds at) {
        work.hear({.sequence = slot, .interval = 100ms, .progress = work_progress{slot, 1000}},
                  time_point(at));
        return work.status(0)->status;
    };
    hear(1, 100ms);
    CHECK(hear(2, 200ms) == work_status::lagging);
    CHECK(hear(3, 399ms) == work_status::lagging);
    CHECK(hear(4, 400ms) == work_status::lagging);
}

TEST_CASE("work: a node that restarts and sends no progress has no status", "[detector][core]")
{
    worker_node n;
    n.beat(5, 1, 30);
    n.monitor.hear({.node = 3, .boot = 1}, n.now); // It was sent before the first progress.
    REQUIRE(n.monitor.status(3).value().status == work_status::hung);
    n.monitor.hear({.node = 3, .boot = 2}, n.now);
    CHECK_FALSE(n.monitor.status(3));
    n.boot = 2;
    CHECK(n.beat(0, 0).starts_with("node 3 is idle"));
    CHECK(n.monitor.status(3));
}

TEST_CASE("work: a replaced process that still runs does not hide its successor",
          "[detector][core]")
{
    work_monitor work;
    std::vector<work_status> changes;
    std::uint64_t slot = 0;
    auto const hear = [&](boot_id boot, std::optional<work_progress> progress) {
        heartbeat const h{.boot = boot, .sequence = slot, .interval = 1s, .progress = progress};
        if (auto const e = work.hear(h, time_point(std::chrono::seconds(slot))))
            changes.push_back(e->status);
    };
    auto const replaced =
        GENERATE(std::optional(work_progress{7, 0}), std::optional<work_progress>());
    for (; slot != 20; ++slot) {
        hear(2, work_progress{3, 5});
        hear(1, replaced);
    }
    CHECK(changes == std::vector{work_status::working, work_status::hung});
    CHECK(work.status(0).value().status == work_status::hung);

    // A later start has a smaller boot id if the node's clock was set back.
    for (; slot != 25; ++slot)
        hear(1, work_progress{7, 0});
    CHECK(work.status(0).value().status == work_status::idle);
}
