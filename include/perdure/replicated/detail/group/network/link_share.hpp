// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_LINK_SHARE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_LINK_SHARE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/read_link.hpp>
#include <perdure/replicated/detail/group/network/shared_link.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/detail/link/shared_connections_state.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The greetings of shared connections have this name in place of a group.
inline constexpr char shared_cluster_name[] = "perdure groups";

/* One group's view of a shared_link. The first group that opens creates the link, and the last one
 * that leaves closes it.
 *
 * options.hpp includes this file, so only templates can read replicated_options here.
 */
template <class World>
class link_share final : public peer_engine, private read_link {
public:
    /// @throws std::invalid_argument if the options conflict with those of the first group.
    link_share(World world, std::same_as<replicated_options> auto const& o, peer_listener& listener)
        : world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(o.network),
          shared_(o.connections, &o.connections->state_),
          group_(new_shared<linked_group>(linked_group{o.group, &listener, o.network.on_event}))
    {
        auto const require = [&o](bool holds, std::string const& what) {
            if (!holds)
                throw std::invalid_argument(
                    "group '" + o.group +
                    "' shares its connections, so replicated_options::" + what);
        };
        require(!o.group.empty(), "group must name it");
        auto& first = shared_->options;
        if (!first) {
            first = options_;
            first->cluster = shared_cluster_name;
            first->peers.clear();
            first->on_event = nullptr;
            first->message_bytes_max = (std::min)(first->message_bytes_max + link::header_bytes,
                                                  peer_format::message_bytes_limit);
        }
        require(o.self == first->self, "self must be " + std::to_string(first->self) +
                                           " as in the others, not " + std::to_string(o.self));
        require(options_.listen == first->listen, "listen must be '" + first->listen +
                                                      "' as in the others, not '" +
                                                      options_.listen + "'");
        if (auto const& own = options_.security; protects(own)) {
            require(protects(first->security),
                    "network.security must be given to the first group, too");
            // Certificates cannot be compared, so ignored_options reports them.
            require(is_same_security(own, first->security) ||
                        (secret_marks(own).empty() && secret_marks(first->security).empty()),
                    "network.security must have the same secrets as in the first group");
        }
        options_.security = first->security;
        require(options_.message_bytes_max <= first->message_bytes_max,
                "network.message_bytes_max of the first group must be at least " +
                    std::to_string(options_.message_bytes_max));
        for (auto const& p : options_.peers)
            put_peer(p, {});
    }
    link_share(link_share const&) = delete;
    link_share& operator=(link_share const&) = delete;
    ~link_share() override { stop(); }

    /// @param c  a shared_connections
    static shared_connections_state const& contents_of(auto const& c) { return c.state_; }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    peer_link_options const& options() const noexcept override { return options_; }
    std::string address() const override { return link_ ? link_->engine().address() : ""; }

    void open(error_code& ec) override
    {
        auto l = std::static_pointer_cast<link>(shared_->link.lock());
        if (!l || l->is_closed()) {
            l = new_shared<link>(world_, *shared_->options);
            l->engine().open(ec);
            ec = explained(ec, "shared connections that listen at " + options_.listen +
                                   "; choose a free port of this machine");
        }
        if (!ec && l->engine().executor() != executor_)
            ec = explained(asio::error::invalid_argument,
                           "shared connections that are open on another executor; give all their "
                           "groups and clients the same one");
        if (!ec && !l->join(group_))
            ec = explained(asio::error::address_in_use,
                           "shared connections on which group '" + group_->name +
                               "' is open already; give each group or client another name, or its "
                               "own connections");
        if (!ec)
            shared_->link = link_ = std::move(l);
    }
    void close() override
    {
        if (link_)
            link_->leave(group_, true);
    }
    void stop() override
    {
        group_->listener = nullptr;
        group_->reader = nullptr;
        if (auto const l = std::exchange(link_, nullptr))
            l->leave(group_, false);
    }

    error_code send_parts(member_id to, std::uint8_t channel, message_parts message) override
    {
        return link_ ? link_->send(*group_, to, channel, message) : errc::closed;
    }
    void flush_to(member_id to) override
    {
        if (link_)
            link_->engine().flush_to(to);
    }
    channel_progress progress(member_id to, std::uint8_t channel) const override
    {
        return link_ ? link_->engine().progress(to, link::channel_of(group_->number, channel))
                     : channel_progress();
    }
    std::span<std::byte const> arriving(member_id from, std::uint8_t channel) const override
    {
        return link_ ? link_->arriving(*group_, from, channel) : std::span<std::byte const>();
    }
    void set_reading(bool reads) override
    {
        if (link_)
            link_->listen(group_, reads);
    }

    void set_identity(std::uint64_t identity) override
    {
        if (std::exchange(group_->identity, identity) != identity && link_)
            link_->identity_changed();
    }

    std::shared_ptr<process_heartbeats const>
    share_heartbeats(std::chrono::nanoseconds election_timeout) override
    {
        return link_ ? link_->share_heartbeats(*group_, election_timeout) : nullptr;
    }
    read_link* share_reads(read_listener& reader) override
    {
        group_->reader = &reader;
        return this;
    }
    void tolerate_silence(member_id id, std::chrono::nanoseconds length) override
    {
        if (link_)
            link_->engine().tolerate_silence(id, length);
    }
    void set_idle(idle_point at) override
    {
        if (link_)
            link_->set_idle(*group_, at);
    }

    void put_peer(member_address const& m, std::string const& alternative) override
    {
        if (m.id == options_.self)
            return;
        std::pair const addresses(m.address, alternative);
        if (std::exchange(group_->peers[m.id], addresses) != addresses && link_)
            link_->update_address(m.id, *group_);
    }
    void remove_peer(member_id id) override
    {
        if (group_->peers.erase(id) != 0 && link_)
            link_->update_address(id, *group_);
    }
    std::vector<peer_link_status> status() const override
    {
        auto all = status_with_clients();
        std::erase_if(all, [this](auto const& s) { return !group_->peers.contains(s.peer); });
        return all;
    }
    std::vector<peer_link_status> status_with_clients() const override
    {
        auto all = link_ ? link_->engine().status() : std::vector<peer_link_status>();
        for (auto& s : all)
            s.connected = group_->connected.contains(s.peer);
        std::erase_if(
            all, [this](auto const& s) { return !s.connected && !group_->peers.contains(s.peer); });
        return all;
    }

private:
    using link = shared_link<World>;

    void request_round() override
    {
        if (link_)
            link_->request_read_round(group_);
    }
    void add_request(member_id to, read_request const& r) override
    {
        if (link_)
            link_->add_read_request(*group_, to, r);
    }

    World world_;
    asio::any_io_executor executor_;
    peer_link_options options_;
    std::shared_ptr<shared_connections_state> shared_;
    std::shared_ptr<linked_group> group_;
    std::shared_ptr<link> link_; ///< From open() to stop().
};

template <class World>
std::shared_ptr<peer_engine> make_link_share(World const& world, replicated_options const& o,
                                             peer_listener& listener)
{
    return new_shared<link_share<World>>(world, o, listener);
}

/// The connections of a group: its own, or its share of those of several.
template <class World>
std::shared_ptr<peer_engine> make_group_peers(World const& world,
                                              std::same_as<replicated_options> auto const& o,
                                              peer_listener& listener)
{
    if (o.connections)
        return link_share<World>::contents_of(*o.connections).make_share(world, o, listener);
    return make_peer_engine(world, o.network, listener);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
