// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DIRECT_ROSTER_HPP
#define PERDURE_DETECTOR_DETAIL_DIRECT_ROSTER_HPP

#include <perdure/detector/detail/address_book.hpp>
#include <perdure/detector/detail/encoded_description.hpp>
#include <perdure/detector/detail/roster_base.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The roster of a node that sends to every peer, and the driver of an address_book. A listed peer
/// keeps its listed address, if it has one.
template <class World>
class direct_roster final : public roster_base<World> {
    using base = roster_base<World>;
    using base::parts_, base::monitor;
    using endpoint = asio::ip::udp::endpoint;

public:
    direct_roster(World const& w, roster_parts p)
        : base(w, std::move(p)),
          book_({parts_.self.cluster, parts_.self.node, parts_.sender->boot(),
                 parts_.join.peers_max, parts_.join.forget_after,
                 std::chrono::seconds(5) + 3 * parts_.self.interval},
                monitor()),
          timer_(w)
    {
    }

    void close() override
    {
        is_joining_ = false;
        timer_.cancel();
        base::close();
    }
    // Peers send to a learned node only while they hear it, so such a node repeats its leave.
    void leave() override
    {
        constexpr int copies = 3;
        has_left_ = true;
        parts_.sender->announce_leave(copies);
        if (!is_joining_)
            parts_.sender->close();
    }
    void describe(std::string description) override
    {
        parts_.sender->description = std::move(description);
    }
    std::string_view description(node_id node) const override
    {
        auto const found = descriptions_.find(node);
        return found == descriptions_.end() ? std::string_view() : found->second;
    }
    bool observes(node_id) const override { return true; }
    std::uint64_t joins_refused() const override { return book_.refused(); }

    void receive(heartbeat const& h, std::string_view text) override
    {
        auto const now = this->world_.now();
        this->hear(h.node, h.boot, nullptr, true);
        if (book_.handle_heartbeat(h, now))
            act();
        if (text == description(h.node) || !is_description(text))
            return;
        // A late heartbeat has an old description.
        if (auto const v = monitor().evidence(h.node, now);
            v && v->boot == h.boot && v->last_sequence == h.sequence) {
            descriptions_[h.node] = text;
            parts_.detector->redescribed.insert(h.node);
        }
    }
    void receive(join_message const& m, endpoint const& source) override
    {
        if (!is_joining_)
            return;
        this->hear(m.sender.node, m.boot, &source, false);
        book_.handle_message(m, to_node_address(source), this->world_.now());
        act();
    }
    void receive(observer_message const&, endpoint const&) override
    {
        this->other_protocol_heard_at_ = this->world_.now();
    }
    void on_settling() override {}

private:
    struct learned_peer {
        std::optional<endpoint> at; // None while its heartbeats are paused.
        bool is_transient = false;  // The program did not ask to watch it.
    };

    void start() override
    {
        has_left_ = false;
        is_joining_ = parts_.join.enabled || !parts_.join.seeds.empty();
        if (!is_joining_)
            return;
        book_.announce(this->own_);
        plan_round({});
    }
    void add_seed(endpoint const& at) override
    {
        book_.add_seed(to_node_address(at));
        if (is_joining_ && book_.is_alone())
            plan_round({});
    }
    void remove_seed(endpoint const& at) override { book_.remove_seed(to_node_address(at)); }
    void list(endpoint const& at) override
    {
        start_sending(at);
        add_seed(at);
    }
    void unlist(endpoint const& at) override
    {
        stop_sending(at);
        remove_seed(at);
    }
    void on_listed(node_id node) override { unlearn(node); }
    void forget(node_id node) override
    {
        unlearn(node);
        book_.erase(node);
        descriptions_.erase(node);
    }
    bool is_alone() const override { return book_.is_alone(); }
    std::optional<node_address> learned_address(node_id node) const override
    {
        return book_.address(node);
    }
    void handle_closed_port(endpoint const& at) override
    {
        for (auto const node : monitor().peers())
            if (monitor().status(node) != peer_status::down && this->is_at(node, at))
                parts_.detector->handle_closed_port(node);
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

    void learn(node_id node, endpoint const& at)
    {
        if (this->is_listed(node))
            return;
        bool const is_transient =
            unlearn(node) || this->watch(node) || monitor().options().admit_unknown;
        learned_[node] = {at, is_transient};
        start_sending(at);
    }
    void pause(node_id node)
    {
        if (auto const found = learned_.find(node); found != learned_.end() && found->second.at)
            stop_sending(*std::exchange(found->second.at, std::nullopt));
    }
    // Returns whether the peer was learned, and is transient.
    bool unlearn(node_id node)
    {
        pause(node);
        auto const found = learned_.extract(node);
        return found && found.mapped().is_transient;
    }

    void plan_round(std::chrono::nanoseconds pause)
    {
        this->set(timer_, pause, [this] {
            book_.handle_round(this->world_.now());
            act();
            plan_round(std::chrono::seconds(1));
        });
    }
    void act()
    {
        auto const effects = book_.take_effects();
        for (auto const node : effects.forgotten)
            if (unlearn(node) && !this->is_expected(node))
                this->remove_peer(node);
        for (auto const node : effects.paused)
            pause(node);
        for (auto const& n : effects.learned)
            learn(n.node, to_endpoint(n.at));
        this->notice_refusals();
        std::array<std::byte, heartbeat_size_max> room;
        for (auto const& [to, m] : effects.messages)
            if (!has_left_) // Its successor may have the same id.
                parts_.sender->send_to(to_endpoint(to),
                                       encode_join_message(m, parts_.self.keys, room));
    }

    address_book book_;
    alarm<World> timer_;
    std::map<node_id, learned_peer> learned_;
    std::map<node_id, std::string> descriptions_;
    std::multiset<endpoint> receivers_;
    bool is_joining_ = false, has_left_ = false;
};

} // namespace perdure::detail

#endif
