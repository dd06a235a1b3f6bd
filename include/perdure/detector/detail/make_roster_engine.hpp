// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP

#include <perdure/detector/detail/address_book.hpp>
#include <perdure/detector/detail/host_addresses.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/detail/roster_engine.hpp>
#include <perdure/world/detail/driver.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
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

/// The driver of an address_book. A listed peer is never forgotten, and keeps its listed address if it has one.
template <class World>
class roster_state final : public roster_engine, public driver<roster_state<World>, World> {
    using endpoint = asio::ip::udp::endpoint;

public:
    roster_state(World const& w, roster_parts p)
        : driver<roster_state, World>(w),
          parts_(std::move(p)),
          monitor_(*parts_.detector->monitor),
          book_({parts_.self.cluster, parts_.self.node, parts_.sender->boot(),
                 parts_.join.peers_max, parts_.join.forget_after},
                monitor_),
          announced_(parts_.listed_at),
          timer_(w),
          report_timer_(w),
          peer_names_(std::make_shared<host_addresses>(
              w, [this](node_id node) { return boot_if_up(node); },
              [this](endpoint const& at) { list(at); },
              [this](endpoint const& at) { unlist(at); })),
          seed_names_(std::make_shared<host_addresses>(
              w, [this](node_id) -> boot_id { return book_.is_alone() ? 0 : 1; },
              [this](endpoint const& at) { add_seed(at); },
              [this](endpoint const& at) { book_.remove_seed(to_node_address(at)); }))
    {
        auto const& o = parts_.join;
        require_window(o.peers_max, "join_options::peers_max");
        require_duration(o.forget_after, "join_options::forget_after");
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
            if (auto const at = numeric_endpoint(name)) {
                add_seed(*at);
            } else {
                require_option(
                    w.streams() != nullptr, "an entry of join_options::seeds", o.seeds[i],
                    "an IP address, because this World has no streams, which look up names");
                seed_names_->add(i, name);
            }
        }
    }

    void open() override
    {
        opened_at_ = this->world_.now();
        if (parts_.on_problem)
            plan_report({});
        peer_names_->open();
        is_joining_ = parts_.join.enabled || !parts_.join.seeds.empty();
        if (!is_joining_)
            return;
        book_.announce(to_node_address(announced_.port() != 0 ? announced_
                                                              : parts_.detector->local_endpoint()));
        if (!parts_.detector->on_join)
            parts_.detector->on_join = [weak = this->weak_from_this()](join_message const& m,
                                                                       endpoint const& source) {
                if (auto const self = weak.lock())
                    self->receive(m, source);
            };
        seed_names_->open();
        plan_round({});
    }
    void close() override
    {
        is_joining_ = false;
        timer_.cancel();
        report_timer_.cancel();
        peer_names_->close();
        seed_names_->close();
    }

    bool add_peer(node_id node, endpoint const& at, host_port const& name) override
    {
        if (!name.host.empty() && !this->world_.streams())
            throw std::invalid_argument(
                "heartbeat_peer::host: this World has no streams, which look up names; give `at`");
        bool const has_address = !name.host.empty() || at != endpoint();
        if (!has_address && node == parts_.self.node)
            return false;
        if ((listed_.contains(node) || expected_.contains(node)) && !monitor_.status(node))
            remove_peer(node); // The program removed it through a reference to the detector.
        if (listed_.contains(node) || !(monitor_.status(node) || watch(node)))
            return false;
        if (!has_address) {
            bool const is_new = expected_.insert(node).second;
            parts_.detector->settle();
            return is_new;
        }
        unlearn(node);
        auto& listed = listed_[node];
        if (name.host.empty())
            list(listed.emplace(at));
        else
            peer_names_->add(node, name);
        parts_.detector->settle();
        return true;
    }
    bool remove_peer(node_id node) override
    {
        if (auto const found = listed_.extract(node); found && found.mapped())
            unlist(*found.mapped());
        expected_.erase(node);
        peer_names_->remove(node);
        unlearn(node);
        book_.erase(node);
        parts_.on_removed(node);
        return parts_.detector->remove_peer(node);
    }

    std::optional<endpoint> address(node_id node) const override
    {
        if (auto const found = listed_.find(node); found != listed_.end() && found->second)
            return found->second;
        auto const at = book_.address(node);
        return at ? std::optional(to_endpoint(*at)) : std::nullopt;
    }
    std::uint64_t joins_refused() const override { return book_.refused(); }

    std::vector<std::string> problems() const override
    {
        auto all = parts_.mistakes;
        seed_names_->for_each_failure([&](node_id, host_port const& name, error_code ec) {
            all.push_back("the seed '" + to_string(name) + "' does not resolve: " + ec.message());
        });
        peer_names_->for_each_failure([&](node_id node, host_port const& name, error_code ec) {
            all.push_back("the host '" + to_string(name) + "' of node " + std::to_string(node) +
                          " does not resolve: " + ec.message());
        });
        if (twin_heard_at_ && this->world_.now() - *twin_heard_at_ < std::chrono::minutes(1))
            all.push_back("another process also runs as node " + std::to_string(parts_.self.node) +
                          "; give each its own `node`");
        return all;
    }
    void hear_own_id(boot_id boot) override
    {
        // A node may be its own seed, so messages from before its restart can still be on their way.
        auto const now = this->world_.now();
        if (boot != parts_.sender->boot() && now - opened_at_ > std::chrono::seconds(1))
            twin_heard_at_ = now;
    }

