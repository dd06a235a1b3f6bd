// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Checks that a service stays correct under crashes while several clients use it concurrently. The
 * clients record their requests and answers, and the service's own state machine checks that
 * history. Here they use a durable counter that keeps losing its power, and repeat unanswered
 * commands. Prints
 *
 *   async_execute: seed N: not linearizable: nothing explains
 *     client 2, 61.243 to 61.919 ms: 1 -> 34
 *   after 32 operations, the last of them
 *     ...
 *   async_execute_once: 30 seeds, x operations, linearizable
 */

#include <perdure/durable/durable.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/history.hpp>
#include <perdure/simulation/linearizability.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <iostream>
#include <optional>

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;

namespace {

struct counter {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
    bool operator==(counter const&) const = default; // for the check
};

using durable_counter = perdure::basic_durable<counter, long, simulation::world>;
using counter_history = simulation::history<long, long>;

/// A client's state, which outlives the service's crashes.
struct client {
    std::uint64_t id = 0;
    std::uint64_t number = 1;                        // of its next command
    std::optional<counter_history::call_id> asked{}; // the unanswered call
};

void rethrow(std::exception_ptr const& e)
{
    if (e)
        std::rethrow_exception(e); // Ends the run: run_for throws it.
}

asio::awaitable<void> count(simulation::world world, durable_counter& total, bool once, client& me,
                            counter_history& history)
{
    for (simulation::world::timer pause(world);;) {
        if (!me.asked)
            me.asked = history.call(me.id, 1);
        long const now =
            once ? co_await total.async_execute_once({me.id, me.number}, 1, asio::use_awaitable)
                 : co_await total.async_execute(1, asio::use_awaitable);
        history.returned(*me.asked, now);
        me.asked.reset();
        ++me.number;
        pause.expires_after(1ms);
        co_await pause.async_wait(asio::use_awaitable);
    }
}

asio::awaitable<void> serve(simulation::world world, bool once, std::array<client, 3>& clients,
                            counter_history& history)
{
    durable_counter total(world, {.directory = "total"});
    co_await total.async_open(asio::use_awaitable);
    for (auto& c : clients)
        asio::co_spawn(world.get_executor(), count(world, total, once, c, history), rethrow);
    simulation::world::timer forever(world);
    forever.expires_after(24h);
    co_await forever.async_wait(asio::use_awaitable);
}

simulation::linearizability_report run(std::uint64_t seed, bool once)
{
    std::array<client, 3> clients{{{1}, {2}, {3}}};
    simulation::cluster cluster(seed);
    counter_history history([&cluster] { return cluster.now(); });
    cluster.add("counter", [&](simulation::world const& world) {
        asio::co_spawn(world.get_executor(), serve(world, once, clients, history), rethrow);
    });
    for (int crash = 0; crash != 5; ++crash) {
        cluster.run_for(std::chrono::microseconds(20'000 + cluster.random().below(20'000)));
        cluster.crash("counter");
        cluster.restart("counter");
    }
    cluster.run_for(50ms);
    return simulation::check_linearizability<counter>(history);
}

} // namespace

int main()
{
    std::uint64_t seed = 1;
    while (seed != 200 && run(seed, false).ok())
        ++seed;
    std::cout << "async_execute: seed " << seed << ": " << run(seed, false) << '\n';

    std::size_t operations = 0;
    for (seed = 1; seed <= 30; ++seed) {
        auto const report = run(seed, true);
        if (!report.ok()) {
            std::cout << "async_execute_once: seed " << seed << ": " << report << '\n';
            return 1;
        }
        operations += report.operations;
    }
    std::cout << "async_execute_once: 30 seeds, " << operations << " operations, linearizable\n";
}
