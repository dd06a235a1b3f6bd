// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_PEER_LINK_HPP
#define PERDURE_REPLICATED_PEER_LINK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/fwd.hpp>
#include <perdure/replicated/detail/link/peer_mailbox.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/wal/detail/format/record_bytes.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/// A view of a message to send: a span of bytes, a string, or any other record_like type.
/// @par Thread safety  As that of the message.
class message_view {
public:
    /// Makes a view. The message must outlive it.
    template <class T>
        requires(std::convertible_to<T const&, std::span<std::byte const>> ||
                 detail::record_like<T>)
    message_view(T const& message)
    {
        if constexpr (detail::record_like<T>)
            bytes_ = detail::record_bytes(message);
        else
            bytes_ = message;
    }
    /// Deleted, because it could mean the whole array or the text in it. Pass a string_view or a
    /// span.
    template <std::size_t N>
    message_view(char (&)[N]) = delete;

    operator std::span<std::byte const>() const noexcept { return bytes_; }

private:
    std::span<std::byte const> bytes_;
};

/** A transport for messages between the members of a group, with one TCP connection for each pair.
 *
 *      perdure::peer_link peers(io, {.self = 1, .listen = "0.0.0.0:7001", .cluster = "orders",
 *                                    .peers = {{2, "10.0.0.2:7001"}, {3, "10.0.0.3:7001"}},
 *                                    .security = perdure::secret("orders.secret")});
 *      peers.open();
 *      co_await peers.async_send(2, "hello", asio::use_awaitable);
 *      auto const message = co_await peers.async_receive(asio::use_awaitable);
 *
 *  The link connects automatically, and reconnects when a connection breaks. A message arrives
 *  once, whole and unchanged, after the earlier messages to that peer on that channel. If the
 *  connection breaks, messages that were sent and not answered may or may not have arrived. The
 *  link never resends. If a message must arrive, let the receiver answer it, and send it again if
 *  the answer is missing.
 *
 *  A channel has a number from 0 to 7. Channels are multiplexed, so that a snapshot on one does not
 *  delay a vote on another.
 *
 *  To connect, a process must know the cluster's name and a member's id, which prevents mistakes.
 *  peer_link_options::security keeps out attackers.
 *
 *  Protocol: docs/formats/peer_link.md.
 *
 *  @par Memory         160 KiB for each peer that sends or receives, plus the queues that the
 *                      options allow.
 *  @par Destroying     ends the connections; queued messages are lost, see async_close(). The link
 *                      and the loop may be destroyed in any order.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe; use it from its executor,
 *                      which on a loop with several threads must be a strand.
 */
template <class World>
class basic_peer_link {
    using mailbox = detail::peer_mailbox;

public:
    /// The source of time, entropy and streams.
    using world_type = World;
    using executor_type = typename detail::executor_of_world<World>::type;

    /// Makes a link on an execution context, an executor or a World.
    /// @throws std::invalid_argument, see validate; or if `listen` needs `security`.
    template <world_source<World> Source>
    basic_peer_link(Source&& where, peer_link_options options)
        : mailbox_(std::make_shared<mailbox>(
              detail::erase_source<World>(where).with(detail::streams_of<World>(where)),
              std::move(options)))
    {
    }

    basic_peer_link(basic_peer_link&&) noexcept = default;
    basic_peer_link& operator=(basic_peer_link&&) noexcept = default;

    executor_type get_executor() const
    {
        return detail::unerased<executor_type>(engine().executor());
    }

    // -- opening and closing

    /** Listens, and begins to connect. The link works from now on, even if no caller waits for
     *  messages.
     *
     *  @par Errors  the system's, if it cannot listen; you may call it again. already_open.
     */
    void open(error_code& ec) { engine().open(ec); }
    void open()
    {
        error_code ec;
        open(ec);
        if (ec)
            throw boost::system::system_error(ec, "peer_link: listening at " +
                                                      engine().options().listen);
    }

    /// The listening address, such as "127.0.0.1:40123". Use it to find a port that the system
    /// chose. Empty if the link does not listen.
    std::string address() const { return engine().address(); }

