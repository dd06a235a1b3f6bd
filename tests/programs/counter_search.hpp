// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_PROGRAMS_COUNTER_SEARCH_HPP
#define PERDURE_TESTS_PROGRAMS_COUNTER_SEARCH_HPP

// Runs a service with a counter under drawn faults, and prints the hash of each seed's trace.
// same_traces.py compares them between two processes.

#include "../support/fault_mixes.hpp"
#include <perdure/simulation/random_faults.hpp>
#include <perdure/simulation/seed_search.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <csignal>
#include <cstdint>
#include <functional>
#include <iostream>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace counter_search {

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using asio::ip::tcp;
using simulation::cluster;

/// Clients increment one counter. An answer must be new, and above all answers before its request.
struct ledger {
    /// `increment` throws if it gets no answer.
    void count(std::function<long()> const& increment)
    {
        for (;; std::this_thread::sleep_for(100ms)) {
            auto const before = newest();
            auto const answer = increment();
            if (answer <= before || !answers.insert(answer).second)
                wrong = "the counter answered " + std::to_string(answer) + " after " +
                        std::to_string(before);
        }
    }
    long newest() const { return answers.empty() ? 0 : *answers.rbegin(); }

    std::set<long> answers;
    std::string wrong;
};

inline void again_and_again(std::function<void()> const& session)
{
    for (std::signal(SIGPIPE, SIG_IGN);; std::this_thread::sleep_for(200ms))
        try {
            session();
        } catch (std::exception const&) { // A fault; the next session begins.
        }
}
inline void require(bool condition)
{
    if (!condition)
        throw std::runtime_error("the connection failed");
}
inline tcp::socket connected(asio::io_context& io, std::string const& host, int port)
{
    tcp::socket s(io, tcp::v4());
    timeval const patience{2, 0};
    ::setsockopt(s.native_handle(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    s.connect(*tcp::resolver(io).resolve(tcp::v4(), host, std::to_string(port)).begin());
    return s;
}

inline simulation::options worst()
{
    simulation::options o;
    o.network.delay_tail = 3ms;
    o.network.loss = 0.02;
    o.network.shortened_transfer = 0.1;
    o.network.partition_interval = 2s;
    o.network.partition_mean = 1s;
    o.disk.sync_tail = 10ms;
    o.process = {.crash_interval = 3s,
                 .restart_after = 300ms,
                 .kill = 0.5,
                 .freeze_interval = 4s,
                 .freeze_mean = 300ms,
                 .drift_ppm = 200};
    return o;
}

/// `add_service` adds servers and clients, and returns the names of those that faults may hit.
inline int search(std::vector<std::string> (*add_service)(cluster&, ledger&))
{
    auto const report = simulation::search_seeds(10, [&](std::uint64_t seed) -> std::string {
        ledger book;
        cluster machines(seed, test::swarm(seed, simulation::options(), worst()));
        auto const victims = add_service(machines, book);
        if (!machines.run_until([&] { return book.newest() != 0; }, 2min))
            return "the service does not start";
        simulation::random_faults faults(machines, victims);
        machines.run_for(5s);
        faults.stop();
        auto const before = book.answers.size();
        if (!machines.run_until([&] { return book.answers.size() >= before + 5; }, 5min))
            return "the service does not recover";
        auto const& happened = machines.counters();
        std::cout << "seed " << seed << ": trace " << machines.trace().hash() << ", "
                  << book.answers.size() << " answers, "
                  << happened[simulation::event::process_crashed] << " power cuts, "
                  << happened[simulation::event::process_killed] << " kills\n";
        return book.wrong;
    });
    std::cout << report << '\n';
    return report.ok() ? 0 : 1;
}

} // namespace counter_search

#endif
