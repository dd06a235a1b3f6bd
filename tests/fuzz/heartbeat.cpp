// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The datagrams at a detector's port: heartbeats and join messages are refused or mean the same when written again, and no
// sequence of them breaks a monitor or an address book.
//
// Input: records of a pause (1 byte, in 100 ms), a size (2 bytes), and a datagram without its checksum.

#include "fuzz/fuzz.hpp"
#include <perdure/detector/detail/address_book.hpp>
#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/detail/encoded_description.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/monitor.hpp>
#include <perdure/detector/phi_accrual.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::decode_heartbeat;
using perdure::detail::encode_heartbeat;
using perdure::detail::heartbeat_size_max;

namespace {

constexpr detail::node_address somewhere{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 1},
                                         7100};
constexpr std::size_t peers_max = 2;

struct node {
    node() { book.announce(somewhere); }

    void receive(std::span<std::byte const> bytes)
    {
        error_code ec;
        std::string_view text;
        if (auto const h = detail::decode_heartbeat(bytes, {}, text, ec); !ec) {
            if (detail::is_description(text))
                detail::encode_description(
                    detail::decode_description(text)); // It is within the limits.
            fuzz::require(decode_heartbeat(encode_heartbeat(h, {}, room), {}, ec) == h && !ec,
                          "a heartbeat means the same");
            peers.handle_heartbeat(h, now);
        }
        if (auto const m = detail::decode_join_message(bytes, {}, ec); !ec) {
            fuzz::require(std::ranges::equal(encode_join_message(m, {}, room), bytes),
                          "a join message has one form");
            book.handle_message(m, somewhere, now);
        }
        act();
    }

    void pass(int tenths)
    {
        peers.handle_timeout(now += tenths * 100ms);
        if (peers.wants_drain())
            peers.handle_drained(now);
        book.handle_round(now);
        act();
    }

    void act()
    {
        auto const effects = book.take_effects();
        for (auto const id : effects.forgotten)
            peers.remove_peer(id);
        for (auto const& n : effects.learned)
            peers.add_peer(n.node, now, 100ms);
        for (auto const& [to, m] : effects.messages) {
            error_code ec;
            fuzz::require(to.is_valid() && !to.is_unspecified(), "a message goes to one host");
            fuzz::require(detail::decode_join_message(encode_join_message(m, {}, room), {}, ec) ==
                              m,
                          "an answer can be read");
        }
        fuzz::require(peers.peers_count() <= peers_max, "the limit holds");
        fuzz::require(peers.monitor.check_invariants() == 0, "the monitor is intact");
    }

    detail::monitor_adapter<phi_accrual> peers{{.stall_tolerance = 20s}, {}};
    detail::address_book book{{.node = 1, .peers_max = peers_max, .forget_after = 20s}, peers};
    time_point now{};
    std::array<std::byte, heartbeat_size_max> room{};
};

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    node n;
    for (byte_reader in(fuzz::bytes(data, size)); in.remaining() >= 3;) {
        n.pass(in.u8());
        std::size_t const wanted = in.u16();
        auto const content = in.bytes(std::min(wanted, in.remaining()));
        n.receive(content);
        std::vector<std::byte> sealed(content.size() + 4);
        std::ranges::copy(content, sealed.begin());
        store_little(sealed.data() + content.size(), crc32c(content));
        n.receive(sealed);
    }
    return 0;
}
