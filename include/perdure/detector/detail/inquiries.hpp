// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_INQUIRIES_HPP
#define PERDURE_DETECTOR_DETAIL_INQUIRIES_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/detail/member_table.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/observer_outbox.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Finds out whether a node is dead (indirect probing), as its observer and as a witness for others.
 *
 * An inquiry probes the node in rounds of half an interval, and asks three witnesses to do the same.
 * Any answer ends it. A witness counts its own unanswered probes, so a deaf observer cannot take lost
 * answers for silence.
 *
 * Invariants:
 *   1. a verdict of silence needs the whole wait, and two witnesses. One suffices if the fleet has no
 *      more, or after twice the wait;
 *   2. "port unreachable" replaces the wait only after a round without an answer, and only if as
 *      many witnesses got it too;
 *   3. a verdict without a witness is not spread. It comes after the wait if the fleet has no third
 *      node, and otherwise after four times the wait, so every inquiry ends;
 *   4. at most errands_max errands exist, and inquiries_max inquiries besides those about subjects.
 */
class inquiries {
public:
    inquiries(member_table& table, observer_outbox& outbox, std::chrono::nanoseconds interval)
        : table_(&table), outbox_(&outbox), interval_(interval)
    {
    }

    /// Sends the first probe. Returns false if the node has an inquiry already, or is not up.
    bool begin(node_id node, time_point now)
    {
        auto const* const m = table_->find(node);
        if (!m || !m->is_up() || open_.contains(node))
            return false;
        open_[node] = {++numbers_, m->fact.version, now + interval_ / 2};
        outbox_->probe(m->fact);
        return true;
    }
    bool begin_if_room(node_id node, time_point now)
    {
        return open_.size() < inquiries_max && begin(node, now);
    }
    /// Whether the node has left a probe unanswered for a whole round.
    bool is_overdue(node_id node) const
    {
        auto const found = open_.find(node);
        return found != open_.end() && found->second.rounds != 0;
    }
    void clear()
    {
        open_.clear();
        errands_.clear();
    }

    /// Precondition: the message is a sign of life of its sender.
    void hear(observer_message const& message)
    {
        auto const node = message.node;
        if (std::find(recent_.begin(), recent_.end(), node) == recent_.end())
            recent_[heard_++ % recent_.size()] = node;
        if (!proves_hearing(message.kind))
            return;
        auto* const m = table_->find(node);
        if (auto const ended = open_.find(node); ended != open_.end()) {
            if (m && ended->second.is_port_closed && ended->second.version == m->fact.version)
                m->has_outlived_closed_port = true;
            open_.erase(ended);
        }
        // A successor whose clock was set back proves nothing about the process that was asked for.
        for (auto at = errands_.lower_bound({node, 0});
             at != errands_.end() && at->first.first == node;)
            if (message.version < at->second.version) {
                ++at;
            } else {
                testify(node, at->second, witness_finding::alive);
                at = errands_.erase(at);
            }
    }

    void handle_closed_port(node_address const& at)
    {
        auto const is_there = [&](node_id node) {
            auto const* const m = table_->find(node);
            return m && m->fact.at == at && !m->has_outlived_closed_port;
        };
        for (auto& [node, q] : open_)
            if (is_there(node) && is_current(node, q) && !std::exchange(q.is_port_closed, true))
                ask_witnesses(node, q);
        for (auto const& [ends, e] : errands_)
            if (is_there(ends.first))
                testify(ends.first, e, witness_finding::port_closed);
    }

    void handle_ask(observer_message const& ask, time_point now)
    {
        auto const& asked = ask.facts[0];
        auto const node = asked.node;
        if (node == table_->self().node)
            return;
        // After a deployment, no witness may ever have known the node. So the ask's fact suffices.
        auto const* const m = table_->find(node);
        auto const& f = m && m->is_known && m->fact.version >= asked.version ? m->fact : asked;
        errand const fresh{ask.at, ask.inquiry, asked.version, now};
        if (f.state != fact_state::up)
            return testify(node, fresh,
                           f.state == fact_state::port_closed ? witness_finding::port_closed
                                                              : witness_finding::silent);
        if (errands_.size() >= errands_max && !errands_.contains({node, ask.node}))
            return;
        auto& e = errands_.try_emplace({node, ask.node}, fresh).first->second;
        if (e.inquiry != ask.inquiry) {
            e = fresh;
        } else if (now - e.probed_at >= interval_ / 4) { // Asks arrive together after a stall.
            ++e.unanswered;
            e.probed_at = now;
        }
        outbox_->probe(f);
        testify(node, e,
                e.unanswered >= witness_probes ? witness_finding::silent
                                               : witness_finding::undecided);
    }

    void handle_testimony(observer_message const& m)
    {
        auto const found = open_.find(m.subject);
        if (found == open_.end() || found->second.number != m.inquiry)
            return;
        if (m.finding == witness_finding::alive) {
            open_.erase(found);
            return;
        }
        for (auto& w : found->second.witnesses)
            if (w.node == m.node)
                w = {w.node, (std::max)(w.finding, m.finding), 0};
    }

    time_point next_deadline() const
    {
        auto next = (time_point::max)();
        for (auto const& [node, q] : open_)
            next = (std::min)(next, q.next_round);
        return next;
    }
    void handle_timeout(time_point now)
    {
        std::erase_if(errands_,
                      [&](auto const& e) { return now - e.second.probed_at > 4 * interval_; });
        for (auto& [node, q] : open_) {
            if (q.next_round > now || !is_current(node, q))
                continue;
            // After a stall, the next round still leaves time for an answer.
            ++q.rounds;
            q.next_round = (std::max)(q.next_round + interval_ / 2, now + interval_ / 4);
            outbox_->probe(table_->find(node)->fact);
            ask_witnesses(node, q);
        }
    }

