// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An attempt that was stopped, had the wrong program or has not begun says nothing about its step.

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/detail/task_notes.hpp>
#include <perdure/workflow/metrics.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

std::set<int> rented;
int rentals_begun = 0, renewals_begun = 0;
bool requires_first = false;

asio::awaitable<void> spend(step_info info, std::chrono::nanoseconds time)
{
    world::timer t(info.service<world>());
    t.expires_after(time);
    co_await t.async_wait(asio::use_awaitable);
}
/// Catches its own errors, and then returns -1.
asio::awaitable<int> rent(step_info info, int car)
{
    if (requires_first)
        info.require<world>();
    ++rentals_begun;
    rented.insert(car);
    try {
        co_await spend(info, 2s);
    } catch (std::exception const&) {
        co_return -1;
    }
    co_return car;
}
/// It cannot be stopped, and its second call is slow.
asio::awaitable<int> rent_late(step_info info, int car)
{
    co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
    auto const time = ++rentals_begun == 2 ? 10s : 1s;
    co_await spend(info, time);
    rented.insert(car);
    co_return car;
}
double rent_with_other_result(int)
{
    return 0;
}
int rent_with_other_argument(float)
{
    return 0;
}
void return_car(int car)
{
    rented.erase(car);
}
void no_cars()
{
    throw std::runtime_error("no cars");
}

enum class rental { step, once_step, hourly, task, once_task, fleet, refused };

workflow<int> renting(steps& run, rental what)
{
    if (what == rental::hourly) {
        auto const asked = run("ask", no_cars).retry({.attempts = 5, .backoff = {.first = 1h}});
        co_await asked;
    }
    std::vector<int> cars{7};
    while (what == rental::fleet && cars.size() != 50)
        cars.push_back(cars.back() + 1);
    auto const all =
        what < rental::task ? std::vector{run("rent", rent, 7)} : run.each("rent", cars, rent);
    for (auto const& one : all) {
        one.retry({.attempts = 1});
        if (what == rental::once_step || what == rental::once_task)
            one.once();
        if (what >= rental::fleet)
            one.undo("return", return_car);
    }
    try {
        co_await all.back();
    } catch (workflow_cancelled const&) { // It asks what has become of the step.
    }
    auto const car = co_await all.back();
    if (what == rental::refused)
        throw std::runtime_error("refused");
    co_return car;
}

/// Its last round returns without waiting, unless `waits` is set.
workflow<void> renewing(steps& run, int round, bool waits)
{
    ++renewals_begun;
    if (round == 0 || (round == 3 && waits))
        co_await run.signal<int>("renew");
    if (round != 3)
        co_await run.again(renewing, round + 1, waits);
}

workflow<void> regretting(steps& run)
{
    auto const asked = run("ask", no_cars).undo_even_if_failed("rent", rent, 7);
    co_await asked;
}

sim_workflows* doomed = nullptr;

/// Destroys the workflows as it ends.
workflow<void> quitting(steps& run)
{
    co_await run.signal<int>("quit");
    if (auto* const flows = std::exchange(doomed, nullptr)) {
        sim_workflows const destroyed(std::move(*flows));
    }
}

/// One machine with workflows and a pool, and others with workers.
struct agency {
    struct office {
        world here;
        work_pool pool;
        sim_workflows flows;
    };
    struct clerk {
        world here;
        worker does;
    };

    agency()
    {
        rented.clear();
        rentals_begun = 0;
        requires_first = false;
        machines.add("office", [this](world const& w) {
            workflow_options o{.directory = "rentals"};
            o.wall_clock = [this] { return (machines.now() + 1s).count(); };
            std::shared_ptr<office> p(new office{w, {w, {.listen = address()}}, {w, o}});
            p->pool.open();
            p->flows.provide(p->pool);
            if (has_service)
                p->flows.provide(p->here);
            p->flows.add("renting", 1, renting);
            p->flows.add("renewing", 1, renewing);
            p->flows.add("regretting", 1, regretting);
            p->flows.add("quitting", 1, quitting);
            p->flows.async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
            process = p;
            return p;
        });
        machines.run_for(1s);
    }

    template <class F>
    void hire(std::string const& name, F f, bool provides = true)
    {
        machines.add(name, [this, f, provides](world const& w) {
            std::shared_ptr<clerk> c(new clerk{w, {w, {.pool = address()}}});
            if (provides)
                c->does.provide(c->here);
            c->does.add("rent", f);
            c->does.open();
            return c;
        });
    }
    std::string address() { return machines.address("office").to_string() + ":7300"; }
    sim_workflows& flows() const { return process.lock()->flows; }

