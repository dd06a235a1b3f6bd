// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_MEMBER_TABLE_HPP
#define PERDURE_DETECTOR_DETAIL_MEMBER_TABLE_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/detector/detail/event_queue.hpp>
#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/detail/observer_message.hpp>
#include <perdure/detector/detail/peer_view.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/event.hpp>
#include <perdure/detector/monitor_options.hpp>
#include <perdure/time.hpp>

#include <boost/assert.hpp>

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

/// The record of one node in a member_table.
struct fleet_member {
    node_fact fact;
    time_point since{}; ///< When the status last changed.
    /// The newest message that came from it. Only a newer one is a sign of life.
    std::pair<node_version, std::uint64_t> heard{};
    peer_status status = peer_status::unknown; ///< As reported to the program.
    bool is_known = false;                     ///< Otherwise the program has only listed its id.
    bool is_listed = false;                    ///< It is never forgotten.
    /// This node could not reach it, but had no witness. That verdict stays here.
    bool is_lost = false;
    /// It was up before this node paused, and nobody has confirmed that since.
    bool is_doubted = false;
    /// A tombstone, which the program does not see: it has removed the node, or never saw it up.
    bool is_hidden = false;
    bool is_port_closed = false;
    bool has_outlived_closed_port = false; ///< So such reports about this boot are false.

    bool is_up() const { return is_known && fact.state == fact_state::up && !is_lost; }
    /// Whether this node may tell others that the node is up.
    bool is_vouched() const { return is_up() && !is_doubted; }
    /// Whether this node may pass the fact on.
    bool is_reliable() const { return is_known && !is_lost && !is_doubted; }
};

/* A node's view of the fleet: the newest fact about each node, the rings that they form, and the
 * events for the program.
 *
 * Nodes are kept by their key, a hash of the id, so a random key finds a random node. A node that is
 * found silent is only suspect for `hold`, in which its refutation can overtake the verdict.
 *
 * The table keeps the fact that a node has gone even if the program has no use for it. Otherwise a
 * late message, or a node that missed the news, would bring the node back.
 *
 * Invariants (check_invariants):
 *   1. the count is that of the nodes that are up, and the digest that of those that are vouched for.
 *      Both include this node;
 *   2. on each ring, the observer is the next other node that is up, and the subject the previous one;
 *   3. another node has the status `up` exactly if it is up;
 *   4. a node has a deadline exactly if its status is unknown or suspect, and it is not hidden.
 */
class member_table final : public peer_view {
public:
    struct settings {
        std::chrono::nanoseconds hold{};
        std::chrono::nanoseconds startup_grace{};
        std::chrono::nanoseconds forget_after{};
        std::size_t peers_max = 0;
    };
    struct neighbours {
        fleet_member const* observer = nullptr;
        fleet_member const* subject = nullptr;
    };

    member_table(node_fact own, settings const& s, monitor_options const& o)
        : settings_(s), options_(checked_options(o)), self_(&members_[key_of(own.node)])
    {
        self_->fact = std::move(own);
        self_->is_known = self_->is_listed = true;
        enter(*self_);
    }
    member_table(member_table const&) = delete;
    member_table& operator=(member_table const&) = delete;

    static std::uint64_t key_of(node_id node) { return mix_id(node); }
    static std::size_t bucket_of(std::uint64_t key, std::size_t buckets)
    {
        return static_cast<std::size_t>(key >> 56) * buckets / 256;
    }

    node_fact const& self() const { return self_->fact; }
    /// Includes this node.
    id_map<std::uint64_t, fleet_member> const& all() const { return members_; }
    /// Null for this node, and for one that the table lacks.
    fleet_member* find(node_id node)
    {
        auto const found = members_.find(key_of(node));
        return found == members_.end() || &found->second == self_ ? nullptr : &found->second;
    }
    fleet_member const* find(node_id node) const
    {
        return const_cast<member_table*>(this)->find(node);
    }
    /// The first other node from this key on that is up; null if there is none.
    fleet_member const* next_up(std::uint64_t key) const
    {
        if (peers_up() == 0)
            return nullptr;
        for (auto at = members_.lower_bound(key);; ++at) {
            if (at == members_.end())
                at = members_.begin();
            if (at->second.is_up() && &at->second != self_)
                return &at->second;
        }
    }
    neighbours const& ring(std::size_t r) const { return rings_[r]; }

