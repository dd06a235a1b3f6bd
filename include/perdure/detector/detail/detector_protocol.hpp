// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DETECTOR_PROTOCOL_HPP
#define PERDURE_DETECTOR_DETAIL_DETECTOR_PROTOCOL_HPP

#include <perdure/detector/detail/peer_view.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace perdure::detail {

struct any_monitor;
struct join_message;
struct node_address;
struct observer_message;
struct protocol_output;

/* The core of a detector: a direct_core, or an observer_core.
 *
 *     datagrams, time, the program's calls --> protocol --> messages, events, a deadline
 *
 * After each input, the driver drains the socket while wants_drain() is true. It then takes the output
 * and the events, and sets its timer. A protocol ignores the datagrams of the other one. Descriptions
 * are encoded.
 */
struct detector_protocol {
    virtual ~detector_protocol() = default;

    // ---- The calls of basic_detector

    /// `interval` is 0 if unknown. Returns whether the peer is new.
    virtual bool add_peer(node_id, std::chrono::microseconds interval, time_point now) = 0;
    virtual bool remove_peer(node_id) = 0;
    /// Returns false if the protocol ignores such calls.
    virtual bool hear(node_id, time_point now) = 0;
    /// For the options of the estimator. Null if the protocol has none.
    virtual any_monitor* monitor() = 0;

    // ---- The calls of basic_heartbeats

    /// The node is open, and others reach it at this address. After leave(), it is back.
    virtual void start(node_address const&, time_point now) = 0;
    virtual void stop() = 0;
    virtual void leave() = 0;
    virtual void describe(std::string description, time_point now) = 0;
    /// Watches a node that the program has listed, and never forgets it. Returns whether it is watched.
    virtual bool list(node_id, bool has_address, time_point now) = 0;
    /// An address stays a seed until it has been removed as often as it was added.
    virtual void add_seed(node_address const&, time_point now) = 0;
    virtual void remove_seed(node_address const&) = 0;

    // ---- Datagrams and time

    /// Each heartbeat has the description at the same index.
    virtual void handle_heartbeats(std::span<heartbeat const>,
                                   std::span<std::string_view const> descriptions,
                                   time_point now) = 0;
    virtual void handle_message(join_message const&, node_address const& source,
                                time_point now) = 0;
    virtual void handle_message(observer_message const&, node_address const& source,
                                time_point now) = 0;
    /// A datagram got "port unreachable". `listed_there` are the peers that are listed at that address.
    virtual void handle_closed_port(node_address const&, std::span<node_id const> listed_there,
                                    time_point now) = 0;
    /// The socket has dropped datagrams.
    virtual void handle_overflow(time_point now) = 0;
    virtual void handle_timeout(time_point now) = 0;
    /// A verdict is due, but the datagram that prevents it may be waiting in the socket.
    virtual bool wants_drain() const = 0;
    virtual void handle_drained(time_point now) = 0;

    // ---- Outputs

    virtual protocol_output take_output() = 0;
    virtual std::optional<peer_event> poll_event() = 0;
    virtual std::optional<time_point> next_deadline() const = 0;

    // ---- Queries

    virtual peer_view const& view() const = 0;
    /// Whether handle_heartbeats() would judge this heartbeat, so that the hook `heard` gets it first.
    virtual bool takes(heartbeat const&, time_point now) const = 0;
    /// Whether the node's heartbeats come here.
    virtual bool observes(node_id) const = 0;
    /// Empty if none has arrived, or the node is not watched.
    virtual std::string_view description(node_id) const = 0;
    virtual std::optional<node_address> learned_address(node_id) const = 0;
    /// Whether no node that has joined is up.
    virtual bool is_alone() const = 0;
    virtual std::uint64_t joins_refused() const = 0;
};

} // namespace perdure::detail

#endif