    void start(rental what, std::string const& id = "1")
    {
        flows().async_start(id, renting, what)(ignore);
        machines.run_for(1s);
    }
    void restart(bool closes)
    {
        bool is_down = !closes;
        if (closes)
            flows().async_close([&](error_code) { is_down = true; });
        REQUIRE(machines.run_until([&] { return is_down; }, 1s));
        machines.restart("office");
        machines.run_for(1s);
    }
    workflow_result result(std::string const& id = "1")
    {
        std::optional<workflow_result> found;
        flows().async_result(id, [&](error_code, workflow_result const& r) { found = r; });
        REQUIRE(machines.run_until([&] { return found.has_value(); }, 20s));
        return *found;
    }

    bool has_service = true;
    std::weak_ptr<office> process;
    simulation::cluster machines{1};
};

} // namespace

TEST_CASE("workflow: the value of a stopped attempt is no result", "[workflow][sim]")
{
    agency a;
    a.hire("right", rent);
    a.start(GENERATE(rental::step, rental::task));
    REQUIRE(rentals_begun == 1);
    SECTION("the next process repeats the step")
    {
        a.restart(GENERATE(false, true));
        CHECK(a.result().get<int>() == 7);
    }
    SECTION("a cancelled workflow sees that it was stopped")
    {
        a.flows().async_cancel("1", ignore);
        CHECK(a.result().error() == "'rent' failed: it was stopped");
    }
}

TEST_CASE("workflow: a task waits for a worker with the right program", "[workflow][sim]")
{
    agency a;
    bool const is_once = GENERATE(false, true);
    a.hire("result", rent_with_other_result);
    a.hire("argument", rent_with_other_argument);
    if (!is_once)
        a.hire("service", rent, false);
    a.start(is_once ? rental::once_task : rental::task);
    CHECK(a.flows().list().at(0).obstacles.at(0).starts_with("no worker can run 'rent': "));
    if (auto const restart = GENERATE(0, 1, 2); restart != 0)
        a.restart(restart == 1);
    a.hire("right", rent);
    CHECK(a.result().get<int>() == 7);
    CHECK((!is_once || rentals_begun == 1));
}

TEST_CASE("workflow: a once() step that lacked a service is not repeated", "[workflow][sim]")
{
    agency a;
    a.has_service = false;
    a.restart(true);
    a.hire("service", rent, false);
    a.start(GENERATE(rental::once_step, rental::once_task));
    a.has_service = true;
    a.restart(true);
    CHECK(a.result().error().starts_with("'rent' failed: no service of type"));
    CHECK(rentals_begun == 1);
}

TEST_CASE("workflow: a once() step waits for a service that it requires", "[workflow][sim]")
{
    agency a;
    requires_first = true;
    a.has_service = false;
    a.restart(true);
    a.hire("service", rent, false);
    a.start(GENERATE(rental::once_step, rental::once_task));
    bool const closes = GENERATE(false, true);
    a.restart(closes);
    REQUIRE(a.flows().list().size() == 1);
    CHECK(rentals_begun == 0);
    a.has_service = true;
    a.restart(closes);
    a.hire("right", rent);
    CHECK(a.result().get<int>() == 7);
    CHECK(rentals_begun == 1);
}

TEST_CASE("workflow: a cancellation withdraws queued tasks after restarts too", "[workflow][sim]")
{
    agency a;
    a.hire("first", rent);
    a.start(rental::fleet);
    a.machines.run_for(2s);
    a.machines.kill("first");
    REQUIRE(rented.size() == 2);
    bool const closes = GENERATE(false, true);
    for (int left = GENERATE(0, 1, 2); left != 0; --left)
        a.restart(closes);
    a.flows().async_cancel("1", ignore);
    a.machines.run_for(1s);
    a.hire("second", rent);
    CHECK(a.result().failed());
    CHECK(rentals_begun == 3); // The undo of the interrupted one needs its result.
    CHECK(rented.empty());
}

TEST_CASE("workflow: destroying the object acknowledges no late call", "[workflow][sim]")
{
    agency a;
    a.flows().async_start("1", quitting)(ignore);
    a.machines.run_for(1s);
    doomed = &a.flows();
    std::vector<error_code> answers;
    auto const note = [&](error_code ec, bool) { answers.push_back(ec); };
    a.flows().async_signal("1", "quit", 0, note);
    if (GENERATE(false, true))
        a.flows().async_cancel("1", note);
    else
        a.flows().async_signal("1", "quit", 0, note);
    a.machines.run_for(1s);
    REQUIRE(doomed == nullptr);
    CHECK(answers == std::vector<error_code>(2, asio::error::operation_aborted));
}

TEST_CASE("workflow: the answer to a cancellation follows it into later rounds", "[workflow][sim]")
{
    agency a;
    bool const waits = GENERATE(false, true), closes = GENERATE(false, true);
    a.flows().async_start("1", renewing, 0, waits)(ignore);
    a.machines.run_for(1s);
    std::string answer;
    a.flows().async_signal("1", "renew", 0, ignore);
    a.flows().async_cancel("1", [&](error_code ec, bool is_in_time) {
        answer = ec ? "unknown" : is_in_time ? "cancelled" : "too late";
    });
    if (closes)
        a.restart(true);
    CHECK(a.result().failed() == waits);
    CHECK(answer == (closes ? "unknown" : waits ? "cancelled" : "too late"));
}

