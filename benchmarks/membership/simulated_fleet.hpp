// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_MEMBERSHIP_SIMULATED_FLEET_HPP
#define PERDURE_BENCHMARKS_MEMBERSHIP_SIMULATED_FLEET_HPP

#include <perdure/detector/heartbeats.hpp>
#include <perdure/simulation/cluster.hpp>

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

namespace bench {

/// Counts what all simulated nodes send.
struct counting_socket : perdure::simulation::datagram_socket {
    using datagram_socket::datagram_socket;
    inline static std::uint64_t datagrams = 0, bytes = 0;
    /// Each datagram then also bounces, as if its receiver's port were closed.
    inline static bool forges_closed_ports = false;

    std::size_t try_send(std::span<perdure::outgoing_datagram const> batch, perdure::error_code& ec)
    {
        auto const count = datagram_socket::try_send(batch, ec);
        datagrams += count;
        for (auto d : batch.first(count)) {
            bytes += d.bytes.size();
            d.peer.port(forged_port);
            if (perdure::error_code ignored; forges_closed_ports)
                datagram_socket::try_send({&d, 1}, ignored);
        }
        return count;
    }
    std::optional<endpoint> take_closed_port()
    {
        auto at = datagram_socket::take_closed_port();
        if (at && at->port() == forged_port)
            at->port(7100);
        return at;
    }

private:
    static constexpr std::uint16_t forged_port = 9;
};
struct counting_world : perdure::simulation::world {
    using datagram_socket = counting_socket;
    explicit counting_world(perdure::simulation::world const& w) : world(w) {}
};

/// Nodes on simulated machines, which are named by the ids. Node 1 is the seed of the others.
class simulated_fleet {
public:
    using node_id = perdure::node_id;
    using node = perdure::basic_heartbeats<perdure::phi_accrual, counting_world>;

    /// A node, and the view that a program builds from its events alone.
    struct pod : node {
        using node::node;
        std::map<node_id, std::string> view; ///< The data of each peer that is not down.
    };
    struct traffic {
        double datagrams, bytes; ///< For each node and second.
    };

    simulated_fleet(bool has_observers, std::uint64_t seed = 1,
                    perdure::simulation::options const& faults = {})
        : machines(seed, faults)
    {
        common.listen = "0.0.0.0:7100";
        common.observers = has_observers;
        common.join.enabled = true;
        common.join.peers_max = 5000;
    }

    static std::string name(node_id id) { return std::to_string(id); }
    pod& operator[](node_id id) { return *pods_.at(id).lock(); }

    /// Starts or restarts the node with the options `common`.
    void start(node_id id)
    {
        bool const is_new = !options_.contains(id);
        auto& o = options_[id] = common;
        o.node = id;
        if (id != 1 && o.join.seeds.empty())
            o.join.seeds = {machines.address("1").to_string() + ":7100"};
        running.insert(id);
        data[id] = o.description.data;
        if (!is_new)
            return machines.restart(name(id));
        machines.add(name(id), [this, id](perdure::simulation::world const& w) {
            auto p = std::make_shared<pod>(counting_world(w), options_.at(id));
            p->open();
            pods_[id] = p;
            follow(id, *p);
            return p;
        });
    }
    /// Starts the nodes 1 to `count`, and returns whether they then agree.
    bool form(node_id count)
    {
        for (node_id id = 1; id <= count; ++id) {
            start(id);
            machines.run_for(std::chrono::microseconds(machines.random().between(0, 7000)));
        }
        bool const is_formed = until_agreed(std::chrono::minutes(1)).has_value();
        machines.run_for(std::chrono::seconds(2));
        return is_formed;
    }
    void describe(node_id id, std::string const& text)
    {
        (*this)[id].describe({.data = data[id] = text});
    }
    /// Finds one by the progress that only observers get.
    node_id observer_of(node_id id)
    {
        (*this)[id].set_progress({});
        machines.run_for(20 * common.interval);
        return *std::find_if(running.begin(), running.end(),
                             [&](node_id other) { return (*this)[other].work(id).has_value(); });
    }
    /// The machine keeps running, so it reports the closed port.
    void kill(node_id id)
    {
        running.erase(id);
        machines.kill(name(id));
    }
    void crash(node_id id)
    {
        running.erase(id);
        machines.crash(name(id));
    }
    void leave(node_id id)
    {
        (*this)[id].leave();
        (*this)[id].close();
        kill(id);
    }
    /// Cuts all links between these nodes and the other running ones.
    void split(std::set<node_id> const& side)
    {
        for (auto const a : side)
            for (auto const b : running)
                if (!side.contains(b)) {
                    machines.block(name(a), name(b));
                    machines.block(name(b), name(a));
                }
    }

    /// Whether the node sees exactly these others, with their present data.
    bool sees(node_id id, std::set<node_id> const& nodes)
    {
        auto const& view = (*this)[id].view;
        return view.size() == nodes.size() - nodes.count(id) &&
               std::all_of(view.begin(), view.end(), [&](auto const& peer) {
                   return nodes.contains(peer.first) && peer.second == data.at(peer.first);
               });
    }
    /// The time until each of these nodes sees exactly the others; nothing if the limit passes first.
    std::optional<std::chrono::nanoseconds> until_agreed(std::chrono::nanoseconds limit,
                                                         std::set<node_id> const& nodes)
    {
        auto const begin = machines.now();
        auto const is_complete = [&](node_id id) {
            return (*this)[id].view.size() + 1 == nodes.size();
        };
        while (
            !std::all_of(nodes.begin(), nodes.end(), is_complete) ||
            !std::all_of(nodes.begin(), nodes.end(), [&](node_id id) { return sees(id, nodes); })) {
            if (machines.now() - begin > limit)
                return std::nullopt;
            machines.run_for(std::chrono::milliseconds(10));
        }
        return machines.now() - begin;
    }
    std::optional<std::chrono::nanoseconds> until_agreed(std::chrono::nanoseconds limit)
    {
        return until_agreed(limit, running);
    }

    traffic measure(std::chrono::seconds time)
    {
        counting_socket::datagrams = counting_socket::bytes = 0;
        machines.run_for(time);
        auto const node_seconds =
            static_cast<double>(running.size()) * static_cast<double>(time.count());
        return {static_cast<double>(counting_socket::datagrams) / node_seconds,
                static_cast<double>(counting_socket::bytes) / node_seconds};
    }

    node::options_type common;
    std::function<void(node_id viewer, perdure::peer_event const&)> on_event;
    /// Gets an event that only lists the heard peers after a node's startup grace, which is no change.
    std::function<void(perdure::peer_event const&)> on_grace_end;
    std::set<node_id> running;
    std::map<node_id, std::string> data;

private:
    void follow(node_id id, pod& p)
    {
        p.async_wait_event([this, id, &p](perdure::error_code ec, perdure::peer_event const& e) {
            if (ec)
                return;
            bool const is_repeated = e.change == perdure::peer_change::up &&
                                     e.evidence.before == perdure::peer_status::up;
            if (e.heard && (is_repeated || e.node == id)) {
                if (on_grace_end)
                    on_grace_end(e);
                return follow(id, p);
            }
            if (e.change == perdure::peer_change::down)
                p.view.erase(e.node);
            else if (e.change != perdure::peer_change::suspect)
                p.view[e.node] = p.description(e.node).data;
            if (on_event)
                on_event(id, e);
            follow(id, p);
        });
    }

    std::map<node_id, node::options_type> options_;
    std::map<node_id, std::weak_ptr<pod>> pods_;

public:
    perdure::simulation::cluster machines; // Last, because its processes use the other members.
};

} // namespace bench

#endif
