// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_LINK_HPP
#define PERDURE_SHARDED_DETAIL_NODE_LINK_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/detail/link/link_security.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/shared_connections.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/map_facts.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Gets the events of a node_link. Its functions must not destroy the link.
class node_listener {
public:
    /// The map has changed, or something else needs a step.
    virtual void wake() {}
    virtual void on_report(member_id /*from*/, peer_rights, node_report const&) {}
    virtual void on_left(member_id) {}

protected:
    ~node_listener() = default;
};

/* Keeps a process's copy of the map: reports to the keepers, takes their answers, and carries an
 * operator's changes to the planner. A node does that over the port of its groups. A client and
 * perdure-ctl dial as guests.
 *
 * It talks only to the keepers, so its traffic does not grow with the fleet. If it reaches none, it
 * tries the other nodes in turn, because all keepers may have been replaced.
 *
 * Invariant: the map's identity never changes, and its version only grows.
 */
template <class World>
class node_link final : private peer_listener {
public:
    /// @param options  outlive this object
    /// @param first_keepers  are asked until there is a map
    node_link(World const& world, sharded_options const& options, node_ids first_keepers,
              node_listener& listener)
        : world_(world),
          options_(options),
          first_keepers_(std::move(first_keepers)),
          listener_(listener),
          peers_(make_group_peers(world_, link_options(), *this))
    {
    }

    /// For the groups of this node.
    std::shared_ptr<shared_connections> const& connections() const noexcept { return connections_; }
    peer_engine& peers() const noexcept { return *peers_; }

    error_code open()
    {
        error_code ec;
        peers_->set_identity(identity());
        peers_->open(ec);
        called_at_ = reached_at_ = world_.now();
        return ec;
    }
    /// Ends the connections and the pending changes.
    void stop(error_code why)
    {
        peers_->stop();
        for (auto const& p : std::exchange(pending_, {}))
            p.caller->complete_all(why);
    }

    // -- the map

    /// Null until there is one. It may change whenever the loop continues.
    std::shared_ptr<shard_map const> const& map() const noexcept { return map_; }
    std::span<std::byte const> encoded_map() const noexcept { return encoded_; }
    /// Whether a planner has confirmed lately that the map is the newest.
    bool is_current() const
    {
        return planner_ != 0 && confirmed_at_ > world_.now() - report_lifetime;
    }
    /// The last time at which it was certainly the newest.
    time_point confirmed_at() const noexcept { return confirmed_at_; }
    /// Whether the map shows the present. A change of the planner does not end that at once.
    bool is_evidence() const
    {
        return confirmed_at_ > world_.now() - report_lifetime - report_interval;
    }
    /// The latest views of the keepers, which come while the map is not current, or on request.
    std::vector<keeper_view const*> views() const
    {
        std::vector<keeper_view const*> all;
        for (auto const& [from, v] : views_)
            if (v.second > world_.now() - report_lifetime)
                all.push_back(&v.first);
        return all;
    }
    /// The map with the facts that the keepers hear now, in place of its own. Precondition: map().
    shard_map map_as_heard() const
    {
        auto heard = *map_;
        forget_facts(heard);
        for (auto const* const view : views())
            add_facts(heard, *view);
        note_silent_voters(heard);
        return heard;
    }
    /// The peers that refuse this process, or that it refuses, although they run.
    std::vector<peer_link_status> refusals() const
    {
        auto all = peers_->status();
        std::erase_if(all, [](peer_link_status const& p) {
            return p.connected ||
                   (p.cause != errc::not_authentic && p.cause != errc::duplicate_member &&
                    p.cause.category().name() != std::string_view("asio.ssl"));
        });
        return all;
    }
    /// When a node of an existing cluster last called this one, or else the time of the opening.
    time_point called_at() const noexcept { return called_at_; }

    /** Takes the map, unless it is older, or of another cluster.
     *
     *  @param is_trusted  it comes from this node's disk, or from a node that the options list.
     *                     Otherwise a first map must have this node at its address.
     *  @returns false if it is of another cluster.
     */
    bool adopt(shard_map map, bool is_trusted)
    {
        auto const* const own = map.node(options_.self);
        bool const has_this_node = own && own->address == listed_node(options_, own->id)->address;
        if (identity() != 0 ? map.identity != identity() : !is_trusted && !has_this_node)
            return false;
        if (map_ && std::pair(map.version, map.has_additions) <=
                        std::pair(map_->version, map_->has_additions))
            return true;
        encoded_ = node_message::encode(map);
        map_ = new_shared<shard_map>(std::move(map));
        peers_->set_identity(identity());
        listener_.wake();
        return true;
    }

    void answer(member_id to, map_answer const& a)
    {
        if (to == options_.self)
            return on_answer(to, a);
        peers_->send(to, 0, node_message::encode(a));
    }

