// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_QUIESCENCE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_QUIESCENCE_HPP

#include <perdure/detail/flat_id_map.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/link/process_heartbeats.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

namespace perdure::detail {

/* Lets an idle member stop its heartbeats and timers (TiKV: hibernation). That needs shared
 * connections, whose process_heartbeats then stand in for those of the group.
 *
 * A member whose log stands still publishes its idle_point. Each response of its process confirms
 * that point, or withdraws it. So such a response says as much as the member's own, and the replica
 * counts it as one. A member quiesces while all connected members are idle at its own point. It
 * keeps no other state for that: any input causes a step, which decides anew.
 *
 * Commands and linearizable reads never depend on this class. Members with read leases stay awake,
 * because they must renew them.
 *
 * Invariant: a member withdraws its point in the step that changes its log or its promise, and so
 * before it acknowledges either.
 */
class quiescence {
public:
    /// @param configured  the election timeout of the options
    quiescence(replica_core& r, std::chrono::nanoseconds configured)
        : replica_(r), configured_(configured)
    {
    }

    /// Without this call, or with null, the member never quiesces.
    void rely_on(std::shared_ptr<process_heartbeats const> h) { heartbeats_ = std::move(h); }
    bool is_possible() const noexcept { return heartbeats_ != nullptr; }
    /// The round trips of the processes. Precondition: is_possible().
    adaptive_timeout const& measured() const noexcept { return heartbeats_->measured(); }

    void on_connected(member_id peer)
    {
        if (is_possible())
            connected_[peer] = {};
    }
    void on_disconnected(member_id peer, time_point now)
    {
        confirmed_at_ = as_of(now);
        connected_.erase(peer);
    }
    void on_idle(member_id peer, idle_point at, time_point now)
    {
        confirmed_at_ = as_of(now);
        if (auto const known = connected_.find(peer); known != connected_.end())
            known->second = at;
    }

    /// Passes the news of the processes' heartbeats to the replica. Call it before the replica is
    /// used, because these heartbeats cause no step.
    void refresh(time_point now)
    {
        if (!is_possible())
            return;
        replica_.set_shortest_timeout((std::max)(configured_, heartbeats_->backoff()));
        if (!published_ || published_ != point())
            return;
        for (auto const& r : replica_.others().reports())
            if (is_idle_too(r))
                replica_.repeat_response(r.id, heartbeats_->responded_at(r.id));
        replica_.note_quorum_contact(now);
    }

    /// Call it before a step of a quiescent member. If a mere heartbeat caused heartbeats, distant
    /// members would keep each other awake.
    void skip_tick(time_point now)
    {
        if (published_ == point() && is_idle(now) && may_sleep())
            replica_.tick_at(now + replica_.connections().heartbeat_interval());
    }

    /// Call it after each step of the replica. @returns whether the member needs no further steps.
    bool step(time_point now, group_effects& out)
    {
        if (!is_possible())
            return false;
        if (std::exchange(last_, point()) != point())
            moved_at_ = now;
        auto const next = is_idle(now) ? last_ : idle_point();
        if (next != published_) {
            confirmed_at_ = as_of(now);
            out.idle = published_ = next;
        }
        return may_sleep();
    }

    /// As replica_core::as_of(), which stands still without the group's own heartbeats.
    time_point as_of(time_point now) const
    {
        return published_ ? (std::max)(confirmed_at_, last_confirmation(now)) : confirmed_at_;
    }

private:
    replica_options const& options() const { return replica_.options(); }
    idle_point point() const { return {replica_.log().promised(), replica_.log().length()}; }

    bool may_sleep() const { return published_ && !replica_.needs_ticks() && are_others_idle(); }

    bool is_idle(time_point now) const
    {
        auto const& log = replica_.log();
        if (now < moved_at_ + configured_ / 2 || options().read_lease.count() != 0 ||
            replica_.is_stalled())
            return false;
        auto const leader = replica_.leader(now);
        return replica_.point().index == log.length() && log.whole() && replica_.has_caught_up() &&
               replica_.members().find(options().self, log.disk()) && leader != 0 &&
               leader == log.promised().member && log.accepted() == log.promised() &&
               (leader != options().self || replica_.lead().settled(log));
    }

    /// Whether that member is idle at this one's point, and its last own response agrees.
    bool is_idle_too(member_report const& r) const
    {
        auto const at = connected_.find(r.id);
        return at != connected_.end() && at->second == published_ &&
               r.promised == published_.promised && r.chosen == published_.index &&
               r.diverged == 0 && !r.is_stalled && replica_.members().find(r.id, r.disk);
    }

    /// A member that is not connected does not count, because its connection will cause a step.
    bool are_others_idle() const
    {
        auto const& members = replica_.members();
        for (auto const& r : replica_.others().reports()) {
            if (!connected_.contains(r.id) && r.id != published_.promised.member)
                continue;
            if (!is_idle_too(r) || !heartbeats_->is_responsive(r.id) || awaits_leader(r))
                return false;
        }
        return is_quorum(members, [this](member_id id) {
            return id == options().self || connected_.contains(id);
        });
    }

    /// Whether this member leads, and must still resend entries to that one or give it its vote.
    bool awaits_leader(member_report const& r) const
    {
        if (!replica_.lead().leading())
            return false;
        auto const* const f = replica_.lead().find(r.id, r.disk);
        return !f || f->through != published_.index ||
               replica_.members().find(r.id)->role == member_role::joining;
    }

    /// The last time when no later entry was committed, because a quorum's logs ended here. This
    /// member counts until it withdraws its point, because it stores nothing before.
    time_point last_confirmation(time_point now) const
    {
        auto const is_confirmed_at = [&](time_point then) {
            return is_quorum(replica_.members(), [&](member_id id) {
                auto const* const r = replica_.others().find(id);
                return r ? is_idle_too(*r) && heartbeats_->responded_at(id) >= then
                         : id == options().self;
            });
        };
        auto last = is_confirmed_at(now) ? now : (time_point::min)();
        for (auto const& r : replica_.others().reports())
            if (auto const then = heartbeats_->responded_at(r.id);
                then > last && is_confirmed_at(then))
                last = then;
        return last;
    }

    replica_core& replica_;
    std::chrono::nanoseconds configured_;
    std::shared_ptr<process_heartbeats const> heartbeats_;
    flat_id_map<member_id, idle_point> connected_; ///< The connected peers, and their points.
    idle_point last_{};                            ///< The log at the last step.
    time_point moved_at_{};                        ///< When that last changed.
    idle_point published_{};
    time_point confirmed_at_ = (time_point::min)();
};

} // namespace perdure::detail

#endif
