// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/this_coro.hpp>

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

/// What the bank has booked, by idempotency key.
std::map<std::string, long> booked;

/// How a charge and its workflow go.
enum class course { succeeds, throws, once, retried, cancelled };

asio::awaitable<void> charge(step_info info, long cents, bool throws)
{
    did(info);
    co_await pause(2ms);
    booked[info.key] = cents;
    co_await pause(2ms);
    if (throws)
        throw std::runtime_error("no answer");
}
asio::awaitable<void> refund(step_info info, long cents)
{
    did(info);
    co_await pause(2ms);
    if (auto const found = booked.find(info.undoes);
        found != booked.end() && found->second == cents)
        booked.erase(found);
}
int reserve(step_info const& info)
{
    CHECK(info.undoes.empty());
    return did(info);
}
void release(step_info const& info, int)
{
    CHECK(info.undoes.ends_with("/reserve/0"));
    did(info);
}

workflow<void> buy(steps& run, course how)
{
    co_await run("reserve", reserve).undo("release", release);
    auto const paid = run("charge", charge, 1999, how == course::throws || how == course::retried)
                          .undo_even_if_failed("refund", refund, 1999);
    if (how == course::once)
        paid.once();
    if (how == course::retried)
        paid.retry({.attempts = 2, .backoff = {.first = 2ms}});
    co_await paid;
    if (how == course::cancelled)
        co_await run.signal<int>("never");
    throw std::runtime_error("sold out");
}

TEST_CASE("workflow: a step with an unknown outcome is undone, whenever the process dies",
          "[workflow][sim]")
{
    auto const how = GENERATE(course::succeeds, course::throws, course::once, course::retried,
                              course::cancelled);
    booked.clear();
    shop s([](sim_workflows& f) { f.add("buy", 1, buy); });
    int moment = 0;
    for (bool ended = false; !ended; ++moment) {
        INFO("course " << static_cast<int>(how) << ", moment " << moment);
        auto const id = std::to_string(moment);
        out->order.clear();
        s.now()->async_start(id, buy, how)(ignore);
        s.until([] { return !out->order.empty(); });
        if (how == course::cancelled) {
            s.until([] { return out->order.back() == "charge"; });
            s.now()->async_cancel(id, ignore);
        }
        s.machines.run_for(moment * 200us);
        ended = s.now()->list().empty();
        s.crash();
        if (how == course::cancelled) // The crash may have lost the first one.
            s.now()->async_cancel(id, ignore);
        CHECK(s.result(id).failed());
        CHECK(booked.empty());
        auto order = out->order;
        order.erase(std::unique(order.begin(), order.end()), order.end());
        // The start of a step that runs once may be on disk although it has not run.
        if (how == course::once && order.at(1) != "charge")
            order.insert(order.begin() + 1, "charge");
        CHECK(order == std::vector<std::string>{"reserve", "charge", "refund", "release"});
    }
    CHECK(moment > 20);
}

workflow<void> forgiving(steps& run)
{
    try {
        co_await run("charge", charge, 1, true).undo_even_if_failed("refund", refund, 1);
    } catch (step_failed const&) { // It completes without the payment.
    }
}
workflow<void> ordinary(steps& run)
{
    co_await run("charge", charge, 1, true).undo("refund", [](step_info const& i) { did(i); });
}

TEST_CASE("workflow: a failed step stays if its workflow completes, or if its undo is ordinary",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("forgiving", 1, forgiving);
        f.add("ordinary", 1, ordinary);
    });
    s.now()->async_start("1", forgiving)(ignore);
    s.now()->async_start("2", ordinary)(ignore);
    s.until([] { return out->order.size() == 2; });
    CHECK_FALSE(s.result("1").failed());
    CHECK(s.result("2").failed());
    CHECK(out->order.size() == 2);
}

