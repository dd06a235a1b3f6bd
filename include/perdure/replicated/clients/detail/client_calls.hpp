// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_CLIENTS_DETAIL_CLIENT_CALLS_HPP
#define PERDURE_REPLICATED_CLIENTS_DETAIL_CLIENT_CALLS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/record.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/clients/client_options.hpp>
#include <perdure/replicated/consensus/ballot.hpp>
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
#include <utility>
#include <vector>

namespace perdure::detail {

/* The core of a client: decides which member to ask and when, and how a call ends.
 *
 *  A command may go to several members, so each has an identity that makes it take effect once. If
 *  the caller gave none, it gets a session: a client id and the next number. A session has one
 *  command at a time, so commands may overtake one another. It ends with its first error.
 *
 *  Invariants:
 *  1. At most under_way_max calls are in flight.
 *  2. A call waits for at most one answer from each member.
 *  3. Only commands without an identity have sessions, and none is sent without one.
 *  4. A session is dropped only if its command surely had no effect, or has ended.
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
        : patience_(o.patience),
          ask_another_after_(o.ask_another_after),
          under_way_max_(o.under_way_max),
          last_client_(random),
          last_number_(random >> 1)
    {
    }

    /// @returns its number
    std::uint64_t add(kind what, time_point now)
    {
        waiting_.emplace_back(++last_number_,
                              call{.what = what, .deadline = after(now, patience_)});
        return last_number_;
    }

    /// Reports that this member accepts requests, and which leader it knows.
    void welcomed(member_id who, member_id leader)
    {
        ready_.insert(who);
        if (preferred_ == 0)
            preferred_ = leader;
        for (auto& [number, c] : under_way_)
            if (c.next_try == (time_point::max)())
                c.next_try = {};
    }
    void disconnected(member_id who)
    {
        ready_.erase(who);
        for (auto& [number, c] : under_way_)
            if (std::erase(c.asked, who) != 0) {
                c.unknown = true;
                c.next_try = {};
            }
    }

    /// @returns how the call has ended, if it has.
    std::optional<error_code> answered(member_id by, std::uint64_t number, error_code ec,
                                       member_id leader, time_point now)
    {
        auto const at = under_way_.find(number);
        if (at == under_way_.end() || std::erase(at->second.asked, by) == 0)
            return std::nullopt;
        call& c = at->second;
        BOOST_ASSERT(c.tries != 0);
        BOOST_ASSERT(c.session.has_value() == (c.what == kind::command));
        if (!ec) {
            preferred_ = ready_.contains(leader) ? leader : by;
            if (c.session)
                idle_.push_back(*c.session);
        } else if (!settle(c, ec)) {
            c.next_try = (std::min)(c.next_try, after(now, pause(c)));
            return std::nullopt;
        }
        under_way_.erase(at);
        return ec;
    }

    /** Does what is due, and returns when to call again.
     *
     *  @param send  `(number, member, optional<client_command>)`, which returns why the request was not sent
     *  @param end   `(number, error_code)`
     */
    template <class Send, class End>
    time_point step(time_point now, Send send, End end)
    {
        auto until = (time_point::max)();
        auto at = under_way_.begin();
        while (at != under_way_.end() ||
               (!waiting_.empty() && under_way_.size() < under_way_max_)) {
            if (at == under_way_.end()) {
                at = under_way_.insert(std::move(waiting_.front())).first;
                waiting_.pop_front();
                BOOST_ASSERT(under_way_.size() <= under_way_max_);
            }
            auto& [number, c] = *at;
            error_code ec;
            if (now >= c.deadline)
                ec = c.refused ? c.refused : errc::unavailable;
            else if (now >= c.next_try)
                ec = ask(number, c, now, send);
            if (ec) {
                end(number, in_doubt(c) ? errc::timed_out : ec);
                at = under_way_.erase(at);
            } else { // Queued calls came later, so their deadlines are later too.
                until = (std::min)({until, c.deadline, c.next_try});
                ++at;
            }
        }
        return until;
    }

private:
    struct call {
        kind what = kind::query;
        time_point deadline{};
        time_point next_try{}; ///< The maximum means: when a member welcomes this client.
        std::optional<client_command> session{};
        std::vector<member_id> asked{}; ///< Members that have not answered yet.
        member_id last = 0;             ///< The member that was asked last.
        unsigned tries = 0;
        bool unknown = false;   ///< An attempt may have taken effect.
        bool forgotten = false; ///< A member did not know the result.
        error_code refused{};   ///< Why the last attempt had no effect.
    };

    static bool in_doubt(call const& c)
    {
        return c.what != kind::query && (c.unknown || !c.asked.empty());
    }

    /// None after the first attempt, because most often just that member has a problem.
    std::chrono::nanoseconds pause(call const& c) const
    {
        return (std::min<std::chrono::nanoseconds>)(ask_another_after_,
                                                    std::chrono::milliseconds(
                                                        (1U << (std::min)(c.tries, 16U)) & ~3U));
    }

    /// Whether the call ends with this error. It may replace the error.
    static bool settle(call& c, error_code& ec)
    {
        // A member that has loaded a snapshot meanwhile knows the result when it is asked again.
        if (ec == errc::timed_out ||
            (ec == errc::result_forgotten && !std::exchange(c.forgotten, true))) {
            c.unknown = true;
            return false;
        }
        if (ec == errc::closed || ec == errc::unavailable || ec == errc::overloaded) {
            c.refused = ec == errc::overloaded ? ec : error_code();
            return false;
        }
        if (ec == errc::session_expired && c.session && !in_doubt(c)) {
            c.session.reset();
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
            if (std::ranges::find(c.asked, *at) == c.asked.end())
                return *at;
        }
        return 0;
    }

    client_command next_session()
    {
        if (idle_.empty())
            return {++last_client_, 1};
        auto const last = idle_.back();
        idle_.pop_back();
        return {last.client, last.sequence + 1};
    }

    /// @returns why the call ends.
    template <class Send>
    error_code ask(std::uint64_t number, call& c, time_point now, Send& send)
    {
        auto const to = choose(c);
        c.next_try = (time_point::max)();
        if (to == 0)
            return {};
        BOOST_ASSERT(c.what != kind::command || c.session || !in_doubt(c));
        if (c.what == kind::command && !c.session)
            c.session = next_session();
        BOOST_ASSERT(ready_.contains(to) && std::ranges::find(c.asked, to) == c.asked.end());
        c.last = to;
        ++c.tries;
        error_code const ec = send(number, to, c.session);
        if (ec == errc::overloaded || ec == asio::error::not_connected) {
            c.next_try = after(now, pause(c));
            return {};
        }
        if (!ec) {
            c.asked.push_back(to);
            c.next_try = after(now, ask_another_after_);
        }
        return ec;
    }

    std::chrono::nanoseconds patience_, ask_another_after_;
    std::size_t under_way_max_;
    std::uint64_t last_client_, last_number_;
    std::map<std::uint64_t, call> under_way_;
    std::deque<std::pair<std::uint64_t, call>> waiting_;
    std::vector<client_command> idle_; ///< Sessions, with their last numbers.
    std::set<member_id> ready_;
    member_id preferred_ = 0;
};

} // namespace perdure::detail

#endif
