// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>

#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

using namespace workflow_test;

// Faults that other engines for workflows had; tests/evidence/README.md names the engines.
namespace {

int one()
{
    return 1;
}
void fail()
{
    throw std::runtime_error("no");
}
std::string repeat(std::string const& text)
{
    return text;
}

/// Does not keep all of itself.
struct lossy {
    int kept = 0, lost = 0;
    void serialize(auto& archive, unsigned) { archive& kept; }
};
lossy make_lossy()
{
    return {1, 2};
}

workflow<std::string> results(steps& run)
{
    co_await run("nothing", [] {});
    auto const empty = co_await run("empty", [] { return std::string(); });
    auto const part = co_await run("lossy", make_lossy);
    std::string error;
    try {
        co_await run("fail", fail);
    } catch (step_failed const& e) {
        error = e.what();
    }
    co_await run.sleep(1ms);
    co_return co_await run("repeat", repeat, error) + empty + " " + std::to_string(part.lost);
}

workflow<std::string> signals(steps& run)
{
    auto const late = run.sleep(3s);
    auto const sent = run.signal<int>("in time");
    co_await run.sleep(6s);
    auto const winner = co_await run.first(sent, late);
    auto const b = co_await run.signal<int>("b");
    int a = 0;
    for (int i = 0; i != 3; ++i)
        a = 10 * a + co_await run.signal<int>("a");
    co_return std::to_string(winner) + " " + std::to_string(a) + " " + std::to_string(b);
}

asio::awaitable<int> take_turns(step_info info, int i)
{
    did(info);
    co_await pause(std::chrono::milliseconds(1 + 2 * i % 3));
    co_return i;
}
workflow<std::string> as_they_come(steps& run)
{
    std::vector<step<int>> all;
    for (int i = 0; i != 3; ++i)
        all.push_back(run("turn", take_turns, i));
    std::string path;
    while (!all.empty()) {
        auto const first = co_await run.first(all);
        auto const n = std::to_string(co_await all[first]);
        all.erase(all.begin() + static_cast<std::ptrdiff_t>(first));
        path += co_await run("after " + n, repeat, n);
    }
    co_return path;
}

void undo_badly(step_info const& info, int)
{
    did(info);
    throw std::runtime_error("stuck");
}
void undo_well(step_info const& info, int)
{
    did(info);
}
workflow<void> undone(steps& run)
{
    co_await run("a", one).undo("back a", undo_well);
    co_await run("b", one).undo("back b", undo_badly, {.attempts = 1});
    co_await run("c", one).undo("back c", undo_well);
    co_await run("fail", fail);
}

/// Its steps are different ones in another program, and it takes every exception for one of theirs.
struct account {
    int apply(int cents) { return sum += cents; }
    void serialize(auto& archive, unsigned) { archive& sum; }
    int sum = 0;
};
int ask_bank(step_info const& info)
{
    try {
        return info.service<int>();
    } catch (std::exception const&) {
        return -1;
    }
}
template <class Price>
workflow<std::string> refunding(steps& run, int way)
{
    auto price = run("price", [] { return Price(); });
    co_await run.signal<int>("go");
    bool refund = false;
    try {
        if (way == 0)
            co_await price;
        else if (way == 1)
            co_await run.apply<account>(5);
        else if (co_await run("ask bank", ask_bank) < 0)
            throw std::runtime_error("no");
    } catch (std::exception const&) {
        refund = true;
    }
    if (refund)
        co_await run("refund", [](step_info const& info) { did(info); });
    co_return refund ? "refunded" : "sold";
}

workflow<int> collect(steps& run, int periods)
{
    int sum = 0;
    for (int i = 0; i != periods; ++i) {
        auto order = run.signal<int>("order");
        auto end = run.sleep(1s);
        if (co_await run.first(order, end) == 0)
            sum = 10 * sum + co_await order;
    }
    co_return sum;
}
/// Waits that nobody looks at, and a new round before a signal was taken.
workflow<int> rounds(steps& run, int round, int sum)
{
    run.signal<int>("number");
    auto const stop = run.signal<int>("stop");
    auto const next = run.sleep(1s);
    if (co_await run.first(stop, next) == 0)
        co_return sum;
    co_await run.sleep(1s);
    if (round % 2 == 0)
        sum += co_await run.signal<int>("number");
    co_await run.again(rounds, round + 1, sum);
}
workflow<long> cents(steps& run)
{
    auto const n = co_await run.signal<long>("cents");
    co_return n + co_await run.signal<int>("cents");
}

workflow<std::string> visit(steps& run)
{
    std::string waits;
    co_await run("enter", one).undo("leave", undo_well);
    for (int i = 0; i != 3; ++i)
        try {
            co_await run.sleep(1h);
            waits += "slept ";
        } catch (workflow_cancelled const&) {
            waits += "cancelled ";
        }
    co_await run("close the gate", one);
    auto const light = run("switch the lights off", one);
    auto const late = run.sleep(1h);
    if (co_await run.first(light, late) == 0)
        co_return waits;
    co_return "late";
}

workflow<void> writes(steps& run)
{
    co_await run("write", [](step_info const& info) { did(info); });
}

workflow<int> shorter(steps& run)
{
    co_await run("first", one);
    if (!out->changed)
        co_await run("second", one);
    if (!out->changed)
        co_await run.signal<int>("end");
    co_return 1;
}

workflow<int> newer(steps& run)
{
    if (run.version() < 2)
        co_await run.signal<int>("old");
    else
        co_await run.signal<int>("new");
    co_return static_cast<int>(run.version());
}

workflow<int> writes_beside(steps& run)
{
    int local = 0;
    co_await run("write", [&local] { ++local; });
    if (local == 1)
        co_await run.signal<int>("end");
    co_return 1;
}

workflow<int> sleeper(steps& run)
{
    co_await run.sleep(24h);
    co_return 1;
}

void begin(shop& s, std::string const& id, auto f, auto... args)
{
    bool begun = false;
    s.now()->async_start(id, f, args...)([&](error_code ec, bool) { begun = !ec; });
    s.until([&] { return begun; });
}

} // namespace