TEST_CASE("workflow: a failed workflow refuses calls while its undo is parked", "[workflow][sim]")
{
    agency a;
    a.has_service = false;
    a.restart(true);
    a.flows().async_start("1", regretting)(ignore);
    a.machines.run_for(1s);
    REQUIRE(!a.flows().list().at(0).parked.empty());
    CHECK(census_of(a.flows()).parked == 1);
    int refused = 0;
    auto const count = [&](error_code ec, bool is_in_time) { refused += !ec && !is_in_time; };
    a.flows().async_signal("1", "renew", 0, count);
    a.flows().async_cancel("1", count);
    a.machines.run_for(1s);
    CHECK(refused == 2);
}

TEST_CASE("workflow: metrics count workflows without replaying them", "[workflow][sim]")
{
    agency a;
    for (auto const* const id : {"waits", "gets another type"})
        a.flows().async_start(id, renewing, 0, false)(ignore);
    a.flows().async_signal("gets another type", "renew", 0.5, ignore);
    a.start(rental::hourly);
    renewals_begun = 0;
    metric_set m;
    collect_metrics(m, a.flows(), "rentals");
    CHECK(renewals_begun == 0);
    CHECK(census_of(a.flows()).running == 1);
    CHECK(census_of(a.flows()).failing == 2);
}

TEST_CASE("workflow: a note of queued tasks holds for its round and epoch", "[workflow]")
{
    detail::workflow_entry e;
    e.result = detail::to_archive(detail::task_note{9, 3, "rent", 1, 4});
    detail::task_notes notes;
    notes.read(e, 8);
    CHECK(!notes.stayed_queued("rent", 1, 3));
    notes.read(e, 9);
    CHECK(notes.stayed_queued("rent", 1, 3));
    e.result = detail::to_archive(detail::task_note{9, 3, "rent", 5, 6});
    notes.read(e, 9);
    for (unsigned number = 0; number != 7; ++number)
        CHECK(notes.stayed_queued("rent", number, 3) == (number % 2 == 1 || number == 2));
    CHECK(!notes.stayed_queued("rent", 1, 4)); // That epoch has no list.
}

TEST_CASE("workflow: an undo waits for the slow copy of its task", "[workflow][sim]")
{
    agency a;
    a.hire("first", rent_late);
    a.hire("second", rent_late);
    for (std::string const id : {"usual", "slow"}) {
        a.start(rental::refused, id);
        CHECK(a.result(id).error() == "refused");
    }
    a.machines.run_for(10s);
    CHECK(rentals_begun == 3);
    CHECK(rented.empty());
}

TEST_CASE("workflow: the default of the longest pause does not cut the first", "[workflow][sim]")
{
    agency a;
    a.start(rental::hourly);
    a.machines.run_for(90s);
    CHECK(a.flows().list().size() == 1);
}

TEST_CASE("work pool: tasks are served in the order of their arrival", "[workflow][core]")
{
    detail::task_board board({}, 1);
    for (auto const* const function : {"b", "a", "b"})
        board.add({.key = function, .call = {.function = function}});
    std::string served;
    detail::worker_report report{.functions = {"a", "b"}};
    for (int i = 0; i != 3; ++i) {
        board.hear(7, report, {});
        board.hand_out({}, [&](member_id, detail::worker_task const& t) {
            served += t.key;
            report.lease = t.lease;
            return error_code();
        });
    }
    CHECK(served == "bab");
}

TEST_CASE("work pool: a worker returns to tasks that it has left for another", "[workflow][core]")
{
    detail::task_board board({}, 1);
    for (auto const* const key : {"a", "b", "c"})
        board.add({.key = key, .call = {.function = "f"}, .failed_on = {2}});
    std::string served;
    detail::worker_report report{.functions = {"f"}};
    auto const hand_out = [&] {
        board.hand_out({}, [&](member_id to, detail::worker_task const& t) {
            served += std::to_string(to) + t.key;
            report.lease = t.lease;
            return error_code();
        });
    };
    board.hear(1, report, {});
    board.hear(2, report, {});
    hand_out();
    REQUIRE(served == "1a");
    report.outcome = {.failed = true, .error = detail::other_result_type("f")};
    board.hear(1, report, {});
    hand_out();
    REQUIRE(served == "1a1b2a");
    report.outcome = {};
    board.hear(2, report, {});
    hand_out();
    board.stop(2);
    board.lose(1);
    hand_out();
    CHECK(served == "1a1b2a2c");
}
