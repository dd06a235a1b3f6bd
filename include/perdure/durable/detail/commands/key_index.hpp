// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_KEY_INDEX_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_KEY_INDEX_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/prefetch.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// XXH3 with a secret, so that users cannot aim their keys at one part of an index. No result and
/// no stored byte depends on the secret, so each member has its own.
class secret_hash {
public:
    explicit secret_hash(std::uint64_t seed) noexcept
    {
        for (std::size_t i = 0; i != std::size(secret_); ++i)
            secret_[i] = hash_key(i, seed);
    }
    std::uint32_t operator()(std::string_view key) const noexcept
    {
        return static_cast<std::uint32_t>(
            XXH3_64bits_withSecret(key.data(), key.size(), secret_, sizeof secret_) >> 32);
    }

private:
    std::uint64_t secret_[24];
};

/// The seed of a state's secret_hash. A simulation needs none, so it draws no random number for it.
template <class World>
std::uint64_t draw_key_secret(World const& world)
{
    return world.lets_threads_wait() ? world.entropy() : 0;
}

/* Finds the place of a key in a queue, with 9 to 10.4 bytes for each key. Places are
 * numbers that rise, and the queue spans less than 2^38 of them.
 *
 * 8 bits of the hash choose a shard, which grows alone, so no call moves many cells. A shard is an
 * ordered hash table (Amble and Knuth, 1974) with linear probing. Each cell has:
 *
 *     24 bits: the rest of the hash | 40 bits: the end of the place
 *
 * Expiry costs nothing: a cell before the `oldest` place is dead, and goes when its shard is full.
 *
 * XXH3 is not cryptographic, so some keys may collide whatever its secret is. Only three keys with one
 * hash get cells. The others go into a tree, where each costs a logarithmic time.
 *
 * Invariants:
 *   1. a shard's cells are sorted by their hashes, and its last cell is empty;
 *   2. no empty cell lies between a cell and its home.
 */
template <class Hash>
class key_index {
public:
    using place = std::uint64_t;

    explicit key_index(Hash const& hash) : hash_(hash) {}

    /// @param has_key  takes a place from `oldest` on, and returns whether the key is there
    template <class HasKey>
    std::optional<place> find(std::string_view key, place oldest, HasKey has_key) const
    {
        auto const hash = hash_(key);
        if (auto const& s = shards_[hash >> 24]; s.homes != 0 && !s.is_all_dead(oldest))
            for (auto i = s.lower_bound(hash); has_hash(s.cells[i], hash); ++i)
                if (auto const at = oldest + distance(s.cells[i], oldest);
                    is_live(s.cells[i], oldest) && has_key(at))
                    return at;
        auto const found = crowded_.find(key);
        if (found != crowded_.end() && found->second >= oldest)
            return found->second;
        return std::nullopt;
    }

    /// Begins to fetch the memory that find() and add() will need.
    void prefetch(std::string_view key) const noexcept
    {
        auto const hash = hash_(key);
        auto const& s = shards_[hash >> 24];
        auto const home = s.home(hash);
        auto const end = (std::min)(home + 32, s.cells.size()); // Most additions move fewer cells.
        for (auto i = home; i < end; i += 8)
            prefetch_for_write(&s.cells[i]);
    }

    /// For a key that find() does not know. The last 16 bits of `at` must not all be set.
    void add(std::string_view key, place at, place oldest)
    {
        auto const hash = hash_(key);
        auto& s = shards_[hash >> 24];
        // A dead cell must go before its 40 bits would stand for a live place again.
        if (s.used * 10 >= s.homes * 9 || oldest - s.cleaned_at > place_mask / 4)
            s.rebuild(oldest);
        if (!crowded_.empty() && newest_crowded_ < oldest)
            crowded_.clear();
        auto const cell = std::uint64_t{hash} << place_bits | (at & place_mask);
        BOOST_ASSERT(cell != empty);
        auto const first = s.lower_bound(hash);
        auto i = first;
        for (; has_hash(s.cells[i], hash); ++i)
            if (!is_live(s.cells[i], oldest))
                return void(s.cells[i] = cell);
        if (i - first == equal_hashes_max)
            return add_crowded(key, at, oldest);
        for (auto moved = cell; moved != empty; ++i)
            std::swap(moved, s.cells[i]);
        ++s.used;
        s.keep_empty(i);
    }

private:
    static constexpr int place_bits = 40;
    static constexpr std::uint64_t place_mask = (std::uint64_t{1} << place_bits) - 1;
    static constexpr std::uint64_t empty = ~std::uint64_t{0};
    static constexpr std::size_t equal_hashes_max = 3;

    static bool has_hash(std::uint64_t cell, std::uint32_t hash) noexcept
    {
        return cell >> place_bits == (hash & 0xff'ffff) && cell != empty;
    }
    static place distance(std::uint64_t cell, place oldest) noexcept
    {
        return (cell - oldest) & place_mask;
    }
    static bool is_live(std::uint64_t cell, place oldest) noexcept
    {
        return cell != empty && distance(cell, oldest) <= place_mask / 2;
    }

    struct shard {
        std::vector<std::uint64_t> cells; ///< The homes, and some more for the keys at the end.
        std::size_t homes = 0;
        std::size_t used = 0; ///< With the dead cells.
        place cleaned_at = 0;

        std::size_t home(std::uint64_t hash) const noexcept
        {
            return static_cast<std::size_t>((hash & 0xff'ffff) * homes >> 24);
        }
        std::size_t lower_bound(std::uint64_t hash) const noexcept
        {
            auto i = home(hash);
            while (cells[i] < hash << place_bits)
                ++i;
            return i;
        }
        /// After so long without an add(), dead cells could pass for live ones.
        bool is_all_dead(place oldest) const noexcept
        {
            return oldest - cleaned_at > place_mask / 2;
        }
        void keep_empty(std::size_t i)
        {
            if (i >= cells.size()) {
                cells.reserve(i + 16); // resize() alone would double the memory.
                cells.resize(i + 16, empty);
            }
        }
        /// Drops the dead cells, and leaves room for a sixth more keys.
        void rebuild(place oldest)
        {
            if (is_all_dead(oldest))
                cells.clear();
            std::size_t live = 0;
            for (auto const cell : cells)
                live += is_live(cell, oldest) ? 1U : 0U;
            shard next{{}, live + live * 3 / 10 + 8, live, oldest};
            next.keep_empty(next.homes);
            std::size_t i = 0;
            for (auto const cell : cells)
                if (is_live(cell, oldest)) {
                    i = (std::max)(i, next.home(cell >> place_bits));
                    next.cells[i] = cell;
                    next.keep_empty(++i);
                }
            *this = std::move(next);
        }
    };

    void add_crowded(std::string_view key, place at, place oldest)
    {
        if (crowded_.size() > 2 * crowded_when_cleaned_) {
            std::erase_if(crowded_, [oldest](auto const& e) { return e.second < oldest; });
            crowded_when_cleaned_ = crowded_.size();
        }
        crowded_[std::string(key)] = newest_crowded_ = at;
    }

    Hash hash_;
    shard shards_[256];
    std::map<std::string, place, std::less<>> crowded_;
    place newest_crowded_ = 0;
    std::size_t crowded_when_cleaned_ = 0;
};

} // namespace perdure::detail

#endif
