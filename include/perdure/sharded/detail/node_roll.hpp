// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_ROLL_HPP
#define PERDURE_SHARDED_DETAIL_NODE_ROLL_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_link.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/recovery_plan.hpp>
#include <perdure/sharded/detail/roll_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/sharded/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The node behind a node_roll. Its functions must not destroy the roll.
class roll_host {
public:
    /// Without `survey` and `map`. Nothing if it cannot answer yet.
    virtual std::optional<roll_answer> answer_roll(member_id caller, bool wants_copies) const = 0;
    virtual void on_roll_answer(member_id from, roll_answer const&) = 0;

protected:
    ~roll_host() = default;
};

/* Asks other nodes directly, for the two things that must work without a planner:
 *
 *     a start      node --roll_call--> the nodes of its groups         see node_admission
 *     a recovery   caller --request--> decider --roll_call--> all      see recovery_plan
 *
 * Each answer brings the newer map. Messages may be lost, so each step repeats the open questions.
 */
template <class World>
class node_roll final : private peer_listener {
public:
    using verdict_function = shared_function<void(error_code, recovery_verdict const&)>;

    /// All arguments outlive this object. @param host  null in a client
    node_roll(World const& world, sharded_options const& options, node_link<World>& link,
              roll_host* host)
        : world_(world),
          options_(options),
          link_(link),
          host_(host),
          peers_(make_group_peers(world_, link_options(), *this))
    {
    }

    node_roll(node_roll const&) = delete;
    node_roll& operator=(node_roll const&) = delete;
    ~node_roll() = default;

    /// Precondition: the link is open.
    error_code open()
    {
        error_code ec;
        peers_->set_identity(link_.map() ? link_.map()->identity : 0);
        peers_->open(ec);
        return ec;
    }
    void stop(error_code why)
    {
        peers_->stop();
        for (auto const& r : std::exchange(requests_, {}))
            r.done(why, {});
    }
    bool is_busy() const noexcept { return !requests_.empty() || survey_; }

    /// Fetches the map of a node that has reported one of a later era.
    void ask(member_id id) { peers_->send(id, 0, encoded_call(0)); }

    /// `done` gets the verdict once the recovered groups work. @param is_wanted  false ends the wait
    void recover(node_ids lost, bool applies, shared_function<bool()> is_wanted,
                 verdict_function done)
    {
        std::ranges::sort(lost);
        lost.erase(std::ranges::unique(lost).begin(), lost.end());
        requests_.push_back({{world_.entropy() | 1U, std::move(lost), applies},
                             std::move(is_wanted),
                             std::move(done),
                             world_.now()});
    }

    /// @param asked  the nodes that the node_admission waits for
    void step(node_ids const& asked)
    {
        if (link_.map())
            peers_->set_identity(link_.map()->identity);
        if (survey_ && is_complete(*survey_))
            decide(*std::exchange(survey_, std::nullopt));
        std::erase_if(requests_, [this](auto const& r) { return has_ended(r); });
        asked_ = asked;
        auto const contacts = needed_contacts();
        bool const is_due = contacts != contacts_ || world_.now() >= next_repetition_;
        connect(contacts);
        if (!is_due)
            return;
        next_repetition_ = world_.now() + repetition_interval;
        for (auto const id : contacts_)
            send_questions(id);
    }

private:
    struct request {
        recovery_request message;
        shared_function<bool()> is_wanted;
        verdict_function done;
        time_point began;
        std::optional<recovery_verdict> verdict{};
    };
    struct survey {
        member_id caller = 0;
        recovery_request request;
        time_point began;
        copies_by_node found{};
    };

    static constexpr std::chrono::milliseconds repetition_interval{500};
    /// The time in which a running node answers.
    static constexpr std::chrono::seconds survey_time{3};

    replicated_options link_options() const
    {
        auto const& network = link_.peers().options();
        replicated_options o{
            .self = network.self, .group = name_within(options_, "roll"), .network = network};
        o.network.on_event = nullptr;
        o.connections = link_.connections();
        return o;
    }

    // -- questions

    member_id decider_of(request const& r) const
    {
        return link_.map() && !r.verdict ? recovery_decider(*link_.map(), r.message.lost) : 0;
    }
    node_ids needed_contacts() const
    {
        auto all = asked_;
        for (auto const& r : requests_)
            if (auto const id = decider_of(r))
                insert_node(all, id);
        if (survey_ || world_.now() < spreads_until_)
            for (auto const& n : link_.map()->nodes)
                insert_node(all, n.id);
        return all;
    }
    void connect(node_ids const& contacts)
    {
        for (auto const id : std::exchange(contacts_, contacts))
            if (!has_node(contacts, id))
                peers_->remove_peer(id);
        for (auto const id : contacts) {
            auto const* const listed = listed_node(options_, id);
            peers_->put_peer({id, link_.map()->node(id)->address},
                             listed ? listed->address : std::string());
        }
    }

    std::vector<std::byte> encoded_call(std::uint64_t survey_number) const
    {
        return roll_message::encode(
            roll_call{link_.map() ? link_.map()->version : 0, survey_number});
    }
    void send(member_id to, std::span<std::byte const> bytes)
    {
        if (to == options_.self)
            return message_received(to, bytes);
        peers_->send(to, 0, bytes);
    }
    void send_questions(member_id to)
    {
        if (has_node(asked_, to))
            send(to, encoded_call(0));
        for (auto const& r : requests_)
            if (decider_of(r) == to)
                send(to, roll_message::encode(r.message));
        if (survey_) // Again and again, because a copy may still believe in a leader that is gone.
            send(to, encoded_call(survey_->request.number));
        if (world_.now() < spreads_until_)
            send(to, encoded_call(0)); // A node with an older map calls back.
    }

