// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/retry/backoff.hpp>
#include <perdure/retry/circuit_breaker.hpp>
#include <perdure/retry/detail/latency.hpp>
#include <perdure/retry/detail/rate_limit.hpp>
#include <perdure/retry/retry_budget.hpp>
#include <perdure/retry/verdict.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <limits>
#include <random>
#include <set>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::latency;
using perdure::detail::rate_limit;

namespace {

constexpr auto highest = ~std::uint64_t(0);
constexpr time_point start{1h};

} // namespace

TEST_CASE("backoff: R1 it grows to its bound, however many attempts there were", "[retry][core]")
{
    backoff_options const o{.first = 50ms, .longest = 20s};
    CHECK(backoff(o, verdict::unknown, 2, highest) > 49ms);
    CHECK(backoff(o, verdict::unknown, 2, highest) <= 50ms);
    CHECK(backoff(o, verdict::unknown, 4, highest) > 199ms);
    for (unsigned const attempt : {20U, 2000U, ~0U}) {
        CHECK(backoff(o, verdict::unknown, attempt, highest) > 19s);
        CHECK(backoff(o, verdict::unknown, attempt, highest) <= 20s);
    }
}

TEST_CASE("backoff: R8 an overload is waited out, and clients do not come back together",
          "[retry][core]")
{
    backoff_options const o{};
    std::mt19937_64 random(1);
    std::chrono::nanoseconds broken{}, busy{};
    std::set<std::chrono::nanoseconds> at_the_bound;
    for (int i = 0; i != 1000; ++i) {
        broken += backoff(o, verdict::harmless, 2, random()) / 1000;
        busy += backoff(o, verdict::overload, 2, random()) / 1000;
        at_the_bound.insert(backoff(o, verdict::overload, 50, random()));
    }
    CHECK(broken > 23ms);
    CHECK(broken < 27ms);
    CHECK(busy > 460ms);
    CHECK(busy < 540ms);
    CHECK(at_the_bound.size() == 1000);
    CHECK(backoff(o, verdict::overload, 2, 0, 3s) ==
          3s); // Never sooner than the other side asked for.
}

TEST_CASE("backoff: a pause is never negative", "[retry][core]")
{
    backoff_options const none{.first = 0s};
    CHECK(backoff(none, verdict::harmless, 2000, highest) == 0s);
    CHECK(backoff(none, verdict::harmless, 2, highest, -3s) == 0s);
}

TEST_CASE("retry_budget: R2 R3 a share of all calls, and a few more", "[retry][core]")
{
    retry_budget some({.share = 0.2, .reserve = 3, .per_second = 0});
    some.called();
    some.called();
    for (int i = 0; i != 3; ++i)
        CHECK(some.take(verdict::unknown, start));
    CHECK_FALSE(some.take(verdict::unknown, start));

    retry_budget many({.share = 0.2, .reserve = 0, .per_second = 0, .most = 1000});
    for (int i = 0; i != 1000; ++i)
        many.called();
    int again = 0;
    while (many.take(verdict::unknown, start))
        ++again;
    CHECK(again <= 200);
    CHECK(again >= 199);
}

TEST_CASE("retry_budget: R4 calls that come later bring it back", "[retry][core]")
{
    retry_budget b;
    while (b.take(verdict::unknown, start)) {
    }
    for (int i = 0; i != 11; ++i)
        b.called();
    CHECK(b.take(verdict::unknown, start));
    CHECK(b.take(verdict::unknown, start));
    CHECK_FALSE(b.take(verdict::unknown, start));
    CHECK(b.take(verdict::unknown, start + 10s)); // Time does, too, for who calls rarely.
    CHECK_FALSE(b.take(verdict::unknown, start + 10s));
    for (int i = 0; i != 1'000'000; ++i)
        b.called();
    CHECK(b.left() < 101); // Good times do not pay for a storm.
}

