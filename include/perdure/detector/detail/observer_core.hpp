// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_CORE_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detector/detail/absent_nodes.hpp>
#include <perdure/detector/detail/heartbeat_schedule.hpp>
#include <perdure/detector/detail/inquiries.hpp>
#include <perdure/detector/detail/member_table.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/observer_outbox.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The core of a detector with constant load: docs/protocols/observers.md.
 *
 * Four hash rings give each node four observers, as in Rapid (Suresh et al., 2018), and the node sends
 * each interval's heartbeat to the next of them. A missing heartbeat only begins an inquiry. Verdicts
 * and refutations follow SWIM (Das et al., 2002), but each node passes them on at once, to its
 * observers. Digests reveal what was lost, and a pull repairs it.
 *
 * Invariants:
 *   1. only this node changes its own fact, and each change raises its version or its state;
 *   2. a verdict that this node spreads has a witness;
 *   3. an old verdict, from a page or from a node that is down here, only begins an inquiry;
 *   4. waits are counted in rounds and slots, so this node's own stall convicts nobody.
 */
class observer_core {
public:
    struct settings {
        cluster_id cluster = 0;
        node_id node = 0;
        boot_id boot = 0;
        std::chrono::nanoseconds interval{};
        std::optional<std::chrono::nanoseconds> tolerated_pause{};
        std::size_t peers_max = 0;
        std::chrono::nanoseconds forget_after{};
    };

    observer_core(settings const& s, monitor_options const& o)
        : settings_(s),
          table_({.node = s.node, .version = {s.boot, s.boot}},
                 {s.interval, s.forget_after, s.peers_max}, o),
          outbox_(table_, s.cluster),
          inquiries_(table_, outbox_, s.interval),
          slots_(s.interval, {})
    {
    }

    bool is_started() const { return last_input_.has_value(); }
    member_table& table() { return table_; }
    member_table const& table() const { return table_; }
    observer_outbox::messages take_messages() { return outbox_.take(); }
    /// When another process last had this node's id.
    std::optional<time_point> twin_seen_at() const { return twin_seen_at_; }
    bool observes(node_id node) const
    {
        return std::any_of(watches_.begin(), watches_.end(),
                           [&](watch const& w) { return w.node == node; });
    }

    /// An address stays a seed until it has been removed as often as it was added.
    void add_seed(node_address const& at, time_point now)
    {
        seeds_.push_back(at);
        if (table_.peers_up() == 0)
            next_call_ = (std::min)(next_call_, now);
    }
    void remove_seed(node_address const& at)
    {
        if (auto const found = std::find(seeds_.begin(), seeds_.end(), at); found != seeds_.end())
            seeds_.erase(found);
    }

    /// Call it before the first input. After leave(), the node is back.
    void start(node_address const& at, time_point now)
    {
        if (last_input_)
            advance(now);
        last_input_ = now;
        slots_.set_interval(settings_.interval, now);
        next_call_ = next_news_ = now;
        if (auto own = table_.self(); own.at != at || has_left()) {
            own.at = at;
            own.state = fact_state::up;
            renew(own, own.version);
        }
    }
    void describe(std::string description, time_point now)
    {
        if (auto own = table_.self(); own.description != description) {
            own.description = std::move(description);
            renew(own, own.version);
            finish(now);
        }
    }
    /// The node then only follows the fleet. Its subjects hear of that too, in case a datagram is lost.
    void leave()
    {
        auto own = table_.self();
        own.state = fact_state::left;
        table_.set_self(own);
        inquiries_.clear();
        for (std::size_t r = 0; r != observer_rings; ++r)
            for (auto const* const m : {table_.ring(r).observer, table_.ring(r).subject})
                if (m)
                    outbox_.tell(m->fact.at, own);
    }

    /// Returns whether the message was a sign of life.
    bool handle_message(observer_message m, node_address const& source, time_point now)
    {
        auto const at = m.at.seen_from(source);
        if (!at || at->is_unspecified() || !at->is_valid() || m.node == settings_.node)
            return false;
        advance(now);
        if (now < listens_from_)
            return false;
        m.at = *at;
        for (auto& f : m.facts)
            if (f.node == m.node)
                f.at = *at;
        auto const own_version = table_.self().version;
        bool const is_fresh = hear(m, now);
        if (is_trusted(m)) // Others cannot be witnesses.
            silent_slots_ = 0;
        take_facts(m, is_fresh, now);
        reply(m, is_fresh, table_.self().version != own_version, now);
        finish(now);
        return is_fresh;
    }