TEST_CASE("workflow: D3 D4 D5 D8 what steps gave is the same after a restart", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("results", 1, results); });
    begin(s, "1", results);
    SECTION("without one") {}
    SECTION("with one")
    {
        s.crash();
    }
    CHECK(s.result("1").get<std::string>() == "'fail' failed: no 0");
}

TEST_CASE("workflow: D29 D30 D31 D32 signals", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("signals", 1, signals); });
    begin(s, "1", signals);
    s.now()->async_signal("1", "a", 1, ignore); // Nobody waits for it yet.
    s.now()->async_signal_once("key", "1", "a", 2, ignore);
    s.now()->async_signal_once("key", "1", "a", 2, ignore); // Its sender got no answer.
    s.now()->async_signal("1", "a", 3, ignore);
    s.now()->async_signal("1", "b", 4, ignore);
    s.machines.run_for(5s);
    s.now()->async_signal("1", "in time", 5, ignore); // It was 3 s too late.
    CHECK(s.result("1").get<std::string>() == "1 123 4");
}

TEST_CASE("workflow: D13 D14 D15 D16 D17 results are taken as they came the first time",
          "[workflow][sim]")
{
    for (int crash = 1; crash != 40; ++crash) {
        CAPTURE(crash);
        shop s([](sim_workflows& f) { f.add("race", 1, as_they_come); });
        begin(s, "1", as_they_come);
        s.machines.run_for(crash * 100us);
        s.crash();
        CHECK(s.result("1").get<std::string>().size() == 3);
        for (auto const& [key, times] : out->effects)
            CHECK(times <= 2);
    }
}

TEST_CASE("workflow: what this program cannot read or do is no failure of a step",
          "[workflow][sim]")
{
    auto const add = [](sim_workflows& f) {
        static int bank = 5;
        f.provide(bank);
        f.keep<account, int>("account");
        f.add("refunding", 1, refunding<int>);
    };
    shop s(add);
    for (int way = 0; way != 3; ++way)
        s.now()->async_start(std::to_string(way), refunding<int>, way)(ignore);
    s.machines.run_for(10ms);
    s.add_ = [](sim_workflows& f) { f.add("refunding", 1, refunding<std::string>); };
    s.crash();
    for (int way = 0; way != 3; ++way)
        s.now()->async_signal(std::to_string(way), "go", 0, ignore);
    s.machines.run_for(10ms);
    auto const list = s.now()->list();
    REQUIRE(list.size() == 3);
    CHECK(list[0].parked == "the result of 'price' has another type than when it was written");
    CHECK(list[1].parked.find("this program keeps no state of type") == 0);
    CHECK(list[2].parked.find("step 'ask bank' cannot be done: no service of type") == 0);
    s.add_ = add;
    s.crash();
    for (int way = 0; way != 3; ++way)
        CHECK(s.result(std::to_string(way)).get<std::string>() == "sold");
    CHECK(out->order.empty());
}

