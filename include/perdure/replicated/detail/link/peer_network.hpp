// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_NETWORK_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_NETWORK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/replicated/detail/link/dial_schedule.hpp>
#include <perdure/replicated/detail/link/peer_connection.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/detail/link/peer_handshake.hpp>
#include <perdure/replicated/detail/link/receive_budget.hpp>
#include <perdure/replicated/detail/link/refusal_limiter.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/any_address.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/** The driver of a peer link. It keeps one connection to each peer, whichever side has dialled.
 *
 *  Each side that knows the other's address dials until they are connected. If both dial at once,
 *  the connection from the higher id wins, unless its TCP handshake has not finished. An incoming
 *  connection is established only by its first frame, because the dialling side may have timed out.
 *
 *  Timeouts count ticks of a timer, not elapsed time. So a process that was frozen has missed only
 *  one tick, and does not disconnect its peers.
 *
 *  Invariants:
 *  1. A peer never has both an established connection and one that is being dialled.
 *  2. Each of the two has the stage that its name says, and the peer's id.
 *  3. Incoming handshakes are limited in number, and neither established nor closed.
 *  4. A connection has at most one read and one write in flight.
 *  5. The incomplete messages of all connections fit into one budget.
 */
template <class World>
class peer_network final : public peer_engine,
                           public std::enable_shared_from_this<peer_network<World>> {
    using stream = typename World::stream;
    using endpoint = asio::ip::tcp::endpoint;
    using connection = peer_connection<stream>;
    using connection_ptr = std::shared_ptr<connection>;
    using answer = peer_format::answer;
    using stage = peer_stage;
    using event = peer_link_event_kind;
    using write_buffers = std::array<asio::const_buffer, 8>;

    static constexpr unsigned silent_ticks_max = 4;
    static constexpr unsigned unused_ticks_max = 10;
    /// The most unfinished incoming handshakes. Further connections wait in the listen backlog.
    static constexpr std::size_t incoming_max = 64;
    /// Channels take turns only in the outbox, so the socket must not hold seconds of one channel.
    static constexpr std::size_t unsent_bytes_max = std::size_t{128} << 10;

    struct peer {
        explicit peer(World const& w) : redial_timer(w), since(w.now()) {}

        dial_schedule schedule{};
        connection_ptr established{};
        connection_ptr dialling{}; ///< An outgoing connection whose handshake is unfinished.
        typename World::timer redial_timer;
        bool is_backing_off = false; ///< redial_timer is running.
        time_point since;            ///< When it last connected or disconnected.
        error_code cause{};          ///< The last failure that was reported.
        bool guest = false;          ///< It is forgotten after it disconnects.
        bool has_new_secret = false; ///< As its latest connection has proved.
    };

public:
    peer_network(World world, peer_link_options options, peer_listener& listener)
        : world_(std::move(world)),
          options_(std::move(options)),
          listener_(&listener),
          executor_(world_.get_executor()),
          tick_timer_(world_),
          acceptor_(world_),
          handshake_(options_, world_.entropy()),
          budget_(options_.message_bytes_max)
    {
        if (host_port at; at.parse(options_.listen) && at.host == "*") {
            listen_.port(at.port);
        } else if (is_localhost(at.host)) {
            listen_ = {asio::ip::address_v4::loopback(), at.port};
        } else if (!options_.listen.empty()) {
            error_code ec;
            listen_ = parse_endpoint(options_.listen, ec);
            if (ec)
                throw std::invalid_argument("peer_link_options::listen is '" + options_.listen +
                                            "'; an IP address of this machine with a port, such as "
                                            "0.0.0.0:7001, localhost:7001 or *:7001");
        }
        for (auto const& p : options_.peers)
            put_peer(p);
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    peer_link_options const& options() const noexcept override { return options_; }

    // -- opening and closing

    void open(error_code& ec) override
    {
        ec = {};
        if (state_ != state::unopened)
            ec = errc::already_open;
        else if (host_port at; at.parse(options_.listen) && at.host == "*")
            listen_.address(any_address<typename World::acceptor>(world_, ec));
        if (!ec && !options_.listen.empty())
            acceptor_.open(listen_, ec);
        if (ec)
            return;
        state_ = state::open;
        accept();
        start_ticking();
        for (auto& [id, p] : peers_)
            dial(id, p);
    }

    std::string address() const override
    {
        error_code ec;
        auto const at = acceptor_.local_endpoint(ec);
        return ec ? std::string() : format_endpoint(at);
    }

    void close() override
    {
        state_ = state::closing;
        error_code ignored;
        acceptor_.close(ignored);
        for (auto const& c : std::exchange(incoming_, {}))
            close_socket(*c);
        for (auto& [id, p] : peers_) {
            cancel_dial(p);
            if (!p.established)
                continue;
            p.established->stage = stage::draining;
            p.established->active_tick = tick_;
            write(p.established);
            // Closing a socket with unread bytes resets it, and the peer could lose ours.
            read(p.established);
        }
        run_on(executor_, [self = this->shared_from_this()] { self->finish_closing(); });
    }

    void stop() override
    {
        state_ = state::closed;
        listener_ = nullptr;
        error_code ignored;
        acceptor_.close(ignored);
        tick_timer_.cancel();
        for (auto const& c : connections()) {
            send_held(c);
            close_socket(*c);
        }
        incoming_.clear();
        in_turn_.clear();
        peers_.clear();
    }

    // -- messages

    error_code send_parts(member_id to, std::uint8_t channel, message_parts message) override
    {
        auto const size = total_size(message);
        if (channel >= peer_format::channels)
            return explained(asio::error::invalid_argument,
                             "a peer link has no such channel; allowed are 0 to 7");
        if (state_ != state::open)
            return errc::closed;
        if (size > options_.message_bytes_max)
            return errc::too_large;
        auto const found = peers_.find(to);
        if (found == peers_.end())
            return errc::unknown_member;
        auto const& c = found->second.established;
        if (!c)
            return asio::error::not_connected;
        BOOST_ASSERT(c->stage == stage::open && c->peer == to);
        if (size > c->message_bytes_max)
            return errc::too_large;
        if (!c->outbox.has_room(channel, size))
            return errc::overloaded;
        if (c->keeps_up &&
            size > (c->holds_messages ? peer_outbox::block_bytes : peer_outbox::short_bytes)) {
            send_long(c, channel, message);
        } else {
            c->outbox.put_parts(channel, message);
            write_soon(c);
        }
        return {};
    }

    void flush_to(member_id to) override
    {
        auto const found = peers_.find(to);
        if (found != peers_.end() && found->second.established &&
            found->second.established->stream.is_open())
            flush(found->second.established);
    }

    channel_progress progress(member_id to, std::uint8_t channel) const override
    {
        auto const found = peers_.find(to);
        if (found == peers_.end() || !found->second.established)
            return {};
        return found->second.established->outbox.progress(channel);
    }

    std::span<std::byte const> arriving(member_id from, std::uint8_t channel) const override
    {
        auto const found = peers_.find(from);
        if (found == peers_.end() || !found->second.established)
            return {};
        return found->second.established->inbox.arriving(channel);
    }

    void set_reading(bool reads) override
    {
        if (std::exchange(is_reading_, reads) == reads || !reads)
            return;
        run_on(executor_, [self = this->shared_from_this()] {
            for (auto const& c : self->connections())
                if (c->stage == stage::open)
                    self->process_input(c);
        });
    }

    // -- peers

    void set_identity(std::uint64_t identity) override { handshake_.set_identity(identity); }

    void set_unused(member_id id, bool is_unused) override
    {
        auto const found = peers_.find(id);
        if (found == peers_.end() || !found->second.established)
            return;
        auto& since = found->second.established->unused_tick;
        if (is_unused != (since != 0))
            since = is_unused ? tick_ : 0;
    }

    void tolerate_silence(member_id id, std::chrono::nanoseconds length) override
    {
        auto const found = peers_.find(id);
        if (found == peers_.end() || !found->second.established)
            return;
        auto& c = *found->second.established;
        auto const now = world_.now();
        c.tolerated = now < c.tolerant_until ? (std::max)(c.tolerated, length) : length;
        c.tolerant_until = now + std::chrono::seconds(1);
    }

    void put_peer(member_address const& m, std::string const& alternative = {}) override
    {
        if (m.id == options_.self)
            return;
        auto const [at, is_new] = peers_.try_emplace(m.id, world_);
        peer& p = at->second;
        if (!is_new && p.schedule.address == m.address && p.schedule.alternative == alternative)
            return;
        p.schedule = {.address = m.address, .alternative = alternative};
        cancel_dial(p);
        dial(m.id, p);
    }

    void remove_peer(member_id id) override
    {
        for (auto const& c : connections())
            if (c->peer == id) {
                send_held(c);
                close_socket(*c);
            }
        std::erase_if(incoming_, [](auto const& c) { return c->stage == stage::closed; });
        peers_.erase(id);
        if (state_ == state::closing) // close() may have waited for only this peer.
            run_on(executor_, [self = this->shared_from_this()] { self->finish_closing(); });
    }

    std::vector<peer_link_status> status() const override
    {
        std::vector<peer_link_status> all;
        all.reserve(peers_.size());
        bool const changes_secret = options_.security && options_.security->secret_change();
        for (auto const& [id, p] : peers_)
            all.push_back({id, p.established ? p.established->address : p.schedule.address,
                           p.established != nullptr, world_.now() - p.since, p.cause,
                           p.established ? p.established->outbox.waiting() : 0,
                           changes_secret && !p.has_new_secret});
        return all;
    }

private:
    enum class state : std::uint8_t { unopened, open, closing, closed };

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        for (auto const& [id, p] : peers_) {
            if (p.established && p.dialling)
                return 1;
            if (p.established &&
                (p.established->peer != id ||
                 (p.established->stage != stage::open && p.established->stage != stage::draining)))
                return 2;
            if (p.dialling &&
                (p.dialling->peer != id || p.dialling->stage > stage::awaiting_greeting))
                return 2;
        }
        for (auto const& c : incoming_)
            if (c->stage == stage::open || c->stage > stage::refused)
                return 3;
        std::uint64_t charged = 0;
        for (auto const& c : connections())
            charged += c->charged_bytes;
        return charged == budget_.used() && !budget_.is_exceeded() ? 0 : 5;
    }

    // -- dialling and accepting

    void dial(member_id id, peer& p)
    {
        if (state_ != state::open || p.schedule.address.empty() || p.established || p.dialling)
            return;
        auto const c = p.dialling = make_connection(stream(world_));
        auto attempt = p.schedule.next();
        c->peer = id;
        c->address = std::move(attempt.address);
        error_code ec;
        auto const known = parse_endpoint(c->address, ec);
        if (!ec)
            return connect(c, known);
        host_port name;
        name.parse(c->address);
        c->stage = stage::resolving;
        resolve(
            world_, name.host, std::to_string(name.port),
            [self = this->shared_from_this(), c, round = attempt.round,
             is_local = is_localhost(name.host)](error_code failed, std::vector<endpoint> found) {
                if (c->stage == stage::closed)
                    return;
                if (found.empty())
                    return self->drop(c, failed ? failed : asio::error::host_not_found);
                if (is_local) // Such a peer listens at 127.0.0.1, which sorts before ::1.
                    std::sort(found.begin(), found.end());
                self->connect(c, found[round % found.size()]);
            });
    }

    void connect(connection_ptr const& c, endpoint const& to)
    {
        c->stage = stage::connecting;
        c->stream.async_connect(to, [self = this->shared_from_this(), c](error_code ec) {
            if (c->stage == stage::closed)
                return;
            if (ec)
                return self->drop(c, ec, proof_of(c->stream).refusal);
            BOOST_ASSERT(c->stage == stage::connecting);
            c->stage = stage::awaiting_greeting;
            c->active_tick = self->tick_; // With TLS, connecting has taken two round trips.
            self->send_greeting(c, answer::welcome, c->peer);
            self->read(c);
        });
    }

    void schedule_redial(member_id id, peer& p)
    {
        if (p.schedule.address.empty() || p.established || p.dialling ||
            std::exchange(p.is_backing_off, true))
            return;
        p.redial_timer.expires_after(p.schedule.backoff(options_.retry_max, world_.entropy()));
        p.redial_timer.wait([weak = this->weak_from_this(), id](error_code ec) {
            auto const self = weak.lock();
            if (ec || !self)
                return;
            if (auto const found = self->peers_.find(id); found != self->peers_.end()) {
                found->second.is_backing_off = false;
                self->dial(id, found->second);
            }
        });
    }

    void cancel_dial(peer& p)
    {
        p.redial_timer.cancel();
        p.is_backing_off = false;
        if (p.dialling)
            close_socket(*std::exchange(p.dialling, nullptr));
    }

    void accept()
    {
        if (state_ != state::open || options_.listen.empty() || accepting_ ||
            incoming_.size() >= incoming_max)
            return;
        accepting_ = true;
        acceptor_.async_accept([self = this->shared_from_this()](error_code ec, stream s) {
            BOOST_ASSERT(self->accepting_);
            self->accepting_ = false;
            if (self->state_ != state::open)
                return;
            // The next tick retries. Without free descriptors, a retry now would spin.
            if (ec) {
                if (!std::exchange(self->accept_failed_, true))
                    self->emit(event::deaf, 0, self->options_.listen, ec);
                return;
            }
            self->accept_failed_ = false;
            auto const c = self->make_connection(std::move(s));
            c->address = format_endpoint(c->stream.remote_endpoint(ec));
            c->stage = stage::awaiting_greeting;
            BOOST_ASSERT(self->incoming_.size() < incoming_max);
            self->incoming_.push_back(c);
            self->read(c);
            self->accept();
        });
    }

    // -- handshakes

    void send_greeting(connection_ptr const& c, answer a, member_id to)
    {
        c->outbox.put_greeting(handshake_.make_greeting(a, to));
        write(c);
    }

    /// Returns true if the greeting has arrived and is accepted, so that frames may follow.
    bool read_greeting(connection_ptr const& c)
    {
        peer_format::greeting g;
        error_code ec;
        auto const n = decode(c->unread(), g, ec);
        if (n == 0 && !ec)
            return false;
        if (ec == errc::bad_magic && begins_tls(c->unread().front()))
            ec = errc::not_authentic;
        c->begin += n;
        c->boot = g.boot;
        c->identity = g.identity;
        c->message_bytes_max = g.message_bytes_max;
        bool const is_incoming = c->peer == 0;
        auto const proof = proof_of(c->stream);
        c->rights = handshake_.rights(proof, g, is_incoming);
        c->has_new_secret = proof.has_new_secret;
        return is_incoming ? on_request(c, g, ec) : on_response(c, g, ec);
    }

    /// Answers the greeting on an incoming connection. `ec` is the error of decoding it.
    bool on_request(connection_ptr const& c, peer_format::greeting const& g, error_code ec)
    {
        auto const a = ec                       ? answer::other_version
                       : may_use_id(*c, g.from) ? answer_to(g)
                                                : answer::other_role;
        if (a == answer::welcome) {
            c->peer = g.from;
            c->stage = stage::awaiting_frame;
            c->active_tick = tick_;
            send_greeting(c, a, g.from);
            return true;
        }
        auto const address = c->address;
        // A side that speaks TLS sees from the first byte of our greeting that we do not.
        if (!ec || ec == errc::unsupported_version || ec == errc::not_authentic) {
            c->stage = stage::refused;
            send_greeting(c, a, g.from);
        } else {
            drop(c, ec);
        }
        bool const is_probe = !ec && g.guest && g.to == 0; // perdure-ctl asks for our id.
        if (!ec)
            ec = peer_handshake::error_of(a);
        if (a != answer::later && !is_probe)
            report_refusal(g.from, address, ec, handshake_.explain(g, ec));
        return false;
    }

    /// A client or an operator must not take a member's id, or it would get that member's messages.
    bool may_use_id(connection const& c, member_id id) const
    {
        if (c.rights == peer_rights::member || c.rights == peer_rights::none)
            return c.rights == peer_rights::member;
        auto const known = peers_.find(id);
        return listener_->serves_clients() &&
               (known == peers_.end() ||
                (known->second.guest && known->second.schedule.address.empty()));
    }

    answer answer_to(peer_format::greeting const& g)
    {
        if (auto const a = handshake_.check_request(g); a != answer::welcome)
            return a;
        if (options_.welcomes_strangers)
            if (auto const [at, is_new] = peers_.try_emplace(g.from, world_); is_new)
                at->second.guest = g.guest;
        auto const found = peers_.find(g.from);
        if (found == peers_.end())
            return answer::unknown_member;
        peer& p = found->second;
        if (p.established && p.established->boot != g.boot && p.established->unused_tick == 0) {
            // Either the peer has restarted and its old connection is about to time out, or two
            // processes have this id. Only in the second case do bytes keep arriving there.
            auto& known = *p.established;
            bool const is_duplicate =
                known.contested_tick != 0 && known.active_tick > known.contested_tick + 1;
            if (known.contested_tick == 0 || is_duplicate)
                known.contested_tick = tick_;
            return is_duplicate ? answer::duplicate_member : answer::later;
        }
        // The caller may be of another group, and would take the place of the listed peer with its
        // id. So until this process has a group, the listed address gets the first try.
        if (handshake_.identity() == 0 && g.identity != 0 && !p.schedule.address.empty() &&
            !p.cause && tick_ <= silent_ticks_max)
            return answer::later;
        if (p.dialling && p.dialling->stage == stage::awaiting_greeting && options_.self > g.from)
            return answer::later;
        cancel_dial(p);
        return answer::welcome;
    }

    /// Handles the greeting on an outgoing connection. `ec` is the error of decoding it.
    bool on_response(connection_ptr const& c, peer_format::greeting const& g, error_code ec)
    {
        if (!ec)
            ec = handshake_.check_response(g, c->peer, c->rights);
        if (ec) {
            drop(c, ec, handshake_.explain_response(g, ec));
            return false;
        }
        c->outbox.put_heartbeat(handshake_.identity()); // The peer waits for a first frame.
        write(c);
        establish(c);
        return true;
    }

    /// Makes this the peer's connection, in place of an older one.
    void establish(connection_ptr const& c)
    {
        BOOST_ASSERT(c->stage == stage::awaiting_greeting || c->stage == stage::awaiting_frame);
        BOOST_ASSERT(peers_.contains(c->peer));
        // This calls the listener. `c` is still in incoming_, so that remove_peer(), close() and
        // stop() find it.
        if (auto const old = peers_.find(c->peer)->second.established)
            drop(old, asio::error::connection_reset);
        if (c->stage == stage::closed)
            return; // The listener has closed it.
        // The peer may have sent on an earlier call, whose first frame is still delayed. Those
        // messages must not follow the ones of this connection.
        for (auto const& earlier : std::span(incoming_.begin(), std::ranges::find(incoming_, c)))
            if (earlier->peer == c->peer)
                close_socket(*earlier);
        std::erase_if(incoming_,
                      [&](auto const& i) { return i == c || i->stage == stage::closed; });
        accept();
        peer& p = peers_.find(c->peer)->second;
        if (p.dialling != c)
            cancel_dial(p);
        p.dialling.reset();
        p.established = c;
        p.since = world_.now();
        p.cause = {};
        p.has_new_secret = c->has_new_secret;
        stream_access::limit_unsent(c->stream, unsent_bytes_max);
        c->stage = stage::open;
        c->active_tick = tick_;
        emit(event::connected, c->peer, c->address);
        if (listener_ && c->stage == stage::open)
            listener_->peer_connected(c->peer, c->boot);
    }

    // -- reading and writing

    void read(connection_ptr const& c)
    {
        if (c->reading || c->stage == stage::closed || (c->stage == stage::open && !is_reading_))
            return;
        c->reading = true;
        auto const room = c->room();
        c->stream.async_read_some(
            asio::buffer(room.data(), room.size()),
            [self = this->shared_from_this(), c](error_code ec, std::size_t n) {
                BOOST_ASSERT(c->reading);
                c->reading = false;
                if (c->stage == stage::closed)
                    return;
                if (ec)
                    return self->on_read_error(c, ec);
                c->end += n;
                c->holds_messages = c->is_busy || c->held != 0;
                if (c->stage == stage::open)
                    c->active_tick = self->tick_;
                self->process_input(c);
            });
    }

    void on_read_error(connection_ptr const& c, error_code ec)
    {
        drop(c, ec);
        // The first read of an incoming connection does the TLS handshake. The category is
        // compared by name, because its header needs OpenSSL.
        if (c->peer == 0 &&
            (ec == errc::not_authentic || ec.category().name() == std::string_view("asio.ssl")))
            report_refusal(0, c->address, ec, proof_of(c->stream).refusal);
    }

    /// Processes the bytes that were read, and continues reading.
    void process_input(connection_ptr const& c)
    {
        bool any = false;
        error_code ec;
        while (c->stage != stage::closed) {
            if (c->stage > stage::open)
                c->begin = c->end; // It is closing, so input is discarded.
            if (c->stage > stage::open || (c->stage == stage::open && !is_reading_) ||
                (c->stage < stage::awaiting_frame && !read_greeting(c)))
                break;
            peer_format::frame f;
            auto const n = decode(c->unread(), f, ec);
            if (ec)
                drop(c, ec);
            if (n == 0)
                break;
            c->begin += n;
            if (auto const named = peer_format::identity_in(f); named != 0)
                c->identity = named;
            if (handshake_.is_foreign(c->identity))
                drop(c, errc::wrong_cluster, peer_handshake::same_name);
            if (c->stage == stage::awaiting_frame)
                establish(c);
            std::span<std::byte const> message;
            if (c->stage == stage::open && c->inbox.take(f, message, ec)) {
                any = true;
                if (c->rights == peer_rights::member)
                    listener_->message_received(c->peer, message);
                else
                    listener_->request_received(c->peer, c->rights, message);
                c->inbox.release();
            }
            if (ec)
                drop(c, ec);
            if (c->stage == stage::open && c->inbox.held() != c->charged_bytes)
                enforce_budget(*c);
        }
        // set_reading() resumes a paused connection, even if messages_end() calls it. A read from
        // here could reach the end of the stream while messages are still in the buffer.
        bool const is_paused = c->stage == stage::open && !is_reading_;
        if (any && listener_)
            listener_->messages_end();
        if (!is_paused)
            read(c);
    }

    /// Counts a connection's incomplete messages, and drops connections until the rest fit.
    void enforce_budget(connection& changed)
    {
        budget_.charge(changed, changed.inbox.held());
        while (budget_.is_exceeded()) {
            auto const victim = budget_.choose_victim(connections());
            victim->inbox.clear();
            drop(victim, errc::overloaded,
                 "the incomplete messages of all peers exceed " + std::to_string(budget_.limit()) +
                     " bytes");
        }
    }

    /// A long message is worth its own write, which saves copying it.
    void send_long(connection_ptr const& c, std::uint8_t channel, message_parts message)
    {
        c->holds_messages = true;
        flush(c);
        if (c->writing)
            return c->outbox.put_parts(channel, message);
        error_code ec;
        c->outbox.write_through(channel, message, [&](message_parts spans) {
            std::array<asio::const_buffer, frames_in_place::spans_max> buffers;
            return stream_access::write_at_once(c->stream, as_buffers(spans, buffers), ec);
        });
        continue_writing(c, ec);
    }

    /// The messages of one turn of the loop share a write. On a quiet connection the first one does
    /// not wait for others, so a lone request or reply costs no further turn.
    void write_soon(connection_ptr const& c)
    {
        if (!std::exchange(c->holds_messages, true))
            return flush(c);
        if (c->held++ != 0 || !c->stream.is_open()) // It closes when the loop shuts down.
            return;
        in_turn_.push_back(c);
        if (in_turn_.size() == 1)
            run_on(executor_, [self = this->shared_from_this()] { self->end_turn(); });
    }

    void end_turn()
    {
        auto turn = std::move(in_turn_); // The listener may begin the next one.
        in_turn_ = std::move(spare_turn_);
        for (auto const& c : turn) {
            c->holds_messages = c->is_busy = std::exchange(c->held, 0) > 1;
            flush(c);
        }
        for (auto const& c : turn)
            if (c->stage == stage::open && !c->writing)
                listener_->peer_written(c->peer);
        turn.clear();
        spare_turn_ = std::move(turn);
    }

    /// As write(), but saves the asynchronous operation if the socket takes everything. It then does
    /// not notify the listener.
    void flush(connection_ptr const& c)
    {
        if (!c->writing && c->outbox.waiting() != 0)
            continue_writing(c, write_at_once(*c));
    }
    /// @param ec  the error of a write at once
    void continue_writing(connection_ptr const& c, error_code ec)
    {
        c->keeps_up = !ec && c->outbox.waiting() == 0;
        if (ec) {
            c->writing = true; // It writes no more. The listener must not be called from send().
            run_on(executor_, [self = this->shared_from_this(), c, ec] { self->drop(c, ec); });
        } else if (c->outbox.waiting() != 0) {
            write(c);
        }
    }

    /// Before a socket closes: begins the write that the end of the turn would have begun.
    void send_held(connection_ptr const& c)
    {
        // The socket of a loop that has shut down is closed already.
        if (c->held != 0 && c->stream.is_open() && !write_at_once(*c) && c->outbox.waiting() != 0)
            write(c);
    }

    static error_code write_at_once(connection& c)
    {
        error_code ec;
        if (c.writing || c.stage != stage::open || c.outbox.waiting() == 0)
            return ec;
        write_buffers buffers;
        c.outbox.written(stream_access::write_at_once(c.stream, gather(c, buffers), ec));
        return ec;
    }

    static std::span<asio::const_buffer const> gather(connection& c, write_buffers& to)
    {
        std::array<std::span<std::byte const>, std::tuple_size_v<write_buffers>> next;
        return as_buffers(std::span(next).first(c.outbox.gather(next)), to);
    }
    static std::span<asio::const_buffer const> as_buffers(message_parts spans,
                                                          std::span<asio::const_buffer> to)
    {
        std::ranges::transform(spans, to.begin(),
                               [](auto part) { return asio::buffer(part.data(), part.size()); });
        return to.first(spans.size());
    }

    void write(connection_ptr const& c)
    {
        if (c->writing || c->stage == stage::closed)
            return;
        write_buffers buffers;
        auto const next = gather(*c, buffers);
        if (next.empty())
            return on_flushed(c);
        c->writing = true;
        c->stream.async_write_some(
            next, [self = this->shared_from_this(), c](error_code ec, std::size_t n) {
                BOOST_ASSERT(c->writing);
                c->writing = false;
                if (c->stage == stage::closed)
                    return;
                if (ec)
                    return self->drop(c, ec);
                c->outbox.written(n);
                if (c->stage == stage::draining)
                    c->active_tick = self->tick_;
                self->write(c);
                if (c->stage == stage::open)
                    self->listener_->peer_written(c->peer);
            });
    }

    void on_flushed(connection_ptr const& c)
    {
        error_code ignored;
        if (c->stage == stage::draining)
            c->stream.shutdown(ignored);
        else if (c->stage == stage::refused)
            drop(c, {});
    }

    // -- disconnecting

    /// Closes the socket, and notifies nobody.
    void close_socket(connection& c)
    {
        error_code ignored;
        c.stage = stage::closed;
        budget_.charge(c, 0);
        c.stream.close(ignored);
    }

    /// Closes a connection, schedules the next attempt, and notifies the listener.
    // NOLINTNEXTLINE(performance-unnecessary-value-param): it resets the pointers that callers pass.
    void drop(connection_ptr c, error_code cause, std::string detail = {})
    {
        if (c->stage == stage::closed)
            return;
        close_socket(*c);
        std::erase(incoming_, c);
        accept();
        auto const found = peers_.find(c->peer);
        if (found == peers_.end())
            return;
        peer& p = found->second;
        bool const was_established = p.established == c;
        bool const was_dialling = p.dialling == c;
        auto const now = world_.now();
        if (was_established) {
            p.established.reset();
            // After an unused connection the count continues, so the other address is dialled next.
            if (now - p.since >= options_.retry_max / 10 && c->unused_tick == 0)
                p.schedule.attempts = 0;
            p.since = now;
        }
        if (was_dialling)
            p.dialling.reset();
        if (state_ == state::closing)
            return finish_closing();
        schedule_redial(c->peer, p);
        // With two addresses, the first may just be outdated. So only the last one counts.
        bool const is_unreachable =
            was_dialling && c->boot == 0 && c->address == p.schedule.last_address();
        if (was_established || (was_dialling && c->address == p.schedule.address &&
                                cause != asio::error::try_again && cause != p.cause)) {
            p.cause = cause;
            emit(was_established ? event::disconnected : event::unreachable, c->peer, c->address,
                 cause, std::move(detail));
        }
        if (was_established && listener_)
            listener_->peer_disconnected(c->peer);
        if (is_unreachable && listener_)
            listener_->peer_unreachable(c->peer);
    }

    void finish_closing()
    {
        if (state_ != state::closing ||
            std::any_of(peers_.begin(), peers_.end(),
                        [](auto const& p) { return p.second.established; }))
            return;
        state_ = state::closed;
        tick_timer_.cancel();
        if (listener_)
            listener_->peers_closed();
    }

    // -- heartbeats and timeouts

    std::chrono::nanoseconds tick_length() const
    {
        return std::chrono::nanoseconds(options_.silence_max) / (silent_ticks_max + 1);
    }
    bool is_silent(connection const& c) const
    {
        auto const ticks = tick_ - c.active_tick;
        return ticks > silent_ticks_max &&
               (world_.now() >= c.tolerant_until || (ticks - 1) * tick_length() > c.tolerated);
    }

    void start_ticking()
    {
        tick_timer_.expires_after(tick_length());
        tick_timer_.wait([weak = this->weak_from_this()](error_code ec) {
            auto const self = weak.lock();
            if (ec || !self || self->state_ == state::closed)
                return;
            self->tick();
            if (self->state_ != state::closed)
                self->start_ticking();
        });
    }

    void tick()
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        ++tick_;
        accept();
        for (auto const& c : connections()) {
            // On a thin link, one record of TLS may take longer than the timeout.
            if (c->stage == stage::open && c->stream.take_activity())
                c->active_tick = tick_ - 1;
            if (c->stage == stage::resolving || (c->stage == stage::open && !is_reading_))
                c->active_tick = tick_; // We do not read, so silence proves nothing.
            if (c->stage == stage::open && c->outbox.waiting() == 0) {
                c->outbox.put_heartbeat(handshake_.identity());
                write(c);
            }
            if (is_silent(*c))
                drop(c, errc::timed_out);
            if (c->stage == stage::open && c->unused_tick != 0 &&
                tick_ - c->unused_tick > unused_ticks_max)
                drop(c, errc::wrong_cluster, "it has none of this process's groups");
        }
        forget_guests();
    }

    void forget_guests()
    {
        std::vector<member_id> gone;
        for (auto const& [id, p] : peers_)
            if (p.guest && !p.established && p.schedule.address.empty() && !p.dialling &&
                std::ranges::find(incoming_, id, &connection::peer) == incoming_.end())
                gone.push_back(id);
        for (auto const id : gone)
            peers_.erase(id);
        for (auto const id : gone)
            if (listener_)
                listener_->peer_forgotten(id);
    }

    // -- events

    void emit(event kind, member_id peer, std::string const& address, error_code cause = {},
              std::string detail = {})
    {
        if (options_.on_event && listener_)
            options_.on_event({kind, peer, address, cause, std::move(detail)});
    }

    void report_refusal(member_id id, std::string const& address, error_code ec, std::string detail)
    {
        if (ec == errc::duplicate_member) {
            auto const known = peers_.find(id);
            detail = known == peers_.end() ? "this process"
                                           : "the one at " + known->second.established->address;
        }
        auto const host = address.substr(0, address.rfind(':')); // The port differs each time.
        if (refusals_.allows(host + ec.message() + detail, world_.now()))
            emit(event::refused, id, address, ec, detail);
    }

    // -- helpers

    connection_ptr make_connection(stream s) const
    {
        auto c = new_shared<connection>(std::move(s), options_.message_bytes_max,
                                        options_.waiting_bytes_max);
        c->active_tick = tick_;
        return c;
    }

    /// A copy of all connections, because listeners may change them during a loop.
    std::vector<connection_ptr> connections() const
    {
        auto all = incoming_;
        for (auto const& [id, p] : peers_)
            for (auto const& c : {p.established, p.dialling})
                if (c)
                    all.push_back(c);
        return all;
    }

    /// Fails if the host is a name.
    static endpoint parse_endpoint(std::string const& address, error_code& ec)
    {
        host_port at;
        at.parse(address);
        return {asio::ip::make_address(at.host, ec), at.port};
    }
    static std::string format_endpoint(endpoint const& e)
    {
        auto address = e.address();
        if (address.is_v6() && address.to_v6().is_v4_mapped())
            address = asio::ip::make_address_v4(asio::ip::v4_mapped, address.to_v6());
        return to_string(host_port{address.to_string(), e.port()});
    }

    World world_;
    peer_link_options options_;
    peer_listener* listener_; ///< Null after stop().
    asio::any_io_executor executor_;
    typename World::timer tick_timer_;
    typename World::acceptor acceptor_;
    endpoint listen_{};
    peer_handshake handshake_;
    receive_budget budget_;
    refusal_limiter refusals_;
    state state_ = state::unopened;
    bool is_reading_ = true;
    bool accepting_ = false;
    bool accept_failed_ = false;
    unsigned tick_ = 1;

    id_map<member_id, peer> peers_;
    std::vector<connection_ptr> incoming_;   ///< Incoming connections that are not established yet.
    std::vector<connection_ptr> in_turn_;    ///< Those that hold messages until end_turn().
    std::vector<connection_ptr> spare_turn_; ///< Empty; it keeps memory for the next turn.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
