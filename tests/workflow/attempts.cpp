// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/detail/result_waiters.hpp>
#include <perdure/workflow/detail/workflow_timers.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

asio::awaitable<void> kill_process(step_info info)
{
    did(info);
    out->changed = true;
    co_await pause(1h);
}
workflow<void> killer(steps& run)
{
    co_await run("kill", kill_process);
}

asio::awaitable<void> take_long(step_info info)
{
    did(info);
    co_await pause(15ms);
}
workflow<void> slow(steps& run)
{
    co_await run("take long", take_long);
}

} // namespace

TEST_CASE("workflow: one that kills its process is found, and the others go on", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("killer", 1, killer);
        f.add("slow", 1, slow);
    });
    s.now()->async_start("killer", killer)(ignore);
    for (auto const* const id : {"a", "b", "z"})
        s.now()->async_start(id, slow)(ignore);
    int deaths = 0;
    auto const live = [&](std::chrono::nanoseconds d) {
        for (auto const end = s.machines.now() + d; s.machines.now() < end;) {
            s.machines.run_for(10ms);
            if (std::exchange(out->changed, false)) {
                ++deaths;
                s.crash();
            }
        }
    };
    auto const parked = [&] {
        std::vector<std::string> ids;
        for (auto const& status : s.now()->list())
            if (!status.parked.empty())
                ids.push_back(status.id);
        return ids;
    };
    live(1s);
    CHECK(deaths == 5);
    CHECK(parked() == std::vector<std::string>{"killer"});
    for (auto const* const id : {"a", "b", "z"})
        CHECK_FALSE(s.result(id).failed());
    live(60s); // It is tried again after 1 s, 4 s, 16 s, ...
    CHECK(deaths == 8);
    CHECK(parked() == std::vector<std::string>{"killer"});
    auto const begun = out->effects["killer/kill/0"];
    s.now()->async_signal("killer", "again", 0, ignore); // Somebody believes in it.
    s.machines.run_for(2min);
    CHECK(out->effects["killer/kill/0"] == begun + 1); // Not again when its time is over.
}

namespace {

workflow<int> patient(steps& run)
{
    auto const value = co_await run.signal<int>("go");
    co_await run("take long", take_long);
    co_return value;
}

} // namespace

TEST_CASE("workflow: those that only waited when the process died are not suspected",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("patient", 1, patient); });
    std::vector<std::string> ids;
    for (int i = 0; i != 30; ++i)
        ids.push_back(std::to_string(i));
    for (auto const& id : ids)
        s.now()->async_start(id, patient)(ignore);
    for (int i = 0; i != 4; ++i) {
        s.machines.run_for(100ms);
        s.crash();
    }
    auto const all_end_within = [&](std::chrono::nanoseconds limit) {
        auto const begin = s.machines.now();
        for (auto const& id : ids)
            CHECK_FALSE(s.result(id).failed());
        CHECK(s.machines.now() - begin < limit);
    };
    for (auto const& id : ids)
        s.now()->async_signal(id, "go", 1, ignore);
    SECTION("they begin together")
    {
        all_end_within(500ms);
    }
    SECTION("nor does one of them wait longer than the one before it takes")
    {
        s.machines.run_for(5ms); // Their steps have begun.
        s.crash();
        all_end_within(1500ms);
    }
}

namespace {

/// Fails until it was tried often enough.
asio::awaitable<int> flaky(step_info info, int needed)
{
    did(info);
    co_await pause(1ms);
    if (static_cast<int>(info.attempt()) < needed)
        throw std::runtime_error("attempt " + std::to_string(info.attempt()));
    co_return needed;
}
asio::awaitable<int> silent(step_info info, int signs)
{
    did(info);
    for (int i = 0; i != signs; ++i) {
        co_await pause(900ms);
        info.alive();
    }
    if (info.attempt() == 1)
        co_await pause(1h);
    co_return signs;
}

workflow<int> persistent(steps& run, int needed)
{
    co_return co_await run("flaky", flaky, needed)
        .retry({.attempts = 4, .backoff = {.first = 10min, .factor = 1, .longest = 10min}});
}
/// The card is declined after two failures that may pass.
template <class Error>
void charge_card(step_info const& info)
{
    did(info);
    if (info.attempt() == 1)
        throw std::runtime_error("no code");
    throw Error(info.attempt() == 2 ? errc::overloaded : errc::too_large);
}
struct std_error : std::system_error {
    explicit std_error(errc e) : std::system_error(make_error_code(e)) {}
};
workflow<void> declined(steps& run, bool judges, bool is_std)
{
    auto* const f = is_std ? charge_card<std_error> : charge_card<boost::system::system_error>;
    co_await run("charge", f).retry({.attempts = 10, .judge = judges ? judge : nullptr});
}
workflow<int> impatient(steps& run, int signs)
{
    co_return co_await run("silent", silent, signs).retry({.attempts = 2, .silence_max = 1s});
}
workflow<void> careful(steps& run)
{
    co_await run("take long", take_long).once();
}

} // namespace

