// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_FAILOVER_RING_HPP
#define PERDURE_RING_FAILOVER_RING_HPP

#include <perdure/ring/lookup.hpp>
#include <perdure/ring/node_index.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <stdexcept>
#include <utility>
#include <vector>

namespace perdure {

/** A ring that keeps its nodes while they are down, each with its weight, index and keys.
 *
 *  owner_of() returns a key's owner, and whether it is down. Use it for data that has one copy.
 *
 *  The lookups of consistent_hash, such as node_for(), skip down nodes in the key's order of preference. Use them for work that any node
 *  can do. Only the keys of down nodes move, and they move back when these return.
 *
 *  Answers depend only on the ring and on the set of down nodes, not on the order in which nodes failed and returned.
 *
 *  @tparam Ring  any of perdure's consistent hashes. A compatible ring's original may send a down host's keys elsewhere.
 *  @par Complexity     A lookup costs the ring's own and the test of one bit. If the owner is down, it walks the ring's `ranked` too. A
 *                      mark costs the ring's `index_of` and O(down nodes), or O(nodes) after mark_down_except().
 *  @par Thread safety  Distinct objects: safe. One object: const members are safe together. Share changes through `published`.
 */
template <consistent_hash Ring>
class failover_ring : public detail::lookup<failover_ring<Ring>> {
public:
    /// The type of the ring's nodes.
    using node_type = typename Ring::node_type;

    /// The result of owner_of().
    struct owner_type {
        node_type node; ///< The key's node in ring(). No mark changes it.
        bool down;      ///< Whether that node is marked as down.
    };

    /// All nodes start as up.
    explicit failover_ring(Ring ring) : ring_(std::move(ring)) {}

    /// The ring with all nodes, up or down. Its indexes are valid here too.
    Ring const& ring() const noexcept { return ring_; }

    /// Replaces the ring, to add or remove nodes for good. Marks stay with their nodes, even if indexes change. No effect if it throws.
    void assign(Ring ring) { *this = failover_ring(std::move(ring), listed_, lists_up_nodes_); }

    /** Marks a node as down, and returns whether the mark is new.
     *
     *  The node need not be in the ring, because a process may learn of a failure before it learns of the join. Only mark_up() frees a mark.
     */
    bool mark_down(node_type const& node) { return mark(node, true); }

    /// Removes a node's mark, and returns whether it had one. It never adds a node to the ring.
    bool mark_up(node_type const& node) { return mark(node, false); }

    /// Marks all nodes but these as down, even those that assign() adds later. It removes no mark. It copies the ring, and has no
    /// effect if it throws.
    void mark_down_except(std::span<node_type const> nodes)
    {
        std::vector<node_type> up;
        for (auto const& node : nodes)
            if (!is_down(node))
                up.push_back(node);
        std::sort(up.begin(), up.end());
        up.erase(std::unique(up.begin(), up.end()), up.end());
        *this = failover_ring(ring_, std::move(up), true);
    }

    /// Whether the node is marked as down. O(log nodes).
    bool is_down(node_type const& node) const
    {
        return std::binary_search(listed_.begin(), listed_.end(), node) != lists_up_nodes_;
    }

    /// A copy of the key's owner, even if it is down. Throws std::out_of_range if ring() is empty.
    template <class Key>
    owner_type owner_of(Key const& key) const
    {
        auto const& owner = ring_.node_for(key);
        return {owner, is_down(owner)};
    }

    /// The key's first node that is up. Throws std::out_of_range if none is; index_for() returns no_node then.
    template <class Key>
    decltype(auto) node_for(Key const& key) const
    {
        if (this->empty() && !ring_.empty())
            throw std::out_of_range("perdure: there is no node for a key: all nodes are down");
        return detail::lookup<failover_ring>::node_for(key);
    }

    /// The number of nodes that are up.
    std::size_t size() const noexcept
    {
        return lists_up_nodes_ ? listed_in_ring_ : ring_.size() - listed_in_ring_;
    }
    /// Precondition: `n` is the index of a node in ring().
    decltype(auto) node(node_index n) const noexcept { return ring_.node(n); }
    /// The ring's hasher.
    decltype(auto) hasher() const noexcept { return ring_.hasher(); }

    /// Walks the nodes that are up, in a key's order of preference.
    class cursor_type {
    public:
        /// Starts before the first node of a hash.
        cursor_type(failover_ring const& nodes, std::uint64_t hash) noexcept
            : nodes_(&nodes), all_(nodes.ring_.cursor(hash))
        {
        }
        /// The next node, or no_node after the last.
        node_index next() noexcept
        {
            auto n = all_.next();
            while (n != no_node && nodes_->skips(n))
                n = all_.next();
            return n;
        }

    private:
        failover_ring const* nodes_;
        typename Ring::cursor_type all_;
    };
    /// The nodes in the order of a hash. A change of this object invalidates the cursor.
    cursor_type cursor(std::uint64_t hash) const noexcept { return {*this, hash}; }

    /// The index of the node of a hash. Precondition: a node is up.
    node_index locate(std::uint64_t hash) const noexcept
    {
        auto const owner = ring_.locate(hash);
        return skips(owner) ? cursor(hash).next() : owner;
    }

private:
    failover_ring(Ring ring, std::vector<node_type> listed, bool lists_up_nodes)
        : ring_(std::move(ring)), listed_(std::move(listed)), lists_up_nodes_(lists_up_nodes)
    {
        for (auto const& node : listed_)
            set_listed(reserved_index(node), true);
    }

    bool mark(node_type const& node, bool down)
    {
        if (is_down(node) == down)
            return false;
        auto const n = reserved_index(node);
        auto const place = std::lower_bound(listed_.begin(), listed_.end(), node);
        bool const is_listed = down != lists_up_nodes_;
        if (is_listed)
            listed_.insert(place, node);
        else
            listed_.erase(place);
        set_listed(n, is_listed);
        return true;
    }
    // Makes room for the node's bit, so that set_listed() cannot fail.
    node_index reserved_index(node_type const& node)
    {
        auto const n = index_in_ring(node);
        if (n != no_node && n >= is_listed_.size())
            is_listed_.resize(std::size_t{n} + 1);
        return n;
    }
    // Precondition: the bit changes.
    void set_listed(node_index n, bool is_listed) noexcept
    {
        if (n == no_node)
            return;
        is_listed_[n] = is_listed;
        listed_in_ring_ = is_listed ? listed_in_ring_ + 1 : listed_in_ring_ - 1;
    }
    bool skips(node_index n) const noexcept
    {
        return (n < is_listed_.size() && is_listed_[n]) != lists_up_nodes_;
    }

    node_index index_in_ring(node_type const& node) const noexcept
    {
        if constexpr (requires { ring_.index_of(node); })
            return ring_.index_of(node);
        else // Numbered nodes are their own indexes.
            return node < ring_.size() ? node : no_node;
    }

    Ring ring_;
    // Sorted: the down nodes, or the up nodes if all others are down.
    std::vector<node_type> listed_;
    bool lists_up_nodes_ = false;
    std::vector<bool> is_listed_; // by index in ring_
    std::size_t listed_in_ring_ = 0;
};

} // namespace perdure

#endif
