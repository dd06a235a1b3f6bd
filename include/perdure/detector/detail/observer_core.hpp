// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_CORE_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detector/detail/absent_nodes.hpp>
#include <perdure/detector/detail/detector_protocol.hpp>
#include <perdure/detector/detail/fact_exchange.hpp>
#include <perdure/detector/detail/heartbeat_schedule.hpp>
#include <perdure/detector/detail/inquiries.hpp>
#include <perdure/detector/detail/member_table.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/observer_outbox.hpp>
#include <perdure/detector/detail/protocol_output.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The protocol with constant load: docs/protocols/observers.md.
 *
 * Four hash rings give each node four observers, as in Rapid (Suresh et al., 2018), and the node sends
 * each interval's heartbeat to the next of them. A missing heartbeat only begins an inquiry. Verdicts
 * and refutations follow SWIM (Das et al., 2002), but each node passes them on at once.
 *
 *   subject     a node that this one observes: its predecessor on a ring
 *   slot        one interval of this node's heartbeats. A round is half an interval of an inquiry
 *   inquiry     the probes by which an observer and its witnesses test a node (indirect probing)
 *   fact        a node's state, address and description, with a version that only that node raises
 *   verdict     the fact that a node is silent, or that its port is closed
 *   refutation  a higher version, by which a live node ends a verdict
 *   lost        down only here, because no witness could be asked
 *   doubted     up here, but not confirmed since this node's own pause
 *   news        facts that have just changed (gossip). A page has facts of any age (anti-entropy)
 *   dispute     another node has an old verdict about a node that is up here, or the reverse
 *
 * Invariants:
 *   1. a verdict that this node spreads has a witness;
 *   2. waits are counted in rounds and slots, so this node's own stall convicts nobody;
 *   3. a quiet node sends one datagram in an interval, whatever the size of the fleet.
 */
class observer_core final : public detector_protocol {
public:
    struct settings {
        cluster_id cluster = 0;
        node_id node = 0;
        boot_id boot = 0;
        std::chrono::microseconds interval{};
        std::optional<std::chrono::nanoseconds> tolerated_pause{};
        std::size_t peers_max = 0;
        std::chrono::nanoseconds forget_after{};
    };

    observer_core(settings const& s, monitor_options const& o)
        : settings_(s),
          interval_(s.interval),
          table_({.node = s.node, .version = {s.boot, s.boot}},
                 {interval_, startup_grace_for(o, interval_), s.forget_after, s.peers_max}, o),
          outbox_(table_, s.cluster),
          inquiries_(table_, outbox_, interval_),
          facts_(table_, outbox_, inquiries_, interval_),
          slots_(interval_, {})
    {
    }

    member_table const& table() const { return table_; }

    // ---- The program's calls

    bool add_peer(node_id node, std::chrono::microseconds, time_point now) override
    {
        return table_.list(node, now);
    }
    bool remove_peer(node_id node) override { return table_.remove(node); }
    bool hear(node_id, time_point) override { return false; } // One node's opinion does not count.
    any_monitor* monitor() override { return nullptr; }

    void start(node_address const& at, time_point now) override
    {
        advance(now);
        is_running_ = true;
        last_input_ = next_call_ = now;
        table_.restart_grace(now);
        slots_.set_interval(interval_, now);
        if (auto own = table_.self(); own.at != at || has_left()) {
            own.at = at;
            own.state = fact_state::up;
            facts_.renew(own, own.version);
        }
    }
    void stop() override { is_running_ = is_draining_ = false; }
    // The node then only follows the fleet. Its subjects hear of that too, in case a datagram is lost.
    void leave() override
    {
        if (!is_running_)
            return;
        auto own = table_.self();
        own.state = fact_state::left;
        table_.set_self(own);
        inquiries_.clear();
        for (std::size_t r = 0; r != observer_rings; ++r)
            for (auto const* const m : {table_.ring(r).observer, table_.ring(r).subject})
                if (m)
                    outbox_.tell(m->fact.at, own);
    }
    void describe(std::string description, time_point now) override
    {
        auto own = table_.self();
        if (own.description == description)
            return;
        own.description = std::move(description);
        facts_.renew(own, own.version);
        if (is_running_) {
            advance(now);
            finish(now);
        }
    }
    bool list(node_id node, bool, time_point now) override
    {
        return table_.list(node, now) || table_.status(node);
    }
    void add_seed(node_address const& at, time_point now) override
    {
        seeds_.push_back(at);
        if (is_alone())
            next_call_ = (std::min)(next_call_, now);
    }
    void remove_seed(node_address const& at) override
    {
        if (auto const found = std::find(seeds_.begin(), seeds_.end(), at); found != seeds_.end())
            seeds_.erase(found);
    }

