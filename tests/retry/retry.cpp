// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/retry/retry.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

using world = simulation::world;
using sim_retry = basic_retry<world>;

/// How an attempt ends.
struct reply {
    std::chrono::nanoseconds after{0};
    error_code ec{};
};

/// A service that does as it was told, one reply after the other; the last one is repeated.
struct service {
    service()
    {
        machines.add("a", [this](world const& w) { here.emplace(w); });
    }

    auto now() { return machines.now(); }

    simulation::cluster machines{1};
    std::optional<world> here;
    std::vector<reply> replies{{}};
    std::vector<std::chrono::nanoseconds> begun{}, ended{}; ///< Of attempts.
    std::string said{};
    std::shared_ptr<void> kept{}; ///< See never_ends.

    retry_options options(retry_options o = {})
    {
        o.on_event = [this](retry_event const& e) { said += to_string(e) + '\n'; };
        return o;
    }
    std::size_t calls() const { return begun.size(); }
};

asio::awaitable<int> ask(service* s, int number)
{
    auto const r = s->replies[std::min(s->calls(), s->replies.size() - 1)];
    s->begun.push_back(s->now());
    world::timer t(*s->here);
    t.expires_after(r.after);
    auto const [ec] = co_await t.async_wait(asio::as_tuple(asio::use_awaitable));
    s->ended.push_back(s->now());
    if (ec || r.ec)
        throw boost::system::system_error(ec ? ec : r.ec);
    co_return number;
}

/// An operation that ignores cancellation, and whose handler the service keeps.
auto never_ends(service* s)
{
    return asio::async_initiate<asio::deferred_t const, void(error_code)>(
        [s](auto h) { s->kept = std::make_shared<decltype(h)>(std::move(h)); }, asio::deferred);
}

struct result {
    std::optional<error_code> ec{};
    int value = 0;
    std::chrono::nanoseconds at{};
};

/// Begins a call.
template <class Calls>
std::shared_ptr<result> call(service& s, Calls&& on, asio::cancellation_slot slot = {})
{
    auto r = std::make_shared<result>();
    asio::co_spawn(
        s.here->get_executor(), on.async_call(ask, &s, 7),
        asio::bind_cancellation_slot(slot, [r, &s](std::exception_ptr const& e, int value) {
            *r = {detail::code_of_attempt(e), value, s.now()};
        }));
    return r;
}

} // namespace

TEST_CASE("retry: R12 what had no effect is done again, after a pause", "[retry][sim]")
{
    service s;
    s.replies = {
        {1ms, asio::error::connection_refused}, {1ms, asio::error::connection_refused}, {1ms}};
    sim_retry bank(*s.here, s.options());
    auto const r = call(s, bank);
    CHECK(!r->ec);
    s.machines.run_for(1s);
    REQUIRE(r->ec.has_value());
    CHECK(!*r->ec);
    CHECK(r->value == 7);
    CHECK(s.calls() == 3);
    CHECK(s.said.find("attempt 1 failed (Connection refused): tries again after") == 0);

    s.replies = {{1ms, asio::error::connection_refused}};
    auto const fails = call(s, bank); // R12: with all its attempts.
    s.machines.run_for(1s);
    CHECK(fails->ec == asio::error::connection_refused);
    CHECK(s.calls() == 6);
    CHECK(s.said.ends_with(
        "attempt 3 failed (Connection refused): gives up: no attempts are left\n"));
}

TEST_CASE("retry: R14 what may have taken effect is done again only if that is declared harmless",
          "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_reset}, {1ms}};
    sim_retry bank(*s.here, s.options());
    auto const once = call(s, bank);
    s.machines.run_for(1s);
    CHECK(once->ec == asio::error::connection_reset);
    CHECK(s.said ==
          "attempt 1 failed (Connection reset by peer): gives up: it may have taken effect\n");
    s.begun.clear();
    auto const twice = call(s, bank.with({.idempotent = true}));
    s.machines.run_for(1s);
    CHECK(twice->ec == error_code());
}

TEST_CASE("retry: an unknown outcome stays unknown, unless a later attempt succeeds",
          "[retry][sim]")
{
    error_code const reset = asio::error::connection_reset,
                     refused = asio::error::connection_refused;
    service s;
    sim_retry bank(*s.here, s.options({.attempts = 3,
                                       .attempt_longest = 1s,
                                       .idempotent = true,
                                       .budget = {.reserve = 100},
                                       .breaker = {.failures = 2}}));
    auto const end_of = [&](std::vector<reply> replies) {
        s.replies = std::move(replies);
        s.begun.clear();
        auto const r = call(s, bank);
        s.machines.run_for(1min);
        return r->ec.value();
    };
    CHECK(end_of({{1ms, reset}, {1ms, refused}}) == reset);
    CHECK(end_of({{1ms, refused}, {1ms, reset}, {1ms, errc::overloaded}}) == reset);
    CHECK(end_of({{1ms, reset}, {1ms, asio::error::host_not_found}}) == reset);
    CHECK(s.calls() == 2);
    CHECK(end_of({{2s}, {1ms, refused}}) == errc::timed_out);
    CHECK(end_of({{1ms, reset}, {1ms, refused}, {1ms}}) == error_code());
    CHECK(end_of({{1ms, refused}}) == refused);
}

