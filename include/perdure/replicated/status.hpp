// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_STATUS_HPP
#define PERDURE_REPLICATED_STATUS_HPP

#include <perdure/durable/health.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

namespace perdure {

/// In a word, for people.
constexpr std::string_view to_string(member_role r) noexcept
{
    switch (r) {
    case member_role::voter:
        return "voter";
    case member_role::joining:
        return "joining";
    case member_role::observer:
        return "observer";
    }
    return "unknown role";
}

/// One member's view of another member.
struct member_status {
    member_id id = 0;      ///< The member's id.
    std::string address{}; ///< Its address.
    /// Its role, which says whether it has a vote.
    member_role role = member_role::voter;
    /// It answered within the timeout of its link, and its connection has not ended since. Always true
    /// for the reporting member.
    bool reachable = false;
    /// The last entry in its log when it last answered.
    log_index length = 0;
    /// The number of committed entries that it lacked then, as far as the reporting member knows.
    std::uint64_t lag = 0;
    /// The first command whose result there differs from the one here; 0: none is known. If it is
    /// set, check that both run the same program, and that no disk was restored from a copy.
    log_index differs = 0;
    /// Its program cannot read all schema versions of the commands that this member's program
    /// writes. Commands are written in older versions, unless the group has already left those.
    bool older = false;
    /// It answers, and has the entries that were committed one to two election timeouts ago. Unlike
    /// a `lag` of 0, this also holds under load.
    bool caught_up = false;
    /// It is safe to stop this member now: the group has a leader and commits, and a quorum of the
    /// other voters answers and has caught up. A member that has just failed may still count for
    /// one election timeout, and an idle disk is not tested. Only the leader knows at once whether
    /// the other disks keep up. `perdure-ctl can-stop` tests all disks, and the remaining links.
    bool can_stop = false;
    /// The time that its recent responses to heartbeats have taken, including all queues. 0 for the
    /// reporting member, and until the present connection has been measured.
    std::chrono::nanoseconds round_trip{0};
    /// That time is too long for replica_options::election_timeout, so the reporting member waits
    /// longer for it. The link is long or full, or one of the two machines is overloaded.
    bool late = false;
};

/// One member's view of its group.
struct replicated_status {
    member_id self = 0;   ///< The reporting member.
    member_id leader = 0; ///< The leader; 0: none, as far as this member knows.
    /// For people: why there is no leader. Empty if there is one.
    std::string why_no_leader{};
    log_index chosen = 0;  ///< The commit index: up to here the log is final.
    log_index applied = 0; ///< The last entry that this member's state has applied.
    /// A bound on staleness: the state holds every command that was acknowledged longer ago than
    /// this. Negative if that was never confirmed.
    std::chrono::nanoseconds age{-1};
    /// All members in the order of their ids, including this one.
    std::vector<member_status> members{};
    /// This member's disk is full. It acknowledges nothing until there is space; the others
    /// continue.
    bool no_space = false;
    /// The random number that identifies the group, for replicated_options::joins; 0: this member
    /// has no group yet.
    std::uint64_t identity = 0;
    /// The faults that this member knows of, with causes and remedies.
    std::vector<health_problem> problems{};
    /// This member's present election timeout. It exceeds that of the options while the links to
    /// the leader or to a quorum are slow.
    std::chrono::nanoseconds election_timeout{0};
    /// During changing_secret(): the members and connected clients that have not proved the new
    /// secret to this member. In the first step it lists itself too, because it still connects with
    /// the previous secret. They are not among the `problems`.
    std::vector<peer_link_status> unproved_peers{};
};

/// On one line, for people.
inline std::ostream& operator<<(std::ostream& out, replicated_status const& s)
{
    out << "member " << s.self << ": ";
    if (s.leader != 0)
        out << (s.leader == s.self ? "leads" : "follows " + std::to_string(s.leader));
    else
        out << s.why_no_leader;
    out << ", applied " << s.applied << " of " << s.chosen;
    if (s.no_space)
        out << ", waits for space on its disk";
    for (auto const& m : s.members) {
        out << "; " << m.id << ' ' << to_string(m.role);
        if (!m.reachable)
            out << ", silent";
        else if (m.late)
            out << ", round trip " << m.round_trip / std::chrono::milliseconds(1) << " ms";
        if (m.lag != 0)
            out << ", lags by " << m.lag;
        if (m.differs != 0)
            out << ", differs since command " << m.differs;
        if (m.older)
            out << ", has an older program";
    }
    for (auto const& p : s.problems) // The line already shows the other ones.
        if (p.member == 0 && p.kind != problem_kind::no_leader && p.kind != problem_kind::disk_full)
            out << "; " << p;
    detail::print_unproved(out, s.unproved_peers);
    return out;
}

} // namespace perdure

#endif
