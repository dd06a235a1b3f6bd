// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The bytes that one node writes while its state grows by values of 4 KB: with 64 shards, and as a
// member of a plain group. The simulator counts them. Arguments: [NODES MEGABYTES]; by default 3 and
// 400. Each node takes about five times the megabytes in memory.

#include "support/measure.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::member_id;
namespace simulation = perdure::simulation;

constexpr std::size_t value_bytes = 4000;
constexpr std::uint64_t in_flight = 512;

struct table {
    std::vector<std::string> values;
    void apply(std::string const& value) { values.push_back(value); }
    void serialize(auto& archive, unsigned) { archive& values; }
    static constexpr bool exactly_once = true;
};
using node = perdure::basic_sharded<table, std::string, simulation::world>;
using member = perdure::basic_replicated<table, std::string, simulation::world>;

struct row {
    double written = 0, log_peak = 0; ///< In megabytes.
};

void require(bool holds, char const* what)
{
    if (holds)
        return;
    std::fprintf(stderr, "%s\n", what);
    std::exit(1);
}

/// One row for each size, in megabytes.
template <class Service>
std::vector<row> grow(member_id count, std::vector<std::uint64_t> const& sizes)
{
    constexpr bool is_sharded = std::is_same_v<Service, node>;
    Service* first = nullptr;
    std::map<std::uint32_t, std::uint64_t> written;
    simulation::cluster machines(1);
    std::conditional_t<is_sharded, perdure::sharded_options, perdure::replicated_options> o{
        .directory = "data"};
    for (member_id id = 1; id <= count; ++id) {
        auto const address = machines.address(std::to_string(id)).to_string() + ":7000";
        if constexpr (is_sharded)
            o.nodes.push_back({id, address});
        else
            o.members.push_back({id, address});
    }
    for (o.self = 1; o.self <= count; ++o.self)
        machines.add(std::to_string(o.self), [&first, o](simulation::world const& w) {
            auto made = std::make_shared<Service>(w, o);
            made->async_open(
                [](error_code ec, auto const&...) { require(!ec, "an opening fails"); });
            first = o.self == 1 ? made.get() : first;
            return made;
        });
    machines.run_for(15s);
    machines.trace().listen([&written](simulation::trace_record const& t) {
        if (t.event == simulation::event::file_written)
            written[t.process] += t.amount;
    });

    std::string const value(value_bytes, 'v');
    std::uint64_t sent = 0, ended = 0, goal = 0;
    std::function<void()> const send = [&] {
        auto const done = [&](error_code ec) {
            require(!ec, "a command fails");
            ++ended;
            if (sent != goal)
                send();
        };
        if constexpr (is_sharded)
            first->async_execute(sent++, value, done);
        else
            ++sent, first->async_execute(value, done);
    };
    std::vector<row> rows;
    std::uint64_t peak = 0;
    for (auto const megabytes : sizes) {
        goal = megabytes * 1'000'000 / value_bytes;
        while (sent != std::min(goal, ended + in_flight))
            send();
        while (ended != goal) { // NOLINT(bugprone-infinite-loop): the handlers count
            machines.run_for(20ms);
            auto const& disk = machines.disk("1");
            std::uint64_t log = 0;
            for (auto const& path : disk.paths())
                log += path.contains("log/") ? disk.size(path) : 0;
            peak = std::max(peak, log);
        }
        machines.run_for(5s); // The snapshots end.
        std::uint64_t most = 0;
        for (auto const& [process, bytes] : written)
            most = std::max(most, bytes);
        rows.push_back({static_cast<double>(most) / 1e6, static_cast<double>(peak) / 1e6});
    }
    return rows;
}

} // namespace

int main(int argc, char** argv)
{
    auto const nodes = static_cast<member_id>(argc == 3 ? std::stoul(argv[1]) : 3);
    std::uint64_t const last = argc == 3 ? std::stoull(argv[2]) : 400;
    std::vector<std::uint64_t> sizes;
    for (std::uint64_t size = 200; size <= last; size += 200)
        sizes.push_back(size);
    if (benchmark::settings::from(argc, argv).smoke)
        sizes = {1};
    auto const sharded = grow<node>(nodes, sizes);
    auto const plain = grow<member>(nodes, sizes);
    std::puts("| nodes | state, MB | a node has written, MB | a member | ratio | the node's log at "
              "most, MB |\n|---|---|---|---|---|---|");
    for (std::size_t i = 0; i != sizes.size(); ++i)
        std::printf("| %u | %.0f | %.0f | %.0f | %.2f | %.0f |\n", nodes,
                    static_cast<double>(sizes[i]), sharded[i].written, plain[i].written,
                    sharded[i].written / plain[i].written, sharded[i].log_peak);
}