TEST_CASE("retry: R9 R10 R17 R18 time runs out", "[retry][sim]")
{
    service s;
    SECTION("in an attempt")
    {
        s.replies = {{1h}};
        sim_retry bank(*s.here, s.options({.deadline = 2s}));
        auto const r = call(s, bank);
        s.machines.run_for(10s);
        CHECK(r->ec == errc::timed_out);
        CHECK(r->at == 2s);
    }
    SECTION("before another one could begin")
    {
        s.replies = {{1ms, errc::overloaded}};
        sim_retry bank(*s.here, s.options({.attempts = 50, .deadline = 3s}));
        auto const r = call(s, bank);
        s.machines.run_for(10s);
        CHECK(r->ec == errc::overloaded);
        CHECK(r->at < 3s);
        CHECK(s.said.ends_with("gives up: no time is left\n"));
    }
    SECTION("of one attempt, and the next has its own")
    {
        s.replies = {{1h}, {900ms}};
        sim_retry bank(*s.here, s.options({.attempt_longest = 1s, .idempotent = true}));
        auto const r = call(s, bank);
        s.machines.run_for(10s);
        CHECK(r->ec == error_code());
        REQUIRE(s.calls() == 2);
        CHECK(s.ended[0] == 1s);
        CHECK(s.begun[1] >= s.ended[0]);
    }
    SECTION("of the only attempt")
    {
        s.replies = {{1h}};
        sim_retry bank(*s.here, s.options({.attempts = 1, .attempt_longest = 1s}));
        auto const r = call(s, bank);
        s.machines.run_for(10s);
        CHECK(r->ec == errc::timed_out);
        CHECK(r->at == 1s);
    }
    SECTION("which a caller had given")
    {
        s.replies = {{1h}};
        sim_retry bank(*s.here, s.options({.deadline = 2s}));
        auto const r = call(s, bank.with({.deadline = s.here->now() + 500ms}));
        s.machines.run_for(10s);
        CHECK(r->at == 500ms);
    }
}

TEST_CASE("retry: R11 R27 the caller does not want it any more", "[retry][sim]")
{
    service s;
    asio::cancellation_signal stop;
    sim_retry bank(
        *s.here,
        s.options({.deadline = 1min, .idempotent = true, .backoff = {.first = 1h, .longest = 1h}}));
    SECTION("while it pauses")
    {
        s.replies = {{1ms, asio::error::connection_refused}};
        auto const r = call(s, bank.with({.deadline = s.here->now() + 24h}), stop.slot());
        s.machines.run_for(1s);
        stop.emit(asio::cancellation_type::terminal);
        s.machines.run_for(0s);
        CHECK(
            (r->ec == asio::error::operation_aborted || r->ec == asio::error::connection_refused));
        CHECK(s.calls() == 1);
    }
    SECTION("while an attempt runs")
    {
        s.replies = {{1h}};
        auto const r = call(s, bank, stop.slot());
        s.machines.run_for(1s);
        stop.emit(asio::cancellation_type::terminal);
        s.machines.run_for(1ms);
        CHECK(r->ec == asio::error::operation_aborted);
        CHECK(s.calls() == 1);
        stop.emit(asio::cancellation_type::terminal); // Too late for anything.
    }
}

TEST_CASE("retry: R5 the budget ends it long before the attempts do", "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_refused}};
    sim_retry bank(*s.here, s.options({.attempts = 50, .breaker = {.failures = 2}}));
    auto const r = call(s, bank);
    s.machines.run_for(10min);
    CHECK(r->ec == asio::error::connection_refused);
    CHECK(s.calls() < 30);
    CHECK(s.said.ends_with("gives up: too many calls fail\n"));
}

TEST_CASE("retry: a service that is ill is left in peace", "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_refused}};
    sim_retry bank(*s.here, s.options({.attempts = 1}));
    std::vector<std::shared_ptr<result>> all;
    for (int i = 0; i != 100; ++i) {
        all.push_back(call(s, bank));
        s.machines.run_for(2ms);
    }
    CHECK(s.calls() == 20);
    CHECK(all.back()->ec == errc::circuit_open);
    CHECK(bank.status().breaker == circuit_breaker::state::open);
    s.replies = {{1ms}};
    s.machines.run_for(2s);
    auto const r = call(s, bank);
    s.machines.run_for(2ms);
    CHECK(r->ec == error_code());
    CHECK(bank.status().breaker == circuit_breaker::state::closed);
}

