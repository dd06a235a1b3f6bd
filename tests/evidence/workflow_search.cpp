// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

/* Two searches for promises that tests/search/workflow.cpp does not check: about programs that are deployed and crash under running
 * workflows, and about the tasks of a work pool that is destroyed.
 *
 * PERDURE_SEEDS says how many seeds; PERDURE_SEED is the first.
 */

using namespace perdure;
using namespace std::chrono_literals;

namespace {

/// What steps have done outside the process. A crash does not undo it.
struct effects {
    std::set<std::string> done; ///< Keys of steps.
};
effects* outside = nullptr;

void note(step_info const& info)
{
    outside->done.insert(info.key);
}

std::optional<simulation::world> here; ///< Of the process that runs the steps.

asio::awaitable<long> work(step_info info, long milliseconds)
{
    note(info);
    simulation::world::timer t(info.service<simulation::world>());
    t.expires_after(std::chrono::milliseconds(milliseconds));
    co_await t.async_wait(asio::use_awaitable);
    co_return milliseconds;
}
template <class Price>
Price price()
{
    return Price();
}

/// What a plan holds, besides milliseconds of work.
constexpr long wait_for_signal = -1, ask_price = -2;

/// The two programs differ in the type of a price. No step ever fails.
template <class Price>
workflow<void> follow(steps& run, std::vector<long> plan)
{
    bool failed = false;
    try {
        for (auto const next : plan)
            if (next == ask_price) {
                co_await run("price", price<Price>);
            } else if (next == wait_for_signal) {
                auto const name = co_await run.signal<std::string>("go");
                co_await run(name, work, 1L);
            } else {
                co_await run("work", work, next);
            }
    } catch (std::exception const&) {
        failed = true;
    }
    if (failed)
        co_await run("compensate", note);
}

/// Workflows with drawn plans, while their process crashes and comes back with one of two programs.
class deployments {
    using engine = basic_workflows<simulation::world>;

public:
    explicit deployments(std::uint64_t seed) : draw_(seed, "test"), machines_(seed)
    {
        outside = &effects_;
        machines_.add("a", [this](simulation::world const& w) { return start(w); });
    }
    deployments(deployments const&) = delete;
    deployments& operator=(deployments const&) = delete;
    ~deployments()
    {
        outside = nullptr;
        here.reset();
    }

    /// What was violated; empty if nothing was.
    std::string play()
    {
        auto const signals = 0.1 * static_cast<double>(draw_.between(1, 6));
        for (int life = 0; life != 12; ++life) {
            machines_.run_for(draw_.between(100ms, 200ms));
            for (auto n = draw_.below(6); n != 0; --n)
                begin();
            if (draw_.chance(signals))
                if (auto const late = signal_those_that_wait(); !late.empty())
                    return "step " + late + " waits although its workflow has killed no process";
            machines_.run_for(draw_.exponential(50ms));
            deploy(draw_.chance(0.2) ? !newer_ : newer_);
        }
        for (bool const newer : {false, true}) { // One of them can read each journal.
            deploy(newer);
            machines_.run_for(1s);
            for (int i = 0; i != 6; ++i) {
                signal_those_that_wait();
                machines_.run_for(1h);
            }
        }
        for (auto const& step : effects_.done)
            if (step.ends_with("/compensate/0"))
                return "step " + step + " has run although no step has failed";
        auto const left = flows().list();
        return left.empty() ? "" : "workflow " + left.front().id + " never ends";
    }

private:
    std::shared_ptr<engine> start(simulation::world const& w)
    {
        workflow_options o{.directory = "flows"};
        o.wall_clock = [this] { return (machines_.now() + 1s).count(); };
        auto flows = std::make_shared<engine>(w, std::move(o));
        flows->provide(here.emplace(w));
        flows->add("follow", 1, program());
        flows->async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
        flows_ = flows;
        return flows;
    }
    engine& flows() { return *flows_.lock(); }
    auto program() const -> workflow<void> (*)(steps&, std::vector<long>)
    {
        return newer_ ? &follow<std::string> : &follow<int>;
    }
    void deploy(bool newer)
    {
        newer_ = newer;
        machines_.crash("a");
        machines_.restart("a");
    }

    void begin()
    {
        std::vector<long> plan(draw_.below(5));
        for (auto& next : plan)
            next = draw_.chance(0.5) ? wait_for_signal : static_cast<long>(draw_.below(200));
        if (draw_.chance(0.5))
            plan.insert(plan.begin() + draw_.between(0, std::ssize(plan)), ask_price);
        flows().async_start(std::to_string(++last_), program(), plan)([](error_code, bool) {});
    }

