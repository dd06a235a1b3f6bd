// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_WORKFLOW_SHOP_HPP
#define PERDURE_TESTS_WORKFLOW_SHOP_HPP

#include "support/catch.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// What the tests of workflows share.
namespace workflow_test {

using namespace perdure;
using namespace std::chrono_literals;

using world = simulation::world;
using sim_workflows = basic_workflows<world>;

/// What steps did to the world outside, which no crash of ours undoes. Steps are functions, so it is global.
struct outside {
    std::map<std::string, int> effects; ///< By the step's key: how often.
    std::vector<std::string> order;     ///< Names of steps as they were done.
    std::optional<world> here;
    bool changed = false; ///< The program.
    int drawn = 0;        ///< By a workflow that must not.
};
inline outside* out = nullptr;

inline int did(step_info const& info)
{
    auto const end = info.key.rfind('/'), begin = info.key.rfind('/', end - 1);
    out->order.push_back(info.key.substr(begin + 1, end - begin - 1));
    return ++out->effects[info.key];
}

inline asio::awaitable<void> pause(std::chrono::nanoseconds d)
{
    world::timer t(*out->here);
    t.expires_after(d);
    co_await t.async_wait(asio::use_awaitable);
}

/// One machine whose process runs workflows, and may lose its power.
struct shop {
    explicit shop(void (*add)(sim_workflows&), bool check = true,
                  std::uint64_t results_kept = 10'000, std::uint64_t ids_kept = 1'000'000,
                  simulation::options const& faults = {},
                  std::uint32_t record_bytes_max = wal_options().record_bytes_max)
        : add_(add), check_(check), machines(1, faults)
    {
        out = &outside_;
        machines.add("a", [this, results_kept, ids_kept, record_bytes_max](world const& w) {
            out->here.emplace(w);
            workflow_options o{.directory = "orders", .check_replay = check_};
            o.results_kept = results_kept;
            o.ids_kept = ids_kept;
            o.storage.log.segment_bytes = 65536;
            o.storage.log.record_bytes_max = record_bytes_max;
            o.storage.on_event = [this](durable_event const& e) {
                disk_was_full += e.kind == durable_event_kind::no_space;
            };
            o.on_event = [this](workflow_event const& e) { events.push_back(e); };
            o.wall_clock = [this] { return (machines.now() + 1s + clock_ahead).count(); };
            if (adjust)
                adjust(o);
            auto f = std::make_shared<sim_workflows>(w, std::move(o));
            add_(*f);
            flows = f;
            open = false;
            f->async_open([this](error_code ec, workflow_report r) {
                INFO(r);
                CHECK(!ec);
                report = std::move(r);
                open = true;
            });
            return f;
        });
        until([this] { return open; });
    }
    ~shop() { out = nullptr; }

    template <class Done>
    void until(Done done, std::chrono::nanoseconds limit = 10s)
    {
        REQUIRE(machines.run_until(done, limit));
    }
    std::shared_ptr<sim_workflows> now() const { return flows.lock(); }
    void crash()
    {
        machines.crash("a");
        machines.restart("a");
        until([this] { return open; });
    }
    workflow_result result(std::string const& id, std::chrono::nanoseconds limit = 10s)
    {
        std::optional<workflow_result> found;
        now()->async_result(id, [&](error_code ec, workflow_result r) {
            INFO(id);
            CHECK(!ec);
            found = std::move(r);
        });
        until([&] { return found.has_value(); }, limit);
        return *found;
    }

    outside outside_;
    void (*add_)(sim_workflows&);
    bool check_;
    void (*adjust)(workflow_options&) = nullptr; ///< From the next start on.
    std::chrono::nanoseconds clock_ahead{};
    int disk_was_full = 0;
    std::vector<workflow_event> events; ///< Of all processes.
    simulation::cluster machines;
    std::weak_ptr<sim_workflows> flows;
    bool open = false;
    workflow_report report;
};

inline auto const ignore = [](error_code, bool) {};

} // namespace workflow_test

#endif
