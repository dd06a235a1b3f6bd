// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* What a call costs more when it goes through perdure::retry, with budget, breaker and deadline, around an operation that succeeds at once.
 *
 *   a call:       beside starting and cancelling one Asio timer, as a deadline of its own would need
 *   a decision:   of breaker, budget and rate, beside reading the steady clock once
 *
 *     benchmark_retry [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/retry/detail/rate_limit.hpp>
#include <perdure/retry/retry.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <cstddef>
#include <functional>

namespace asio = boost::asio;
using perdure::error_code;

namespace {

/// Completes on the next turn of the loop.
auto at_once(asio::io_context* io)
{
    return asio::async_initiate<asio::deferred_t const, void(error_code, int)>(
        [io](auto handler) {
            auto const executor = asio::get_associated_executor(handler, io->get_executor());
            asio::post(executor,
                       [h = std::move(handler)]() mutable { std::move(h)(error_code(), 1); });
        },
        asio::deferred);
}

/// `begin(next)` makes one call, whose handler calls next().
template <class Begin>
void one_after_the_other(asio::io_context& io, std::size_t count, Begin begin)
{
    std::function<void()> next = [&] {
        if (count-- != 0)
            begin(next);
    };
    next();
    io.run();
    io.restart();
}

} // namespace

int main(int argc, char** argv)
{
    auto const s = benchmark::settings::from(argc, argv);
    std::size_t const count = s.smoke ? 1000 : 200'000;
    asio::io_context io(1);
    perdure::retry service(io, {.deadline = std::chrono::seconds(2)});
    auto const bare = benchmark::time_each(s, count, [&](std::size_t n) {
        one_after_the_other(io, n, [&](std::function<void()> const& next) {
            at_once (&io)([&next](error_code, int) { next(); });
        });
    });
    auto const with_retry = benchmark::time_each(s, count, [&](std::size_t n) {
        one_after_the_other(io, n, [&](std::function<void()> const& next) {
            service.async_call(at_once, &io)([&next](error_code, int) { next(); });
        });
    });
    auto const timer = benchmark::time_each(s, count, [&](std::size_t n) {
        asio::steady_timer t(io);
        one_after_the_other(io, n, [&](std::function<void()> const& next) {
            t.expires_after(std::chrono::seconds(2));
            t.async_wait([&next](error_code) { next(); });
            t.cancel();
        });
    });
    auto const clock = benchmark::time_each(s, count, [](std::size_t n) {
        for (std::size_t i = 0; i != n; ++i)
            benchmark::keep(std::chrono::steady_clock::now());
    });
    auto const now = perdure::time_point(std::chrono::steady_clock::now());
    perdure::circuit_breaker breaker;
    auto const decides = benchmark::time_each(s, count, [&](std::size_t n) {
        for (std::size_t i = 0; i != n; ++i) {
            auto const permit = breaker.allow(now);
            benchmark::keep(permit);
            breaker.succeeded(permit, now);
        }
    });
    perdure::detail::rate_limit rate(1e9, 1e9);
    auto const limits = benchmark::time_each(s, count, [&](std::size_t n) {
        for (std::size_t i = 0; i != n; ++i) {
            benchmark::keep(rate.wait(now));
            rate.take(now);
        }
    });
    benchmark::print_header();
    benchmark::print_row("a call more than the bare operation", with_retry - bare, "ns", timer,
                         "one Asio timer");
    benchmark::print_row("the bare operation", bare, "ns");
    benchmark::print_row("a decision of the breaker, and its result", decides, "ns", clock,
                         "reading the clock");
    benchmark::print_row("the same of a rate", limits, "ns", clock, "reading the clock");
}
