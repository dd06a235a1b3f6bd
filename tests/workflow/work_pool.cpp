// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/run_task.hpp"
#include <perdure/retry/detail/retried.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::workflow_outcome;

namespace {

using world = simulation::world;

int begun = 0; // Tasks, by all workers.

/// Takes some time, which a worker's World gives.
asio::awaitable<long> square(step_info info, long n)
{
    ++begun;
    world::timer t(info.service<world>());
    t.expires_after(std::chrono::milliseconds(10 + 37 * n % 190));
    co_await t.async_wait(asio::use_awaitable);
    if (n == 13)
        throw std::runtime_error("13 has no square here");
    co_return n* n;
}
long twice(long n)
{
    ++begun;
    return 2 * n;
}

workflow<std::string> squares(steps& run, std::vector<long> numbers)
{
    long sum = 0;
    std::string errors;
    for (auto const& part : run.each("square", numbers, square))
        try {
            sum += co_await part;
        } catch (step_failed const& e) {
            errors += e.what();
        }
    for (auto const& part : run.each("twice", std::vector<long>{1, 2}, twice))
        sum += co_await part;
    co_return std::to_string(sum) + errors;
}

std::vector<std::string> effects; // Of charge and refund, in their order.

asio::awaitable<long> charge(step_info info, long cents)
{
    co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
    world::timer t(info.service<world>());
    t.expires_after(1s);
    co_await t.async_wait(asio::use_awaitable);
    effects.emplace_back("charge");
    co_return cents;
}
void refund()
{
    effects.emplace_back("refund");
}
/// Stops its step before a worker can finish it.
workflow<void> impatient(steps& run)
{
    step_retry const briefly{.attempts = 1, .silence_max = 200ms};
    auto const parts = run.each("charge", std::vector<long>{5}, charge);
    auto const paid = parts.front().retry(briefly).undo_even_if_failed("refund", refund);
    co_await paid;
}

/// A machine that has the workflow, and others that work for it.
struct farm {
    struct boss {
        boss(world const& w, std::string const& address)
            : pool(std::make_unique<work_pool>(
                  w, work_pool_options{.listen = address, .silence_max = 400ms})),
              flows(w, {.directory = "jobs"})
        {
            pool->open();
            flows.provide(*pool);
            flows.add("squares", 1, squares);
            flows.add("impatient", 1, impatient);
        }
        std::unique_ptr<work_pool> pool;
        basic_workflows<world> flows;
    };
    struct hand {
        hand(world const& w, std::string const& pool)
            : here(w), does(w, {.pool = pool, .silence_max = 400ms})
        {
            does.provide(here);
            does.add("square", square);
            does.add("twice", twice);
            does.add("charge", charge);
            does.open();
        }
        world here;
        worker does;
    };

    explicit farm(std::uint64_t seed, int hands) : machines(seed)
    {
        begun = 0;
        machines.add("boss", [this](world const& w) {
            auto b = std::make_shared<boss>(w, address());
            b->flows.async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
            chief = b;
            return b;
        });
        for (int i = 0; i != hands; ++i)
            machines.add(name(i),
                         [this](world const& w) { return std::make_shared<hand>(w, address()); });
    }
    std::string address() { return machines.address("boss").to_string() + ":7300"; }
    static std::string name(int i) { return "hand " + std::to_string(i); }

    std::string result(std::chrono::nanoseconds limit)
    {
        std::optional<workflow_result> found;
        chief.lock()->flows.async_result("1", [&](error_code ec, workflow_result r) {
            CHECK(!ec);
            found = std::move(r);
        });
        REQUIRE(machines.run_until([&] { return found.has_value(); }, limit));
        return found->get<std::string>();
    }

    simulation::cluster machines;
    std::weak_ptr<boss> chief;
};

std::vector<long> up_to(long n)
{
    std::vector<long> all(static_cast<std::size_t>(n));
    std::iota(all.begin(), all.end(), 1L);
    return all;
}

auto const unheard = [](error_code, bool) {};

} // namespace

TEST_CASE("work pool: workers share the steps, and one that fails everywhere is named",
          "[workflow][sim]")
{
    farm f(1, 4);
    f.machines.run_for(100ms);
    f.chief.lock()->flows.async_start("1", squares, up_to(20))(unheard);
    auto const begin = f.machines.now();
    f.machines.run_for(10ms);
    CHECK(f.result(10s) == std::to_string(2870 - 169 + 6) +
                               "'square' failed: failed 4 times, at last: 13 has no square here");
    CHECK(f.machines.now() - begin < 1s); // 2 s of work, and four do it.
    CHECK(f.chief.lock()->pool->workers() == 4);
    CHECK(f.chief.lock()->pool->tasks() == 0);
}