TEST_CASE("retry: an open breaker refuses a call before it waits for a limit", "[retry][sim]")
{
    service s;
    bool const limits_rate = GENERATE(false, true);
    sim_retry bank(*s.here, {.attempts = 1,
                             .attempt_longest = 1s,
                             .breaker = {.calls = 1, .open_first = 1min},
                             .running_max = limits_rate ? 0U : 1U,
                             .per_second = limits_rate ? 0.1 : 0});
    bank.async_call(never_ends, &s)([](error_code) {}); // It keeps its place.
    s.machines.run_for(2s);
    REQUIRE(bank.status().breaker == circuit_breaker::state::open);
    auto const r = call(s, bank);
    s.machines.run_for(1ms);
    CHECK(r->ec == errc::circuit_open);
}

TEST_CASE("retry: a half-failing service answers what it can, with default options", "[retry][sim]")
{
    service s;
    s.replies.clear();
    for (int i = 0; i != 2000; ++i) // 11 of 20 attempts fail, and may have taken effect.
        s.replies.push_back({10ms, i * 7 % 20 < 11 ? asio::error::connection_reset : error_code()});
    sim_retry bank(*s.here, {});
    for (int i = 0; i != 2000; ++i) {
        call(s, bank);
        s.machines.run_for(10ms);
    }
    s.machines.run_for(1s);
    CHECK(bank.counters().refused == 0);
    CHECK(bank.counters().succeeded == 900);
}

TEST_CASE("retry: each call counts once, by how it ended", "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_refused}, {1ms}, {1ms, errc::too_large}, {1h}};
    sim_retry bank(*s.here, {.running_max = 1});
    asio::cancellation_signal stop;
    for (int i = 0; i != 4; ++i) { // It succeeds at the second attempt, fails, hangs, is refused.
        call(s, bank, i == 2 ? stop.slot() : asio::cancellation_slot());
        s.machines.run_for(1s);
    }
    CHECK(bank.counters().cancelled == 0);
    stop.emit(asio::cancellation_type::terminal);
    s.machines.run_for(1s);
    auto const c = bank.counters();
    CHECK(std::vector{c.succeeded, c.failed, c.refused, c.cancelled, c.attempts, c.retries} ==
          std::vector<std::uint64_t>{1, 1, 1, 1, 4, 1});
}

TEST_CASE("retry: R24 R25 R26 a second attempt beside a slow one", "[retry][sim]")
{
    service s;
    s.replies = {{10ms}};
    sim_retry bank(*s.here, s.options({.idempotent = true, .hedge_after = 0.9}));
    for (int i = 0; i != 60; ++i) {
        call(s, bank);
        s.machines.run_for(11ms);
    }
    REQUIRE(s.calls() == 60);
    s.begun.clear();
    s.ended.clear();
    auto const begin = s.now();
    SECTION("the first answer counts, and the other one is cancelled")
    {
        s.replies = {{1h}, {5ms}};
        auto const r = call(s, bank);
        s.machines.run_for(1s);
        CHECK(r->ec == error_code());
        CHECK(r->at - begin < 16ms);
        CHECK(s.ended.size() == 2);
        CHECK(s.said == "attempt 1 takes long, and is tried a second time\n");
    }
    SECTION("one that fails soon is followed at once")
    {
        s.replies = {{2ms, asio::error::connection_reset}, {1ms}};
        auto const r = call(s, bank);
        s.machines.run_for(1s);
        CHECK(r->ec == error_code());
        CHECK(r->at - begin == 3ms);
    }
    SECTION("an overloaded service still gets its pause")
    {
        s.replies = {{2ms, errc::overloaded}, {1ms}};
        auto const r = call(s, bank);
        s.machines.run_for(2s);
        CHECK(r->ec == error_code());
        CHECK(s.begun.at(1) > s.ended.at(0));
    }
    SECTION("an error that is final ends both")
    {
        s.replies = {{1h}, {5ms, errc::malformed}};
        auto const r = call(s, bank);
        s.machines.run_for(1s);
        CHECK(r->ec == errc::malformed);
        CHECK(r->at - begin < 16ms);
    }
    SECTION("both fail, and another round follows")
    {
        s.replies = {
            {12ms, asio::error::connection_reset}, {5ms, asio::error::connection_reset}, {5ms}};
        auto const r = call(s, bank);
        s.machines.run_for(1s);
        CHECK(r->ec == error_code());
        CHECK(s.calls() == 3);
    }
}

TEST_CASE("retry: a second attempt beside a slow one keeps to the rate", "[retry][sim]")
{
    service s;
    s.replies = {{10ms}};
    sim_retry bank(*s.here, {.idempotent = true, .hedge_after = 0.9, .per_second = 1});
    for (int i = 0; i != 60; ++i) {
        call(s, bank);
        s.machines.run_for(2s);
    }
    s.replies = {{500ms}};
    auto const r = call(s, bank);
    s.machines.run_for(2s);
    CHECK(r->ec == error_code());
    CHECK(s.calls() == 61);
}

