// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Nodes with observers in the simulator, in fleets that one machine cannot run as processes.
//
//   benchmark_observers [--smoke | NODES...]

#include "membership/simulated_fleet.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

using namespace std::chrono_literals;
using bench::simulated_fleet;
using perdure::node_id;

namespace {

double seconds(std::optional<std::chrono::nanoseconds> time)
{
    if (!time)
        throw std::runtime_error("the nodes did not agree");
    return std::chrono::duration<double>(*time).count();
}

// Counts the healthy nodes that another healthy node reports as down.
struct trial : simulated_fleet {
    trial(node_id count, double loss) : simulated_fleet(true, 1, faults(loss))
    {
        if (!form(count))
            throw std::runtime_error("the fleet did not form");
        on_event = [this](node_id viewer, perdure::peer_event const& e) {
            if (e.change == perdure::peer_change::down && running.contains(viewer) &&
                running.contains(e.node) && side.contains(viewer) == side.contains(e.node))
                falsely_down.insert(e.node);
        };
    }
    static perdure::simulation::options faults(double loss)
    {
        perdure::simulation::options o;
        o.network.loss = loss;
        o.network.receive_capacity = 4000; // As many as the default buffer_bytes hold.
        return o;
    }

    // Runs the fault that `cut` makes for each other node. Node 2 is not healthy meanwhile.
    template <class Cut>
    void cut_node(Cut cut)
    {
        running.erase(2);
        for (auto const id : running)
            cut(name(id));
        machines.run_for(10s);
        seconds(until_agreed(1min));
        machines.heal();
        machines.run_for(5s);
        running.insert(2);
        seconds(until_agreed(1min));
    }

    std::set<node_id> side, falsely_down;
};

void measure(node_id count)
{
    std::optional<trial> lossy(std::in_place, count, 0.1);
    lossy->machines.run_for(1min);
    auto const by_loss = lossy->falsely_down.size();
    lossy.reset();

    trial f(count, 0.01);
    auto const quiet = f.measure(10s);
    f.kill(count);
    auto const killed = seconds(f.until_agreed(1min));
    f.machines.run_for(1s);
    f.crash(count - 1);
    auto const silent = seconds(f.until_agreed(1min));

    auto const observer = f.name(f.observer_of(2));
    f.machines.block("2", observer);
    f.machines.block(observer, "2");
    f.machines.run_for(10s);
    f.machines.heal();
    f.cut_node([&](std::string const& other) { f.machines.block(other, "2"); });
    f.cut_node([&](std::string const& other) { f.machines.block("2", other); });
    auto const by_links = f.falsely_down.size();

    f.falsely_down.clear();
    for (auto const id : f.running)
        if (id % 2 == 0)
            f.side.insert(id);
    f.split(f.side);
    f.machines.run_for(1min);
    f.machines.heal();
    auto const healed = seconds(f.until_agreed(1min));
    std::printf("| %llu | %.1f | %.0f | %.2f s | %.2f s | %zu, %zu, %zu | %.2f s |\n",
                static_cast<unsigned long long>(count), quiet.datagrams, quiet.bytes, killed,
                silent, by_loss, by_links, f.falsely_down.size(), healed);
    std::fflush(stdout);
}

} // namespace

int main(int argc, char** argv)
try {
    std::vector<std::string> sizes(argv + 1, argv + argc);
    if (sizes.empty())
        sizes = {"25", "250"};
    if (sizes[0] == "--smoke")
        sizes = {"12"};
    std::puts(
        "| nodes | datagrams/s for each | bytes/s for each | all know of a kill | of a silent "
        "machine | false downs: 10 % loss, bad links, partition | agreed after the partition |");
    std::puts("|---|---|---|---|---|---|---|");
    for (auto const& size : sizes)
        measure(std::stoull(size));
} catch (std::exception const& e) {
    std::fprintf(stderr, "benchmark_observers: %s\n", e.what());
    return 1;
}