TEST_CASE("work pool: all workers of one machine come at once", "[workflow][sim]")
{
    farm f(1, 0);
    f.machines.add("many hands", [&](world const& w) {
        auto all = std::make_shared<std::vector<std::unique_ptr<farm::hand>>>();
        for (int i = 0; i != 8; ++i)
            all->push_back(std::make_unique<farm::hand>(w, f.address()));
        return all;
    });
    f.machines.run_for(100ms);
    CHECK(f.chief.lock()->pool->workers() == 8);
}

TEST_CASE("work pool: what cannot be sent fails its task, what passes is waited out",
          "[workflow][core]")
{
    detail::task_board board({}, 1);
    std::map<std::string, workflow_outcome> ended;
    std::map<std::uint64_t, std::string> keys;
    for (std::string const key : {"large", "small"})
        keys[board.add({.key = key, .call = {.function = "f"}})] = key;
    auto const take_outcomes = [&] {
        for (auto const& e : board.take_events())
            if (e.what == detail::task_board::event::kind::ended)
                ended[keys.at(e.task)] = e.outcome;
    };
    board.hear(7, {.functions = {"f"}}, {});
    std::uint64_t lease = 0;
    bool busy = true;
    auto const send = [&](member_id, detail::worker_task const& t) -> error_code {
        if (std::exchange(busy, false))
            return errc::overloaded;
        lease = t.lease;
        return t.key == "large" ? errc::too_large : error_code();
    };
    board.hand_out({}, send);
    take_outcomes();
    CHECK(ended.empty());
    CHECK(board.workers() == 1);
    board.hand_out({}, send);
    take_outcomes();
    CHECK(ended.at("large").failed);
    CHECK(ended.at("large").error.find("too large") != std::string::npos);
    board.hand_out({}, send);
    board.hear(7, {.functions = {"f"}, .lease = lease}, {});
    take_outcomes();
    CHECK_FALSE(ended.at("small").failed);
    CHECK(board.tasks() == 0);
}

TEST_CASE("work pool: a step outlives the pool that it was given to", "[workflow][sim]")
{
    farm f(1, 0);
    f.machines.run_for(100ms);
    f.chief.lock()->flows.async_start("1", squares, up_to(3))(unheard);
    f.machines.run_for(100ms);
    f.chief.lock()->pool.reset();
    f.machines.run_for(1s);
    f.machines.crash("boss");
    f.machines.restart("boss");
    f.machines.add("hand 0",
                   [&](world const& w) { return std::make_shared<farm::hand>(w, f.address()); });
    f.machines.run_for(1s);
    CHECK(f.result(10s) == std::to_string(1 + 4 + 9 + 6));
}

TEST_CASE("work pool: the task of a stopped step has no effect after its undo", "[workflow][sim]")
{
    for (int const hands : {0, 1}) {
        CAPTURE(hands);
        effects.clear();
        farm f(1, hands);
        f.machines.run_for(100ms);
        f.chief.lock()->flows.async_start("1", impatient)(unheard);
        f.machines.run_for(3s);
        f.machines.add("late hand", [&](world const& w) {
            return std::make_shared<farm::hand>(w, f.address());
        });
        f.machines.run_for(3s);
        CHECK(effects == std::vector<std::string>{"charge", "refund"}); // A queue is no silence.
        CHECK(f.chief.lock()->pool->tasks() == 0);
    }
}

TEST_CASE("work pool: each result counts once, if one worker dies and another one answers late",
          "[workflow][sim]")
{
    farm f(1, 3);
    f.machines.run_for(100ms);
    f.chief.lock()->flows.async_start("1", squares, up_to(12))(unheard);
    REQUIRE(f.machines.run_until([] { return begun == 3; }, 1s));
    f.machines.crash(farm::name(0));
    f.machines.freeze(farm::name(1));
    f.machines.run_for(800ms);
    f.machines.thaw(farm::name(1));
    CHECK(f.result(60s) == std::to_string(12 * 13 * 25 / 6 + 6));
    CHECK(begun >= 12 + 2 + 2);
}

namespace {

/// Takes a second. Its parameters are references, which must last that long.
asio::awaitable<std::string> echo(step_info const& info, std::string const& text)
{
    ++begun;
    world::timer t(info.service<world>());
    t.expires_after(1s);
    co_await t.async_wait(asio::use_awaitable);
    co_return info.key + ' ' + text;
}

/// A worker whose process the test can reach.
struct leaver {
    explicit leaver(farm& f, std::string const& pool)
    {
        f.machines.add("leaver", [this, pool](world const& w) {
            auto h = std::make_shared<farm::hand>(w, pool);
            h->does.add("echo", echo);
            hand = h;
            return h;
        });
    }
    void drain()
    {
        hand.lock()->does.async_drain([this](error_code ec) { drained = ec; });
    }

