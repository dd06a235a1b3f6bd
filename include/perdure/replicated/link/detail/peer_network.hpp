// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_PEER_NETWORK_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_PEER_NETWORK_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/link/detail/peer_connection.hpp>
#include <perdure/replicated/link/detail/peer_engine.hpp>
#include <perdure/replicated/link/detail/pool_security.hpp>
#include <perdure/time.hpp>
#include <perdure/world/any_streams.hpp>
#include <perdure/world/detail/any_address.hpp>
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
#include <map>
#include <memory>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/** Keeps one connection between each two peers, whichever of them dialled.
 *
 *  A peer that knows another's address dials it until they are connected. If both dial at once, the
 *  higher member's call wins, unless it has not connected yet. A call counts only when the caller
 *  sends a frame after its welcome, because it may have given up before.
 *
 *  Silence is counted in turns of a timer, not in time. So a process that was frozen has lost only
 *  one turn, and does not blame its peers.
 *
 *  Invariants:
 *  1. A peer has a link or a call, never both.
 *  2. A link is established and a call is not. Both belong to their peer.
 *  3. Strangers are few, and neither established nor closed.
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

    static constexpr unsigned silent_turns_max = 4;
    static constexpr unsigned unused_turns_max = 10;
    /// The most callers whose handshake is unfinished. Others wait in the system's queue.
    static constexpr std::size_t strangers_max = 64;
    static constexpr std::size_t told_max = 64;
    static constexpr char const* same_name = "it is of another group with this name";

    struct peer {
        explicit peer(World const& w) : retry(w), since(w.now()) {}

        std::string address{};
        std::string or_at{};   ///< An alternative address.
        connection_ptr link{}; ///< The established connection.
        connection_ptr call{}; ///< An outgoing call that is not established yet.
        typename World::timer retry;
        bool waiting = false; ///< For `retry`.
        unsigned tries = 0;   ///< Since the last connection that lasted.
        time_point since;
        error_code cause{};
        bool guest = false; ///< It is forgotten when it has gone.
    };

