// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RESTORED_SHARE_HPP
#define PERDURE_SHARDED_DETAIL_RESTORED_SHARE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

// Which node restores which shard of a new cluster.

namespace perdure::detail {

/// The node that restores a shard, and founds its group. The other copies fetch the state from it.
inline member_id restorer_of(shard_map const& map, group_number n)
{
    auto const& wanted = map.shards[n].wanted;
    return wanted[n % wanted.size()];
}

inline std::vector<group_number> share_of(shard_map const& first, member_id node)
{
    std::vector<group_number> share;
    for (group_number n = 0; n != first.shards.size(); ++n)
        if (restorer_of(first, n) == node)
            share.push_back(n);
    return share;
}

/// For the mark that a restore leaves in the directory. @param cut  see share_builder::build
inline std::vector<std::byte> encode_share(std::vector<group_number> const& share,
                                           std::uint64_t cut = 0)
{
    std::vector<std::byte> bytes;
    for (auto const n : share)
        byte_writer(bytes).u32(n);
    if (cut != 0) {
        byte_writer(bytes).u32(map_group); // No shard has this number.
        byte_writer(bytes).u64(cut);
    }
    return bytes;
}

/// The digest of the cut in such a mark. 0: each shard was restored by itself.
inline std::uint64_t cut_in(std::span<std::byte const> mark)
{
    byte_reader in(mark.last((std::min<std::size_t>)(mark.size(), 12)));
    return in.u32() == map_group ? in.u64() : 0;
}

/// Whether a directory was restored with this share. Otherwise a shard would have no founder, or two.
/// @param mark  perdure 0.8 left it empty
inline bool has_share(std::vector<group_number> const& share, std::span<std::byte const> mark,
                      std::vector<group_number> copies)
{
    std::erase(copies, map_group);
    std::ranges::sort(copies);
    if (mark.empty() && !share.empty())
        return copies == share;
    return std::ranges::includes(copies, share) &&
           std::ranges::equal(mark, encode_share(share, cut_in(mark)));
}

} // namespace perdure::detail

#endif