TEST_CASE("retry: R7 R35 R36 only so many at the same time", "[retry][sim]")
{
    service s;
    s.replies = {{1s}};
    sim_retry bank(*s.here, s.options({.running_max = 1, .waiting_max = 3}));
    asio::cancellation_signal first, second;
    auto const a = call(s, bank, first.slot());
    auto const b = call(s, bank), c = call(s, bank, second.slot()), d = call(s, bank);
    auto const refused = call(s, bank);
    s.machines.run_for(1ms);
    CHECK(refused->ec == errc::overloaded);
    CHECK(bank.status().running == 1);
    CHECK(bank.status().waiting == 3);
    second.emit(asio::cancellation_type::terminal);
    s.machines.run_for(1ms);
    CHECK(c->ec == asio::error::operation_aborted);
    first.emit(asio::cancellation_type::terminal); // Its place is free again.
    s.machines.run_for(1100ms);
    CHECK(a->ec == asio::error::operation_aborted);
    CHECK(b->ec == error_code());
    s.machines.run_for(1100ms);
    CHECK(d->ec == error_code());
    CHECK(s.calls() == 3);
}

TEST_CASE("retry: an attempt that has waited for a place gets its whole time", "[retry][sim]")
{
    service s;
    s.replies = {{600ms}};
    sim_retry bank(*s.here, {.attempt_longest = 1s, .running_max = 1, .waiting_max = 1});
    call(s, bank);
    auto const second = call(s, bank);
    s.machines.run_for(10s);
    CHECK(second->ec == error_code());
    CHECK(second->at == 1200ms);
}

TEST_CASE("retry: only so many a second", "[retry][sim]")
{
    service s;
    sim_retry bank(*s.here, s.options({.per_second = 10, .wait_longest = 500ms}));
    std::vector<std::shared_ptr<result>> all;
    for (int i = 0; i != 10; ++i)
        all.push_back(call(s, bank));
    s.machines.run_for(1ms);
    CHECK(s.calls() == 1);
    s.machines.run_for(10s);
    CHECK(s.calls() == 6);
    CHECK(std::ranges::count_if(all, [](auto const& r) { return r->ec == errc::overloaded; }) == 4);
}

TEST_CASE("retry: an attempt that has waited for the rate begins, if it has a place",
          "[retry][sim]")
{
    service s;
    SECTION("a second attempt")
    {
        s.replies = {{1ms, asio::error::connection_refused}, {1ms}};
        sim_retry bank(*s.here, s.options({.per_second = 2}));
        auto const r = call(s, bank);
        s.machines.run_for(10s);
        CHECK(r->ec == error_code());
        CHECK(r->at == 501ms);
    }
    SECTION("while another one has taken the place")
    {
        s.replies = {{1ms}, {1s}};
        sim_retry bank(*s.here, s.options({.running_max = 1, .waiting_max = 2, .per_second = 10}));
        for (int i = 0; i != 3; ++i)
            call(s, bank);
        s.machines.run_for(10s);
        REQUIRE(s.calls() == 3);
        CHECK(s.begun[2] >= s.ended[1]);
    }
}

namespace {

asio::awaitable<std::unique_ptr<int>> pay(attempt a, service* s, std::string const& what)
{
    s->begun.push_back(s->now());
    if (a.number == 1) {
        a.ask_again_after(3s);
        throw boost::system::system_error(errc::overloaded);
    }
    co_return std::make_unique<int>(static_cast<int>(what.size()));
}

/// A deferred operation with an error code.
auto wait_a_little(service* s)
{
    s->begun.push_back(s->now());
    auto const t = std::make_shared<world::timer>(*s->here);
    t->expires_after(1ms);
    return asio::async_initiate<asio::deferred_t const, void(error_code, long)>(
        [t, fails = s->calls() < 3](auto handler) {
            t->async_wait([t, fails, h = std::move(handler)](error_code) mutable {
                std::move(h)(fails ? asio::error::connection_refused : error_code(), 5L);
            });
        },
        asio::deferred);
}

[[noreturn]] asio::awaitable<int> thrower(service* s)
{
    s->begun.push_back(s->now());
    throw std::runtime_error("not even begun");
}

} // namespace

TEST_CASE("retry: R13 R19 any function that returns an operation", "[retry][sim]")
{
    service s;
    sim_retry bank(*s.here, s.options());
    bool done = false;
    SECTION("a coroutine, with results that move, and a pause that the other side asks for")
    {
        asio::co_spawn(
            s.here->get_executor(),
            [](service* s, sim_retry* bank, bool* done) -> asio::awaitable<void> {
                std::string const what = "a lamp";
                auto const number = co_await bank->async_call(pay, s, what);
                CHECK(*number == 6);
                CHECK(s->begun[1] - s->begun[0] >= 3s);
                *done = true;
            }(&s, &bank, &done),
            asio::detached);
    }
    SECTION("an operation with an error code")
    {
        bank.async_call(wait_a_little, &s)([&](error_code ec, long n) {
            CHECK(!ec);
            CHECK(n == 5);
            CHECK(s.calls() == 3);
            done = true;
        });
    }
    SECTION("R15 what it throws is the result")
    {
        asio::co_spawn(s.here->get_executor(), bank.async_call(thrower, &s),
                       [&](std::exception_ptr const& e, int) {
                           CHECK_THROWS_WITH(std::rethrow_exception(e), "not even begun");
                           CHECK(s.calls() == 1);
                           done = true;
                       });
        CHECK_FALSE(done);
    }
    s.machines.run_for(10s);
    CHECK(done);
}