    void handle_closed_port(node_address const& at, time_point now)
    {
        advance(now);
        inquiries_.handle_closed_port(at);
        finish(now);
    }

    time_point next_deadline() const
    {
        auto next = (std::min)(slots_.next_deadline(), next_call_);
        for (auto const& w : watches_)
            if (w.node)
                next = (std::min)(next, w.due);
        if (!unsent_.empty())
            next = (std::min)(next, next_news_);
        return (std::min)(
            {next, inquiries_.next_deadline(), table_.next_deadline().value_or(next)});
    }
    /// Whether handle_timeout() may report a node as down. Read the waiting messages before that.
    bool has_verdicts(time_point now) const
    {
        return (std::min)(inquiries_.next_deadline(),
                          table_.next_deadline().value_or((time_point::max)())) <= now;
    }
    void handle_timeout(time_point now)
    {
        advance(now);
        follow_rings(now);
        if (auto const slot = slots_.handle_timeout(now))
            handle_slot(*slot, now);
        for (auto& w : watches_)
            if (w.node && w.due <= now) {
                w.due = (std::max)(w.due + period(), now + settings_.interval);
                if (inquiries_.begin(*w.node, now))
                    outbox_.probe(*table_.find(*w.node));
            }
        inquiries_.handle_timeout(now);
        table_.handle_timeout(now);
        if (next_call_ <= now)
            call_strangers(now);
        finish(now);
    }

    /// The default is the shortest pause after which memberlist 0.5 reports a node as down.
    std::chrono::nanoseconds tolerated_pause() const
    {
        auto const nodes = static_cast<double>(table_.peers_up() + 1);
        auto const thousandths =
            1000 + static_cast<std::int64_t>(4000 * std::log10((std::max)(10.0, nodes)));
        return settings_.tolerated_pause.value_or(settings_.interval * thousandths / 1000);
    }

private:
    struct watch {
        std::optional<node_id> node;
        time_point due{};
    };
    static constexpr std::size_t datagrams_in_burst = 8, disputes_in_slot = 16;

    bool has_left() const { return table_.self().state == fact_state::left; }
    std::chrono::nanoseconds period() const
    {
        return settings_.interval * static_cast<int>(observer_rings);
    }
    std::chrono::nanoseconds patience() const { return period() + settings_.interval / 5; }
    // The verdicts of other senders may be old, or those of a process that another has replaced.
    bool is_trusted(observer_message const& m) const
    {
        auto const* const sender = table_.find(m.node);
        return sender && sender->is_up() && sender->fact.version.boot == m.version.boot;
    }

    // After a very long pause, the others may have forgotten nodes that are up here. Those must not return,
    // not even by their messages that have waited in the socket.
    void advance(time_point now)
    {
        if (now - *last_input_ > settings_.forget_after / 2 + period()) {
            table_.lose_all(now);
            listens_from_ = now + settings_.interval / 2;
        }
        last_input_ = now;
    }
    // Ends each input.
    void finish(time_point now)
    {
        for (auto const& verdict : inquiries_.take_verdicts(tolerated_pause(), now))
            learn(verdict, now);
        follow_rings(now);
        if (!unsent_.empty() && next_news_ <= now)
            send_news(now);
        PERDURE_COSTLY_ASSERT(table_.peers_count() > 100 || table_.check_invariants() == 0);
    }

    // ---- Facts