TEST_CASE("workflow: a step is tried again, and no restart shortens the pauses", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("persistent", 1, persistent); });
    SECTION("until it succeeds")
    {
        s.now()->async_start("1", persistent, 3)(ignore);
        s.machines.run_for(1s);
        auto const failing = s.now()->list().at(0).failing;
        REQUIRE(failing.size() == 1);
        CHECK(failing[0].name == "flaky");
        CHECK(failing[0].failed == 1);
        CHECK(failing[0].error == "attempt 1");
        for (int i = 0; i != 5; ++i) {
            s.crash();
            s.machines.run_for(100ms);
        }
        CHECK(out->order.size() < 4); // A pause may be short by chance.
        CHECK(s.result("1", 30min).get<int>() == 3);
        CHECK(out->order.size() == 3);
    }
    SECTION("as often as it may")
    {
        s.now()->async_start("1", persistent, 9)(ignore);
        s.machines.run_for(1ms);
        CHECK(s.result("1", 1h).error() == "'flaky' failed: attempt 4");
        s.crash();
        s.machines.run_for(1h);
        CHECK(out->order.size() == 4);
    }
}

TEST_CASE("workflow: an error that the policy calls final ends the attempts", "[workflow][sim]")
{
    bool const judges = GENERATE(false, true), is_std = GENERATE(false, true);
    shop s([](sim_workflows& f) { f.add("declined", 1, declined); });
    s.now()->async_start("1", declined, judges, is_std)(ignore);
    s.machines.run_for(1ms);
    CHECK(s.result("1", 1h).failed());
    CHECK(out->order.size() == (judges ? 3 : 10));
}

TEST_CASE("workflow: who is cancelled does not wait for another attempt", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("persistent", 1, persistent); });
    s.now()->async_start("1", persistent, 9)(ignore);
    s.machines.run_for(10ms);
    CHECK(s.now()->list().at(0).failing.size() == 1); // It pauses for minutes.
    s.now()->async_cancel("1", ignore);
    CHECK(s.result("1", 100ms).error() == "the workflow was cancelled");
    CHECK(out->order.size() == 1);
    bool closed = false;
    s.now()->async_close([&](error_code) { closed = true; });
    s.until([&] { return closed; });
    CHECK(s.now()->list().empty());
}

TEST_CASE("workflow: an attempt without a sign of life is stopped", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("impatient", 1, impatient); });
    s.now()->async_start("1", impatient, 5)(ignore);
    s.machines.run_for(5s); // Five signs.
    CHECK(out->order.size() == 1);
    CHECK(s.result("1", 20s).get<int>() == 5);
    CHECK(out->order.size() == 2);
}

TEST_CASE("workflow: a step that is to be done once is never begun again", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("careful", 1, careful); });
    int interrupted = 0;
    for (int crash = 1; crash != 40; ++crash) {
        auto const id = std::to_string(crash);
        bool begun = false;
        s.now()->async_start(id, careful)([&](error_code ec, bool) { begun = !ec; });
        s.until([&] { return begun; });
        s.machines.run_for(crash * 500us);
        s.crash();
        auto const r = s.result(id);
        if (r.failed()) {
            CHECK(r.error() == "'take long' failed: the process died while it ran, and it is to be "
                               "done once");
            ++interrupted;
        }
    }
    CHECK(interrupted > 10);
    for (auto const& [key, times] : out->effects)
        CHECK(times == 1);
}

TEST_CASE("workflow: stopping in good order makes no suspects", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("killer", 1, killer); });
    s.now()->async_start("1", killer)(ignore);
    for (int i = 0; i != 10; ++i) {
        s.machines.run_for(10ms);
        CHECK(std::exchange(out->changed, false)); // Its step began.
        bool closed = false;
        s.now()->async_close([&](error_code ec) {
            CHECK(!ec);
            closed = true;
        });
        s.until([&] { return closed; });
        s.crash();
        CHECK(s.report.parked.empty());
    }
}

