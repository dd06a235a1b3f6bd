// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Healthy peers stay up when sockets are full and intervals are long.

#include "support/catch.hpp"
#include <perdure/detector/chen.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/detail/sending_sockets.hpp>
#include <perdure/detector/fixed_timeout.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/detector/two_window.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/io_context.hpp>

#include <array>
#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using asio::ip::udp;
using perdure::detail::encode_heartbeat;
using perdure::detail::heartbeat_size_written_max;

namespace {

// Datagrams to port 0 stay in their socket's buffer, like those that wait for ARP.
struct clogging_world {
    struct datagram_socket {
        explicit datagram_socket(clogging_world const& w) : world(&w) {}
        void open(udp::endpoint const&, error_code& ec)
        {
            ec = world->open_error;
            room = ec ? 0 : world->capacity;
        }
        void close(error_code&) { room = 0; }
        std::size_t try_send(std::span<outgoing_datagram const> batch, error_code&)
        {
            std::size_t n = 0;
            for (; n != batch.size() && room != 0; ++n)
                batch[n].peer.port() == 0 ? --room : ++world->delivered;
            return n;
        }

        clogging_world const* world;
        int room = 0;
    };

    int capacity = 256;
    error_code open_error;
    mutable int delivered = 0;
};

struct observer {
    observer()
    {
        machines.add("observer", [this](simulation::world const& w) {
            auto made = std::make_shared<watcher>(
                w, watcher::options_type{.listener = {.listen = {udp::v4(), 7100}}});
            made->open();
            peers = made.get();
            return made;
        });
    }
    void hear(int times, std::chrono::seconds pause)
    {
        for (int i = 0; i != times; ++i) {
            machines.run_for(pause);
            peers->hear(7);
        }
    }

    using watcher = basic_detector<phi_accrual, simulation::world>;
    simulation::cluster machines{1};
    watcher* peers = nullptr;
};

} // namespace

TEST_CASE("heartbeat_sender: any number of switched-off hosts costs the others nothing",
          "[detector][core]")
{
    auto const family = GENERATE(false, true) ? udp::v6() : udp::v4();
    std::vector<udp::endpoint> receivers(GENERATE(24u, 1000u), udp::endpoint(family, 0));
    receivers.back().port(7100);
    clogging_world w;
    detail::sending_sockets<clogging_world> sockets(w, {udp::v4(), 0});
    error_code ec;
    sockets.open(receivers, ec);
    auto const delivered_of_50 = [&] {
        w.delivered = 0;
        for (int i = 0; i != 50; ++i)
            sockets.send(receivers, {});
        return w.delivered;
    };
    CHECK(delivered_of_50() == 50);

    w.open_error = asio::error::no_descriptors;
    CHECK(delivered_of_50() < 50);
    CHECK(sockets.last_error() == w.open_error);
    w.open_error = {};
    w.capacity = 0;
    CHECK(delivered_of_50() == 0);
    w.capacity = 256;
    CHECK(delivered_of_50() == 50);
    auto const c = sockets.counters();
    CHECK(c.sent + c.failed + c.dropped == 200 * receivers.size());
}

TEST_CASE("detector: no peer is down for what the observer's socket dropped", "[detector][sim]")
{
    observer o;
    o.peers->add_peer(7);
    o.machines.add("peer", [](simulation::world const&) {});
    simulation::datagram_socket socket(o.machines.world_of("peer"));
    error_code ec;
    socket.open({udp::v4(), 0}, ec);
    heartbeat h{.node = 7, .boot = 1, .interval = 100ms};
    auto const send = [&](std::size_t count, std::span<std::byte const> bytes) {
        socket.try_send(
            std::vector(count, outgoing_datagram{{o.machines.address("observer"), 7100}, bytes}),
            ec);
        o.machines.run_for(25ms);
    };
    // Other datagrams arrive before each heartbeat, during a pause that is too short for a stall.
    auto const run = [&](int intervals, std::size_t others) {
        for (int i = 0; i != intervals; ++i, ++h.sequence) {
            std::array<std::byte, heartbeat_size_written_max> room{};
            o.machines.freeze("observer");
            send(others, {});
            send(1, encode_heartbeat(h, {}, room));
            o.machines.thaw("observer");
            o.machines.run_for(50ms);
        }
        return o.peers->status(7).value();
    };
    CHECK(run(10, 0) == peer_status::up);
    CHECK(run(10, 250) == peer_status::up);
    CHECK(run(30, 250) == peer_status::suspect);
    CHECK(o.peers->listener_counters().overflows == 40);
    o.machines.run_for(1s); // Now the silence is the peer's own.
    CHECK(o.peers->status(7) == peer_status::down);
}

