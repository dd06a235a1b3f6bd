// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A step passes its key to a state, with a command that differs in each attempt.

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/transaction/transactional.hpp>
#include <perdure/transaction/transactions.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

using world = simulation::world;

struct payment {
    long cents = 0, time = 0;
    void serialize(auto& archive, unsigned) { archive& cents& time; }
};
struct till {
    static constexpr bool exactly_once = true;
    long taken = 0;
    long apply(payment const& p) { return taken += p.cents; }
    bool prepare(payment const&) { return true; }
    void commit(payment const& p) { taken += p.cents; }
    void abort(payment const&) {}
    void serialize(auto& archive, unsigned) { archive& taken; }
};

struct process {
    process(world const& w, workflow_options const& o, std::string const& address)
        : here(w), pool(w, {.listen = address}), hand(w, {.pool = address}), orders(w, o)
    {
    }

    long taken() const { return bank.state().taken + other.state().taken + party.state().taken; }

    world here;
    basic_durable<till, payment, world> bank{here, {.directory = "bank"}},
        other{here, {.directory = "other"}};
    basic_transactional<till, payment, world> party{here, {.directory = "party"}};
    basic_transactions<world> money{here, {.directory = "money"}};
    work_pool pool;
    worker hand;
    basic_workflows<world> orders;
};

enum class plan : std::uint8_t {
    plain,
    derived_keys,
    two_states,
    transaction,
    task,
    reuses,
    reuses_id
};
enum class fault : std::uint8_t { none, exception, hang };
fault next_fault = fault::none;
long ticks = 0;

asio::awaitable<long> pay(step_info step, plan how)
{
    auto& p = step.service<process>();
    payment const first{100, ++ticks}, second{5, ticks};
    long result = 100;
    if (how == plan::transaction || how == plan::reuses_id) {
        co_await p.money.async_commit(step.key, p.party.change(first));
    } else {
        auto const key = how == plan::derived_keys ? "pay:" + step.key + ".1" : step.key;
        result = co_await p.bank.async_execute_once(key, first);
        co_await p.bank.async_execute_once(key, first);
    }
    if (how == plan::derived_keys)
        co_await p.bank.async_execute_once("pay:" + step.key + ".2", second);
    if (how == plan::two_states)
        co_await p.other.async_execute_once(step.key, second);

    auto const met = std::exchange(next_fault, fault::none);
    if (met == fault::exception)
        throw std::runtime_error("the answer is lost");
    if (met == fault::hang) {
        world::timer t(p.here);
        t.expires_after(1h);
        co_await t.async_wait(asio::use_awaitable);
    }

    if (how == plan::reuses)
        co_await p.bank.async_execute_once(step.key, second);
    if (how == plan::reuses_id)
        co_await p.money.async_commit(step.key, p.party.change(second));
    co_return result;
}

workflow<long> buy(steps& run, plan how, std::uint32_t attempts)
{
    co_await run.sleep(1s);
    if (how == plan::task) {
        auto const tasks = run.each("pay", std::vector{how}, pay);
        co_return co_await tasks.front().retry({.attempts = attempts});
    }
    co_return co_await run("pay", pay, how).retry({.attempts = attempts});
}

struct shop : simulated_group<> {
    shop()
    {
        install(1, [this](world const& w, replicated_options const&) {
            workflow_options o{.directory = "orders"};
            o.wall_clock = [this] { return (machines.now() + 1s).count(); };
            auto const p = std::make_shared<process>(w, o, address_of(1).address);
            auto const succeeds = [](error_code ec, auto const&...) { CHECK(!ec); };
            p->money.add("party", p->party);
            p->orders.add("buy", 1, buy);
            p->orders.provide(*p);
            p->orders.provide(p->pool);
            p->pool.open();
            p->hand.provide(*p);
            p->hand.add("pay", pay);
            p->hand.open();
            p->bank.async_open(succeeds);
            p->other.async_open(succeeds);
            p->party.async_open([succeeds, &p = *p](error_code, auto const&) {
                p.money.async_open(
                    [succeeds, &p](error_code, auto const&) { p.orders.async_open(succeeds); });
            });
            return p;
        });
        machines.run_for(1s);
    }

    process& now() { return *process_of<process>(1); }

    workflow_result order(plan how, fault met, std::uint32_t attempts)
    {
        next_fault = met;
        REQUIRE(!error_of(now().orders.async_start("17", buy, how, attempts)));
        if (met == fault::hang) {
            REQUIRE(machines.run_until([] { return next_fault == fault::none; }, 10s));
            machines.restart("a");
            machines.run_for(1s);
        }
        return wait_for<workflow_result>(now().orders.async_result("17")).second;
    }
};

} // namespace

TEST_CASE("steps: a later attempt has no second effect, although its command holds another time")
{
    auto const how =
        GENERATE(plan::plain, plan::derived_keys, plan::two_states, plan::transaction, plan::task);
    auto const met = GENERATE(fault::exception, fault::hang);
    CAPTURE(how, met);
    shop s;
    auto const result = s.order(how, met, met == fault::hang ? 1 : 2);
    REQUIRE(result.error().empty());
    CHECK(result.get<long>() == 100);
    CHECK(s.now().taken() == (how == plan::derived_keys || how == plan::two_states ? 105 : 100));
}

TEST_CASE("steps: two commands with one key fail in every attempt")
{
    auto const how = GENERATE(plan::reuses, plan::reuses_id);
    auto const met = GENERATE(fault::none, fault::exception, fault::hang);
    CAPTURE(how, met);
    shop s;
    CHECK_THAT(s.order(how, met, 3).error(), Catch::Contains("idempotency key"));
    CHECK(s.now().taken() == 100);
}

TEST_CASE("steps: only a later attempt is spared the comparison")
{
    shop s;
    auto const pay_seven = [&s](std::string const& key) {
        return s.error_of(s.now().bank.async_execute_once(key, payment{7, ++ticks}));
    };
    SECTION("a first attempt")
    {
        REQUIRE(!pay_seven("17/pay/0"));
        CHECK_THAT(s.order(plan::plain, fault::none, 1).error(),
                   Catch::Contains("idempotency key"));
    }
    SECTION("another caller, after the step")
    {
        REQUIRE(!s.order(plan::plain, fault::exception, 2).failed());
        CHECK(pay_seven("17/pay/0") == errc::key_reused);
    }
    SECTION("the keys of other steps")
    {
        detail::later_attempt const running("17/pay/1");
        for (auto const* key : {"117/pay/1", "17/pay/10", "17/pay/"}) {
            REQUIRE(!pay_seven(key));
            CHECK(pay_seven(key) == errc::key_reused);
        }
    }
}