    std::weak_ptr<farm::hand> hand;
    std::optional<error_code> drained;
};

std::string const long_echo(100, 'x');

} // namespace

TEST_CASE("work pool: a worker that drains leaves no task to be done twice", "[workflow][sim]")
{
    // Half of the moments lie close together, so that some drain while a task or a result is on its way.
    for (int moment = 0; moment != 120; ++moment) {
        INFO("moment " << moment);
        farm f(1, 0);
        leaver old(f, f.address());
        f.machines.run_for(100ms);
        auto const& pool = *f.chief.lock()->pool;
        f.chief.lock()->flows.async_start("1", squares, up_to(4))(unheard);
        REQUIRE(f.machines.run_until([&] { return pool.tasks() != 0; }, 1s));
        f.machines.run_for(moment < 60 ? moment * 50us : 45ms + (moment - 60) * 100us);
        auto const before = begun;
        old.drain();
        // Less than silence_max, so the pool has answered.
        REQUIRE(f.machines.run_until([&] { return old.drained.has_value(); }, 300ms));
        CHECK(!*old.drained);
        CHECK(begun == before);
        CHECK(pool.workers() == 0);
        CHECK(static_cast<int>(pool.tasks()) == 4 - begun);
        f.machines.crash("leaver");
        f.machines.restart("leaver");
        CHECK(f.result(10s) == std::to_string(30 + 6));
        CHECK(begun == 6);
        CHECK(pool.repeated() == 0);
    }
}

TEST_CASE("work pool: draining ends whatever happens to the pool", "[workflow][sim]")
{
    farm f(1, 0);
    leaver w(f, f.address());
    f.machines.run_for(100ms);
    std::optional<workflow_result> outcome;
    test::run_task(*f.chief.lock()->pool, "echo", detail::to_archive(long_echo),
                   [&](workflow_result const& r) { outcome = r; });
    REQUIRE(f.machines.run_until([] { return begun == 1; }, 1s));
    w.drain();
    auto const drained = [&] {
        REQUIRE(f.machines.run_until([&] { return w.drained.has_value(); }, 5s));
        return *std::exchange(w.drained, std::nullopt);
    };
    SECTION("it delivers, and can work again")
    {
        CHECK(!drained());
        REQUIRE(outcome);
        CHECK(outcome->get<std::string>() == "key " + long_echo);
        w.drain();
        CHECK(!drained());
        w.hand.lock()->does.open();
        CHECK(f.machines.run_until([&] { return f.chief.lock()->pool->workers() == 1; }, 5s));
    }
    SECTION("the pool is gone")
    {
        f.machines.crash("boss");
        CHECK(drained() == asio::error::not_connected);
    }
    SECTION("the pool has restarted")
    {
        f.machines.crash("boss");
        f.machines.restart("boss");
        CHECK(drained() == asio::error::not_connected);
    }
}

TEST_CASE("work pool: a worker drains although its pool does not hang up", "[workflow][sim]")
{
    farm f(1, 0);
    std::optional<world> here;
    f.machines.add("mute", [&](world const& w) { here = w; });
    peer_link_options o{.self = detail::pool_member, .listen = "0.0.0.0:7300"};
    o.cluster = detail::pool_cluster("");
    o.welcomes_strangers = true;
    o.silence_max = 400ms;
    basic_peer_link<world> mute(*here, o);
    mute.open();
    leaver w(f, f.machines.address("mute").to_string() + ":7300");
    f.machines.run_for(100ms);
    peer_message m;
    REQUIRE(mute.try_receive(m));
    w.drain();
    f.machines.run_for(100ms);
    REQUIRE(mute.try_receive(m));
    CHECK(detail::from_archive<detail::worker_report>(m.bytes, "the report").functions.empty());
    CHECK(!w.drained);
    REQUIRE(f.machines.run_until([&] { return w.drained.has_value(); }, 2s));
    CHECK(!*w.drained);
}

TEST_CASE("work pool: a worker that is too old gets no task", "[workflow][sim]")
{
    farm f(1, 0);
    std::optional<world> here;
    f.machines.add("old", [&](world const& w) { here = w; });
    peer_link_options o{.self = 7, .peers = {{detail::pool_member, f.address()}}};
    o.cluster = detail::pool_cluster("");
    basic_peer_link<world> old(*here, o);
    old.open();
    f.machines.run_for(100ms);
    auto const chief = f.chief.lock();
    chief->flows.async_start("1", squares, up_to(3))(unheard);
    detail::worker_report const report{.functions = {"square"}};
    REQUIRE(!old.try_send(detail::pool_member, detail::to_archive(report)));
    f.machines.run_for(1s);
    CHECK(chief->pool->status().waiting == 3);
    CHECK_THAT(chief->pool->status().refusal, Catch::Contains("too old"));
}

