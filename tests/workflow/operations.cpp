// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An operator's day: wrong programs that are taken back, steps that hang, and crowds of steps.

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/metrics.hpp>

#include <boost/asio/awaitable.hpp>

#include <chrono>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

using namespace workflow_test;

namespace {

enum class edit {
    none,
    throws,
    throws_late,
    returns,
    renames,
    adds_step,
    shortens,
    prolongs,
    retypes,
    asks_first
};
edit deployed = edit::none;

void give_back(step_info const& info, int)
{
    did(info);
}

workflow<int> await_parcel(steps& run)
{
    co_await run("charge", did).undo("refund", give_back);
    if (deployed == edit::throws)
        throw std::runtime_error("no such item");
    if (deployed == edit::returns)
        co_return -1;
    if (deployed == edit::retypes)
        co_await run.signal<std::string>("sent");
    if (deployed == edit::asks_first) {
        co_await run.signal<int>("approved");
        co_await run("pack", did);
    }
    auto const sent = run.signal<int>(deployed == edit::renames ? "shipped" : "sent");
    auto const late = run.sleep(deployed == edit::shortens   ? 0h
                                : deployed == edit::prolongs ? 9h
                                                             : 2h);
    if (deployed == edit::throws_late)
        throw std::runtime_error("no such item");
    if (deployed == edit::adds_step)
        run("weigh", did);
    auto const race = run.first(sent, late);
    auto const first = co_await race;
    co_return static_cast<int>(first);
}

asio::awaitable<int> haul(step_info info, int seconds)
{
    did(info);
    auto const time = std::chrono::seconds(seconds);
    co_await pause(time);
    co_return seconds;
}

workflow<int> hauling(steps& run, int seconds)
{
    auto const hauled = run(run.id(), haul, seconds).undo("return", give_back);
    co_return co_await hauled;
}

struct depot : shop {
    depot()
        : shop([](sim_workflows& f) {
              f.add("parcel", 1, await_parcel);
              f.add("haul", 1, hauling);
          })
    {
        deployed = edit::none;
    }
    void start_order(std::chrono::nanoseconds time = 1s)
    {
        now()->async_start("order", await_parcel)(ignore);
        machines.run_for(time);
    }
    void deploy(edit next)
    {
        deployed = next;
        crash();
        machines.run_for(5s);
    }
    bool has_metric(std::string const& line) const
    {
        metric_set m;
        collect_metrics(m, *now(), "depot");
        std::ostringstream text;
        text << m;
        return text.str().find(line) != std::string::npos;
    }
};

using names = std::vector<std::string>;

} // namespace

TEST_CASE("workflow: a program that misses a recorded wait changes nothing", "[workflow][sim]")
{
    for (auto const wrong :
         {edit::throws, edit::throws_late, edit::returns, edit::renames, edit::adds_step}) {
        INFO(static_cast<int>(wrong));
        depot d;
        d.start_order();
        d.deploy(wrong);
        REQUIRE(d.report.parked.size() == 1);
        CHECK(d.report.parked[0].parked.starts_with(
            "it had begun to wait for 'signal sent', 'sleep', and the program "));
        CHECK(d.now()->list_stuck(1h, 10).size() == 1);
        d.now()->async_signal("order", "sent", 1, ignore);
        d.machines.run_for(1s);
        d.deploy(wrong); // The signal does not release it.
        d.deploy(edit::none);
        CHECK(d.result("order").get<int>() == 0);
        CHECK(out->order == names{"charge"});
    }
}

TEST_CASE("workflow: a close records the waits that have just begun", "[workflow][sim]")
{
    depot d;
    d.start_order(0s);
    d.until([&] {
        auto const all = d.now()->list();
        return !all.empty() && all[0].waits_for.size() == 2;
    });
    d.now()->async_close([&](error_code) { d.open = false; });
    d.until([&] { return !d.open; });
    d.deploy(edit::throws);
    CHECK(d.report.parked.size() == 1);
}

TEST_CASE("workflow: a recorded deadline holds if the duration changes", "[workflow][sim]")
{
    for (auto const changed : {edit::shortens, edit::prolongs}) {
        depot d;
        d.start_order();
        d.deploy(changed);
        CHECK(d.result("order", 10h).get<int>() == 1);
        CHECK(d.machines.now() / 1min == 120);
    }
}

TEST_CASE("workflow: without record_waits, a program can change a wait", "[workflow][sim]")
{
    depot d;
    d.start_order();
    d.adjust = [](workflow_options& o) { o.record_waits = false; };
    d.deploy(edit::adds_step);
    CHECK(out->order == names{"charge", "weigh"});

    // The step overrules the old note, and the wait gets a new one.
    d.adjust = nullptr;
    d.deploy(edit::adds_step);
    CHECK(d.report.parked.empty());
    d.now()->async_signal("order", "sent", 1, ignore);
    CHECK(d.result("order").get<int>() == 0);
}

