// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of docs/coordination.md, on three members.

#include "month/processes.hpp"
#include <perdure/replicated/coordination.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace month::locks {

struct resource {
    std::weak_ptr<perdure::coordination_lease> holder{};
    std::uint64_t epoch = 0;
};
std::map<std::string, resource> resources;

struct member : process {
    using process::process;

    task open() override { co_await shared.async_open(); }
    task serve(request r) override
    {
        auto const name = std::to_string(r.key);
        auto const lock = std::make_shared<perdure::coordination_lease>();
        *lock = co_await shared.async_lock(name);
        auto& last = resources[name];
        require(last.holder.expired() || !last.holder.lock()->held(), rule::right_results,
                "a lock has two holders");
        require(lock->epoch() > last.epoch, rule::right_results, "epoch ", lock->epoch(),
                " follows ", last.epoch);
        last = {lock, lock->epoch()};
        bool const had_outage = is_away;
        co_await sleep(r.id % 400 == 0 ? 12s : 2ms); // Some work needs renewals.
        bool const lacked_majority = !here.given.keeps_majority() && (had_outage || is_away);
        require(lock->held() || is_closing || lacked_majority, rule::right_results,
                "a living holder loses its lock");
    }
    task check() override
    {
        while (!shared.state().leases().empty())
            co_await sleep(100ms);
        require(shared.state().list("").values.empty(), rule::right_results,
                "a lock outlives its lease");
    }
    task close() override
    {
        is_closing = true;
        co_await shared.async_close();
    }
    std::string problems() override { return describe(shared.problems()); }
    unsigned leader() override { return shared.status().leader; }

    perdure::basic_coordination<world> shared{w, group("7001")};
    bool is_closing = false;
};

// A lock is two commands. Each member caches their changes and the digests of their results.
bool const has_row =
    add_row({.name = "locks",
             .make = on_machines<member, 3>,
             .day = 2s,
             .hour = 1min,
             .minute = 100ms,
             .snapshots_min = 3,
             .cached_per_call = 3 * 2 * (80 + 26),
             .cause = "member_unreachable",
             .has_group = true,
             .serves_in_outage = true,
             .in_ci = "kill",
             .left_out = {no_versions,
                          as_states,
                          {"1_MB large_state 50_Mbit slow_catch_up", "a lock has no data"}}});

} // namespace month::locks
