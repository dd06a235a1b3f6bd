// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_CALLS_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_CALLS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/detail/clients/member_probes.hpp>
#include <perdure/time.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The core of a client: decides where and when to send, retry and hedge a call, and how it ends.
 *
 *  A command may go to several members, so each has an identity that makes it take effect once. If
 *  the caller gave none, it gets a session: a client id and the next number. A session has one
 *  command in flight, so concurrent commands use different sessions and may be reordered. A session
 *  ends with its first error.
 *
 *  Invariants:
 *  1. At most under_way_max calls are in flight.
 *  2. A call waits for at most one answer from each member.
 *  3. Only commands without an identity have sessions, and none is sent without one.
 *  4. A session is dropped only if its command surely had no effect, or has ended.
 *  5. A call goes to no further member while member_probes advises to wait for one that has it,
 *     or for one that had no room for it: in its send queue, or as the leader.
 *  6. Without hedges, a query goes to a third member only near its deadline, while two may be computing it.
 */
class client_calls {
public:
    enum class kind : std::uint8_t {
        query,
        command,      ///< It needs a session.
        command_once, ///< It has an identity.
    };

    /// @param random  the first id of a session, and the first number of a call
    client_calls(replicated_client_options const& o, std::uint64_t random)
        : timeout_(o.patience),
          hedge_delay_(o.ask_another_after),
          in_flight_max_(o.under_way_max),
          last_client_(random),
          last_number_(random >> 1),
          prefers_followers_(o.prefers_followers)
    {
    }

    /// Replaces replicated_client_options::ask_another_after, for later attempts.
    void set_hedge_delay(std::chrono::nanoseconds delay) { hedge_delay_ = delay; }

    /// Queues a call, and returns its number.
    std::uint64_t add(kind what, time_point now)
    {
        queued_.emplace_back(++last_number_, call{.what = what, .deadline = after(now, timeout_)});
        return last_number_;
    }

    /// Reports that this member accepts requests, and which leader it knows.
    void welcomed(member_id member, member_id leader)
    {
        ready_.insert(member);
        if (preferred_ == 0)
            preferred_ = leader;
        for (auto& [number, c] : in_flight_)
            if (c.next_attempt == (time_point::max)() || c.attempts == 0)
                c.next_attempt = {};
    }
    void disconnected(member_id member)
    {
        ready_.erase(member);
        for (auto& [number, c] : in_flight_)
            if (std::erase(c.pending, member) != 0) {
                c.may_have_applied = true;
                c.next_attempt = {};
            }
    }

    /// A welcome or any answer may name one. Under overload no call succeeds, and forwarding would add to the load.
    void on_new_leader(member_id leader)
    {
        if (ready_.contains(leader))
            prefer(leader);
    }
    /// The send queue to this member has drained.
    void has_room(member_id member)
    {
        for (auto& [number, c] : in_flight_)
            if (c.is_blocked && c.last == member && !c.refused)
                c.next_attempt = {};
    }

    /// Handles a member's response. @returns the call's outcome; nothing if it continues.
    std::optional<error_code> answered(member_id from, std::uint64_t number, error_code ec,
                                       member_id leader, time_point now)
    {
        auto const at = in_flight_.find(number);
        if (at == in_flight_.end() || std::erase(at->second.pending, from) == 0)
            return std::nullopt;
        call& c = at->second;
        BOOST_ASSERT(c.attempts != 0);
        BOOST_ASSERT(c.session.has_value() == (c.what == kind::command));
        if (!ec) {
            prefer(ready_.contains(leader) ? leader : from);
            if (c.session)
                idle_sessions_.push_back(*c.session);
        } else if (!is_final(c, ec)) {
            c.next_attempt = (std::min)(c.next_attempt, after(now, backoff(c)));
            if (ec == errc::overloaded && c.what != kind::query && from == leader && from == c.last)
                c.is_blocked = true;
            return std::nullopt;
        }
        in_flight_.erase(at);
        return ec;
    }

    /// The members that may be computing this query, even if they are silent. There are none if it
    /// was repeated and none has responded since, because the client's own network may have failed.
    std::span<member_id const> computing(std::uint64_t number, member_probes const& probes) const
    {
        auto const& c = in_flight_.at(number);
        if (c.pending.size() > 1 && std::ranges::none_of(c.pending, [&](member_id id) {
                return probes.has_responded(id, c.repeated);
            }))
            return {};
        return c.pending;
    }
    /// Forgets a query that was sent.
    void cancel(std::uint64_t number) { in_flight_.erase(number); }