    /// @returns a step that does not begin soon after its signal.
    std::string signal_those_that_wait()
    {
        auto const name = "react " + std::to_string(++last_);
        std::vector<std::string> expected;
        for (auto const& s : flows().list())
            if (s.parked.empty() && s.waits_for == std::vector<std::string>{"signal go"}) {
                flows().async_signal(s.id, "go", name, [](error_code, bool) {});
                expected.push_back(s.id + '/' + name + "/0");
            }
        machines_.run_for(100ms);
        std::erase_if(expected, [this](auto const& step) { return effects_.done.contains(step); });
        return expected.empty() ? "" : expected.front();
    }

    effects effects_;
    simulation::random_stream draw_;
    std::weak_ptr<engine> flows_;
    bool newer_ = false;
    int last_ = 0;
    simulation::cluster machines_;
};

} // namespace

TEST_CASE(
    "deployment search: crashes and other programs fail no step, and delay no waiting workflow",
    "[workflow][sim]")
{
    for (auto const seed : searched_seeds(50)) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh evidence/workflow_search -- deploy*");
        CHECK_THAT(deployments(seed).play(), Catch::Equals(""));
    }
}

namespace {

struct hand {
    hand(simulation::world const& w, std::string const& pool) : world(w), does(w, {.pool = pool})
    {
        does.provide(world);
        does.add("work", work);
        does.open();
    }
    simulation::world world;
    worker does;
};

struct task {
    long milliseconds = 0;
    int ends = 0;
    error_code ec{};
    workflow_outcome outcome{};
};

asio::awaitable<void> await_task(work_pool& pool, std::string key, std::shared_ptr<task> t)
{
    auto const argument = detail::to_archive(t->milliseconds);
    t->outcome = co_await pool.async_run(key, "work", argument, asio::use_awaitable);
}

void give(work_pool& pool, simulation::world const& w, std::string const& key,
          std::shared_ptr<task> const& t, bool as_coroutine)
{
    if (!as_coroutine)
        return pool.async_run(key, "work", detail::to_archive(t->milliseconds),
                              [t](error_code ec, workflow_outcome const& o) {
                                  *t = {t->milliseconds, t->ends + 1, ec, o};
                              });
    asio::co_spawn(w.get_executor(), await_task(pool, key, t), [t](std::exception_ptr const& e) {
        ++t->ends;
        try {
            if (e)
                std::rethrow_exception(e);
        } catch (boost::system::system_error const& x) {
            t->ec = x.code();
        }
    });
}

} // namespace

TEST_CASE("pool search: every task ends once and leaves nothing behind, whenever its pool ends",
          "[workflow][sim]")
{
    for (auto const seed : searched_seeds(50)) {
        INFO("again: PERDURE_SEED="
             << seed << " PERDURE_SEEDS=1 tests/run.sh evidence/workflow_search -- pool*");
        effects done;
        outside = &done;
        simulation::cluster machines(seed);
        auto& draw = machines.random();
        auto const address = machines.address("pool").to_string() + ":7300";
        machines.add("pool", [](simulation::world const&) {});
        auto const w = machines.world_of("pool");
        auto pool = std::make_unique<work_pool>(w, work_pool_options{.listen = address});
        pool->open();
        auto const hands = draw.below(4);
        for (std::uint64_t i = 0; i != hands; ++i)
            machines.add(std::to_string(i), [address](simulation::world const& its) {
                return std::make_shared<hand>(its, address);
            });

        std::vector<std::shared_ptr<task>> tasks;
        for (auto n = draw.below(30); n != 0; --n) {
            tasks.push_back(std::make_shared<task>(task{static_cast<long>(draw.below(200))}));
            give(*pool, w, std::to_string(n), tasks.back(), draw.chance(0.5));
            machines.run_for(draw.exponential(100ms));
            if (hands != 0 && draw.chance(0.1))
                machines.restart(std::to_string(draw.below(hands)));
        }
        pool.reset();
        machines.run_for(1s);
        for (auto const& t : tasks) {
            if (t->ends != 1)
                FAIL("a task ends " << t->ends << " times");
            CHECK(t.use_count() == 1);
            if (t->ec)
                CHECK(t->ec == asio::error::operation_aborted);
            else if (!t->outcome.failed) // It may have lost too many workers.
                CHECK(workflow_result(t->outcome).get<long>() == t->milliseconds);
        }
        outside = nullptr;
    }
}
