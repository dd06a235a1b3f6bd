// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_DETAIL_REHASH_CURSOR_HPP
#define PERDURE_RING_DETAIL_REHASH_CURSOR_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/ring/detail/multiply.hpp>
#include <perdure/ring/detail/seen_nodes.hpp>
#include <perdure/ring/node_index.hpp>

#include <cstddef>
#include <cstdint>

namespace perdure::detail {

/** A preference list for hashes that give one node only: attempt a looks up hash_key(a, hash).
 *
 *  Each attempt moves as little as the hash itself when nodes come and go, and so does the list. The
 *  load of a node that is down goes to all others in proportion. After 16 attempts a node, what has
 *  not come up (a node with a tiny share, or none) follows in the order of the nodes, from a place
 *  that the hash chooses. Indexes must not decide, because they differ between processes.
 *
 *  H has size(), bound() with indexes below it, present(n), node(n), and locate(hash).
 */
template <class H>
class rehash_cursor {
public:
    rehash_cursor(H const& h, std::uint64_t hash) noexcept : h_(&h), hash_(hash) {}

    node_index next() noexcept
    {
        if (seen_.count() == h_->size())
            return no_node;
        while (attempt_ < attempts_max()) {
            auto const node = at(attempt_++);
            if (seen_.insert(node, [&](node_index n) { return before(n, attempt_ - 1); }))
                return node;
        }
        do {
            swept_ = swept_ == no_node ? with_rank(reduce(hash_, h_->size())) : successor(swept_);
        } while (!seen_.insert(swept_, [&](node_index n) { return before(n, attempt_); }));
        return swept_;
    }

private:
    /// Whether `a` is the smaller node. no_node stands for an open end.
    bool less(node_index a, node_index b) const noexcept
    {
        return a == no_node || b == no_node || h_->node(a) < h_->node(b);
    }
    /// The next greater node, or the smallest after the greatest. O(nodes).
    node_index successor(node_index node) const noexcept
    {
        auto best = no_node;
        for (node_index n = 0; n != h_->bound(); ++n)
            if (h_->present(n) && less(node, n) && less(n, best))
                best = n;
        return best != no_node ? best : successor(no_node);
    }
    /// The node that has `rank` smaller ones: quickselect without memory, O(nodes log nodes).
    node_index with_rank(std::uint64_t rank) const noexcept
    {
        for (auto low = no_node, high = no_node;;) {
            auto pivot = no_node;
            for (node_index n = 0; n != h_->bound(); ++n)
                if (h_->present(n) && less(low, n) && less(n, high) &&
                    (pivot == no_node || hash_key(n) < hash_key(pivot)))
                    pivot = n;
            std::uint64_t smaller = 0;
            for (node_index n = 0; n != h_->bound(); ++n)
                smaller += h_->present(n) && less(n, pivot);
            if (smaller == rank)
                return pivot;
            (smaller < rank ? low : high) = pivot;
        }
    }
    std::size_t attempts_max() const noexcept { return 16 * h_->size(); }
    node_index at(std::size_t attempt) const noexcept
    {
        if constexpr (requires { h_->locate_attempt(hash_, attempt); })
            return h_->locate_attempt(hash_, attempt); // the hash has an order of its own
        else
            return h_->locate(attempt == 0 ? hash_ : hash_key(attempt, hash_));
    }
    bool before(node_index node, std::size_t attempts) const noexcept
    {
        for (std::size_t a = 0; a != attempts; ++a)
            if (at(a) == node)
                return true;
        return false;
    }

    H const* h_;
    std::uint64_t hash_;
    std::size_t attempt_ = 0;
    node_index swept_ = no_node;
    seen_nodes seen_;
};

} // namespace perdure::detail

#endif