    void renew(node_fact own, node_version const& above)
    {
        own.version.incarnation = (std::max)(own.version, above).incarnation + 1;
        table_.set_self(std::move(own));
        unsent_.insert(settings_.node);
    }
    // A live process with this id and a later start is not contradicted, or the two would never stop.
    void take_own_fact(node_fact const& f, time_point now)
    {
        auto const& own = table_.self();
        if (has_left() || std::pair(f.version, f.state) <= std::pair(own.version, own.state) ||
            f.version.incarnation == UINT64_MAX)
            return;
        if (f.state == fact_state::up && f.version.boot != own.version.boot)
            twin_seen_at_ = now;
        else
            renew(own, f.version);
    }
    void learn(node_fact const& f, time_point now)
    {
        bool is_neighbour = false;
        for (std::size_t r = 0; r != observer_rings; ++r)
            for (auto const* const m : {table_.ring(r).observer, table_.ring(r).subject})
                is_neighbour |= m && m->fact.node == f.node;
        if (!table_.merge(f, now))
            return;
        unsent_.insert(f.node);
        if (is_neighbour && is_verdict(f)) // So that it can refute in time.
            outbox_.probe(*table_.find(f.node));
    }
    static bool is_verdict(node_fact const& f)
    {
        return f.state == fact_state::silent || f.state == fact_state::port_closed;
    }

    // Also takes the sender's own fact, so that its first message counts.
    bool hear(observer_message const& m, time_point now)
    {
        for (auto const& f : m.facts)
            if (f.node == m.node && !is_verdict(f))
                learn(f, now);
        auto* const sender = table_.find(m.node);
        if (!sender || !sender->is_known || m.version < sender->fact.version ||
            std::pair(m.version, m.sequence) <= sender->heard)
            return false;
        sender->heard = {m.version, m.sequence};
        // The first receiver may have seen an address that only it can reach.
        sender->fact.at = m.at;
        if (sender->is_lost && m.version == sender->fact.version)
            table_.set_lost(*sender, false, false, now);
        inquiries_.hear(*sender, m.kind);
        return true;
    }

    void take_facts(observer_message const& m, bool is_fresh, time_point now)
    {
        bool const is_page = m.kind == observer_kind::page;
        bool const is_current = m.kind == observer_kind::news && is_trusted(m);
        for (auto const& f : m.facts) {
            if (f.node == settings_.node) {
                take_own_fact(f, now);
                continue;
            }
            // A probe's second fact is about the node that had this address before.
            if (f.node == m.node || m.kind == observer_kind::probe ||
                m.kind == observer_kind::answer)
                continue;
            auto* const known = table_.find(f.node);
            if (is_fresh && known && known->is_lost && f.state == fact_state::up &&
                f.version == known->fact.version)
                table_.set_lost(*known, false, false, now);
            if (is_disputed(f) && !(is_verdict(f) && (is_current || has_left())))
                disputes_[member_table::key_of(f.node)] = {f.node, f.version, f.state, f.at};
            else if (is_page) // Passing it on would repeat the whole table for each new node.
                table_.merge(f, now);
            else
                learn(f, now);
        }
    }
    // One side has the node up. The other has a verdict that the node has not refuted, or has only
    // an earlier boot, whose clock was ahead.
    bool is_disputed(node_fact const& f) const
    {
        auto const* const m = table_.find(f.node);
        if (!m || !m->is_known)
            return false;
        if (is_verdict(f))
            return m->is_up() && f.version >= m->fact.version;
        if (f.state != fact_state::up || m->is_up() || f.version > m->fact.version)
            return false;
        return f.version.boot != m->fact.version.boot ||
               (f.version == m->fact.version && is_verdict(m->fact));
    }
    // The record for a process of this version. It must contradict another boot that is lost here.
    static std::optional<node_fact> record_for(fleet_member const* m, node_version const& receiver)
    {
        if (!m || !m->is_known)
            return std::nullopt;
        bool const is_replaced = m->is_lost && receiver.boot != m->fact.version.boot;
        return node_fact{m->fact.node, m->fact.version,
                         is_replaced ? fact_state::silent : m->fact.state, m->fact.at};
    }
    // The node itself settles a dispute, by its refutation or by its silence.
    void settle_disputes(time_point now)
    {
        auto next = disputes_.lower_bound(outbox_.random());
        for (std::size_t sent = 0; sent != disputes_in_slot && !disputes_.empty();) {
            if (next == disputes_.end())
                next = disputes_.begin();
            auto const f = next->second;
            next = disputes_.erase(next);
            if (!is_disputed(f))
                continue;
            auto const& m = *table_.find(f.node);
            if (is_verdict(f))
                outbox_.introduce(observer_kind::probe, m.fact.at, f);
            else
                outbox_.introduce(observer_kind::probe, f.at, record_for(&m, f.version));
            if (m.is_up())
                inquiries_.begin_if_room(f.node, now);
            ++sent;
        }
    }