    // -- the caller of a recovery

    bool has_ended(request const& r) const
    {
        auto const end = [&r](error_code ec) {
            r.done(ec, r.verdict.value_or(recovery_verdict()));
            return true;
        };
        auto const refuse = [&end](std::string why) {
            return end(explained(asio::error::invalid_argument, std::move(why)));
        };
        auto const& map = link_.map();
        if (!r.is_wanted())
            return true;
        if (r.verdict && !r.verdict->refusal.empty())
            return refuse(r.verdict->refusal);
        if (r.verdict) {
            auto const waits = [&map](auto const& one) { return map->pending_recovery(one.group); };
            return (r.verdict->version == 0 ||
                    (link_.is_current() && map->version >= r.verdict->version &&
                     std::ranges::none_of(map->recoveries, waits))) &&
                   end({});
        }
        auto const decider = decider_of(r);
        if (map && decider == 0)
            return refuse("to give up all nodes; restore a backup");
        auto const waited = world_.now() - r.began;
        if (map && waited > survey_time && decider != options_.self &&
            !connected_.contains(decider))
            return refuse(silence_refusal(decider));
        return waited > options_.patience + survey_time &&
               end(explained(errc::timed_out, "a recovery that no node has decided in time"));
    }

    // -- the decider

    void on_request(member_id from, peer_rights rights, recovery_request r)
    {
        auto const& map = link_.map();
        bool const is_node = rights == peer_rights::member && from < first_guest_id;
        if (!is_node && !(options_.remote_admin && rights >= peer_rights::admin))
            return send(from,
                        roll_message::encode(recovery_verdict{
                            r.number, "this process, which is no node of the cluster; make the "
                                      "call on a node, or set sharded_options::remote_admin"}));
        if (r.number == verdict_.number)
            return send(from, roll_message::encode(verdict_));
        if (!survey_ && r.number != 0 && map && recovery_decider(*map, r.lost) == options_.self)
            survey_ = survey{from, std::move(r), world_.now()};
    }

    bool is_complete(survey const& s) const
    {
        auto const is_open = [&](mapped_node const& n) {
            // A node that is connected may still be opening its copies.
            return !s.found.contains(n.id) &&
                   (world_.now() - s.began < (connected_.contains(n.id) || n.id == options_.self
                                                  ? options_.patience
                                                  : std::chrono::nanoseconds(survey_time)));
        };
        return std::ranges::none_of(link_.map()->nodes, is_open);
    }

    void decide(survey s)
    {
        auto const map = link_.map();
        auto const& lost = s.request.lost;
        if (recovery_decider(*map, lost) != options_.self)
            return; // An answer has brought a map with other nodes.
        for (auto const id : lost)
            if (connected_.contains(id))
                s.found[id];
        verdict_ = {s.request.number, objection_to_recovery(*map, lost, s.found)};
        if (verdict_.refusal.empty()) {
            std::erase_if(s.found, [&map](auto const& n) { return !map->node(n.first); });
            recovery_plan plan(*map, lost, s.found, world_.entropy());
            verdict_.continued = plan.continued;
            verdict_.missing = plan.missing;
            if (s.request.applies && !plan.continued.empty()) {
                verdict_.version = plan.map.version;
                link_.adopt(std::move(plan.map), true);
                spreads_until_ = world_.now() + survey_time;
            }
        }
        send(s.caller, roll_message::encode(verdict_));
    }

    // -- messages

    void on_call(member_id from, roll_call const& call)
    {
        auto const& map = link_.map();
        if (!map)
            return;
        if (era_of(call.version) > era_of(map->version))
            ask(from);
        auto a = host_->answer_roll(from, call.survey != 0);
        if (!a)
            return;
        a->survey = call.survey;
        if (call.version < map->version)
            a->map = link_.encoded_map();
        send(from, roll_message::encode(*a));
    }
    void on_answer(member_id from, roll_answer a)
    {
        if (auto map = node_message::decode<shard_map>(a.map);
            map && link_.map() && !link_.adopt(std::move(*map), false))
            return;
        host_->on_roll_answer(from, a);
        if (survey_ && a.survey == survey_->request.number)
            survey_->found[from] = std::move(a.copies);
    }

    void peer_connected(member_id id, std::uint64_t /*boot*/) override
    {
        connected_.insert(id);
        send_questions(id);
    }
    void peer_disconnected(member_id id) override { connected_.erase(id); }
    bool serves_clients() const override { return true; }
    void message_received(member_id from, std::span<std::byte const> bytes) override
    {
        if (from < first_guest_id) {
            if (auto const call = roll_message::decode<roll_call>(bytes); call && host_)
                return on_call(from, *call);
            if (auto a = roll_message::decode<roll_answer>(bytes); a && host_)
                return on_answer(from, std::move(*a));
            if (auto const verdict = roll_message::decode<recovery_verdict>(bytes))
                for (auto& r : requests_)
                    if (r.message.number == verdict->number)
                        r.verdict = verdict;
        }
        request_received(from, peer_rights::member, bytes);
    }
    void request_received(member_id from, peer_rights rights,
                          std::span<std::byte const> bytes) override
    {
        if (auto r = roll_message::decode<recovery_request>(bytes); r && host_)
            on_request(from, rights, std::move(*r));
    }

    World world_;
    sharded_options const& options_;
    node_link<World>& link_;
    roll_host* host_;
    std::shared_ptr<peer_engine> peers_;
    std::set<member_id> connected_;
    node_ids contacts_; ///< It dials them.
    node_ids asked_;
    time_point next_repetition_{};

    std::vector<request> requests_; ///< Of this process.
    std::optional<survey> survey_;
    recovery_verdict verdict_; ///< The last one, for a repeated request.
    time_point spreads_until_ = (time_point::min)();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
