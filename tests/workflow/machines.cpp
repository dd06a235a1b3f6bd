// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include "workflow/shop.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/work_pool.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

using namespace workflow_test;

namespace {

/// Three machines that share their workflows.
struct shops : private outside, simulated_group<> {
    using member = basic_replicated_workflows<world>;

    explicit shops(std::uint64_t seed = 1, std::size_t bytes_waiting_max = 0)
        : simulated_group(seed)
    {
        out = this;
        install(3, [this, bytes_waiting_max](world const& w, replicated_options group) {
            // Steps run where the last one began, which makes no difference here.
            out->here.emplace(w);
            group.directory = "orders";
            if (bytes_waiting_max != 0)
                group.consensus.bytes_waiting_max = bytes_waiting_max;
            workflow_options o;
            o.unique_keys = true;
            o.wall_clock = [this] { return machines.now().count() + 1'000'000'000; };
            auto f = std::make_shared<member>(w, std::move(group), std::move(o));
            f->add("remember", 1, remember);
            f->add("gather", 1, gather);
            f->add("overflow", 1, overflow);
            f->add("insist", 1, insist);
            f->async_open([](error_code ec, workflow_report const& r) {
                INFO(r);
                CHECK(!ec);
            });
            return f;
        });
    }
    ~shops() { out = nullptr; }

    std::shared_ptr<member> at(member_id id) const { return process_of<member>(id); }

    /// The machine that ran the first step keeps nothing that the others do not have.
    static workflow<std::string> remember(steps& run, std::string what)
    {
        auto const kept = co_await run("keep", keep, what).undo("drop", drop);
        co_await run.sleep(72s);
        auto const end = run.signal<std::string>("end");
        co_return kept + co_await end;
    }
    static std::string keep(step_info const& info, std::string const& what)
    {
        did(info);
        out->order.back() += " in epoch " + std::to_string(info.epoch);
        return what + ", ";
    }
    static void drop(std::string const&) {}

    static workflow<std::size_t> gather(steps& run)
    {
        std::vector<step<std::string>> pages;
        for (int i = 0; i != 20; ++i)
            pages.push_back(run("read", read_page));
        std::size_t sum = 0;
        for (auto const& page : pages)
            sum += (co_await page).size();
        co_return sum;
    }
    static std::string read_page(step_info const& info)
    {
        did(info);
        return std::string(10'000, 'x');
    }

    static workflow<std::string> overflow(steps& run)
    {
        co_await run("read", read_page).undo("forget", forget);
        co_return std::string(5'000'000, 'x');
    }
    static void forget(step_info const& info, std::string const&) { did(info); }

    static workflow<void> insist(steps& run)
    {
        co_await run("call", call).retry({.attempts = 1000, .backoff = {.first = 1min}});
    }
    static void call() { throw std::runtime_error("busy"); }
};

} // namespace

TEST_CASE("workflow: it goes on on another machine when its own is lost", "[workflow][sim]")
{
    shops s;
    s.machines.run_for(3s);
    bool begun = false;
    s.at(1)->async_start("1", &shops::remember, std::string("a promise"))(
        [&](error_code ec, bool b) { begun = b && !ec; });
    s.machines.run_for(2s);
    REQUIRE(begun);
    CHECK(out->order == std::vector<std::string>{"keep in epoch 1"});

    // One after the other is lost and replaced, in each place of the sleep.
    for (member_id id = 1; id <= 3; ++id) {
        s.machines.run_for(20s);
        s.machines.crash(shops::name(id));
        s.machines.run_for(1s);
        s.machines.restart(shops::name(id));
        s.machines.run_for(1s);
    }
    std::optional<std::string> result;
    s.at(2)->async_signal("1", "end", std::string("kept"), ignore);
    s.at(3)->async_result("1", [&](error_code ec, workflow_result const& r) {
        CHECK(!ec);
        result = r.get<std::string>();
    });
    s.machines.run_for(1s);
    CHECK_FALSE(result);
    s.machines.run_for(12s);
    CHECK(result == "a promise, kept");
    CHECK(out->effects.size() == 1);
}

TEST_CASE("workflow: the first one of a new group has the rules of format 2", "[workflow][sim]")
{
    shops s;
    s.machines.run_for(100ms); // It is open, and has no leader yet.
    auto const one = s.at(1);
    bool signalled = false;
    one->async_start("1", &shops::remember, std::string("a promise"))(ignore);
    one->async_signal("1", "end", std::string(), [&](error_code, bool b) { signalled = b; });
    s.machines.run_for(3s);
    CHECK(signalled);
    REQUIRE(out->effects.size() == 1);
    CHECK(out->effects.begin()->first.starts_with("1@"));
}

namespace {

/// Three machines with pools, and no worker.
struct unstaffed_shops : simulated_group<> {
    struct office {
        work_pool pool;
        shops::member flows;
    };