    // ---- Datagrams and time

    void handle_heartbeats(std::span<heartbeat const>, std::span<std::string_view const>,
                           time_point) override
    {
    }
    void handle_message(join_message const&, node_address const&, time_point) override {}
    void handle_message(observer_message const& message, node_address const& source,
                        time_point now) override
    {
        auto const at = message.at.seen_from(source);
        if (!is_running_ || !at || at->is_unspecified() || !at->is_valid() ||
            message.node == settings_.node)
            return;
        advance(now);
        if (now < listens_from_)
            return;
        auto m = message;
        m.at = *at;
        for (auto& f : m.facts)
            if (f.node == m.node)
                f.at = *at;
        auto const own_version = table_.self().version;
        bool const is_fresh = hear_sender(m, now);
        if (proves_hearing(m.kind) && facts_.is_trusted(m)) // Others cannot be witnesses.
            silent_slots_ = 0;
        facts_.take_facts(m, is_fresh, now);
        reply(m, is_fresh, table_.self().version != own_version, now);
        finish(now);
    }
    void handle_closed_port(node_address const& at, std::span<node_id const>,
                            time_point now) override
    {
        if (!is_running_)
            return;
        advance(now);
        inquiries_.handle_closed_port(at);
        finish(now);
    }
    void handle_overflow(time_point) override {} // Lost datagrams only cause probes.

    void handle_timeout(time_point now) override
    {
        if (!is_running_)
            return;
        if (auto const late = now - (std::max)(*next_deadline(), *last_input_);
            late > table_.options().stall_tolerance) {
            ++table_.tally().stalls;
            table_.tally().stalled += late;
        }
        is_draining_ = next_verdict() <= now;
        if (!is_draining_)
            run_timers(now);
    }
    bool wants_drain() const override { return is_draining_; }
    void handle_drained(time_point now) override
    {
        if (std::exchange(is_draining_, false))
            run_timers(now);
    }

    // ---- Outputs and queries

    protocol_output take_output() override
    {
        protocol_output out;
        out.observer_messages = outbox_.take();
        out.heard = std::exchange(heard_, {});
        out.redescribed = table_.take_redescribed();
        out.has_met_twin = facts_.take_twin();
        // A verdict on the work of a node that others now observe would never change.
        for (auto next = heard_subjects_.begin(); next != heard_subjects_.end();)
            if (auto const node = *next++; !observes(node)) {
                heard_subjects_.erase(node);
                out.released.push_back(node);
            }
        return out;
    }
    std::optional<peer_event> poll_event() override { return table_.poll_event(); }
    std::optional<time_point> next_deadline() const override
    {
        if (!is_running_)
            return std::nullopt;
        auto next = (std::min)(
            {slots_.next_deadline(), next_call_, facts_.next_deadline(), next_verdict()});
        for (auto const& w : watches_)
            if (w.node)
                next = (std::min)(next, w.due);
        return next;
    }

