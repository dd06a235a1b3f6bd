// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_SHARD_KEYS_HPP
#define PERDURE_DURABLE_SHARD_KEYS_HPP

#include <perdure/bytes/hash.hpp>

#include <cstdint>

namespace perdure {

namespace detail {

// The two steps from a key to its shard. Stored data depends on them, so they never change.

template <class Key>
concept routing_key = requires(Key const& key) { hash_key(key, std::uint64_t{0}); };

template <routing_key Key>
std::uint64_t routing_hash(Key const& key) noexcept
{
    return hash_key(key, std::uint64_t{0});
}

constexpr std::uint32_t shard_of_hash(std::uint64_t hash, std::uint32_t shards) noexcept
{
    return static_cast<std::uint32_t>(hash % shards);
}

} // namespace detail

/** The routing keys that belong to one shard of a sharded state. A state that is not sharded is shard
 *  0 of 1, which has all keys.
 *
 *  A key is what you pass to `sharded[key]`: a text, bytes, an integer, or anything else that hash_key
 *  takes.
 *
 *  @par Thread safety  A plain value.
 */
class shard_keys {
public:
    /// Shard 0 of 1.
    constexpr shard_keys() noexcept = default;
    /// Precondition: `shard < shards`.
    constexpr shard_keys(std::uint32_t shard, std::uint32_t shards) noexcept
        : shard_(shard), shards_(shards)
    {
    }

    /// The number of this shard, from 0.
    constexpr std::uint32_t shard() const noexcept { return shard_; }
    /// The number of shards in the cluster.
    constexpr std::uint32_t shards() const noexcept { return shards_; }

    /// The number of the shard that has this key.
    template <detail::routing_key Key>
    std::uint32_t shard_of(Key const& key) const noexcept
    {
        return detail::shard_of_hash(detail::routing_hash(key), shards_);
    }
    /// Whether this shard has the key.
    template <detail::routing_key Key>
    bool contains(Key const& key) const noexcept
    {
        return shard_of(key) == shard_;
    }

    friend constexpr bool operator==(shard_keys const&, shard_keys const&) = default;

private:
    std::uint32_t shard_ = 0;
    std::uint32_t shards_ = 1;
};

} // namespace perdure

#endif
