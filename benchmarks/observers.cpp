// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Nodes with observers in the simulator, in fleets that one machine cannot run as processes.
//
//   benchmark_observers [--smoke | [--mass-failures] NODES...]

#include "membership/simulated_fleet.hpp"

#include <chrono>
#include <cstddef>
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
    trial(node_id count, double loss, bool watches_closed_ports = false)
        : simulated_fleet(true, 1, faults(loss))
    {
        common.watches_closed_ports = watches_closed_ports;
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

    trial f(count, 0.01, true);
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

// One fleet loses a node, and then a half and nine tenths of its size. New nodes fill it up between.
void measure_mass_failures(node_id count)
{
    trial f(count, 0.01);
    std::printf("| %llu |", static_cast<unsigned long long>(count));
    node_id last = count;
    for (auto const gone : {node_id{1}, count / 2, count * 9 / 10}) {
        for (; f.running.size() != count; f.machines.run_for(4ms))
            f.start(++last);
        seconds(f.until_agreed(1min));
        f.machines.run_for(2s);
        f.falsely_down.clear();
        while (f.running.size() != count - gone) // Node 1 stays, as the seed.
            if (auto const id = 2 + f.machines.random().below(last); f.running.contains(id))
                f.crash(id);
        std::printf(" %.2f s |", seconds(f.until_agreed(1min)));
        if (!f.falsely_down.empty())
            throw std::runtime_error("a live node was reported as down");
    }
    std::printf("\n");
    std::fflush(stdout);
}

} // namespace

int main(int argc, char** argv)
try {
    std::vector<std::string> sizes(argv + 1, argv + argc);
    if (sizes.empty())
        sizes = {"25", "250"};
    if (sizes[0] == "--mass-failures") {
        std::puts(
            "| nodes | all agree after one goes silent | half | nine tenths |\n|---|---|---|---|");
        for (std::size_t i = 1; i != sizes.size(); ++i)
            measure_mass_failures(std::stoull(sizes[i]));
        return 0;
    }
    if (sizes[0] == "--smoke")
        sizes = {"12"};
    std::puts(
        "| nodes | datagrams/s for each | bytes/s for each | all know of a kill, with "
        "`watches_closed_ports` | of a silent "
        "machine | false downs: 10 % loss, bad links, partition | agreed after the partition |");
    std::puts("|---|---|---|---|---|---|---|");
    for (auto const& size : sizes)
        measure(std::stoull(size));
} catch (std::exception const& e) {
    std::fprintf(stderr, "benchmark_observers: %s\n", e.what());
    return 1;
}
