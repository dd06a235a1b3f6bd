// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/named_streams.hpp"
#include "support/seeds.hpp"
#include <perdure/detector/check.hpp>
#include <perdure/retry/retry.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/world/detail/name_lookups.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <netdb.h>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

/* Four searches for what a program does to reach other services: retried calls, the circuit breaker, health checks and name lookups. Each draws its
 * options and the behaviour of the other side, and checks what the manual promises.
 *
 * PERDURE_SEEDS says how many seeds; PERDURE_SEED is the first.
 */

using namespace perdure;
using namespace std::chrono_literals;

namespace {

using world = simulation::world;
using simulation::duration;
constexpr auto longest = (duration::max)();

std::string again(std::uint64_t seed, std::string const& search)
{
    return "again: PERDURE_SEED=" + std::to_string(seed) +
           " PERDURE_SEEDS=1 tests/run.sh evidence/call_search -- " + search + '*';
}

/// What a service has seen of one call, and how the call ended.
struct call {
    duration begun{}, took{};
    unsigned attempts = 0, effects = 0, ends = 0;
    error_code ec{};
};

struct service {
    world here;
    simulation::random_stream& draw;
    double failing, deaf; ///< Shares of the attempts. A deaf one ignores cancellation.
    duration usual;
};

/// One attempt: it fails before its request is sent, or takes effect and may lose its answer.
auto send_request(service* s, call* c)
{
    namespace error = asio::error;
    std::array<error_code, 3> const only_before{error::connection_refused, errc::overloaded,
                                                error::host_not_found_try_again};
    std::array<error_code, 9> const at_any_time{
        error::eof,          error::connection_reset,    error::broken_pipe,
        error::timed_out,    error::not_connected,       error::host_unreachable,
        error::network_down, error::network_unreachable, error::no_buffer_space};
    auto& draw = s->draw;
    bool const fails = draw.chance(s->failing), sent = !fails || draw.chance(0.5);
    error_code ec;
    if (fails)
        ec = sent || draw.chance(0.3) ? at_any_time[draw.below(at_any_time.size())]
                                      : only_before[draw.below(only_before.size())];
    ++c->attempts;
    c->effects += sent;
    auto const t = std::make_shared<world::timer>(s->here);
    t->expires_after(draw.exponential(draw.chance(0.1) ? 100 * s->usual : s->usual));
    return asio::async_initiate<asio::deferred_t const, void(error_code)>(
        [t, ec, deaf = draw.chance(s->deaf)](auto handler) {
            auto const slot =
                deaf ? asio::cancellation_slot() : asio::get_associated_cancellation_slot(handler);
            t->async_wait(asio::bind_cancellation_slot(
                slot, [t, ec, h = std::move(handler)](error_code stopped) mutable {
                    std::move(h)(stopped ? stopped : ec);
                }));
        },
        asio::deferred);
}

retry_options drawn_options(simulation::random_stream& draw)
{
    auto const time = [&draw] {
        std::array const all{0ns, 1ns, draw.exponential(50ms), draw.exponential(2s), longest};
        return all[draw.below(all.size())];
    };
    retry_options o;
    o.attempts = static_cast<unsigned>(draw.between(1, 6));
    o.deadline = time();
    o.attempt_longest = time();
    o.idempotent = draw.chance(0.5);
    o.backoff.longest = time();
    o.breaker.window = time();
    o.breaker.open_first = time();
    o.breaker.probe_longest = time();
    o.hedge_after = o.idempotent && draw.chance(0.3) ? 0.9 : 0;
    o.running_max = draw.chance(0.3) ? 1 + draw.below(5) : 0;
    o.waiting_max = draw.below(10);
    o.per_second = draw.chance(0.3) ? 20 : 0;
    o.wait_longest = time();
    return o;
}

} // namespace

TEST_CASE("call search: a call ends once and in time, and repeats only what it may", "[retry][sim]")
{
    for (auto const seed : searched_seeds(200)) {
        INFO(again(seed, "call"));
        std::vector<call> calls(100);
        simulation::cluster machines(seed);
        auto& draw = machines.random();
        machines.add("a", [](world const&) {});
        service s{machines.world_of("a"), draw, 0.1 * static_cast<double>(draw.below(10)),
                  draw.chance(0.5) ? 0.3 : 0, draw.between(1ms, 100ms)};
        auto const o = drawn_options(draw);
        basic_retry<world> calling(s.here, o);
        for (auto& c : calls) {
            c.begun = machines.now();
            calling.async_call(send_request, &s, &c)([&c, &machines](error_code ec) {
                ++c.ends;
                c.ec = ec;
                c.took = machines.now() - c.begun;
            });
            machines.run_for(draw.exponential(50ms));
            if (o.running_max != 0 && calling.status().running > o.running_max)
                FAIL("more than " << o.running_max << " attempts run concurrently");
        }
        machines.run_for(1h);

        auto const limit = [](duration d) { return d == 0ns ? longest : d; };
        for (auto const& c : calls) {
            if (c.ends != 1)
                FAIL("a call ends " << c.ends << " times");
            REQUIRE(c.attempts <= o.attempts);
            REQUIRE((c.ec || c.effects != 0));
            if (!o.idempotent && c.effects > 1)
                FAIL("a call that is not idempotent took effect " << c.effects << " times");
            if (c.took - 100ms > limit(o.deadline)) // A cancelled attempt has 100 ms to end.
                FAIL("a call ends " << (c.took - o.deadline) / 1ms << " ms after its deadline");
            if (c.ec == errc::timed_out &&
                c.took < std::min(limit(o.deadline), limit(o.attempt_longest)))
                FAIL("a call times out after " << c.took / 1ms << " ms, before its time is over");
        }
    }
}

