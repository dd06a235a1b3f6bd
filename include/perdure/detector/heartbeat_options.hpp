// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HEARTBEAT_OPTIONS_HPP
#define PERDURE_DETECTOR_HEARTBEAT_OPTIONS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/detector/authentication.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>
#include <perdure/world/security.hpp>

#include <boost/asio/ip/udp.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace perdure {

/// The address, cluster and keys of a heartbeat listener.
struct heartbeat_listener_options {
    /// The local address; port 0 lets the system choose. An address beyond loopback, such as the
    /// default, needs `security` or `keys`.
    asio::ip::udp::endpoint listen{asio::ip::udp::v4(), 0};
    /// Heartbeats of other clusters are counted and dropped.
    cluster_id cluster = 0;
    /// One of these keys must have signed each heartbeat. Without keys, heartbeats must be
    /// unsigned.
    authentication keys{};
    /// If set, a detector calls it with every heartbeat that it counts in `heartbeats`, and the
    /// time of arrival, before it judges the peer. A heartbeat_trace_writer fits here. A listener
    /// without a detector passes the heartbeats directly to its caller instead.
    std::function<void(heartbeat const&, time_point)> heard{};
    /// The size of the socket's receive buffer; 0 keeps the system's default. Linux grants at most
    /// net.core.rmem_max. Only waiting datagrams take memory.
    /// Too high: a stalled listener holds more memory.
    /// Too low: bursts overflow it, which delays verdicts.
    std::size_t buffer_bytes = std::size_t{4} << 20;
    /// secret() or trusted_network(), instead of `keys`.
    std::shared_ptr<stream_security const> security{};
};

/// Counts received datagrams. Only valid ones were passed on; all others were dropped.
struct heartbeat_listener_counters {
    std::uint64_t heartbeats = 0;    ///< Valid ones of this cluster, passed on.
    std::uint64_t wrong_cluster = 0; ///< Dropped: of another cluster.
    std::uint64_t not_authentic = 0; ///< Dropped: without a signature by one of the keys.
    /// Dropped: too short, too long, damaged, malformed, or of a newer major version.
    std::uint64_t unreadable = 0;
    std::uint64_t receive_errors = 0; ///< Failed receives; the listener continues.
    /// Dropped by the system, because the socket's buffer was full. Only Linux reports them.
    std::uint64_t overflows = 0;
    std::uint64_t join_messages = 0; ///< Valid ones of this cluster; see join_options.
    /// Valid ones of this cluster from nodes with basic_heartbeats_options::observers, including their heartbeats.
    std::uint64_t observer_messages = 0;
};

/// The identity, listeners, interval and key of a heartbeat sender.
struct heartbeat_sender_options {
    cluster_id cluster = 0; ///< Must equal the listeners'.
    node_id node = 0;       ///< The sending node; unique in the cluster.
    /// Greater than at every earlier start of the node; 0 takes make_boot_id().
    boot_id boot = 0;
    /// Between heartbeats, at least 1 ms and at most an hour.
    /// Too high: a crash is noticed late. Too low: the network and the listeners get more load.
    std::chrono::microseconds interval{std::chrono::milliseconds(100)};
    /// The address to send from; port 0 lets the system choose. If the address is unspecified, as
    /// by default, listeners may mix IPv4 and IPv6. The port then applies only to the family of
    /// this address. While its socket is full, heartbeats leave from other ports.
    asio::ip::udp::endpoint from{asio::ip::udp::v4(), 0};
    /// The addresses that receive the heartbeats. More can be added later.
    std::vector<asio::ip::udp::endpoint> listeners{};
    /// The first key signs; without keys, heartbeats are unsigned.
    authentication keys{};
    /// If set, each heartbeat carries its result, instead of the value of set_progress(). Called on the sender's executor while it is open; must not throw.
    std::function<work_progress()> progress{};
    /// The listeners' secret(), instead of `keys`. A sender reads nothing, so it may have neither.
    std::shared_ptr<stream_security const> security{};
};

/// Counts a sender's datagrams since its construction.
struct heartbeat_sender_counters {
    std::uint64_t sent = 0;    ///< Datagrams that the system took.
    std::uint64_t dropped = 0; ///< Datagrams dropped because the system had no room.
    std::uint64_t failed = 0;  ///< Datagrams that the system refused; see last_error().
    std::uint64_t skipped = 0; ///< Slots that had passed when the sender's timer was served.
};

/** Discovery: how a node joins a cluster, and learns the addresses of the other nodes.
 *
 *  The messages are signed like heartbeats. With trusted_network(), everybody who can reach the port
 *  can join, and can direct heartbeats to any address.
 */
struct join_options {
    /// Addresses or DNS names of some nodes: "10.0.0.1:7100", "orders:7100". One that answers is
    /// enough, and this node may be among them. Listed peers serve as seeds too. White space around
    /// an entry is ignored. So are blank entries, unless all are blank.
    std::vector<std::string> seeds{};
    /// Learns addresses even without `seeds`, as the first node of a cluster must.
    bool enabled = false;
    /// The IP address and port at which others reach this node (its advertised address). The default
    /// is its entry in `peers`, or else the address at which it listens. Others replace an
    /// unspecified address with the source of this node's datagrams.
    std::string announce{};
    /// How many addresses are learned, in [1, 65536]. A further node replaces the one that has been
    /// down for longest, and is refused if none is down.
    /// Too high: nodes that come and go take more memory.
    /// Too low: a larger fleet's new nodes are refused.
    std::size_t peers_max = 1000;
    /// A learned peer that has been down for this long is removed, without an event.
    /// Too high: departed nodes stay in the list.
    /// Too low: a node is forgotten during a short outage.
    std::chrono::nanoseconds forget_after{std::chrono::hours(1)};
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
