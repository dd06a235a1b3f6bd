// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_PEER_CONNECTION_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_PEER_CONNECTION_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/link/detail/peer_inbox.hpp>
#include <perdure/replicated/link/detail/peer_outbox.hpp>
#include <perdure/replicated/link/detail/peer_rights.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The stage of a connection.
enum class peer_stage : std::uint8_t {
    connecting,
    greeting, ///< The other side's greeting is awaited.
    /// The caller was welcomed. It may have given up since, so this side waits for its first frame.
    welcomed,
    open,    ///< Messages pass.
    refused, ///< Ends when the answer is written.
    leaving, ///< Ends when the other side has read everything.
    closed,
};

/// One connection, with its read buffer and its send queue.
///
/// Invariant: begin <= end <= read.size().
template <class Stream>
struct peer_connection {
    static constexpr std::size_t read_bytes = std::size_t(128) * 1024;
    static_assert(read_bytes >= peer_format::frame_bytes_max);

    peer_connection(Stream s, std::uint32_t message_bytes_max, std::uint32_t waiting_bytes_max)
        : stream(std::move(s)),
          inbox(message_bytes_max),
          outbox(waiting_bytes_max, peer_outbox::small)
    {
    }

    std::span<std::byte const> unread() const { return {read.data() + begin, end - begin}; }
    /// Where the next bytes go. The buffer grows only when a read has filled it, so a quiet peer
    /// costs little memory.
    std::span<std::byte> room()
    {
        BOOST_ASSERT(begin <= end && end <= read.size());
        if (read.empty())
            read.resize(peer_format::greeting_bytes_max);
        else if (end == read.size() && stage >= peer_stage::welcomed)
            read.resize((std::min)(4 * read.size(), read_bytes));
        if (begin == end)
            begin = end = 0;
        if (begin != 0 && read.size() - end < peer_format::frame_bytes_max) {
            std::memmove(read.data(), read.data() + begin, end - begin);
            end -= std::exchange(begin, 0);
        }
        return std::span(read).subspan(end);
    }

    Stream stream;
    peer_stage stage = peer_stage::connecting;
    member_id peer = 0;                     ///< 0 until it is known.
    peer_rights rights = peer_rights::none; ///< Known with its greeting.
    std::string address{};
    std::uint64_t boot = 0;              ///< The peer's; 0 until it has answered.
    std::uint64_t identity = 0;          ///< Of the peer's cluster; 0 until it has named one.
    std::uint32_t message_bytes_max = 0; ///< The longest message that the peer accepts.
    unsigned heard = 0;                  ///< The turn in which it last did something.
    unsigned doubted = 0;                ///< The turn in which another process claimed its id.
    unsigned unused = 0;                 ///< The turn since which it is of no use; 0: it is used.
    bool reading = false;
    bool writing = false;

    std::vector<std::byte> read{};
    std::size_t begin = 0; ///< The first unused byte in `read`.
    std::size_t end = 0;   ///< The end of the bytes in `read`.
    peer_inbox inbox;
    std::uint64_t counted = 0; ///< The part of the link's budget that `inbox` has.
    peer_outbox outbox;
};

} // namespace perdure::detail

#endif