namespace {

int buy_one()
{
    return 1;
}
/// Fails for an hour, or for ever.
void give_back(step_info const& info, int)
{
    did(info);
    if (!out->changed)
        throw std::runtime_error("the bank is down");
}
workflow<void> sold_out(steps& run)
{
    co_await run("first", buy_one).undo("back", give_back);
    co_await run("second", buy_one).undo("second back", give_back);
    throw std::runtime_error("sold out");
}

} // namespace

TEST_CASE("workflow: an undo is done again until it succeeds, or an operator gives it up",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("sold out", 1, sold_out); });
    s.now()->async_start("1", sold_out)(ignore);
    for (int i = 0; i != 6; ++i) {
        s.machines.run_for(10min);
        s.crash();
    }
    s.machines.run_for(1s);
    auto const failing = s.now()->list().at(0).failing;
    REQUIRE(failing.size() == 1);
    CHECK(failing[0].name == "second back");
    CHECK(failing[0].failed > 10);
    CHECK(failing[0].error == "the bank is down");
    CHECK(out->effects.size() == 1); // What was done before waits.
    SECTION("until it succeeds")
    {
        out->changed = true;
        CHECK(s.result("1", 6min).error() == "sold out");
    }
    SECTION("or somebody gives it up")
    {
        std::optional<bool> wrong, right;
        s.now()->async_give_up("1", "back", [&](error_code, bool b) { wrong = b; });
        s.now()->async_give_up("1", "second back", [&](error_code, bool b) { right = b; });
        s.until([&] { return wrong && right; });
        CHECK_FALSE(*wrong);
        CHECK(*right);
        out->changed = true;
        CHECK(s.result("1", 6min).error() ==
              "sold out; undoing it, 'second back' failed: the bank is down");
    }
    CHECK(out->effects.size() == 2);
}

namespace {

/// Fails once. Then it takes effect, and nobody hears of that.
asio::awaitable<void> pay(step_info info)
{
    if (did(info) == 1)
        throw std::runtime_error("busy");
    if (!std::exchange(out->changed, true))
        co_await pause(1h);
}
void pay_back(step_info const& info)
{
    did(info);
}
workflow<void> stopped(steps& run)
{
    run("pay", pay).undo("pay back", pay_back).retry({.attempts = 9, .backoff = {.first = 1ms}});
    co_await run.signal<int>("stop");
    throw std::runtime_error("stopped");
}

/// Calls what somebody else does meanwhile.
std::function<void()> meanwhile;

int order(step_info const& info, bool succeeds)
{
    if (did(info) != 1) {
        out->changed = true;
        if (succeeds)
            return 1;
        meanwhile();
    }
    throw std::runtime_error("busy");
}
void cancel_order(step_info const& info, int)
{
    did(info);
}
workflow<void> given_up(steps& run, bool succeeds)
{
    auto const ordered = run("order", order, succeeds).undo("cancel order", cancel_order);
    ordered.retry({.attempts = 9, .backoff = {.first = 1ms}});
    run("take long", take_long);
    co_await run.signal<int>("stop");
    co_await ordered;
    throw std::runtime_error("stopped");
}

} // namespace

TEST_CASE("workflow: an effect is undone though the process died before a later attempt ended",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("stopped", 1, stopped); });
    s.now()->async_start("1", stopped)(ignore);
    s.until([] { return out->changed; });
    s.now()->async_signal("1", "stop", 0, ignore);
    s.machines.run_for(100ms);
    s.crash();
    CHECK(s.result("1").error() == "stopped");
    CHECK(out->order == std::vector<std::string>{"pay", "pay", "pay", "pay back"});
}

TEST_CASE("workflow: a step is given up at the moment at which it ends", "[workflow][sim]")
{
    bool const succeeds = GENERATE(false, true);
    shop s([](sim_workflows& f) { f.add("given up", 1, given_up); });
    std::optional<bool> found;
    meanwhile = [&] {
        s.now()->async_give_up("1", "order", [&](error_code, bool b) { found = b; });
    };
    s.now()->async_start("1", given_up, succeeds)(ignore);
    s.until([] { return out->changed; });
    if (succeeds)
        meanwhile();
    s.until([&] { return found.has_value(); });
    CHECK(*found);
    s.now()->async_signal("1", "stop", 0, ignore);
    CHECK(s.result("1").error() == (succeeds ? "stopped" : "'order' failed: busy"));
    CHECK(out->effects.contains("1/cancel order/0") == succeeds); // What succeeded is undone.
}

