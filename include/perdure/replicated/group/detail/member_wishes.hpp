// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_WISHES_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_MEMBER_WISHES_HPP

#include <perdure/replicated/consensus/replica.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/detail/replicated_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An operator's requests to change the members or the leader, each until it has an outcome.
 *
 * A request begins with a read barrier, so that it is never judged by an outdated configuration.
 * Only the leader can carry it out, so other members send it there again and again. A repeated
 * request has no further effect.
 */
class member_wishes {
public:
    member_wishes(asio::any_io_executor executor, std::shared_ptr<replica> r, member_id self,
                  std::chrono::nanoseconds pause)
        : executor_(std::move(executor)), replica_(std::move(r)), self_(self), pause_(pause)
    {
    }

    bool empty() const { return all_.empty(); }

    void add(member_wish wish, arriving<>& who, time_point now, time_point deadline)
    {
        auto& w = *all_.emplace_back(std::make_unique<open_wish>(executor_));
        w.asked = {++last_, std::move(wish)};
        w.barrier = replica_->read();
        w.began = now;
        w.deadline = deadline;
        w.waiting.push_made(who);
    }

    /// The replica has confirmed the reads up to this ticket. @returns whether a request waited for that.
    bool confirmed(std::uint64_t ticket)
    {
        auto const before = std::exchange(confirmed_, ticket);
        return std::ranges::any_of(
            all_, [&](auto const& w) { return w->barrier > before && w->barrier <= ticket; });
    }

    /// Advances all requests. `send(leader, numbered_wish)` forwards one to the leader.
    template <class Send>
    void fulfil(time_point now, Send send)
    {
        std::erase_if(all_, [&](auto const& w) {
            auto const outcome = advance(*w, now, send);
            if (outcome)
                w->waiting.complete_all(*outcome);
            return outcome.has_value();
        });
    }

    /// Starts the change, if this member leads. @returns false if the change is impossible.
    bool grant(member_wish const& w, time_point now)
    {
        if (is_outdated(w))
            return true; // Its sender notices that.
        auto const* const m = replica_->members().find(w.who);
        switch (w.what) {
        case member_wish::kind::add:
            if (awaits_vote(w))
                return true;
            return fulfilled(w, now) ||
                   replica_->add(w.who, w.address, now, w.role) != change_outcome::refused;
        case member_wish::kind::remove:
            return fulfilled(w, now) || replica_->remove(w.who, now) != change_outcome::refused;
        case member_wish::kind::lead:
            if (m && m->role == member_role::voter)
                replica_->hand_over(w.who, now);
            return m && m->role == member_role::voter;
        }
        return true;
    }

    /// The leader has refused this request as impossible.
    void refused(std::uint64_t number)
    {
        std::erase_if(all_, [&](auto const& w) {
            if (w->asked.number == number)
                w->waiting.complete_all(refusal_of(w->asked.wish));
            return w->asked.number == number;
        });
    }

    void end_all(error_code ec)
    {
        for (auto const& w : std::exchange(all_, {}))
            w->waiting.complete_all(ec);
    }
    /// They complete with operation_aborted.
    void abandon() { all_.clear(); }

private:
    struct open_wish {
        explicit open_wish(asio::any_io_executor const& e) : waiting(e) {}
        group_message::numbered_wish asked{};
        std::uint64_t barrier = 0; ///< The ticket of its read.
        time_point began{}, deadline{}, next_try{};
        bool is_sent = false; ///< The leader may have begun it.
        bool has_begun =
            false; ///< The group has shown it. Sending it again could undo a later one.
        waiter_queue<void(error_code)> waiting;
    };

    bool is_outdated(member_wish const& w) const
    {
        return w.based_on != 0 && w.based_on != replica_->members().index;
    }

    /// Whether the member is added as asked, and gets its vote when it has caught up.
    bool awaits_vote(member_wish const& w) const
    {
        auto const* const m = replica_->members().find(w.who);
        return w.what == member_wish::kind::add && w.role == member_role::voter && m &&
               m->role == member_role::joining && m->address == w.address;
    }