    /// The subject that ring r would have without the nodes for which `is_skipped`; null if none. O(n).
    template <class Skipped>
    fleet_member const* subject_without(std::size_t r, Skipped is_skipped) const
    {
        neighbours n;
        for (auto const& [key, m] : members_)
            if (m.is_up() && &m != self_ && !is_skipped(m.fact.node))
                offer(n, m, r);
        return n.subject;
    }

    /// The record of a node that the program sees, or null.
    fleet_member const* find_peer(node_id node) const
    {
        auto const* const m = find(node);
        return m && !m->is_hidden ? m : nullptr;
    }
    std::optional<peer_status> status(node_id node) const override
    {
        auto const* const m = find_peer(node);
        return m ? std::optional(m->status) : std::nullopt;
    }
    std::optional<peer_evidence> evidence(node_id node, time_point now) const override
    {
        auto const* const m = find_peer(node);
        return m ? std::optional(evidence_of(*m, now)) : std::nullopt;
    }
    std::vector<node_id> peers() const override
    {
        std::vector<node_id> nodes;
        for (auto const& [key, m] : members_)
            if (&m != self_ && !m.is_hidden)
                nodes.push_back(m.fact.node);
        std::sort(nodes.begin(), nodes.end());
        return nodes;
    }
    std::size_t peers_count() const override { return members_.size() - 1 - hidden_; }
    monitor_counters counters() const override { return counters_; }
    monitor_options options() const override { return options_; }

    bool has_doubts() const { return doubted_ != 0; }
    std::size_t peers_up() const { return up_ - self_->is_up(); }
    std::uint32_t digest() const { return digest_; }
    std::vector<std::uint32_t> digests(std::size_t buckets) const
    {
        std::vector<std::uint32_t> all(buckets);
        for (auto const& [key, m] : members_)
            if (m.is_vouched())
                all[bucket_of(key, buckets)] ^= hash_of(m.fact);
        return all;
    }

    void set_self(node_fact own)
    {
        withdraw(*self_);
        self_->fact = std::move(own);
        enter(*self_);
    }

    /// Watches a node before it is known, and keeps it for ever. Returns whether it is new.
    bool list(node_id node, time_point now)
    {
        auto* m = find(node);
        bool const is_new = !m || m->is_hidden;
        if (!m && node != self().node)
            m = add(node, now);
        if (!m)
            return false;
        m->is_listed = true;
        if (m->is_hidden) {
            set_hidden(*m, false);
            follow_fact(*m, now);
        } else if (is_new) {
            deadlines_.set(node, now + settings_.startup_grace);
        }
        return is_new;
    }
    /// The program no longer sees the node. Returns whether it did.
    bool remove(node_id node)
    {
        auto* const m = find(node);
        if (!m || m->is_hidden)
            return false;
        if (m->fact.state == fact_state::up) {
            erase(node);
            return true;
        }
        silent_ -= is_silent(std::exchange(m->status, peer_status::unknown));
        deadlines_.erase(node);
        m->is_listed = false;
        m->fact.description.clear();
        set_hidden(*m, true);
        return true;
    }

