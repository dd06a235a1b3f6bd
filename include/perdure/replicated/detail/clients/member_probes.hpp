// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_MEMBER_PROBES_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_MEMBER_PROBES_HPP

#include <perdure/detail/flat_id_map.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/detail/consensus/burst.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Lets a client distinguish a slow member from a lost one.
 *
 * The age of a call cannot do that, and a second copy of a slow call adds to the load that has
 * slowed it. So the client probes each member at which a call is late, four times in each period of
 * allowed silence. Quick calls cause no probes.
 */
class member_probes {
public:
    using duration = std::chrono::nanoseconds;

    /// @param hedges  no call waits for a slow member, so probes only show which members are alive
    explicit member_probes(duration silence_max, bool hedges = false)
        : silence_max_(silence_max), hedges_(hedges)
    {
    }

    duration interval() const { return silence_max_ / 4; }
    void set_silence_max(duration length) { silence_max_ = length; }

    /// Whether the client sends so much that a connection may stall.
    void set_burst(bool yes) { patience_ = yes ? burst_patience : 1; }

    void connected(member_id id, time_point now) { members_[id] = {.connected = now}; }
    void disconnected(member_id id) { members_.erase(id); }
    /// Reports a member's welcome, which gives the first round trip.
    void enable(member_id id, time_point now)
    {
        auto& m = members_[id];
        if (std::exchange(m.is_enabled, true))
            return;
        m.round_trip = now - m.connected;
        m.wanted = now; // The welcome may have been late, so measure again.
    }
    void responded(member_id id, client_message::probe_response r, time_point now)
    {
        auto const at = members_.find(id);
        if (at == members_.end() || r.clock > clock_of(at->second, now))
            return;
        auto& m = at->second;
        auto const took = duration(static_cast<duration::rep>(clock_of(m, now) - r.clock));
        m.round_trip = (std::min)(m.round_trip, took);
        m.heard = now;
        if (r.can_serve || r.is_querying)
            m.worked = now;
        m.last = std::move(r);
    }

    /// When to give up on a member that has had this call since `sent`, unless it responds
    /// meanwhile. Call it before each step(), which then probes that member.
    time_point wait_for(member_id id, std::uint64_t call, time_point sent)
    {
        auto const at = members_.find(id);
        if (at == members_.end() || !at->second.is_enabled || hedges_)
            return {};
        auto& m = at->second;
        m.wanted = (std::min)(m.wanted, after(sent, interval()));
        if (m.heard > sent && !m.last.can_serve &&
            std::ranges::find(m.last.running, call) == m.last.running.end())
            return {};
        return after((std::max)(sent, m.heard), patience_ * silence_max_ + m.round_trip);
    }

    /** As wait_for(), for a query that another member may be computing too.
     *
     *  A member that responded when it got the query was not lost. If it is silent or busy now, the
     *  query is the likely cause, and would stall each further member as well.
     *
     *  @param last_chance  ends the wait for a silent member, which may have frozen just then
     */
    time_point wait_for_repeated(member_id id, std::uint64_t call, time_point sent,
                                 time_point last_chance)
    {
        auto const usual = wait_for(id, call, sent);
        auto const at = members_.find(id);
        if (at == members_.end() || at->second.heard <= sent || hedges_)
            return usual;
        auto const& m = at->second;
        if (m.worked == m.heard)
            return m.last.is_querying ? never : (std::max)(usual, last_chance);
        // An election may be under way, because the first member has fallen silent.
        return (std::max)(usual, after((std::max)(sent, m.worked), silence_max_));
    }
    bool has_responded(member_id id, time_point since) const
    {
        auto const at = members_.find(id);
        return at != members_.end() && at->second.heard > since;
    }
    /// The probe to send before a repeated query, unless one has just left.
    std::optional<client_message::probe> probe_now(member_id id, time_point now)
    {
        auto const at = members_.find(id);
        if (at == members_.end() || !at->second.is_enabled ||
            std::exchange(at->second.allowed, after(now, interval())) == after(now, interval()))
            return std::nullopt;
        return client_message::probe{clock_of(at->second, now)};
    }

    /// A command has timed out. The members report that as a problem, which they cannot see
    /// if the command has waited in this client.
    void on_timeout()
    {
        for (auto& [id, m] : members_)
            m.lacks_timeout = m.is_enabled;
    }

    /// Calls `send(member, probe)` for the probes that are due. Returns when to call it again.
    template <class Send>
    time_point step(time_point now, Send send)
    {
        auto until = never;
        for (auto& [id, m] : members_) {
            auto const wanted = std::exchange(m.wanted, never);
            auto due = m.lacks_timeout ? m.allowed : (std::max)(wanted, m.allowed);
            if (due <= now) {
                send(id, client_message::probe{clock_of(m, now),
                                               std::exchange(m.lacks_timeout, false)});
                due = m.allowed = after(now, interval());
            }
            until = (std::min)(until, due);
        }
        return until;
    }

private:
    static constexpr time_point never = (time_point::max)();

    struct member {
        time_point connected{};
        bool is_enabled = false;
        duration round_trip{}; ///< The shortest, so that a pause does not slow the next failover.
        time_point wanted = never; ///< From then on, a call needs probes.
        time_point allowed{};      ///< The earliest time for the next probe.
        time_point heard{};
        time_point worked{}; ///< The last response that it can serve, or is executing a query.
        bool lacks_timeout = false; ///< The next probe reports a command that has timed out.
        client_message::probe_response last{};
    };

    static std::uint64_t clock_of(member const& m, time_point now)
    {
        return static_cast<std::uint64_t>(duration(now - m.connected).count());
    }

    duration silence_max_;
    bool hedges_;
    int patience_ = 1;
    flat_id_map<member_id, member> members_;
};

} // namespace perdure::detail

#endif
