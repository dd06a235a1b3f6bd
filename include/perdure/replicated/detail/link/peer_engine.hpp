// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/replicated/detail/link/channel_progress.hpp>
#include <perdure/replicated/detail/link/message_parts.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/replicated/detail/link/process_heartbeats.hpp>
#include <perdure/replicated/peer_link_options.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

class read_link;
class read_listener;

/** Receives the events and messages of a peer_engine.
 *
 *  Called on the engine's executor, from its own handlers and never inside a call of the engine. A
 *  listener may call any function of the engine, even stop().
 */
class peer_listener {
public:
    /// The connection is up. `boot` differs after a restart of the peer.
    virtual void peer_connected(member_id, std::uint64_t /*boot*/) {}
    /// Messages in flight may be lost.
    virtual void peer_disconnected(member_id) {}
    /// Dialling the peer failed, most likely because its process has ended. The engine keeps
    /// dialling.
    virtual void peer_unreachable(member_id) {}
    /// A guest has left and is no peer any more, so sends to it fail with unknown_member.
    virtual void peer_forgotten(member_id) {}
    /// The bytes are valid until this returns.
    virtual void message_received(member_id from, std::span<std::byte const>) = 0;
    /// Whether peers with a client's or an operator's rights may connect.
    virtual bool serves_clients() const { return false; }
    /// Gets the messages of such peers, in place of message_received().
    virtual void request_received(member_id /*from*/, peer_rights, std::span<std::byte const>) {}
    /// Follows the last message of a batch, so that the listener can act on all of them.
    virtual void messages_end() {}
    /// A write has completed, so the send queue may have room again.
    virtual void peer_written(member_id) {}
    /// On shared connections: the peer's member has changed its peer_engine::set_idle().
    virtual void peer_idle(member_id, idle_point) {}
    /// On shared connections: the peer's process no longer responds to heartbeats.
    virtual void peer_silent(member_id) {}
    /// close() has finished.
    virtual void peers_closed() {}

protected:
    ~peer_listener() = default;
};

/** The connections to all peers. The functions of basic_peer_link document those of the same name.
 *
 *  Call it only on its executor. No function blocks.
 */
class peer_engine {
public:
    virtual ~peer_engine() = default;

    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual peer_link_options const& options() const noexcept = 0;

    /// Listens and connects.
    virtual void open(error_code&) = 0;
    /// Its listening address as "host:port"; empty if it does not listen.
    virtual std::string address() const = 0;
    /// Writes the queued messages, ends all connections, and then calls peers_closed().
    virtual void close() = 0;
    /// Ends all connections. The listener is not called any more.
    virtual void stop() = 0;

    /** Copies a message into the connection's queue.
     *
     *  @param channel  below peer_format::channels
     *  @returns on failure: not_connected, overloaded, too_large, unknown_member, closed,
     *           invalid_argument.
     */
    virtual error_code send_parts(member_id to, std::uint8_t channel, message_parts) = 0;
    error_code send(member_id to, std::uint8_t channel, std::span<std::byte const> message)
    {
        return send_parts(to, channel, {&message, 1});
    }
    /// Offers the peer's queued messages to its socket now, and not at the end of the loop's turn.
    virtual void flush_to(member_id) = 0;
    /// Shows which of the channel's messages are still queued.
    virtual channel_progress progress(member_id to, std::uint8_t channel) const = 0;
    /// The part of a long message that has arrived so far. It is valid until the loop continues.
    virtual std::span<std::byte const> arriving(member_id /*from*/, std::uint8_t /*channel*/) const
    {
        return {};
    }
    /// Backpressure: while false, no message is delivered, and incoming bytes stay in the sockets.
    virtual void set_reading(bool) = 0;

    /** Sets the cluster id, which distinguishes clusters of the same name; 0: it is not known yet.
     *
     *  Peers with another cluster id are refused, or disconnected at their next frame. Their
     *  connection would keep out this cluster's member with the same member id.
     */
    virtual void set_identity(std::uint64_t) = 0;

    /** Marks a peer's connection as unused, because it may lead to the wrong process. Another
     *  process with that id may then replace it. Otherwise it is soon closed and dialled again.
     */
    virtual void set_unused(member_id, bool) {}

    /// For the next second, the peer's connection ends only after this much silence, if that
    /// exceeds peer_link_options::silence_max.
    virtual void tolerate_silence(member_id, std::chrono::nanoseconds) = 0;

    /// Starts the heartbeats of shared connections, after open(). Null for other connections.
    virtual std::shared_ptr<process_heartbeats const>
    share_heartbeats(std::chrono::nanoseconds /*election_timeout*/)
    {
        return nullptr;
    }
    /// Each later response to such a heartbeat carries this point, or implies that it is unchanged.
    virtual void set_idle(idle_point) {}

    /// Adds a peer or changes its addresses. If `alternative` is not empty, attempts alternate.
    virtual void put_peer(member_address const&, std::string const& alternative = {}) = 0;
    virtual void remove_peer(member_id) = 0;
    virtual std::vector<peer_link_status> status() const = 0;
    /// As status(), but on shared connections it adds the group's clients.
    virtual std::vector<peer_link_status> status_with_clients() const { return status(); }

    /// Follows share_heartbeats(), and is null likewise. The result lives as long as this object.
    virtual read_link* share_reads(read_listener&) { return nullptr; }
};

/** Makes an engine that is not open yet.
 *
 *  @param world  must have streams, see streams_of
 *  @throws std::invalid_argument, see validate.
 */
template <class World>
std::shared_ptr<peer_engine> make_peer_engine(World world, peer_link_options, peer_listener&);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
