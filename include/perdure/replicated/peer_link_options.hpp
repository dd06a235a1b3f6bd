// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_PEER_LINK_OPTIONS_HPP
#define PERDURE_REPLICATED_PEER_LINK_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/link/peer_format.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/security.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

/// The id and the network address of a member of a group.
struct member_address {
    member_id id = 0; ///< The member's id.
    /// "10.0.0.2:7001", "[fe80::2]:7001" or "orders-2.example:7001". A name is resolved again for
    /// every connection. Empty: the member is not dialled, and must connect to this side.
    std::string address{};
    friend bool operator==(member_address const&, member_address const&) = default;
};

/// The peers and limits of a peer_link.
struct peer_link_options {
    member_id self = 0; ///< This member's id.
    /// The address at which others connect: an address of this machine with a port, such as
    /// "0.0.0.0:7001", or "*:7001" for all addresses of IPv4 and IPv6. Port 0 lets the system
    /// choose. Empty: the link does not listen, and dials all others. An address beyond loopback
    /// needs `security`.
    std::string listen{};
    /// The group's name. Members of other groups are refused. At most 255 bytes.
    std::string cluster{};
    /// All other members. An entry for `self` is ignored, so that all members can have the same
    /// list.
    std::vector<member_address> peers{};
    /// Accepts unknown peers. If true, a process that connects with an unknown id becomes a peer,
    /// until remove_peer. If false, it is refused.
    bool welcomes_strangers = false;
    /// secret() or tls(), which encrypt and authenticate connections, or trusted_network(). All
    /// peers need the same kind. Empty: plain connections, and `listen` must be empty or loopback.
    std::shared_ptr<stream_security const> security{};

    /// Longer messages are neither sent nor received. At most 1 GiB. The incomplete messages of all
    /// peers together may take eight times this much memory, or 64 MiB if that is more. Beyond
    /// that, the link drops the connections that use the most, with errc::overloaded.
    /// Too high: peers can make this process hold more memory. Too low: long messages are refused.
    std::uint32_t message_bytes_max = 64U * 1024 * 1024;
    /// The size of the send queue for each peer and channel. An empty queue also accepts a longer
    /// message. At least 4 KiB.
    /// Too high: each slow peer takes more memory. Too low: senders wait sooner.
    std::uint32_t waiting_bytes_max = 4U * 1024 * 1024;
    /// The size of the receive queue, in bytes. Beyond that the link stops reading, and messages
    /// wait at their senders (backpressure).
    /// Too high: a slow reader takes more memory. Too low: a burst stops the senders sooner.
    std::uint32_t unread_bytes_max = 16U * 1024 * 1024;
    /// The idle and handshake timeout. A peer that is silent for this long is disconnected. A live
    /// peer sends four heartbeats in that time. At least 20 ms. With a secret or certificates, it
    /// must allow for two and a half round trips.
    /// Too high: a dead connection is replaced late. Too low: a pause breaks healthy connections.
    std::chrono::milliseconds silence_max{2000};
    /// The longest backoff between two attempts to connect. Delays start at a few milliseconds,
    /// double, and have jitter. After a connection that lasted for a tenth of this time, the first
    /// attempt follows at once.
    /// Too high: a peer that returns is reached late.
    /// Too low: a peer that is down is dialled often.
    std::chrono::milliseconds retry_max{1000};
    /// Called on the link's executor for each peer_link_event. Costs nothing if empty.
    std::function<void(peer_link_event const&)> on_event{};
    /// Marks this process as a transient peer, such as a client. Peers that know it only through
    /// `welcomes_strangers` forget it when its connection ends.
    bool guest = false;
};

namespace detail {

/// @throws std::invalid_argument
inline void validate_address(std::string const& field, std::string const& text)
{
    if (!host_port().parse(text))
        throw_bad_value(field, "'" + text + "'",
                        "host:port, such as 10.0.0.2:7001 or [fe80::2]:7001");
}

/// @throws std::invalid_argument
inline void validate(member_address const& m)
{
    if (m.id == 0)
        throw_bad_value("a peer's id", m.id, "from 1 to 4294967295");
    if (!m.address.empty())
        validate_address("the address of peer " + std::to_string(m.id), m.address);
}

} // namespace detail

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(peer_link_options const& o)
{
    detail::option_check const require{"peer_link_options::"};
    require(o.self != 0, "self", o.self, "from 1 to 4294967295");
    if (!o.listen.empty())
        detail::validate_address("peer_link_options::listen", o.listen);
    require(o.cluster.size() <= detail::peer_format::cluster_bytes_max, "cluster.size()",
            o.cluster.size(), "at most 255");
    for (auto const& p : o.peers) {
        detail::validate(p);
        for (auto const& other : o.peers)
            require(&other == &p || other.id != p.id, "peers: an id that is there twice", p.id,
                    "each peer has its own");
    }
    require(o.message_bytes_max != 0 &&
                o.message_bytes_max <= detail::peer_format::message_bytes_limit,
            "message_bytes_max", o.message_bytes_max, "from 1 to 1073741824");
    require(o.waiting_bytes_max >= 4096, "waiting_bytes_max", o.waiting_bytes_max, "at least 4096");
    require(o.silence_max >= std::chrono::milliseconds(20) &&
                o.silence_max <= std::chrono::hours(24),
            "silence_max", o.silence_max.count(), "from 20 ms to a day");
    require(o.retry_max >= std::chrono::milliseconds(1) && o.retry_max <= std::chrono::hours(24),
            "retry_max", o.retry_max.count(), "from 1 ms to a day");
}

} // namespace perdure

#endif
