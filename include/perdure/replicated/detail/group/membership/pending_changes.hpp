// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_PENDING_CHANGES_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_PENDING_CHANGES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/membership/change_request.hpp>
#include <perdure/replicated/detail/group/membership/unsafe_founder.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An operator's requests to change the configuration or the leader, each until it has an outcome.
 *
 * A request begins with a read barrier, so that it is never judged by an outdated configuration.
 * Only the leader can carry it out, so other members forward it there again and again.
 *
 * A request that has timed out may still be in a message, or uncommitted in a log. It must not undo
 * a later one. So each attempt names the only configuration that it may change, and a request
 * succeeds only after a new configuration has committed, even if that has the same members.
 *
 * An outsider passes no barrier, because it gets no entries. It relies on the configuration in the
 * leader's heartbeat responses instead.
 */
class pending_changes {
public:
    pending_changes(replica_core& r, member_id self) : replica_(r), self_(self) {}

    bool empty() const { return all_.empty(); }

    /// @returns the number of its change_result.
    std::uint64_t add(change_request request, time_point now, time_point deadline)
    {
        all_.push_back({.forwarded = {++last_number_, std::move(request)},
                        .barrier = replica_.read(),
                        .began = now,
                        .deadline = deadline});
        if (all_.back().forwarded.request.based_on == replica_.members().index)
            all_.back().proved_for = replica_.members().members;
        plan_round(all_.back(), now);
        return last_number_;
    }

    /// The replica has confirmed the reads up to this ticket.
    /// @returns whether a request waited for that.
    bool on_reads_confirmed(std::uint64_t ticket)
    {
        auto const before = std::exchange(confirmed_, ticket);
        return std::ranges::any_of(
            all_, [&](pending const& p) { return p.barrier > before && p.barrier <= ticket; });
    }

    void step(time_point now, group_effects& out)
    {
        for (auto p = all_.begin(); p != all_.end();) {
            auto const outcome = advance(*p, now, out);
            if (outcome)
                out.changes.push_back({p->forwarded.number, *outcome});
            if (!outcome && now >= p->next_round) {
                replica_.read();
                plan_round(*p, now);
            }
            p = outcome ? all_.erase(p) : p + 1;
        }
    }
    /// The time of the next step, at the latest `until`.
    time_point next_deadline(time_point until) const
    {
        for (auto const& p : all_)
            until = (std::min)(until, p.next_round);
        return until;
    }

    /// The group ignores the records of a removed member, so a running one first finishes the skips
    /// of its commands. Its sender repeats the request.
    void delay_removals(bool yes) noexcept { delays_removals_ = yes; }

    /// Starts the change, if this member leads. @returns false if the change is impossible.
    bool propose(change_request const& c, time_point now)
    {
        if (is_outdated(c))
            return true; // Its sender notices that.
        auto const* const m = replica_.members().find(c.who);
        if (c.based_on != 0 && changes_members(c) && is_in_effect(c, now)) {
            replica_.renew_configuration(now);
            return true;
        }
        switch (c.what) {
        case change_request::kind::add:
            if (!founder_objection(c).empty())
                return !is_judge_of(c);
            return awaits_vote(c) || is_in_effect(c, now) ||
                   replica_.add(c.who, c.address, now, c.role) != change_outcome::refused;
        case change_request::kind::remove:
            if (auto const* const r = replica_.others().find(c.who);
                delays_removals_ && (c.who == self_ || (r && r->reachable)))
                return true;
            return is_in_effect(c, now) || replica_.remove(c.who, now) != change_outcome::refused;
        case change_request::kind::hand_over:
            if (m && m->role == member_role::voter)
                replica_.hand_over(c.who, now);
            return m && m->role == member_role::voter;
        }
        return true;
    }

    /// Whether this member may refuse the request. An outdated one may have taken effect already.
    bool is_judge_of(change_request const& c) const
    {
        return replica_.lead().settled(replica_.log()) && !is_outdated(c);
    }

    /// Why this member's options forbid the change. Empty if they do not. Options that are unsafe
    /// already forbid nothing, because that must not hold up a repair.
    std::string founder_objection(change_request const& c) const
    {
        auto const& o = replica_.options();
        auto const& now = replica_.members();
        if (c.what != change_request::kind::add || is_unsafe_founder(o, now) ||
            !is_unsafe_founder(o, with_member(now, c.who, c.address, c.role)))
            return {};
        return "member " + std::to_string(c.who) +
               ", with which a lost disk could found a second group; first " +
               founder_remedy(o, now);
    }

    /// The leader has refused a request as impossible.
    void on_refused(std::span<std::byte const> message, group_effects& out)
    {
        byte_reader in(message);
        auto const number = in.u64();
        std::string const reason(in.sized_text(255));
        auto const p = std::ranges::find_if(
            all_, [number](pending const& one) { return one.forwarded.number == number; });
        if (p == all_.end())
            return;
        out.changes.push_back({number, reason.empty()
                                           ? refusal_of(p->forwarded.request)
                                           : explained(asio::error::invalid_argument, reason)});
        all_.erase(p);
    }

