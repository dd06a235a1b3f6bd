// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_TURNS_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_TURNS_HPP

#include <perdure/detail/id_map.hpp>
#include <perdure/durable/detail/snapshots/saving_status.hpp>
#include <perdure/replicated/detail/consensus/pulse.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Lets one member of a group save a large state at a time, so that the others serve the clients.
 *
 *     idle -> waiting for grants -> finishing the clients' calls -> saving and catching up -> idle
 *
 * This is the mutual exclusion of Ricart and Agrawala, with the log's index as its clock. Two
 * turns at once cost only time, but a missing turn fills the disk. So silence counts as a grant,
 * and a member holds up the others for at most `turn_max`.
 *
 * Invariant: a member that grants a request while it waits needs a new grant from that member.
 */
class snapshot_turns {
    using verb = group_message::snapshot_turn::verb;

public:
    static constexpr std::chrono::minutes turn_max{1};

    struct inputs {
        saving_status state{};
        log_index index = 0;    ///< This member's commit index.
        bool has_calls = false; ///< Clients wait for this member's answers.
        std::span<member_report const> others{};
    };
    struct effects {
        std::vector<std::pair<member_id, group_message::snapshot_turn>> messages{};
        bool redirects_clients = false;
        bool saves = false;
    };

    /// @param timeout  the time that a member may be silent
    snapshot_turns(member_id self, std::chrono::nanoseconds timeout)
        : self_(self), timeout_(timeout)
    {
    }

    void receive(member_id from, group_message::snapshot_turn const& m, time_point now)
    {
        auto& p = peers_[from];
        if (m.what == verb::request) {
            p.request = m.due_at;
            p.was_told_to_wait = false;
        } else if (m.what == verb::grant) {
            p.awaited_until = never;
        } else if (p.awaited_until != never) {
            p.awaited_until = now + timeout_;
        }
    }

    /// Whether it needs regular steps.
    bool is_busy() const noexcept { return phase_ != phase::idle || will_retry_; }

    effects step(inputs const& in, time_point now)
    {
        effects out;
        will_retry_ = in.state.will_retry;
        follow_state(in, now);
        if (phase_ == phase::idle && peers_.empty())
            return out;
        answer_requests(now, out);
        if (phase_ == phase::waiting && !request_grants(now, out))
            enter(phase::granted, now);
        if (phase_ == phase::idle)
            peers_.clear();

        bool const is_granted = phase_ == phase::granted;
        out.redirects_clients =
            (in.state.is_paused || in.state.lags || (is_granted && in.state.will_pause)) &&
            std::ranges::any_of(in.others, [&](auto const& r) { return is_up(r, now); });
        out.saves =
            is_granted && (!out.redirects_clients || !in.has_calls || now >= since_ + timeout_);
        if (out.saves)
            enter(phase::saving, now);
        return out;
    }

private:
    enum class phase : std::uint8_t { idle, waiting, granted, saving };
    static constexpr time_point never = (time_point::min)();

    struct peer {
        time_point awaited_until = never; ///< This member needs its grant, or silence until then.
        time_point next_request = never;
        std::optional<log_index> request; ///< Its own request, which is not granted yet.
        bool was_told_to_wait = false;
    };

    bool is_up(member_report const& r, time_point now) const noexcept
    {
        return r.reachable && r.asked >= now - timeout_;
    }

    void enter(phase next, time_point now) noexcept
    {
        if (std::exchange(phase_, next) != next)
            since_ = now;
    }

    void await_grant(peer& p, time_point now) const noexcept
    {
        p.awaited_until = now + timeout_;
        p.next_request = now;
    }

    /// A snapshot that an operator or another member has asked for takes a turn without waiting.
    void follow_state(inputs const& in, time_point now)
    {
        if (in.state.is_saving || in.state.lags) {
            enter(phase::saving, now);
        } else if (!in.state.is_due) {
            enter(phase::idle, now);
        } else if (phase_ == phase::idle || phase_ == phase::saving) {
            enter(phase::waiting, now);
            due_at_ = in.index;
            for (auto const& r : in.others)
                if (is_up(r, now))
                    await_grant(peers_[r.id], now);
        }
    }

    void answer_requests(time_point now, effects& out)
    {
        for (auto& [id, p] : peers_) {
            if (!p.request)
                continue;
            bool const goes_first = phase_ == phase::waiting
                                        ? std::pair(due_at_, self_) < std::pair(*p.request, id)
                                        : phase_ != phase::idle && now < since_ + turn_max;
            if (goes_first) {
                if (!std::exchange(p.was_told_to_wait, true))
                    out.messages.push_back({id, {verb::wait, 0}});
                continue;
            }
            out.messages.push_back({id, {verb::grant, 0}});
            p.request.reset();
            if (phase_ == phase::waiting)
                await_grant(p, now);
        }
    }

    /// Repeats its requests, because messages may be lost. @returns whether a grant is missing.
    bool request_grants(time_point now, effects& out)
    {
        bool is_missing = false;
        for (auto& [id, p] : peers_) {
            if (now >= p.awaited_until)
                continue;
            is_missing = true;
            if (now >= p.next_request) {
                p.next_request = now + timeout_ / 4;
                out.messages.push_back({id, {verb::request, due_at_}});
            }
        }
        return is_missing;
    }

    member_id self_;
    std::chrono::nanoseconds timeout_;
    phase phase_ = phase::idle;
    time_point since_{};
    log_index due_at_ = 0; ///< The commit index at the start of the wait.
    bool will_retry_ = false;
    id_map<member_id, peer> peers_;
};

} // namespace perdure::detail

#endif
