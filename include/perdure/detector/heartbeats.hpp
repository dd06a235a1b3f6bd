// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HEARTBEATS_HPP
#define PERDURE_DETECTOR_HEARTBEATS_HPP

#include <perdure/detector/detail/host_addresses.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/detector/heartbeat_sender.hpp>
#include <perdure/detector/work_monitor.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/any_datagrams.hpp>
#include <perdure/world/detail/any_address.hpp>

#include <boost/asio/ip/udp.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <concepts>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// Whether the World can resolve host names. The real World can; it is named explicitly because its
/// type may be incomplete here.
template <class World>
concept looks_up_names = std::same_as<World, system_world> || has_streams<World>;

} // namespace detail

/// A node that sends and receives heartbeats.
struct heartbeat_peer {
    node_id node = 0;             ///< The node's id.
    asio::ip::udp::endpoint at{}; ///< The address at which it listens.
    /// A host name and port instead of `at`: "orders-3:7100". The name is resolved at once, then
    /// every 5 s while the node is not up, and every 15 s while it is. If this node's own entry has a
    /// name, it listens at that port on all its addresses, of IPv4 and IPv6.
    std::string host{};
};

/// The nodes that exchange heartbeats, and their settings. Only `node` differs between nodes.
template <class Estimator>
struct basic_heartbeats_options {
    cluster_id cluster = 0; ///< The same on all nodes. Heartbeats of other clusters are dropped.
    node_id node = 0;       ///< This node's id.
    /// All nodes. If this node is in the list, it listens at the address of its entry.
    std::vector<heartbeat_peer> peers{};
    /// The time between two heartbeats of this node.
    std::chrono::microseconds interval = heartbeat_sender_options().interval;
    authentication keys{};     ///< The first key signs, and any of the keys is accepted.
    monitor_options monitor{}; ///< How peers are watched.
    typename Estimator::options_type estimator{}; ///< When silence becomes suspicious.

    /** Returns this node's progress for each heartbeat: `[&] { return perdure::progress_of(orders); }`. It replaces set_progress().
     *
     *  This and the following functions run on the object's executor while it is open, and must not throw.
     */
    std::function<work_progress()> progress{};
    /// Called when a peer that sends its progress becomes hung or lagging, and when it recovers.
    std::function<void(work_event const&)> on_work{};
    work_options work{}; ///< When a peer counts as hung or lagging.
    /// Called with each heartbeat that arrives; see heartbeat_listener_options::heard.
    std::function<void(heartbeat const&, time_point)> heard{};
};

/** Exchanges heartbeats with the other nodes: a detector and a sender with one set of options.
 *
 *      perdure::heartbeats nodes(io, {.cluster = 1, .node = 2, .peers = {{1, at("10.0.0.1")}, {2, at("10.0.0.2")}, {3, at("10.0.0.3")}}});
 *      nodes.open();
 *      auto const event = co_await nodes.async_wait_event();
 *
 *  It also reports peers that are up but hung or lagging: see the options `progress` and `on_work`, and work().
 *
 *  If you need only one side, use basic_detector or basic_heartbeat_sender.
 *
 *  @par Thread safety  as basic_detector.
 */
template <class Estimator, class World>
class basic_heartbeats : public basic_detector<Estimator, World> {
    using detector = basic_detector<Estimator, World>;

public:
    using options_type = basic_heartbeats_options<Estimator>;

    /// @throws std::invalid_argument naming the field, its value and the rule.
    /// @throws boost::system::system_error if this node is listed by name, and no socket is free to try IPv6.
    template <world_source<World> Source>
    basic_heartbeats(Source&& source, options_type const& o)
        : basic_heartbeats(source, o, std::make_shared<work_watch>(o))
    {
    }

    /// Begins to listen and to send.
    void open(error_code& ec)
    {
        detector::open(ec);
        if (!ec)
            sender_->open(ec);
        if (!ec && hosts_)
            hosts_->open();
    }
    void open()
    {
        detector::open();
        sender_->open();
        if (hosts_)
            hosts_->open();
    }
    /// Stops listening and sending, without notifying the peers. The object may be opened again.
    void close()
    {
        if (hosts_)
            hosts_->close();
        sender_->close();
        detector::close();
    }
    /// Makes the other nodes report this one as down at once. Listening continues.
    void leave() { sender_->leave(); }

    /// Watches a node without sending to it. Use it for nodes that you report with hear().
    using detector::add_peer;
    /// @returns false, without effect, if the node is watched already or too many are.
    /// @throws std::invalid_argument if `host` has another form than host:port, or cannot be looked up in this World
    bool add_peer(heartbeat_peer const& p)
    {
        auto const [at, name] = place_of(p);
        if (!name.host.empty() && !hosts_)
            throw std::invalid_argument(
                "heartbeat_peer::host: this World has no streams, which look up names; give `at`");
        if (!detector::add_peer(p.node))
            return false;
        if (!name.host.empty()) {
            hosts_->add(p.node, name);
            return true;
        }
        at_[p.node] = at;
        listeners_->add(at);
        return true;
    }
    /// Stops sending to the node and watching it. @returns false if it was not watched
    bool remove_peer(node_id node)
    {
        if (auto const found = at_.extract(node))
            listeners_->remove(found.mapped());
        if (hosts_)
            hosts_->remove(node);
        work_->monitor.forget(node);
        return detector::remove_peer(node);
    }

