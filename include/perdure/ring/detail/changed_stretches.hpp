// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_DETAIL_CHANGED_STRETCHES_HPP
#define PERDURE_RING_DETAIL_CHANGED_STRETCHES_HPP

// Compares two similar rings without sorting their points. Owners can differ only shortly before a
// point that one ring lacks, so the search walks backwards from each such point.

#include <perdure/ring/detail/sort.hpp>
#include <perdure/ring/node_index.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace perdure::detail {

/// The hashes in [first, last]. Only `last` may be a point, so all have the same owners.
struct stretch {
    std::uint64_t first, last;
};

/// The first hash of the stretch that ends at `last`, but at least `least`. Adds the number of
/// points that it computes to `work`: a ring stores too few bits of them.
template <class Ring>
std::uint64_t stretch_begin(Ring const& ring, std::uint64_t least, std::uint64_t last,
                            std::uint64_t& work)
{
    // The width ends as all ones, so the probe reaches `least`.
    for (auto width = ~std::uint64_t{0} >> std::bit_width(ring.points_count() / 2);;
         width = width << 1 | 1) {
        auto const probe = last - (std::min)(width, last - least);
        auto first = probe;
        for (bool has_moved = true; has_moved;) {
            has_moved = false;
            auto const node = ring.locate(first);
            work += ring.points_of(node);
            for (std::uint32_t r = 0; r != ring.points_of(node); ++r)
                if (auto const point = ring.point(node, r); point - first < last - first) {
                    first = point + 1;
                    has_moved = true;
                }
        }
        if (first != probe || probe == least)
            return first;
    }
}

/** The stretches whose first `copies` owners differ in their nodes or their order, ascending.
 *
 *  Returns nothing if sorting all points is faster. Precondition: neither ring is empty.
 *  @param same  the index in `before` of each node of `after`, or no_node.
 */
template <class Ring>
std::optional<std::vector<stretch>> changed_stretches(Ring const& before, Ring const& after,
                                                      std::vector<node_index> const& same,
                                                      std::size_t copies)
{
    // A node has the same first points in both rings, unless their hashers differ. Copies of a ring
    // share their nodes' memory, which saves the two hashes.
    std::vector<std::uint32_t> common(before.index_bound());
    auto changed = before.points_count() + after.points_count();
    for (node_index n = 0; n != same.size(); ++n)
        if (auto const old = same[n];
            old != no_node && (std::addressof(before.node(old)) == std::addressof(after.node(n)) ||
                               before.point(old, 0) == after.point(n, 0))) {
            common[old] = (std::min)(before.points_of(old), after.points_of(n));
            changed -= std::uint64_t{2} * common[old];
        }
    // A stretch costs about as much as sorting the points of one node.
    if (changed > before.size() / copies)
        return std::nullopt;

    std::vector<std::uint64_t> ends{~std::uint64_t{0}}; // No stretch wraps around.
    auto const add_ends = [&](Ring const& ring, node_index n, std::uint32_t r) {
        for (; r != ring.points_of(n); ++r)
            ends.push_back(ring.point(n, r));
    };
    for (node_index n = 0; n != common.size(); ++n)
        add_ends(before, n, common[n]);
    for (node_index n = 0; n != same.size(); ++n)
        add_ends(after, n, same[n] == no_node ? 0 : common[same[n]]);
    sort(ends, [](std::uint64_t x, std::uint64_t y) { return x > y; });
    ends.erase(std::unique(ends.begin(), ends.end()), ends.end());

    std::vector<node_index> old_owners((std::min)(copies, before.size()));
    std::vector<node_index> new_owners((std::min)(copies, after.size()));
    auto const owners_differ = [&](std::uint64_t hash) {
        before.locate_distinct(hash, old_owners);
        after.locate_distinct(hash, new_owners);
        for (auto& n : new_owners)
            n = same[n];
        return old_owners != new_owners;
    };
    std::vector<stretch> found;
    std::uint64_t work = 0;
    for (std::size_t i = 0; i != ends.size(); ++i) {
        // Between two ends the rings have the same points. So once their owners agree, they agree
        // back to the next end.
        auto const least = i + 1 == ends.size() ? 0 : ends[i + 1] + 1;
        for (auto last = ends[i]; owners_differ(last); last = found.back().first - 1) {
            if (work > 16 * before.points_count()) // Very uneven weights make the walk quadratic.
                return std::nullopt;
            found.push_back({stretch_begin(before, least, last, work), last});
            if (found.back().first == least)
                break;
        }
    }
    std::reverse(found.begin(), found.end());
    return found;
}

} // namespace perdure::detail

#endif
