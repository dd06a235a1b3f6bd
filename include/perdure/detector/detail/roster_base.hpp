// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_ROSTER_BASE_HPP
#define PERDURE_DETECTOR_DETAIL_ROSTER_BASE_HPP

#include <perdure/detector/detail/host_addresses.hpp>
#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/detail/roster_engine.hpp>
#include <perdure/world/detail/driver.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

inline node_address to_node_address(asio::ip::udp::endpoint const& e)
{
    auto const ip = e.address();
    auto const v6 =
        ip.is_v4() ? asio::ip::make_address_v6(asio::ip::v4_mapped, ip.to_v4()) : ip.to_v6();
    return {v6.to_bytes(), e.port()};
}

inline asio::ip::udp::endpoint to_endpoint(node_address const& a)
{
    asio::ip::address_v6 const v6(a.ip);
    if (a.is_v4())
        return {asio::ip::make_address_v4(asio::ip::v4_mapped, v6), a.port};
    return {v6, a.port};
}

/// The part of a roster that is the same with and without observers: the seeds, the listed peers, their
/// names, and the problems. A listed peer is never forgotten.
template <class World>
class roster_base : public roster_engine,
                    public message_receiver,
                    public driver<roster_base<World>, World> {
public:
    using endpoint = asio::ip::udp::endpoint;

    /// Ends the construction, because it calls virtual functions.
    void connect()
    {
        read_join_options();
        parts_.detector->receiver = this->shared_from_this();
        if (parts_.watches_closed_ports || parts_.has_observers)
            parts_.sender->on_closed_port = [weak = this->weak_from_this()](endpoint const& at) {
                if (auto const self = weak.lock(); self && self->is_open_)
                    self->handle_closed_port(at);
            };
    }

    void open() final
    {
        opened_at_ = heard_at_ = called_at_ = this->world_.now();
        is_open_ = true;
        if (parts_.on_problem)
            plan_report({});
        own_ = to_node_address(announced_.port() != 0 ? announced_
                                                      : parts_.detector->local_endpoint());
        peer_names_->open();
        seed_names_->open();
        start();
    }
    void close() override
    {
        is_open_ = false;
        report_timer_.cancel();
        peer_names_->close();
        seed_names_->close();
    }

    bool add_peer(node_id node, endpoint const& at, host_port const& name) final
    {
        if (!name.host.empty() && !this->world_.streams())
            throw std::invalid_argument(
                "heartbeat_peer::host: this World has no streams, which look up names; give `at`");
        bool const has_address = !name.host.empty() || at != endpoint();
        if (!has_address && node == parts_.self.node)
            return false;
        if ((listed_.contains(node) || expected_.contains(node)) && !monitor().status(node))
            remove_peer(node); // The program removed it through a reference to the detector.
        if (listed_.contains(node) || !(watch(node) || monitor().status(node)))
            return false;
        if (!has_address) {
            bool const is_new = expected_.insert(node).second;
            parts_.detector->settle();
            return is_new;
        }
        on_listed(node);
        auto& listed = listed_[node];
        if (name.host.empty())
            list(listed.emplace(at));
        else
            peer_names_->add(node, name);
        parts_.detector->settle();
        return true;
    }
    bool remove_peer(node_id node) final
    {
        if (auto const found = listed_.extract(node); found && found.mapped())
            unlist(*found.mapped());
        expected_.erase(node);
        peer_names_->remove(node);
        forget(node);
        parts_.on_removed(node);
        return parts_.detector->remove_peer(node);
    }

    std::optional<endpoint> address(node_id node) const final
    {
        if (auto const found = listed_.find(node); found != listed_.end() && found->second)
            return found->second;
        auto const at = learned_address(node);
        return at ? std::optional(to_endpoint(*at)) : std::nullopt;
    }

    std::vector<std::string> problems() const final
    {
        auto all = parts_.mistakes;
        seed_names_->for_each_failure([&](node_id, host_port const& name, error_code ec) {
            all.push_back("the seed '" + to_string(name) + "' does not resolve: " + ec.message());
        });
        peer_names_->for_each_failure([&](node_id node, host_port const& name, error_code ec) {
            all.push_back("the host '" + to_string(name) + "' of node " + std::to_string(node) +
                          " does not resolve: " + ec.message());
        });
        if (is_recent(twin_heard_at_))
            all.push_back("another process also runs as node " + std::to_string(parts_.self.node) +
                          "; give each its own `node`");
        if (is_recent(refused_at_))
            all.emplace_back("a node was refused because too many are known; raise `peers_max`");
        if (is_recent(other_protocol_heard_at_))
            all.push_back(std::string("a node of this cluster runs ") +
                          (parts_.has_observers ? "without" : "with") +
                          " `observers`, so the two ignore each other; give all the same option");
        list_silences(all);
        return all;
    }

protected:
    roster_base(World const& w, roster_parts p)
        : driver<roster_base, World>(w),
          parts_(std::move(p)),
          announced_(parts_.listed_at),
          report_timer_(w),
          peer_names_(std::make_shared<host_addresses>(
              w, [this](node_id node) { return boot_if_up(node); },
              [this](endpoint const& at) { list(at); },
              [this](endpoint const& at) { unlist(at); })),
          seed_names_(std::make_shared<host_addresses>(
              w, [this](node_id) -> boot_id { return is_alone() ? 0 : 1; },
              [this](endpoint const& at) { add_configured_seed(at); },
              [this](endpoint const& at) {
                  seeds_.erase(std::find(seeds_.begin(), seeds_.end(), to_node_address(at)));
                  remove_seed(at);
              }))
    {
        require_window(parts_.join.peers_max, "join_options::peers_max");
        require_duration(parts_.join.forget_after, "join_options::forget_after");
    }

    /// The node is open, and own_ is its address.
    virtual void start() = 0;
    virtual void add_seed(endpoint const&) = 0;
    virtual void remove_seed(endpoint const&) = 0;
    /// A listed peer has got or lost an address.
    virtual void list(endpoint const& at) { add_seed(at); }
    virtual void unlist(endpoint const& at) { remove_seed(at); }
    /// The program is giving this node an address.
    virtual void on_listed(node_id) {}
    /// The program has removed this node.
    virtual void forget(node_id) {}
    virtual bool is_alone() const = 0;
    virtual std::optional<node_address> learned_address(node_id) const = 0;
    virtual void handle_closed_port(endpoint const&) = 0;

    any_monitor& monitor() const { return *parts_.detector->monitor; }
    bool watch(node_id node)
    {
        return monitor().add_peer(node, this->world_.now(), parts_.self.interval);
    }
    bool is_listed(node_id node) const { return listed_.contains(node); }
    bool is_at(node_id node, endpoint const& at) const
    {
        return address(node) == at || peer_names_->is_at(node, at);
    }
    bool is_expected(node_id node) const { return expected_.contains(node); }

    /// Notes a message of this node's protocol, before it has any effect.
    /// @param source     null for a heartbeat without observers
    /// @param is_steady  a node that is mute still gets calls, but no heartbeats and no answers
    void hear(node_id node, boot_id boot, endpoint const* source, bool is_steady)
    {
        auto const now = this->world_.now();
        bool const is_own = node == parts_.self.node;
        if (is_own && source && boot == parts_.sender->boot()) { // This node is one of its seeds.
            own_seed_ = node_address{to_node_address(*source).ip, own_.port};
            return;
        }
        called_at_ = now;
        auto const is_missed = [&] {
            auto const v = monitor().evidence(node, now);
            return v && v->cause != peer_cause::left;
        };
        if (is_steady || !is_missed()) // A new peer needs a moment for its first heartbeat.
            heard_at_ = now;
        // So messages from before its restart can still be on their way.
        if (is_own && boot != parts_.sender->boot() && now - opened_at_ > std::chrono::seconds(1))
            twin_heard_at_ = now;
    }
    void notice_refusals()
    {
        if (auto const count = joins_refused(); std::exchange(refusals_, count) != count)
            refused_at_ = this->world_.now();
    }

    roster_parts parts_;
    node_address own_;
    std::optional<time_point> twin_heard_at_, other_protocol_heard_at_;
    bool is_open_ = false;

private:
    void read_join_options()
    {
        auto const& o = parts_.join;
        if (!o.announce.empty()) {
            announced_ = endpoint_option("join_options::announce", o.announce);
            require_option(to_node_address(announced_).is_valid(), "join_options::announce",
                           o.announce, "the address of one host, with a port above 0");
        }
        auto const is_blank = [](std::string const& line) { return bare_address(line).empty(); };
        bool const has_seed = !std::all_of(o.seeds.begin(), o.seeds.end(), is_blank);
        for (std::size_t i = 0; i != o.seeds.size(); ++i) {
            if (has_seed && is_blank(o.seeds[i]))
                continue;
            host_port name;
            require_option(name.parse(bare_address(o.seeds[i])) && name.port != 0 &&
                               name.host.find_first_of(" \t,/") == std::string::npos,
                           "an entry of join_options::seeds", '\'' + o.seeds[i] + '\'',
                           "one host:port, with a port above 0");
            seeds_text_ += (seeds_text_.empty() ? "'" : ", '") + to_string(name) + '\'';
            if (auto const at = numeric_endpoint(name)) {
                add_configured_seed(*at);
            } else {
                require_option(
                    this->world_.streams() != nullptr, "an entry of join_options::seeds",
                    o.seeds[i],
                    "an IP address, because this World has no streams, which look up names");
                seed_names_->add(i, name);
            }
        }
    }

    void add_configured_seed(endpoint const& at)
    {
        seeds_.push_back(to_node_address(at));
        add_seed(at);
    }

    boot_id boot_if_up(node_id node) const
    {
        return monitor().status(node) == peer_status::up
                   ? monitor().evidence(node, this->world_.now())->boot
                   : 0;
    }

    bool is_recent(std::optional<time_point> const& at) const
    {
        return at && this->world_.now() - *at < std::chrono::minutes(1);
    }
    // The wait lets the other nodes of a new fleet start.
    void list_silences(std::vector<std::string>& all) const
    {
        auto const now = this->world_.now();
        auto const wait =
            std::max<std::chrono::nanoseconds>(std::chrono::seconds(15), 10 * parts_.self.interval);
        if (!is_open_ || parts_.only_sends || now - heard_at_ < wait)
            return;
        bool misses_peer = false;
        for (auto const node : monitor().peers()) {
            if (monitor().status(node) == peer_status::up && !parts_.has_observers)
                return; // The program reports it with hear().
            misses_peer |= monitor().evidence(node, now)->cause != peer_cause::left;
        }
        if (misses_peer)
            all.push_back(
                "this node hears none of its peers; check that they run with the same "
                "`cluster` and secret, and that UDP passes from this node and to its port " +
                std::to_string(own_.port));
        if (now - called_at_ >= wait &&
            std::any_of(seeds_.begin(), seeds_.end(),
                        [&](node_address const& at) { return at != own_ && at != own_seed_; }))
            all.push_back("no seed answers: " + seeds_text_ +
                          "; check that one runs with the same `cluster` and secret, and that UDP "
                          "passes in both directions");
    }

    // Each turn ends with at most one call of the hook, because that may close or destroy the node.
    void plan_report(std::chrono::nanoseconds pause)
    {
        this->set(report_timer_, pause, [this] {
            if (unreported_.empty()) {
                auto const before = std::exchange(noticed_, {});
                for (auto const& problem : problems())
                    if (noticed_.insert(problem).second && !before.contains(problem))
                        unreported_.insert(problem);
            }
            plan_report(std::chrono::seconds(unreported_.empty() ? 1 : 0));
            if (!unreported_.empty())
                parts_.on_problem(unreported_.extract(unreported_.begin()).value());
        });
    }

    endpoint announced_;
    alarm<World> report_timer_;
    std::shared_ptr<host_addresses> peer_names_, seed_names_;
    std::map<node_id, std::optional<endpoint>> listed_; // without an endpoint if listed by name
    std::set<node_id> expected_;                        // listed without an address
    std::vector<node_address> seeds_;                   // without the listed peers
    std::optional<node_address> own_seed_;
    std::string seeds_text_;
    std::set<std::string> noticed_, unreported_; // problems
    time_point opened_at_{}, heard_at_{}, called_at_{};
    std::optional<time_point> refused_at_;
    std::uint64_t refusals_ = 0;
};

} // namespace perdure::detail

#endif
