// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_ROSTER_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_ROSTER_HPP

#include <perdure/detector/detail/observer_monitor.hpp>
#include <perdure/detector/detail/roster_base.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The roster of a node with observers, and the driver of an observer_core. Listed peers are seeds.
template <class World>
class observer_roster final : public roster_base<World> {
    using base = roster_base<World>;
    using base::parts_;
    using endpoint = asio::ip::udp::endpoint;

public:
    observer_roster(World const& w, roster_parts p) : base(w, std::move(p))
    {
        auto const& self = parts_.self;
        if (auto const pause = parts_.tolerated_pause)
            require_option(*pause >= 3 * self.interval && *pause <= 100 * self.interval,
                           "heartbeats_options::tolerated_pause", *pause,
                           "at least 3 and at most 100 times `interval`");
        auto made = std::make_unique<observer_monitor>(
            observer_core::settings{self.cluster, self.node, parts_.sender->boot(), self.interval,
                                    parts_.tolerated_pause, parts_.join.peers_max,
                                    parts_.join.forget_after},
            this->monitor().options());
        core_ = &made->core;
        parts_.detector->monitor = std::move(made);
        parts_.sender->has_schedule = false;
    }

    void leave() override
    {
        if (!this->is_open_)
            return;
        core_->leave();
        on_settling();
    }
    void describe(std::string description) override
    {
        core_->describe(std::move(description), this->world_.now());
        parts_.detector->settle();
    }
    std::string_view description(node_id node) const override
    {
        return core_->table().find(node)->fact.description;
    }
    bool observes(node_id node) const override { return core_->observes(node); }
    std::uint64_t joins_refused() const override { return core_->table().refused(); }

    void receive(heartbeat const&, std::string_view) override
    {
        this->other_protocol_heard_at_ = this->world_.now();
    }
    void receive(join_message const&, endpoint const&) override
    {
        this->other_protocol_heard_at_ = this->world_.now();
    }
    void receive(observer_message const& m, endpoint const& source) override
    {
        if (!this->is_open_)
            return;
        auto const now = this->world_.now();
        this->hear(m.node, m.version.boot, &source,
                   m.kind == observer_kind::heartbeat || m.kind == observer_kind::answer);
        bool const is_fresh = core_->handle_message(m, to_node_address(source), now);
        if (!is_fresh || m.kind != observer_kind::heartbeat || !core_->observes(m.node))
            return;
        heartbeat h{m.cluster, m.node, m.version.boot, m.sequence};
        if (m.progress) // The rate of the work needs the sender's time.
            h = {m.cluster, m.node,    m.version.boot, m.slot, parts_.self.interval,
                 false,     m.progress};
        heard_.insert(m.node);
        parts_.heard(h, now);
    }

    void on_settling() override
    {
        for (auto const node : core_->table().take_redescribed())
            parts_.detector->redescribed.insert(node);
        for (auto const node : core_->table().take_forgotten())
            parts_.detector->redescribed.erase(node);
        // A verdict on the work of a node that others now observe would never change.
        std::erase_if(heard_, [this](node_id node) {
            bool const has_moved = !core_->observes(node);
            if (has_moved)
                parts_.on_removed(node);
            return has_moved;
        });
        this->twin_heard_at_ = (std::max)(this->twin_heard_at_, core_->twin_seen_at());
        this->notice_refusals();
        std::array<std::byte, heartbeat_size_max> room;
        for (auto& [to, m] : core_->take_messages()) {
            if (m.kind == observer_kind::heartbeat && this->is_open_)
                m.progress = parts_.sender->progress();
            parts_.sender->send_to(to_endpoint(to),
                                   encode_observer_message(m, parts_.self.keys, room));
        }
    }

private:
    void start() override
    {
        core_->start(this->own_, this->world_.now());
        parts_.detector->settle();
    }
    void add_seed(endpoint const& at) override
    {
        core_->add_seed(to_node_address(at), this->world_.now());
        parts_.detector->settle();
    }
    void remove_seed(endpoint const& at) override { core_->remove_seed(to_node_address(at)); }
    bool is_alone() const override { return core_->table().peers_up() == 0; }
    std::optional<node_address> learned_address(node_id node) const override
    {
        auto const* const m = core_->table().find(node);
        return m && m->is_known ? std::optional(m->fact.at) : std::nullopt;
    }
    void handle_closed_port(endpoint const& at) override
    {
        core_->handle_closed_port(to_node_address(at), this->world_.now());
        parts_.detector->settle();
    }

    std::set<node_id> heard_; // The subjects whose heartbeats were passed on.
    observer_core* core_;     // The detector's engine owns it.
};

} // namespace perdure::detail

#endif
