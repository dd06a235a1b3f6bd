// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_CAMPAIGN_TIMING_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_CAMPAIGN_TIMING_HPP

#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/election.hpp>
#include <perdure/replicated/detail/consensus/member_view.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/consensus/ticks.hpp>
#include <perdure/replicated/replica_options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

// When a member may campaign and with which ballot, and when it may promise to a candidate. Only
// read leases depend on these times for their safety.

namespace perdure::detail {

/// How long others must refuse candidates, so that the leader may read alone for `read_lease`.
inline std::chrono::nanoseconds lease_with_drift(replica_options const& o)
{
    return std::chrono::nanoseconds(
        static_cast<std::int64_t>(static_cast<double>(o.read_lease.count()) * (1 + o.clock_drift)));
}

/// The time from which a promise to `candidate` breaks no read lease. An earlier run of this
/// process may have granted one, and its holder is unknown.
inline time_point lease_expiry(member_view const& me, member_id candidate, ballot transferred_by)
{
    auto const expiry = me.election_timer.free_at(candidate, transferred_by);
    if (me.options.read_lease.count() == 0)
        return expiry;
    return (std::max)(expiry, me.started_at + lease_with_drift(me.options));
}

/// A candidate skips only multiples of this, so the remainder of a round still counts elections.
inline constexpr std::uint64_t skipped_rounds_unit = 1000;

/// A ballot above all that this member knows. Its disk may be an older copy of itself, which has
/// forgotten some of its ballots. A member that has not responded since the start may have entries
/// of those, so the candidate then skips a random number of rounds. Two histories with one ballot
/// would look equal.
inline ballot unused_ballot(member_view const& me, std::uint64_t random)
{
    auto highest = (std::max)(me.log.promised(), me.election_timer.leader());
    bool knows_all = true;
    for (auto const& r : me.heartbeats.reports()) {
        highest = (std::max)(highest, r.promised);
        knows_all = knows_all && r.round != 0;
    }
    auto next = highest.next(me.options.self);
    if (!knows_all)
        next.round += (1 + random % 1'000'000) * skipped_rounds_unit;
    return next;
}

/// The extra wait while elections keep failing. Disks that are slower than the
/// timeout would otherwise never finish one, because the next campaign always came first.
inline std::chrono::nanoseconds election_backoff(member_view const& me)
{
    auto const failed = (me.log.promised().round - me.log.accepted().round) % skipped_rounds_unit;
    auto const doubled = (1 << (std::clamp<std::uint64_t>(failed, 1, 16) - 1)) - 1;
    return me.options.election_timeout * (std::min)(doubled, election_backoff_max);
}

/// After a quorum has rejected a leader that still runs, the member with the fastest links goes
/// first. Members without a successful measurement wait for all others. The election timer cannot
/// keep that order, because its timeout has just fallen, and so expired for all at once.
inline time_point turn_after_rejection(member_view const& me)
{
    auto const& [leader, at, measured] = me.connections.watch().last_rejection();
    if (!leader || leader != me.election_timer.leader() ||
        (leader.member != me.options.self && !me.connections.is_connected(leader.member)))
        return (time_point::min)();
    // A round takes a fifth of the timeout at most. Turns separate members with equal links.
    return at + (measured ? 8 * *measured + me.election_timer.wait_for_turn()
                          : 3 * me.options.election_timeout);
}

/// The time from which this member may campaign, unless it hears of a leader.
inline time_point election_deadline(member_view const& me)
{
    auto const expiry = lease_expiry(me, me.options.self, {});
    if (me.is_follower() && me.quorum) {
        bool const is_only_voter = me.quorum->members().size() == 1;
        bool const has_bootstrapped =
            !me.log.promised() && me.applied.members.group == me.log.disk();
        if (is_only_voter || has_bootstrapped)
            return expiry;
    }
    // Members that lag wait longer, because they would have to catch up before they lead.
    bool const lags = std::ranges::any_of(me.heartbeats.reports(), [&](member_report const& r) {
        return r.chosen > me.log.length();
    });
    auto const delay = me.connections.watch().was_rejected(me.options.self)
                           ? me.options.election_timeout
                       : lags ? me.options.election_timeout / 2
                              : std::chrono::nanoseconds(0);
    return (std::max)(
        {expiry, turn_after_rejection(me), me.election_timer.due() + delay + election_backoff(me)});
}

/// Starts the election early if a quorum cannot connect to the leader, or rejects it. Those members
/// take turns. The longest log goes first, because it need not catch up, and then the highest id,
/// which wins among concurrent ballots.
/// @returns whether there is such a quorum.
inline bool check_leader_reachable(member_view const& me, election& timer, time_point now)
{
    auto const leader = timer.leader();
    if (!leader || !me.quorum)
        return false;
    std::size_t disconnected = me.is_voter() && me.unreachable_leader() ? 1 : 0;
    // While entries still arrive, each member's own log looks longer than the others' reports.
    bool const logs_grow = me.connections.is_connected(leader.member);
    auto const rank = [&](log_index length, member_id id) {
        return std::pair(logs_grow ? 0 : length, id);
    };
    std::size_t turn = 0;
    for (auto const& r : me.heartbeats.reports())
        if (r.misses == leader && me.is_active(r, now) && pulse::counts(r, me.applied.members)) {
            ++disconnected;
            turn += rank(r.length_at_miss, r.id) > rank(me.log.length(), me.options.self);
        }
    auto const [promises, acceptances] = me.quorum->sizes();
    bool const is_missed = disconnected >= (std::max)(promises, acceptances);
    if (me.is_follower())
        is_missed ? timer.missed(now, turn) : timer.not_missed();
    return is_missed;
}

} // namespace perdure::detail

#endif
