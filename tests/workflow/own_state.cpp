// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "workflow/shop.hpp"
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/workflows.hpp>

#include <cstddef>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>

using namespace workflow_test;

namespace {

struct transfer {
    std::string from, to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& from& to& cents; }
};
struct deposit {
    std::string to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& to& cents; }
};
struct accounts {
    std::map<std::string, long> all;
    long apply(transfer const& t)
    {
        if (all[t.from] < t.cents)
            return -1;
        all[t.from] -= t.cents;
        return all[t.to] += t.cents;
    }
    void apply(deposit const& d) { all[d.to] += d.cents; }
    void serialize(auto& archive, unsigned) { archive& all; }
};

workflow<long> move_money(steps& run, int times)
{
    long last = 0;
    for (int i = 0; i != times; ++i)
        last = co_await run.apply<accounts, transfer>("a", "b", 1)
                   .undo_by<accounts, transfer>("b", "a", 1);
    if (last % 2 != 0)
        throw std::runtime_error("odd");
    co_return last;
}

void add_accounts(sim_workflows& f)
{
    f.add("move money", 1, move_money);
    f.keep<accounts, transfer, deposit>("accounts");
}

} // namespace

TEST_CASE("workflow: a step and a change of the program's own state are one record",
          "[workflow][sim]")
{
    int crashes_inside = 0;
    for (int crash = 1; crash != 60; ++crash) {
        CAPTURE(crash);
        shop s(add_accounts);
        int there = 0;
        s.now()->async_apply<accounts, deposit>("a", 100)([&](error_code ec) { there += !ec; });
        for (auto const* const id : {"1", "2"})
            s.now()->async_start(id, move_money,
                                 20 + *id % 2)([&](error_code ec, bool) { there += !ec; });
        s.until([&] { return there == 3; });
        s.machines.run_for(crash * 100us);
        auto const cents = [&](char const* who) {
            auto const& all = s.now()->state<accounts>().all;
            auto const at = all.find(who);
            return at == all.end() ? 0 : at->second;
        };
        auto const seen = cents("b");
        s.crash();
        CHECK(cents("a") + cents("b") == 100);
        crashes_inside += seen > 0 && s.now()->list().size() == 2;
        // One of them ends with an odd number, and is undone.
        auto const one = s.result("1"), two = s.result("2");
        CHECK(one.failed() + two.failed() == 1);
        CHECK(cents("b") == (one.failed() ? 20 : 21));
    }
    CHECK(crashes_inside > 10);
}

TEST_CASE("workflow: a query sees the changes that were given before it", "[workflow][sim]")
{
    shop s(add_accounts);
    std::vector<std::pair<error_code, long>> seen;
    auto const ask = [&](std::string const& who) {
        auto const before = seen.size();
        s.now()->async_query<accounts>(
            [](accounts const& a, std::string const& name) { return a.all.at(name); },
            who)([&](error_code ec, long cents) { seen.emplace_back(ec, cents); });
        s.until([&] { return seen.size() != before; });
    };
    s.now()->async_apply<accounts, deposit>("a", 100)([](error_code ec) { CHECK(!ec); });
    CHECK(s.now()->state<accounts>().all.empty());
    ask("a");
    ask("nobody");
    bool closed = false;
    s.now()->async_close([&](error_code) { closed = true; });
    s.until([&] { return closed; });
    ask("a");
    CHECK(seen == decltype(seen){{{}, 100}, {errc::query_threw, 0}, {errc::closed, 0}});
}

namespace {

workflow<void> long_name(steps& run, std::size_t length)
{
    deposit const d{std::string(length, 'a'), 1};
    co_await run.apply<accounts>(d);
}

} // namespace

TEST_CASE("workflow: a change that is too large fails its step alone", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        add_accounts(f);
        f.add("long name", 1, long_name);
    });
    bool begun = false;
    s.now()->async_start("1", long_name,
                         std::size_t{17'000'000})([&](error_code ec, bool) { begun = !ec; });
    s.until([&] { return begun; });
    CHECK(s.result("1").error() ==
          "'change accounts' failed: its command is too large for the journal");
    CHECK(s.now()->state<accounts>().all.empty());
}

