// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_RECENT_HASHES_HPP
#define PERDURE_WORKFLOW_DETAIL_RECENT_HASHES_HPP

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Remembers the last hashes that were added: at least `limit` of them, and about twice as many at most.
class recent_hashes {
public:
    bool contains(std::uint64_t hash) const
    {
        return std::ranges::binary_search(newest_, hash) ||
               std::ranges::binary_search(young_, hash) || std::ranges::binary_search(old_, hash);
    }

    /// Whether more hashes were added than it promises to remember.
    bool may_have_forgotten() const noexcept { return !old_.empty(); }
    /// Drops the older hashes. A 0 stays in their place, for may_have_forgotten().
    void forget_old() { old_.assign(1, 0); }

    void add(std::uint64_t hash, std::uint64_t limit)
    {
        newest_.insert(std::ranges::lower_bound(newest_, hash), hash);
        if (newest_.size() < (std::min)(limit, batch))
            return;
        auto const middle = young_.insert(young_.end(), newest_.begin(), newest_.end());
        std::inplace_merge(young_.begin(), middle, young_.end());
        newest_.clear();
        if (young_.size() >= limit)
            old_ = std::exchange(young_, {});
        if (limit == 0)
            forget_old();
    }

    void serialize(auto& archive, unsigned) { archive& newest_& young_& old_; }

private:
    static constexpr std::uint64_t batch = 4096; ///< One merge of the long vector pays for these.

    std::vector<std::uint64_t> newest_, young_, old_; ///< Each one is sorted.
};

} // namespace perdure::detail

#endif