    /** Refuses new messages and writes the queued ones. Completes when every connected peer has
     *  read them, or has made no progress for silence_max. Messages that arrive meanwhile are lost.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      closed: it was closed before;
     *                                   asio::error::operation_aborted.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_close(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(mailbox_.shared(),
                               [](auto handler, std::shared_ptr<mailbox> const& m) {
                                   m->close(std::move(handler));
                               }),
            token);
    }

    // -- messages

    /** Sends a message when there is a connection and room.
     *
     *  The message is copied before this returns (with a deferred operation: when it is started).
     *  The operation completes when the message is in the send queue. It then arrives unless the
     *  connection breaks. The operation waits while there is no connection, or the queue holds
     *  waiting_bytes_max bytes. Messages are sent in the order of the calls.
     *
     *  @param channel  0 to 7, else asio::error::invalid_argument; 0 if none is given
     *  @par Completion signature        void(error_code)
     *  @par Errors                      too_large, for this side or the peer; unknown_member: `to`
     *                                   is not a peer, or was removed; closed;
     *                                   asio::error::operation_aborted. The message was not sent.
     *  @par Per-operation cancellation  terminal, partial, total: while it waits; then it was not
     *                                   sent.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline.
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_send(member_id to, message_view message, std::uint8_t channel,
                                  Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(
                mailbox_.shared(),
                [to, channel](auto handler, std::shared_ptr<mailbox> const& m, message_view what) {
                    m->send(to, channel, what, std::move(handler));
                }),
            token, message);
    }
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_send(member_id to, message_view message, Token&& token = {})
    {
        return async_send(to, message, 0, std::forward<Token>(token));
    }

    /** Sends a message now or not at all. Use it in protocols that prefer a loss to a wait, and to
     *  send many messages at a time. Messages that are sent while the network is busy share one
     *  write.
     *
     *  @returns  no error if the message is queued, as with async_send. Else why it was dropped:
     *            asio::error::not_connected; overloaded: there is no room, or others wait for it;
     *            too_large; unknown_member; closed.
     */
    error_code try_send(member_id to, message_view message, std::uint8_t channel = 0)
    {
        return mailbox_->try_send(to, channel, message);
    }

    /** Waits for the next message, from any peer and channel.
     *
     *  @par Completion signature        void(error_code, peer_message)
     *  @par Errors                      closed, after all earlier messages were fetched;
     *                                   asio::error::operation_aborted.
     *  @par Per-operation cancellation  terminal, partial, total: until the handler runs. The next
     *                                   call gets the message, so `async_receive() || timer` loses none.
     *  @par Executor                    the handler's associated executor, else get_executor();
     *                                   never inline.
     */
    template <asio::completion_token_for<void(error_code, peer_message)> Token = asio::deferred_t>
    [[nodiscard]] auto async_receive(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, peer_message)>(
            detail::initiation(mailbox_.shared(),
                               [](auto handler, std::shared_ptr<mailbox> const& m) {
                                   m->receive(std::move(handler));
                               }),
            token);
    }

    /// Fetches a message that has arrived. Returns false, without effect, if there is none. If you
    /// expect many messages, call it after async_receive() until it returns false. That saves a
    /// turn of the loop for each.
    [[nodiscard]] bool try_receive(peer_message& to) { return mailbox_->try_receive(to); }

    // -- peers

    /// Adds a peer, or changes its address. An existing connection stays open.
    /// @throws std::invalid_argument, see peer_link_options::peers.
    void add_peer(member_address const& peer)
    {
        detail::validate(peer);
        engine().put_peer(peer);
    }
    /// Removes a peer and closes its connection. Later connections from it are refused, unless
    /// welcomes_strangers is set. Nothing happens if there is no such peer.
    void remove_peer(member_id peer) { mailbox_->remove_peer(peer); }

    /// For every peer, in the order of their ids: whether it is connected, for how long, and if
    /// not, why.
    std::vector<peer_link_status> status() const { return engine().status(); }

private:
    detail::peer_engine& engine() const noexcept { return mailbox_->engine(); }

    detail::owned_engine<mailbox> mailbox_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/link/make_peer_engine.hpp>
#include <perdure/world/detail/make_system_world.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
