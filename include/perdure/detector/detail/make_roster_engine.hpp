// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_MAKE_ROSTER_ENGINE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detector/detail/direct_core.hpp>
#include <perdure/detector/detail/host_addresses.hpp>
#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/detail/node_endpoint.hpp>
#include <perdure/detector/detail/observer_core.hpp>
#include <perdure/detector/detail/protocol_output.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/detail/roster_engine.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Connects a detector's protocol with the sender, and keeps what is the same in both protocols: the
/// seeds, the listed peers, their names, and the problems.
template <class World>
class roster final : public roster_engine,
                     public engine_client,
                     public driver<roster<World>, World> {
public:
    using endpoint = asio::ip::udp::endpoint;

    roster(World const& w, roster_parts p)
        : driver<roster, World>(w),
          parts_(std::move(p)),
          announced_(parts_.listed_at),
          report_timer_(w),
          peer_names_(new_shared<host_addresses>(
              w, [this](node_id node) { return boot_if_up(node); },
              [this](endpoint const& at) { list(at); },
              [this](endpoint const& at) { unlist(at); })),
          seed_names_(new_shared<host_addresses>(
              w, [this](node_id) -> boot_id { return protocol().is_alone() ? 0 : 1; },
              [this](endpoint const& at) { add_configured_seed(at); },
              [this](endpoint const& at) {
                  seeds_.erase(std::find(seeds_.begin(), seeds_.end(), to_node_address(at)));
                  protocol().remove_seed(to_node_address(at));
              }))
    {
        require_window(parts_.join.peers_max, "join_options::peers_max");
        require_duration(parts_.join.forget_after, "join_options::forget_after");
        choose_protocol();
        read_join_options();
    }

    /// Ends the construction, because it needs a shared pointer.
    void connect()
    {
        parts_.detector->own_node = parts_.self.node;
        parts_.detector->client = this->shared_from_this();
        if (parts_.watches_closed_ports)
            parts_.sender->on_closed_port = [weak = this->weak_from_this()](endpoint const& at) {
                if (auto const self = weak.lock(); self && self->is_open_)
                    self->handle_closed_port(at);
            };
    }

    void open() override
    {
        opened_at_ = heard_at_ = called_at_ = this->world_.now();
        is_open_ = true;
        if (parts_.on_problem || prints_problems(this->world_))
            plan_report({});
        own_ = to_node_address(announced_.port() != 0 ? announced_
                                                      : parts_.detector->local_endpoint());
        peer_names_->open();
        seed_names_->open();
        if (joins() || parts_.has_observers)
            parts_.detector->heard_due_at =
                opened_at_ + startup_grace_for(view().options(), parts_.self.interval);
        protocol().start(own_, this->world_.now());
        parts_.detector->settle();
    }
    void close() override
    {
        is_open_ = false;
        report_timer_.cancel();
        peer_names_->close();
        seed_names_->close();
        protocol().stop();
        parts_.detector->heard_due_at.reset();
    }
    void leave() override
    {
        protocol().leave();
        parts_.detector->flush();
        if (parts_.has_observers)
            return;
        // Peers send to a learned node only while they hear it, so such a node repeats its leave.
        constexpr int copies = 3;
        parts_.sender->announce_leave(copies);
        if (!joins())
            parts_.sender->close();
    }
    void describe(std::string description) override
    {
        parts_.sender->description = description;
        protocol().describe(std::move(description), this->world_.now());
        parts_.detector->settle();
    }

    bool add_peer(node_id node, endpoint const& at, host_port const& name) override
    {
        if (!name.host.empty() && !this->world_.streams())
            throw std::invalid_argument(
                "heartbeat_peer::host: this World has no streams, which look up names; give `at`");
        bool const has_address = !name.host.empty() || at != endpoint();
        if (!has_address && node == parts_.self.node)
            return false;
        if ((listed_.contains(node) || expected_.contains(node)) && !view().status(node))
            remove_peer(node); // The program removed it through a reference to the detector.
        if (listed_.contains(node) || !protocol().list(node, has_address, this->world_.now()))
            return false;
        if (!has_address) {
            bool const is_new = expected_.insert(node).second;
            parts_.detector->settle();
            return is_new;
        }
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
        if (auto const found = listed_.find(node); found != listed_.end()) {
            auto const at = found->second;
            listed_.erase(found);
            if (at)
                unlist(*at);
        }
        expected_.erase(node);
        peer_names_->remove(node);
        parts_.on_removed(node);
        bool const was_watched = protocol().remove_peer(node);
        parts_.detector->settle();
        return was_watched;
    }

    std::optional<endpoint> address(node_id node) const override
    {
        if (auto const found = listed_.find(node); found != listed_.end() && found->second)
            return found->second;
        auto const at = protocol().learned_address(node);
        return at ? std::optional(to_endpoint(*at)) : std::nullopt;
    }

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

    void notice(heartbeat const& h) override
    {
        if (parts_.has_observers)
            other_protocol_heard_at_ = this->world_.now();
        else
            hear(h.node, h.boot, nullptr, true);
    }
    void notice(join_message const& m, endpoint const& source) override
    {
        if (parts_.has_observers)
            other_protocol_heard_at_ = this->world_.now();
        else if (joins())
            hear(m.sender.node, m.boot, &source, false);
    }
    void notice(observer_message const& m, endpoint const& source) override
    {
        if (parts_.has_observers)
            hear(m.node, m.version.boot, &source, proves_hearing(m.kind));
        else
            other_protocol_heard_at_ = this->world_.now();
    }

    void act(protocol_output& out) override
    {
        for (auto const& [at, is_added] : out.receivers)
            is_added ? start_sending(to_endpoint(at)) : stop_sending(to_endpoint(at));
        for (auto const node : out.released)
            parts_.on_removed(node);
        if (out.has_met_twin)
            twin_heard_at_ = this->world_.now();
        if (auto const count = protocol().joins_refused(); std::exchange(refusals_, count) != count)
            refused_at_ = this->world_.now();

        std::array<std::byte, heartbeat_size_max> room;
        auto const& keys = parts_.self.keys;
        for (auto const& [to, m] : out.join_messages)
            parts_.sender->send_to(to_endpoint(to), encode_join_message(m, keys, room));
        for (auto& [to, m] : out.observer_messages) {
            if (m.kind == observer_kind::heartbeat && is_open_)
                m.progress = parts_.sender->progress();
            parts_.sender->send_to(to_endpoint(to), encode_observer_message(m, keys, room));
        }
    }

private:
    detector_protocol& protocol() const { return *parts_.detector->protocol; }
    peer_view const& view() const { return parts_.detector->view(); }
    bool joins() const { return parts_.join.enabled || !parts_.join.seeds.empty(); }

    void choose_protocol()
    {
        auto const& self = parts_.self;
        auto const& join = parts_.join;
        auto const boot = parts_.sender->boot();
        if (!parts_.has_observers) {
            auto const linger = std::chrono::seconds(5) + 3 * self.interval;
            return static_cast<direct_core&>(protocol())
                .become_member(
                    {self.cluster, self.node, boot, join.peers_max, join.forget_after, linger},
                    self.interval, joins());
        }
        if (auto const pause = parts_.tolerated_pause)
            require_option(*pause >= 3 * self.interval && *pause <= 100 * self.interval,
                           "heartbeats_options::tolerated_pause", *pause,
                           "at least 3 and at most 100 times `interval`");
        parts_.detector->protocol = std::make_unique<observer_core>(
            observer_core::settings{self.cluster, self.node, boot, self.interval,
                                    parts_.tolerated_pause, join.peers_max, join.forget_after},
            view().options());
        parts_.sender->has_schedule = false;
    }

    // A listed peer has got or lost an address.
    void list(endpoint const& at)
    {
        start_sending(at);
        add_seed(at);
    }
    void unlist(endpoint const& at)
    {
        stop_sending(at);
        protocol().remove_seed(to_node_address(at));
    }
    void add_seed(endpoint const& at)
    {
        protocol().add_seed(to_node_address(at), this->world_.now());
        parts_.detector->settle();
    }
    // Two peers may have one address for a while, such as when they swap theirs. Heartbeats go there
    // until neither has it.
    void start_sending(endpoint const& at)
    {
        receivers_.insert(at);
        if (parts_.sender->has_schedule)
            parts_.sender->add_listener(at);
    }
    void stop_sending(endpoint const& at)
    {
        if (auto const found = receivers_.find(at); found != receivers_.end())
            receivers_.erase(found);
        if (!receivers_.contains(at))
            parts_.sender->remove_listener(at);
    }

    void handle_closed_port(endpoint const& at)
    {
        std::vector<node_id> listed_there;
        for (auto const& [node, listed] : listed_)
            if (listed == at || peer_names_->is_at(node, at))
                listed_there.push_back(node);
        parts_.detector->handle_closed_port(to_node_address(at), listed_there);
    }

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
            auto const v = view().evidence(node, now);
            return v && v->cause != peer_cause::left;
        };
        if (is_steady || !is_missed()) // A new peer needs a moment for its first heartbeat.
            heard_at_ = now;
        // So messages from before its restart can still be on their way.
        if (is_own && boot != parts_.sender->boot() && now - opened_at_ > std::chrono::seconds(1))
            twin_heard_at_ = now;
    }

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
        return view().status(node) == peer_status::up
                   ? view().evidence(node, this->world_.now())->boot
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
        for (auto const node : view().peers()) {
            if (view().status(node) == peer_status::up && !parts_.has_observers)
                return; // The program reports it with hear().
            misses_peer |= view().evidence(node, now)->cause != peer_cause::left;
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
                if (!parts_.on_problem)
                    print_changes(before);
            }
            plan_report(std::chrono::seconds(unreported_.empty() ? 1 : 0));
            if (!unreported_.empty())
                parts_.on_problem(unreported_.extract(unreported_.begin()).value());
        });
    }

    void print_changes(std::set<std::string> const& before)
    {
        auto const node = "node " + std::to_string(parts_.self.node);
        for (auto const& problem : std::exchange(unreported_, {}))
            print_problem(node, "problem: " + problem);
        for (auto const& problem : before)
            if (!noticed_.contains(problem))
                print_problem(node, "no longer true: " + problem);
    }

    roster_parts parts_;
    node_address own_;
    endpoint announced_;
    alarm<World> report_timer_;
    std::shared_ptr<host_addresses> peer_names_, seed_names_;
    id_map<node_id, std::optional<endpoint>> listed_; // without an endpoint if listed by name
    std::set<node_id> expected_;                      // listed without an address
    std::vector<node_address> seeds_;                 // without the listed peers
    std::multiset<endpoint> receivers_;
    std::optional<node_address> own_seed_;
    std::string seeds_text_;
    std::set<std::string> noticed_, unreported_; // problems
    time_point opened_at_{}, heard_at_{}, called_at_{};
    std::optional<time_point> refused_at_, twin_heard_at_, other_protocol_heard_at_;
    std::uint64_t refusals_ = 0;
    bool is_open_ = false;
};

template <class World>
std::shared_ptr<roster_engine> make_roster_engine(World const& world, roster_parts parts)
{
    auto made = new_shared<roster<World>>(world, std::move(parts));
    made->connect();
    return made;
}

} // namespace perdure::detail

#endif
