// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_STRUCTURE_DETAIL_DECISION_DIAGRAM_HPP
#define PERDURE_AVAILABILITY_STRUCTURE_DETAIL_DECISION_DIAGRAM_HPP

#include <perdure/availability/structure/detail/computed_table.hpp>
#include <perdure/detail/page_array.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <utility>
#include <vector>

namespace perdure::availability::detail {

/** Reduced ordered binary decision diagrams with complemented edges, in one arena.
 *
 *  An edge is 2 * node + 1 where it is complemented. Node 0 is the terminal, so edge 0 is true and edge 1 is false. High
 *  edges are never complemented, which makes the form canonical: equal functions are equal edges. Nodes are made after what
 *  they point to, so a walk in index order needs no recursion. Nodes are only freed by keep_only(): a manager lives as long
 *  as one construction, and what is worth keeping is copied out.
 *
 *  Once more than `nodes_max` nodes exist, operations stop working and exceeded() says so; what they return is then
 *  meaningless. After allow() has raised the limit, the same operation continues from the results that it has remembered.
 *  (Exceptions would cost nothing here either, but this is the normal way in which an order loses a race.)
 *
 *  @par Source     Bryant, "Graph-based algorithms for Boolean function manipulation", IEEE Trans. Computers 35(8), 1986;
 *                  Brace, Rudell, Bryant, "Efficient implementation of a BDD package", DAC 1990.
 *  @par Recursion  as deep as there are levels.
 */
class decision_diagram {
public:
    using edge = std::uint32_t;
    static constexpr edge yes = 0;
    static constexpr edge no = 1;

    struct node {
        std::uint32_t level;
        edge high;
        edge low;
        std::uint32_t next; ///< in its bucket
    };

    explicit decision_diagram(std::size_t nodes_max)
        : nodes_max_(nodes_max), nodes_(256), buckets_(nodes_.size())
    {
        nodes_[0] = {terminal_level, yes, yes, 0};
        hang();
    }

    void allow(std::size_t nodes_max) { nodes_max_ = nodes_max; }
    [[nodiscard]] bool exceeded() const { return size_ > nodes_max_; }
    /// Valid until the next node is made.
    [[nodiscard]] std::span<node const> nodes() const { return {nodes_.data(), size_}; }
    [[nodiscard]] std::uint32_t level(edge e) const { return nodes_[e >> 1].level; }

    /// Frees every node that none of these edges reaches, and gives them the numbers that they have afterwards. All other
    /// edges lose their meaning. O(nodes).
    void keep_only(std::initializer_list<std::span<edge>> kept)
    {
        std::vector<std::uint32_t> place(size_);
        for (auto const edges : kept) {
            for (edge const e : edges) {
                place[e >> 1] = 1;
            }
        }
        for (std::size_t i = size_; i-- > 1;) { // parents come after their children
            if (place[i] != 0) {
                place[nodes_[i].high >> 1] = place[nodes_[i].low >> 1] = 1;
            }
        }
        place[0] = 0;
        std::uint32_t count = 1;
        auto const moved = [&](edge e) { return place[e >> 1] << 1 | (e & 1); };
        for (std::size_t i = 1; i < size_; ++i) {
            if (place[i] != 0) {
                auto const& n = nodes_[i];
                nodes_[count] = {n.level, moved(n.high), moved(n.low), 0};
                place[i] = count++;
            }
        }
        size_ = count;
        for (auto const edges : kept) {
            std::ranges::transform(edges, edges.begin(), moved);
        }
        hang();
        known_ = computed_table(no);
    }

    edge variable(std::uint32_t level) { return make(level, yes, no); }

    edge both(edge f, edge g)
    {
        return both(operands(f, g));
    }
    edge either(edge f, edge g) { return both(f ^ 1, g ^ 1) ^ 1; }

    /// f ? g : h
    edge choose(edge f, edge g, edge h)
    {
        if (f == yes || g == h) {
            return g;
        }
        if (f == no) {
            return h;
        }
        if (f & 1) {
            f ^= 1;
            std::swap(g, h);
        }
        if (g == f) {
            g = yes;
        } else if (g == (f ^ 1)) {
            g = no;
        }
        if (h == f) {
            h = no;
        } else if (h == (f ^ 1)) {
            h = yes;
        }
        if (g == yes) {
            return h == no ? f : either(f, h);
        }
        if (g == no) {
            return h == yes ? f ^ 1 : both(f ^ 1, h);
        }
        if (h == no) {
            return both(f, g);
        }
        if (h == yes) {
            return both(f, g ^ 1) ^ 1;
        }
        if (exceeded()) {
            return no;
        }
        edge const sign = g & 1;
        g ^= sign;
        h ^= sign;
        if (auto const* known = known_.find(f, g, h)) {
            return *known ^ sign;
        }
        auto const top = (std::min)({level(f), level(g), level(h)});
        edge const high =
            choose(cofactor(f, top, true), cofactor(g, top, true), cofactor(h, top, true));
        edge const low =
            choose(cofactor(f, top, false), cofactor(g, top, false), cofactor(h, top, false));
        return exceeded() ? no : known_.remember(f, g, h, make(top, high, low)) ^ sign;
    }

