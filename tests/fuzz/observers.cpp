// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The messages of nodes with observers are refused or have one form, and no sequence of them breaks a core.
//
// Input: records of a pause (1 byte, in 10 ms), a size (2 bytes), and a datagram without its checksum.
// A record without a datagram is a call of the program, or a closed port.

#include "fuzz/fuzz.hpp"
#include <perdure/detector/detail/observer_core.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::heartbeat_size_max;

namespace {

constexpr detail::node_address somewhere{{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 2},
                                         7100};
constexpr std::size_t peers_max = 4;

struct observing_node {
    observing_node() { core.start(somewhere, now); }

    void receive(std::span<std::byte const> bytes)
    {
        error_code ec;
        if (auto const m = detail::decode_observer_message(bytes, {}, ec); !ec) {
            fuzz::require(std::ranges::equal(encode_observer_message(m, {}, room), bytes),
                          "a message has one form");
            core.handle_message(m, somewhere, now);
        }
        check();
    }
    void pass(std::chrono::milliseconds time)
    {
        for (auto const end = now + time; *core.next_deadline() <= end; check()) {
            core.handle_timeout(now = std::max(now, *core.next_deadline()));
            core.handle_drained(now);
        }
    }
    void call(unsigned which)
    {
        if (which == 0)
            core.handle_closed_port(somewhere, {}, now);
        else if (which == 1)
            core.leave();
        else if (which == 2)
            core.start(somewhere, now);
        else if (which == 3)
            core.list(3, false, now);
        else
            core.remove_peer(3);
        check();
    }

    void check()
    {
        auto out = core.take_output();
        for (auto& [to, m] : out.observer_messages) {
            m.slot = 0; // It travels only with progress.
            error_code ec;
            fuzz::require(to.is_valid() && !to.is_unspecified(), "a message goes to one host");
            fuzz::require(
                detail::decode_observer_message(encode_observer_message(m, {}, room), {}, ec) == m,
                "a reply can be read");
        }
        fuzz::require(core.table().all().size() <= peers_max + 1, "the limit holds");
        fuzz::require(core.table().check_invariants() == 0, "the table is intact");
    }

    detail::observer_core core{
        {.node = 1, .boot = 1, .interval = 100ms, .peers_max = peers_max, .forget_after = 5s}, {}};
    time_point now{};
    std::array<std::byte, heartbeat_size_max> room{};
};

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    observing_node n;
    for (byte_reader in(fuzz::bytes(data, size)); in.remaining() >= 3;) {
        unsigned const pause = in.u8();
        if (pause == 255) // The node itself pauses.
            n.now += 2550ms;
        else
            n.pass(pause * 10ms);
        std::size_t const wanted = in.u16();
        auto const content = in.bytes(std::min(wanted, in.remaining()));
        if (content.empty())
            n.call(pause % 5);
        std::vector<std::byte> sealed(content.size() + 4);
        std::ranges::copy(content, sealed.begin());
        store_little(sealed.data() + content.size(), crc32c(content));
        n.receive(sealed);
    }
    return 0;
}