TEST_CASE("work pool: status and list() name the tasks that no worker knows", "[workflow][sim]")
{
    farm f(1, 0);
    f.machines.run_for(100ms);
    auto const chief = f.chief.lock();
    chief->flows.async_start("1", squares, up_to(3))(unheard);
    f.machines.run_for(100ms);
    auto const printed = [](auto const& status) {
        std::ostringstream text;
        text << status;
        return text.str();
    };
    CHECK(printed(chief->pool->status()) ==
          "0 workers, 3 tasks, 3 waiting; no worker knows 'square' (3 tasks)");
    CHECK(printed(chief->flows.list().at(0)).ends_with("'square'; no worker knows 'square'"));
    leaver const w(f, f.address());
    REQUIRE(f.machines.run_until([] { return begun == 1; }, 1s));
    CHECK(printed(chief->pool->status()) == "1 workers, 3 tasks, 2 waiting");
    CHECK(chief->flows.list().at(0).obstacles.empty());
    test::run_task(*chief->pool, "cube", {}, [](workflow_result const&) {});
    CHECK(chief->pool->status().unknown == std::map<std::string, std::size_t>{{"cube", 1}});
}

TEST_CASE("work pool: a worker does not serve another service at its pool's address",
          "[workflow][sim]")
{
    auto const [own, other] =
        GENERATE(std::pair("squares", "bills"), std::pair("squares", ""), std::pair("", "bills"));
    simulation::cluster machines(1);
    std::string name = own;
    std::weak_ptr<work_pool> pool;
    int results = 0;
    auto const address = [&] { return machines.address("boss").to_string() + ":7300"; };
    machines.add("boss", [&](world const& w) {
        auto p =
            std::make_shared<work_pool>(w, work_pool_options{.listen = address(), .name = name});
        p->open();
        test::run_task(*p, "twice", archive_command_codec<long>::encode(1),
                       [&](workflow_result const& r) { results += !r.failed(); });
        pool = p;
        return p;
    });
    machines.add("hand", [&, wanted = name](world const& w) {
        auto h = std::make_shared<worker>(w, worker_options{.pool = address(), .name = wanted});
        h->add("twice", twice);
        h->open();
        return h;
    });
    auto const pool_is = [&](char const* next) {
        name = next;
        machines.restart("boss");
        machines.run_for(10s);
        return pool.lock()->status();
    };
    machines.run_for(10s);
    CHECK(results == 1);
    auto const status = pool_is(other);
    CHECK(results == 1);
    CHECK(status.workers == 0);
    CHECK(status.refusal.ends_with("give the pool and its workers the same `name`"));
    CHECK(pool_is(own).refusal.empty());
    CHECK(results == 2);
}

TEST_CASE("work pool: a worker connects again if two addresses have led to one pool",
          "[workflow][sim]")
{
    bool const is_one_pool = GENERATE(false, true);
    simulation::cluster machines(1);
    std::optional<world> here;
    machines.add("all", [&](world const& w) { here = w; });
    work_pool pool(*here, {.listen = "0.0.0.0:7300"}), other(*here, {.listen = "0.0.0.0:7301"});
    pool.open();
    other.open();
    worker hand(*here, {.pool = machines.address("all").to_string() + ":7300",
                        .other_pools = {is_one_pool ? "127.0.0.1:7300" : "127.0.0.1:7301"}});
    hand.add("square", square);
    hand.provide(*here);
    hand.open();
    machines.run_for(1s);
    begun = 0;
    int results = 0;
    for (int i = 0; i != 300; ++i)
        test::run_task(pool, "square", archive_command_codec<long>::encode(5),
                       [&](workflow_result const& r) { results += !r.failed(); });
    std::size_t fewest = 2;
    for (auto const end = machines.now() + 70s; machines.now() < end; machines.run_for(200us))
        fewest = std::min(fewest, pool.workers() + other.workers());
    CHECK(fewest == (is_one_pool ? 1 : 2));
    CHECK(results == 300);
    CHECK(begun == 300);

    bool has_drained = false;
    hand.async_drain([&](error_code ec) { has_drained = !ec; });
    machines.run_for(20s);
    CHECK(has_drained);
    CHECK(pool.workers() + other.workers() == 0);
}
