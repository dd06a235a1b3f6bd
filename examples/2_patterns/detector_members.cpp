// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Nodes that join by a seed, divide work by a ring, and estimate their availability. The members are configuration, and the seed only
 * supplies addresses. A node restarts during an outage, a fourth one is added, and the dead one is removed. The exit status is 1 if a
 * node's view does not become the expected one.
 */

#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/hash_ring.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
namespace availability = perdure::availability;
using namespace std::chrono_literals;
using availability::mtbf, availability::mttr, perdure::node_id, std::chrono::steady_clock;
using id_ring = perdure::basic_hash_ring<node_id>;

availability::assumption const plan{availability::two_state(mtbf(720h), mttr(10min))};

// Use a node from one thread or strand, and keep it for as long as its loop runs.
struct node {
    node(asio::io_context& io, node_id self, std::vector<std::string> seeds,
         std::set<node_id> const& configured)
        : peers(io, {.cluster = perdure::id_of("members"),
                     .node = self,
                     .monitor = {.startup_grace = 1s}, // only to shorten the demonstration
                     .listen = "127.0.0.1:0",
                     .join = {.seeds = std::move(seeds), .enabled = true},
                     .on_problem = [](std::string const& text) { std::cerr << text << '\n'; }})
    {
        configure(configured);
        peers.open();
        watch();
    }

    void watch()
    {
        peers.async_wait_event([this](perdure::error_code ec, perdure::peer_event const& event) {
            if (!ec) {
                perdure::follow_event(ring, event);
                perdure::follow_event(all_up, event);
            }
            if (ec != asio::error::operation_aborted)
                watch();
        });
    }

    //[ configure
    void configure(std::set<node_id> const& members)
    {
        id_ring owners;
        std::vector<availability::live_unit> units;
        for (auto const id : members) {
            owners.add(id);
            units.push_back({std::to_string(id), plan});
        }
        ring.assign(std::move(owners));
        all_up.assign(std::move(units), steady_clock::now());
    }
    //]

    perdure::heartbeats peers;
    perdure::failover_ring<id_ring> ring{id_ring()};
    availability::live<> all_up{
        [](auto nodes) { return availability::series(nodes); }, {}, steady_clock::now()};
};

std::string view_of(node& n)
{
    std::string text = "hears";
    for (auto const id : n.peers.peers())
        if (n.peers.status(id) == perdure::peer_status::up && n.peers.address(id))
            text += ' ' + std::to_string(id);
    std::set<node_id> workers;
    for (int key = 0; key != 100; ++key)
        workers.insert(n.ring.node_for(key));
    text += "; sends work to";
    for (auto const id : workers)
        text += ' ' + std::to_string(id);
    return text + (n.all_up.works_now() ? "; all members are up" : "; a member is down");
}

void demonstrate()
{
    asio::io_context io;
    auto const expect = [&](node& n, char const* step, std::string const& view) {
        for (auto const end = steady_clock::now() + 60s; view_of(n) != view; io.run_for(10ms))
            if (steady_clock::now() > end)
                throw std::runtime_error("expected '" + view + "', not '" + view_of(n) + "'");
        std::cout << step << "\n  node 2 " << view << '\n';
    };

    // Each node would have its own process.
    node one(io, 1, {}, {1, 2, 3});
    auto const seed = "127.0.0.1:" + std::to_string(one.peers.local_endpoint().port());
    node old_two(io, 2, {seed}, {1, 2, 3}), three(io, 3, {seed}, {1, 2, 3});
    expect(old_two, "Three nodes start.", "hears 1 3; sends work to 1 2 3; all members are up");

    three.peers.close();
    old_two.peers.close();
    node two(io, 2, {seed}, {1, 2, 3});
    expect(two, "Node 3 dies, and 2 restarts.", "hears 1; sends work to 1 2; a member is down");

    node four(io, 4, {seed}, {1, 2, 3, 4});
    expect(two, "Node 4 starts.", "hears 1 4; sends work to 1 2; a member is down");

    for (auto* n : {&one, &two})
        n->configure({1, 2, 3, 4});
    expect(two, "Node 4 becomes a member.", "hears 1 4; sends work to 1 2 4; a member is down");

    for (auto* n : {&one, &two, &four})
        n->configure({1, 2, 4});
    expect(two, "Node 3 is removed.", "hears 1 4; sends work to 1 2 4; all members are up");

    four.peers.leave();
    expect(two, "Node 4 stops.", "hears 1; sends work to 1 2; a member is down");
}

} // namespace

int main()
try {
    demonstrate();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
