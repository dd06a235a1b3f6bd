// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Fleets of a sharded state in the simulator: an idle node's traffic, and the replacement of a lost node.

#include "support/measure.hpp"
#include <perdure/sharded/sharded.hpp>
#include <perdure/simulation.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::member_id;
namespace simulation = perdure::simulation;

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
};
using node = perdure::basic_sharded<counter, long, simulation::world>;

class fleet {
public:
    fleet(member_id nodes, std::uint32_t shards)
    {
        // The default of five minutes would only add idle time.
        perdure::sharded_options o{.directory = "data", .shards = shards, .replace_after = 5s};
        for (member_id id = 1; id <= nodes; ++id)
            o.nodes.push_back({id, machines_.address(std::to_string(id)).to_string() + ":7000"});
        for (o.self = 1; o.self <= nodes; ++o.self)
            machines_.add(std::to_string(o.self), [this, o](simulation::world const& w) {
                auto made = std::make_shared<node>(w, o);
                made->async_open([](perdure::error_code) {});
                first_ = o.self == 1 ? made.get() : first_;
                return made;
            });
        run_until([](auto const& s) { return s.current && s.misplaced == 0; });
        machines_.run_for(20s); // The leaders spread.
    }

    /// The bytes that each node receives in a second, in ascending order.
    std::vector<double> idle_traffic()
    {
        auto const received = std::make_shared<std::map<std::uint32_t, double>>();
        machines_.trace().listen([received](simulation::trace_record const& t) {
            if (t.event == simulation::event::bytes_delivered)
                (*received)[t.process] += static_cast<double>(t.amount) / 4;
        });
        machines_.run_for(4s);
        std::vector<double> all;
        for (auto const& [process, bytes] : *received)
            all.push_back(bytes);
        std::ranges::sort(all);
        return all;
    }

    /// Returns the seconds from the verdict until node 2 has no copy, and its copies.
    std::pair<double, std::uint32_t> lose_node()
    {
        auto const copies = first_->status().nodes[1].copies;
        machines_.crash("2");
        run_until([](auto const& s) { return s.nodes[1].lost; });
        auto const began = machines_.now();
        run_until([](auto const& s) { return s.nodes[1].copies == 0; });
        return {std::chrono::duration<double>(machines_.now() - began).count(), copies};
    }

private:
    void run_until(std::function<bool(perdure::sharded_status const&)> const& is_reached)
    {
        for (int step = 0; first_ == nullptr || !is_reached(first_->status()); ++step) {
            if (step == 2400) {
                std::fputs("the fleet does not settle\n", stderr);
                std::exit(1);
            }
            machines_.run_for(100ms);
        }
    }

    node* first_ = nullptr;
    simulation::cluster machines_{1};
};

} // namespace

int main(int argc, char** argv)
{
    using size = std::pair<member_id, std::uint32_t>;
    auto const sizes = benchmark::settings::from(argc, argv).smoke
                           ? std::vector<size>{{4, 8}}
                           : std::vector<size>{{25, 50}, {100, 200}, {100, 2000}};
    std::puts(
        "| nodes | shards | an idle node receives, kB/s: median | most | a lost node's copies | "
        "replaced in, s |\n|---|---|---|---|---|---|");
    for (auto const& [nodes, shards] : sizes) {
        fleet f(nodes, shards);
        auto const traffic = f.idle_traffic();
        auto const [seconds, copies] = f.lose_node();
        std::printf("| %u | %u | %.3g | %.3g | %u | %.2g |\n", nodes, shards,
                    benchmark::median(traffic) / 1000, traffic.back() / 1000, copies, seconds);
        std::fflush(stdout);
    }
}