    bool fulfilled(member_wish const& w, time_point now) const
    {
        auto const* const m = replica_->members().find(w.who);
        switch (w.what) {
        case member_wish::kind::add:
            return m && m->role == w.role && m->address == w.address;
        case member_wish::kind::remove:
            return !m;
        case member_wish::kind::lead:
            return replica_->leader(now) == w.who;
        }
        return true;
    }

    /// @returns the outcome, if the request has one by now.
    template <class Send>
    std::optional<error_code> advance(open_wish& w, time_point now, Send& send)
    {
        auto const& wish = w.asked.wish;
        bool const is_late = now >= w.deadline;
        bool const is_current = w.barrier <= confirmed_;
        if (is_current && fulfilled(wish, now)) {
            w.has_begun = wish.what != member_wish::kind::lead;
            if (wish.what == member_wish::kind::lead ||
                (is_stored_by_quorum() && (is_late || others_know_members(now))))
                return error_code();
            return is_late ? std::optional<error_code>(errc::timed_out) : std::nullopt;
        }
        if (is_late || (is_current && is_outdated(wish)))
            return errc::timed_out;
        if (is_current && awaits_vote(wish)) {
            w.has_begun = true;
            return std::nullopt;
        }
        if (w.has_begun)
            return explained(errc::timed_out, "member " + std::to_string(wish.who) +
                                                  ", which a later request has changed again");
        auto const leader = replica_->leader(now);
        if (!is_current || leader == 0 || now < w.next_try)
            return std::nullopt;
        if (auto const* const holder = holder_of_address(wish); holder && !w.is_sent) {
            auto const* const r = replica_->others().find(holder->id);
            if (!r || r->asked >= w.began)
                return explained(asio::error::invalid_argument,
                                 "the address " + wish.address + ", at which member " +
                                     std::to_string(holder->id) +
                                     " answers; give each member its own");
            if (now < w.began + pause_)
                return std::nullopt; // It is too early to conclude that the holder is gone.
        }
        w.next_try = now + pause_;
        w.is_sent = true;
        if (leader != self_)
            send(leader, w.asked);
        else if (!grant(wish, now))
            return refusal_of(wish);
        return std::nullopt;
    }

    /// The member that has the address which a new one shall get; null if there is none.
    configured_member const* holder_of_address(member_wish const& w) const
    {
        auto const& all = replica_->members();
        if (w.address.empty() || w.address.ends_with(":0") || all.find(w.who))
            return nullptr;
        auto const holder = std::ranges::find(all.members, w.address, &configured_member::address);
        return holder == all.members.end() ? nullptr : &*holder;
    }

    /// The error for a request that the leader has refused.
    error_code refusal_of(member_wish const& w) const
    {
        auto text = "member " + std::to_string(w.who);
        auto const* const m = replica_->members().find(w.who);
        if (w.what == member_wish::kind::lead)
            text += m ? ", which has no vote; hand over to a voter"
                      : ", which is not in the group; hand over to a voter";
        else if (w.what == member_wish::kind::remove || w.role != member_role::voter)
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
        auto const& all = replica_->members();
        if (all.index == 0 || !replica_->has_stored_members())
            return false;
        return is_quorum(all, [&](member_id id) {
            auto const* const r = replica_->others().find(id);
            return r ? pulse::counts(*r, all) && r->stored >= all.index
                     : all.find(id, replica_->log().disk()) != nullptr;
        });
    }

    /// Whether all voters that answer know the change. Then the group can lose any one of them.
    bool others_know_members(time_point now) const
    {
        return std::ranges::all_of(replica_->others().reports(), [&](member_report const& r) {
            return r.asked < now - pause_ || r.stored >= replica_->members().index ||
                   !pulse::counts(r, replica_->members());
        });
    }

    asio::any_io_executor executor_;
    std::shared_ptr<replica> replica_;
    member_id self_;
    std::chrono::nanoseconds pause_; ///< Before the leader is asked again.
    std::vector<std::unique_ptr<open_wish>> all_;
    std::uint64_t last_ = 0;
    std::uint64_t confirmed_ = 0; ///< The ticket of the last read that is done.
};

} // namespace perdure::detail

#endif