TEST_CASE("workflow: every signal reaches the first that wants it", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("collect", 1, collect);
        f.add("rounds", 1, rounds);
        f.add("cents", 1, cents);
    });
    bool const crash = GENERATE(false, true);
    auto const later = [&](std::chrono::nanoseconds d) {
        s.machines.run_for(d);
        if (crash)
            s.crash();
    };
    SECTION("though waits before were given up")
    {
        begin(s, "1", collect, 9);
        later(2500ms);
        s.now()->async_signal("1", "order", 1, ignore);
        later(100ms);
        s.now()->async_signal("1", "order", 2, ignore);
        s.now()->async_signal("1", "order", 3, ignore);
        later(2500ms);
        s.now()->async_signal("1", "order", 4, ignore);
        CHECK(s.result("1", 20s).get<int>() == 1234);
    }
    SECTION("though the workflow began again")
    {
        begin(s, "1", rounds, 1, 0);
        for (int const i : {1, 20, 300}) {
            s.now()->async_signal("1", "number", i, ignore);
            later(300ms);
        }
        s.machines.run_for(12600ms);
        s.now()->async_signal("1", "stop", 0, ignore); // The workflow sleeps.
        CHECK(s.result("1", 5s).get<int>() == 321);
    }
    SECTION("though one of another type came before")
    {
        begin(s, "1", cents);
        s.now()->async_signal("1", "cents", 5, ignore);
        later(10ms);
        auto const failing = s.now()->list().at(0).failing;
        REQUIRE(failing.size() == 1);
        CHECK(failing[0].name == "signal cents");
        s.now()->async_signal("1", "cents", 60L, ignore);
        CHECK(s.result("1").get<long>() == 65);
    }
}

TEST_CASE("workflow: who is cancelled cleans up by several steps", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("visit", 1, visit); });
    begin(s, "1", visit);
    s.machines.run_for(61min);
    s.now()->async_cancel("1", ignore);
    s.now()->async_cancel("1", ignore); // Its sender got no answer.
    CHECK(s.result("1", 61min).get<std::string>() == "slept cancelled slept ");
    CHECK(out->order.empty());
}

TEST_CASE("workflow: an id begins once, though its result is forgotten", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("writes", 1, writes); }, false, 10);
    for (int i = 0; i != 400; ++i) {
        if (i % 100 == 50)
            s.crash();
        begin(s, std::to_string(i), writes);
        s.result(std::to_string(i));
    }
    CHECK(s.now()->list().empty());
    std::optional<error_code> forgotten;
    s.now()->async_result("0", [&](error_code ec, workflow_result const&) { forgotten = ec; });
    int begun = 0, answers = 0;
    for (int i = 0; i != 400; ++i)
        s.now()->async_start(std::to_string(i), writes)([&](error_code ec, bool b) {
            CHECK(!ec);
            begun += b;
            ++answers;
        });
    s.until([&] { return answers == 400; });
    CHECK(begun == 0);
    CHECK(forgotten == errc::result_forgotten);
    CHECK(out->order.size() == 400);
}

TEST_CASE("workflow: results are forgotten though few ids are kept", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("writes", 1, writes); }, false, 10, 1);
    for (int i = 0; i != 300; ++i) {
        begin(s, std::to_string(i), writes);
        s.result(std::to_string(i));
    }
    std::optional<error_code> forgotten;
    s.now()->async_result("150", [&](error_code ec, workflow_result const&) { forgotten = ec; });
    s.until([&] { return forgotten.has_value(); });
    CHECK(forgotten == errc::result_forgotten);
    begin(s, "0", writes); // Its id is free again.
    s.result("0");
    CHECK(out->order.size() == 301);
}

TEST_CASE("workflow: D37 an undo that fails keeps no other from its work", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("undone", 1, undone); });
    begin(s, "1", undone);
    CHECK(s.result("1").error() == "'fail' failed: no; undoing it, 'back b' failed: stuck");
    CHECK(out->order == std::vector<std::string>{"back c", "back b", "back a"});
}

TEST_CASE("workflow: D23 D24 a program that ends before its journal", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("shorter", 1, shorter); });
    begin(s, "1", shorter);
    s.machines.run_for(1s);
    out->changed = true;
    s.crash();
    REQUIRE(s.report.parked.size() == 1);
    CHECK(s.report.parked[0].parked == "the program ends before its journal does");
    out->changed = false;
    s.crash();
    CHECK(s.report.parked.empty());
}

TEST_CASE("workflow: D26 old ones keep to the old way", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("newer", 1, newer); });
    begin(s, "old", newer);
    s.add_ = [](sim_workflows& f) { f.add("newer", 2, newer); };
    s.crash();
    begin(s, "new", newer);
    for (auto const* const id : {"old", "new"})
        s.now()->async_signal(id, id, 0, ignore);
    CHECK(s.result("old").get<int>() == 1);
    CHECK(s.result("new").get<int>() == 2);
}

TEST_CASE("workflow: D28 a variable that a step writes is found", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("writes", 1, writes_beside); });
    begin(s, "1", writes_beside);
    s.machines.run_for(1s);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked.find("replayed from its journal it does something else") == 0);
}

TEST_CASE("workflow: D20 D21 the machine's clock jumps while it sleeps", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("sleeper", 1, sleeper); });
    begin(s, "1", sleeper);
    SECTION("ahead, since the machine was suspended")
    {
        s.clock_ahead = 72h;
        CHECK(s.result("1", 61s).get<int>() == 1);
    }
    SECTION("back")
    {
        s.clock_ahead = -2h;
        s.machines.run_for(23h + 59min);
        CHECK(s.now()->list().size() == 1);
        CHECK(s.result("1", 2min).get<int>() == 1);
    }
}