TEST_CASE("breaker search: it opens for a dead service, and not for one that still answers",
          "[retry][core]")
{
    for (auto const seed : searched_seeds(200)) {
        INFO(again(seed, "breaker"));
        simulation::random_stream draw(seed, "test");
        circuit_breaker_options const o{.failures = 0.1 * static_cast<double>(draw.between(1, 10)),
                                        .calls = static_cast<std::uint32_t>(draw.between(1, 40)),
                                        .window = draw.between(1s, 20s)};
        circuit_breaker breaker(o);
        auto const failing = 0.01 * static_cast<double>(draw.below(100));
        auto const pause = o.window / draw.between(100, 500);
        std::deque<time_point> failures; // Those that are surely in the window.
        std::size_t in_a_row = 0;
        time_point now;
        for (int i = 0; i != 2000 && breaker.now_is() == circuit_breaker::state::closed; ++i) {
            now += draw.between(pause / 2, pause);
            if (i < 500 && !draw.chance(failing)) { // From then on it is dead.
                breaker.succeeded(breaker.allow(now), now);
                in_a_row = 0;
                continue;
            }
            breaker.failed(breaker.allow(now), now, draw());
            ++in_a_row;
            failures.push_back(now);
            while (now - failures.front() > o.window / 2)
                failures.pop_front();
        }
        REQUIRE(breaker.now_is() == circuit_breaker::state::open);
        if (in_a_row < std::min<std::size_t>(o.calls, failures.size()))
            FAIL("it opens after " << in_a_row << " failures in a row, of " << o.calls);
    }
}

namespace {

} // namespace

TEST_CASE("check search: a name is alive if any of its addresses is", "[detector][sim]")
{
    for (auto const seed : searched_seeds(200)) {
        INFO(again(seed, "check"));
        simulation::cluster machines(seed);
        auto& draw = machines.random();
        machines.add("client", [](world const&) {});
        auto const here = detail::world_for_checks(machines.world_of("client"));
        auto const names =
            std::make_shared<named_streams>(here.streams(), named_streams::endpoints{});
        bool alive = false;
        for (auto n = draw.below(5); n != 0; --n) {
            auto const name = std::to_string(n);
            bool const listens = draw.chance(0.6), reached = draw.chance(0.6);
            machines.add(name, [listens](world const& w) {
                auto door = std::make_shared<world::acceptor>(w);
                error_code ec;
                if (listens)
                    door->open({asio::ip::address_v4::any(), 5432}, ec);
                return door;
            });
            if (!reached)
                machines.block("client", name);
            names->found.emplace_back(machines.address(name), 5432);
            alive |= listens && reached;
        }
        check_options const o{static_cast<std::uint32_t>(draw.between(1, 4)),
                              draw.between(100ms, 2s)};
        std::optional<check_result> result;
        async_check(here.with(names), "db.test:5432", o,
                    [&](error_code, check_result const& r) { result = r; });
        machines.run_for(o.attempts * o.timeout);
        REQUIRE(result);
        if (result->alive() != alive)
            FAIL("a name with " << (alive ? "a" : "no") << " live address is " << *result);
    }
}

namespace {

/// A DNS server that answers a name only when the test lets it.
struct name_server {
    std::mutex mutex;
    std::condition_variable changed;
    std::set<std::string> silent;

    void set(std::set<std::string> names)
    {
        std::lock_guard const lock(mutex);
        silent = std::move(names);
        changed.notify_all();
    }
} dns;

} // namespace

/// In place of the system's, so nothing leaves this process. No name exists.
extern "C" int getaddrinfo(char const* name, char const*, addrinfo const*, addrinfo**)
{
    std::unique_lock lock(dns.mutex);
    dns.changed.wait(lock, [name] { return !dns.silent.contains(name); });
    return EAI_NONAME;
}

// The simulator has no threads for lookups, so this search uses real ones. Only a failure waits for real time.
TEST_CASE("name search: a lookup ends when its name is answered, whatever happens to other names",
          "[world][asio]")
{
    for (auto const seed : searched_seeds(30)) {
        INFO(again(seed, "name"));
        simulation::random_stream draw(seed, "test");
        asio::io_context io;
        auto const here = detail::world_for_checks(io);
        std::set<std::string> silent;
        std::map<std::string, int> waiting;
        auto const is_overdue = [&](auto const& w) {
            return w.second != 0 && !silent.contains(w.first);
        };
        bool in_time = true;
        for (int i = 0; i != 40 && in_time; ++i) {
            auto const name = std::to_string(draw.below(5)) + ".test";
            if (draw.chance(0.6)) {
                ++waiting[name];
                detail::resolve(here, name, "80",
                                [&waiting, name](error_code, auto const&) { --waiting[name]; });
            } else if (silent.erase(name) == 0) {
                silent.insert(name);
            }
            dns.set(silent);
            io.restart();
            while (in_time && std::ranges::any_of(waiting, is_overdue))
                in_time = io.run_one_for(10s) != 0;
        }
        dns.set({});
        io.restart();
        io.run();
        INFO("a name that the server answers must not wait for another name");
        REQUIRE(in_time);
    }
}