    /// Takes a fact about another node if it is newer, and returns whether it was.
    bool merge(node_fact const& f, time_point now)
    {
        BOOST_ASSERT(f.node != self().node);
        bool const is_up = f.state == fact_state::up;
        auto* m = find(f.node);
        if (!m && (is_up || !is_full())) { // A tombstone displaces nobody.
            m = add(f.node, now);
            if (m)
                set_hidden(*m, !is_up);
        }
        if (!m || (m->is_known && !f.is_newer_than(m->fact)))
            return false;

        auto const previous_boot = m->fact.version.boot;
        bool const has_restarted = m->is_known && previous_boot != f.version.boot;
        bool const was_hidden = m->is_hidden;
        set_hidden(*m, was_hidden && !is_up);
        if (is_up && m->fact.description != f.description)
            redescribed_.push_back(f.node);
        withdraw(*m);
        m->fact = {f.node, f.version, f.state, f.at, is_up ? f.description : m->fact.description};
        m->is_known = true;
        m->is_lost = m->is_doubted = false;
        m->is_port_closed = f.state == fact_state::port_closed;
        m->has_outlived_closed_port &= !has_restarted;
        enter(*m);
        repair_rings(*m);
        if (is_up && has_restarted && !was_hidden)
            report(*m, peer_status::up, now, previous_boot);
        else if (!m->is_hidden)
            follow_fact(*m, now);
        return true;
    }

    /// Gives a verdict without witnesses. Precondition: the node is up.
    void lose(fleet_member& m, bool is_port_closed, time_point now)
    {
        set_lost(m, true, is_port_closed, now);
    }
    void lose_all(time_point now)
    {
        rings_ = {}; // Otherwise each neighbour would cost a search.
        for (auto& [key, m] : members_)
            if (m.is_up() && &m != self_)
                lose(m, false, now);
    }
    /// Stops vouching for all other nodes. They stay up for the program, and on the rings.
    void doubt_all()
    {
        for (auto& [key, m] : members_)
            if (m.is_up() && &m != self_) {
                withdraw(m);
                m.is_doubted = true;
                enter(m);
            }
    }
    /// Gives the listed nodes that are still unknown a new startup grace, because this node did not listen.
    void restart_grace(time_point now)
    {
        for (auto const& [key, m] : members_)
            if (!m.is_known && m.status == peer_status::unknown)
                deadlines_.set(m.fact.node, now + settings_.startup_grace);
    }
    /// Ends a doubt, or a verdict without witnesses.
    void confirm(fleet_member& m, time_point now)
    {
        if (m.is_lost || m.is_doubted)
            set_lost(m, false, false, now);
    }

    std::optional<time_point> next_deadline() const { return deadlines_.next(); }
    void handle_timeout(time_point now)
    {
        while (auto const node = deadlines_.take(now)) {
            auto& m = *find(*node);
            if (m.status == peer_status::unknown)
                deadlines_.set(*node, now + options_.down_after);
            report(m, m.status == peer_status::unknown ? peer_status::suspect : peer_status::down,
                   now);
        }
    }
    void forget_old(time_point now)
    {
        for (auto next = members_.begin(); silent_ + hidden_ != 0 && next != members_.end();)
            if (auto const& m = next++->second;
                may_forget(m) && now - m.since >= settings_.forget_after)
                erase(m.fact.node);
    }

    /// Only for the evidence.
    void set_tolerated_pause(std::chrono::nanoseconds pause) { tolerated_pause_ = pause; }

    std::optional<peer_event> poll_event() { return events_.poll(); }
    std::vector<node_id> take_redescribed() { return std::exchange(redescribed_, {}); }
    monitor_counters& tally() { return counters_; }
    /// How often a node found no room.
    std::uint64_t refused() const { return refused_; }

