// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_RECENT_HASHES_HPP
#define PERDURE_DETAIL_RECENT_HASHES_HPP

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Remembers the last hashes that were added: at least `limit` of them, and about twice as many at most.
class recent_hashes {
public:
    bool empty() const noexcept { return newest_.empty() && young_.empty() && old_.empty(); }
    bool contains(std::uint64_t hash) const
    {
        return std::ranges::binary_search(newest_, hash) ||
               std::ranges::binary_search(young_, hash) || std::ranges::binary_search(old_, hash);
    }
    /// Whether it has one from `low` to `high`.
    bool contains_any(std::uint64_t low, std::uint64_t high) const
    {
        for (auto const* const some : {&newest_, &young_, &old_})
            if (auto const at = std::ranges::lower_bound(*some, low);
                at != some->end() && *at <= high)
                return true;
        return false;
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
        merge(young_, newest_);
        newest_.clear();
        if (young_.size() >= limit)
            old_ = std::exchange(young_, {});
        if (limit == 0)
            forget_old();
    }

    void serialize(auto& archive, unsigned) { archive& newest_& young_& old_; }

    /// Another stored form has two generations, of which 0 is the young one.
    static constexpr std::size_t generations = 2;
    /// Appends the hashes of a generation, in little-endian order.
    void save(std::size_t generation, std::string& out) const
    {
        auto all = generation == 0 ? young_ : old_;
        if (generation == 0)
            merge(all, newest_);
        out.reserve(out.size() + 8 * all.size());
        for (auto const hash : all)
            for (int shift = 0; shift != 64; shift += 8)
                out.push_back(static_cast<char>(hash >> shift));
    }
    /// Fills an empty generation. The hashes may have any order.
    void load(std::size_t generation, std::string_view bytes)
    {
        auto& all = generation == 0 ? young_ : old_;
        all.resize(bytes.size() / 8);
        for (std::size_t i = 0; i != 8 * all.size(); ++i)
            all[i / 8] |= std::uint64_t{static_cast<unsigned char>(bytes[i])} << 8 * (i % 8);
        std::sort(all.begin(), all.end());
        // As in the saved object, young_ has whole batches. Else members would forget at different times.
        if (generation == 0) {
            auto const rest = young_.end() - static_cast<std::ptrdiff_t>(young_.size() % batch);
            newest_.assign(rest, young_.end());
            young_.erase(rest, young_.end());
        }
    }

private:
    static constexpr std::uint64_t batch = 4096; ///< One merge of the long vector pays for these.

    static void merge(std::vector<std::uint64_t>& all, std::vector<std::uint64_t> const& more)
    {
        auto const middle = all.insert(all.end(), more.begin(), more.end());
        std::inplace_merge(all.begin(), middle, all.end());
    }

    std::vector<std::uint64_t> newest_, young_, old_; ///< Each one is sorted.
};

} // namespace perdure::detail

#endif
