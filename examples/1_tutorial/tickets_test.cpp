// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Tests the unchanged server of tickets.cpp against power cuts. Arguments go to the server.
 *
 *   g++ -std=c++23 -g -Dmain=tickets_main -c tickets.cpp
 *   g++ -std=c++23 -g tickets_test.cpp tickets.o -o tickets_test
 *   ./tickets_test           finds a ticket that was given twice
 *   ./tickets_test --sync    finds nothing
 */

//[ test
#include <perdure/simulation/programs.hpp> // in one source file of the test

#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;

int tickets_main(int argc, char** argv);

std::string try_seed(std::uint64_t seed, std::vector<std::string> const& arguments)
{
    std::set<long> tickets; // what the server has promised
    std::string failure;

    simulation::cluster machines(seed, {.process = {.crash_interval = 2s, .restart_after = 100ms}});
    machines.add_program("server", tickets_main, arguments);
    machines.add_program("client", [&] {
        for (;; std::this_thread::sleep_for(50ms)) {
            boost::asio::ip::tcp::iostream server("server", "80");
            server.expires_after(1s);
            long ticket = 0;
            if (server >> ticket && !tickets.insert(ticket).second)
                failure = "ticket " + std::to_string(ticket) + " was given twice";
        }
    });

    auto const serves = [&] {
        return machines.run_until([&, before = tickets.size()] { return tickets.size() > before; },
                                  1min);
    };
    if (!serves())
        return "the client does not reach the server, which wrote: " + machines.output("server");
    simulation::random_faults power_cuts(machines, {"server"});
    machines.run_for(10s);
    power_cuts.stop();
    return serves() ? failure : "the server does not recover: " + machines.output("server");
}

int main(int argc, char** argv)
{
    std::vector<std::string> arguments{"80"};
    arguments.insert(arguments.end(), argv + 1, argv + argc);
    auto const report = simulation::search_seeds(
        100, [&](std::uint64_t seed) { return try_seed(seed, arguments); });
    std::cout << report << '\n';
    return report.ok() ? 0 : 1;
}
//]