    /// Sends an encoded keeper_view.
    void show(member_id to, std::span<std::byte const> view)
    {
        if (to == options_.self)
            return message_received(to, view);
        peers_->send(to, 0, view);
    }

    // -- changes of the nodes

    void change(node_request what, waiting<> caller)
    {
        pending_.push_back({std::move(what), std::move(caller), world_.now()});
        listener_.wake();
    }
    /// Whether a change waits for the planner. A drain that has begun does not count.
    bool is_busy() const { return std::ranges::count(pending_, false, &pending::has_begun) != 0; }

    /// Sends the report if it is due, or says something new. Call it at least each report_interval.
    void step(node_report r)
    {
        auto const now = world_.now();
        std::erase_if(pending_, [&](pending& p) { return has_ended(p, now, r); });
        r.identity = map_ ? map_->identity : 0;
        r.version = map_ ? map_->version : 0;
        r.is_current = is_current();
        bool const is_due = now >= next_report_ || is_busy();
        if (!r.is_current)
            r.wants = (std::max)(r.wants, wanted_view::facts);
        std::erase_if(rivals_, [now](auto const& rival) { return rival.second < now; });
        for (auto const& [id, until] : rivals_)
            r.rivals.push_back(id);
        r.clock = last_.clock;
        last_.stamp = r.stamp; // It is no news.
        if (!is_due && r == last_)
            return;
        r.clock = now.time_since_epoch().count();
        last_ = std::move(r);
        next_report_ = now + std::chrono::milliseconds(report_interval) * 9 / 10;
        choose_contacts(now);
        auto const bytes = node_message::encode(last_);
        for (auto const id : contacts_)
            if (id == options_.self)
                listener_.on_report(id, peer_rights::member, last_);
            else
                peers_->send(id, 0, bytes);
    }

private:
    struct pending {
        node_request what;
        waiting<> caller;
        time_point began;
        bool has_begun = false; ///< A map has shown it.
    };

    static constexpr std::chrono::seconds search_interval{2};
    /// The time that a drain gives silent nodes to report, before it is refused for lack of them.
    static constexpr std::chrono::seconds start_time{5};
    /// The link reports a lasting refusal once a minute.
    static constexpr std::chrono::seconds rival_time{70};

    std::uint64_t identity() const noexcept { return map_ ? map_->identity : options_.joins; }

    replicated_options link_options()
    {
        replicated_options o{.group = name_within(options_, "nodes"), .network = options_.network};
        if (options_.self == 0) {
            o.self = o.network.self = static_cast<member_id>(world_.entropy()) | first_guest_id;
            o.network.listen.clear();
            o.network.guest = true;
        } else {
            o = checked(member_options(options_, "nodes"));
            require_security(world_.get_executor(), "sharded_options: this node's address",
                             o.listen.empty() ? o.members.front().address : o.listen,
                             ".network.security", o.network.security);
        }
        o.network.peers.clear();
        o.network.on_event = [this](peer_link_event const& e) {
            if (e.kind == peer_link_event_kind::refused && e.cause == errc::duplicate_member)
                rivals_[e.peer] = world_.now() + rival_time;
            if (auto const hook = options_.network.on_event) // It may destroy this object.
                hook(e);
        };
        validate(o.network);
        o.connections = connections_;
        return o;
    }

    /// Adds the change to the report, if the planner must still make it.
    bool has_ended(pending& p, time_point now, node_report& r) const
    {
        auto const end = [&p](error_code ec) {
            p.caller->complete_all(ec);
            return true;
        };
        auto const refuse = [&end](std::string why) {
            return end(explained(asio::error::invalid_argument, std::move(why)));
        };
        if (p.caller->empty())
            return true;
        bool const is_known = map_ && confirmed_at_ > p.began; // An older map proves nothing.
        auto what = is_known ? completed_from(*map_, p.what) : p.what;
        if (is_known && (is_in_effect(*map_, what) || (p.has_begun && !map_->node(what.node.id)))) {
            p.has_begun = true;
            bool const waits =
                p.what.what == node_request::kind::drain && map_->node(p.what.node.id);
            return !waits && end({});
        }
        if (p.has_begun)
            return refuse(node_name(p.what.node.id) + ", which was added again during its drain");
        if (now >= after(p.began, options_.patience))
            return end(explained(errc::timed_out, "the map, which no node could change in time"));
        if (!is_known)
            return false;
        if (!may_change_)
            return refuse("this process, which is no node of the cluster; make the change on a "
                          "node, or set sharded_options::remote_admin on all nodes");
        if (lacks_running_nodes(*map_, what) &&
            now - p.began < std::min<std::chrono::nanoseconds>(start_time, options_.patience / 2))
            return false;
        if (auto why = objection_to(*map_, what); !why.empty())
            return refuse(std::move(why));
        what.based_on = map_->nodes_version;
        r.changes.push_back(std::move(what));
        return false;
    }