namespace {

/// Does not end when it is cancelled, and uses its argument after 10 s.
auto deaf(service* s, std::shared_ptr<int> const& used)
{
    s->begun.push_back(s->now());
    auto const t = std::make_shared<world::timer>(*s->here);
    t->expires_after(10s);
    return asio::async_initiate<asio::deferred_t const, void(error_code, int)>(
        [t, &used](auto handler) {
            t->async_wait([t, &used, h = std::move(handler)](error_code) mutable {
                std::move(h)(error_code(), ++*used);
            });
        },
        asio::deferred);
}

} // namespace

TEST_CASE("retry: a call ends in time although its operation does not", "[retry][sim]")
{
    service s;
    asio::cancellation_signal stop;
    auto const used = std::make_shared<int>(0);
    auto bank = std::make_unique<sim_retry>(
        *s.here, s.options({.attempts = 3, .attempt_longest = 1s, .idempotent = true}));
    std::optional<error_code> ec;
    std::chrono::nanoseconds at{};
    auto const begin = [&](sim_retry::calls calls) {
        calls.async_call(deaf, &s,
                         used)(asio::bind_cancellation_slot(stop.slot(), [&](error_code e, int) {
            ec = e;
            at = s.now();
        }));
    };
    std::size_t attempts = 1;
    SECTION("by its deadline")
    {
        begin(bank->with({.deadline = s.here->now() + 500ms}));
        s.machines.run_for(5s);
        CHECK(ec == errc::timed_out);
        CHECK(at < 1s);
    }
    SECTION("each attempt by its own")
    {
        begin(bank->with({}));
        s.machines.run_for(5s);
        CHECK(ec == errc::timed_out);
        CHECK(at < 4s);
        attempts = 3;
        CHECK(bank->status().running == 3); // They have not ended.
    }
    SECTION("when it is cancelled")
    {
        begin(bank->with({}));
        s.machines.run_for(10ms);
        stop.emit(asio::cancellation_type::terminal);
        s.machines.run_for(500ms);
        CHECK(ec == asio::error::operation_aborted);
    }
    SECTION("when the object is destroyed")
    {
        begin(bank->with({}));
        s.machines.run_for(10ms);
        bank.reset();
        s.machines.run_for(500ms);
        CHECK(ec == asio::error::operation_aborted);
    }
    CHECK(s.calls() == attempts);
    CHECK(*used == 0);
    s.machines.run_for(15s);
    CHECK(*used == static_cast<int>(attempts));
    CHECK(used.use_count() == 1); // Nothing is left.
}

TEST_CASE("retry: a caller that calls again at once does not overtake those that wait",
          "[retry][sim]")
{
    service s;
    sim_retry bank(*s.here, {.running_max = 1, .waiting_max = 1});
    auto const used = std::make_shared<int>(0);
    int answers = 0, place = 0;
    std::function<void()> repeat;
    repeat = [&] {
        bank.async_call(deaf, &s, used)([&](error_code ec, int) {
            if (!ec && ++answers != 5)
                repeat();
        });
    };
    repeat();
    bank.async_call(deaf, &s, used)([&](error_code, int n) { place = n; });
    s.machines.run_for(2min);
    CHECK(place == 2);
    CHECK(answers == 5);
}

TEST_CASE("retry: a handler that throws does not stop the clock of other calls", "[retry][sim]")
{
    service s;
    s.replies = {{1h}};
    sim_retry bank(*s.here, {.deadline = 2s, .running_max = 1, .waiting_max = 1});
    auto const other = call(s, bank);
    s.machines.run_for(1ms);
    auto hurried = bank.with({.deadline = s.here->now() + 500ms});
    hurried.async_call(wait_a_little, &s)([](error_code ec, long) {
        if (ec)
            throw boost::system::system_error(ec);
    });
    CHECK_THROWS_AS(s.machines.run_for(1s), boost::system::system_error);
    s.machines.run_for(5s);
    CHECK(other->ec == errc::timed_out);
    CHECK(other->at == 2s);
}

TEST_CASE("retry: the longest time there is means no limit", "[retry][sim]")
{
    service s;
    constexpr auto none = (std::chrono::nanoseconds::max)();
    s.replies = {{1h, errc::overloaded}, {1h}};
    sim_retry bank(*s.here, s.options({.deadline = none,
                                       .attempt_longest = none,
                                       .backoff = {.longest = none},
                                       .breaker = {.window = none,
                                                   .open_first = none,
                                                   .open_longest = none,
                                                   .probe_longest = none},
                                       .per_second = 1,
                                       .wait_longest = none}));
    auto const r = call(s, bank);
    s.machines.run_for(3h);
    CHECK(r->ec == error_code());
    CHECK(s.calls() == 2);
}

