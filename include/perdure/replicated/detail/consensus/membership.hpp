// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBERSHIP_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_MEMBERSHIP_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/leadership.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

// Computes a group's next configuration. The caller checks that it may follow the present one, and
// commits it.

namespace perdure::detail {

/** Bootstraps a group. All first members must be up, and none may ever have belonged to a group.
 *  The member with the lowest id does it.
 *
 *  @param first  ids, addresses and sizes.
 *  @param since  a member that has not responded since this time counts as down.
 *  @returns      the first configuration; its index is 0 if the conditions do not hold, or another
 *                member must bootstrap.
 */
inline configuration founded(configuration first, member_id self, std::uint64_t disk,
                             pulse const& others, time_point since)
{
    first.group = disk;
    for (auto& m : first.members) {
        m.role = member_role::voter;
        m.disk = disk;
        if (m.id < self)
            return first;
        if (m.id == self)
            continue;
        auto const* const r = others.find(m.id);
        if (!r || r->asked < since || r->group != 0 || r->length != 0)
            return first;
        m.disk = r->disk;
    }
    first.index = 1;
    return first;
}

/// Adds a member as a learner, which gets its vote when it has caught up. For an existing member,
/// changes its address or role.
inline configuration with_member(configuration c, member_id id, std::string address,
                                 member_role role)
{
    auto* m = c.find(id);
    if (!m) {
        auto const at =
            std::find_if(c.members.begin(), c.members.end(),
                         [id](configured_member const& other) { return other.id > id; });
        m = &*c.members.insert(at,
                               {.id = id, .disk = 0, .role = member_role::joining, .address = {}});
    }
    if (role != member_role::voter)
        m->role = role;
    else if (m->role == member_role::observer)
        m->role = member_role::joining;
    m->address = std::move(address);
    return c;
}

/// Removes a member.
inline configuration without_member(configuration c, member_id id)
{
    std::erase_if(c.members, [id](configured_member const& m) { return m.id == id; });
    return c;
}

/** Promotes learners and admits new disks: returns a configuration for each change that is due.
 *
 *  A member with a new disk replaces its old entry and joins anew, once the old disk has been
 *  silent for four times `timeout`. A member that has caught up gets its vote.
 *
 *  @param chosen  the match index from which a member counts as caught up. Under load, a member with
 *                 a slower disk never has the latest commit index, so pass that of a moment ago.
 */
inline std::vector<configuration> due_promotions(configuration const& c, leadership const& lead,
                                                 log_index chosen, pulse const& others,
                                                 time_point now, std::chrono::nanoseconds timeout)
{
    std::vector<configuration> due;
    for (auto const& m : c.members) {
        auto const add = [&](std::uint64_t disk, member_role role) {
            auto& next = due.emplace_back(c);
            *next.find(m.id) = {.id = m.id, .disk = disk, .role = role, .address = m.address};
        };
        auto const* const r = others.find(m.id);
        auto const* const f = lead.find(m.id, m.disk);
        bool const has_caught_up =
            m.id == lead.attempt().member || (f && f->synced && f->through >= chosen);
        if (r && r->disk != m.disk && r->asked >= now - timeout &&
            (m.disk == 0 || r->known < now - 4 * timeout))
            add(r->disk, m.role == member_role::voter ? member_role::joining : m.role);
        else if (m.role == member_role::joining && has_caught_up)
            add(m.disk, member_role::voter);
    }
    return due;
}

} // namespace perdure::detail

#endif
