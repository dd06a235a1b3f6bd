// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_CONNECTION_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_CONNECTION_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/link/peer_inbox.hpp>
#include <perdure/replicated/detail/link/peer_outbox.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The stages of a connection. Their order matters, because the code compares them.
enum class peer_stage : std::uint8_t {
    resolving, ///< It waits for the system's name lookup, which has its own timeout.
    connecting,
    awaiting_greeting,
    /// An incoming connection was accepted. Its first frame proves that the peer still wants it.
    awaiting_frame,
    open,     ///< It carries messages.
    refused,  ///< It closes once the refusal is written.
    draining, ///< It closes once the peer has read everything.
    closed,
};

/// One connection, with its read buffer and its send queue.
///
/// Invariant: begin <= end <= buffer.size().
template <class Stream>
struct peer_connection {
    static constexpr std::size_t buffer_bytes_max = std::size_t(128) * 1024;
    static_assert(buffer_bytes_max >= peer_format::frame_bytes_max);

    peer_connection(Stream s, std::uint32_t message_bytes_max, std::uint32_t waiting_bytes_max)
        : stream(std::move(s)),
          inbox(message_bytes_max),
          outbox(waiting_bytes_max, peer_outbox::short_bytes)
    {
    }

    std::span<std::byte const> unread() const { return {buffer.data() + begin, end - begin}; }
    /// The space for the next read. The buffer grows only when a read has filled it, so a quiet
    /// peer costs little memory.
    std::span<std::byte> room()
    {
        BOOST_ASSERT(begin <= end && end <= buffer.size());
        if (buffer.empty())
            buffer.resize(peer_format::greeting_bytes_max);
        else if (end == buffer.size() && stage >= peer_stage::awaiting_frame)
            buffer.resize((std::min)(4 * buffer.size(), buffer_bytes_max));
        if (begin == end)
            begin = end = 0;
        if (begin != 0 && buffer.size() - end < peer_format::frame_bytes_max) {
            std::memmove(buffer.data(), buffer.data() + begin, end - begin);
            end -= std::exchange(begin, 0);
        }
        return std::span(buffer).subspan(end);
    }

    Stream stream;
    peer_stage stage = peer_stage::connecting;
    member_id peer = 0;                     ///< 0 until it is known.
    peer_rights rights = peer_rights::none; ///< Set when its greeting arrives.
    bool has_new_secret = false;            ///< See peer_proof; set with `rights`.
    std::string address{};
    std::uint64_t boot = 0;              ///< The peer's boot id; 0 until its greeting arrives.
    std::uint64_t identity = 0;          ///< The peer's cluster; 0 until it has sent one.
    std::uint32_t message_bytes_max = 0; ///< The longest message that the peer accepts.
    unsigned active_tick = 0;            ///< When it last made progress.
    unsigned contested_tick = 0;         ///< When another process claimed its id; 0: never.
    unsigned unused_tick = 0;            ///< When peer_engine::set_unused marked it; 0: it is used.
    std::chrono::nanoseconds tolerated{0}; ///< See peer_engine::tolerate_silence.
    time_point tolerant_until = (time_point::min)();
    bool reading = false;
    bool writing = false;
    bool keeps_up = false;       ///< The socket has taken all of the last write at once.
    bool holds_messages = false; ///< New messages wait for the end of the loop's turn.
    unsigned held = 0;           ///< The number of those that wait.
    bool is_busy = false;        ///< Several had to wait the last time.

    std::vector<std::byte> buffer{};
    std::size_t begin = 0; ///< The first unprocessed byte in `buffer`.
    std::size_t end = 0;   ///< The end of the bytes in `buffer`.
    peer_inbox inbox;
    std::uint64_t charged_bytes =
        0; ///< The memory of `inbox`, as the receive_budget has counted it.
    peer_outbox outbox;
};

} // namespace perdure::detail

#endif
