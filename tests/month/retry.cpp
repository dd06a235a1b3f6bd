// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of docs/retry.md, with the options of its example. A timer stands for the bank.

#include "month/processes.hpp"
#include <perdure/retry.hpp>

#include <algorithm>
#include <cstdint>
#include <string>

namespace month::retries {

struct shop : process {
    using process::process;

    /// The bank works in turn, even for callers that have left. It hangs up on every 20th call once.
    static asio::awaitable<std::uint64_t> pay(shop* s, std::uint64_t order, unsigned* attempts)
    {
        ++*attempts;
        co_await s->sleep(s->here.given.round_trip);
        if (s->is_away)
            throw boost::system::system_error(asio::error::connection_refused);
        s->busy_until = std::max(s->busy_until, s->w.now()) + s->here.given.sync + 5ms;
        co_await s->sleep(s->busy_until - s->w.now());
        if (*attempts == 1 && ++s->first_attempts % 20 == 0)
            throw boost::system::system_error(asio::error::eof);
        co_return order;
    }

    task open() override { co_return; }
    task serve(request r) override
    {
        unsigned attempts = 0;
        auto const began = w.now();
        auto const receipt = co_await bank.async_call(pay, this, r.id, &attempts);
        require(receipt == r.id && attempts <= 3 && w.now() - began <= 2s, rule::right_results,
                "order ", r.id, " gets receipt ", receipt, " after ", attempts, " attempts and ",
                (w.now() - began) / 1ms, " ms");
    }
    task check() override
    {
        require(bank.status().running + bank.status().waiting == 0, rule::right_results,
                "a call is left over");
        co_return;
    }
    std::string problems() override
    {
        auto const breaker = bank.status().breaker;
        return breaker == decltype(breaker)::closed ? "" : "breaker_open";
    }

    perdure::basic_retry<world> bank{w, {.deadline = 2s, .idempotent = true}};
    perdure::time_point busy_until{};
    unsigned first_attempts = 0;
};

bool const has_row =
    add_row({.name = "retry",
             .make = on_machines<shop, 1>,
             .cause = "breaker_open",
             .in_ci = "one_a_minute outage month",
             .left_out = {no_versions,
                          no_group,
                          {"1_MB large_state 50_Mbit small_volume tight_volume outage_at_start",
                           "it holds no data, and does nothing at its start"}}});

} // namespace month::retries
