// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_BOUNDED_LOADS_HPP
#define PERDURE_RING_BOUNDED_LOADS_HPP

#include <perdure/ring/detail/bad_option.hpp>
#include <perdure/ring/detail/rounded.hpp>
#include <perdure/ring/detail/rounded_up.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/lookup.hpp>
#include <perdure/ring/node_index.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace perdure {

/// How much more than its share a node may get.
struct bounded_loads_options {
    /// No node takes more than this times its fair share, rounded up. Above 1; 1.25 is usual.
    /// Too high: a popular key can overload its node. Too low: many keys leave their usual node.
    double factor = 1.25;
};

/** Counts what each node is doing, and sends a key past nodes that have more than their share.
 *
 *  acquire gives the first node in the key's own order whose load is below
 *  ceil(factor * (total + 1) * its weight / all weights); release says that the work is done. There
 *  is always such a node. With virtual nodes hardly any key is displaced: of a million keys on a
 *  hundred nodes 0.02 % at factor 1.25.
 *
 *  @par Algorithm   V. Mirrokni, M. Thorup, M. Zadimoghaddam, Consistent Hashing with Bounded Loads,
 *                   SODA 2018 (arXiv:1608.01350), extended by weights.
 *  @par Complexity  One lookup if the first node has room; no allocation, wherever the key goes.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe; the loads are one process's
 *                   own view.
 *
 *  Refers to the hash, which outlives it. After nodes have come or gone, call refresh. If nodes can fail, use a
 *  failover_ring: a down node gets no new work, and its load stays exact. Call refresh after each mark too.
 */
template <consistent_hash H>
class bounded_loads {
public:
    /// Throws std::invalid_argument if the factor is not a finite number above 1.
    explicit bounded_loads(H const& h, bounded_loads_options options = {})
        : h_(&h), factor_(options.factor)
    {
        if (!(factor_ > 1 && factor_ <= 1e6))
            detail::throw_bad_value("bounded_loads", "factor", std::to_string(factor_),
                                    "it must be above 1 and at most 10^6");
        refresh();
    }

    /// The node for a piece of work, whose load grows by one; no_node if there are no nodes.
    template <class Key>
    node_index acquire(Key const& key) noexcept
    {
        if (h_->empty())
            return no_node;
        key_hash const hash{h_->hash_of(key)};
        auto n = h_->locate(hash.value);
        ++total_;
        auto& first = nodes_[n];
        // Where an earlier look found more room than is used yet, and the total is no less, there is
        // room still.
        if (first.load >= first.room || total_ < first.since) [[unlikely]]
            n = look_closer(n, hash);
        ++nodes_[n].load;
        return n;
    }

    /// A piece of work of this node is done. `n` is the result of acquire, even if that node has left since.
    void release(node_index n) noexcept
    {
        if (n >= nodes_.size() || nodes_[n].load == 0)
            return; // refresh has forgotten this work.
        --nodes_[n].load;
        --total_;
    }

    /// How many pieces of work the node has. Precondition: `n` is a node of the ring.
    std::uint64_t load(node_index n) const noexcept { return nodes_[n].load; }
    /// How many pieces of work there are on all nodes.
    std::uint64_t total() const noexcept { return total_; }
    /// How many keys have not gone to their first node since the beginning.
    std::uint64_t spilled() const noexcept { return spilled_; }
    /// The most that the node may have when one more piece of work comes.
    std::uint64_t capacity(node_index n) const noexcept
    {
        return static_cast<std::uint64_t>(
            detail::rounded_up(static_cast<double>(total_ + 1) * nodes_[n].share));
    }

    /** Looks at the hash's nodes and weights again, and forgets the work of indexes that are no longer in use.
     *
     *  Loads are counted by index. If an index passes to another node while work is under way, that node's load can be off by this work,
     *  at most until all work of the index has ended. To avoid that, mark a node as down, and remove it when its load is 0.
     */
    void refresh()
    {
        std::vector<entry> nodes;
        std::uint64_t total = 0;
        for_each_index(with_down_nodes(*h_), [&](node_index n) {
            if (n >= nodes.size())
                nodes.resize(n + 1);
            nodes[n].load = n < nodes_.size() ? nodes_[n].load : 0;
            total += nodes[n].load;
        });
        double weights = 0;
        for_each_index(*h_, [&](node_index n) {
            nodes[n].share = weight_of(n);
            weights = detail::rounded(weights + nodes[n].share);
        });
        for (auto& node : nodes)
            if (node.share != 0)
                node.share *= detail::rounded(factor_ / weights);
        nodes_ = std::move(nodes);
        total_ = total;
    }

private:
    struct entry {
        std::uint64_t load = 0;
        double share = 0; // factor * weight / all weights
        std::uint64_t room = 0, since = 0; // load may reach so much while the total is at least that
    };

    /// acquire, from the first node on; notes what it finds about it.
    [[gnu::noinline]] node_index look_closer(node_index n, key_hash hash) noexcept
    {
        auto const budget = static_cast<double>(total_);
        if (!has_room(n, budget)) {
            ++spilled_;
            return displaced(hash, budget);
        }
        // For a total somewhat smaller, so that work which ends does not make this useless at once.
        auto& e = nodes_[n];
        e.since = total_ - total_ / 16;
        e.room = static_cast<std::uint64_t>(static_cast<double>(e.since) * e.share);
        return n;
    }

    template <class Ring>
    static Ring const& with_down_nodes(Ring const& ring) noexcept
    {
        return ring;
    }
    template <class Ring>
    static Ring const& with_down_nodes(failover_ring<Ring> const& nodes) noexcept
    {
        return nodes.ring();
    }
    template <class Ring, class Visit>
    static void for_each_index(failover_ring<Ring> const& nodes, Visit visit)
    {
        for_each_index(nodes.ring(), [&](node_index n) {
            if (!nodes.is_down(nodes.node(n)))
                visit(n);
        });
    }

    template <class Ring, class Visit>
    static void for_each_index(Ring const& ring, Visit visit)
    {
        if constexpr (requires { ring.present(node_index{}) && ring.bound() != 0; }) {
            for (node_index n = 0; n != ring.bound(); ++n)
                if (ring.present(n))
                    visit(n);
        } else if constexpr (requires { ring.indexes(); }) {
            for (auto const n : ring.indexes())
                visit(n);
        } else {
            // Any key's order of preference lists every node once, but may take quadratic time.
            auto const all = ring.ranked(key_hash{0});
            for (auto i = all.begin(); i != all.end(); ++i)
                visit(i.index());
        }
    }
    double weight_of(node_index n) const
    {
        if constexpr (requires { with_down_nodes(*h_).weight(n); })
            return static_cast<double>(with_down_nodes(*h_).weight(n));
        else
            return 1;
    }
    // load + 1 <= ceil(budget * share), without the rounding; the new piece of work is in the budget.
    bool has_room(node_index n, double budget) const noexcept
    {
        return static_cast<double>(nodes_[n].load) < budget * nodes_[n].share;
    }
    node_index displaced(key_hash hash, double budget) const noexcept
    {
        auto cursor = h_->cursor(hash.value);
        auto const first = cursor.next();
        for (auto n = cursor.next(); n != no_node; n = cursor.next())
            if (has_room(n, budget))
                return n;
        return first; // rounding alone could lead here
    }

    H const* h_;
    double factor_;
    std::vector<entry> nodes_;
    std::uint64_t total_ = 0;
    std::uint64_t spilled_ = 0;
};

} // namespace perdure

#endif
