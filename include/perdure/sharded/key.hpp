// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_KEY_HPP
#define PERDURE_SHARDED_KEY_HPP

#include <perdure/durable/shard_keys.hpp>

#include <cstdint>

namespace perdure {

/** The routing key of a call to a sharded state. It only chooses the shard, so `apply` and queries
 *  do not get it.
 *
 *  The shard is `hash_key(key) % shards`, in every release: XXH3 of the bytes of a text.
 *
 *  @par Thread safety  A plain value.
 */
class shard_key {
public:
    /// From a text, bytes, an integer, or anything else that hash_key takes.
    template <detail::routing_key Key>
    shard_key(Key const& key) noexcept : value_(detail::routing_hash(key))
    {
    }

    /// A key of the shard with this number, from 0. Larger numbers than the last one wrap around.
    static shard_key of_shard(std::uint32_t number) noexcept
    {
        shard_key key;
        key.value_ = number;
        return key;
    }

    /// The number of its shard. Precondition: `shards` is not 0.
    std::uint32_t shard(std::uint32_t shards) const noexcept
    {
        return detail::shard_of_hash(value_, shards);
    }

private:
    shard_key() = default;

    std::uint64_t value_ = 0;
};

} // namespace perdure

#endif
