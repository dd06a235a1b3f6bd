// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Runs counter.cpp in the simulator, and cuts the power between two of its runs.

#include <perdure/simulation/programs.hpp>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <thread>

std::uint64_t count();

int main()
{
    using namespace std::chrono_literals;
    perdure::simulation::cluster machines(1);
    std::uint64_t total = 0;
    machines.add_program("counter", [&] {
        total = count();
        std::this_thread::sleep_for(1h);
    });
    machines.run_for(1min);
    machines.crash("counter");
    machines.restart("counter");
    machines.run_for(1min);
    std::cout << "counted to " << total << '\n' << machines.output("counter");
    return total == 2 ? 0 : 1;
}