namespace {

std::string long_text(step_info const& info, std::size_t length)
{
    did(info);
    return std::string(length, 'x');
}
workflow<std::string> talkative(steps& run, std::size_t length)
{
    std::string error;
    try {
        co_await run("talk", long_text, length);
    } catch (step_failed const& e) {
        error = e.what();
    }
    auto const short_one = co_await run("talk", long_text, 10U);
    co_return error + short_one;
}

} // namespace

TEST_CASE("workflow: a result that is too large fails its step alone", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("talkative", 1, talkative); }, false);
    s.now()->async_start("1", talkative, std::size_t{17'000'000})(ignore);
    s.machines.run_for(1ms);
    CHECK(s.result("1").get<std::string>() ==
          "'talk' failed: its result is too large for the journalxxxxxxxxxx");
}

namespace {

int wordy(step_info const& info)
{
    if (info.attempt() == 1) {
        std::string text;
        text.resize(17'000'000, 'x');
        throw std::runtime_error(text);
    }
    return did(info);
}
workflow<int> unshaken(steps& run)
{
    co_return co_await run("wordy", wordy).retry({.attempts = 2});
}

} // namespace

TEST_CASE("workflow: a step is tried again though its error is too large", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("unshaken", 1, unshaken); }, false);
    s.now()->async_start("1", unshaken)(ignore); // The result waits for this start.
    CHECK(s.result("1").get<int>() == 1);
}

namespace {

workflow<std::string> signal_or_sleep(steps& run)
{
    auto const go = run.signal<int>("go");
    auto const late = run.sleep(1s);
    co_await run.first(go, late);
    co_return co_await run("talk", long_text, 1U);
}
workflow<std::size_t> second_wait(steps& run)
{
    auto const text = run.signal<std::string>("text");
    auto const late = run.sleep(10ms);
    co_await run.first(text, late);
    std::string const got = co_await run.signal<std::string>("text");
    co_return got.size();
}
workflow<std::string> long_step_name(steps& run)
{
    std::string const name(5000, 'n');
    co_return co_await run(name, long_text, 1U);
}

} // namespace

TEST_CASE("workflow: it goes on if a sleep ends just when a signal is applied", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("either", 1, signal_or_sleep); }, false);
    s.now()->async_start("1", signal_or_sleep)(ignore);
    s.machines.run_for(800ms);
    s.now()->async_signal("1", "go", 0, ignore);
    s.machines.run_for(50us);
    s.machines.freeze("a"); // So the write and the timer end in one turn of the loop.
    s.machines.run_for(500ms);
    s.machines.thaw("a");
    CHECK(s.result("1").get<std::string>() == "x");
}

TEST_CASE("workflow: the largest signal arrives after a wait has timed out", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("wait", 1, second_wait); }, false, 10, 10, {}, 4096);
    s.now()->async_start("1", second_wait)(ignore);
    s.machines.run_for(100ms);
    std::size_t size = 4096;
    for (bool taken = false; !taken; s.machines.run_for(100ms)) {
        std::string const text(--size, 'x');
        s.now()->async_signal("1", "text", text, [&](error_code ec, bool) { taken = !ec; });
    }
    CHECK(s.result("1").get<std::size_t>() == size);
}

TEST_CASE("workflow: it is parked if the name of a step is too large", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("name", 1, long_step_name); }, false, 10, 10, {}, 4096);
    s.now()->async_start("1", long_step_name)(ignore);
    s.machines.run_for(1s);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked.ends_with("too large for the journal"));
}

namespace {

void always_fails()
{
    throw std::runtime_error("no");
}
/// Mistakes another `co_await` for another attempt. It gives up at last, so that the test ends.
workflow<void> awaits_again(steps& run)
{
    auto const failed = run("fail", always_fails);
    for (int i = 0; i != 20'000; ++i)
        try {
            co_await failed;
        } catch (step_failed const&) { // Once more.
        }
}

} // namespace

TEST_CASE("workflow: a loop that awaits a failed step again is parked", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("again", 1, awaits_again); }, false);
    s.now()->async_start("1", awaits_again)(ignore);
    s.machines.run_for(1s);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked ==
          "it catches the failure of 'fail' in a loop that never waits");
}