    unstaffed_shops() : simulated_group(1)
    {
        install(3, [this](world const& w, replicated_options group) {
            group.directory = "orders";
            workflow_options o;
            o.wall_clock = [this] { return machines.now().count() + 1'000'000'000; };
            std::shared_ptr<office> p(new office{{w, {.listen = "0.0.0.0:7300"}}, {w, group, o}});
            p->flows.provide(p->pool);
            p->flows.add("delegate", 1, delegate);
            p->flows.async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
            return p;
        });
    }
    shops::member& at(member_id id) const { return process_of<office>(id)->flows; }

    static workflow<int> delegate(steps& run)
    {
        auto const task = run.each("book", std::vector{7}, book).front().undo("release", release);
        co_return co_await task;
    }
    static int book(int seat) { return seat; }
    static void release(int) {}
};

} // namespace

TEST_CASE("workflow: a cancellation withdraws the tasks of a new group's first one",
          "[workflow][sim]")
{
    unstaffed_shops s;
    s.machines.run_for(100ms); // So the workflow begins before any member runs workflows.
    s.at(GENERATE(1U, 2U, 3U)).async_start("1", &unstaffed_shops::delegate)(ignore);
    s.machines.run_for(3s);
    std::string error;
    s.at(1).async_cancel("1", ignore);
    s.at(1).async_result("1", [&](error_code, workflow_result const& r) { error = r.error(); });
    s.machines.run_for(1s);
    CHECK(error == "the workflow was cancelled");
}

TEST_CASE("workflow: its group shows who leads, and changes its members", "[workflow][sim]")
{
    shops s;
    s.machines.run_for(3s);
    auto const one = s.at(1);
    std::vector<error_code> ends;
    auto const wait = [&](auto operation) {
        std::move(operation)([&](error_code ec, auto...) { ends.push_back(ec); });
        s.machines.run_for(3s);
    };
    wait(one->async_start("1", &shops::remember, std::string("a promise")));
    wait(one->async_hand_over(2));
    CHECK(one->status().leader == 2);
    CHECK(s.at(2)->list().size() == 1);
    wait(one->async_remove_member(3));
    CHECK(one->status().members.size() == 2);
    wait(one->async_add_member(3, s.at(3)->address()));
    CHECK(one->status().members.size() == 3);
    wait(one->async_close());
    wait(one->async_hand_over(1));
    CHECK(ends == std::vector<error_code>{{}, {}, {}, {}, {}, errc::closed});
    CHECK(one->status().why_no_leader == "not open");
}

TEST_CASE("workflow: no step runs again because too many results wait for the group",
          "[workflow][sim]")
{
    shops s(1, 65'536);
    s.machines.run_for(3s);
    s.at(1)->async_start("1", &shops::gather)(ignore);
    s.machines.run_for(5s);
    CHECK(s.at(1)->counters().completed == 1);
    CHECK(out->order.size() == 20);
}

TEST_CASE("workflow: the next leader continues to undo one whose result was too large",
          "[workflow][sim]")
{
    shops s;
    s.machines.run_for(3s);
    auto const leader = s.at(1)->status().leader;
    s.at(leader)->async_start("1", &shops::overflow)(ignore);
    REQUIRE(s.machines.run_until([] { return out->order.size() == 2; }, 5s));
    s.machines.crash(shops::name(leader));
    std::string error;
    s.at(leader % 3 + 1)->async_result("1", [&](error_code, workflow_result const& r) {
        error = r.error();
    });
    s.machines.run_for(10s);
    CHECK(error == "its result is too large for the journal");
    CHECK(out->order == std::vector<std::string>{"read", "forget", "forget"});
}

TEST_CASE("workflow: a member that lags gives up a step", "[workflow][sim]")
{
    shops s;
    s.machines.run_for(3s);
    auto const leader = s.at(1)->status().leader, away = leader % 3 + 1;
    bool const misses_step = GENERATE(false, true); // Otherwise it misses a new epoch.
    if (misses_step)
        s.machines.isolate(shops::name(away));
    s.at(leader)->async_start("1", &shops::insist)(ignore);
    s.machines.run_for(100ms);
    s.machines.isolate(shops::name(away));
    s.at(leader)->async_hand_over(away % 3 + 1, [](error_code) {});
    s.machines.run_for(1s);
    bool found = false;
    s.at(away)->async_give_up("1", "call", [&](error_code, bool b) { found = b; });
    s.machines.run_for(10ms);
    s.machines.heal();
    s.machines.run_for(8s);
    CHECK(found);
    CHECK(s.at(away % 3 + 1)->counters().failed == 1);
}
