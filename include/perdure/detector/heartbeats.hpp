// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HEARTBEATS_HPP
#define PERDURE_DETECTOR_HEARTBEATS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detector/description.hpp>
#include <perdure/detector/detail/encoded_description.hpp>
#include <perdure/detector/detail/heartbeat_keys.hpp>
#include <perdure/detector/detail/host_addresses.hpp>
#include <perdure/detector/detail/list_mistakes.hpp>
#include <perdure/detector/detail/roster_engine.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/detector/heartbeat_sender.hpp>
#include <perdure/detector/work_monitor.hpp>
#include <perdure/fwd.hpp>
#include <perdure/world/detail/any_address.hpp>
#include <perdure/world/detail/any_datagrams.hpp>
#include <perdure/world/detail/loopback.hpp>

#include <boost/asio/ip/udp.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <concepts>
#include <cstdint>
#include <functional>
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

/// A node that sends and receives heartbeats. With neither `at` nor `host`, joining supplies its
/// address. It is still watched from the start and never forgotten, so it is down if it never appears.
struct heartbeat_peer {
    node_id node = 0;             ///< The node's id.
    asio::ip::udp::endpoint at{}; ///< The address at which it listens.
    /// A host name and port instead of `at`: "orders-3:7100". The name is resolved at once, then
    /// every 5 s while the node is not up, and every 15 s while it is. If this node's own entry has a
    /// name, it listens at that port on all its addresses, of IPv4 and IPv6; "localhost" means
    /// 127.0.0.1 there. White space around the text is ignored.
    std::string host{};
};

/// The nodes that exchange heartbeats, and their settings. Only `node` and `description` differ between nodes.
template <class Estimator>
struct basic_heartbeats_options {
    cluster_id cluster = 0; ///< The same on all nodes. Heartbeats of other clusters are dropped.
    node_id node = 0;       ///< This node's id.
    /// All nodes, unless they `join`. If this node is in the list, it listens at the address of its entry.
    std::vector<heartbeat_peer> peers{};
    /// The time between two heartbeats of this node. Default tolerances follow it; see monitor_options.
    /// Too high: a crash is noticed late.
    /// Too low: the network and all nodes get more load, and short pauses look like failures.
    std::chrono::microseconds interval = heartbeat_sender_options().interval;
    authentication
        keys{}; ///< Your own keys, instead of `security`. The first signs, and all are accepted.
    monitor_options monitor{};                    ///< How peers are watched.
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

    /// The IP address and port to listen at, instead of this node's entry in `peers`: "0.0.0.0:7100".
    std::string listen{};
    join_options join{}; ///< Learns the other nodes from a seed. It is off by default.
    /// Called once with each new entry of basic_heartbeats::problems(), which is checked every second.
    /// It runs on the object's executor while that object is open, and must not throw. If it is empty,
    /// each entry that begins or ends prints one line to standard error, except in the simulator.
    std::function<void(std::string const&)> on_problem{};

    node_description
        description{}; ///< The metadata that peers receive; see basic_heartbeats::describe.
    /** Gives each node a constant load, and the fleet one view. All nodes need the same value.
     *
     *  Four observers watch each node, a verdict needs witnesses, and it spreads to all nodes. Nodes
     *  then always join, and listed peers are seeds. `heard`, `on_work` and work() know only the nodes that
     *  this one observes. `tolerated_pause` replaces `estimator`, hear() and the timeouts of `monitor` other
     *  than `startup_grace`, so basic_heartbeats::problems() reports their use.
     */
    bool observers = false;
    /// With `observers`: a node that pauses for less is never down. A longer silence is noticed about one
    /// interval later. From 3 to 100 intervals. The default is memberlist's: 1 + 4 log10(nodes) intervals, and at least 5.
    /// Too high: a crash is noticed late. Too low: a node that only pauses is reported as down.
    std::optional<std::chrono::nanoseconds> tolerated_pause{};
    /// On Linux, a killed peer is down after three intervals, or one and a half with `observers`, if its machine
    /// reports its port as closed. A firewall that rejects packets for that long makes a live peer down too,
    /// despite `tolerated_pause`. See monitor::handle_closed_port.
    bool watches_closed_ports = false;
    /** secret() or trusted_network(). A node that listens beyond loopback needs this or `keys`.
     *
     *  A node that only sends needs neither, and then listens on loopback: it has no `listen`, is not in
     *  `peers`, and does not join. With trusted_network(), a node that joins needs a `cluster` other than 0.
     */
    std::shared_ptr<stream_security const> security{};
};

