// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_FOUNDING_POINT_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_FOUNDING_POINT_HPP

#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/replica_options.hpp>

#include <algorithm>
#include <cstdint>

namespace perdure::detail {

/// The log point at which a member bootstraps a group from a state that it already has. The group's
/// identity is the id of that member's disk. The other listed members become voters when they have
/// caught up.
inline log_point founding_point(replica_options const& o, std::uint64_t disk, log_index index)
{
    log_point p;
    p.index = index;
    p.members = {.group = disk, .index = index, .sizes = {}, .members = o.members};
    std::ranges::sort(p.members.members, {}, &configured_member::id);
    for (auto& m : p.members.members) {
        m.disk = m.id == o.self ? disk : 0;
        m.role = m.id == o.self ? member_role::voter : member_role::joining;
    }
    return p;
}

} // namespace perdure::detail

#endif