    peer_view const& view() const override { return table_; }
    bool takes(heartbeat const&, time_point) const override { return false; }
    bool observes(node_id node) const override
    {
        return std::any_of(watches_.begin(), watches_.end(),
                           [&](watch const& w) { return w.node == node; });
    }
    std::string_view description(node_id node) const override
    {
        auto const* const m = table_.find_peer(node);
        return m ? m->fact.description : std::string_view();
    }
    std::optional<node_address> learned_address(node_id node) const override
    {
        auto const* const m = table_.find_peer(node);
        return m && m->is_known ? std::optional(m->fact.at) : std::nullopt;
    }
    bool is_alone() const override { return table_.peers_up() == 0; }
    std::uint64_t joins_refused() const override { return table_.refused(); }

private:
    /// The subject on one ring, and when its heartbeat is late.
    struct watch {
        std::optional<node_id> node;
        time_point due{};
    };
    static constexpr std::size_t doubts_in_slot = 16, pauses_in_row_max = 3;

    bool has_left() const { return table_.self().state == fact_state::left; }
    // The time between two heartbeats for one ring.
    std::chrono::nanoseconds period() const { return interval_ * static_cast<int>(observer_rings); }
    // A late heartbeat costs only a probe, so the margin can be small.
    std::chrono::nanoseconds patience() const { return period() + interval_ / 5; }
    // The default is the shortest pause after which memberlist reports a node as down.
    std::chrono::nanoseconds tolerated_pause() const
    {
        auto const nodes = static_cast<double>(table_.peers_up() + 1);
        auto const thousandths =
            1000 + static_cast<std::int64_t>(4000 * std::log10((std::max)(10.0, nodes)));
        return settings_.tolerated_pause.value_or(interval_ * thousandths / 1000);
    }
    time_point next_verdict() const
    {
        return (std::min)(inquiries_.next_deadline(),
                          table_.next_deadline().value_or((time_point::max)()));
    }

    // Begins each input. After a pause that the fleet does not tolerate, this node has been off the
    // rings and has missed news. Any node may have gone, even one whose messages wait in the socket.
    void advance(time_point now)
    {
        if (!last_input_)
            return;
        if (now - (std::max)(*last_input_, slots_.next_deadline()) > tolerated_pause())
            resume(now);
        last_input_ = now;
    }
    void resume(time_point now)
    {
        table_.doubt_all();
        bool const had_time_to_settle = *last_input_ - resumed_at_ > 2 * tolerated_pause();
        pauses_in_row_ = had_time_to_settle ? 1 : pauses_in_row_ + 1;
        resumed_at_ = now;
        // A loop that blocks again and again gets nearly all messages late. Without them it would be
        // deaf, and end no inquiry.
        if (pauses_in_row_ > pauses_in_row_max)
            return;
        inquiries_.clear();
        listens_from_ = now + interval_ / 2;
        next_call_ = (std::max)(next_call_, listens_from_); // Or the seed's answer is dropped.
        table_.restart_grace(now);
    }
    // Ends each input.
    void finish(time_point now)
    {
        for (auto const& verdict : inquiries_.take_verdicts(tolerated_pause(), now))
            facts_.learn(verdict, now);
        follow_rings(now);
        facts_.send_news(now);
        PERDURE_COSTLY_ASSERT(table_.all().size() > 100 || table_.check_invariants() == 0);
    }

    // ---- Messages

    // Returns whether the message is fresh: newer than all of its sender, so no replay. Also takes the
    // sender's own fact, so that its first message counts.
    bool hear_sender(observer_message const& m, time_point now)
    {
        for (auto const& f : m.facts)
            if (f.node == m.node && !f.is_verdict())
                facts_.learn(f, now);
        auto* const sender = table_.find(m.node);
        // A witness whose table is full must not call a node silent that has answered.
        if (!sender && m.kind == observer_kind::answer)
            inquiries_.hear(m);
        if (!sender || !sender->is_known || m.version < sender->fact.version ||
            std::pair(m.version, m.sequence) <= sender->heard)
            return false;
        sender->heard = {m.version, m.sequence};
        // The first receiver may have seen an address that only it can reach.
        sender->fact.at = m.at;
        // A deaf node would come up with each of its probes, and be lost again.
        if (m.version == sender->fact.version && (sender->is_doubted || proves_hearing(m.kind)))
            table_.confirm(*sender, now);
        inquiries_.hear(m);
        return true;
    }

