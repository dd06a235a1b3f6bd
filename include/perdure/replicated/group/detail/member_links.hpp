// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_LINKS_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_LINKS_HPP

#include <perdure/replicated/consensus/message_codec.hpp>
#include <perdure/replicated/consensus/replica_effects.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/detail/queued_entries.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/replicated/link/detail/peer_engine.hpp>

#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace perdure::detail {

/// Sends a replica's messages to the other members. A message may be lost, because the replica
/// repeats it.
class member_sender {
public:
    explicit member_sender(peer_engine& peers) : peers_(peers) {}

    void send(outgoing_message const& m)
    {
        auto const channel = group_message::channel_of(m.message.kind);
        auto* const queued = m.message.entries.empty() ? nullptr : &queued_[m.to];
        if (queued && queued->repeats(m.message, peers_.progress(m.to, channel).written))
            return;
        buffer_ = group_message::begin(group_message::kind::consensus);
        encode_message(m.message, buffer_);
        if (!peers_.send(m.to, channel, buffer_) && queued)
            queued->add(m.message, peers_.progress(m.to, channel).queued);
    }
    /// The connection to this member has begun or ended, so nothing waits in it.
    void forget(member_id id) { queued_.erase(id); }

private:
    peer_engine& peers_;
    std::map<member_id, queued_entries> queued_;
    std::vector<std::byte> buffer_;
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
