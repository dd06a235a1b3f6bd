// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PROCESS_HEARTBEATS_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PROCESS_HEARTBEATS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/consensus/adaptive_timeout.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The point at which a member's log stands still. The default means that it does not.
struct idle_point {
    ballot promised{};
    std::uint64_t index = 0; ///< Its last entry, which is committed and applied.

    explicit operator bool() const noexcept { return index != 0; }
    friend bool operator==(idle_point const&, idle_point const&) = default;
    static void fields(auto& io, auto& p) { io(p.promised, p.index); }
};

/* One heartbeat for each pair of processes, on behalf of all their groups. It is a core.
 *
 * It finds the processes that have fallen silent, so that idle groups need no heartbeats.
 *
 * It also measures the adaptive_timeout for those groups. Their heartbeats are work too, and become
 * rarer as it grows. So each process takes the highest timeout of its peers, because a member must
 * not expect heartbeats more often than the others send them.
 */
class process_heartbeats {
public:
    using duration = std::chrono::nanoseconds;

    /// A group with this election timeout relies on the heartbeats.
    void serve(duration election_timeout) { shortest_ = (std::min)(shortest_, election_timeout); }
    /// Thousands of groups that are awake together can send more heartbeats than their process
    /// receives. None would find a leader and fall asleep, so their backoff() may grow further.
    void set_groups(std::size_t count) noexcept
    {
        limit_ = static_cast<int>(std::clamp<std::size_t>(
            count / 128, adaptive_timeout::queueing_max, adaptive_timeout::growth_max));
    }
    bool serves_groups() const noexcept { return shortest_ != (duration::max)(); }
    duration interval() const noexcept { return shortest_ / 4; }

    /// No group uses a shorter election timeout at the moment. 0 if none needs to grow.
    duration backoff() const noexcept
    {
        return serves_groups() ? (std::min)(measured_.longest(), limit_ * shortest_) : duration(0);
    }
    adaptive_timeout const& measured() const noexcept { return measured_; }

    /// When the last heartbeat was sent to which that process has responded; the minimum if none.
    time_point responded_at(member_id id) const
    {
        auto const p = peers_.find(id);
        return p == peers_.end() ? (time_point::min)() : p->second.responded_at;
    }
    /// Whether it has responded on this connection, and tick() has not found it silent since.
    bool is_responsive(member_id id) const
    {
        auto const p = peers_.find(id);
        return p != peers_.end() && !p->second.is_silent;
    }

    /// A peer's heartbeat carries its backoff().
    void on_heartbeat(duration backoff)
    {
        if (serves_groups())
            measured_.raise_to(this_process, backoff, shortest_, limit_);
    }
    void on_response(member_id from, time_point sent_at, time_point now)
    {
        if (sent_at > now || sent_at < now - std::chrono::hours(24))
            return; // This process has not sent it.
        auto& p = peers_[from];
        p.responded_at = (std::max)(p.responded_at, sent_at);
        p.is_silent = false;
        measured_.on_response(from, now - sent_at);
    }
    void on_disconnected(member_id id)
    {
        peers_.erase(id);
        measured_.on_disconnected(id);
    }

    /// Call it once in each interval. @returns the processes that have fallen silent.
    /// @param late  how long the call has waited for this process's own loop
    std::vector<member_id> tick(time_point now, duration late)
    {
        // The loop is a queue too. One pause must not raise the timeout far.
        auto const needed = (std::min)(10 * late, 4 * timeout());
        measured_.tick(shortest_, interval() + late);
        measured_.raise_to(this_process, needed, shortest_, limit_);

        // Two heartbeats are unanswered then, and the groups' elections are not due yet.
        std::vector<member_id> silent;
        for (auto& [id, p] : peers_)
            if (now - p.responded_at > timeout() * 5 / 8 && !std::exchange(p.is_silent, true))
                silent.push_back(id);
        return silent;
    }

private:
    static constexpr member_id this_process = 0; ///< For needs that belong to no link.

    struct peer {
        time_point responded_at = (time_point::min)();
        bool is_silent = false;
    };

    duration timeout() const { return (std::max)(shortest_, backoff()); }

    duration shortest_ = (duration::max)();
    int limit_ = adaptive_timeout::queueing_max; ///< Of backoff(), in the shortest timeouts.
    adaptive_timeout measured_;
    id_map<member_id, peer> peers_;
};

} // namespace perdure::detail

#endif