    void reply(observer_message const& m, bool is_fresh, bool has_refuted, time_point now)
    {
        using enum observer_kind;
        auto const* const sender = table_.find(m.node);
        bool const is_trusted = facts_.is_trusted(m);
        bool const is_current = is_trusted && sender->fact.version == m.version;
        // A probe fetches the sender's fact, and shows it a verdict. An answer causes no probe, so two
        // nodes never keep each other busy.
        if (m.kind == probe || has_refuted)
            outbox_.introduce(answer, m.at, fact_exchange::record_for(sender, m.version));
        else if (!is_current && (m.kind == observer_kind::heartbeat || m.kind == ask))
            outbox_.introduce(probe, m.at, fact_exchange::record_for(sender, m.version));

        if (m.kind == observer_kind::heartbeat)
            take_heartbeat(m, is_fresh, now);
        if (m.kind == ask && is_trusted && !has_left())
            inquiries_.handle_ask(m, now);
        if (m.kind == testimony && is_trusted && is_fresh)
            inquiries_.handle_testimony(m);
        if (is_fresh)
            facts_.repair(m, now);
    }
    void take_heartbeat(observer_message const& m, bool is_fresh, time_point now)
    {
        auto const* const sender = table_.find(m.node);
        auto& counters = table_.tally();
        ++(is_fresh                                      ? counters.accepted
           : !sender || !sender->is_known                ? counters.unknown_peer
           : m.version.boot != sender->fact.version.boot ? counters.old_boot
           : m.sequence == sender->heard.second          ? counters.duplicates
                                                         : counters.late);
        if (!is_fresh || !observes(m.node))
            return;
        if (auto& w = watches_[m.ring]; w.node == m.node)
            w.due = now + patience();
        heartbeat h{m.cluster, m.node, m.version.boot, m.sequence};
        if (m.progress) // The rate of the work needs the sender's time.
            h = {m.cluster, m.node, m.version.boot, m.slot, settings_.interval, false, m.progress};
        heard_.push_back(h);
        heard_subjects_.insert(m.node);
    }

    // ---- Timers

    void run_timers(time_point now)
    {
        advance(now);
        follow_rings(now);
        if (auto const slot = slots_.handle_timeout(now))
            handle_slot(*slot, now);
        for (auto& w : watches_)
            if (w.node && w.due <= now) {
                w.due = (std::max)(w.due + period(), now + interval_);
                inquiries_.begin(*w.node, now);
            }
        inquiries_.handle_timeout(now);
        table_.handle_timeout(now);
        if (next_call_ <= now)
            call_strangers(now);
        finish(now);
    }

    void follow_rings(time_point now)
    {
        for (std::size_t r = 0; r != observer_rings; ++r) {
            auto const* const subject = has_left() ? nullptr : table_.ring(r).subject;
            auto& w = watches_[r];
            if (auto const node = subject ? std::optional(subject->fact.node) : std::nullopt;
                node != w.node) {
                // Nodes often fail together, so the next one is tested at once. After other changes,
                // the new subject gets an interval to learn of its new observer.
                auto const* const before = w.node ? table_.find(*w.node) : nullptr;
                bool const has_failed = before && before->fact.is_verdict();
                w = {node, has_failed ? now : now + patience() + interval_};
            }
        }
    }

    void handle_slot(std::uint64_t slot, time_point now)
    {
        table_.set_tolerated_pause(tolerated_pause());
        // A node that hears nobody finds no witness. It stops its heartbeats, so the others convict it.
        // It first waits out its subjects' pauses, and two of their heartbeats.
        auto const slots_max =
            2 * static_cast<std::int64_t>(observer_rings) + tolerated_pause() / interval_;
        silent_slots_ = is_alone() ? 0 : silent_slots_ + 1;
        if (silent_slots_ > slots_max) {
            table_.lose_all(now);
            follow_rings(now);
        }
        if (is_alone())
            return;
        if (has_left()) { // Nobody sends it news, but an answer has a digest.
            outbox_.probe(table_.next_up(outbox_.random())->fact);
        } else {
            auto const ring = static_cast<std::uint8_t>(slot % observer_rings);
            auto& m = outbox_.send(observer_kind::heartbeat, table_.ring(ring).observer->fact.at);
            m.ring = ring;
            m.slot = slot;
        }
        stand_in(now);
        facts_.settle_disputes(now);
        test_doubted(now);
    }

