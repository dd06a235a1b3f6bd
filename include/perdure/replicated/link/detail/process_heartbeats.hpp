// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_LINK_DETAIL_PROCESS_HEARTBEATS_HPP
#define PERDURE_REPLICATED_LINK_DETAIL_PROCESS_HEARTBEATS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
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
 * It also backs off under overload. Heartbeats and elections are work too, so many groups whose
 * timeouts expire would never recover. The election timeout therefore grows to ten times the delay
 * that heartbeats spend in queues. Each process takes the highest timeout of its peers, because a
 * member must not expect heartbeats more often than the others send them.
 *
 * Source: the standing delay is measured as in Nichols and Jacobson, "Controlling Queue Delay", 2012.
 */
class process_heartbeats {
public:
    using duration = std::chrono::nanoseconds;

    /// The timeout grows to at most this multiple of the shortest configured one.
    static constexpr int backoff_max = 16;

    /// A group with this election timeout relies on the heartbeats.
    void serve(duration election_timeout) { shortest_ = (std::min)(shortest_, election_timeout); }
    bool serves_groups() const noexcept { return shortest_ != (duration::max)(); }
    duration interval() const noexcept { return shortest_ / 4; }

    /// No group uses a shorter election timeout at the moment. 0 without overload.
    duration backoff() const noexcept { return backoff_; }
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
            backoff_ = (std::max)(backoff_, (std::min)(backoff, backoff_max * shortest_));
    }
    void on_response(member_id from, time_point sent_at, time_point now)
    {
        if (sent_at > now || sent_at < now - std::chrono::hours(24))
            return; // This process has not sent it.
        auto& p = peers_[from];
        p.responded_at = (std::max)(p.responded_at, sent_at);
        p.is_silent = false;
        p.fastest = (std::min)(p.fastest, now - sent_at);
        p.next_fastest = (std::min)(p.next_fastest, now - sent_at);
        p.fastest_lately = (std::min)(p.fastest_lately, now - sent_at);
    }
    void on_disconnected(member_id id) { peers_.erase(id); }

    /// Call it once in each interval. @returns the processes that have fallen silent.
    /// @param late  how long the call has waited for this process's own loop
    std::vector<member_id> tick(time_point now, duration late)
    {
        auto delay = late;
        for (auto& [id, p] : peers_)
            if (auto const lately = std::exchange(p.fastest_lately, (duration::max)());
                lately != (duration::max)())
                delay = (std::max)(delay, lately - p.fastest);
        if (++ticks_ % ticks_per_window == 0) // A route may have become longer for good.
            for (auto& [id, p] : peers_)
                p.fastest = std::exchange(p.next_fastest, (duration::max)());
        // One pause must not raise it far. It falls slowly, because members have set their next
        // heartbeats by the old value.
        auto const raised = 10 * (std::min)(delay, backoff_max * shortest_);
        backoff_ = (std::max)({(std::min)({raised, 4 * timeout(), backoff_max * shortest_}),
                               backoff_ - (interval() + late) / 2, duration(0)});

        // Two heartbeats are unanswered then, and the groups' elections are not due yet.
        std::vector<member_id> silent;
        for (auto& [id, p] : peers_)
            if (now - p.responded_at > timeout() * 5 / 8 && !std::exchange(p.is_silent, true))
                silent.push_back(id);
        return silent;
    }

private:
    static constexpr std::uint64_t ticks_per_window = 400;

    struct peer {
        time_point responded_at = (time_point::min)();
        bool is_silent = false;
        duration fastest = (duration::max)();        ///< The round trip without queues.
        duration next_fastest = (duration::max)();   ///< Since this window began.
        duration fastest_lately = (duration::max)(); ///< Since the last tick.
    };

    duration timeout() const { return (std::max)(shortest_, backoff_); }

    duration shortest_ = (duration::max)();
    duration backoff_{0};
    std::uint64_t ticks_ = 0;
    id_map<member_id, peer> peers_;
};

} // namespace perdure::detail

#endif