    /// Ends the inquiries that are decided, and returns the verdicts that the fleet must learn.
    std::vector<node_fact> take_verdicts(std::chrono::nanoseconds tolerated_pause, time_point now)
    {
        // The table holds a verdict back for the last interval.
        auto const round = interval_ / 2;
        wait_ = (tolerated_pause - interval_ + round - std::chrono::nanoseconds(1)) / round;
        std::vector<node_fact> verdicts;
        open_.erase_if([&](auto const& entry) {
            auto const& [node, q] = entry;
            if (!is_current(node, q))
                return true;
            auto const state = judge(q);
            // Links that work in only one direction can leave a node with peers, but no witness.
            if (state == fact_state::up && q.rounds < 4 * wait_)
                return false;
            auto& m = *table_->find(node);
            if (state == fact_state::up || table_->peers_up() == 1) {
                table_->lose(m, state == fact_state::port_closed, now);
                return true;
            }
            verdicts.push_back({node, m.fact.version, state, m.fact.at});
            for (auto const& w : q.witnesses) // This node's observers may have failed too.
                if (auto const* const to = w.node ? table_->find(*w.node) : nullptr;
                    to && to->is_up())
                    outbox_->tell(to->fact.at, verdicts.back());
            return true;
        });
        return verdicts;
    }

private:
    static constexpr std::size_t inquiries_max = 64, errands_max = 256;
    // With 10 % loss, a live node leaves so many probes of two witnesses unanswered once in 20 000 times.
    static constexpr int witness_probes = 3;

    struct witness {
        std::optional<node_id> node;
        witness_finding finding = witness_finding::undecided;
        int unanswered = 0; // asks
    };
    struct inquiry {
        std::uint32_t number = 0;
        node_version version{};
        time_point next_round{};
        std::int64_t rounds = 0;
        bool is_port_closed = false;
        std::array<witness, 3> witnesses{};
    };
    /// A witness's part of another node's inquiry.
    struct errand {
        node_address observer;
        std::uint32_t inquiry = 0;
        node_version version{};
        time_point probed_at{};
        int unanswered = 0; // probes
    };

    bool is_current(node_id node, inquiry const& q) const
    {
        auto const* const m = table_->find(node);
        return m && m->is_up() && m->fact.version == q.version;
    }

    /// `up` while the inquiry is undecided.
    fact_state judge(inquiry const& q) const
    {
        auto const others = static_cast<std::ptrdiff_t>(table_->peers_up()) - 1;
        auto const needed = std::min<std::ptrdiff_t>(q.rounds >= 2 * wait_ ? 1 : 2, others);
        auto const agree = [&](witness_finding least) {
            return std::count_if(q.witnesses.begin(), q.witnesses.end(),
                                 [&](witness const& w) { return w.finding >= least; }) >= needed;
        };
        if (q.is_port_closed && q.rounds >= (others == 0 ? witness_probes : 1) &&
            agree(witness_finding::port_closed))
            return fact_state::port_closed;
        return q.rounds >= wait_ && agree(witness_finding::silent) ? fact_state::silent
                                                                   : fact_state::up;
    }

    void ask_witnesses(node_id node, inquiry& q)
    {
        for (auto& w : q.witnesses) {
            auto const* m = w.node ? table_->find(*w.node) : nullptr;
            bool const is_silent = w.unanswered >= 2; // It may have failed together with the node.
            if (is_silent)
                std::replace(recent_.begin(), recent_.end(), w.node, std::optional<node_id>());
            if (!m || !m->is_up() || is_silent) {
                w = {};
                m = choose_witness(node, q);
            }
            if (!m)
                continue;
            w.node = m->fact.node;
            ++w.unanswered;
            outbox_->tell(observer_kind::ask, m->fact.at, {&table_->find(node)->fact, 1}).inquiry =
                q.number;
        }
    }
    // Nodes that were heard lately come first, because most others may be cut off.
    fleet_member const* choose_witness(node_id node, inquiry const& q)
    {
        auto const fits = [&](fleet_member const* m) {
            return m && m->is_up() && m->fact.node != node &&
                   std::none_of(q.witnesses.begin(), q.witnesses.end(),
                                [&](witness const& w) { return w.node == m->fact.node; });
        };
        auto const first = static_cast<std::size_t>(outbox_->random() % recent_.size());
        for (std::size_t i = 0; i != recent_.size(); ++i)
            if (auto const& id = recent_[(first + i) % recent_.size()];
                id && fits(table_->find(*id)))
                return table_->find(*id);
        auto const* m = table_->next_up(outbox_->random());
        for (std::size_t tries = 0; m && tries <= q.witnesses.size(); ++tries) {
            if (fits(m))
                return m;
            m = table_->next_up(member_table::key_of(m->fact.node) + 1);
        }
        return nullptr;
    }

    void testify(node_id node, errand const& e, witness_finding finding)
    {
        auto& m = outbox_->send(observer_kind::testimony, e.observer);
        m.inquiry = e.inquiry;
        m.subject = node;
        m.finding = finding;
    }

    member_table* table_;
    observer_outbox* outbox_;
    std::chrono::nanoseconds interval_;
    id_map<node_id, inquiry> open_;
    std::map<std::pair<node_id, node_id>, errand> errands_; // by subject and observer
    std::array<std::optional<node_id>, 8> recent_{};
    std::int64_t wait_ = 0; // in rounds
    std::size_t heard_ = 0;
    std::uint32_t numbers_ = 0;
};

} // namespace perdure::detail

#endif