TEST_CASE("retry: R15 a judge that throws", "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_refused}};
    sim_retry bank(*s.here, s.options({.judge = [](error_code) -> verdict {
        throw std::runtime_error("?");
    }}));
    auto const r = call(s, bank);
    s.machines.run_for(1s);
    CHECK(r->ec == asio::error::connection_refused);
    CHECK(s.calls() == 1);
}

namespace {

/// The service refuses each attempt, but the initiation of attempt number `throws` throws.
auto cannot_start(service* s, std::size_t throws)
{
    s->begun.push_back(s->now());
    auto const t = std::make_shared<world::timer>(*s->here);
    t->expires_after(1ms);
    return asio::async_initiate<asio::deferred_t const, void(error_code, long)>(
        [t, fails = s->calls() == throws](auto handler) {
            if (fails)
                throw boost::system::system_error(errc::too_large);
            t->async_wait([t, h = std::move(handler)](error_code) mutable {
                std::move(h)(error_code(asio::error::connection_refused), 0L);
            });
        },
        asio::deferred);
}

} // namespace

TEST_CASE("retry: what an initiation throws is the error of its attempt", "[retry][sim]")
{
    for (std::size_t const throws : {std::size_t{1}, std::size_t{2}}) {
        CAPTURE(throws);
        service s;
        sim_retry bank(*s.here, {});
        std::optional<error_code> ended;
        bank.async_call(cannot_start, &s, throws)([&](error_code ec, long) { ended = ec; });
        CHECK(!ended);
        CHECK_NOTHROW(s.machines.run_for(10s));
        CHECK(ended == errc::too_large);
        CHECK(s.calls() == throws);
        CHECK(bank.counters().failed == 1);
        CHECK(bank.status().running == 0);
    }
}

TEST_CASE("retry: object, calls and loop go in any order", "[retry][sim]")
{
    std::shared_ptr<result> pausing, running;
    {
        service s;
        s.replies = {{1ms, errc::overloaded}, {1h}};
        auto bank = std::make_unique<sim_retry>(*s.here, s.options());
        pausing = call(s, *bank);
        s.machines.run_for(2ms);
        running = call(s, *bank);
        s.machines.run_for(2ms);
        SECTION("the object first")
        {
            bank.reset();
            s.machines.run_for(2ms);
            CHECK(pausing->ec == asio::error::operation_aborted);
            CHECK(running->ec == asio::error::operation_aborted);
        }
        SECTION("the loop first")
        {
            s.machines.crash("a");
            bank.reset();
            CHECK(!pausing->ec);
        }
    }
    CHECK(running.use_count() == 1); // No handler stays behind.
}

TEST_CASE("retry: a handler may own the object when the loop is destroyed", "[retry][sim]")
{
    service s;
    auto bank = std::make_shared<sim_retry>(
        *s.here, retry_options{.backoff = {.first = 1000h, .longest = 1000h}});
    auto const other = std::make_shared<int>(0);
    bank->async_call(wait_a_little, &s)([bank](error_code, long) {});
    bank->async_call(wait_a_little, &s)([other](error_code, long) {});
    s.machines.run_for(1s);
    REQUIRE(bank->status().waiting == 2);
    std::weak_ptr<sim_retry> const weak = bank;
    bank.reset();
    s.machines.crash("a");
    CHECK(weak.expired());
    CHECK(other.use_count() == 1);
}

TEST_CASE("retry: on_event may cancel the call, or destroy the object", "[retry][sim]")
{
    service s;
    asio::cancellation_signal stop;
    std::unique_ptr<sim_retry> bank;
    std::function<void()> react = [&] { stop.emit(asio::cancellation_type::terminal); };
    std::weak_ptr<int> captured; // By on_event.
    std::vector<error_code> ends;
    auto const begin = [&](unsigned attempts) {
        auto const value = std::make_shared<int>(0);
        captured = value;
        retry_options o{.attempts = attempts, .backoff = {.first = 1h, .longest = 1h}};
        o.on_event = [&react, value](retry_event const&) { react(); };
        bank = std::make_unique<sim_retry>(*s.here, o);
        // Not by co_spawn, which would pass the cancellation on only after on_event has returned.
        bank->async_call(wait_a_little, &s)(asio::bind_cancellation_slot(
            stop.slot(), [&ends](error_code ec, long) { ends.push_back(ec); }));
    };
    error_code expected = asio::error::operation_aborted;
    SECTION("it cancels a call that would be retried")
    {
        begin(3);
        s.machines.run_for(2h);
        CHECK(bank->counters().cancelled == 1);
    }
    SECTION("it cancels a call that is ending")
    {
        begin(1);
        s.machines.run_for(2h);
        CHECK(bank->counters().cancelled == 0);
        CHECK(bank->counters().failed == 1);
        expected = asio::error::connection_refused;
    }
    SECTION("it destroys the object")
    {
        react = [&] {
            bank.reset();
            CHECK(!captured.expired()); // on_event is still running.
        };
        begin(3);
        s.machines.run_for(2h);
        CHECK(captured.expired());
    }
    REQUIRE(ends.size() == 1);
    CHECK(ends[0] == expected);
    CHECK(s.calls() == 1);
}