    // A silent subject no longer watches its own subject, whose other observers may have failed too.
    // So this node moves along the ring, one node in a slot, until one answers. Waiting for each
    // verdict first would cost a tolerated pause for each dead node in a row.
    void stand_in(time_point now)
    {
        auto const is_overdue = [this](node_id node) { return inquiries_.is_overdue(node); };
        for (std::size_t r = 0; r != observer_rings; ++r)
            if (watches_[r].node && is_overdue(*watches_[r].node))
                if (auto const* const next = table_.subject_without(r, is_overdue))
                    inquiries_.begin_if_room(next->fact.node, now);
    }

    // Doubted nodes are missing from the digest, so the first pull confirms those that the fleet still
    // has. Only the others need an inquiry.
    void test_doubted(time_point now)
    {
        if (!table_.has_doubts() || now < listens_from_ + interval_)
            return;
        std::size_t begun = 0;
        for (auto const& [key, m] : table_.all())
            if (m.is_doubted && begun != doubts_in_slot)
                begun += inquiries_.begin_if_room(m.fact.node, now);
    }

    // A seed or a node that is down may belong to another part of the fleet, or may have restarted.
    void call_strangers(time_point now)
    {
        next_call_ = now + std::chrono::milliseconds(500);
        table_.forget_old(now);
        if (is_alone() || ++calls_ % 2 == 0)
            call_seeds(is_alone() ? 3 : 1);

        // The fleet shares this work, so each node that is down gets about two calls a second in all.
        auto const down = table_.peers_count() - table_.peers_up();
        if (outbox_.random() % (table_.peers_up() + 1) >= down)
            return;
        absent_nodes absent;
        for (auto const& [key, m] : table_.all())
            if (m.is_known && m.status == peer_status::down)
                absent.add(m.fact.node, m.since, m.fact.state == fact_state::left);
        if (absent.size() != 0)
            outbox_.probe(table_.find(absent.choose(absent_turn_++))->fact);
    }
    void call_seeds(std::size_t count)
    {
        constexpr std::size_t tries_max = 8; // Each costs a search.
        for (auto tries = (std::min)(tries_max, seeds_.size()); tries != 0 && count != 0; --tries) {
            auto const& seed = seeds_[static_cast<std::size_t>(seed_turn_++ % seeds_.size())];
            auto const is_there = [&](auto const& entry) {
                return entry.second.is_vouched() && entry.second.fact.at == seed;
            };
            if (std::none_of(table_.all().begin(), table_.all().end(), is_there)) {
                outbox_.introduce(observer_kind::probe, seed, std::nullopt);
                --count;
            }
        }
    }

    settings settings_;
    std::chrono::nanoseconds interval_;
    member_table table_;
    observer_outbox outbox_;
    inquiries inquiries_;
    fact_exchange facts_;
    heartbeat_schedule slots_;
    std::array<watch, observer_rings> watches_{};
    std::vector<node_address> seeds_;
    std::vector<heartbeat> heard_;
    std::set<node_id> heard_subjects_; // Their heartbeats were passed on.
    std::optional<time_point> last_input_;
    time_point next_call_{}, resumed_at_{};
    std::size_t pauses_in_row_ = 0;
    time_point listens_from_ = (time_point::min)(); // Earlier messages have waited out a pause.
    std::int64_t silent_slots_ = 0;
    // Each node begins at another place, so that they do not all call the same one.
    std::uint64_t calls_ = 0, seed_turn_ = outbox_.random() / 2, absent_turn_ = seed_turn_;
    bool is_running_ = false, is_draining_ = false;
};

} // namespace perdure::detail

#endif
