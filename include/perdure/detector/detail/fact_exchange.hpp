// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_FACT_EXCHANGE_HPP
#define PERDURE_DETECTOR_DETAIL_FACT_EXCHANGE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/detail/inquiries.hpp>
#include <perdure/detector/detail/member_table.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/observer_outbox.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Gives all nodes the same facts (gossip and anti-entropy). observer_core defines the words.
 *
 * News floods the fleet in milliseconds, and is never repeated. A node that missed some has another
 * digest, and pulls pages. Whoever gets an outdated fact returns the newer one, because a pull alone
 * cannot show that a node has gone: the asked node may never have known it.
 *
 * Invariants:
 *   1. only this node changes its own fact, and each change raises its version or its state;
 *   2. this node passes on no fact about a node that is lost or doubted here;
 *   3. an old verdict, from a page or from a node that is down here, only begins an inquiry.
 */
class fact_exchange {
public:
    fact_exchange(member_table& table, observer_outbox& outbox, inquiries& open,
                  std::chrono::nanoseconds interval)
        : table_(&table), outbox_(&outbox), inquiries_(&open), interval_(interval)
    {
    }

    /// Whether the sender is up here. The verdicts of other senders may be old, or those of a process
    /// that another has replaced.
    bool is_trusted(observer_message const& m) const
    {
        auto const* const sender = table_->find(m.node);
        return sender && sender->is_up() && sender->fact.version.boot == m.version.boot;
    }
    /// The record for a process of this version. It must contradict another boot that is lost here.
    static std::optional<node_fact> record_for(fleet_member const* m, node_version const& receiver)
    {
        if (!m || !m->is_known)
            return std::nullopt;
        bool const is_replaced = m->is_lost && receiver.boot != m->fact.version.boot;
        return node_fact{m->fact.node, m->fact.version,
                         is_replaced ? fact_state::silent : m->fact.state, m->fact.at};
    }
    /// Whether another process has had this node's id since the last call.
    bool take_twin() { return std::exchange(has_met_twin_, false); }

    /// Replaces this node's fact with a version that wins over its own and over `above`.
    void renew(node_fact own, node_version const& above)
    {
        own.version.incarnation = (std::max)(own.version, above).incarnation + 1;
        unsent_.insert(own.node);
        table_->set_self(std::move(own));
    }
    /// Takes a fact about another node, and passes it on if it is new.
    void learn(node_fact const& f, time_point now)
    {
        bool is_neighbour = false;
        for (std::size_t r = 0; r != observer_rings; ++r)
            for (auto const* const m : {table_->ring(r).observer, table_->ring(r).subject})
                is_neighbour |= m && m->fact.node == f.node;
        if (!table_->merge(f, now))
            return;
        unsent_.insert(f.node);
        // The verdict has taken the node off the rings, so no news reaches it. It must refute in time.
        if (is_neighbour && f.is_verdict())
            outbox_->probe(table_->find(f.node)->fact);
    }

    /// Takes the facts about others than the sender. `is_fresh`: no later message of the sender has come.
    void take_facts(observer_message const& m, bool is_fresh, time_point now)
    {
        std::vector<node_fact> newer;
        std::size_t bytes = 0;
        for (auto const& f : m.facts) {
            if (f.node == table_->self().node) {
                take_own_fact(f);
                continue;
            }
            // A probe's second fact is about the node that had this address before.
            if (f.node == m.node || m.kind == observer_kind::probe ||
                m.kind == observer_kind::answer)
                continue;
            if (auto const* const known = table_->find(f.node);
                known && known->is_reliable() && known->fact.is_newer_than(f) &&
                bytes < observer_outbox::burst_bytes)
                bytes += newer.emplace_back(known->fact).size();
            // An ask is a question. Taking its fact would spread a node that is probably dead.
            if (m.kind != observer_kind::ask)
                take_fact(f, m, is_fresh, now);
        }
        // As a page, because a verdict among them may be old, such as that of a partition's other side.
        if (is_fresh && !newer.empty())
            outbox_->tell(observer_kind::page, m.at, newer);
    }

    /// Serves and continues pulls. Precondition: the message is fresh.
    void repair(observer_message const& m, time_point now)
    {
        if (m.kind == observer_kind::pull)
            send_pages(m);
        if (!is_trusted(m))
            return;
        if (m.kind == observer_kind::probe)
            note_prober(m.node, now);
        if (m.kind == observer_kind::page && m.cursor && m.node == pulls_from_)
            request_pages(m, m.cursor, now);
        // News and pages are part of a change that is still spreading, so their digests mean little.
        if (m.kind < observer_kind::news && m.digest != table_->digest() && next_pull_ <= now)
            request_pages(m, std::nullopt, now);
    }

    /// Call it in each interval. The node itself settles a dispute, by its refutation or by its silence.
    void settle_disputes(time_point now)
    {
        // After a partition, many nodes have the same disputes. Each begins at another one.
        auto next = disputes_.lower_bound(outbox_->random());
        for (std::size_t sent = 0; sent != disputes_in_slot && !disputes_.empty();) {
            if (next == disputes_.end())
                next = disputes_.begin();
            auto const f = next->second;
            next = disputes_.erase(next);
            if (!is_disputed(f))
                continue;
            auto const& m = *table_->find(f.node);
            if (f.is_verdict())
                outbox_->introduce(observer_kind::probe, m.fact.at, f);
            else
                outbox_->introduce(observer_kind::probe, f.at, record_for(&m, f.version));
            inquiries_->begin_if_room(f.node, now);
            ++sent;
        }
    }

