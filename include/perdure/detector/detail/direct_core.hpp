// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_DIRECT_CORE_HPP
#define PERDURE_DETECTOR_DETAIL_DIRECT_CORE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/detail/address_book.hpp>
#include <perdure/detector/detail/any_monitor.hpp>
#include <perdure/detector/detail/detector_protocol.hpp>
#include <perdure/detector/detail/encoded_description.hpp>
#include <perdure/detector/detail/hearing_pace.hpp>
#include <perdure/detector/detail/protocol_output.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The protocol in which each node sends to every peer, and judges alone: docs/protocols/heartbeat.md.
 *
 * A monitor judges, and an address_book learns the peers of a node that joins. The heartbeats leave on
 * the sender's own schedule, so this core only reports where they must go.
 */
class direct_core final : public detector_protocol {
public:
    /// As the core of a basic_detector, which only listens.
    explicit direct_core(std::unique_ptr<any_monitor> m) : monitor_(std::move(m)) {}

    /// Makes it the core of a basic_heartbeats. Call it before the first input.
    void become_member(address_book::settings const& s, std::chrono::microseconds interval,
                       bool joins)
    {
        book_.emplace(s, *monitor_);
        interval_ = interval;
        joins_ = joins;
    }

    bool add_peer(node_id node, std::chrono::microseconds interval, time_point now) override
    {
        bool const is_new = monitor_->add_peer(node, now, interval);
        if (is_new && interval.count() != 0)
            paces_[node] = hearing_pace(interval);
        return is_new;
    }
    bool remove_peer(node_id node) override
    {
        unlearn(node);
        if (book_)
            book_->erase(node);
        has_address_.erase(node);
        descriptions_.erase(node);
        paces_.erase(node);
        return monitor_->remove_peer(node);
    }
    bool hear(node_id node, time_point now) override
    {
        if (auto const known = monitor_->evidence(node, now)) {
            auto& pace = paces_[node];
            pace.learn(*known);
            monitor_->handle_heartbeat(pace.next_heartbeat(node, *known), now);
        }
        return true;
    }
    any_monitor* monitor() override { return monitor_.get(); }

    void start(node_address const& at, time_point now) override
    {
        has_left_ = false;
        book_->announce(at);
        if (joins_)
            next_round_ = now;
    }
    void stop() override { next_round_.reset(); }
    void leave() override { has_left_ = true; }
    void describe(std::string, time_point) override {} // The sender puts it into each heartbeat.
    bool list(node_id node, bool has_address, time_point now) override
    {
        if (!monitor_->add_peer(node, now, interval_) && !monitor_->status(node))
            return false;
        if (has_address) // The listed address replaces a learned one.
            unlearn(node);
        has_address_[node] = has_address;
        return true;
    }
    void add_seed(node_address const& at, time_point now) override
    {
        book_->add_seed(at);
        if (next_round_ && is_alone())
            next_round_ = now;
    }
    void remove_seed(node_address const& at) override { book_->remove_seed(at); }

    void handle_heartbeats(std::span<heartbeat const> batch,
                           std::span<std::string_view const> descriptions, time_point now) override
    {
        taken_.clear();
        std::copy_if(batch.begin(), batch.end(), std::back_inserter(taken_),
                     [&](heartbeat const& h) { return takes(h, now); });
        monitor_->handle_heartbeats(taken_, now);
        for (std::size_t i = 0; book_ && i != batch.size(); ++i) {
            if (book_->handle_heartbeat(batch[i], now))
                follow_book(now);
            take_description(batch[i], descriptions[i], now);
        }
    }
    void handle_message(join_message const& m, node_address const& source, time_point now) override
    {
        if (!next_round_)
            return;
        book_->handle_message(m, source, now);
        follow_book(now);
    }
    void handle_message(observer_message const&, node_address const&, time_point) override {}
    void handle_closed_port(node_address const& at, std::span<node_id const> listed_there,
                            time_point now) override
    {
        for (auto const node : listed_there)
            monitor_->handle_closed_port(node, now);
        for (auto const& [node, peer] : learned_)
            if (learned_address(node) == at)
                monitor_->handle_closed_port(node, now);
    }
    void handle_overflow(time_point now) override { monitor_->handle_overflow(now); }
    void handle_timeout(time_point now) override
    {
        monitor_->handle_timeout(now);
        if (!next_round_ || now < *next_round_)
            return;
        next_round_ = now + std::chrono::seconds(1);
        book_->handle_round(now);
        follow_book(now);
    }
    bool wants_drain() const override { return monitor_->wants_drain(); }
    void handle_drained(time_point now) override { monitor_->handle_drained(now); }

