// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_UNSAFE_FOUNDER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_UNSAFE_FOUNDER_HPP

#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/replica_options.hpp>

#include <cstddef>
#include <string>

namespace perdure::detail {

/// Whether a member with these options could found a second group beside `group`, once one or two
/// disks are lost. It would do so if the others did not call in time. Members that join count as voters.
inline bool is_unsafe_founder(replica_options const& o, configuration const& group)
{
    if (o.joins != 0 || o.members.size() > 2)
        return false;
    std::size_t voters = 0, listed = 0;
    for (auto const& m : group.members)
        voters += m.role != member_role::observer;
    for (auto const& founder : o.members) {
        auto const* const m = group.find(founder.id);
        if (!m)
            return false; // A founding needs all of them.
        listed += m->role != member_role::observer;
    }
    return 2 * listed <= voters;
}

/// The step that makes such a member safe.
inline std::string founder_remedy(replica_options const& o, configuration const& group)
{
    return "add `.joins = " + std::to_string(group.group) +
           "U` to the replicated_options of member " + std::to_string(o.self) + ", and restart it";
}

} // namespace perdure::detail

#endif
