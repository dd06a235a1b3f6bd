// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_READ_QUEUE_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_READ_QUEUE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/shared_reads.hpp>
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
 *  round began.
 *
 *  It is the leader's commit index, if a quorum had promised no higher ballot by then. Without a
 *  leader, it is the end of the longest log in a quorum, because every quorum has a member with
 *  each committed entry.
 *
 *  @param others  the latest member_report or read_response of each other member
 *  @returns the index; the maximum if too few have responded.
 */
inline log_index read_index(std::uint64_t round, own_report const& own, auto const& others,
                            configuration const& members, quorum_sizes enough)
{
    constexpr auto unknown = (std::numeric_limits<log_index>::max)();
    ballot leader = own.leads ? own.promised : ballot{};
    auto commit_index = own.leads ? own.chosen : unknown;
    bool leased = own.leased;
    auto length = own.length;
    std::size_t responses = own.votes, agree = 0;
    for (auto const& r : others) {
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
        for (auto const& r : others)
            agree += r.round >= round && pulse::counts(r, members) && r.promised <= leader;
        if (leased || agree >= enough.acceptances)
            return commit_index;
    }
    return responses >= enough.promises ? length : unknown;
}

/// A round of heartbeats or a shared round, and the reads that wait for it. Later rounds of either
/// kind serve them too.
struct read_round {
    std::uint64_t round = 0;        ///< The first round of heartbeats that counts.
    std::uint64_t shared_round = 0; ///< The first shared round that counts.
    time_point asked{};             ///< When it began.
    std::uint64_t ticket = 0;       ///< The last read that started before it.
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
    /// Starts the numbers of shared rounds from a random one, for the same reason as a pulse.
    void start(std::uint64_t random) { shared_round_ = first_shared_round_ = random >> 1; }

    /// Starts a read. @returns its ticket, higher than all before.
    std::uint64_t push() { return ++last_ticket_; }
    /// The same for a read that needs no heartbeats, because begin_shared() will follow.
    std::uint64_t push_shared() { return last_shared_ticket_ = push(); }
    /// Whether reads have started since the last round began.
    bool lacks_round() const { return last_ticket_ > requested_; }
    /// Whether only heartbeats will give them one.
    bool wants_round() const { return lacks_round() && last_ticket_ > last_shared_ticket_; }

    /// Reports that a heartbeat round begins. It serves all reads that started before.
    void begin(std::uint64_t round, time_point now) { add_round(round, shared_round_ + 1, now); }
    /// Begins a shared round, which does the same. @returns its number.
    std::uint64_t begin_shared(pulse const& heartbeats, time_point now)
    {
        add_round(heartbeats.round() + 1, ++shared_round_, now);
        return shared_round_;
    }
    /// Records a member's response. @returns false if it belongs to no round of this process.
    bool hear(read_response const& response)
    {
        if (response.round <= first_shared_round_ || response.round > shared_round_)
            return false;
        auto const known = std::ranges::find(responses_, response.id, &read_response::id);
        (known == responses_.end() ? responses_.emplace_back() : *known) = response;
        return true;
    }
    /// Whether look() has a round to look at.
    bool has_rounds() const { return !rounds_.empty(); }

    /// Confirms the reads whose read index is applied. Call it after responses arrived or entries
    /// were applied.
    void look(log_index applied, own_report const& own, pulse const& others,
              configuration const& members, quorum_sizes enough)
    {
        for (auto i = rounds_.size(); i-- != 0;) {
            auto& r = rounds_[i];
            r.index =
                (std::min)(r.index, read_index(r.shared_round, own, responses_, members, enough));
            if (r.index > applied)
                r.index = (std::min)(r.index,
                                     read_index(r.round, own, others.reports(), members, enough));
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
        responses_.clear();
        requested_ = confirmed_;
        last_shared_ticket_ = 0;
    }

    /// Whether all reads are confirmed.
    bool empty() const { return confirmed_ == last_ticket_; }
    /// The last confirmed ticket. Reads up to it may be answered from the state.
    std::uint64_t done() const { return confirmed_; }
    /// The bound on staleness: the state holds everything that was acknowledged before this time.
    time_point as_of() const { return as_of_; }

private:
    static constexpr std::size_t rounds_max = 16;

    void add_round(std::uint64_t round, std::uint64_t shared_round, time_point now)
    {
        requested_ = last_ticket_;
        // A round also serves the reads of earlier rounds, so the newest may replace another.
        if (rounds_.size() == rounds_max)
            rounds_.pop_back();
        rounds_.push_back(
            {.round = round, .shared_round = shared_round, .asked = now, .ticket = last_ticket_});
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
    }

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
    std::uint64_t last_shared_ticket_ = 0;
    std::uint64_t first_shared_round_ = 0, shared_round_ = 0;
    std::vector<read_response> responses_; // the latest of each other member
};

} // namespace perdure::detail

#endif
