// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CONSENSUS_DETAIL_CATCH_UP_HPP
#define PERDURE_REPLICATED_CONSENSUS_DETAIL_CATCH_UP_HPP

#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/replicated/consensus/detail/member_view.hpp>
#include <perdure/replicated/consensus/entry.hpp>
#include <perdure/replicated/consensus/following.hpp>
#include <perdure/replicated/consensus/message.hpp>
#include <perdure/replicated/consensus/outbox.hpp>
#include <perdure/time.hpp>

#include <cstdint>
#include <utility>

namespace perdure::detail {

/* Notices that a member applies nothing although others are ahead, and requests their committed
 * entries. Any member can serve them, so catching up needs no leader.
 *
 * `group` is the group from which the member may catch up; 0: none yet.
 */
class catch_up {
public:
    void on_heartbeat(member_view const& me, message const& m, std::uint64_t group)
    {
        if (m.group == group && m.chosen > me.applied.index && !me.heartbeats.find(m.from))
            unknown_peer_ = m.from;
    }

    void tick(member_view const& me, std::uint64_t group, following& follower, outbox& out,
              time_point now)
    {
        auto const applied = me.applied.index;
        if (std::exchange(applied_at_tick_, applied) != applied || me.role.leading() ||
            group == 0 || me.is_stalled)
            return;
        follower.stuck(applied, me.heartbeats, me.log, out, group);
        // All members that this one knows may have been replaced.
        if (auto const peer = std::exchange(unknown_peer_, 0);
            peer != 0 && !me.is_behind_active_member(now))
            follower.ask(peer, applied, me.log, out);
    }

private:
    log_index applied_at_tick_ = 0;
    member_id unknown_peer_ = 0; // sends heartbeats and is ahead, but is not in the configuration
};

} // namespace perdure::detail

#endif