    void choose_contacts(time_point now)
    {
        auto chosen = map_ ? map_->keepers.wanted : first_keepers_;
        if (map_)
            for (auto const id : map_->keepers.voters)
                insert_node(chosen, id);
        auto const is_connected = [this](member_id id) { return connected_.contains(id); };
        if (is_current() || (map_ && std::ranges::any_of(chosen, is_connected)))
            reached_at_ = now;
        if (auto const turn = static_cast<std::size_t>((now - reached_at_) / search_interval)) {
            auto const at = (turn - 1) % (options_.nodes.size() + (map_ ? map_->nodes.size() : 0));
            insert_node(chosen, at < options_.nodes.size()
                                    ? options_.nodes[at].id
                                    : map_->nodes[at - options_.nodes.size()].id);
        }
        for (auto const id : std::exchange(contacts_, chosen))
            if (!has_node(chosen, id))
                peers_->remove_peer(id);
        for (auto const id : chosen) {
            auto const* const listed = listed_node(options_, id);
            auto const* const mapped = map_ ? map_->node(id) : nullptr;
            if (listed || mapped)
                peers_->put_peer({id, mapped ? mapped->address : listed->address},
                                 listed ? listed->address : std::string());
        }
    }

    void on_answer(member_id from, map_answer const& a)
    {
        if (!a.map.empty()) {
            auto map = node_message::decode<shard_map>(a.map);
            if (!map || !adopt(std::move(*map), listed_node(options_, from) != nullptr))
                return;
        }
        if (!a.confirms || !map_)
            return;
        if (!is_current() || is_busy())
            listener_.wake();
        planner_ = from;
        may_change_ = a.may_change;
        confirmed_at_ = (std::max)(confirmed_at_, time_point(std::chrono::nanoseconds(a.clock)));
    }

    void peer_connected(member_id id, std::uint64_t /*boot*/) override
    {
        connected_.insert(id);
        // A node that has lost its disk must hear of its cluster before it founds another one.
        bool const is_caller = !map_ && id < first_guest_id && !listed_node(options_, id);
        if (is_caller)
            called_at_ = world_.now();
        if (is_caller || has_node(contacts_, id))
            peers_->send(id, 0, node_message::encode(last_));
    }
    void peer_disconnected(member_id id) override
    {
        connected_.erase(id);
        views_.erase(id);
        rivals_.erase(id); // It may only have restarted.
        if (id == planner_) {
            planner_ = 0;
            listener_.wake();
        }
        listener_.on_left(id);
    }
    bool serves_clients() const override { return true; }
    void message_received(member_id from, std::span<std::byte const> bytes) override
    {
        if (auto const a = node_message::decode<map_answer>(bytes); a && from < first_guest_id)
            on_answer(from, *a);
        else if (auto view = node_message::decode<keeper_view>(bytes);
                 view && from < first_guest_id)
            views_[from] = {std::move(*view), world_.now()};
        else
            request_received(from, peer_rights::member, bytes);
    }
    void request_received(member_id from, peer_rights rights,
                          std::span<std::byte const> bytes) override
    {
        auto const r = node_message::decode<node_report>(bytes);
        if (!r || (r->identity != 0 && map_ && r->identity != map_->identity))
            return;
        if (r->identity != 0 && !map_ && from < first_guest_id) {
            called_at_ = world_.now();
            peers_->send(from, 0, node_message::encode(last_)); // Its answer brings the map.
        }
        listener_.on_report(from, rights, *r);
    }

    World world_;
    sharded_options const& options_;
    node_ids first_keepers_;
    node_listener& listener_;
    std::shared_ptr<shared_connections> connections_ = std::make_shared<shared_connections>();
    std::shared_ptr<peer_engine> peers_;

    std::shared_ptr<shard_map const> map_;
    std::vector<std::byte> encoded_;
    member_id planner_ = 0; ///< The sender of the last confirmation, while it is connected.
    bool may_change_ = false;
    time_point confirmed_at_ = (time_point::min)();
    time_point called_at_{};
    time_point reached_at_{}; ///< Since then it has reached no keeper.
    time_point next_report_{};
    node_ids contacts_; ///< They get the reports.
    std::set<member_id> connected_;
    std::map<member_id, std::pair<keeper_view, time_point>> views_; ///< With their arrival.
    std::map<member_id, time_point> rivals_; ///< See node_report::rivals; until then.
    node_report last_;                       ///< As it was sent.
    std::vector<pending> pending_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
