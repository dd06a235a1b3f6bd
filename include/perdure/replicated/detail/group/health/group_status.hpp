// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_GROUP_STATUS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_GROUP_STATUS_HPP

#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/quorum.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <string>

namespace perdure::detail {

/// The reason why a member with an empty disk has no group yet. Empty if it waits for the other founders.
inline std::string why_not_joined(replica_core const& r, replica_options const& o, time_point now)
{
    if (o.joins != 0)
        return "this member is empty, and waits for a member of group " + std::to_string(o.joins);
    auto group = r.contacted_by_group(now);
    for (auto const& other : r.others().reports())
        if (other.group != 0)
            return "this member is empty, and joins the group of member " +
                   std::to_string(other.id);
        else if (group == 0)
            group = other.called_by;
    member_id has_history = r.log().length() != 0 ? o.self : 0;
    for (auto const& other : r.others().reports())
        if (other.length != 0)
            has_history = other.id;
    if (group == 0 && has_history != 0)
        return "member " + std::to_string(has_history) +
               " has lost its log, so no new group is founded; start a member that has the group, "
               "or empty all directories";
    if (group == 0)
        return o.members.size() == 1 ? "it listens whether there is a group that has this member"
                                     : "";
    return "group " + std::to_string(group) +
           " has a member at an address of this list; to join it, set `joins`, and to found a new "
           "group, remove that member there";
}

/// @param lost  the number of voters whose disk is not the one that the group knows
/// @param stalled  the number of other voters that answer, but cannot store
inline std::string why_no_leader(replica_core const& r, member_id self, std::size_t all,
                                 std::size_t reachable, std::size_t lost, std::size_t stalled)
{
    auto const& members = r.known_members();
    auto const of = std::to_string(reachable) + " of " + std::to_string(all) + " members ";
    if (members.index == 0)
        return "this member's directory is empty, and " + of +
               "answer; it joins its group when it reaches one of that group's members, and a new "
               "group needs all; start the others, or correct their addresses";
    if (!members.find(self))
        return "this member does not belong to the group";
    quorum_system const quorum(members.voters(), members.sizes);
    if (lost > members.voters().size() - quorum.sizes().promises)
        return std::to_string(lost) + " of " + std::to_string(members.voters().size()) +
               " members have lost their disks: see `perdure-inspect alone`";
    if (!members.find(self, r.log().disk()))
        return "this disk does not belong to the group yet";
    if (auto const voting = reachable - lost; voting < quorum.sizes().promises)
        return "no quorum: " + std::to_string(voting) + " of " + std::to_string(all) +
               " members answer, " + std::to_string(quorum.sizes().promises) + " are needed" +
               (lost == 0 ? "" : "; members that have lost records do not count");
    if (reachable - lost < quorum.sizes().promises + stalled)
        return "no quorum: " + of + "answer, but the disk is stalled or full on " +
               std::to_string(stalled) + " of them";
    if (!r.log().whole())
        return "this disk has lost entries, and no member has supplied them yet; start the others, "
               "or see `perdure-inspect alone`";
    return "an election is under way";
}

/// A member's view of its group. `why_inactive` is empty if the member takes part.
inline replicated_status status_of(replica_core const& r, replica_options const& o, time_point now,
                                   std::string const& why_inactive)
{
    bool const open = why_inactive.empty();
    auto const& members = r.known_members();
    replicated_status s;
    s.self = o.self;
    s.election_timeout = o.election_timeout;
    s.identity = r.members().group;
    s.leader = open ? r.leader(now) : 0;
    s.applied = r.point().index;
    s.chosen = r.log().chosen();
    if (r.as_of() > (time_point::min)())
        s.age = now - r.as_of();
    for (auto const& other : r.others().reports())
        s.chosen = (std::max)(s.chosen, other.chosen);
    std::size_t reachable = 0, lost = 0, stalled = 0;
    for (auto const& m : members.index == 0 ? o.members : members.members) {
        auto& one = s.members.emplace_back();
        one.id = m.id;
        one.address = m.address;
        one.role = m.role;
        one.length = r.log().length();
        one.reachable = open;
        bool is_stalled = r.is_stalled();
        // An empty member knows only the list in its options, which gives it no vote.
        if (m.id == o.self && (members.index == 0 || m.disk != r.log().disk()) &&
            m.role == member_role::voter)
            one.role = member_role::joining;
        if (m.id != o.self) {
            auto const* const report = r.others().find(m.id);
            one.length = report ? report->length : 0;
            one.reachable = report && report->asked >= now - r.timeout_of(m.id);
            is_stalled = report && report->is_stalled;
            one.differs = report ? report->diverged : 0;
            if (one.reachable && report->disk != m.disk)
                one.role = member_role::joining; // The voter was this machine's previous disk.
        }
        lost += m.role == member_role::voter && members.index != 0 && one.role != m.role;
        one.lag = s.chosen - (std::min)(s.chosen, one.length);
        stalled += is_stalled && one.reachable && one.role == member_role::voter;
        reachable += one.reachable && m.role == member_role::voter;
    }
    if (s.leader == 0 && open && members.index == 0)
        s.why_no_leader = why_not_joined(r, o, now);
    if (s.leader == 0 && s.why_no_leader.empty())
        s.why_no_leader = open
                              ? why_no_leader(r, o.self, s.members.size(), reachable, lost, stalled)
                              : why_inactive;
    return s;
}

} // namespace perdure::detail

#endif
