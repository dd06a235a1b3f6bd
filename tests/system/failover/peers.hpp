// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_FAILOVER_PEERS_HPP
#define PERDURE_TESTS_SYSTEM_FAILOVER_PEERS_HPP

#include "messages.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/peer_link.hpp>

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/append.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace failover {

namespace asio = boost::asio;
using perdure::errc;
using perdure::error_code;
using bytes = std::vector<std::byte>;

/// Processes that store nothing. They connect first, because nobody knows their addresses.
inline constexpr node_id driver = 100, other_client = 101;

/// For co_spawn: a lost connection ends a coroutine in silence; anything else is a bug and ends the program.
struct ignore_lost_connections {
    void operator()(std::exception_ptr const& error) const
    {
        try {
            if (error)
                std::rethrow_exception(error);
        } catch (boost::system::system_error const&) {
        }
    }
};

/** Requests to other processes, and their replies, as messages of a perdure::peer_link: 1 byte, which is 1 for a reply, 8 bytes of the
 *  request's number, and the body.
 */
template <class World>
class peers {
public:
    using handler = asio::any_completion_handler<void(error_code, bytes)>;
    using responder = std::function<asio::awaitable<bytes>(bytes)>;

    /// `self` is called at its own address, if it has one.
    peers(World world, node_id self, address_book const& addresses)
        : world_(world), calls_(std::make_shared<calls>(world, self, addresses))
    {
        calls_->link.open();
        calls_->receive();
        calls_->sweep();
    }
    peers(peers const&) = delete;
    peers& operator=(peers const&) = delete;
    ~peers() { calls_->close(); }

    World world() const { return world_; }

    /// Answers requests from now on. Until then they get an empty reply.
    void respond(responder const& r) { calls_->respond = r; }

    /** Completes with the reply's body, never inline.
     *
     *  Where it fails, with `timed_out` or why the connection broke, the other process may have acted on it.
     */
    void async_call(node_id to, std::span<std::byte const> body, std::chrono::nanoseconds timeout,
                    handler done)
    {
        calls_->begin(to, body, timeout, std::move(done));
    }

    asio::awaitable<bytes> call(node_id to, bytes body, std::chrono::nanoseconds timeout)
    {
        return asio::async_initiate<asio::use_awaitable_t<> const, void(error_code, bytes)>(
            [c = calls_, to, body = std::move(body), timeout](auto done) {
                c->begin(to, body, timeout, handler(std::move(done)));
            },
            asio::use_awaitable);
    }

private:
    struct pending {
        node_id to;
        handler done;
        perdure::time_point deadline;
        bytes unsent; ///< Until there is a connection.
    };

    struct calls : std::enable_shared_from_this<calls> {
        calls(World w, node_id self, address_book const& addresses)
            : world(w), link(w, options(self, addresses)), timer(w)
        {
        }

        perdure::peer_link_options options(node_id self, address_book const& addresses)
        {
            perdure::peer_link_options o;
            o.self = self;
            o.cluster = "failover";
            o.silence_max = std::chrono::seconds(1);
            o.retry_max = std::chrono::milliseconds(100);
            for (auto const& [id, address] : addresses) {
                std::ostringstream text;
                text << address;
                if (id == self)
                    o.listen = text.str();
                else
                    o.peers.push_back({id, text.str()});
            }
            for (node_id const id : {driver, other_client})
                if (id != self && !addresses.contains(id))
                    o.peers.push_back({id, {}});
            o.on_event = [this](perdure::peer_link_event const& e) { changed(e); };
            return o;
        }

        void begin(node_id to, std::span<std::byte const> body, std::chrono::nanoseconds timeout,
                   handler done)
        {
            auto const id = ++last;
            auto message = encode(false, id, body);
            auto const ec = link.try_send(to, message);
            bool const waits = ec == asio::error::not_connected;
            auto const at = all.emplace(id, pending{to, std::move(done), world.now() + timeout,
                                                    waits ? std::move(message) : bytes()});
            if (ec && !waits)
                complete(at.first, ec, {});
        }

        static bytes encode(bool is_reply, std::uint64_t id, std::span<std::byte const> body)
        {
            bytes message;
            message.reserve(9 + body.size());
            perdure::byte_writer out(message);
            out.u8(is_reply);
            out.u64(id);
            out.bytes(body);
            return message;
        }

        void receive()
        {
            link.async_receive(
                [weak = this->weak_from_this()](error_code ec, perdure::peer_message m) {
                    auto const self = weak.lock();
                    if (!self || ec)
                        return;
                    do
                        self->take(m.from, m.bytes);
                    while (self->link.try_receive(m));
                    self->receive();
                });
        }

        void take(node_id from, std::span<std::byte const> message)
        {
            perdure::byte_reader in(message);
            bool const is_reply = in.boolean();
            auto const id = in.u64();
            auto const rest = in.bytes(in.remaining());
            bytes body(rest.begin(), rest.end());
            if (!is_reply)
                asio::co_spawn(world.get_executor(),
                               answer(this->shared_from_this(), from, id, std::move(body)),
                               ignore_lost_connections{});
            else if (auto const found = all.find(id); found != all.end())
                complete(found, {}, std::move(body));
        }

        asio::awaitable<void> answer(std::shared_ptr<calls> /*keeps this alive*/, node_id to,
                                     std::uint64_t id, bytes body)
        {
            bytes reply;
            if (respond)
                reply = co_await respond(std::move(body));
            link.try_send(to, encode(true, id, reply)); // If it is lost, the peer asks again.
        }

        /// A connection came or went: what waits for it is sent, what was sent is lost.
        void changed(perdure::peer_link_event const& e)
        {
            bool const connected = e.kind == perdure::peer_link_event_kind::connected;
            for (auto at = all.begin(); at != all.end();) {
                auto const current = at++;
                if (current->second.to != e.peer)
                    continue;
                if (!connected)
                    complete(current, e.cause, {});
                else if (auto const message = std::exchange(current->second.unsent, {});
                         !message.empty())
                    link.try_send(e.peer, message);
            }
        }

        void complete(typename std::map<std::uint64_t, pending>::iterator at, error_code ec,
                      bytes reply)
        {
            auto done = std::move(at->second.done);
            all.erase(at);
            asio::post(world.get_executor(), asio::append(std::move(done), ec, std::move(reply)));
        }

        void sweep()
        {
            timer.expires_after(std::chrono::milliseconds(25));
            timer.async_wait([weak = this->weak_from_this()](error_code ec) {
                auto const self = weak.lock();
                if (!self || ec)
                    return;
                for (auto at = self->all.begin(); at != self->all.end();) {
                    auto const current = at++;
                    if (current->second.deadline <= self->world.now())
                        self->complete(current, errc::timed_out, {});
                }
                self->sweep();
            });
        }

        void close()
        {
            timer.cancel();
            while (!all.empty())
                complete(all.begin(), asio::error::operation_aborted, {});
        }

        World world;
        perdure::basic_peer_link<World> link;
        typename World::timer timer;
        responder respond{};
        std::map<std::uint64_t, pending> all{};
        std::uint64_t last = 0;
    };

    World world_;
    std::shared_ptr<calls> calls_;
};

} // namespace failover

#endif
