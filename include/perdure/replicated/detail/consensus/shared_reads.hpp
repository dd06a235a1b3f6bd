// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_SHARED_READS_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_SHARED_READS_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>

#include <cstdint>

/* A shared round confirms reads as a round of heartbeats does, but it has only the fields that a
 * read_index() needs. It changes nothing on the member that responds, which so needs no step. A
 * process sends the requests of all its groups in one message: see shared_link.
 */
namespace perdure::detail {

struct read_request {
    std::uint64_t round = 0;
    log_index chosen = 0; ///< The sender's commit index.
    /// The ballot of that entry, so that members with different histories ignore each other.
    ballot commit_ballot{};

    static void fields(auto& io, auto& r) { io(r.round, r.chosen, r.commit_ballot); }
};

/// The fields mean the same as in a member_report.
struct read_response {
    member_id id = 0; ///< Not sent, because the connection names it.
    std::uint64_t round = 0;
    std::uint64_t disk = 0;
    ballot promised{};
    log_index length = 0;
    log_index chosen = 0;
    ballot commit_ballot{}; ///< As in the request.
    bool leads = false;
    bool leased = false;

    static void fields(auto& io, auto& r)
    {
        io(r.round, r.disk, r.promised, r.length, r.chosen, r.commit_ballot, r.leads, r.leased);
    }
};

} // namespace perdure::detail

#endif