#if defined(__linux__)
TEST_CASE("detector: it enlarges a real socket's buffer, and counts what does not fit",
          "[detector][asio]")
{
    auto const overflows = [](std::size_t buffer_bytes) {
        asio::io_context io;
        udp::endpoint const here(asio::ip::address_v4::loopback(), 0);
        detector d(io, {.listener = {.listen = here, .buffer_bytes = buffer_bytes}});
        d.open();
        udp::socket from(io, here);
        udp::socket::receive_buffer_size usual;
        from.get_option(usual);
        std::array<char, 1000> const bytes{};
        for (int i = 0; i < usual.value() / 500; ++i)
            from.send_to(asio::buffer(bytes), d.local_endpoint());
        d.close();
        return d.listener_counters().overflows;
    };
    CHECK(overflows(std::size_t{1} << 28) < overflows(0));
}
#endif

TEST_CASE("heartbeats: a long interval needs no other option", "[detector][sim]")
{
    using node = basic_heartbeats<phi_accrual, simulation::world>;
    auto const interval = std::chrono::seconds(GENERATE(2, 20));
    simulation::options faults;
    faults.network.loss = 0.01;
    simulation::cluster machines(1, faults);
    node::options_type o{
        .peers = {{1, {machines.address("1"), 7100}}, {2, {machines.address("2"), 7100}}},
        .interval = interval};
    node* last = nullptr;
    for (o.node = 1; o.node <= 2; ++o.node) {
        machines.add(std::to_string(o.node), [&](simulation::world const& w) {
            auto made = std::make_shared<node>(w, o);
            made->open();
            last = made.get();
            return made;
        });
        machines.run_for(1s); // The second node misses the first heartbeat.
    }
    machines.run_for(900 * interval);
    CHECK(last->counters().flaps == 0);
    machines.crash("1");
    machines.run_for(7 * interval);
    CHECK(last->status(1) == peer_status::down);
}

TEST_CASE("monitor: only default tolerances follow the interval, for each peer", "[detector][core]")
{
    monitor<fixed_timeout> m({.admit_unknown = true}, {});
    auto const limit = [&](node_id node) { return m.evidence(node, {})->limit; };
    m.handle_heartbeat({.node = 1, .interval = 100ms}, {});
    m.handle_heartbeat({.node = 2, .interval = 2s}, {});
    m.add_peer(3, {}, 10s);
    CHECK(limit(1) == 1s);
    CHECK(limit(2) == 9s);
    CHECK(limit(3) == 45s);
    m.set_estimator_options({3s}, {});
    m.set_options({.startup_grace = 6s}, {});
    CHECK(limit(2) == 3s);
    CHECK(limit(3) == 6s);
    m.set_estimator_options({}, {});
    CHECK(limit(2) == 9s);
    CHECK(m.check_invariants() == 0);

    CHECK(phi_accrual::for_interval({.acceptable_pause = 1s}, 2s).acceptable_pause == 1s);
    CHECK(chen::for_interval({}, 2s).margin == 7s);
    CHECK(two_window::for_interval({}, 2s).margin == 7s);
    // At this interval, one lost heartbeat uses up the whole default.
    CHECK(chen::for_interval({}, 500ms).margin == 1750ms);
    CHECK(two_window::for_interval({}, 500ms).margin == 1750ms);
    CHECK(fixed_timeout::for_interval({}, 500ms).timeout == 2250ms);
}

TEST_CASE("detector: a peer that passes slow checks is up", "[detector][sim]")
{
    observer o;
    SECTION("from the start, if the interval is given")
    {
        o.peers->add_peer(7, 30s);
        o.hear(20, 30s);
        o.hear(1, 90s);
        CHECK(o.peers->counters().flaps == 0);
        CHECK(o.peers->evidence(7)->missing == 2);
        o.machines.run_for(5min);
    }
    SECTION("after two mistakes, if it is not")
    {
        o.peers->add_peer(7);
        o.hear(20, 4s);
        CHECK(o.peers->counters().flaps == 2);
        o.machines.run_for(30s);
    }
    SECTION("outages that looked like an interval do not slow detection for good")
    {
        o.peers->add_peer(7);
        o.hear(3, 60s);
        o.hear(20, 1s);
        o.machines.run_for(5s);
    }
    CHECK(o.peers->status(7) == peer_status::down);
}
