// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_SHARED_LINK_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_SHARED_LINK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/flat_id_map.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/network/read_link.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/detail/link/process_heartbeats.hpp>
#include <perdure/replicated/peer_link_options.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/run_on.hpp>

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/replicated/detail/link/make_peer_engine.hpp>
#endif

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A group on a shared_link.
struct linked_group {
    /// A peer's address and alternative address; see peer_engine::put_peer.
    using addresses = std::pair<std::string, std::string>;

    std::string name;
    peer_listener* listener = nullptr; ///< Null after the group has stopped.
    std::function<void(peer_link_event const&)> on_event{};
    id_map<member_id, addresses> peers{};
    id_map<member_id, addresses> counted_peers{}; ///< Its part of the link's counts of addresses.
    /// Its stream number, which others put into messages for it; 0 while it does not listen.
    std::uint32_t number = 0;
    std::uint64_t identity = 0; ///< See peer_engine::set_identity.

    bool is_member = false; ///< It shares the heartbeats, which a client does not.
    idle_point idle{};      ///< See peer_engine::set_idle.
    struct numbers {
        std::uint32_t local, remote;
        idle_point reported{}; ///< The value of `idle` that the peer has.
    };
    flat_id_map<member_id, numbers> connected{}; ///< As reported to the listener.

    read_listener* reader = nullptr; ///< Null for a client, and after the group has stopped.
    /// Whether it is in these lists of its link.
    bool is_receiver = false, awaits_read_round = false, awaits_read_check = false;
};

/* Multiplexes several groups over one peer_engine.
 *
 * A message begins with 4 bytes: the number that its receiver has given the group. Number 0 carries
 * the list of the sender's groups, with 4 bytes of number, 4 bytes of size and the name for each. A
 * process sends its list when it connects, and when the list changes. Two members are connected
 * while both lists name their group, and a new number counts as a new connection. The list uses
 * channel 0, so it arrives before a group's first message on that channel.
 *
 * The groups' identities precede each list, under a number that no group has. A group with
 * another identity counts as missing from the list.
 *
 * Two more such numbers carry the process_heartbeats and their responses. Another two carry a
 * read_batch with the requests of all groups that have new reads, and its responses.
 *
 * Invariants:
 * 1. A group listens only while it is open, under its own number.
 * 2. Numbers only grow, so none is used twice.
 * 3. A response to a heartbeat follows or carries all changes of this side's groups, and counts only
 *    after the other side's groups have heard of them.
 */
