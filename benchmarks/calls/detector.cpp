// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The calls of docs/detector.md. All sockets are this program's own, on loopback.

#include "io.hpp"
#include "table.hpp"
#include <perdure/detector/check.hpp>
#include <perdure/detector/heartbeats.hpp>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

namespace calls {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using perdure::heartbeats;
using perdure::node_id;

void peer_rows(table& t, std::size_t peers)
{
    loop l;
    udp::endpoint const any_port(asio::ip::address_v4::loopback(), 0);
    udp::socket bare(l.io, any_port);
    std::deque<udp::socket> sinks; // Peers with one address would share their datagrams.
    auto const silent = sinks.emplace_back(l.io, any_port).local_endpoint();
    heartbeats::options_type options{.cluster = 71, .node = 1, .listen = "127.0.0.1:0"};
    options.on_problem = [](std::string const&) {};
    std::unordered_map<node_id, udp::endpoint> map;
    for (std::size_t i = 0; i != peers; ++i) {
        options.peers.push_back({perdure::id_of("till-" + std::to_string(i)),
                                 sinks.emplace_back(l.io, any_port).local_endpoint()});
        map[options.peers.back().node] = silent;
    }
    node_id const known = options.peers[peers / 2].node, guest = 2;

    t.row(
        "`heartbeats`, `open`, `close`",
        [&] {
            heartbeats nodes(l.io, options);
            nodes.open();
            nodes.close();
            l.io.poll();
        },
        "fill a hash map, bind a socket",
        [&] {
            udp::socket const own(l.io, any_port);
            return map;
        });
    std::optional<heartbeats> leaving;
    auto const open = [&] {
        leaving.emplace(l.io, options).open();
        l.io.poll();
    };
    t.row("`leave`",
          {[&] {
               leaving->leave();
               l.io.poll();
           },
           open},
          "a `sendto` for each peer", [&] {
              for (auto const& p : options.peers)
                  bare.send_to(asio::buffer(&p.node, 8), p.at);
          });
    leaving.reset();

    heartbeats nodes(l.io, options);
    nodes.open();
    auto const come_and_go = [&] {
        map.emplace(guest, silent);
        return map.erase(guest);
    };
    t.row(
        "`add_peer`, `remove_peer`",
        [&] {
            expect(nodes.add_peer({guest, silent}) && nodes.remove_peer(guest), "a new peer");
        },
        "insert and erase in a hash map", come_and_go);
    t.row(
        "`async_wait_event`, for a peer that is added, heard and removed",
        [&] {
            nodes.add_peer(guest);
            nodes.hear(guest);
            l.wait(nodes.async_wait_event());
            nodes.remove_peer(guest);
        },
        "the same, and a `post`",
        [&] {
            asio::post(l.io, come_and_go);
            return l.io.run_one();
        });
    auto const find_now = [&] {
        return std::pair(map.at(known), std::chrono::steady_clock::now());
    };
    t.row(
        "`hear`", [&] { nodes.hear(known); }, "a lookup and the clock", find_now);
    t.row(
        "`evidence`", [&] { return nodes.evidence(known); }, "a lookup and the clock", find_now);
    t.row(
        "`status`", [&] { return nodes.status(known); }, "a lookup", [&] { return map.at(known); });
    t.row(
        "`work`", [&] { return nodes.work(known); }, "a lookup", [&] { return map.at(known); });
    t.row(
        "`problems`", [&] { return nodes.problems(); }, "the clock",
        [] { return std::chrono::steady_clock::now(); });
}

void text_rows(table& t, std::size_t bytes)
{
    loop l;
    perdure::node_description const texts[] = {{"till", std::string(bytes, 'a')},
                                               {"till", std::string(bytes, 'b')}};
    auto const quiet = [](std::string const&) {};
    heartbeats listener(l.io, {.node = 1, .listen = "127.0.0.1:0", .on_problem = quiet});
    listener.add_peer(2);
    listener.open();
    heartbeats sender(l.io, {.node = 2,
                             .peers = {{1, listener.local_endpoint()}},
                             .listen = "127.0.0.1:0",
                             .on_problem = quiet,
                             .description = texts[0]});
    sender.open();
    while (listener.description(2) != texts[0])
        l.wait(listener.async_wait_event());

    std::size_t turn = 0;
    auto const copy = [&] { return texts[0]; };
    t.row(
        "`description`", [&] { return listener.description(2); }, "copy it", copy);
    t.row(
        "`describe`", [&] { sender.describe(texts[++turn % 2]); }, "copy it", copy);
    t.row(
        "`id_of`", [&] { return perdure::id_of(texts[0].data); }, "a multiplication for each byte",
        [&] {
            std::uint64_t product = 1;
            for (char const c : texts[0].data)
                product = (product ^ static_cast<unsigned char>(c)) * 0x9e3779b97f4a7c15;
            return product;
        });
}

void check_rows(table& t, std::size_t checks)
{
    loop l;
    tcp::acceptor service(l.io, {asio::ip::address_v4::loopback(), 0});
    auto const at = service.local_endpoint();
    auto const target = "127.0.0.1:" + std::to_string(at.port());
    t.row(
        "`async_check` of a TCP port",
        [&] {
            std::size_t done = 0;
            for (std::size_t i = 0; i != checks; ++i)
                perdure::async_check(l.io, target,
                                     [&](perdure::error_code ec, perdure::check_result r) {
                                         expect(!ec && r.alive(), "a live port");
                                         ++done;
                                     });
            benchmark::run_until(l.io, [&] { return done == checks; });
            for (std::size_t i = 0; i != checks; ++i)
                service.accept();
        },
        "connect, accept, close",
        [&] {
            for (std::size_t i = 0; i != checks; ++i) {
                tcp::socket(l.io).connect(at);
                service.accept();
            }
        });
}

} // namespace

void time_detector(table& t)
{
    t.section("Detector: peers", timed_by::processor, "peers", 6, 700, peer_rows);
    t.section("Detector: descriptions", timed_by::processor, "bytes", 21, 500, text_rows);
    t.section("Detector: health checks", timed_by::processor, "at once", 1, 60, check_rows);
}

} // namespace calls