    /// A close does not wait for probes.
    void end_probes(time_point now)
    {
        for (auto& p : all_)
            if (p.forwarded.request.is_probe())
                p.deadline = now;
    }

    /// The outcome of all requests stays unknown.
    void end_all(group_effects& out)
    {
        for (auto const& p : std::exchange(all_, {}))
            out.changes.push_back({p.forwarded.number, errc::timed_out});
    }

private:
    struct pending {
        group_message::forwarded_change forwarded{};
        std::uint64_t barrier = 0; ///< The ticket of its read.
        time_point began{}, deadline{}, next_try{}, next_round{};
        std::optional<log_index> at_barrier{}; ///< The configuration that its read has found.
        log_index last_based_on = 0;           ///< The configuration of its last attempt.
        bool is_sent = false;                  ///< The leader may have begun it.
        /// The configuration has shown it. A repetition could now undo a later change.
        bool has_begun = false;
        bool lacked_vote = false;                    ///< Its member had no vote at the last step.
        std::vector<configured_member> proved_for{}; ///< The members of change_request::based_on.
    };

    static constexpr char const* outsider_text =
        "this process, which the group has removed or not added yet; make the change on one of "
        "its members, or with perdure-ctl";

    std::chrono::nanoseconds retry_interval() const { return replica_.options().election_timeout; }

    /// Only heartbeat responses show that a request has succeeded. Under overload the regular ones
    /// may be further apart than its whole patience, so each request starts its own rounds.
    static void plan_round(pending& p, time_point now)
    {
        p.next_round = (std::min)(p.deadline, now + (p.deadline - p.began) / 16);
    }

    static bool changes_members(change_request const& c)
    {
        return c.what != change_request::kind::hand_over;
    }

    bool is_outdated(change_request const& c) const
    {
        return c.based_on != 0 && c.based_on != replica_.members().index;
    }

    /// Whether the member is added as asked, and gets its vote when it has caught up.
    bool awaits_vote(change_request const& c) const
    {
        auto const* const m = replica_.members().find(c.who);
        return c.what == change_request::kind::add && c.role == member_role::voter && m &&
               m->role == member_role::joining && m->address == c.address;
    }

    bool is_in_effect(change_request const& c, time_point now) const
    {
        auto const* const m = replica_.known_members().find(c.who);
        switch (c.what) {
        case change_request::kind::add:
            return m && m->role == c.role && m->address == c.address;
        case change_request::kind::remove:
            return !m;
        case change_request::kind::hand_over:
            return replica_.leader(now) == c.who && has_won(c.who);
        }
        return true;
    }

    /// replica_core::leader() also names a candidate. Only a leader gets its log accepted.
    bool has_won(member_id who) const
    {
        auto const& log = replica_.log();
        auto const* const r = replica_.others().find(who);
        if (r && r->promised > log.accepted())
            return r->leads;
        return log.accepted() == log.promised() && log.accepted().member == who;
    }

    /// An outsider's read barrier: a leader has reported its configuration, and a quorum has
    /// confirmed its ballot.
    bool was_excluded_since(time_point then) const
    {
        auto const& all = replica_.known_members();
        auto const is_confirmed = [&](member_report const& leader) {
            return leader.leads && leader.excludes && leader.asked >= then &&
                   is_quorum(all, [&](member_id id) {
                       auto const* const r = replica_.others().find(id);
                       return r && pulse::counts(*r, all) && r->asked >= then &&
                              r->promised <= leader.promised;
                   });
        };
        return replica_.is_outsider() &&
               std::ranges::any_of(replica_.others().reports(), is_confirmed);
    }