    /// For tests: the number of the first invariant that does not hold, 0 if all do. O(n).
    int check_invariants() const
    {
        auto const is_up = [](auto const& entry) { return entry.second.is_up(); };
        if (digests(1)[0] != digest_ ||
            std::cmp_not_equal(std::count_if(members_.begin(), members_.end(), is_up), up_))
            return 1;
        for (std::size_t r = 0; r != observer_rings; ++r)
            if (auto const n = search_ring(r);
                n.observer != rings_[r].observer || n.subject != rings_[r].subject)
                return 2;
        for (auto const& [key, m] : members_) {
            if (&m == self_)
                continue;
            if (m.is_up() != (m.status == peer_status::up))
                return 3;
            if (deadlines_.contains(m.fact.node) !=
                (!m.is_hidden &&
                 (m.status == peer_status::unknown || m.status == peer_status::suspect)))
                return 4;
        }
        return 0;
    }

private:
    /// At most one time for each node.
    class deadline_set {
    public:
        bool contains(node_id node) const { return of_node_.contains(node); }
        void set(node_id node, time_point at)
        {
            erase(node);
            of_node_[node] = at;
            in_order_.emplace(at, node);
        }
        void erase(node_id node)
        {
            if (auto const found = of_node_.find(node); found != of_node_.end()) {
                in_order_.erase({found->second, node});
                of_node_.erase(found);
            }
        }
        std::optional<time_point> next() const
        {
            return in_order_.empty() ? std::nullopt : std::optional(in_order_.begin()->first);
        }
        std::optional<node_id> take(time_point now)
        {
            if (in_order_.empty() || in_order_.begin()->first > now)
                return std::nullopt;
            auto const node = in_order_.begin()->second;
            erase(node);
            return node;
        }

    private:
        id_map<node_id, time_point> of_node_;
        std::set<std::pair<time_point, node_id>> in_order_;
    };

    static std::uint32_t hash_of(node_fact const& f)
    {
        return static_cast<std::uint32_t>(
            mix_id(mix_id(key_of(f.node) + f.version.boot) + f.version.incarnation));
    }
    static bool is_silent(peer_status s)
    {
        return s == peer_status::suspect || s == peer_status::down;
    }
    static bool may_forget(fleet_member const& m)
    {
        return m.is_hidden || (m.status == peer_status::down && !m.is_listed);
    }

    // A node's fact changes only between these two.
    void withdraw(fleet_member const& m)
    {
        up_ -= m.is_up();
        doubted_ -= m.is_doubted;
        digest_ ^= m.is_vouched() ? hash_of(m.fact) : 0;
    }
    void enter(fleet_member const& m)
    {
        up_ += m.is_up();
        doubted_ += m.is_doubted;
        digest_ ^= m.is_vouched() ? hash_of(m.fact) : 0;
    }
    void set_hidden(fleet_member& m, bool is_hidden)
    {
        hidden_ -= std::exchange(m.is_hidden, is_hidden);
        hidden_ += is_hidden;
    }
    void set_lost(fleet_member& m, bool is_lost, bool is_port_closed, time_point now)
    {
        withdraw(m);
        m.is_lost = is_lost;
        m.is_doubted = false;
        m.is_port_closed = is_port_closed;
        enter(m);
        repair_rings(m);
        follow_fact(m, now);
    }

    std::uint64_t distance(fleet_member const& m, std::size_t r) const
    {
        return mix_id(key_of(m.fact.node) + r) - mix_id(key_of(self().node) + r);
    }
    void offer(neighbours& n, fleet_member const& m, std::size_t r) const
    {
        auto const d = distance(m, r);
        if (!n.observer || d < distance(*n.observer, r))
            n.observer = &m;
        if (!n.subject || d > distance(*n.subject, r))
            n.subject = &m;
    }
    neighbours search_ring(std::size_t r) const
    {
        neighbours n;
        for (auto const& [key, m] : members_)
            if (m.is_up() && &m != self_)
                offer(n, m, r);
        return n;
    }
    // Only the loss of a neighbour needs a search, so a change costs O(1) on average.
    void repair_rings(fleet_member const& changed)
    {
        for (std::size_t r = 0; r != observer_rings; ++r)
            if (changed.is_up())
                offer(rings_[r], changed, r);
            else if (rings_[r].observer == &changed || rings_[r].subject == &changed)
                rings_[r] = search_ring(r);
    }