TEST_CASE(
    "circuit_breaker: R32 it opens at its share of failures, not before there were enough calls",
    "[retry][core]")
{
    circuit_breaker b({.failures = 0.5, .calls = 10});
    auto const call = [&](bool works, time_point now = start) {
        auto const p = b.allow(now);
        if (p)
            works ? b.succeeded(p, now) : b.failed(p, now, 0);
        return static_cast<bool>(p);
    };
    for (int i = 0; i != 5; ++i)
        call(true);
    for (int i = 0; i != 4; ++i)
        call(false);
    CHECK(b.now_is() == circuit_breaker::state::closed);
    CHECK(call(false)); // Half of ten.
    CHECK(b.now_is() == circuit_breaker::state::open);
    CHECK_FALSE(call(true));

    circuit_breaker old({.failures = 0.5, .calls = 10, .window = 10s});
    for (int i = 0; i != 9; ++i)
        old.failed(old.allow(start), start, 0);
    old.failed(old.allow(start + 12s), start + 12s, 0); // By then the others are forgotten.
    CHECK(old.now_is() == circuit_breaker::state::closed);
}

TEST_CASE("circuit_breaker: it stays closed while the service still answers some", "[retry][core]")
{
    circuit_breaker b;
    auto const fail = [&](int times) {
        for (int i = 0; i != times; ++i)
            b.failed(b.allow(start), start, 0);
    };
    fail(5);
    for (int i = 0; i != 10; ++i) {
        b.succeeded(b.allow(start), start);
        fail(19);
    }
    CHECK(b.now_is() == circuit_breaker::state::closed);
    fail(1);
    CHECK(b.now_is() == circuit_breaker::state::open);
}

TEST_CASE("circuit_breaker: the order in which calls end does not open it", "[retry][core]")
{
    circuit_breaker b;
    std::array<circuit_breaker::permit, 200> burst;
    for (auto& permit : burst)
        permit = b.allow(start);
    bool const failures_first = GENERATE(false, true);
    for (bool const fail : {failures_first, !failures_first})
        for (std::size_t i = fail ? 0 : 1; i < burst.size(); i += 2)
            fail ? b.failed(burst[i], start, 0) : b.succeeded(burst[i], start);
    CHECK(b.now_is() == circuit_breaker::state::closed);
}

TEST_CASE("circuit_breaker: calls that never end delay it by one window", "[retry][core]")
{
    circuit_breaker b;
    auto now = start;
    for (; b.allow(now) && now < start + 1min; now += 100ms)
        b.failed(b.allow(now), now, 0);
    CHECK(now == start + 10100ms);
}

TEST_CASE("circuit_breaker: R28 R29 R30 R31 R34 the way back", "[retry][core]")
{
    circuit_breaker b(
        {.failures = 0.5, .calls = 2, .open_first = 1500ms, .probes = 10, .probe_longest = 5s});
    auto const old = b.allow(start);
    b.failed(b.allow(start), start, 0);
    b.failed(b.allow(start), start, 0);
    REQUIRE(b.now_is() == circuit_breaker::state::open);
    b.failed(old, start + 1s, 0); // A late failure does not make it longer.
    CHECK_FALSE(b.allow(start + 1499ms));
    int probes = 0;
    for (int i = 0; i != 100; ++i)
        probes += static_cast<bool>(b.allow(start + 1500ms));
    CHECK(probes == 10);
    CHECK(b.now_is() == circuit_breaker::state::half_open);
    CHECK_FALSE(b.allow(start + 6s));
    auto const another = b.allow(start + 6501ms); // Those never ended.
    CHECK(another);
    b.forget(another);
    auto const now = start + 6502ms;
    for (int i = 0; i != 10; ++i)
        b.succeeded(b.allow(now), now);
    CHECK(b.now_is() == circuit_breaker::state::closed);

    circuit_breaker never_open({.calls = 1, .open_first = 0s, .open_longest = 0s});
    never_open.failed(never_open.allow(start), start, highest);
    CHECK(never_open.allow(start));
}

TEST_CASE("circuit_breaker: a service that stays ill is asked ever more rarely", "[retry][core]")
{
    circuit_breaker b({.calls = 1, .open_first = 1s, .open_longest = 30s});
    auto now = start;
    b.failed(b.allow(now), now, 0);
    for (auto const pause : {1s, 2s, 4s, 8s, 16s, 30s, 30s}) {
        CHECK(b.until() - now == pause);
        now = b.until();
        b.failed(b.allow(now), now, 0);
    }
    now = b.until();
    b.succeeded(b.allow(now), now);
    b.failed(b.allow(now), now, 0);
    CHECK(b.until() - now == 1s);
}