namespace {

struct purse {
    static constexpr bool apply_is_strong = true;
    long cents = 100;
    long const& apply(long const& by)
    {
        if (cents + by < 0)
            throw std::runtime_error("overdrawn");
        return cents += by;
    }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

workflow<void> overdraw(steps& run)
{
    co_await run.apply<purse>(50L).undo_by<purse>(-50L);
    co_await run.apply<purse>(-150L);
    co_await run.apply<purse>(-1L);
}

} // namespace

TEST_CASE("workflow: a strong apply that throws fails only its step or call", "[workflow][sim]")
{
    shop s([](sim_workflows& f) {
        f.add("overdraw", 1, overdraw);
        f.keep<purse, long>("purse");
    });
    error_code refusal;
    s.now()->async_apply<purse>(-500L)([&](error_code ec, long) { refusal = ec; });
    s.now()->async_start("1", overdraw)(ignore);
    s.machines.run_for(10s);
    CHECK(refusal == errc::apply_threw);
    s.crash();
    CHECK(s.now()->list().at(0).failing.at(0).error == "overdrawn"); // The undo is repeated.
    s.now()->async_apply<purse>(70L)([](error_code, long cents) { CHECK(cents == 70); });
    CHECK(s.result("1", 10min).error() == "'change purse' failed: overdrawn");
    CHECK(s.now()->state<purse>().cents == 20);
}

TEST_CASE("workflow: it waits for the program that keeps its state", "[workflow][sim]")
{
    shop s([](sim_workflows& f) { f.add("move money", 1, move_money); });
    s.now()->async_start("1", move_money, 1)(ignore);
    s.machines.run_for(10ms);
    REQUIRE(s.now()->list().size() == 1);
    CHECK(s.now()->list()[0].parked.find("this program keeps no state of type") == 0);
    CHECK_THROWS_AS(s.now()->state<accounts>(), std::logic_error);
    s.add_ = add_accounts;
    s.crash();
    CHECK(s.result("1").failed()); // -1 is odd.
}

TEST_CASE("workflow: an empty id does not repeat a change at each start", "[workflow][sim]")
{
    shop s(add_accounts);
    s.now()->async_apply<accounts, deposit>("a", 100)([](error_code) {});
    s.now()->async_start("", move_money, 1)(ignore);
    for (int start = 0; start != 3; ++start) {
        s.machines.run_for(100ms);
        CHECK(s.now()->state<accounts>().all.at("a") == 100);
        CHECK(s.now()->list().at(0).parked.starts_with("its id is empty"));
        s.crash();
    }
}

TEST_CASE("workflow: a reference to a kept state survives a snapshot from the leader",
          "[workflow][sim]")
{
    using member = basic_replicated_workflows<world>;
    simulation::cluster machines(1);
    std::map<member_id, std::weak_ptr<member>> flows;
    for (member_id id = 1; id <= 3; ++id)
        machines.add("m" + std::to_string(id), [&, id](world const& w) {
            replicated_options group{.directory = "orders", .self = id};
            for (member_id i = 1; i <= 3; ++i)
                group.members.push_back(
                    {i, machines.address("m" + std::to_string(i)).to_string() + ":7000"});
            group.consensus.bytes_kept = 1000;
            group.storage.snapshot_every_bytes = 10'000;
            group.storage.log.segment_bytes = 65536;
            workflow_options o;
            o.wall_clock = [&] { return (machines.now() + 1s).count(); };
            auto f = std::make_shared<member>(w, std::move(group), std::move(o));
            f->keep<accounts, transfer, deposit>("accounts");
            f->async_open([](error_code ec, workflow_report const&) { CHECK(!ec); });
            flows[id] = f;
            return f;
        });
    machines.run_for(3s);
    auto const leader = flows[1].lock()->status().leader, away = leader % 3 + 1;
    std::string const name(4000, 'a');
    auto const pay_in = [&](int times) {
        for (int i = 0; i != times; ++i) {
            flows[leader].lock()->async_apply<accounts, deposit>(name, 1)([](error_code) {});
            machines.run_for(100ms);
        }
    };
    pay_in(1);
    auto const& held = flows[away].lock()->state<accounts>();
    machines.isolate("m" + std::to_string(away));
    pay_in(200);
    machines.heal();
    machines.run_for(10s);
    REQUIRE(&held == &flows[away].lock()->state<accounts>());
    CHECK(held.all.at(name) == 201);
}

TEST_CASE("workflow: a reference to a kept state shows what the opening loads", "[workflow][sim]")
{
    static accounts const* held = nullptr;
    shop s([](sim_workflows& f) {
        add_accounts(f);
        held = &f.state<accounts>();
    });
    s.adjust = [](workflow_options& o) { o.storage.snapshot_every_bytes = 1; };
    for (long start = 1; start != 4; ++start) {
        s.now()->async_apply<accounts, deposit>("a", 1)([](error_code) {});
        s.machines.run_for(1s);
        s.crash();
        REQUIRE(held == &s.now()->state<accounts>());
        CHECK(held->all.at("a") == start);
    }
}

namespace {

/// Its type refuses to load a negative amount, and to save 0.
struct checked_amount {
    long cents = 1;
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& cents;
        if (Archive::is_loading::value ? cents < 0 : cents == 0)
            throw std::invalid_argument("a bad amount");
    }
};
struct checked_till {
    long cents = 0;
    void apply(checked_amount const& by) { cents += by.cents; }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

workflow<void> ring_up_twice(steps& run, long undo, long second)
{
    co_await run.apply<checked_till, checked_amount>(5).undo_by<checked_till, checked_amount>(undo);
    co_await run.apply<checked_till, checked_amount>(second);
}

void add_checked_till(sim_workflows& f)
{
    f.add("ring up", 1, ring_up_twice);
    f.keep<checked_till, checked_amount>("till");
}

} // namespace

TEST_CASE("workflow: a change that cannot be loaded fails only its step or call", "[workflow][sim]")
{
    shop s(add_checked_till);
    error_code refusal;
    s.now()->async_apply<checked_till, checked_amount>(-1)([&](error_code ec) { refusal = ec; });
    s.now()->async_start("1", ring_up_twice, 2, -1)(ignore);
    s.machines.run_for(1s);
    CHECK(refusal == errc::cannot_encode);
    s.crash();
    CHECK(s.result("1").error() ==
          "'change till' failed: its command's type cannot load what it has saved");
    CHECK(s.now()->state<checked_till>().cents == 7);
}

TEST_CASE("workflow: an undo whose command cannot be loaded is not dropped", "[workflow][sim]")
{
    shop s(add_checked_till);
    s.now()->async_start("1", ring_up_twice, -1, -1)(ignore);
    s.machines.run_for(60s);
    CHECK(s.now()->list().size() == 1);
    CHECK(s.now()->state<checked_till>().cents == 5);
}

TEST_CASE("workflow: an undo whose command cannot be saved parks only its workflow",
          "[workflow][sim]")
{
    shop s(add_checked_till);
    s.now()->async_start("1", ring_up_twice, 0, 0)(ignore);
    s.now()->async_start("2", ring_up_twice, 1, 1)(ignore);
    CHECK(!s.result("2").failed());
    s.crash();
    CHECK(s.report.parked.at(0).parked == "an undo cannot begin: a bad amount");
}

namespace {

struct counting_till {
    long changes = 0;
    checked_amount apply(long const& result) { return ++changes, checked_amount{result}; }
    void serialize(auto& archive, unsigned) { archive& changes; }
};

workflow<long> count_change(steps& run, long result)
{
    co_return (co_await run.apply<counting_till>(result)).cents;
}

void add_counting_till(sim_workflows& f)
{
    f.add("count", 1, count_change);
    f.keep<counting_till, long>("till");
}

} // namespace

TEST_CASE("workflow: a change whose result cannot be saved parks only its workflow",
          "[workflow][sim]")
{
    shop s(add_counting_till);
    s.now()->async_start("1", count_change, 0)(ignore);
    s.now()->async_start("2", count_change, 5)(ignore);
    CHECK(s.result("2").get<long>() == 5);
    s.crash();
    CHECK(s.report.parked.at(0).parked ==
          "'change till' has taken effect, but its result cannot be saved: a bad amount");
    CHECK(s.now()->state<counting_till>().changes == 2);
}

TEST_CASE("workflow: a call whose result cannot be saved or loaded has taken effect",
          "[workflow][sim]")
{
    long const result = GENERATE(0L, -1L);
    shop s(add_counting_till);
    error_code why;
    s.now()->async_apply<counting_till>(result)([&](error_code ec, checked_amount) { why = ec; });
    s.machines.run_for(1s);
    CHECK(why == errc::result_forgotten);
    s.crash();
    CHECK(s.now()->state<counting_till>().changes == 1);
}