    bool is_full() const
    {
        return members_.size() > (std::min)(settings_.peers_max, options_.peers_max);
    }
    // At the limit, the node that has been down for longest makes room.
    fleet_member* add(node_id node, time_point now)
    {
        fleet_member const* oldest = nullptr;
        if (is_full() && silent_ + hidden_ != 0)
            for (auto const& [key, m] : members_)
                if (may_forget(m) && (!oldest || m.since < oldest->since))
                    oldest = &m;
        if (oldest)
            erase(oldest->fact.node);
        if (is_full()) {
            ++refused_;
            return nullptr;
        }
        auto& m = members_[key_of(node)];
        m.fact.node = node;
        m.since = now;
        return &m;
    }
    void erase(node_id node)
    {
        auto& m = *find(node);
        silent_ -= is_silent(m.status);
        hidden_ -= m.is_hidden;
        withdraw(m);
        m.is_lost = true;
        repair_rings(m);
        deadlines_.erase(node);
        members_.erase(key_of(node));
    }

    peer_evidence evidence_of(fleet_member const& m, time_point now) const
    {
        peer_evidence v{.before = m.status, .boot = m.fact.version.boot};
        v.cause = !m.is_known                        ? peer_cause::never_heard
                  : m.is_up()                        ? peer_cause::heartbeat
                  : m.fact.state == fact_state::left ? peer_cause::left
                                                     : peer_cause::silence;
        v.limit = m.is_known ? tolerated_pause_ : settings_.startup_grace;
        if (m.status != peer_status::up)
            v.silence = now - m.since;
        if (v.cause == peer_cause::silence && !m.is_port_closed)
            v.silence += v.limit - (m.status == peer_status::down ? 0 : 1) * settings_.hold;
        v.level = m.is_up() ? 0 : 1;
        v.threshold = 1;
        v.peers_silent = silent_;
        v.peers_watched = peers_count();
        v.port_closed = m.is_port_closed;
        v.by_observers = true;
        return v;
    }

    // A closed port and a leave cannot be refuted, so they need no hold.
    void follow_fact(fleet_member& m, time_point now)
    {
        bool const is_certain = m.is_port_closed || m.fact.state == fact_state::left;
        if (m.is_up()) {
            if (m.status != peer_status::up)
                report(m, peer_status::up, now);
        } else if (is_certain && m.status != peer_status::down) {
            report(m, peer_status::down, now);
        } else if (!is_silent(m.status)) {
            deadlines_.set(m.fact.node, now + settings_.hold);
            report(m, peer_status::suspect, now);
        }
    }
    void report(fleet_member& m, peer_status next, time_point now,
                std::optional<boot_id> previous_boot = {})
    {
        auto const before = m.status;
        silent_ += is_silent(next);
        silent_ -= is_silent(before);
        counters_.flaps += is_silent(before) && next == peer_status::up && !previous_boot;
        auto v = evidence_of(m, now);
        m.status = next;
        m.since = now;
        if (next != peer_status::suspect)
            deadlines_.erase(m.fact.node);
        if (previous_boot) {
            v.cause = peer_cause::new_boot;
            v.previous_boot = *previous_boot;
        }
        auto const change = previous_boot                  ? peer_change::restarted
                            : next == peer_status::up      ? peer_change::up
                            : next == peer_status::suspect ? peer_change::suspect
                                                           : peer_change::down;
        events_.push({m.fact.node, change, now, v, 0});
        if (events_.size() > (std::max)(options_.events_max, 2 * members_.size()))
            counters_.events_skipped +=
                events_.keep_latest([this](node_id node) { return find_peer(node) != nullptr; });
    }

    settings settings_;
    monitor_options options_;
    std::chrono::nanoseconds tolerated_pause_{};
    id_map<std::uint64_t, fleet_member> members_;
    fleet_member* self_;
    std::array<neighbours, observer_rings> rings_{};
    std::uint32_t digest_ = 0;
    std::size_t up_ = 0, silent_ = 0, doubted_ = 0, hidden_ = 0;
    deadline_set deadlines_;
    event_queue events_;
    monitor_counters counters_;
    std::vector<node_id> redescribed_;
    std::uint64_t refused_ = 0;
};

} // namespace perdure::detail

#endif