namespace {

workflow<void> signal_or_month(steps& run, int rounds)
{
    auto const go = run.signal<int>("go");
    auto const late = run.sleep(30 * 24h);
    co_await run.first(go, late);
    if (rounds != 1)
        co_await run.again(signal_or_month, rounds - 1);
}

} // namespace

TEST_CASE("workflow: no timer outlives its round", "[workflow][sim]")
{
    simulation::cluster machines(1);
    std::shared_ptr<sim_workflows> flows;
    int readings = 0;
    machines.add("a", [&](world const& w) {
        workflow_options o{.directory = "orders"};
        o.wall_clock = [&] {
            ++readings;
            return (machines.now() + 1s).count();
        };
        flows = std::make_shared<sim_workflows>(w, std::move(o));
        flows->add("either", 1, signal_or_month);
        flows->async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
        return flows;
    });
    machines.run_for(1s);
    flows->async_start("1", signal_or_month, 2)(ignore);
    for (int round = 0; round != 2; ++round) {
        machines.run_for(1s);
        flows->async_signal("1", "go", 0, ignore);
    }
    machines.run_for(1s);
    CHECK(flows->counters().completed == 1);
    readings = 0;
    machines.run_for(1h);
    CHECK(readings == 0); // Any timer makes it read the clock once a minute.
}

TEST_CASE("workflow: cancelled waits for a result do not pile up", "[workflow][sim]")
{
    shop s([](sim_workflows&) {});
    detail::result_waiters waiters;
    std::vector<detail::waiting<workflow_result>> all;
    for (int i = 0; i != 200; ++i) {
        all.push_back(detail::make_waiting<workflow_result>(
            [](error_code, workflow_result const&) {}, out->here->get_executor()));
        waiters.add("1", all.back());
        if (i != 0)
            all.back()->cancel_all();
    }
    CHECK(all[0].use_count() == 2);
    CHECK(all[150].use_count() == 1);
}

TEST_CASE("workflow: a backlog of signals keeps its numbers and keys in the next round",
          "[workflow]")
{
    using kind = detail::workflow_command::kind;
    detail::workflow_journals journals;
    journals.apply({.what = kind::begin, .id = "1", .format = 2});
    auto const send = [&](std::uint32_t key) {
        detail::workflow_entry const e{.what = detail::workflow_entry::kind::signal,
                                       .name = "item",
                                       .error = std::to_string(key)};
        return journals.apply({.id = "1", .entry = e}).place;
    };
    for (std::uint32_t key = 1; key <= 100; ++key)
        CHECK(send(key) == key);
    CHECK(send(3) == 3);
    journals.apply({.what = kind::again, .id = "1", .heard = {{"item", 10U}}});
    CHECK(send(3) == 0);
    CHECK(send(50) == 40);
    CHECK(send(101) == 91);
    CHECK(journals.living().at("1").entries.back().number == 90);
}

TEST_CASE("workflow: a former leader frees its timers in slices", "[workflow]")
{
    detail::workflow_timers timers;
    timers.observe({});
    for (int i = 0; i != 100; ++i)
        timers.add({.id = std::to_string(i)}, 0);
    timers.clear();
    CHECK(!timers.has_due());
    int slices = 0;
    for (; timers.has_cleared(); ++slices) {
        std::ptrdiff_t budget = 50;
        timers.free_some(budget);
    }
    CHECK(slices == 4);
}

namespace {

/// Its first attempt fails at once, and later ones take some time.
asio::awaitable<void> book(step_info info, bool succeeds)
{
    if (did(info) != 1) {
        co_await pause(5ms);
        if (succeeds)
            co_return;
    }
    throw std::runtime_error("busy");
}
asio::awaitable<void> cancel_booking(step_info info)
{
    co_await pause(100ms);
    did(info);
}
workflow<void> booking(steps& run, bool succeeds)
{
    auto const booked = run("book", book, succeeds).undo("cancel booking", cancel_booking);
    booked.retry({.attempts = 99, .backoff = {.first = 1ms}});
    try {
        co_await booked;
    } catch (step_failed const&) { // It fails or waits, whatever has become of the step.
    }
    if (!succeeds)
        co_await run.signal<int>("never");
    throw std::runtime_error("sold out");
}

} // namespace