    /// @returns the outcome, if the request has one by now.
    std::optional<error_code> advance(pending& p, time_point now, group_effects& out)
    {
        auto const& request = p.forwarded.request;
        bool const is_late = now >= p.deadline;
        bool const is_current =
            p.barrier <= confirmed_ || (!request.is_probe() && was_excluded_since(p.began));
        auto const configuration = replica_.known_members().index;
        if (is_outdated(request) && p.proved_for == replica_.known_members().members)
            p.forwarded.request.based_on = configuration; // A probe changes only the index.
        if (is_current && !p.at_barrier)
            p.at_barrier = configuration;
        if (is_current && request.role == member_role::joining)
            follow_promotion(p);
        bool const is_fenced =
            configuration != p.at_barrier || !changes_members(request) || p.has_begun;
        if (is_current && is_fenced && is_in_effect(request, now)) {
            p.has_begun = changes_members(request);
            if (!changes_members(request) || request.is_probe() ||
                (is_stored_by_quorum() && (is_late || others_know_members(now))))
                return error_code();
            return is_late ? std::optional<error_code>(errc::timed_out) : std::nullopt;
        }
        if (is_late && replica_.is_outsider())
            return explained(errc::timed_out, outsider_text);
        if (is_late || (is_current && is_outdated(request)))
            return errc::timed_out;
        if (is_current && awaits_vote(request)) {
            p.has_begun = true;
            return std::nullopt;
        }
        if (p.has_begun)
            return explained(errc::timed_out, "member " + std::to_string(request.who) +
                                                  ", which a later request has changed again");
        auto const leader = replica_.leader(now);
        if (!is_current || leader == 0 || (now < p.next_try && configuration == p.last_based_on))
            return std::nullopt;
        if (auto objection = founder_objection(request); !objection.empty() && !p.is_sent)
            return explained(asio::error::invalid_argument, std::move(objection));
        if (auto const* const holder = holder_of_address(request); holder && !p.is_sent) {
            auto const* const r = replica_.others().find(holder->id);
            if (!r || r->asked >= p.began)
                return explained(asio::error::invalid_argument,
                                 "the address " + request.address + ", at which member " +
                                     std::to_string(holder->id) +
                                     " answers; give each member its own");
            if (now < p.began + replica_.longest_timeout())
                return std::nullopt; // It is too early to conclude that the holder is gone.
        }
        p.next_try = now + retry_interval();
        p.is_sent = true;
        p.last_based_on = configuration;
        auto attempt = p.forwarded;
        if (changes_members(request))
            attempt.request.based_on = configuration;
        if (request.is_probe())
            attempt.request.who = unused_id(replica_.members());
        if (leader != self_)
            out.control.push_back({leader, group_message::encode(attempt)});
        else if (!propose(attempt.request, now))
            return refusal_of(request);
        return std::nullopt;
    }

    /// A member that joins gets its vote by itself, which must not look like a later change.
    void follow_promotion(pending& p) const
    {
        auto const* const m = replica_.members().find(p.forwarded.request.who);
        bool const votes = m && m->role == member_role::voter;
        if (std::exchange(p.lacked_vote, !votes) && votes)
            p.forwarded.request.role = member_role::voter;
    }

    /// The member that has the address which a new one shall get; null if there is none.
    configured_member const* holder_of_address(change_request const& c) const
    {
        auto const& all = replica_.known_members();
        if (c.address.empty() || c.address.ends_with(":0") || all.find(c.who))
            return nullptr;
        auto const holder = std::ranges::find(all.members, c.address, &configured_member::address);
        return holder == all.members.end() ? nullptr : &*holder;
    }

    /// The error for a request that the leader has refused.
    error_code refusal_of(change_request const& c) const
    {
        if (replica_.is_outsider())
            return explained(asio::error::invalid_argument, outsider_text);
        if (auto objection = founder_objection(c); !objection.empty())
            return explained(asio::error::invalid_argument, std::move(objection));
        auto text = "member " + std::to_string(c.who);
        auto const* const m = replica_.members().find(c.who);
        if (c.what == change_request::kind::hand_over)
            text += m ? ", which has no vote; hand over to a voter"
                      : ", which is not in the group; hand over to a voter";
        else if (c.what == change_request::kind::remove || c.role != member_role::voter)
            text += ", without whose vote the group would have no quorum; add a voter first";
        else
            text += ", whose vote consensus.sizes does not allow; add it as an observer";
        return explained(asio::error::invalid_argument, std::move(text));
    }

    /* Voters that do not know that a change is chosen still need a quorum of the earlier members.
     * The operator may switch one of those off as soon as the call succeeds. So a quorum of the new
     * voters must know it, also after a power cut.
     */
    bool is_stored_by_quorum() const
    {
        auto const& all = replica_.known_members();
        if (all.index == 0 || !replica_.has_stored_members())
            return false;
        return is_quorum(all, [&](member_id id) {
            auto const* const r = replica_.others().find(id);
            return r ? pulse::counts(*r, all) && r->stored >= all.index
                     : all.find(id, replica_.log().disk()) != nullptr;
        });
    }

    /// Whether all voters that answer know the change. Then the group can lose any one of them.
    bool others_know_members(time_point now) const
    {
        return std::ranges::all_of(replica_.others().reports(), [&](member_report const& r) {
            return r.asked < now - replica_.timeout_of(r.id) ||
                   r.stored >= replica_.known_members().index || r.is_stalled ||
                   !pulse::counts(r, replica_.known_members());
        });
    }

    replica_core& replica_;
    member_id self_;
    std::vector<pending> all_;
    bool delays_removals_ = false;
    std::uint64_t last_number_ = 0;
    std::uint64_t confirmed_ = 0; ///< The ticket of the last read that is done.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
