// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONFIGURED_MEMBER_HPP
#define PERDURE_REPLICATED_CONFIGURED_MEMBER_HPP

#include <perdure/replicated/ballot.hpp>

#include <cstdint>
#include <string>

namespace perdure {

/// A member's role in the group.
enum class member_role : std::uint8_t {
    voter = 1,    ///< It counts for quorums, and may lead.
    joining = 2,  ///< A learner, which becomes a voter automatically once it has caught up.
    observer = 3, ///< A permanent learner: it receives all entries, and never votes.
};

/// A member as the group knows it. With a new disk it counts as a different member, because the new
/// disk lacks the old one's promises.
struct configured_member {
    /// The member's id.
    member_id id = 0;
    std::uint64_t disk = 0; ///< Its disk's id. 0: the first disk that appears with this id.
    /// Whether it has a vote.
    member_role role = member_role::voter;
    std::string address{}; ///< For the driver; at most 255 bytes.

    /// Lists the stored fields in order; see detail/fields.hpp.
    static void fields(auto& io, auto& m) { io(m.id, m.disk, m.role); }
    friend bool operator==(configured_member const&, configured_member const&) = default;
};

} // namespace perdure

#endif
