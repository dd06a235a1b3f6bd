// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* What repeated calls do to a service in trouble: 100 clients, three servers, of which one is slow and one crashes again and again, on virtual time.
 * With each way of trying again, prints how much the servers got for every request of the clients, how many requests were answered, and how long
 * 99 of 100 took at most:
 *
 *   tries                     load   answered   99 of 100 within
 *   again at once, 5 times    4.38     17.4 %          379 ms
 *   perdure::retry            1.10     65.5 %          221 ms
 */

#include <perdure/retry/retry.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <memory>
#include <optional>
#include <vector>

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;

namespace {

using world = simulation::world;
using client_retry = perdure::basic_retry<world>;

/// Does one request after the other, also those that nobody waits for any more.
struct server {
    std::chrono::nanoseconds each;
    bool up = true;
    perdure::time_point busy_until{};
};

struct play {
    explicit play(world const& w) : here(w) {}
    world here;
    std::array<server, 3> servers{{{.each = 1ms}, {.each = 1ms}, {.each = 20ms}}};
    std::size_t asked = 0, received = 0;
    std::vector<std::chrono::nanoseconds> answered{};
};

asio::awaitable<void> pause(world w, std::chrono::nanoseconds d)
{
    world::timer t(w);
    t.expires_after(d);
    co_await t.async_wait(asio::use_awaitable);
}

/// One attempt, at one of the servers.
asio::awaitable<int> ask(play* p, std::size_t at)
{
    auto& s = p->servers[at % 3];
    ++p->received;
    if (!s.up)
        throw boost::system::system_error(asio::error::connection_refused);
    auto const now = p->here.now();
    s.busy_until = std::max(s.busy_until, now) + s.each;
    co_await pause(p->here, s.busy_until - now);
    co_return 1;
}

/// Knows each server for itself, so that one that is ill is left out.
struct client {
    client(world const& w, perdure::retry_options const& all, perdure::retry_options const& one)
        : service(w, all), servers{client_retry(w, one), client_retry(w, one), client_retry(w, one)}
    {
    }
    client_retry service;
    std::array<client_retry, 3> servers;
};

asio::awaitable<int> ask_one_that_works(perdure::attempt a, play* p, client* c, std::size_t first)
{
    auto at = (first + a.number) % 3;
    for (int i = 0; i != 2; ++i)
        if (c->servers[at].status().breaker == perdure::circuit_breaker::state::open)
            at = (at + 1) % 3;
    return c->servers[at].async_call(ask, p, at);
}

asio::awaitable<void> crash_again_and_again(play* p)
{
    for (;;) {
        co_await pause(p->here, 2700ms);
        p->servers[0].up = false;
        co_await pause(p->here, 600ms);
        p->servers[0] = {.each = 1ms};
    }
}

asio::awaitable<void> request(play* p, client* c, std::size_t number)
{
    ++p->asked;
    auto const begun = p->here.now();
    try {
        co_await c->service.async_call(ask_one_that_works, p, c, number);
        p->answered.push_back(p->here.now() - begun);
    } catch (boost::system::system_error const&) {
    }
}

asio::awaitable<void> be_client(play* p, client* c, std::size_t number)
{
    for (;; ++number) {
        co_await pause(p->here, 50ms + std::chrono::milliseconds(p->here.entropy() % 34));
        asio::co_spawn(p->here.get_executor(), request(p, c, number), asio::detached);
    }
}

struct outcome {
    double load;
    std::chrono::nanoseconds most;
};

outcome run(char const* name, perdure::retry_options const& all, perdure::retry_options const& one)
{
    simulation::cluster machines(1);
    std::shared_ptr<play> p;
    std::vector<std::unique_ptr<client>> clients;
    machines.add("all", [&](world const& w) {
        p = std::make_shared<play>(w);
        asio::co_spawn(w.get_executor(), crash_again_and_again(p.get()), asio::detached);
        for (std::size_t i = 0; i != 100; ++i) {
            clients.push_back(std::make_unique<client>(w, all, one));
            asio::co_spawn(w.get_executor(), be_client(p.get(), clients.back().get(), i),
                           asio::detached);
        }
    });
    machines.run_for(20s);
    std::sort(p->answered.begin(), p->answered.end());
    double const load = static_cast<double>(p->received) / static_cast<double>(p->asked);
    auto const most = p->answered.empty() ? 0ns : p->answered[p->answered.size() * 99 / 100];
    std::printf("%-24s %5.2f %8.1f %% %12.0f ms\n", name, load,
                100.0 * static_cast<double>(p->answered.size()) / static_cast<double>(p->asked),
                std::chrono::duration<double, std::milli>(most).count());
    return {load, most};
}

} // namespace

int main()
{
    std::printf("%-24s %5s %10s %15s\n", "tries", "load", "answered", "99 of 100 within");
    // A loop as people write it.
    perdure::retry_options loop{.attempts = 5,
                                .idempotent = true,
                                .backoff = {.first = 0ms},
                                .budget = {.share = 5, .most = 1e9},
                                .breaker = {.failures = 2}};
    auto const storm = run("again at once, 5 times", loop,
                           {.attempts = 1, .attempt_longest = 100ms, .breaker = {.failures = 2}});
    auto const calm =
        run("perdure::retry", {.idempotent = true}, {.attempts = 1, .attempt_longest = 100ms});
    std::puts(storm.load > 3 && calm.load <= 1.2 && calm.most <= storm.most * 2 / 3
                  ? "the storm is over"
                  : "that was no storm");
}
