// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_READ_QUEUE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_READ_QUEUE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <vector>

namespace perdure::detail {

/// This member's own heartbeat response, for quorums that include it.
struct own_report {
    /// It is a voter, so it counts for quorums.
    bool votes = false;
    /// The highest ballot that it promised.
    ballot promised{};
    /// The last index of its log.
    log_index length = 0;
    /// Its commit index.
    log_index chosen = 0;
    /// It leads, and has committed every entry that earlier leaders may have committed.
    bool leads = false;
    bool leased = false; ///< It also holds a read lease.
};

/** The read index: how far a state must be to hold every command that was acknowledged before a
 *  heartbeat round began.
 *
 *  It is the leader's commit index, if a quorum had promised no higher ballot by then. Without a
 *  leader, it is the end of the longest log in a quorum, because every quorum has a member with
 *  each committed entry.
 *
 *  @returns the index; the maximum if too few have responded.
 */
inline log_index read_index(std::uint64_t round, own_report const& own, pulse const& others,
                            configuration const& members, quorum_sizes enough)
{
    constexpr auto unknown = (std::numeric_limits<log_index>::max)();
    ballot leader = own.leads ? own.promised : ballot{};
    auto commit_index = own.leads ? own.chosen : unknown;
    bool leased = own.leased;
    auto length = own.length;
    std::size_t responses = own.votes, agree = 0;
    for (auto const& r : others.reports()) {
        if (r.round < round || !pulse::counts(r, members))
            continue;
        ++responses;
        length = (std::max)(length, r.length);
        if (r.leads && r.promised > leader) {
            leader = r.promised;
            commit_index = r.chosen;
            leased = r.leased;
        }
    }
    if (leader) {
        agree = own.votes && own.promised <= leader;
        for (auto const& r : others.reports())
            agree += r.round >= round && pulse::counts(r, members) && r.promised <= leader;
        if (leased || agree >= enough.acceptances)
            return commit_index;
    }
    return responses >= enough.promises ? length : unknown;
}

/// A heartbeat round, and the reads that wait for it.
struct read_round {
    /// Its number.
    std::uint64_t round = 0;
    /// When its heartbeats were sent.
    time_point asked{};
    std::uint64_t ticket = 0; ///< The last read that started before it.
    /// The read index; the maximum while it is unknown.
    log_index index = (std::numeric_limits<log_index>::max)();
};

/** Linearizable reads that wait for a read index, and then for this member to apply the log up to
 *  there (etcd: `readOnly`).
 *
 *  Invariants:
 *  1. Reads are confirmed in order, and only after a round has begun for them.
 *  2. The rounds are few, and in the order of their tickets.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class read_queue {
public:
    /// Starts a read. @returns its ticket, higher than all before.
    std::uint64_t push() { return ++last_ticket_; }
    /// Whether reads have started since the last heartbeat round began.
    bool wants_round() const { return last_ticket_ > requested_; }

    /// Reports that a heartbeat round begins. It serves all reads that started before.
    void begin(std::uint64_t round, time_point now)
    {
        requested_ = last_ticket_;
        // A round also serves the reads of earlier rounds, so the newest may replace another.
        if (rounds_.size() == rounds_max)
            rounds_.pop_back();
        rounds_.push_back({.round = round, .asked = now, .ticket = last_ticket_});
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

    /// Confirms the reads whose read index is applied. Call it after responses arrived or entries
    /// were applied.
    void look(log_index applied, own_report const& own, pulse const& others,
              configuration const& members, quorum_sizes enough)
    {
        for (auto i = rounds_.size(); i-- != 0;) {
            auto& r = rounds_[i];
            r.index = (std::min)(r.index, read_index(r.round, own, others, members, enough));
            if (r.index > applied)
                continue;
            BOOST_ASSERT(confirmed_ <= r.ticket && r.ticket <= requested_);
            confirmed_ = r.ticket;
            as_of_ = r.asked;
            rounds_.erase(rounds_.begin(), rounds_.begin() + static_cast<std::ptrdiff_t>(i) + 1);
            return;
        }
    }

    /// Restarts the waiting reads after a change of members, because other quorums must respond now.
    void restart()
    {
        rounds_.clear();
        requested_ = confirmed_;
    }

    /// Whether all reads are confirmed.
    bool empty() const { return confirmed_ == last_ticket_; }
    /// The last confirmed ticket. Reads up to it may be answered from the state.
    std::uint64_t done() const { return confirmed_; }
    /// The bound on staleness: the state holds everything that was acknowledged before this time.
    time_point as_of() const { return as_of_; }

private:
    static constexpr std::size_t rounds_max = 16;

    // The number of the first invariant that does not hold; 0 if all do.
    int check_invariants() const
    {
        if (confirmed_ > requested_ || requested_ > last_ticket_)
            return 1;
        if (rounds_.size() > rounds_max ||
            !std::ranges::is_sorted(rounds_, {}, &read_round::ticket))
            return 2;
        return 0;
    }

    std::vector<read_round> rounds_;
    std::uint64_t last_ticket_ = 0;
    std::uint64_t requested_ = 0; // the last ticket that has a round
    std::uint64_t confirmed_ = 0;
    time_point as_of_ = (time_point::min)();
};

} // namespace perdure::detail

#endif
