// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_LOG_REACH_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_LOG_REACH_HPP

#include <perdure/replicated/ballot.hpp>

#include <vector>

namespace perdure::detail {

/// How far a member's log reaches. If a majority is lost, it decides which member continues.
struct log_reach {
    ballot accepted{};
    log_index chosen = 0;
    log_index length = 0;   ///< Up to the first entry that this disk has lost.
    bool is_listed = false; ///< The configuration names this disk, so it can continue alone.
    bool votes = false;
    std::vector<member_id>
        voters{}; ///< Unlike the status, it has those that have lost their disks.

    friend bool operator==(log_reach const&, log_reach const&) = default;
};

} // namespace perdure::detail

#endif
