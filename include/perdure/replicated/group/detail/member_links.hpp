// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_LINKS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_LINKS_HPP

#include <perdure/detail/fields.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/replica_effects.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/detail/queued_entries.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/replicated/link/detail/peer_engine.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <map>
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

    /// Entries that go to several members are encoded once. Each member's messages keep their order.
    void send(std::span<outgoing_message const> all)
    {
        is_sent_.assign(all.size(), false);
        for (std::size_t i = 0; i != all.size(); ++i) {
            if (is_sent_[i])
                continue;
            std::span<std::byte const> encoded;
            send(all[i], encoded);
            if (all[i].message.entries.empty())
                continue;
            waiting_.assign(1, all[i].to);
            for (auto j = i + 1; j != all.size(); ++j) {
                if (is_sent_[j] || std::ranges::find(waiting_, all[j].to) != waiting_.end())
                    continue;
                is_sent_[j] = is_same_accept(all[i].message, all[j].message);
                if (is_sent_[j])
                    send(all[j], encoded);
                waiting_.push_back(all[j].to);
            }
        }
    }
    /// The connection to this member has begun or ended, so nothing waits in it.
    void forget(member_id id) { queued_.erase(id); }

private:
    /// A leader proposes one entry for each index, so the entries need no comparison.
    static bool is_same_accept(message const& a, message const& b)
    {
        return a.kind == message_kind::accept && a.entries.size() == b.entries.size() &&
               fields_of(a) == fields_of(b);
    }
    [[gnu::flatten]] static std::array<std::byte, sizeof(message)> fields_of(message const& m)
    {
        std::array<std::byte, sizeof(message)> bytes{};
        unchecked_writer out{bytes.data()};
        field_writer<unchecked_writer>{out}(m);
        return bytes;
    }

    /// @param encoded  the message's bytes; filled in if it is empty and they are needed
    void send(outgoing_message const& m, std::span<std::byte const>& encoded)
    {
        auto const channel = group_message::channel_of(m.message.kind);
        auto* const queued = m.message.entries.empty() ? nullptr : &queued_[m.to];
        if (queued && queued->repeats(m.message, peers_.progress(m.to, channel).written))
            return;
        if (encoded.empty())
            encoded = encode(m.message);
        if (!peers_.send(m.to, channel, encoded) && queued)
            queued->add(m.message, peers_.progress(m.to, channel).queued);
    }

    std::span<std::byte const> encode(message const& m)
    {
        auto const size = 1 + encoded_size(m, m.entries);
        // A large buffer stays only while it is in use, because a process may have many groups.
        small_in_a_row_ = size < capacity_ / 4 ? small_in_a_row_ + 1 : 0;
        if (size > capacity_ || small_in_a_row_ >= 16) {
            buffer_ = std::make_unique_for_overwrite<std::byte[]>(size + size / 4);
            capacity_ = size + size / 4;
        }
        buffer_[0] = static_cast<std::byte>(group_message::kind::consensus);
        encode_with_entries(m, m.entries, unchecked_writer{&buffer_[1]});
        return {buffer_.get(), size};
    }

    Peers& peers_;
    std::map<member_id, queued_entries> queued_;
    std::vector<bool> is_sent_;
    std::vector<member_id> waiting_; ///< Members whose next message has been looked at.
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
    // All members may have moved since the log was written, so also try the options' addresses.
    for (auto const& m : known.members) {
        auto const* const now = listed(options, m.id);
        bool const moved = now && now->address != m.address;
        peers.put_peer({m.id, m.address}, moved ? now->address : std::string());
    }
}

} // namespace perdure::detail

#endif