TEST_CASE("circuit_breaker: a probe that is given back late makes no room for two", "[retry][core]")
{
    circuit_breaker b({.calls = 1, .probe_longest = 5s});
    b.failed(b.allow(start), start, 0);
    auto const slow = b.allow(start + 2s);
    auto const next = b.allow(start + 8s);
    b.forget(slow);
    b.forget(next);
    CHECK(b.allow(start + 8s));
    CHECK_FALSE(b.allow(start + 8s));
}

TEST_CASE("rate_limit: so many a second, and some at once", "[retry][core]")
{
    rate_limit r(10, 3);
    int at_once = 0;
    for (; r.wait(start) == 0s; ++at_once)
        r.take(start);
    CHECK(at_once == 3);
    CHECK(r.wait(start) == 100ms);
    auto now = start;
    int calls = 0;
    for (; now < start + 10s; ++calls) {
        now += r.wait(now);
        r.take(now);
    }
    CHECK(calls >= 99);
    CHECK(calls <= 101);
    rate_limit none;
    none.take(start);
    CHECK(none.wait(start) == 0s);
}

TEST_CASE("rate_limit: extreme rates and bursts do not overflow", "[retry][core]")
{
    auto const at_once = [](rate_limit r) {
        int calls = 0;
        for (int i = 0; i != 100; ++i) {
            calls += r.wait(start) == 0s ? 1 : 0;
            r.take(start);
        }
        return calls;
    };
    constexpr auto infinite = std::numeric_limits<double>::infinity();
    for (double const burst : {1e10, 1e19, infinite})
        CHECK(at_once(rate_limit(1, burst)) == 100);
    for (double const per_second : {1e-9, 1e-10, 1e-300})
        CHECK(at_once(rate_limit(per_second)) == 1);
    CHECK(at_once(rate_limit(0, infinite)) == 100);
    CHECK(at_once(rate_limit(infinite)) == 100);
    CHECK(at_once(rate_limit(1, std::numeric_limits<double>::quiet_NaN())) == 1);
}

TEST_CASE("latency: what most calls take", "[retry][core]")
{
    latency l(0.95);
    for (int i = 0; i != 47; ++i)
        l.add(1ms);
    CHECK(l.value() == 0s);
    for (int i = 0; i != 1000; ++i)
        l.add(std::chrono::milliseconds(i % 100));
    CHECK(l.value() > 85ms);
    CHECK(l.value() < 100ms);
    for (int i = 0; i != 128; ++i)
        l.add(2ms); // Only the last ones count.
    CHECK(l.value() == 2ms);
}

TEST_CASE("judge: what errors mean", "[retry][core]")
{
    namespace sys = boost::system::errc;
    CHECK(judge(asio::error::connection_refused) == verdict::harmless);
    CHECK(judge(asio::error::host_not_found_try_again) == verdict::harmless);
    for (auto const after_the_request_too :
         {sys::not_connected, sys::host_unreachable, sys::network_unreachable, sys::network_down,
          sys::resource_unavailable_try_again, sys::no_buffer_space, sys::too_many_files_open,
          sys::network_reset})
        CHECK(judge(sys::make_error_code(after_the_request_too)) == verdict::unknown);
    CHECK(judge(asio::error::connection_reset) == verdict::unknown);
    CHECK(judge(asio::error::eof) == verdict::unknown);
    CHECK(judge(asio::error::timed_out) == verdict::unknown);
    CHECK(judge(errc::timed_out) == verdict::unknown);
    CHECK(judge(errc::overloaded) == verdict::overload);
    CHECK(judge(errc::unavailable) == verdict::harmless);
    CHECK(judge(errc::malformed) == verdict::final);
    CHECK(judge(asio::error::operation_aborted) == verdict::final);
    CHECK(judge(sys::make_error_code(sys::permission_denied)) == verdict::final);
}
