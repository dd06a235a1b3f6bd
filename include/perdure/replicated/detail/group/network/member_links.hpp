// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_MEMBER_LINKS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_MEMBER_LINKS_HPP

#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/replica_effects.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/network/tail_exchange.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/options.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

/// Sends a replica's messages to the other members. A message may be lost, because the replica
/// repeats it.
template <class Peers = peer_engine>
class member_sender {
public:
    explicit member_sender(Peers& peers) : peers_(peers) {}

    /// `core` learns the fate of each message with entries.
    void send(std::span<outgoing_message const> all, auto& core)
    {
        for (auto const& [to, m] : all) {
            auto const channel = group_message::channel_of(m.kind);
            auto const ec = queue(to, channel, m, core.tails());
            // Heartbeats may have an entry too, but the positions of two channels do not compare.
            if (channel != group_message::log_channel ||
                (entry_count(m) == 0 && m.kind != message_kind::sync))
                continue;
            if (!ec)
                core.on_queued(to, m, peers_.progress(to, channel).queued);
            else if (ec == errc::overloaded)
                core.on_dropped(to, m);
        }
    }

private:
    error_code queue(member_id to, std::uint8_t channel, message const& m,
                     tail_exchange const& tails)
    {
        auto const send_one = [&](std::span<std::byte const> bytes) {
            return peers_.send_parts(to, channel, {&bytes, 1});
        };
        if (tail_exchange::asks_for_tail(m))
            send_one(tails.report(to));
        auto const parts = tails.split(to, m);
        // The first parts count as in transit, or their copies would keep the queue full.
        for (auto const& part : parts)
            if (auto const ec = send_one(part))
                return &part == parts.data() ? ec : error_code();
        return parts.empty() ? peers_.send_parts(to, channel, encode(m)) : error_code();
    }

    /// A batch stays in the log's memory, from where each connection copies it.
    message_parts encode(message const& m)
    {
        auto const size = 1 + encoded_size(m, m.entries);
        // A large buffer stays only while it is in use, because a process may have many groups.
        small_in_a_row_ = size < capacity_ / 4 ? small_in_a_row_ + 1 : 0;
        if (size > capacity_ || small_in_a_row_ >= 16) {
            buffer_ = std::make_unique_for_overwrite<std::byte[]>(size + size / 4);
            capacity_ = size + size / 4;
        }
        buffer_[0] = static_cast<std::byte>(group_message::kind::consensus);
        unchecked_writer out{&buffer_[1]};
        encode_head(m, entry_count(m), out);
        for (auto const& e : m.entries)
            encode_entry(e, out);
        parts_.assign(1, {buffer_.get(), size});
        for (auto const& part : m.batch.parts)
            parts_.push_back(part.view());
        return parts_;
    }

    Peers& peers_;
    std::vector<std::span<std::byte const>> parts_;
    std::unique_ptr<std::byte[]> buffer_;
    std::size_t capacity_ = 0;
    unsigned small_in_a_row_ = 0;
};

/// Makes `peers` connect to exactly the members of `known`.
inline void connect_members(peer_engine& peers, configuration const& known,
                            replicated_options const& options)
{
    if (known.index == 0)
        return;
    // A removed member is not dialled. It may still connect, to learn of its removal.
    for (auto const& p : peers.status())
        if (!known.find(p.peer))
            peers.put_peer({p.peer, {}});
    // All members may have moved since the log was written, so it also tries the options' address.
    for (auto const& m : known.members) {
        auto const* const now = listed(options, m.id);
        bool const moved = now && now->address != m.address;
        peers.put_peer({m.id, m.address}, moved ? now->address : std::string());
    }
}

} // namespace perdure::detail

#endif