/// Its first attempt fails at once. The second one cannot be stopped, and books after a minute.
asio::awaitable<void> charge_late(step_info info)
{
    if (did(info) == 1)
        throw std::runtime_error("busy");
    co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
    co_await pause(1min);
    booked[info.key] = 5;
}
workflow<void> late(steps& run, bool watched)
{
    step_retry const how{
        .attempts = 2, .backoff = {.first = 1ms}, .silence_max = watched ? 1s : 0s};
    try {
        co_await run("charge", charge_late).retry(how).undo_even_if_failed("refund", refund, 5);
    } catch (step_failed const&) { // It sleeps first, and has no coroutine meanwhile.
    }
    co_await run.sleep(1s);
    throw std::runtime_error("not paid");
}

TEST_CASE("workflow: an undo waits for an attempt that was stopped or given up", "[workflow][sim]")
{
    bool const watched = GENERATE(false, true);
    booked.clear();
    shop s([](sim_workflows& f) { f.add("late", 1, late); });
    s.now()->async_start("1", late, watched)(ignore);
    s.until([] { return out->order.size() == 2; });
    if (!watched)
        s.now()->async_give_up("1", "charge", ignore);
    s.machines.run_for(30s);
    CHECK(out->order.size() == 2);
    REQUIRE(s.now()->list().size() == 1);
    auto const status = s.now()->list().front();
    CHECK(status.waits_for == std::vector<std::string>{"refund"});
    CHECK(status.obstacles == std::vector<std::string>{"an attempt of 1/charge/0 still runs"});
    if (GENERATE(false, true))
        s.crash(); // That ends the attempt too.
    CHECK(s.result("1", 1min).error() == "not paid");
    s.machines.run_for(1min);
    CHECK(booked.empty());
    CHECK(out->order == std::vector<std::string>{"charge", "charge", "refund"});
}

void refuse(step_info const& info)
{
    did(info);
    throw std::runtime_error("the bank is down");
}
workflow<void> stubborn(steps& run, int which)
{
    auto const paid = run("charge", [] {});
    if (which == 0)
        paid.undo("refund", refuse);
    else if (which == 1)
        paid.undo("refund", refuse).retry({.attempts = 2, .backoff = {.longest = 10s}});
    else if (which == 2)
        paid.retry({.backoff = {.first = 1ms, .longest = 1ms}})
            .undo_even_if_failed("refund", refuse);
    else if (which == 3)
        paid.undo("refund", refuse, {.attempts = 4}).retry({.attempts = 9});
    else
        paid.undo_even_if_failed("refund", {.attempts = 4}, refuse);
    co_await paid;
    throw std::runtime_error("sold out");
}

TEST_CASE("workflow: an undo pauses no longer than its step, unless it has its own options",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("stubborn", 1, stubborn); });
    for (int which = 0; which != 5; ++which)
        s.now()->async_start(std::to_string(which), stubborn, which)(ignore);
    s.machines.run_for(10min);
    CHECK(out->effects["0/refund/0"] < 30);   // Up to five minutes.
    CHECK(out->effects["1/refund/0"] > 60);   // Up to 10 s, and without an end.
    CHECK(out->effects["2/refund/0"] < 1500); // Up to a second: half of it on average.
    CHECK(out->effects["2/refund/0"] > 600);
    for (std::string const id : {"3", "4"}) {
        CHECK(s.result(id).error() == "sold out; undoing it, 'refund' failed: the bank is down");
        CHECK(out->effects[id + "/refund/0"] == 4);
    }
}

/// What a workflow ends with that does not fit a record.
enum class excess { result, arguments, error };

workflow<void> next_round(steps&, std::string)
{
    co_return;
}
workflow<std::string> oversized(steps& run, excess what)
{
    co_await run("reserve", reserve).undo("release", release);
    // This step still runs when the coroutine ends. It must have begun, or a failure withdraws it.
    run("charge", charge, 1999, false).undo_even_if_failed("refund", refund, 1999);
    co_await run.sleep(1ms);
    std::string const text(5000, 'x');
    if (what == excess::arguments)
        co_await run.again(next_round, text);
    if (what == excess::error)
        throw std::runtime_error(text);
    co_return text;
}