    void send_news(time_point now)
    {
        std::vector<node_fact> facts;
        for (std::size_t bytes = 0;
             !unsent_.empty() && bytes < datagrams_in_burst * observer_message::fact_bytes_max;) {
            auto const node = unsent_.extract(unsent_.begin()).value();
            if (auto const* const m = table_.find(node); m ? !m->is_lost : node == settings_.node)
                bytes += facts.emplace_back(m ? m->fact : table_.self()).size();
        }
        std::set<node_id> told;
        for (std::size_t r = 0; r != observer_rings && !facts.empty(); ++r)
            if (auto const* const m = table_.ring(r).observer;
                m && told.insert(m->fact.node).second)
                outbox_.tell(observer_kind::news, m->fact.at, facts);
        next_news_ = now + settings_.interval / 10;
    }

    // ---- Replies and repair

    void reply(observer_message const& m, bool is_fresh, bool has_refuted, time_point now)
    {
        using enum observer_kind;
        auto const* const sender = table_.find(m.node);
        bool const is_current = is_trusted(m) && sender->fact.version == m.version;
        // An answer causes no probe, so two nodes never keep each other busy.
        if (m.kind == probe || has_refuted)
            outbox_.introduce(answer, m.at, record_for(sender, m.version));
        else if (!is_current && (m.kind == observer_kind::heartbeat || m.kind == ask))
            outbox_.introduce(probe, m.at, record_for(sender, m.version));

        if (m.kind == observer_kind::heartbeat)
            count_heartbeat(m, is_fresh, now);
        if (m.kind == pull && is_fresh)
            send_pages(m);
        if (!is_trusted(m))
            return;
        if (m.kind == ask && !has_left())
            inquiries_.handle_ask(m, now);
        if (m.kind == testimony && is_fresh)
            inquiries_.handle_testimony(m);
        if (m.kind == page && is_fresh && m.cursor && m.node == pulls_from_)
            request_pages(m, m.cursor, now);
        // News and pages are part of a change that is still spreading.
        if (m.kind < news && is_fresh && m.digest != table_.digest() && next_pull_ <= now)
            request_pages(m, std::nullopt, now);
    }
    void count_heartbeat(observer_message const& m, bool is_fresh, time_point now)
    {
        auto const* const sender = table_.find(m.node);
        auto& counters = table_.counters();
        ++(is_fresh                                      ? counters.accepted
           : !sender || !sender->is_known                ? counters.unknown_peer
           : m.version.boot != sender->fact.version.boot ? counters.old_boot
           : m.sequence == sender->heard.second          ? counters.duplicates
                                                         : counters.late);
        if (auto& w = watches_[m.ring]; is_fresh && w.node == m.node)
            w.due = now + patience();
    }

    void request_pages(observer_message const& from, std::optional<std::uint64_t> cursor,
                       time_point now)
    {
        auto& m = outbox_.send(observer_kind::pull, from.at);
        m.cursor = cursor;
        m.digests = table_.digests(
            std::clamp<std::size_t>(table_.peers_up() / 4, 1, observer_message::buckets_max));
        pulls_from_ = from.node;
        next_pull_ = now + 2 * settings_.interval;
    }
    void send_pages(observer_message const& request)
    {
        auto const own = table_.digests(request.digests.size());
        std::vector<node_fact> facts;
        std::size_t bytes = 0;
        auto next = table_.all().lower_bound(request.cursor.value_or(0));
        for (; next != table_.all().end() &&
               bytes < datagrams_in_burst * observer_message::fact_bytes_max;
             ++next) {
            auto const& [key, m] = *next;
            auto const bucket = member_table::bucket_of(key, own.size());
            if (m.is_known && !m.is_lost && own[bucket] != request.digests[bucket])
                bytes += facts.emplace_back(m.fact).size();
        }
        if (facts.empty())
            return;
        auto& last = outbox_.tell(observer_kind::page, request.at, facts);
        if (next != table_.all().end())
            last.cursor = next->first;
    }