TEST_CASE("workflow: the record of an attempt follows the decision to give its step up",
          "[workflow][sim]")
{
    bool const succeeds = GENERATE(false, true);
    shop s([](sim_workflows& f) { f.add("booking", 1, booking); });
    for (int moment = 0; moment != 60; ++moment) {
        CAPTURE(succeeds, moment);
        auto const id = std::to_string(moment);
        s.events.clear();
        s.now()->async_start(id, booking, succeeds)(ignore);
        s.until([&] { return out->effects[id + "/book/0"] == 2; });
        s.machines.run_for(moment * 100us);
        s.now()->async_give_up(id, "book", ignore);
        s.machines.run_for(1s);
        if (succeeds) {
            bool const is_booked = std::ranges::any_of(s.events, [](workflow_event const& e) {
                return e.kind == workflow_event_kind::step_succeeded;
            });
            CHECK(s.result(id).error() == "sold out");
            CHECK(out->effects.contains(id + "/cancel booking/0") == is_booked);
        } else {
            CHECK(s.now()->list_from(id, 1).at(0).failing.empty());
            std::optional<bool> found;
            s.now()->async_give_up(id, "book", [&](error_code, bool b) { found = b; });
            s.until([&] { return found.has_value(); });
            CHECK(!*found);
        }
    }
}

namespace {

workflow<void> sleeper(steps& run)
{
    co_await run.sleep(10h);
}

} // namespace

TEST_CASE("workflow: a sleep keeps its length if a wrong clock is corrected", "[workflow][sim]")
{
    auto const error = GENERATE(3h, -3h);
    CAPTURE(error.count());
    shop s([](sim_workflows& f) { f.add("sleeper", 1, sleeper); });
    s.machines.run_for(4h);
    for (auto const* const id : {"before", "replayed"})
        s.now()->async_start(id, sleeper)(ignore);
    s.machines.run_for(1s);
    s.clock_ahead = error;
    s.now()->async_start("meanwhile", sleeper)(ignore);
    s.now()->async_signal("replayed", "unused", 0, ignore);
    s.machines.run_for(5min);
    s.clock_ahead = 0h;
    s.machines.run_for(9h + 50min);
    CHECK(s.now()->list().size() == 3);
    s.machines.run_for(10min);
    CHECK(s.now()->list().empty());
}

TEST_CASE("workflow: a sleep keeps its length if its process starts with a slow clock",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("sleeper", 1, sleeper); });
    s.machines.run_for(4h);
    s.now()->async_start("1", sleeper)(ignore);
    s.machines.run_for(1s);
    s.clock_ahead = -3h;
    s.crash();
    s.machines.run_for(5min);
    s.clock_ahead = 0h;
    s.machines.run_for(9h + 50min);
    CHECK(s.now()->list().size() == 1);
    s.machines.run_for(10min);
    CHECK(s.now()->list().empty());
}

namespace {

workflow<int> first_of_none(steps& run)
{
    auto const rest = run.sleep(1min);
    std::vector<step<int>> const none;
    try {
        co_await run.first(none);
    } catch (workflow_cancelled const&) { // Journals of older releases continue here.
    }
    co_await rest;
    co_await run("clean up", [](step_info const& info) { did(info); });
    co_return co_await run.signal<int>("end");
}

} // namespace

TEST_CASE("workflow: a wait for the first of no steps is parked until it is cancelled",
          "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("none", 1, first_of_none); });
    s.now()->async_start("1", first_of_none)(ignore);
    s.machines.run_for(2min);
    if (GENERATE(false, true)) {
        s.crash();
        CHECK(s.report.parked.size() == 1);
    }
    CHECK(s.now()->list().at(0).parked ==
          "run.first got no steps, so it cannot end; pass at least one, or cancel the workflow");
    bool is_in_time = false;
    s.now()->async_cancel("1", [&](error_code, bool b) { is_in_time = b; });
    s.machines.run_for(1s);
    CHECK(is_in_time);
    CHECK(out->order.size() == 1);
    s.crash();
    CHECK(s.report.parked.empty());
    s.now()->async_signal("1", "end", 7, ignore);
    CHECK(s.result("1").get<int>() == 7);
    CHECK(out->order.size() == 1);
}