TEST_CASE("workflow: it is undone if its end is too large, whenever the process dies",
          "[workflow][sim]")
{
    auto const [what, error] = GENERATE(std::pair(excess::result, "its result is"),
                                        std::pair(excess::arguments, "its next round is"),
                                        std::pair(excess::error, "its error is"));
    booked.clear();
    shop s(
        [](sim_workflows& f) {
            f.add("oversized", 1, oversized);
            f.add("next round", 1, next_round);
        },
        true, 1000, 1000, {}, 4096);
    int moment = 0;
    for (bool ended = false; !ended; ++moment) {
        CAPTURE(error, moment);
        auto const id = std::to_string(moment);
        out->order.clear();
        s.now()->async_start(id, oversized, what)(ignore);
        s.until([] { return !out->order.empty(); });
        s.now()->async_signal(id, "unused", 0, ignore);
        s.machines.run_for(moment * 200us);
        ended = s.now()->list().empty();
        s.crash();
        REQUIRE(s.result(id).error() == std::string(error) + " too large for the journal");
        auto order = out->order;
        order.erase(std::unique(order.begin(), order.end()), order.end());
        REQUIRE(order == std::vector<std::string>{"reserve", "charge", "refund", "release"});
        CHECK(booked.empty());
    }
    CHECK(moment > 30);
}

workflow<std::string> longer_now(steps& run)
{
    co_await run("charge", charge, 1, false).undo_even_if_failed("refund", refund, 1);
    if (out->changed)
        co_await run("reserve", reserve);
    co_return std::string(5000, 'x');
}

TEST_CASE("workflow: one whose result was too large is parked if a new program continues it",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("longer", 1, longer_now); }, true, 10, 10, {}, 4096);
    s.now()->async_start("1", longer_now)(ignore);
    s.until([] { return out->order.size() == 2; });
    out->changed = true;
    s.crash();
    REQUIRE(s.report.parked.size() == 1);
    CHECK(s.report.parked[0].parked == "it had ended, and the program waits for 'reserve'");
    out->changed = false;
    s.crash();
    CHECK(s.result("1").failed());
    CHECK(out->order == std::vector<std::string>{"charge", "refund", "refund"});
}

} // namespace

namespace {

void fail_without_text()
{
    throw std::runtime_error("");
}
workflow<void> never_undone(steps& run)
{
    co_await run("step", [] {}).undo("undo", fail_without_text);
    throw std::runtime_error("no");
}

} // namespace

TEST_CASE("workflow: calls before the end of the opening deny no workflow", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("never undone", 1, never_undone); });
    s.now()->async_start("1", never_undone)(ignore);
    s.machines.run_for(1s);
    s.now()->async_terminate("1", "enough", ignore);
    s.now()->async_close([](error_code) {});
    s.machines.run_for(1s);

    sim_workflows flows(*out->here, {.directory = "orders", .wall_clock = [] { return 1; }});
    std::map<std::string, error_code> ends;
    auto const note = [&](char const* call) {
        return [&ends, call](error_code ec, auto const&) { ends[call] = ec; };
    };
    flows.async_result("1", note("too early"));
    flows.async_open(note("open"));
    flows.async_result("1", note("known"));
    flows.async_result("2", note("unknown"));
    flows.async_give_up("1", "undo", note("give up"));
    s.machines.run_for(1s);
    CHECK(ends.at("too early") == errc::closed);
    CHECK(!ends.at("known"));
    CHECK(ends.at("unknown") == errc::result_forgotten);
    CHECK(ends.at("give up") == errc::closed);
}

TEST_CASE("workflow: an undo that fails without a text is listed, and can be given up",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("never undone", 1, never_undone); });
    s.now()->async_start("1", never_undone)(ignore);
    s.machines.run_for(1min);
    CHECK(s.now()->list().at(0).failing.size() == 1);
    std::optional<bool> found;
    s.now()->async_give_up("1", "undo", [&](error_code, bool b) { found = b; });
    s.until([&] { return found.has_value(); });
    REQUIRE(*found);
    CHECK(s.result("1").error() == "no; undoing it, 'undo' failed: an exception");
}