    protocol_output take_output() override { return std::exchange(output_, {}); }
    std::optional<peer_event> poll_event() override { return monitor_->poll_event(); }
    std::optional<time_point> next_deadline() const override
    {
        auto const next = monitor_->next_deadline();
        return next_round_ ? (std::min)(*next_round_, next.value_or(*next_round_)) : next;
    }

    peer_view const& view() const override { return *monitor_; }
    // Nodes repeat their leave. That must neither admit one again after its removal, nor count as
    // life of its boot, which would keep a successor with an earlier clock down.
    bool takes(heartbeat const& h, time_point now) const override
    {
        if (!h.leaving)
            return true;
        auto const v = monitor_->evidence(h.node, now);
        return v ? v->cause != peer_cause::left || v->boot != h.boot
                 : !monitor_->options().admit_unknown;
    }
    bool observes(node_id) const override { return true; }
    std::string_view description(node_id node) const override
    {
        auto const found = descriptions_.find(node);
        return found == descriptions_.end() ? std::string_view() : found->second;
    }
    std::optional<node_address> learned_address(node_id node) const override
    {
        return book_->address(node);
    }
    bool is_alone() const override { return book_->is_alone(); }
    std::uint64_t joins_refused() const override { return book_->refused(); }

private:
    struct learned_peer {
        std::optional<node_address> at; // None while its heartbeats are paused.
        bool is_transient = false;      // The program did not ask to watch it.
    };

    void take_description(heartbeat const& h, std::string_view text, time_point now)
    {
        if (text == description(h.node) || !is_description(text))
            return;
        // A late heartbeat has an old description.
        if (auto const v = monitor_->evidence(h.node, now);
            v && v->boot == h.boot && v->last_sequence == h.sequence) {
            descriptions_[h.node] = text;
            output_.redescribed.push_back(h.node);
        }
    }

    void follow_book(time_point now)
    {
        auto effects = book_->take_effects();
        for (auto const node : effects.forgotten)
            if (unlearn(node) && !has_address_.contains(node)) {
                remove_peer(node);
                output_.released.push_back(node);
            }
        for (auto const node : effects.paused)
            pause(node);
        for (auto const& n : effects.learned)
            learn(n, now);
        if (!has_left_) // Its successor may have the same id.
            for (auto& message : effects.messages)
                output_.join_messages.push_back(std::move(message));
    }
    void learn(located_node const& n, time_point now)
    {
        if (auto const listed = has_address_.find(n.node);
            listed != has_address_.end() && listed->second)
            return;
        bool const is_transient = unlearn(n.node) || monitor_->add_peer(n.node, now, interval_) ||
                                  monitor_->options().admit_unknown;
        learned_[n.node] = {n.at, is_transient};
        output_.receivers.push_back({n.at, true});
    }
    void pause(node_id node)
    {
        if (auto const found = learned_.find(node); found != learned_.end() && found->second.at)
            output_.receivers.push_back({*std::exchange(found->second.at, std::nullopt), false});
    }
    // Returns whether the peer was learned, and is transient.
    bool unlearn(node_id node)
    {
        pause(node);
        auto const found = learned_.find(node);
        if (found == learned_.end())
            return false;
        bool const is_transient = found->second.is_transient;
        learned_.erase(found);
        return is_transient;
    }

    std::unique_ptr<any_monitor> monitor_;
    id_map<node_id, hearing_pace> paces_;
    std::vector<heartbeat> taken_; // The buffer of handle_heartbeats().
    protocol_output output_;

    // Only for a member:
    std::optional<address_book> book_;
    std::chrono::microseconds interval_{};
    std::optional<time_point> next_round_; // None unless the node is open, and joins.
    id_map<node_id, bool> has_address_;    // Of each listed peer.
    id_map<node_id, learned_peer> learned_;
    id_map<node_id, std::string> descriptions_;
    bool joins_ = false, has_left_ = false;
};

} // namespace perdure::detail

#endif