    edge make(std::uint32_t level, edge high, edge low)
    {
        if (high == low) {
            return high;
        }
        edge const sign = high & 1;
        high ^= sign;
        low ^= sign;
        auto bucket = mix(level, high, low) & (buckets_.size() - 1);
        // A node is newer than its children, and a bucket lists its nodes from new to old. That ends
        // the search early, and the newest node has no parent to search for.
        auto const newer_child = (std::max)(high, low) >> 1;
        if (newer_child + 1 != size_) {
            for (auto i = buckets_[bucket]; i > newer_child; i = nodes_[i].next) {
                auto const& n = nodes_[i];
                if (n.level == level && n.high == high && n.low == low) {
                    return i << 1 | sign;
                }
            }
        }
        auto const index = static_cast<std::uint32_t>(size_++);
        nodes_[index] = {level, high, low, std::exchange(buckets_[bucket], index)};
        if (size_ == nodes_.size()) {
            grow();
        }
        return index << 1 | sign;
    }

private:
    static constexpr std::uint32_t terminal_level = 0xffffffff;

    [[nodiscard]] edge cofactor(edge f, std::uint32_t level, bool high) const
    {
        auto const& n = nodes_[f >> 1];
        return n.level == level ? (high ? n.high : n.low) ^ (f & 1) : f;
    }

    /// Of both(), which is commutative.
    struct operands {
        operands(edge f, edge g) : lesser((std::min)(f, g)), greater((std::max)(f, g)) {}
        edge lesser, greater;
    };
    /// Most calls end here, so this part is inlined into the recursion.
    [[gnu::always_inline]] edge both(operands x)
    {
        if (x.lesser <= no) {
            return x.lesser == yes ? x.greater : no;
        }
        if ((x.lesser ^ x.greater) <= 1) {
            return x.lesser == x.greater ? x.lesser : no;
        }
        auto const* const known = known_.find(x.lesser, x.greater, no);
        return known != nullptr ? *known : expand_both(x.lesser, x.greater);
    }
    edge expand_both(edge f, edge g)
    {
        auto const top = (std::min)(level(f), level(g));
        operands const highs(cofactor(f, top, true), cofactor(g, top, true));
        operands const lows(cofactor(f, top, false), cofactor(g, top, false));
        known_.prefetch(lows.lesser, lows.greater, no);
        edge const high = both(highs);
        if (exceeded()) {
            return no;
        }
        edge const low = both(lows);
        return exceeded() ? no : known_.remember(f, g, no, make(top, high, low));
    }

    [[gnu::noinline]] void grow()
    {
        // Pages cost nothing until they are used, but each growth hangs all nodes again.
        perdure::detail::page_array<node> more(size_ * (size_ < (1U << 20) ? 4 : 2));
        std::copy_n(nodes_.data(), size_, more.data());
        nodes_ = std::move(more);
        buckets_ = perdure::detail::page_array<std::uint32_t>(nodes_.size());
        hang();
    }
    /// Puts all nodes into the buckets, each in front of the older ones.
    void hang()
    {
        std::fill_n(buckets_.data(), buckets_.size(), 0);
        for (std::uint32_t i = 1; i < size_; ++i) {
            auto& n = nodes_[i];
            auto const bucket = mix(n.level, n.high, n.low) & (buckets_.size() - 1);
            n.next = buckets_[bucket];
            buckets_[bucket] = i;
        }
    }

    std::size_t nodes_max_;
    std::size_t size_ = 1; ///< The nodes in use; there is always room for another.
    perdure::detail::page_array<node> nodes_;
    perdure::detail::page_array<std::uint32_t> buckets_;
    /// What choose(f, g, h) gave; h = no stands for both(f, g), which choose() never looks up itself. Constants are answered
    /// without it.
    computed_table known_{no};
};

} // namespace perdure::availability::detail

#endif