/** Exchanges heartbeats with the other nodes: a detector and a sender with one set of options.
 *
 *      perdure::heartbeats nodes(io, {.cluster = perdure::id_of("orders"), .node = 2, .peers = {{1, at("10.0.0.1")}, {2, at("10.0.0.2")}},
 *                                     .security = perdure::secret("orders.secret")});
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
        : basic_heartbeats(source, o, detail::new_shared<work_watch>(o))
    {
    }

    /// Begins to listen and to send. After a failure you may call it again.
    void open(error_code& ec)
    {
        detector::open(ec);
        if (ec)
            return;
        sender_->open(ec);
        if (ec)
            return detector::close();
        roster_->open();
    }
    void open()
    {
        detector::open();
        try {
            sender_->open();
        } catch (...) {
            detector::close();
            throw;
        }
        roster_->open();
    }
    /// Stops listening and sending, without notifying the peers. The object may be opened again.
    void close()
    {
        roster_->close();
        sender_->close();
        detector::close();
    }
    /// Makes the other nodes report this one as down at once, even if some datagrams are lost. Its own events
    /// continue until close(), so it can drain meanwhile.
    void leave() { roster_->leave(); }

    /// Replaces this node's description. Each peer gets it with an event `up`, whose `evidence.before` may be `up` too.
    /// @throws std::invalid_argument, without effect, if a part is too long.
    void describe(node_description const& d) { roster_->describe(detail::encode_description(d)); }
    /// A peer's newest description, even while the peer is down. It is empty if none has arrived, or the node is not watched.
    /// An event `up` or `restarted` follows each change, so read it when you handle one.
    node_description description(node_id node) const
    {
        return detail::decode_description(this->inside()->protocol->description(node));
    }

    /// Watches a node without sending to it. Use it for nodes that you report with hear().
    using detector::add_peer;
    /// Watches a node, if it is not watched yet, and sends to it.
    /// @returns false, without effect, if you have given the node an address before, or too many are watched.
    ///          An entry without an address also has no effect if you have added it before, or if it is this node's.
    /// @throws std::invalid_argument if `host` has another form than host:port, or cannot be looked up in this World
    bool add_peer(heartbeat_peer const& p)
    {
        auto const [at, name] = place_of(p);
        return roster_->add_peer(p.node, at, name);
    }
    /// Stops sending to the node and watching it. With `join` or `observers`, a node that still runs is soon learned again.
    /// @returns false if it was not watched
    bool remove_peer(node_id node) { return roster_->remove_peer(node); }

    /// The IP address with which a peer is listed, or else the one that it announced; nothing if there is neither.
    std::optional<asio::ip::udp::endpoint> address(node_id node) const
    {
        return roster_->address(node);
    }
    /// How often a joining node was refused because of the `peers_max` of join_options or monitor_options.
    std::uint64_t joins_refused() const { return this->inside()->protocol->joins_refused(); }
    /** The present mistakes in this node's configuration and network, each as a line for people. None stops the node.
     *
     *  They are: a wait before open(); an option or a call that the protocol ignores; a seed or host that does not resolve; a `node` left at 0, or missing from `peers`; an id that is listed
     *  twice, or without a needed address; and peers or seeds that have all been silent for 15 s. These count for a minute: another process
     *  with this node's id, a refused join, and a node that differs in `observers`.
     */
    std::vector<std::string> problems() const
    {
        auto all = detector::problems();
        for (auto& problem : roster_->problems())
            all.push_back(std::move(problem));
        return all;
    }

    /// Reports this node's progress to the others, from the next heartbeat on.
    void set_progress(work_progress const& p) { sender_->set_progress(p); }
    /// Whether a peer is idle, working, lagging or hung, as of its last heartbeat. Nothing if it is not up, sends no progress,
    /// or has other observers.
    std::optional<work_event> work(node_id node) const
    {
        return this->status(node) == peer_status::up && this->inside()->protocol->observes(node)
                   ? work_->monitor.status(node)
                   : std::nullopt;
    }
    /// The sender of this node's heartbeats.
    basic_heartbeat_sender<World> const& sender() const noexcept { return *sender_; }