public:
    peer_network(World world, peer_link_options options, peer_listener& listener)
        : world_(std::move(world)),
          options_(std::move(options)),
          listener_(&listener),
          executor_(world_.get_executor()),
          timer_(world_),
          acceptor_(world_),
          boot_(world_.entropy())
    {
        if (host_port at; at.parse(options_.listen) && at.host == "*") {
            listen_.port(at.port);
        } else if (!options_.listen.empty()) {
            error_code ec;
            listen_ = number(options_.listen, ec);
            if (ec)
                throw std::invalid_argument("peer_link_options::listen is '" + options_.listen +
                                            "'; an IP address of this machine with a port, such as "
                                            "0.0.0.0:7001, or *:7001");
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
        take_turns();
        for (auto& [id, p] : peers_)
            call(id, p);
    }

    std::string address() const override
    {
        error_code ec;
        auto const at = acceptor_.local_endpoint(ec);
        return ec ? std::string() : text(at);
    }

    void close() override
    {
        state_ = state::closing;
        error_code ignored;
        acceptor_.close(ignored);
        for (auto const& c : std::exchange(strangers_, {}))
            end(*c);
        for (auto& [id, p] : peers_) {
            give_up_call(p);
            if (!p.link)
                continue;
            p.link->stage = stage::leaving;
            p.link->heard = turn_;
            write(p.link);
            read(p.link); // Reads to the end, or written bytes could be lost.
        }
        run_on(executor_, [self = this->shared_from_this()] { self->finish_closing(); });
    }

    void stop() override
    {
        state_ = state::closed;
        listener_ = nullptr;
        error_code ignored;
        acceptor_.close(ignored);
        timer_.cancel();
        for (auto const& c : connections())
            end(*c);
        strangers_.clear();
        peers_.clear();
    }

    // -- messages

    error_code send(member_id to, std::uint8_t channel, std::span<std::byte const> message) override
    {
        if (channel >= peer_format::channels)
            return explained(asio::error::invalid_argument,
                             "a peer link has no such channel; allowed are 0 to 7");
        if (state_ != state::open)
            return errc::closed;
        if (message.size() > options_.message_bytes_max)
            return errc::too_large;
        auto const found = peers_.find(to);
        if (found == peers_.end())
            return errc::unknown_member;
        auto const& link = found->second.link;
        if (!link)
            return asio::error::not_connected;
        BOOST_ASSERT(link->stage == stage::open && link->peer == to);
        if (message.size() > link->message_bytes_max)
            return errc::too_large;
        if (!link->outbox.has_room(channel, message.size()))
            return errc::overloaded;
        link->outbox.put_message(channel, message);
        write(link);
        return {};
    }

    channel_progress progress(member_id to, std::uint8_t channel) const override
    {
        auto const found = peers_.find(to);
        if (found == peers_.end() || !found->second.link)
            return {};
        return found->second.link->outbox.progress(channel);
    }

    void set_reading(bool reads) override
    {
        if (std::exchange(reads_, reads) == reads || !reads)
            return;
        run_on(executor_, [self = this->shared_from_this()] {
            for (auto const& c : self->connections())
                if (c->stage == stage::open)
                    self->use(c);
        });
    }

    // -- peers

    void set_identity(std::uint64_t identity) override { identity_ = identity; }

    void set_unused(member_id id, bool is_unused) override
    {
        auto const found = peers_.find(id);
        if (found == peers_.end() || !found->second.link)
            return;
        auto& since = found->second.link->unused;
        if (is_unused != (since != 0))
            since = is_unused ? turn_ : 0;
    }

    void put_peer(member_address const& m, std::string const& or_at = {}) override
    {
        if (m.id == options_.self)
            return;
        auto const [at, is_new] = peers_.try_emplace(m.id, world_);
        peer& p = at->second;
        if (!is_new && p.address == m.address && p.or_at == or_at)
            return;
        p.address = m.address;
        p.or_at = or_at;
        p.tries = 0;
        give_up_call(p);
        call(m.id, p);
    }

    void remove_peer(member_id id) override
    {
        for (auto const& c : connections())
            if (c->peer == id)
                end(*c);
        std::erase_if(strangers_, [](auto const& c) { return c->stage == stage::closed; });
        peers_.erase(id);
        if (state_ == state::closing) // close() may have waited for only this peer.
            run_on(executor_, [self = this->shared_from_this()] { self->finish_closing(); });
    }

    std::vector<peer_link_status> status() const override
    {
        std::vector<peer_link_status> all;
        all.reserve(peers_.size());
        for (auto const& [id, p] : peers_)
            all.push_back({id, p.link ? p.link->address : p.address, p.link != nullptr,
                           world_.now() - p.since, p.cause, p.link ? p.link->outbox.waiting() : 0});
        return all;
    }

private:
    enum class state : std::uint8_t { unopened, open, closing, closed };

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        for (auto const& [id, p] : peers_) {
            if (p.link && p.call)
                return 1;
            if (p.link && (p.link->peer != id ||
                           (p.link->stage != stage::open && p.link->stage != stage::leaving)))
                return 2;
            if (p.call && (p.call->peer != id || p.call->stage > stage::greeting))
                return 2;
        }
        for (auto const& c : strangers_)
            if (c->stage == stage::open || c->stage > stage::refused)
                return 3;
        std::uint64_t counted = 0;
        for (auto const& c : connections())
            counted += c->counted;
        return counted == held_ && held_ <= budget() ? 0 : 5;
    }

    // -- calling and being called

    void call(member_id id, peer& p)
    {
        if (state_ != state::open || p.address.empty() || p.link || p.call)
            return;
        auto const c = p.call = make_connection(stream(world_));
        auto const places = p.or_at.empty() ? 1U : 2U;
        c->peer = id;
        auto const tries = p.tries++;
        c->address = tries % places == 0 ? p.address : p.or_at;
        error_code ec;
        auto const known = number(c->address, ec);
        if (!ec)
            return connect(c, known);
        host_port name;
        name.parse(c->address);
        resolve(world_, name.host, std::to_string(name.port),
                [self = this->shared_from_this(), c,
                 turn = tries / places](error_code failed, std::vector<endpoint> const& found) {
                    if (c->stage == stage::closed)
                        return;
                    if (found.empty())
                        return self->lose(c, failed ? failed : asio::error::host_not_found);
                    self->connect(c, found[turn % found.size()]); // Another one each time.
                });
    }

    void connect(connection_ptr const& c, endpoint const& to)
    {
        c->stream.async_connect(to, [self = this->shared_from_this(), c](error_code ec) {
            if (c->stage == stage::closed)
                return;
            if (ec)
                return self->lose(c, ec);
            BOOST_ASSERT(c->stage == stage::connecting);
            c->stage = stage::greeting;
            self->greet(c, answer::welcome, c->peer);
            self->read(c);
        });
    }

    void retry(member_id id, peer& p)
    {
        if (p.address.empty() || p.link || p.call || std::exchange(p.waiting, true))
            return;
        std::chrono::nanoseconds const longest = options_.retry_max;
        // No pause after a connection that lasted, because the first call shows whether the peer is
        // still there.
        auto const pause =
            p.tries == 0
                ? std::chrono::nanoseconds(0)
                : (std::min)(longest, std::chrono::nanoseconds(std::chrono::milliseconds(5)) *
                                          (1U << (std::min)(p.tries - 1, 20U)));
        auto const drawn = world_.entropy() % static_cast<std::uint64_t>(pause.count() / 2 + 1);
        p.retry.expires_after(pause - std::chrono::nanoseconds(drawn));
        p.retry.async_wait([weak = this->weak_from_this(), id](error_code ec) {
            auto const self = weak.lock();
            if (ec || !self)
                return;
            if (auto const found = self->peers_.find(id); found != self->peers_.end()) {
                found->second.waiting = false;
                self->call(id, found->second);
            }
        });
    }

    void give_up_call(peer& p)
    {
        p.retry.cancel();
        p.waiting = false;
        if (p.call)
            end(*std::exchange(p.call, nullptr));
    }

    void accept()
    {
        if (state_ != state::open || options_.listen.empty() || accepting_ ||
            strangers_.size() >= strangers_max)
            return;
        accepting_ = true;
        acceptor_.async_accept([self = this->shared_from_this()](error_code ec, stream s) {
            BOOST_ASSERT(self->accepting_);
            self->accepting_ = false;
            if (self->state_ != state::open)
                return;
            // Without descriptors it would fail again at once: the next turn tries anew.
            if (ec) {
                if (!std::exchange(self->deaf_, true))
                    self->tell(event::deaf, 0, self->options_.listen, ec);
                return;
            }
            self->deaf_ = false;
            auto const c = self->make_connection(std::move(s));
            c->address = text(c->stream.remote_endpoint(ec));
            c->stage = stage::greeting;
            BOOST_ASSERT(self->strangers_.size() < strangers_max);
            self->strangers_.push_back(c);
            self->read(c);
            self->accept();
        });
    }

    void greet(connection_ptr const& c, answer a, member_id to)
    {
        c->outbox.put_greeting({.answer = a,
                                .from = options_.self,
                                .to = to,
                                .message_bytes_max = options_.message_bytes_max,
                                .boot = boot_,
                                .cluster = options_.cluster,
                                .guest = options_.guest,
                                .identity = identity_});
        write(c);
    }

    /// Whether the greeting has come, and frames may follow.
    bool greeted(connection_ptr const& c)
    {
        peer_format::greeting g;
        error_code ec;
        auto const n = decode(c->unread(), g, ec);
        if (n == 0 && !ec)
            return false;
        c->begin += n;
        c->boot = g.boot;
        c->identity = g.identity;
        c->message_bytes_max = g.message_bytes_max;
        auto const uris = certified_uris_of(c->stream);
        c->rights = is_of_pool() ? pool_security::rights_of(uris, c->peer == 0)
                                 : rights_of(uris, g.from, g.guest && c->peer == 0);
        if (c->peer != 0)
            return answered(c, g, ec);
        auto const a = ec                   ? answer::other_version
                       : admits(*c, g.from) ? answer_to(g)
                                            : answer::other_role;
        if (a == answer::welcome) {
            c->peer = g.from;
            c->stage = stage::welcomed;
            c->heard = turn_;
            greet(c, a, g.from);
            return true;
        }
        auto const where = c->address;
        if (!ec || ec == errc::unsupported_version) {
            c->stage = stage::refused;
            greet(c, a, g.from);
        } else {
            lose(c, ec);
        }
        if (a != answer::later && (ec || !g.guest || g.to != 0)) // That guest asks who is here.
            tell_refused(g, where, ec ? ec : error_of(a));
        return false;
    }

    bool is_of_pool() const
    {
        return dynamic_cast<pool_security const*>(options_.security.get()) != nullptr;
    }

    bool is_foreign(std::uint64_t identity) const noexcept
    {
        return identity != 0 && identity_ != 0 && identity != identity_;
    }

    /// A caller without a member's rights must not get the messages for a member.
    bool admits(connection const& c, member_id id) const
    {
        if (c.rights == peer_rights::member || c.rights == peer_rights::none)
            return c.rights == peer_rights::member;
        auto const known = peers_.find(id);
        return listener_->serves_clients() &&
               (known == peers_.end() || (known->second.guest && known->second.address.empty()));
    }

    answer answer_to(peer_format::greeting const& g)
    {
        if (g.cluster != options_.cluster || is_foreign(g.identity))
            return answer::other_cluster;
        if (g.to != options_.self)
            return answer::other_member;
        if (g.from == options_.self)
            return answer::duplicate_member;
        if (options_.welcomes_strangers)
            if (auto const [at, is_new] = peers_.try_emplace(g.from, world_); is_new)
                at->second.guest = g.guest;
        auto const found = peers_.find(g.from);
        if (found == peers_.end())
            return answer::unknown_member;
        peer& p = found->second;
        if (p.link && p.link->boot != g.boot && p.link->unused == 0) {
            // Either the peer has restarted and the old connection has not noticed, or two
            // processes have this id. In that case the old connection stays active.
            auto& known = *p.link;
            bool const lives = known.doubted != 0 && known.heard > known.doubted + 1;
            if (known.doubted == 0 || lives)
                known.doubted = turn_;
            return lives ? answer::duplicate_member : answer::later;
        }
        if (p.call && p.call->stage == stage::greeting && options_.self > g.from)
            return answer::later;
        give_up_call(p);
        return answer::welcome;
    }

    /// The peer that was called has answered.
    bool answered(connection_ptr const& c, peer_format::greeting const& g, error_code ec)
    {
        if (!ec)
            ec = error_of(g.answer);
        if (!ec && is_foreign(g.identity))
            ec = errc::wrong_cluster; // Ours was not known yet when we greeted.
        if (!ec && g.from != c->peer)
            ec = errc::wrong_member; // Systems can connect a port to itself.
        if (!ec && c->rights != peer_rights::member)
            ec = errc::not_authentic;
        if (ec) {
            lose(c, ec, g.boot == boot_ ? "it is this process" : whois(g, ec));
            return false;
        }
        c->outbox.put_beat(identity_); // It waits for a sign that the call still stands.
        write(c);
        establish(c);
        return true;
    }

    /// Messages pass from now on.
    void establish(connection_ptr const& c)
    {
        BOOST_ASSERT(c->stage == stage::greeting || c->stage == stage::welcomed);
        BOOST_ASSERT(peers_.contains(c->peer));
        // It stays among the strangers meanwhile, so that remove_peer(), close() and stop() find it.
        if (auto const old = peers_.find(c->peer)->second.link)
            lose(old, asio::error::connection_reset);
        if (c->stage == stage::closed)
            return; // The listener has closed it.
        std::erase(strangers_, c);
        accept();
        peer& p = peers_.find(c->peer)->second;
        if (p.call != c)
            give_up_call(p);
        p.call.reset();
        p.link = c;
        p.since = world_.now();
        p.cause = {};
        c->stage = stage::open;
        c->heard = turn_;
        tell(event::connected, c->peer, c->address);
        if (listener_ && c->stage == stage::open)
            listener_->peer_connected(c->peer, c->boot);
    }

    // -- reading and writing

    void read(connection_ptr const& c)
    {
        if (c->reading || c->stage == stage::closed || (c->stage == stage::open && !reads_))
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
                    return self->lose(c, ec);
                c->end += n;
                if (c->stage == stage::open)
                    c->heard = self->turn_;
                self->use(c);
            });
    }

    /// Processes the bytes that were read, and continues reading.
    void use(connection_ptr const& c)
    {
        bool any = false;
        error_code ec;
        while (c->stage != stage::closed) {
            if (c->stage > stage::open)
                c->begin = c->end; // Nothing receives these bytes any more.
            if (c->stage > stage::open || (c->stage == stage::open && !reads_) ||
                (c->stage < stage::welcomed && !greeted(c)))
                break;
            peer_format::frame f;
            auto const n = decode(c->unread(), f, ec);
            if (ec)
                lose(c, ec);
            if (n == 0)
                break;
            c->begin += n;
            if (auto const named = peer_format::identity_in(f); named != 0)
                c->identity = named;
            if (is_foreign(c->identity))
                lose(c, errc::wrong_cluster, same_name);
            if (c->stage == stage::welcomed)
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
                lose(c, ec);
            if (c->stage == stage::open && c->inbox.held() != c->counted)
                keep_budget(*c);
        }
        if (any && listener_)
            listener_->messages_end();
        read(c);
    }

    /// One peer alone never exceeds it, even with the longest message on every channel.
    std::uint64_t budget() const
    {
        return std::uint64_t{peer_format::channels} *
               (std::max)(options_.message_bytes_max, std::uint32_t{8} << 20);
    }

    /// Counts a connection's incomplete messages, and drops large holders until all fit. Waiting
    /// would not help, because incomplete messages free nothing.
    void keep_budget(connection& changed)
    {
        held_ += changed.inbox.held();
        held_ -= std::exchange(changed.counted, changed.inbox.held());
        while (held_ > budget()) {
            auto all = connections();
            auto const take_largest = [&all] {
                auto const at = std::ranges::max_element(all, {}, &connection::counted);
                auto largest = std::move(*at);
                all.erase(at);
                return largest;
            };
            auto dropped = take_largest();
            // The largest one may finish. Otherwise many senders could displace each other for ever.
            if (dropped->counted <= budget() / 2)
                dropped = take_largest();
            dropped->inbox.clear();
            lose(dropped, errc::overloaded,
                 "the incomplete messages of all peers exceed " + std::to_string(budget()) +
                     " bytes");
        }
    }

    void write(connection_ptr const& c)
    {
        if (c->writing || c->stage == stage::closed)
            return;
        std::array<std::span<std::byte const>, 8> next;
        std::array<asio::const_buffer, next.size()> buffers;
        auto const count = c->outbox.gather(next);
        if (count == 0)
            return written_all(c);
        std::transform(next.begin(), next.begin() + count, buffers.begin(),
                       [](auto part) { return asio::buffer(part.data(), part.size()); });
        c->writing = true;
        c->stream.async_write_some(
            std::span(buffers).first(count),
            [self = this->shared_from_this(), c](error_code ec, std::size_t n) {
                BOOST_ASSERT(c->writing);
                c->writing = false;
                if (c->stage == stage::closed)
                    return;
                if (ec)
                    return self->lose(c, ec);
                c->outbox.written(n);
                if (c->stage == stage::leaving)
                    c->heard = self->turn_;
                self->write(c);
                if (c->stage == stage::open)
                    self->listener_->peer_written(c->peer);
            });
    }

    void written_all(connection_ptr const& c)
    {
        error_code ignored;
        if (c->stage == stage::leaving)
            c->stream.shutdown(ignored);
        else if (c->stage == stage::refused)
            lose(c, {});
    }

    // -- ends

    void end(connection& c)
    {
        error_code ignored;
        c.stage = stage::closed;
        held_ -= std::exchange(c.counted, 0);
        c.stream.close(ignored);
    }

    /// The connection is at its end.
    void lose(connection_ptr c, error_code cause, std::string detail = {})
    {
        if (c->stage == stage::closed)
            return;
        end(*c);
        std::erase(strangers_, c);
        accept();
        auto const found = peers_.find(c->peer);
        if (found == peers_.end())
            return;
        peer& p = found->second;
        bool const linked = p.link == c;
        bool const called = p.call == c;
        auto const now = world_.now();
        if (linked) {
            p.link.reset();
            // After a connection of no use, the next address gets its turn.
            if (now - p.since >= options_.retry_max / 10 && c->unused == 0)
                p.tries = 0;
            p.since = now;
        }
        if (called)
            p.call.reset();
        if (state_ == state::closing)
            return finish_closing();
        retry(c->peer, p);
        // The other of two addresses may well be unused.
        bool const nowhere =
            called && c->boot == 0 && c->address == (p.or_at.empty() ? p.address : p.or_at);
        if (linked || (called && c->address == p.address && cause != asio::error::try_again &&
                       cause != p.cause)) {
            p.cause = cause;
            tell(linked ? event::disconnected : event::unreachable, c->peer, c->address, cause,
                 std::move(detail));
        }
        if (linked && listener_)
            listener_->peer_disconnected(c->peer);
        if (nowhere && listener_)
            listener_->peer_unreachable(c->peer);
    }

    void finish_closing()
    {
        if (state_ != state::closing ||
            std::any_of(peers_.begin(), peers_.end(), [](auto const& p) { return p.second.link; }))
            return;
        state_ = state::closed;
        timer_.cancel();
        if (listener_)
            listener_->peers_closed();
    }

    void take_turns()
    {
        timer_.expires_after(std::chrono::nanoseconds(options_.silence_max) /
                             (silent_turns_max + 1));
        timer_.async_wait([weak = this->weak_from_this()](error_code ec) {
            auto const self = weak.lock();
            if (ec || !self || self->state_ == state::closed)
                return;
            self->take_turn();
            if (self->state_ != state::closed)
                self->take_turns();
        });
    }

    void take_turn()
    {
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        ++turn_;
        accept();
        for (auto const& c : connections()) {
            if (c->stage == stage::open && !reads_)
                c->heard = turn_; // It may have spoken.
            if (c->stage == stage::open && c->outbox.waiting() == 0) {
                c->outbox.put_beat(identity_);
                write(c);
            }
            if (turn_ - c->heard > silent_turns_max)
                lose(c, errc::timed_out);
            if (c->stage == stage::open && c->unused != 0 && turn_ - c->unused > unused_turns_max)
                lose(c, errc::wrong_cluster, "it has none of this process's groups");
        }
        forget_guests();
    }

    void forget_guests()
    {
        std::vector<member_id> gone;
        for (auto const& [id, p] : peers_)
            if (p.guest && !p.link && p.address.empty() && !p.call &&
                std::ranges::find(strangers_, id, &connection::peer) == strangers_.end())
                gone.push_back(id);
        for (auto const id : gone)
            peers_.erase(id);
        for (auto const id : gone)
            if (listener_)
                listener_->peer_forgotten(id);
    }

    // -- events

    void tell(event kind, member_id peer, std::string const& address, error_code cause = {},
              std::string detail = {})
    {
        if (options_.on_event && listener_)
            options_.on_event({kind, peer, address, cause, std::move(detail)});
    }

    /// Reports a refusal at most once a minute, because refused callers keep coming back.
    void tell_refused(peer_format::greeting const& g, std::string const& address, error_code ec)
    {
        auto const now = world_.now();
        if (now >= forget_at_) {
            told_.clear();
            forget_at_ = now + std::chrono::minutes(1);
        }
        auto detail = whois(g, ec);
        if (ec == errc::duplicate_member) {
            auto const known = peers_.find(g.from);
            detail = known == peers_.end() ? "this process"
                                           : "the one at " + known->second.link->address;
        }
        auto const who = address.substr(0, address.rfind(':')) + ec.message() + detail;
        if (told_.size() < told_max && told_.insert(who).second)
            tell(event::refused, g.from, address, ec, detail);
    }

    /// The identity that the other side claims, if that is the problem.
    std::string whois(peer_format::greeting const& g, error_code ec) const
    {
        if (ec == errc::wrong_cluster)
            return g.cluster == options_.cluster ? same_name
                                                 : "it is of '" + std::string(g.cluster) + "'";
        if (ec == errc::not_authentic && is_of_pool())
            return std::string("the role in a certificate does not fit; ") + pool_security::rule;
        if (ec == errc::not_authentic)
            return "the role in the certificate of peer " +
                   std::to_string(g.answer == answer::other_role ? g.to : g.from) +
                   " does not allow that id here; a member needs perdure:member:ID, and a client a "
                   "drawn id";
        if (ec != errc::wrong_member)
            return {};
        return g.to == options_.self ? "it is member " + std::to_string(g.from)
                                     : "it calls member " + std::to_string(g.to);
    }

    static error_code error_of(answer a)
    {
        switch (a) {
        case answer::welcome:
            return {};
        case answer::later:
            return asio::error::try_again;
        case answer::other_version:
            return errc::unsupported_version;
        case answer::other_cluster:
            return errc::wrong_cluster;
        case answer::other_member:
            return errc::wrong_member;
        case answer::unknown_member:
            return errc::unknown_member;
        case answer::duplicate_member:
            return errc::duplicate_member;
        case answer::other_role:
            return errc::not_authentic;
        }
        return asio::error::connection_refused; // For a reason that a later version knows.
    }

    // --

    connection_ptr make_connection(stream s) const
    {
        auto c = std::make_shared<connection>(std::move(s), options_.message_bytes_max,
                                              options_.waiting_bytes_max);
        c->heard = turn_;
        return c;
    }

    /// A copy of all connections, because listeners may change them during a loop.
    std::vector<connection_ptr> connections() const
    {
        auto all = strangers_;
        for (auto const& [id, p] : peers_)
            for (auto const& c : {p.link, p.call})
                if (c)
                    all.push_back(c);
        return all;
    }

    static endpoint number(std::string const& address, error_code& ec)
    {
        host_port at;
        at.parse(address);
        return {asio::ip::make_address(at.host, ec), at.port};
    }
    static std::string text(endpoint const& e)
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
    typename World::timer timer_;
    typename World::acceptor acceptor_;
    endpoint listen_{};
    std::uint64_t boot_;
    std::uint64_t identity_ = 0;
    state state_ = state::unopened;
    bool reads_ = true;
    bool accepting_ = false;
    bool deaf_ = false; ///< The last accept failed.
    unsigned turn_ = 1;
    std::uint64_t held_ = 0; ///< The memory of all incomplete messages.

    std::map<member_id, peer> peers_;
    std::vector<connection_ptr> strangers_; ///< Incoming connections that are not established yet.
    std::set<std::string> told_;            ///< Callers whose refusal was reported recently.
    time_point forget_at_{};
};

} // namespace perdure::detail

#endif