TEST_CASE("workflow: one start without record_waits replaces a wrong wait", "[workflow][sim]")
{
    depot d;
    d.deploy(edit::renames);
    d.start_order();
    d.deploy(edit::none);
    CHECK(d.report.parked.size() == 1);
    d.adjust = [](workflow_options& o) { o.record_waits = false; };
    d.deploy(edit::none);
    d.adjust = nullptr;
    d.deploy(edit::none);
    REQUIRE(d.report.parked.empty());
    d.now()->async_signal("order", "sent", 1, ignore);
    CHECK(d.result("order").get<int>() == 0);
}

TEST_CASE("workflow: a later sleep does not get the deadline of a dropped one", "[workflow][sim]")
{
    depot d;
    d.start_order();
    d.adjust = [](workflow_options& o) { o.record_waits = false; };
    d.deploy(edit::asks_first);
    d.machines.run_for(3h);
    d.now()->async_signal("order", "approved", 1, ignore);
    d.machines.run_for(1s);
    d.adjust = nullptr;
    d.deploy(edit::asks_first);
    CHECK(d.result("order", 10h).get<int>() == 1);
    CHECK(d.machines.now() / 1min == 300);
}

TEST_CASE("workflow: a program can correct the type of an early signal", "[workflow][sim]")
{
    depot d;
    d.deploy(edit::retypes);
    d.start_order(0s);
    d.until([&] { return !d.now()->list().empty(); });
    d.now()->async_signal("order", "sent", 1, ignore);
    d.machines.run_for(1s);
    d.deploy(edit::none);
    REQUIRE(d.report.parked.empty());
    CHECK(d.result("order").get<int>() == 0);
}

TEST_CASE("workflow: a wait of an older release is recorded after the upgrade", "[workflow][sim]")
{
    depot d;
    d.adjust = [](workflow_options& o) { o.record_waits = false; };
    d.deploy(edit::renames);
    d.start_order();
    d.adjust = nullptr;
    d.deploy(edit::none);
    CHECK(d.report.parked.empty());
    d.deploy(edit::throws);
    CHECK(d.report.parked.size() == 1);
}

TEST_CASE("workflow: a step that hangs shows its age", "[workflow][sim]")
{
    std::string const age = "perdure_workflow_oldest_attempt_age_seconds{name=\"depot\"} ";
    depot d;
    d.now()->async_start("hangs", hauling, 1'000'000)(ignore);
    d.start_order(3600s);
    d.now()->async_start("busy", hauling, 100)(ignore);
    d.machines.run_for(30500ms);
    CHECK(d.has_metric(age + "3630."));
    auto const stuck = d.now()->list_stuck(1min, 10);
    REQUIRE(stuck.size() == 1);
    CHECK(stuck[0].id == "hangs");
    CHECK(stuck[0].attempt_age / 1s == 3630);
    CHECK(d.now()->list_stuck(0s, 10).size() == 2);
    CHECK(d.now()->list_stuck(0s, 1).back().id == "busy");

    d.now()->async_terminate("hangs", "it hangs", ignore);
    d.machines.run_for(100s);
    CHECK(d.has_metric(age + "0\n"));
}

TEST_CASE("workflow: steps beyond running_max wait in order", "[workflow][sim]")
{
    CHECK_THROWS_AS(validate(workflow_options{.directory = "d", .running_max = 0}),
                    std::invalid_argument);
    depot d;
    d.adjust = [](workflow_options& o) { o.running_max = 2; };
    d.crash();
    for (auto const* const id : {"f", "e", "d", "c", "b", "a"}) {
        d.now()->async_start(id, hauling, 10)(ignore);
        d.machines.run_for(1s);
    }
    CHECK(out->order == names{"f", "e"});
    CHECK(d.now()->list()[0].obstacles.size() == 1);

    d.now()->async_cancel("d", ignore); // It leaves the queue, and has nothing to undo.
    CHECK(d.result("d", 1s).failed());
    d.machines.run_for(6s);
    CHECK(out->order == names{"f", "e", "c", "b"});

    // Now "c" is queued. It has had its effect, so it must run for its undo.
    out->order.clear();
    d.crash();
    d.now()->async_cancel("c", ignore);
    d.machines.run_for(5s);
    CHECK(out->order == names{"a", "b"});
    CHECK(d.result("c", 1min).failed());
    CHECK(out->order == names{"a", "b", "c", "return"});
}