    // ---- Timers

    void follow_rings(time_point now)
    {
        for (std::size_t r = 0; r != observer_rings; ++r) {
            auto const* const subject = has_left() ? nullptr : table_.ring(r).subject;
            auto& w = watches_[r];
            if (auto const node = subject ? std::optional(subject->fact.node) : std::nullopt;
                node != w.node) {
                // Nodes often fail together, so the next one is tested at once.
                auto const* const before = w.node ? table_.find(*w.node) : nullptr;
                bool const has_failed = before && is_verdict(before->fact);
                w = {node, has_failed ? now : now + patience() + settings_.interval};
            }
        }
    }

    void handle_slot(std::uint64_t slot, time_point now)
    {
        table_.set_tolerated_pause(tolerated_pause());
        // A node that hears nobody finds no witness. It stops its heartbeats, so the others convict it.
        auto const slots_max =
            2 * static_cast<std::int64_t>(observer_rings) + tolerated_pause() / settings_.interval;
        silent_slots_ = table_.peers_up() == 0 ? 0 : silent_slots_ + 1;
        if (silent_slots_ > slots_max) {
            table_.lose_all(now);
            follow_rings(now);
        }
        if (table_.peers_up() == 0)
            return;
        if (has_left()) { // Nobody sends it news, but an answer has a digest.
            outbox_.probe(*table_.next_up(outbox_.random()));
        } else {
            auto const ring = static_cast<std::uint8_t>(slot % observer_rings);
            auto& m = outbox_.send(observer_kind::heartbeat, table_.ring(ring).observer->fact.at);
            m.ring = ring;
            m.slot = slot;
        }
        settle_disputes(now);
    }

    // A seed or a node that is down may belong to another part of the fleet, or may have restarted.
    void call_strangers(time_point now)
    {
        next_call_ = now + std::chrono::milliseconds(500);
        table_.forget_old(now);
        bool const is_alone = table_.peers_up() == 0;
        if (is_alone || ++calls_ % 2 == 0)
            call_seeds(is_alone ? 3 : 1);

        // The fleet shares this work, so each node that is down gets about two calls a second in all.
        auto const down = table_.peers_count() - table_.peers_up();
        if (outbox_.random() % (table_.peers_up() + 1) >= down)
            return;
        absent_nodes absent;
        for (auto const& [key, m] : table_.all())
            if (m.is_known && m.status == peer_status::down)
                absent.add(m.fact.node, m.since, m.fact.state == fact_state::left);
        if (absent.size() != 0)
            outbox_.probe(*table_.find(absent.choose(absent_turn_++)));
    }
    void call_seeds(std::size_t count)
    {
        constexpr std::size_t tries_max = 8; // Each costs a search.
        for (auto tries = (std::min)(tries_max, seeds_.size()); tries != 0 && count != 0; --tries) {
            auto const& seed = seeds_[static_cast<std::size_t>(seed_turn_++ % seeds_.size())];
            auto const is_there = [&](auto const& entry) {
                return entry.second.is_up() && entry.second.fact.at == seed;
            };
            if (std::none_of(table_.all().begin(), table_.all().end(), is_there)) {
                outbox_.introduce(observer_kind::probe, seed, std::nullopt);
                --count;
            }
        }
    }

    settings settings_;
    member_table table_;
    observer_outbox outbox_;
    inquiries inquiries_;
    heartbeat_schedule slots_;
    std::array<watch, observer_rings> watches_{};
    std::set<node_id> unsent_;                    // Their facts are news.
    std::map<std::uint64_t, node_fact> disputes_; // by key
    std::vector<node_address> seeds_;
    std::optional<node_id> pulls_from_;
    std::optional<time_point> last_input_, twin_seen_at_;
    time_point next_news_ = (time_point::min)(), next_pull_ = (time_point::min)(), next_call_{};
    time_point listens_from_ = (time_point::min)();
    std::int64_t silent_slots_ = 0;
    // Each node begins at another place, so that they do not all call the same one.
    std::uint64_t calls_ = 0, seed_turn_ = outbox_.random() / 2, absent_turn_ = seed_turn_;
};

} // namespace perdure::detail

#endif
