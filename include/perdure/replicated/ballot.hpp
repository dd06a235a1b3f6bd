// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_BALLOT_HPP
#define PERDURE_REPLICATED_BALLOT_HPP

#include <perdure/config.hpp>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>

namespace perdure {

/// Identifies a member of a consensus group. The operator chooses it. It is never 0, and is never
/// given to another machine.
using member_id = std::uint32_t;

/// The index of an entry of a replicated log, from 1: the same on every member.
using log_index = std::uint64_t;

/// A Paxos ballot, which is Raft's term together with its leader. The higher of two ballots wins.
/// A ballot contains its member's id, so no two members make the same one. The default is lower
/// than all others.
struct ballot {
    std::uint64_t round = 0; ///< Counts from 1; 0 in the default.
    member_id member = 0;    ///< The member that made it.

    friend auto operator<=>(ballot const&, ballot const&) = default;

    /// Whether this is a real ballot, and not the default.
    explicit operator bool() const { return round != 0; }

    /// The lowest ballot of member `of` that is higher than this one.
    ballot next(member_id of) const
    {
        return {member < of ? std::max<std::uint64_t>(round, 1) : round + 1, of};
    }

    /// Lists the stored and sent fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& b) { io(b.round, b.member); }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& round& member;
    }
};

/// As text: "7.2" is round 7 of member 2.
inline std::string to_string(ballot b)
{
    return std::to_string(b.round) + "." + std::to_string(b.member);
}

} // namespace perdure

#endif
