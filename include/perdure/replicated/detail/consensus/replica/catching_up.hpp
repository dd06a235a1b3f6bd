// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_CATCHING_UP_HPP
#define PERDURE_REPLICATED_DETAIL_CONSENSUS_REPLICA_CATCHING_UP_HPP

#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/consensus/message_bodies.hpp>
#include <perdure/replicated/detail/consensus/replica/replica_state.hpp>
#include <perdure/time.hpp>

#include <algorithm>

// How a replica gives committed entries to a member that lags, and gets them itself.
namespace perdure::detail::catching_up {

/// Sends committed entries from `first` on, or names the snapshot that has replaced them.
inline void send_committed(replica_state& s, member_id to, log_index first, time_point now)
{
    bool const is_on_its_way = s.me().is_sending(to, first);
    if (is_on_its_way && !s.streams.has(to))
        return;
    bool const is_streamed =
        first >= s.first_readable() && s.streams.on_request(s.me(), to, first, now);
    if (!is_streamed && !is_on_its_way)
        s.follower.teach(to, first, s.log, s.outbox);
}

inline void on_catch_up_request(replica_state& s, message const& m, time_point now)
{
    if (!s.gate.admits(m.from)) // The gate would drop the entries, but only after reading the disk.
        return;
    send_committed(s, m.from, m.first, now);
    // A learner gets its sync as soon as it reaches the entries in memory. Under load they
    // would be gone again before a prepare and its promise have made their way.
    auto const* const f = s.role.find(m.from, m.disk);
    if (s.role.leading() && f && !f->votes && !f->synced &&
        m.chosen >= (std::max)(s.log.base(), s.role.inherited()))
        s.role.promised(promise_response{.only_requests_sync = true}.into(m));
}

/// Whether this member has accepted the log of a leader that it lists, and that responds.
inline bool follows_known_leader(replica_state const& s, time_point now)
{
    auto const* const r = s.heartbeats.find(s.log.accepted().member);
    return r && r->leads && r->promised == s.log.accepted() && s.me().is_active(*r, now) &&
           s.log.whole();
}

inline void on_catch_up_response(replica_state& s, message const& m, time_point now)
{
    // An unknown peer is the last resort of a member whose group has changed without it.
    if (!s.heartbeats.find(m.from) && follows_known_leader(s, now))
        return;
    // A leader commits only by itself, because its followers trust its commit index.
    if (!s.role.leading() && !s.is_stalled())
        s.catch_up.on_response(s.me(), m, s.follower, s.log, s.outbox, now);
}

/// A follower that has caught up with dropped entries counts again only after a sync, which it does not
/// request at the ballot that it has accepted. Its promise does.
inline void resync_caught_up(replica_state& s)
{
    for (auto const& f : s.role.followers()) {
        auto const* const r = s.heartbeats.find(f.id);
        if (!f.answered || f.synced || f.chosen >= s.log.base() || !r || r->chosen < s.log.base())
            continue;
        prepare_request const request{.accepted_ballot = s.log.accepted()};
        s.outbox.send_stored(f.id, request.into(s.outbox.make(message_kind::prepare, s.log)),
                             s.log);
    }
}

/// Whether the sender has committed another entry than this member. That takes a disk that was
/// rolled back. The two then ignore each other, because later entries would hide the difference.
/// @param theirs  the ballot of the sender's entry at its commit index `chosen`
inline bool contradicts_committed_entry(replica_state const& s, log_index chosen, ballot theirs)
{
    if (!theirs || chosen > s.log.chosen())
        return false;
    auto const own = chosen < s.log.base() ? s.retention.ballots().of(chosen) : s.ballot_of(chosen);
    return own && own != theirs;
}

inline void report_divergence(replica_state& s, message const& m)
{
    s.heartbeats.diverged(m.from, m.chosen);
    divergence_notice const notice{.index = m.chosen};
    s.outbox.send(m.from, notice.into(s.outbox.make(message_kind::learned, s.log)));
}

} // namespace perdure::detail::catching_up

#endif