    /// Ends all calls. @param end  as for step()
    template <class End>
    void end_all(error_code const& why, End end)
    {
        for (auto const& [number, c] : std::exchange(in_flight_, {}))
            end(number, in_doubt(c) ? errc::timed_out : why);
        for (auto const& [number, c] : std::exchange(queued_, {}))
            end(number, why);
    }

    /** Sends the requests and ends the calls that are due. Returns when to call it again.
     *
     *  @param probes  learns which members have calls
     *  @param send  `(number, member, optional<client_command>)`, which returns an error_code
     *  @param end   `(number, error_code)`
     *  @param only_new  passes over the calls in flight, and their times. Use it if nothing but
     *                   add() has happened since the last step, so that a call costs no more among many.
     */
    template <class Send, class End>
    time_point step(time_point now, member_probes& probes, Send send, End end,
                    bool only_new = false)
    {
        auto until = (time_point::max)();
        auto at = only_new ? in_flight_.end() : in_flight_.begin();
        while (at != in_flight_.end() || (!queued_.empty() && in_flight_.size() < in_flight_max_)) {
            if (at == in_flight_.end()) {
                at = in_flight_.insert(std::move(queued_.front())).first;
                queued_.pop_front();
                BOOST_ASSERT(in_flight_.size() <= in_flight_max_);
            }
            auto& [number, c] = *at;
            error_code ec;
            if (now >= c.deadline)
                ec = c.refused ? c.refused : errc::unavailable;
            else if (now >= due(number, c, probes))
                ec = attempt(number, c, now, probes, send);
            if (now >= c.deadline && c.what != kind::query)
                probes.on_timeout();
            if (ec) {
                end(number, in_doubt(c) ? errc::timed_out : ec);
                at = in_flight_.erase(at);
            } else { // Queued calls came later, so their deadlines are later too.
                until = (std::min)({until, c.deadline, due(number, c, probes)});
                ++at;
            }
        }
        return until;
    }

private:
    struct call {
        kind what = kind::query;
        time_point deadline{};
        time_point next_attempt{}; ///< The maximum: when a member becomes available.
        std::optional<client_command> session{};
        std::vector<member_id> pending{}; ///< Members that have not answered yet.
        member_id last = 0;               ///< The member of the last attempt.
        time_point sent{};                ///< When the last member got it, or first had no room.
        time_point repeated{};            ///< When a second member got it.
        bool is_blocked = false;          ///< The last member, or its send queue, had no room.
        unsigned attempts = 0;
        bool may_have_applied = false; ///< An attempt may have taken effect.
        bool forgotten = false;        ///< A member did not know the result.
        error_code refused{};          ///< Why the last attempt had no effect.
    };

    static bool in_doubt(call const& c)
    {
        return c.what != kind::query && (c.may_have_applied || !c.pending.empty());
    }

    /// Commands that still wait for room follow a new leader, which spares their forwarding.
    void prefer(member_id member)
    {
        if (std::exchange(preferred_, member) == member)
            return;
        for (auto& [number, c] : in_flight_)
            if (c.is_blocked && c.pending.empty() && c.what != kind::query) {
                c.is_blocked = false;
                c.last = 0;
                c.next_attempt = {};
            }
    }

    /// The time of the next attempt.
    time_point due(std::uint64_t number, call const& c, member_probes& probes) const
    {
        auto at = c.next_attempt;
        if (c.is_blocked) // The backoff must not delay a failover.
            if (auto const silent_at = probes.wait_for(c.last, number, c.sent); silent_at > c.sent)
                at = (std::min)(at, silent_at);
        // The earlier members were given up, so only a new response speaks for them.
        for (auto const member : c.pending)
            at = (std::max)(
                at, probes.wait_for(member, number, member == c.last ? c.sent : time_point()));
        if (c.what == kind::query && c.pending.size() > 1 && c.pending.back() == c.last)
            at = (std::max)(
                at, probes.wait_for_repeated(c.last, number, c.sent, c.deadline - timeout_ / 4));
        return at;
    }

