// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* How many heartbeats a second a detector takes from its socket and judges, beside a bare loop of recvmmsg that looks
 * at none of them. Both sockets are this process's own, on the loopback; only the processor time of receiving counts.
 */

#include "support/measure.hpp"
#include "support/summary.hpp"
#include <perdure/detector.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdio>
#include <span>
#include <sys/socket.h>
#include <vector>

using namespace perdure;
using perdure::detail::encode_heartbeat;
using perdure::detail::heartbeat_size_max;
using perdure::detail::heartbeat_size_written_max;
namespace asio = boost::asio;
using asio::ip::udp;

namespace {

constexpr std::size_t peers = 1000;
constexpr std::size_t burst = 192; // fits into a socket's buffer

udp::endpoint const own{asio::ip::address_v4::loopback(), 0};

// Sends the next heartbeats of the peers, which take turns.
struct sender {
    explicit sender(asio::io_context& io) : socket(io, own) {}

    void send(udp::endpoint const& to)
    {
        for (std::size_t i = 0; i != burst; ++i, ++next) {
            heartbeat h;
            h.node = next % peers;
            h.boot = 1;
            h.sequence = next / peers;
            std::array<std::byte, heartbeat_size_written_max> room;
            auto const bytes = encode_heartbeat(h, {}, room);
            socket.send_to(asio::buffer(bytes.data(), bytes.size()), to);
        }
    }
    udp::socket socket;
    std::size_t next = 0;
};

struct bare_loop {
    explicit bare_loop(asio::io_context& io) : socket(io, own) {}

    std::size_t receive()
    {
        std::array<std::array<std::byte, heartbeat_size_max>, 64> rooms;
        std::array<iovec, 64> vectors;
        std::array<mmsghdr, 64> messages{};
        for (std::size_t i = 0; i != messages.size(); ++i) {
            vectors[i] = {rooms[i].data(), rooms[i].size()};
            messages[i].msg_hdr.msg_iov = &vectors[i];
            messages[i].msg_hdr.msg_iovlen = 1;
        }
        std::size_t count = 0;
        for (;;) {
            int const n = ::recvmmsg(socket.native_handle(), messages.data(), messages.size(),
                                     MSG_DONTWAIT, nullptr);
            if (n <= 0)
                return count;
            count += static_cast<std::size_t>(n);
        }
    }
    udp::socket socket;
};

} // namespace

int main(int argc, char** argv)
{
    auto const s = benchmark::settings::from(argc, argv);
    benchmark::print_header();

    asio::io_context io;
    sender from(io);
    detector_options options;
    options.listener.listen = own;
    detector ours(io, options);
    for (node_id node = 0; node != peers; ++node)
        ours.add_peer(node);
    ours.open();
    bare_loop bare(io);

    auto const nanoseconds_each = [&](udp::endpoint const& to, auto receive) {
        double spent = 0;
        std::size_t received = 0;
        for (int i = 0, turns = s.smoke ? 1 : 200; i != turns; ++i) {
            from.send(to);
            auto const begin = benchmark::thread_ns();
            received += receive();
            spent += benchmark::thread_ns() - begin;
        }
        return spent / static_cast<double>(std::max<std::size_t>(received, 1));
    };
    std::vector<double> mine, floor;
    for (int i = 0; i != s.repetitions; ++i) {
        mine.push_back(nanoseconds_each(ours.local_endpoint(), [&] {
            auto const before = ours.listener_counters().heartbeats;
            io.poll();
            return ours.listener_counters().heartbeats - before;
        }));
        floor.push_back(
            nanoseconds_each(bare.socket.local_endpoint(), [&] { return bare.receive(); }));
    }
    auto const per_second = [](std::vector<double>& each) {
        std::nth_element(each.begin(), each.begin() + static_cast<std::ptrdiff_t>(each.size() / 2),
                         each.end());
        return 1e9 / each[each.size() / 2];
    };
    auto const bare_rate = per_second(floor), rate = per_second(mine);
    auto const counted = ours.counters();
    if (counted.accepted + counted.duplicates + counted.late == 0)
        std::printf("(nothing was judged: the figures mean nothing)\n");
    benchmark::print_row("heartbeats received and judged", rate, "/s", bare_rate, "recvmmsg");
    benchmark::summary totals;
    totals.add("heartbeats received and judged / received by a bare loop", rate / bare_rate,
               "times");
    totals.print();
}