TEST_CASE("retry_options: what cannot be is refused by name", "[retry][sim]")
{
    service s;
    auto const refused = [&](retry_options const& o) {
        try {
            sim_retry(*s.here, o);
        } catch (std::invalid_argument const& e) {
            return std::string(e.what());
        }
        return std::string();
    };
    CHECK(refused({.attempts = 0}) == "retry_options::attempts is 0; at least 1");
    CHECK(refused({.deadline = -1s}).starts_with("retry_options::deadline is -1000000000;"));
    CHECK(refused({.hedge_after = 0.9}).find("unless idempotent") != std::string::npos);
    CHECK(refused({}).empty());
}

TEST_CASE("retry: an operation may drop its handler, which owns the cancellation signal", "[retry]")
{
    service s;
    sim_retry retry(*s.here, {});
    auto const drops = [] {
        return asio::async_initiate<asio::deferred_t const, void(error_code)>([](auto) {},
                                                                              asio::deferred);
    };
    auto stop = std::make_shared<asio::cancellation_signal>();
    auto const slot = stop->slot();
    bool connected = false; // While the signal still exists.
    std::shared_ptr<void> owner(nullptr, [&connected, slot, stop = std::move(stop)](void*) {
        connected = slot.has_handler();
    });
    retry.async_call(drops)(
        asio::bind_cancellation_slot(slot, [owner = std::move(owner)](error_code) {}));
    CHECK(connected);
    CHECK(retry.status().running == 0);
}

TEST_CASE("retry: a waiting call gets the place of a dropped handler", "[retry][sim]")
{
    service s;
    sim_retry bank(*s.here, {.running_max = 1, .waiting_max = 1});
    bank.async_call(never_ends, &s)([](error_code) {});
    auto const r = call(s, bank);
    s.machines.run_for(1s);
    REQUIRE(bank.status().waiting == 1);
    s.kept.reset();
    s.machines.run_for(1s);
    CHECK(r->ec == error_code());
}

TEST_CASE("retry: timeouts that end together open the breaker only if the service is down",
          "[retry][sim]")
{
    // Each second, a burst of calls starts. Every second attempt hangs.
    auto const answered = [](circuit_breaker_options const& breaker) {
        service s;
        s.replies.resize(2000, {10ms});
        for (std::size_t i = 0; i < s.replies.size(); i += 2)
            s.replies[i] = {1h};
        sim_retry bank(*s.here, {.attempt_longest = 500ms, .breaker = breaker});
        std::vector<std::shared_ptr<result>> all;
        while (all.size() != 2000) {
            all.push_back(call(s, bank));
            if (all.size() % 100 == 0)
                s.machines.run_for(1s);
        }
        return std::ranges::count_if(all, [](auto const& r) { return r->ec == error_code(); });
    };
    CHECK(answered({.failures = 2}) == 1000);
    CHECK(answered({}) == 1000);

    service down;
    down.replies = {{1h}};
    sim_retry bank(*down.here, {.attempt_longest = 500ms});
    for (int i = 0; i != 100; ++i)
        call(down, bank);
    down.machines.run_for(501ms);
    CHECK(bank.status().breaker == circuit_breaker::state::open);
}

TEST_CASE("retry: a few slow timeouts do not cut off a service that answers", "[retry][sim]")
{
    service s;
    s.replies.resize(2001, {10ms});
    for (std::size_t i = 0; i < 2000; i += 100)
        s.replies[i] = {1h};
    sim_retry bank(*s.here, {.attempt_longest = 15s});
    for (int i = 0; i != 2000; ++i)
        call(s, bank);
    s.machines.run_for(15100ms); // The window has forgotten the 1,980 successes.
    auto const next = call(s, bank);
    s.machines.run_for(1s);
    CHECK(next->ec == error_code());
}

namespace {

/// Made from a number. It counts its instances, so that a test need not read a dead one.
struct ticket {
    static inline int living = 0;
    ticket(int) { ++living; }
    ticket(ticket const&) = delete;
    ~ticket() { --living; }
};
asio::awaitable<void> use_references(attempt const& a, service* s, ticket const&)
{
    co_await ask(s, 0);
    CHECK(a.number == 1);
    CHECK(a.deadline == time_point::max());
    CHECK(ticket::living == 1);
}
struct ticket_office {
    asio::awaitable<void> use(service* s, ticket&&, service const& same) const
    {
        co_await ask(s, 0);
        CHECK(ticket::living == 1);
        CHECK(&same == s);
    }
};

} // namespace