private:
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
            if (h.leaving || !peers->status(h.node))
                return;
            auto const change = monitor.hear(h, at);
            if (!change)
                return;
            // A healthy node changes between idle and working all the time.
            bool const is_late =
                change->status == work_status::lagging || change->status == work_status::hung;
            bool const was_late = is_late ? !late.insert(h.node).second : late.erase(h.node) != 0;
            if (on_work && (was_late || is_late))
                on_work(*change);
        }
        void forget(node_id node)
        {
            monitor.forget(node);
            late.erase(node);
        }

        work_monitor monitor;
        std::set<node_id> late; // The nodes that were last reported as lagging or hung.
        std::function<void(work_event const&)> on_work;
        std::function<void(heartbeat const&, time_point)> heard;
        detail::peer_view const* peers = nullptr; // Of that engine.
    };

    template <class Source>
    basic_heartbeats(Source& source, options_type const& o, std::shared_ptr<work_watch> const& work)
        : detector(source, for_detector(source, o, work)),
          sender_(detail::new_shared<basic_heartbeat_sender<World>>(source, for_sender(o))),
          roster_(detail::make_roster_engine(
              world_with_names(source),
              {this->inside(), sender_->engine_, for_sender(o), own_place(o).first, o.join,
               [work](node_id node) { work->forget(node); }, detail::list_mistakes(o), o.on_problem,
               detail::only_sends(o), o.watches_closed_ports, o.observers, o.tolerated_pause})),
          work_(work)
    {
        work_->peers = &this->inside()->view();
        describe(o.description);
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
        if (!name.parse(detail::bare_address(p.host)) || name.port == 0)
            refuse("host:port is allowed");
        if (p.at != asio::ip::udp::endpoint())
            refuse("with it, `at` has to be left out");
        if (auto const at = detail::numeric_endpoint(name))
            return {*at, {}};
        return {{}, name};
    }
    static std::pair<asio::ip::udp::endpoint, detail::host_port> own_place(options_type const& o)
    {
        heartbeat_peer own;
        for (auto const& p : o.peers)
            if (p.node == o.node)
                own = p;
        return place_of(own);
    }

    template <class Source>
    static detail::any_world world_with_names(Source& source)
    {
        auto world = detail::erase_source_with_datagrams<World>(source);
        if constexpr (detail::looks_up_names<World>)
            return world.with(detail::names_of<World>(source));
        else
            return world;
    }

    static asio::ip::udp::endpoint listening_address(detail::any_world const& world,
                                                     options_type const& o)
    {
        bool const is_secured = detail::may_listen_anywhere(o);
        if (!is_secured && detail::only_sends(o) && !detail::is_in_simulator(world.get_executor()))
            return {asio::ip::address_v4::loopback(), 0};
        auto [at, name] = own_place(o);
        char const* field = "heartbeats_options::peers: this node's address";
        if (!o.listen.empty()) {
            field = "heartbeats_options::listen";
            at = detail::endpoint_option(field, o.listen);
            name = {};
        }
        if (!is_secured)
            detail::require_loopback(
                world.get_executor(), field,
                name.host.empty() ? detail::host_port{at.address().to_string(), at.port()} : name,
                ".security");
        if (name.host.empty())
            return at;
        if (detail::is_localhost(name.host))
            return {asio::ip::address_v4::loopback(), name.port};
        error_code ec;
        auto const all = detail::any_address<detail::any_world::datagram_socket>(world, ec);
        if (ec)
            throw boost::system::system_error(ec, "heartbeats: listening as " + name.host);
        return {all, name.port};
    }
    template <class Source>
    static auto for_detector(Source& source, options_type const& o,
                             std::shared_ptr<work_watch> const& work)
    {
        detail::heartbeat_keys("heartbeats_options::", o); // Its errors name these options.
        if (o.security && o.security->trusts_network() && detail::joins_others(o) && o.cluster == 0)
            detail::throw_bad_value(
                "heartbeats_options::cluster", 0,
                "nodes that join on a trusted network need one, such as "
                "perdure::id_of(\"orders\"), or two services merge when one reuses an address");
        basic_detector_options<Estimator> d;
        d.listener.keys = o.keys;
        d.listener.security = o.security;
        d.listener.listen =
            listening_address(detail::erase_source_with_datagrams<World>(source), o);
        d.listener.cluster = o.cluster;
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
        s.keys = detail::heartbeat_keys("heartbeats_options::", o);
        s.progress = o.progress;
        return s;
    }

    std::shared_ptr<basic_heartbeat_sender<World>> sender_;
    std::shared_ptr<detail::roster_engine> roster_;
    std::shared_ptr<work_watch> work_;
};

} // namespace perdure

#if !defined(PERDURE_SEPARATE_COMPILATION)
#include <perdure/detector/detail/make_roster_engine.hpp>
#endif

#include <perdure/detail/restore_qt_macros.hpp>

#endif
