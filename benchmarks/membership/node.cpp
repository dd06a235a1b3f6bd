// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The processes of perdure for compare.py, which describes their arguments and output.

#include <perdure/detector/heartbeats.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <random>
#include <span>
#include <string>
#include <thread>
#include <vector>

using namespace perdure;

namespace {

double loss = 0;
std::uint64_t sent = 0, bytes = 0;

// Drops a share of the datagrams, as the transport of memberlist's node does.
struct lossy_socket : perdure::detail::system_datagram_socket {
    using system_datagram_socket::system_datagram_socket;

    std::size_t try_send(std::span<outgoing_datagram const> batch, error_code& ec)
    {
        static std::mt19937 random(std::random_device{}());
        kept.clear();
        places.clear();
        for (std::size_t i = 0; i != batch.size(); ++i)
            if (!std::bernoulli_distribution(loss)(random)) {
                kept.push_back(batch[i]);
                places.push_back(i);
            }
        auto const count = system_datagram_socket::try_send(kept, ec);
        auto const done = batch.first(count == kept.size() ? batch.size() : places[count]);
        sent += done.size();
        for (auto const& d : done)
            bytes += d.bytes.size();
        return done.size();
    }

    std::vector<outgoing_datagram> kept;
    std::vector<std::size_t> places; // Of those in the batch.
};
struct lossy_world : system_world {
    using datagram_socket = lossy_socket;
    using system_world::system_world;
};
using node = basic_heartbeats<phi_accrual, lossy_world>;

void report_events(node& n)
{
    n.async_wait_event([&n](error_code ec, peer_event const& e) {
        if (ec)
            return;
        std::cout << e.change << ' ' << e.node << std::endl;
        report_events(n);
    });
}

void serve(asio::io_context& io, unsigned short port)
{
    std::cout << "port " << port << std::endl;
    std::thread input([&] {
        for (std::string line; std::getline(std::cin, line);)
            asio::post(io,
                       [] { std::cout << "bytes " << bytes << "\nsent " << sent << std::endl; });
        io.stop();
    });
    io.run();
    input.join();
}

} // namespace

int main(int argc, char** argv)
{
    if (argc != 6) {
        std::cerr << "usage: " << argv[0]
                  << " observed|member|observer|senders INTERVAL_MS NODE SEED_PORT LOSS\n";
        return 2;
    }
    std::string const role = argv[1];
    std::chrono::microseconds const interval = std::chrono::milliseconds(std::stoi(argv[2]));
    node_id const id = std::stoull(argv[3]);
    auto const seed = static_cast<unsigned short>(std::stoi(argv[4]));
    loss = std::stod(argv[5]);
    asio::io_context io;

    if (role == "senders") {
        auto const here = asio::ip::address_v4::loopback();
        heartbeat_sender_options o{
            .interval = interval, .from = {here, 0}, .listeners = {{here, seed}}};
        std::vector<basic_heartbeat_sender<lossy_world>> senders;
        // Evenly spread heartbeats are the observer's worst case, because each one wakes it.
        for (o.node = 1; o.node <= id; ++o.node) {
            senders.emplace_back(io, o).open();
            io.poll();
            std::this_thread::sleep_for(interval / id);
        }
        serve(io, 0);
        return 0;
    }
    node::options_type o{.node = id, .interval = interval, .listen = "127.0.0.1:0"};
    o.monitor.admit_unknown = role == "observer";
    o.observers = role == "observed";
    o.watches_closed_ports = o.observers; // Without it, a kill takes as long as a freeze.
    o.join.enabled = role == "member";
    if (seed != 0)
        o.join.seeds = {"127.0.0.1:" + std::to_string(seed)};
    node n(io, o);
    n.open();
    report_events(n);
    serve(io, n.local_endpoint().port());
}