    /// The first retry has no delay, because most often only one member has a problem.
    std::chrono::nanoseconds backoff(call const& c) const
    {
        return (std::min<std::chrono::nanoseconds>)(hedge_delay_,
                                                    std::chrono::milliseconds(
                                                        (1U << (std::min)(c.attempts, 16U)) & ~3U));
    }

    /// Whether the call ends with this error. It may replace the error.
    bool is_final(call& c, error_code& ec)
    {
        // A member that has loaded a snapshot meanwhile knows the result when it is asked again.
        if (ec == errc::timed_out ||
            (ec == errc::result_forgotten && !std::exchange(c.forgotten, true))) {
            c.may_have_applied = true;
            return false;
        }
        // A limit in the state itself holds on all members.
        if (ec == errc::closed || ec == errc::unavailable ||
            (ec == errc::overloaded && limit_of(ec) != command_limit::waiting_messages)) {
            c.refused = ec == errc::overloaded ? ec : error_code();
            return false;
        }
        if (ec == errc::session_expired && c.session && !in_doubt(c)) {
            c.session = new_session(); // The idle ones are older, so they may have expired too.
            return false;
        }
        // These two errors hold for all attempts.
        if (ec != errc::result_forgotten && ec != errc::key_reused && in_doubt(c))
            ec = errc::timed_out;
        return true;
    }

    /// Chooses the leader first, which saves a hop, and then the others in turn. 0: no member is
    /// left.
    member_id choose(call const& c) const
    {
        if (c.last == 0 && ready_.contains(preferred_))
            return preferred_;
        auto at = ready_.upper_bound(c.last);
        for (auto left = ready_.size(); left != 0; --left, ++at) {
            if (at == ready_.end())
                at = ready_.begin();
            if (std::ranges::find(c.pending, *at) == c.pending.end())
                return *at;
        }
        return 0;
    }

    client_command new_session() { return {++last_client_, 1}; }
    client_command next_session()
    {
        if (idle_sessions_.empty())
            return new_session();
        auto const last = idle_sessions_.back();
        idle_sessions_.pop_back();
        return {last.client, last.sequence + 1};
    }

    /// Sends one attempt. @returns an error if that ends the call.
    template <class Send>
    error_code attempt(std::uint64_t number, call& c, time_point now, member_probes& probes,
                       Send& send)
    {
        // Another member would only forward the call, which adds to the load.
        bool const stays = std::exchange(c.is_blocked, false) && ready_.contains(c.last) &&
                           now < probes.wait_for(c.last, number, c.sent);
        auto to = stays ? c.last : choose(c);
        if (prefers_followers_ && c.what == kind::query && c.attempts == 0) {
            auto const follower =
                std::ranges::find_if(ready_, [this](member_id m) { return m != preferred_; });
            c.next_attempt = c.deadline - timeout_ + (std::min)(hedge_delay_, timeout_ / 2);
            if (follower != ready_.end())
                to = *follower;
            else if (now < c.next_attempt)
                return {};
        }
        c.next_attempt = (time_point::max)();
        if (to == 0)
            return {};
        BOOST_ASSERT(c.what != kind::command || c.session || !in_doubt(c));
        if (c.what == kind::command && !c.session)
            c.session = next_session();
        BOOST_ASSERT(ready_.contains(to) && std::ranges::find(c.pending, to) == c.pending.end());
        c.last = to;
        ++c.attempts;
        error_code const ec = send(number, to, c.session);
        c.is_blocked = ec == errc::overloaded;
        if (c.is_blocked && !stays)
            c.sent = now;
        if (c.is_blocked || ec == asio::error::not_connected) {
            c.next_attempt = after(now, backoff(c));
            return {};
        }
        if (!ec) {
            if (c.pending.size() == 1)
                c.repeated = now;
            c.pending.push_back(to);
            c.sent = now;
            c.next_attempt = after(now, hedge_delay_);
        }
        return ec;
    }

    std::chrono::nanoseconds timeout_, hedge_delay_;
    std::size_t in_flight_max_;
    std::uint64_t last_client_, last_number_;
    bool prefers_followers_;
    std::map<std::uint64_t, call> in_flight_;
    std::deque<std::pair<std::uint64_t, call>> queued_;
    std::vector<client_command> idle_sessions_; ///< Each with its last sequence number.
    std::set<member_id> ready_;                 ///< The members that accept requests.
    member_id preferred_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
