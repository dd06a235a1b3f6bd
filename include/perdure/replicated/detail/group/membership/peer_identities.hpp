// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_PEER_IDENTITIES_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_PEER_IDENTITIES_HPP

#include <perdure/detail/flat_id_map.hpp>
#include <perdure/replicated/ballot.hpp>

#include <cstdint>
#include <utility>

namespace perdure::detail {

/* The group id and the disk id that each peer has sent last. A link knows only member ids, and
 * another group's member may have the same id at a reused address. Most messages of the driver
 * carry no group id, so they count as messages of the group that was last named on their
 * connection.
 */
class peer_identities {
public:
    /// 0: the peer has no group, or has not sent its id.
    std::uint64_t group_of(member_id peer) const
    {
        auto const known = all_.find(peer);
        return known == all_.end() ? 0 : known->second.group;
    }
    void set_group(member_id peer, std::uint64_t group) { all_[peer].group = group; }
    /// @returns whether the peer had another disk before.
    bool set_disk(member_id peer, std::uint64_t disk)
    {
        auto const before = std::exchange(all_[peer].disk, disk);
        return before != 0 && before != disk;
    }
    /// The peer's release is too old for this one. That holds until it disconnects.
    void refuse(member_id peer) { all_[peer].is_refused = true; }
    bool is_refused(member_id peer) const
    {
        auto const known = all_.find(peer);
        return known != all_.end() && known->second.is_refused;
    }
    void disconnected(member_id peer)
    {
        if (auto const known = all_.find(peer); known != all_.end())
            known->second = {.disk = known->second.disk};
    }

private:
    struct identity {
        std::uint64_t group = 0, disk = 0;
        bool is_refused = false;
    };
    flat_id_map<member_id, identity> all_;
};

} // namespace perdure::detail

#endif