TEST_CASE("retry: reference parameters stay valid until the attempt ends", "[retry][sim]")
{
    service s;
    s.replies = {{1ms}};
    sim_retry bank(*s.here, {});
    auto const finish = [&](asio::awaitable<void> work) {
        asio::co_spawn(s.here->get_executor(), std::move(work), asio::detached);
        s.machines.run_for(1s);
        CHECK(ticket::living == 0);
    };
    ticket_office const office;
    auto const lambda = [](attempt const& a, service* to, ticket const& t, int = 0) {
        return use_references(a, to, t);
    };
    finish(bank.async_call(use_references, &s, 7));
    finish(bank.async_call(lambda, &s, 7));
    finish(bank.async_call(&ticket_office::use, &office, &s, 7, std::cref(s)));
    CHECK(bank.counters().succeeded == 3);
}

TEST_CASE("retry: a call after its deadline reaches neither service nor breaker", "[retry][sim]")
{
    service s;
    s.replies = {{1ms}};
    sim_retry bank(*s.here, {});
    auto const passed = s.here->now();
    s.machines.run_for(1ms);
    for (int i = 0; i != 30; ++i) {
        auto const r = call(s, bank.with({.deadline = passed}));
        s.machines.run_for(10ms);
        CHECK(r->ec == errc::timed_out);
    }
    CHECK(s.calls() == 0);
    CHECK(bank.counters().refused == 30);
    auto const r = call(s, bank);
    s.machines.run_for(10ms);
    CHECK(r->ec == error_code());
}

TEST_CASE("retry: a call continues although on_event throws", "[retry][sim]")
{
    service s;
    s.replies = {{1ms, asio::error::connection_refused}, {1ms}};
    retry_options o;
    o.on_event = [](retry_event const&) { throw std::length_error("the log is full"); };
    sim_retry bank(*s.here, o);
    auto const r = call(s, bank);
    CHECK_THROWS_AS(s.machines.run_for(1s), std::length_error);
    s.machines.run_for(1s);
    CHECK(r->ec == error_code());
}

namespace {

/// Makes 100 calls a second on average, at random times.
void overload(service& s, sim_retry& bank, std::chrono::nanoseconds time)
{
    for (auto const end = s.now() + time; s.now() < end;) {
        call(s, bank);
        s.machines.run_for(s.machines.random().exponential(10ms));
    }
}

/// Ways to allow 50 calls a second, if each takes 200 ms.
std::vector<retry_options> limits_of_50()
{
    return {{.deadline = 5s,
             .attempt_longest = 1s,
             .idempotent = true,
             .running_max = 10,
             .waiting_max = 10'000},
            {.deadline = 1s, .running_max = 10, .waiting_max = 10'000},
            {.deadline = 500ms, .running_max = 10, .waiting_max = 20},
            {.deadline = 1s, .per_second = 50}};
}

} // namespace

TEST_CASE("retry: twice the capacity does not lower the rate of successes", "[retry][sim]")
{
    auto const o = GENERATE(from_range(limits_of_50()));
    auto const spread = GENERATE(0ms, 150ms);
    CAPTURE(o.deadline, o.running_max, o.per_second, spread);
    service s;
    s.replies.clear();
    for (int i = 0; i != 2000; ++i)
        s.replies.push_back({200ms + spread * (i * 7 % 11 - 5) / 5});
    sim_retry bank(*s.here, s.options(o));
    overload(s, bank, 3 * o.deadline); // The queue fills.
    auto const before = bank.counters().succeeded;
    overload(s, bank, 10s);
    CHECK(static_cast<double>(bank.counters().succeeded - before) / 500 >= 0.95);
    CHECK(s.said.find("most calls fail") == std::string::npos);
}

TEST_CASE("retry: time in the queue does not count against the service", "[retry][sim]")
{
    service s;
    s.replies = {{600ms}};
    bool const limits_rate = GENERATE(false, true);
    sim_retry bank(*s.here, {.deadline = 1s,
                             .breaker = {.calls = 1},
                             .running_max = limits_rate ? 0U : 1U,
                             .waiting_max = 1,
                             .per_second = limits_rate ? 2.0 : 0});
    call(s, bank);
    auto const second = call(s, bank);
    s.machines.run_for(1500ms);
    CHECK(s.calls() == 2);
    CHECK(second->ec == errc::timed_out);
    CHECK(bank.status().breaker == circuit_breaker::state::closed);
}

TEST_CASE("retry: a full queue does not hide a service that hangs", "[retry][sim]")
{
    auto o = GENERATE(from_range(limits_of_50()));
    CAPTURE(o.deadline, o.running_max, o.per_second);
    o.breaker.window = 4s;
    o.breaker.open_longest = 1s;
    service s;
    s.replies = {{200ms}};
    sim_retry bank(*s.here, s.options(o));
    overload(s, bank, 3s);
    s.replies = {{1h}};
    overload(s, bank, 7s);
    CHECK(s.said.find("most calls fail") != std::string::npos);

    s.replies = {{200ms}};
    overload(s, bank, 3s);
    auto const before = bank.counters().succeeded;
    overload(s, bank, 2s);
    CHECK(bank.counters().succeeded - before >= 90);
}
