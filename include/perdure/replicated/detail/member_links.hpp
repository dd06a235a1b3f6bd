// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_MEMBER_LINKS_HPP
#define PERDURE_REPLICATED_DETAIL_MEMBER_LINKS_HPP

#include <perdure/replicated/detail/group_message.hpp>
#include <perdure/replicated/detail/peer_engine.hpp>
#include <perdure/replicated/message_codec.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/replica_effects.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace perdure::detail {

/// Entries up to this size are always sent.
inline constexpr std::size_t harmless_entry_bytes = std::size_t{4} << 20;

/* Whether to drop a message with `entry_bytes` of entries, because `waiting_bytes` are already
 * queued for its receiver.
 *
 * A message that times out is sent again. If copies of long entries piled up, newer messages would
 * wait for them and time out too, so a group that was slow once would stay slow.
 */
constexpr bool piles_up(std::size_t entry_bytes, std::size_t waiting_bytes)
{
    return entry_bytes > harmless_entry_bytes &&
           waiting_bytes > harmless_entry_bytes + 2 * entry_bytes;
}

/// The message may be lost, because the replica repeats it. `buffer` is for its bytes.
inline void send_to_member(peer_engine& peers, outgoing_message const& m,
                           std::vector<std::byte>& buffer)
{
    std::size_t size = 0;
    for (auto const& e : m.message.entries)
        size += e.bytes.size();
    if (size > harmless_entry_bytes) // status() is too slow for every message.
        for (auto const& p : peers.status())
            if (p.peer == m.to && piles_up(size, p.waiting_bytes))
                return;
    buffer = group_message::begin(group_message::kind::consensus);
    encode_message(m.message, buffer);
    peers.send(m.to, group_message::channel_of(m.message.kind), buffer);
}

/// Makes `peers` connect to exactly the members of `known`.
inline void call_members(peer_engine& peers, configuration const& known,
                         replicated_options const& options)
{
    if (known.index == 0)
        return;
    // A removed member is not called. It may still connect, to learn of its removal.
    for (auto const& p : peers.status())
        if (!known.find(p.peer))
            peers.put_peer({p.peer, {}});
    // All members may have moved since the log was written, so also try the options' addresses.
    for (auto const& m : known.members) {
        auto const* const now = listed(options, m.id);
        bool const moved = now && now->address != m.address;
        peers.put_peer({m.id, m.address}, moved ? now->address : std::string());
    }
}

} // namespace perdure::detail

#endif