    time_point next_deadline() const { return unsent_.empty() ? (time_point::max)() : next_news_; }
    /// Sends the news that is due. The short pause gathers the facts of a mass failure in few datagrams.
    void send_news(time_point now)
    {
        if (now < next_deadline())
            return;
        next_news_ = now + interval_ / 10;
        std::vector<node_fact> facts;
        for (std::size_t bytes = 0; !unsent_.empty() && bytes < observer_outbox::burst_bytes;) {
            auto const node = *unsent_.begin();
            unsent_.erase(unsent_.begin());
            if (auto const* const m = table_->find(node);
                m ? m->is_reliable() : node == table_->self().node)
                bytes += facts.emplace_back(m ? m->fact : table_->self()).size();
        }
        std::set<node_id> told;
        auto const tell = [&](fleet_member const* m) {
            if (!facts.empty() && m && m->is_up() && told.insert(m->fact.node).second)
                outbox_->tell(observer_kind::news, m->fact.at, facts);
        };
        for (std::size_t r = 0; r != observer_rings; ++r)
            tell(table_->ring(r).observer);
        // This node cannot see that an observer has died, but the next live node of that ring then
        // probes it. So the probers close the gaps that a mass failure leaves in the rings.
        for (auto const& p : probers_)
            if (now < p.until)
                tell(table_->find(p.node));
    }

private:
    struct prober {
        node_id node = 0;
        time_point until = (time_point::min)();
    };
    static constexpr std::size_t disputes_in_slot = 16;

    // A live process with this id and a later start is not contradicted, or the two would never stop.
    void take_own_fact(node_fact const& f)
    {
        auto const& own = table_->self();
        if (own.state == fact_state::left || !f.is_newer_than(own) ||
            f.version.incarnation == UINT64_MAX)
            return;
        if (f.state == fact_state::up && f.version.boot != own.version.boot)
            has_met_twin_ = true;
        else
            renew(own, f.version);
    }
    void take_fact(node_fact const& f, observer_message const& m, bool is_fresh, time_point now)
    {
        if (auto* const known = table_->find(f.node);
            is_fresh && known && f.state == fact_state::up && f.version == known->fact.version)
            table_->confirm(*known, now);
        // A node that has left gets no news and finds no witness, so it must believe pages.
        bool const is_believed = (m.kind == observer_kind::news && is_trusted(m)) ||
                                 table_->self().state == fact_state::left;
        if (is_disputed(f) && !(f.is_verdict() && is_believed))
            disputes_[member_table::key_of(f.node)] = {f.node, f.version, f.state, f.at};
        else if (m.kind ==
                 observer_kind::
                     page) // Passing it on would repeat the whole table for each new node.
            table_->merge(f, now);
        else
            learn(f, now);
    }
    // One side has the node up. The other has a verdict that the node has not refuted, or has only
    // an earlier boot, whose clock was ahead.
    bool is_disputed(node_fact const& f) const
    {
        auto const* const m = table_->find(f.node);
        if (!m || !m->is_known)
            return false;
        if (f.is_verdict())
            return m->is_up() && f.version >= m->fact.version;
        if (f.state != fact_state::up || m->is_up() || f.version > m->fact.version)
            return false;
        return f.version.boot != m->fact.version.boot ||
               (f.version == m->fact.version && m->fact.is_verdict());
    }

    // Such a node probes in each interval, and one probe may be lost.
    void note_prober(node_id node, time_point now)
    {
        auto const rank = [&](prober const& p) { return std::pair(p.node != node, p.until); };
        *std::min_element(probers_.begin(), probers_.end(), [&](prober const& a, prober const& b) {
            return rank(a) < rank(b);
        }) = {node, now + 3 * interval_};
    }

    void request_pages(observer_message const& from, std::optional<std::uint64_t> cursor,
                       time_point now)
    {
        auto& m = outbox_->send(observer_kind::pull, from.at);
        m.cursor = cursor;
        // With four nodes in a bucket, one missed fact costs a small pull and a small page.
        m.digests = table_->digests(
            std::clamp<std::size_t>(table_->peers_up() / 4, 1, observer_message::buckets_max));
        pulls_from_ = from.node;
        next_pull_ = now + 2 * interval_; // The pages should arrive before the next comparison.
    }
    void send_pages(observer_message const& request)
    {
        auto const own = table_->digests(request.digests.size());
        std::vector<node_fact> facts;
        std::size_t bytes = 0;
        auto next = table_->all().lower_bound(request.cursor.value_or(0));
        for (; next != table_->all().end() && bytes < observer_outbox::burst_bytes; ++next) {
            auto const& [key, m] = *next;
            auto const bucket = member_table::bucket_of(key, own.size());
            // Each new node would keep a tombstone for a new `forget_after`, so it would never expire.
            if (m.is_reliable() && !m.is_hidden && own[bucket] != request.digests[bucket])
                bytes += facts.emplace_back(m.fact).size();
        }
        if (facts.empty())
            return;
        auto& last = outbox_->tell(observer_kind::page, request.at, facts);
        if (next != table_->all().end())
            last.cursor = next->first;
    }

    member_table* table_;
    observer_outbox* outbox_;
    inquiries* inquiries_;
    std::chrono::nanoseconds interval_;
    std::set<node_id> unsent_;                  // Their facts are news.
    id_map<std::uint64_t, node_fact> disputes_; // by key
    std::array<prober, 2 * observer_rings> probers_{};
    std::optional<node_id> pulls_from_;
    time_point next_news_ = (time_point::min)(), next_pull_ = (time_point::min)();
    bool has_met_twin_ = false;
};

} // namespace perdure::detail

#endif