    /// Reports this node's progress to the others, from the next heartbeat on.
    void set_progress(work_progress const& p) { sender_->set_progress(p); }
    /// Whether a peer is idle, working, lagging or hung, as of its last heartbeat. Nothing if it is not up, or sends no progress.
    std::optional<work_event> work(node_id node) const
    {
        return this->status(node) == peer_status::up ? work_->monitor.status(node) : std::nullopt;
    }
    /// The sender of this node's heartbeats.
    basic_heartbeat_sender<World> const& sender() const noexcept { return *sender_; }

private:
    // Two peers may have one address for a while, such as when they swap theirs. Heartbeats go there until neither has it.
    struct listener_list {
        explicit listener_list(std::shared_ptr<basic_heartbeat_sender<World>> s) : to(std::move(s))
        {
        }

        void add(asio::ip::udp::endpoint const& at)
        {
            all.insert(at);
            to->add_listener(at);
        }
        void remove(asio::ip::udp::endpoint const& at)
        {
            if (auto const found = all.find(at); found != all.end())
                all.erase(found);
            if (!all.contains(at))
                to->remove_listener(at);
        }

        std::shared_ptr<basic_heartbeat_sender<World>> to;
        std::multiset<asio::ip::udp::endpoint> all;
    };

    // Shared with the detector's engine, which passes it the heartbeats.
    struct work_watch {
        explicit work_watch(options_type const& o)
            : monitor(o.work), on_work(o.on_work), heard(o.heard)
        {
        }

        void hear(heartbeat const& h, time_point at)
        {
            if (heard)
                heard(h, at);
            if (!h.progress || h.leaving || !peers->status(h.node))
                return;
            auto const is_late = [](std::optional<work_event> const& e) {
                return e && (e->status == work_status::lagging || e->status == work_status::hung);
            };
            bool const was_late = is_late(monitor.status(h.node));
            auto const change = monitor.hear(h, at);
            // A healthy node changes between idle and working all the time.
            if (change && on_work && (was_late || is_late(change)))
                on_work(*change);
        }

        work_monitor monitor;
        std::function<void(work_event const&)> on_work;
        std::function<void(heartbeat const&, time_point)> heard;
        detail::any_monitor const* peers = nullptr; // Of that engine.
    };

    template <class Source>
    basic_heartbeats(Source& source, options_type const& o, std::shared_ptr<work_watch> const& work)
        : detector(source, for_detector(source, o, work)),
          sender_(std::make_shared<basic_heartbeat_sender<World>>(source, for_sender(o))),
          listeners_(std::make_shared<listener_list>(sender_)),
          hosts_(make_hosts(source)),
          work_(work)
    {
        work_->peers = this->inside()->monitor.get();
        for (auto const& p : o.peers)
            if (p.node != o.node)
                add_peer(p);
    }

    // Returns the peer's address, or a name that must be resolved.
    static std::pair<asio::ip::udp::endpoint, detail::host_port> place_of(heartbeat_peer const& p)
    {
        detail::host_port name;
        if (p.host.empty())
            return {p.at, name};
        auto const refuse = [&](char const* why) {
            throw std::invalid_argument("heartbeat_peer::host of node " + std::to_string(p.node) +
                                        " is '" + p.host + "'; " + why);
        };
        if (!name.parse(p.host) || name.port == 0)
            refuse("host:port is allowed");
        if (p.at != asio::ip::udp::endpoint())
            refuse("with it, `at` has to be left out");
        error_code not_numeric;
        auto const address = asio::ip::make_address(name.host, not_numeric);
        if (not_numeric)
            return {{}, name};
        return {{address, name.port}, {}};
    }

    template <class Source>
    std::shared_ptr<detail::host_addresses> make_hosts(Source& source)
    {
        if constexpr (detail::looks_up_names<World>)
            return std::make_shared<detail::host_addresses>(
                detail::erase_source_with_datagrams<World>(source).with(
                    detail::streams_of<World>(source)),
                [engine = this->inside()](node_id node) {
                    auto const e = engine->monitor->evidence(node, engine->now());
                    return e && engine->monitor->status(node) == peer_status::up ? e->boot : 0;
                },
                [l = listeners_](asio::ip::udp::endpoint const& at) { l->add(at); },
                [l = listeners_](asio::ip::udp::endpoint const& at) { l->remove(at); });
        else
            return nullptr;
    }

    template <class Source>
    static auto for_detector(Source& source, options_type const& o,
                             std::shared_ptr<work_watch> const& work)
    {
        basic_detector_options<Estimator> d;
        for (auto const& p : o.peers)
            if (p.node == o.node) {
                auto const [at, name] = place_of(p);
                d.listener.listen = at;
                error_code ec;
                if (!name.host.empty())
                    d.listener.listen = {
                        detail::any_address<any_world::datagram_socket>(
                            detail::erase_source_with_datagrams<World>(source), ec),
                        name.port};
                if (ec)
                    throw boost::system::system_error(ec, "heartbeats: listening as " + name.host);
            }
        d.listener.cluster = o.cluster;
        d.listener.keys = o.keys;
        d.listener.heard = [work](heartbeat const& h, time_point at) { work->hear(h, at); };
        d.monitor = o.monitor;
        d.estimator = o.estimator;
        return d;
    }
    static auto for_sender(options_type const& o)
    {
        heartbeat_sender_options s;
        s.cluster = o.cluster;
        s.node = o.node;
        s.interval = o.interval;
        s.keys = o.keys;
        s.progress = o.progress;
        return s;
    }

    std::shared_ptr<basic_heartbeat_sender<World>> sender_;
    std::shared_ptr<listener_list> listeners_;
    std::shared_ptr<detail::host_addresses> hosts_;
    std::shared_ptr<work_watch> work_;
    std::map<node_id, asio::ip::udp::endpoint> at_;
};

} // namespace perdure

#endif
