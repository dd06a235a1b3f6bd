// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "fulfil.hpp"

#include "http.hpp"
#include "shop.hpp"

#include <boost/system/system_error.hpp>

#include <chrono>
#include <stdexcept>
#include <string>

using namespace std::chrono_literals;

#ifndef FULFIL_VERSION // The test also builds version 1, and upgrades from it.
#define FULFIL_VERSION 2
#endif
std::uint32_t const fulfil_version = FULFIL_VERSION;

namespace {

/// One attempt. The bank books each key once, and refuses a key that was refunded.
asio::awaitable<bool> ask_bank(std::string address, std::string target, std::string key)
{
    auto const status = co_await post(address, target, key);
    if (status != 200 && status != 402) // Nobody knows whether it has booked.
        throw boost::system::system_error(perdure::errc::timed_out);
    co_return status == 200;
}

asio::awaitable<bool> charge(perdure::step_info step, long cents)
{
    auto& b = step.service<bank>();
    auto const target = "/charge/" + std::to_string(cents);
    co_return co_await b.calls.async_call(ask_bank, b.address, target, step.key);
}

asio::awaitable<void> refund(perdure::step_info step)
{
    auto& b = step.service<bank>();
    bool const refunded =
        co_await b.calls.async_call(ask_bank, b.address, std::string("/refund"), step.undoes);
    if (!refunded) // The undo is repeated, and the alert WorkflowsStuck reports it.
        throw std::runtime_error("the bank refuses the refund");
}

asio::awaitable<std::string> take(perdure::step_info step, std::string id, std::string item,
                                  long count)
{
    co_return co_await step.service<replicated_shop>().async_execute<reserve>(id, item, count);
}

asio::awaitable<void> mark(perdure::step_info step, std::string id, std::string status)
{
    co_await step.service<replicated_shop>().async_execute<advance>(id, status);
}

} // namespace

//[ fulfil
perdure::workflow<void> fulfil(perdure::steps& run, std::string item, long count)
{
    perdure::step_retry const often{.attempts = 1000, .backoff = {.first = 200ms, .longest = 5s}};
    perdure::step_retry const briefly{.attempts = 3, .backoff = often.backoff};
    auto const& id = run.id();

    auto const status = co_await run("reserve", take, id, item, count)
                            .retry(often)
                            .undo_even_if_failed("release", mark, id, "cancelled");
    if (status != "reserved")
        throw std::runtime_error("out of stock");

    // Money may have moved even if all attempts fail.
    bool const paid = co_await run("charge", charge, 100 * count)
                          .retry(briefly)
                          .undo_even_if_failed("refund", refund);
    if (!paid)
        throw std::runtime_error("payment declined");
    co_await run("paid", mark, id, "paid").retry(often);

    auto const cancelled = run.signal<std::string>("cancel");
    auto const late = run.sleep(2s); // In a real shop, an hour.
    if (auto const first = co_await run.first(cancelled, late); first == 0)
        throw std::runtime_error("cancelled by the customer");

    if (run.version() >= 2) // Orders that the old program has started keep their steps.
        co_await run("pack", mark, id, "packed").retry(often);
    co_await run("ship", mark, id, "shipped").retry(often);
}
//]
