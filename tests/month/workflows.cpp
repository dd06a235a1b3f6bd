// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of docs/workflow.md: the tutorial's order, and a nightly job. Both depend on a bank.

#include "month/processes.hpp"
#include <perdure/workflow.hpp>

#include <cstddef>
#include <map>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>

namespace month::orders {

std::map<std::string, std::set<std::string>> charges; // The keys of each unanswered order.
std::map<std::string, unsigned> nights;               // The last one of each job.
perdure::step_retry const often{.attempts = 1000, .backoff = {.first = 200ms, .longest = 1min}};

task reach_bank(perdure::step_info step)
{
    auto const& p = step.service<process>();
    co_await p.sleep(p.here.given.round_trip);
    if (p.is_away)
        throw std::runtime_error("the bank is away");
}
asio::awaitable<std::string> charge(perdure::step_info step, std::string order)
{
    co_await reach_bank(step);
    charges[order].insert(step.key);
    co_return order;
}
task refund(perdure::step_info step, std::string order)
{
    co_await reach_bank(step);
    charges[order].erase(step.undoes);
}
task report(perdure::step_info step, std::string job, unsigned night)
{
    co_await reach_bank(step);
    require(night - nights[job] <= 1, rule::right_results, "night ", night, " follows ",
            nights[job]);
    nights[job] = night;
}

template <int Version>
perdure::workflow<std::size_t> buy(perdure::steps& run, std::string item)
{
    co_await run("charge", charge, run.id()).retry(often).undo("refund", refund);
    auto sent = run.signal<std::string>("sent");
    auto late = run.sleep(1min);
    if (auto const first = co_await run.first(sent, late); first == 1)
        throw std::runtime_error("not sent in time");
    if (Version == 2)
        co_await run("confirm", reach_bank).retry(often);
    co_return item.size();
}
perdure::workflow<void> nightly(perdure::steps& run, unsigned night, std::string ballast)
{
    co_await run("report", report, run.id(), night).retry(often);
    co_await run.sleep(24h);
    co_await run.again(nightly, night + 1, ballast);
}

struct shop : process {
    using process::process;

    task open() override
    {
        flows.add("buy", 1, buy<1>);
        flows.add("buy", 2, buy<2>); // Without it, a rollback would park the new orders.
        flows.add("nightly", 1, nightly);
        flows.provide<process>(*this);
        co_await flows.async_open();
        std::string const ballast(std::size_t{400} * here.given.state_factor, 'x');
        for (unsigned job = 0; job != 10; ++job) {
            auto const id = "job " + std::to_string(job);
            co_await flows.async_start(id, nightly, 0U, ballast);
        }
    }
    /// Every eighth order is never sent.
    task serve(request r) override
    {
        auto const id = std::to_string(r.id), item = text_of(r);
        bool const is_sent = r.id % 8 != 0;
        auto* const function = version == 1 ? &buy<1> : &buy<2>;
        co_await flows.async_start(id, function, item);
        if (is_sent)
            co_await flows.async_signal(id, "sent", id);
        auto const result = co_await flows.async_result(id);
        require(is_sent ? result.get<std::size_t>() == item.size() : result.failed(),
                rule::right_results, "order ", id, " has a wrong result");
        require(charges[id].size() == (is_sent ? 1U : 0U), rule::right_results, "order ", id,
                " has ", charges[id].size(), " charges");
        charges.erase(id);
    }
    task check() override
    {
        co_await sleep(1s);
        require(charges.empty() && flows.list().size() == nights.size(), rule::right_results,
                "an order outlives its result, or a job has ended");
        for (auto const& [job, night] : nights)
            require(here.machines.now() >= night * 24h && here.machines.now() < night * 24h + 26h,
                    rule::right_results, job, " is at night ", night);
    }
    task close() override { co_await flows.async_close(); }
    std::string problems() override
    {
        std::ostringstream all;
        for (auto const& stuck : flows.list_stuck(1min, 1))
            all << stuck;
        return all.str() + (is_open ? describe(engine_of(flows)->check_health()) : "");
    }

    perdure::basic_workflows<world> flows{w,
                                          {.directory = "orders",
                                           .results_kept = here.given.calls + here.given.burst + 1,
                                           .wall_clock = here.storage().wall_clock,
                                           .storage = here.storage(),
                                           .ids_kept = ids_kept() / 2}};
};

// The journals cache five changes for each order, and the end of each eighth one.
bool const has_row = add_row(
    {.name = "workflows",
     .make = on_machines<shop, 1>,
     .snapshots_min = 3,
     .cached_per_call = 5 * 34 + 3,
     .unfilled_per_call = 3,
     .cause = "the bank is away",
     .in_ci = "kill deployment outage",
     .left_out = {no_group, as_states, {"50_Mbit", "its bank is outside the simulated network"}}});

} // namespace month::orders