private:
    struct learned_peer {
        endpoint at;
        bool is_transient = false; // The program did not ask to watch it.
    };

    boot_id boot_if_up(node_id node) const
    {
        return monitor_.status(node) == peer_status::up
                   ? monitor_.evidence(node, this->world_.now())->boot
                   : 0;
    }
    bool watch(node_id node)
    {
        return monitor_.add_peer(node, this->world_.now(), parts_.self.interval);
    }

    // Two peers may have one address for a while, such as when they swap theirs. Heartbeats go there until neither has it.
    void start_sending(endpoint const& at)
    {
        receivers_.insert(at);
        parts_.sender->add_listener(at);
    }
    void stop_sending(endpoint const& at)
    {
        if (auto const found = receivers_.find(at); found != receivers_.end())
            receivers_.erase(found);
        if (!receivers_.contains(at))
            parts_.sender->remove_listener(at);
    }

    void list(endpoint const& at)
    {
        start_sending(at);
        add_seed(at);
    }
    void unlist(endpoint const& at)
    {
        stop_sending(at);
        book_.remove_seed(to_node_address(at));
    }
    void add_seed(endpoint const& at)
    {
        book_.add_seed(to_node_address(at));
        if (is_joining_ && book_.is_alone())
            plan_round({});
    }

    void learn(node_id node, endpoint const& at)
    {
        if (listed_.contains(node))
            return;
        bool const is_transient = unlearn(node) || watch(node) || monitor_.options().admit_unknown;
        learned_[node] = {at, is_transient};
        start_sending(at);
    }
    // Stops sending to a learned address. Returns whether the peer is transient.
    bool unlearn(node_id node)
    {
        auto const found = learned_.extract(node);
        if (found)
            stop_sending(found.mapped().at);
        return found && found.mapped().is_transient;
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

    void plan_round(std::chrono::nanoseconds pause)
    {
        this->set(timer_, pause, [this] {
            book_.handle_round(this->world_.now());
            act();
            plan_round(std::chrono::seconds(1));
        });
    }
    void receive(join_message const& m, endpoint const& source)
    {
        if (m.sender.node == parts_.self.node)
            hear_own_id(m.boot);
        book_.handle_message(m, to_node_address(source), this->world_.now());
        act();
    }
    void act()
    {
        auto const effects = book_.take_effects();
        for (auto const node : effects.forgotten)
            if (unlearn(node) && !expected_.contains(node))
                remove_peer(node);
        for (auto const& n : effects.learned)
            learn(n.node, to_endpoint(n.at));
        std::array<std::byte, heartbeat_size_max> room;
        for (auto const& [to, m] : effects.messages)
            parts_.sender->send_to(to_endpoint(to), encode_join_message(m, parts_.self.keys, room));
    }

    roster_parts parts_;
    any_monitor& monitor_;
    address_book book_;
    endpoint announced_;
    alarm<World> timer_, report_timer_;
    std::shared_ptr<host_addresses> peer_names_, seed_names_;
    std::map<node_id, std::optional<endpoint>> listed_; // without an endpoint if listed by name
    std::set<node_id> expected_;                        // listed without an address
    std::map<node_id, learned_peer> learned_;
    std::multiset<endpoint> receivers_;
    std::set<std::string> noticed_, unreported_; // problems
    time_point opened_at_{};
    std::optional<time_point> twin_heard_at_;
    bool is_joining_ = false;
};

template <class World>
std::shared_ptr<roster_engine> make_roster_engine(World const& world, roster_parts parts)
{
    return std::make_shared<roster_state<World>>(world, std::move(parts));
}

} // namespace perdure::detail

#endif