template <class World>
class shared_link final : private peer_listener,
                          public std::enable_shared_from_this<shared_link<World>> {
public:
    using group_ptr = std::shared_ptr<linked_group>;
    static constexpr std::uint32_t header_bytes = 4;
    static constexpr std::uint32_t identities_number = 0xffff'ffff;
    static constexpr std::uint32_t heartbeat_number = 0xffff'fffe;
    static constexpr std::uint32_t response_number = 0xffff'fffd;
    static constexpr std::uint32_t read_requests_number = 0xffff'fffc;
    static constexpr std::uint32_t read_responses_number = 0xffff'fffb;

    shared_link(World const& world, peer_link_options options)
        : world_(world), sync_timer_(world), heartbeat_alarm_(world), identity_alarm_(world)
    {
        options.on_event = [this](peer_link_event const& e) {
            for_each_group([&e](linked_group& g) {
                if (g.on_event)
                    g.on_event(e);
            });
        };
        engine_ = make_peer_engine(world, std::move(options), *this);
    }
    shared_link(shared_link const&) = delete;
    shared_link& operator=(shared_link const&) = delete;
    ~shared_link() { engine_->stop(); }

    peer_engine& engine() const noexcept { return *engine_; }
    /// Whether the last group has left. No group may join afterwards.
    bool is_closed() const noexcept { return groups_.empty(); }

    /// @returns false, without effect, if a group of this name is open.
    bool join(group_ptr const& g)
    {
        if (!groups_.emplace(g->name, g).second)
            return false;
        for (auto const& [id, addresses] : g->peers)
            update_address(id, *g);
        listen(g, true);
        return true;
    }
    /// With `closes`, the group's queued messages are written, and it gets peers_closed().
    void leave(group_ptr const& g, bool closes)
    {
        if (g == last_ && !closes)
            engine_->stop();
        if (!has(*g))
            return;
        listen(g, false);
        BOOST_ASSERT(g->number == 0);
        groups_.erase(g->name);
        g->connected.clear();
        if (groups_.empty()) {
            last_ = g;
            heartbeat_alarm_.cancel();
            identity_alarm_.cancel();
            return closes ? engine_->close() : engine_->stop();
        }
        left_.push_back(g);
        schedule_sync();
    }

    /// A group that does not listen counts as disconnected, so it cannot block the others.
    void listen(group_ptr const& g, bool listens)
    {
        if (listens == (g->number != 0) || !has(*g))
            return;
        BOOST_ASSERT(listens || listening_.contains(g->number));
        listening_.erase(g->number);
        g->number = listens ? ++last_number_ : 0;
        if (listens)
            listening_[g->number] = g;
        list_changed();
    }
    /// A list costs both sides a visit to all groups, and nobody waits for an identity. So many
    /// groups that are founded together must not send a list each.
    void identity_changed()
    {
        if (groups_.size() < groups_per_pause)
            list_changed();
        else if (!identity_alarm_.is_set())
            identity_alarm_.set(world_.now() + 32 * sync_pause(), [this] { list_changed(); });
    }

    /// A process is dialled while any group names it. The addresses of `newest` are tried first.
    void update_address(member_id id, linked_group& newest)
    {
        std::vector<std::string> addresses;
        auto const add = [&](linked_group::addresses const& named) {
            for (auto const& address : {named.first, named.second})
                if (!address.empty() && std::ranges::find(addresses, address) == addresses.end())
                    addresses.push_back(address);
        };
        auto& counts = address_counts_[id];
        if (auto const old = newest.counted_peers.find(id); old != newest.counted_peers.end()) {
            if (--counts.at(old->second) == 0)
                counts.erase(old->second);
            newest.counted_peers.erase(old);
        }
        if (auto const p = newest.peers.find(id); p != newest.peers.end() && has(newest)) {
            ++counts[newest.counted_peers[id] = p->second];
            add(p->second);
        }
        for (auto const& [named, count] : counts)
            add(named);
        if (counts.empty())
            address_counts_.erase(id);
        addresses.resize(2);
        engine_->put_peer({id, addresses[0]}, addresses[1]);
        if (auto const p = peers_.find(id); p != peers_.end() && !p->second.has_members)
            schedule_sync();
    }

    std::shared_ptr<process_heartbeats const>
    share_heartbeats(linked_group& g, std::chrono::nanoseconds election_timeout)
    {
        g.is_member = true; // The sync that its opening has scheduled sees this.
        heartbeats_->serve(election_timeout);
        schedule_heartbeat();
        return heartbeats_;
    }
    void set_idle(linked_group& g, idle_point at)
    {
        g.idle = at;
        for (auto const& [id, numbers] : g.connected)
            if (auto const p = peers_.find(id); p != peers_.end())
                p->second.idle_changes.insert(numbers.local);
    }

    /// These two as in read_link.
    void request_read_round(group_ptr const& g)
    {
        if (!std::exchange(g->awaits_read_check, true))
            read_checks_.push_back(g);
        if (std::exchange(g->awaits_read_round, true))
            return;
        read_rounds_.push_back(g);
        if (read_rounds_.size() == 1)
            run_on(engine_->executor(), [weak = this->weak_from_this()] {
                if (auto const self = weak.lock())
                    self->begin_read_rounds();
            });
    }
    void add_read_request(linked_group const& g, member_id to, read_request const& r)
    {
        auto const numbers = g.connected.find(to);
        auto const p = peers_.find(to);
        if (numbers == g.connected.end() || p == peers_.end())
            return;
        auto& batch = p->second.read_requests;
        read_batch::append(batch, numbers->second.remote, r);
        if (batch.size() >= read_batch::request_bytes_max)
            send_read_batch(to, read_requests_number, batch);
    }

    /// The groups' logs are spread over channels, so that a long entry delays only some groups.
    /// @param number  the one that the sender has given the group
    static std::uint8_t channel_of(std::uint32_t number, std::uint8_t channel)
    {
        if (channel != group_message::log_channel)
            return channel;
        return static_cast<std::uint8_t>(channel + number % (peer_format::channels - channel));
    }

    /// Only the group's own messages count, because other groups may keep the channel busy.
    std::span<std::byte const> arriving(linked_group const& g, member_id from,
                                        std::uint8_t channel) const
    {
        auto const found = g.connected.find(from);
        if (found == g.connected.end())
            return {};
        byte_reader in(engine_->arriving(from, channel_of(found->second.remote, channel)));
        if (in.u32() != found->second.local)
            return {};
        return in.bytes(in.remaining());
    }

    error_code send(linked_group const& g, member_id to, std::uint8_t channel,
                    message_parts message)
    {
        auto const found = g.connected.find(to);
        if (found == g.connected.end())
            return asio::error::not_connected;
        buffer_.clear();
        byte_writer out(buffer_);
        out.u32(found->second.remote);
        parts_.assign(1, buffer_);
        parts_.insert(parts_.end(), message.begin(), message.end());
        auto const ec = engine_->send_parts(to, channel_of(g.number, channel), parts_);
        if (auto const p = ec == errc::overloaded ? peers_.find(to) : peers_.end();
            p != peers_.end())
            p->second.blocked.insert(g.number);
        return ec;
    }

private:
    static constexpr std::size_t groups_per_pause = 128;

    /// A process that is connected.
    struct peer {
        std::uint64_t boot = 0;
        bool has_our_list = false;                         ///< It has our current list of groups.
        std::uint32_t announced_up_to = 0;                 ///< The newest number that it was sent.
        std::optional<group_message::group_list> groups{}; ///< Its groups, once it has sent them.
        std::map<std::uint32_t, std::uint64_t> identities{}; ///< By the number of its group.
        /// The numbers of our groups that found its send queue full. Only they get peer_written().
        std::set<std::uint32_t> blocked{};
        bool has_members = false; ///< It has members of our groups, so it gets heartbeats.
        /// The numbers of our groups whose idle point it may lack.
        std::set<std::uint32_t> idle_changes{};
        std::vector<std::byte> read_requests{}; ///< The read_batch that is being collected.
    };

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        for (auto const& [number, g] : listening_) {
            if (g->number != number || !has(*g))
                return 1;
            if (number > last_number_)
                return 2;
        }
        return 0;
    }

    bool has(linked_group const& g) const
    {
        auto const at = groups_.find(g.name);
        return at != groups_.end() && at->second.get() == &g;
    }

    void list_changed()
    {
        for (auto& [id, p] : peers_)
            p.has_our_list = false;
        schedule_sync();
    }
    std::chrono::nanoseconds sync_pause() const
    {
        return static_cast<int>(groups_.size() / groups_per_pause) * std::chrono::milliseconds(4);
    }
    /// Defers sync(), so that no group is notified inside its own call, and groups that open
    /// together send one list. It uses a timer, which may outlive its loop.
    ///
    /// A sync visits all groups, on both sides. So among many groups it waits for further changes.
    void schedule_sync()
    {
        if (std::exchange(is_sync_scheduled_, true))
            return;
        sync_timer_.expires_after(sync_pause());
        sync_timer_.wait([weak = this->weak_from_this()](error_code) {
            if (auto const self = weak.lock())
                self->sync();
        });
    }
    void sync()
    {
        BOOST_ASSERT(is_sync_scheduled_);
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        is_sync_scheduled_ = false;
        for (auto const& [id, p] : peers_) // Only the engine's callbacks change peers_.
            sync_peer(id);
        for (auto const& g : std::exchange(left_, {})) {
            for (auto const counted = g->counted_peers; auto const& [id, addresses] : counted)
                if (!is_closed())
                    update_address(id, *g);
            if (g->listener) // It has closed, and not stopped.
                g->listener->peers_closed();
        }
    }

    /// Sends our list if that is due, and notifies each group of its changes.
    void sync_peer(member_id id)
    {
        auto& p = peers_.at(id);
        if (!p.has_our_list && send_identities(id)) {
            group_message::group_list own;
            for (auto const& [number, g] : listening_)
                own[g->name] = number;
            buffer_.assign(header_bytes, {});
            byte_writer(buffer_).bytes(group_message::encode(own));
            p.has_our_list = !engine_->send(id, 0, buffer_); // peer_written() retries.
            if (p.has_our_list)
                p.announced_up_to = last_number_;
        }
        if (!p.groups)
            return;
        engine_->set_unused(id, may_be_wrong_process(id, p));
        p.has_members = false;
        for_each_group([&](linked_group& g) {
            sync_group(g, id, p);
            p.has_members = p.has_members || (g.is_member && g.peers.contains(id));
        });
    }
    /// @returns false if the send queue is full.
    bool send_identities(member_id to)
    {
        buffer_.clear();
        byte_writer out(buffer_);
        out.u32(identities_number);
        for (auto const& [number, g] : listening_)
            if (g->identity != 0) {
                out.u32(number);
                out.u64(g->identity);
            }
        return buffer_.size() == header_bytes || !engine_->send(to, 0, buffer_);
    }
    /// The number that a process has given this group; 0: it does not have the group.
    static std::uint32_t remote_number(linked_group const& g, peer const& p)
    {
        auto const remote = p.groups->find(g.name);
        if (remote == p.groups->end())
            return 0;
        auto const identity = p.identities.find(remote->second);
        bool const differs =
            g.identity != 0 && identity != p.identities.end() && identity->second != g.identity;
        return differs ? 0 : remote->second;
    }
    /// Our groups expect a member there, but the process has only other groups.
    bool may_be_wrong_process(member_id id, peer const& p) const
    {
        bool is_expected = false;
        for (auto const& [name, g] : groups_) {
            if (remote_number(*g, p) != 0)
                return false;
            is_expected = is_expected || g->peers.contains(id);
        }
        return is_expected && !p.groups->empty();
    }
    static void sync_group(linked_group& g, member_id id, peer& p)
    {
        auto const remote = remote_number(g, p);
        auto const known = g.connected.find(id);
        if (known != g.connected.end() && known->second.local == g.number &&
            known->second.remote == remote)
            return;
        if (g.connected.erase(id) != 0)
            g.listener->peer_disconnected(id);
        if (!g.listener || g.number == 0 || g.number > p.announced_up_to)
            return;
        if (remote != 0) {
            g.connected[id] = {g.number, remote};
            if (g.idle)
                p.idle_changes.insert(g.number);
            g.listener->peer_connected(id, p.boot + remote);
        } else if (g.peers.contains(id)) {
            g.listener->peer_unreachable(id);
        }
    }

    // -- heartbeats between processes

    void schedule_heartbeat()
    {
        auto const due = world_.now() + heartbeats_->interval();
        if (!is_closed() && !heartbeat_alarm_.rings_by(due))
            heartbeat_alarm_.set(due, [this, due] { send_heartbeats(world_.now() - due); });
    }

    void send_heartbeats(std::chrono::nanoseconds late)
    {
        auto const self = this->shared_from_this();
        auto const now = world_.now_with_suspend();
        heartbeats_->set_groups(groups_.size());
        auto const silent = heartbeats_->tick(now, late);
        auto const message = encode_fields(
            heartbeat_number, group_message::process_heartbeat{now.time_since_epoch().count(),
                                                               heartbeats_->backoff().count()});
        for (auto const& [id, p] : peers_)
            if (p.has_members)
                engine_->send(id, 0, message);
        schedule_heartbeat();
        check_reads();
        for (auto const id : silent)
            for_each_group([id](linked_group& g) {
                if (g.connected.contains(id))
                    g.listener->peer_silent(id);
            });
    }

    void on_heartbeat(member_id from, std::span<std::byte const> bytes)
    {
        auto const heartbeat = decode_fields<group_message::process_heartbeat>(bytes);
        if (!heartbeat)
            return;
        heartbeats_->on_heartbeat(std::chrono::nanoseconds(heartbeat->backoff));
        auto& p = peers_.at(from);
        if (!p.has_our_list)
            sync_peer(from);
        if (!p.has_our_list)
            return;
        group_message::process_response response{.sent_at = heartbeat->sent_at};
        std::vector<std::pair<linked_group::numbers*, idle_point>> reported;
        for (auto const number : p.idle_changes) {
            auto const g = listening_.find(number);
            if (g == listening_.end())
                continue;
            auto const& group = g->second;
            if (auto const c = group->connected.find(from);
                c != group->connected.end() && c->second.reported != group->idle) {
                response.changes.push_back({c->second.remote, group->idle});
                reported.emplace_back(&c->second, group->idle);
            }
        }
        if (engine_->send(from, 0,
                          encode_fields(response_number, std::span<std::byte const>(
                                                             group_message::encode(response)))))
            return; // The next response carries the changes.
        p.idle_changes.clear();
        for (auto const& [numbers, at] : reported)
            numbers->reported = at;
    }

    void on_response(member_id from, std::span<std::byte const> bytes)
    {
        auto const response = group_message::decode_process_response(bytes);
        if (!response)
            return;
        if (is_sync_scheduled_)
            sync_peer(from); // A group with a new number has missed changes.
        for (auto const& [number, at] : response->changes)
            if (auto const g = listening_.find(number);
                g != listening_.end() && g->second->connected.contains(from))
                g->second->listener->peer_idle(from, at);
        heartbeats_->on_response(from, time_point(std::chrono::nanoseconds(response->sent_at)),
                                 world_.now_with_suspend());
    }

    // -- the reads of all groups

    void begin_read_rounds()
    {
        auto const all = std::exchange(read_rounds_, {});
        for (auto const& g : all) // First, because the program may throw, or read again.
            g->awaits_read_round = false;
        for (auto const& g : all)
            if (g->reader)
                g->reader->begin_read_round();
        for (auto& [id, p] : peers_)
            send_read_batch(id, read_requests_number, p.read_requests);
    }

    /// Leaves the batch empty. If the send queue is full, check_reads() makes up for it.
    void send_read_batch(member_id to, std::uint32_t number, std::vector<std::byte>& batch)
    {
        if (batch.empty())
            return;
        buffer_.clear();
        byte_writer(buffer_).u32(number);
        parts_.assign({buffer_, batch});
        engine_->send_parts(to, 0, parts_);
        batch.clear();
    }

    /// Null unless that group is a member here, and is connected to that peer.
    linked_group const* reading_group(std::uint32_t number, member_id peer_id) const
    {
        auto const g = listening_.find(number);
        return g != listening_.end() && g->second->reader && g->second->connected.contains(peer_id)
                   ? g->second.get()
                   : nullptr;
    }

    void on_read_requests(member_id from, std::span<std::byte const> batch)
    {
        read_batch::for_each<read_request>(batch, [&](std::uint32_t number, read_request const& r) {
            if (auto const* const g = reading_group(number, from))
                if (auto const response = g->reader->read_requested(from, r))
                    read_batch::append(read_responses_, g->connected.at(from).remote, *response);
        });
        send_read_batch(from, read_responses_number, read_responses_);
    }

    void on_read_responses(member_id from, std::span<std::byte const> batch)
    {
        read_batch::for_each<read_response>(batch, [&](std::uint32_t number, read_response r) {
            r.id = from;
            if (auto const* const g = reading_group(number, from))
                g->reader->read_responded(r);
        });
    }

    void check_reads()
    {
        for (auto const& g : std::exchange(read_checks_, {})) {
            g->awaits_read_check = false;
            if (g->reader)
                g->reader->check_reads();
        }
    }

    /// Calls `f` for each group. It works on a copy, because a listener may open, close and destroy
    /// groups.
    template <class F>
    void for_each_group(F f)
    {
        auto const self = this->shared_from_this();
        std::vector<group_ptr> all;
        all.reserve(groups_.size());
        for (auto const& [name, g] : groups_)
            all.push_back(g);
        for (auto const& g : all)
            if (g->listener)
                f(*g);
    }

    void peer_connected(member_id id, std::uint64_t boot) override
    {
        peers_[id] = {.boot = boot};
        sync_peer(id);
    }
    void peer_disconnected(member_id id) override
    {
        auto const heartbeats = heartbeats_; // A listener may destroy this object.
        peers_.erase(id);
        for_each_group([id](linked_group& g) {
            if (g.connected.erase(id) != 0)
                g.listener->peer_disconnected(id);
        });
        heartbeats->on_disconnected(id); // The groups have read its last response by now.
    }
    void peer_unreachable(member_id id) override
    {
        for_each_group([id](linked_group& g) {
            if (g.peers.contains(id))
                g.listener->peer_unreachable(id);
        });
    }
    void peer_written(member_id id) override
    {
        auto const p = peers_.find(id);
        if (p == peers_.end())
            return;
        if (!p->second.has_our_list)
            schedule_sync();
        auto const self = this->shared_from_this();
        for (auto const number : std::exchange(p->second.blocked, {}))
            if (auto const g = listening_.find(number); g != listening_.end())
                g->second->listener->peer_written(id);
    }
    bool serves_clients() const override { return true; }
    void message_received(member_id from, std::span<std::byte const> message) override
    {
        request_received(from, peer_rights::member, message);
    }
    void request_received(member_id from, peer_rights rights,
                          std::span<std::byte const> message) override
    {
        auto const self = this->shared_from_this();
        byte_reader in(message);
        auto const number = in.u32();
        if (in.ok() && number == 0)
            return read_list(from, message.subspan(header_bytes));
        if (number == identities_number)
            return read_identities(from, in);
        if (number == heartbeat_number && rights == peer_rights::member)
            return on_heartbeat(from, message.subspan(header_bytes));
        if (number == response_number && rights == peer_rights::member)
            return on_response(from, message.subspan(header_bytes));
        if (number == read_requests_number && rights == peer_rights::member)
            return on_read_requests(from, message.subspan(header_bytes));
        if (number == read_responses_number && rights == peer_rights::member)
            return on_read_responses(from, message.subspan(header_bytes));
        auto const to = listening_.find(number);
        if (to == listening_.end())
            return; // It was sent before the group closed.
        auto const g = to->second;
        if (!std::exchange(g->is_receiver, true))
            receivers_.push_back(g);
        if (rights == peer_rights::member)
            g->listener->message_received(from, message.subspan(header_bytes));
        else
            g->listener->request_received(from, rights, message.subspan(header_bytes));
    }
    void read_identities(member_id from, byte_reader& in)
    {
        auto& all = peers_.at(from).identities;
        all.clear();
        while (in.remaining() >= sizeof(std::uint32_t) + sizeof(std::uint64_t)) {
            auto const number = in.u32();
            all[number] = in.u64();
        }
    }
    void read_list(member_id from, std::span<std::byte const> bytes)
    {
        peers_.at(from).groups = group_message::decode_groups(bytes);
        sync_peer(from);
    }
    void messages_end() override
    {
        auto const self = this->shared_from_this();
        auto const all = std::exchange(receivers_, {});
        for (auto const& g : all) // First, because the program may throw.
            g->is_receiver = false;
        for (auto const& g : all)
            if (g->listener)
                g->listener->messages_end();
    }
    void peers_closed() override
    {
        auto const self = this->shared_from_this();
        BOOST_ASSERT(last_);
        if (last_->listener)
            last_->listener->peers_closed();
    }

    World world_;
    std::shared_ptr<peer_engine> engine_;
    typename World::timer sync_timer_;
    bool is_sync_scheduled_ = false;
    alarm<World> heartbeat_alarm_, identity_alarm_;
    std::shared_ptr<process_heartbeats> heartbeats_ = new_shared<process_heartbeats>();
    std::map<std::string, group_ptr> groups_;         ///< The open groups.
    flat_id_map<std::uint32_t, group_ptr> listening_; ///< The listening groups, by number.
    /// For each peer: how many groups name it with which addresses.
    id_map<member_id, std::map<linked_group::addresses, std::size_t>> address_counts_;
    std::uint32_t last_number_ = 0;
    std::vector<group_ptr> receivers_;      ///< The groups that received messages in this batch.
    std::vector<group_ptr> left_;           ///< The groups that left since the last sync().
    std::vector<group_ptr> read_rounds_;    ///< The groups that have new reads.
    std::vector<group_ptr> read_checks_;    ///< The groups that had reads since the last heartbeat.
    std::vector<std::byte> read_responses_; ///< Empty between messages.
    group_ptr last_; ///< The last group, which waits for the connections to close.
    id_map<member_id, peer> peers_;
    std::vector<std::byte> buffer_;
    std::vector<std::span<std::byte const>> parts_; ///< Of the message that is being sent.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
