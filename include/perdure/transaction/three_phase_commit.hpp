// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_THREE_PHASE_COMMIT_HPP
#define PERDURE_TRANSACTION_THREE_PHASE_COMMIT_HPP

#include <perdure/detail/invariant.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure {

/// A message from the leader of a three-phase commit to all members.
struct three_phase_order {
    /// The three phases.
    enum class kind : std::uint8_t {
        ask,     ///< Asks for the member's state. A member that was not asked before votes.
        propose, ///< Pre-commit or pre-abort, as `commit` says.
        decide,  ///< The decision, as `commit` says.
    };
    kind what = kind::ask;    ///< The phase.
    bool commit = false;      ///< True to commit, false to abort. It has no meaning for `ask`.
    std::uint32_t leader = 0; ///< The leader's number.

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& what& commit& leader;
    }
};

/// A member's response to a three_phase_order.
struct three_phase_answer {
    /// A member's state.
    enum class place : std::uint8_t {
        unasked,   ///< It may still vote no.
        ready,     ///< It voted yes, and knows nothing of the others.
        to_commit, ///< All voted yes.
        to_abort,  ///< A leader has proposed to abort.
        committed, ///< The decision is commit.
        aborted,   ///< The decision is abort, or this member voted no.
    };
    std::uint32_t leader = 0;   ///< The leader that it answers.
    place at = place::unasked;  ///< The member's present state.
    std::uint32_t proposed = 0; ///< The leader that moved it to to_commit or to_abort; 0: none.

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& leader& at& proposed;
    }
};

/** A member of a three-phase commit: one of several, of which all make a change or none does.
 *
 *  Keep it on disk. After handle(), write its state before you send the answer.
 *
 *  Invariants:
 *    1. a decision never changes;
 *    2. the number of the leader only grows.
 *
 *  @par Determinism    Pure: no clock, no randomness, no input or output.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class three_phase_member {
public:
    /// A member's state.
    using place = three_phase_answer::place;

    /// `willing`: how it votes when it is asked.
    explicit three_phase_member(bool willing = true) : willing_(willing) {}

    /// Returns the answer, or nothing if a later leader has replaced the sender.
    std::optional<three_phase_answer> handle(three_phase_order const& o)
    {
        using kind = three_phase_order::kind;
        [[maybe_unused]] auto const before = *this;
        if (at_ < place::committed) {
            if (o.what == kind::decide) {
                at_ = o.commit ? place::committed : place::aborted;
            } else if (o.leader < leader_) {
                return std::nullopt;
            } else {
                leader_ = o.leader;
                if (o.what == kind::propose) {
                    at_ = o.commit ? place::to_commit : place::to_abort;
                    proposed_ = o.leader;
                } else if (at_ == place::unasked) {
                    at_ = willing_ ? place::ready : place::aborted;
                }
            }
        }
        BOOST_ASSERT(before.at_ < place::committed || at_ == before.at_);
        BOOST_ASSERT(leader_ >= before.leader_);
        return three_phase_answer{o.leader, at_, proposed_};
    }

    /// When it is committed, make the change; when it is aborted, forget it.
    place at() const noexcept { return at_; }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& willing_& at_& leader_& proposed_;
    }

private:
    bool willing_;
    place at_ = place::unasked;
    std::uint32_t leader_ = 0;   // the last one
    std::uint32_t proposed_ = 0; // the leader that moved it to to_commit or to_abort
};

/// The rule by which a leader has enough answers.
enum class three_phase_rule : std::uint8_t {
    /// More than half of the members. Safe whatever the network does; where there is no majority, members wait.
    majority,
    /** All members that are not suspected, as in the original protocol. It never waits, but is
     *  correct only if no live member is suspected. That rules out partitions and slow processes.
     */
    the_living,
};

/** Leads members to one decision. The first leader is the coordinator, with number 1. Each
 *  successor needs a number that no leader had before.
 *
 *      three_phase_leader leader(3, 1);
 *      send_to_all(leader.order());             // again and again, and when it changes
 *      leader.handle(from, answer);             // from each member
 *      if (leader.decision()) ...               // true: committed
 *
 *  Two-phase commit (transactions) needs a round less, and members wait for its coordinator if that
 *  crashes. Here any other one takes over.
 *
 *  Invariants:
 *    1. a leader proposes at most once;
 *    2. a decision never changes.
 *
 *  @par Determinism    Pure: no clock, no randomness, no input or output.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 *  @par Source         Skeen, "Nonblocking Commit Protocols", 1981; the majority rule: Keidar,
 *                      Dolev, "Increasing the Resilience of Atomic Commit, at No Additional Cost",
 *                      1995.
 */
class three_phase_leader {
public:
    /// A member's state.
    using place = three_phase_answer::place;

    /// `members`: how many there are. `number`: from 1; only the coordinator has 1.
    three_phase_leader(std::size_t members, std::uint32_t number,
                       three_phase_rule rule = three_phase_rule::majority)
        : number_(number), rule_(rule), answers_(members), dead_(members)
    {
    }

    /// The message to send to all members.
    three_phase_order order() const noexcept { return {phase_, commit_, number_}; }
    /// The decision, once it is made: true for commit.
    std::optional<bool> decision() const noexcept
    {
        return phase_ == three_phase_order::kind::decide ? std::optional(commit_) : std::nullopt;
    }

    /// Handles the answer of a member. Members count from 0.
    void handle(std::size_t from, three_phase_answer const& a)
    {
        if (decision() || a.leader != number_)
            return;
        if (a.at >= place::committed)
            return decide(a.at == place::committed);
        if (phase_ == three_phase_order::kind::propose && a.proposed != number_)
            return; // It answers the earlier `ask`.
        answers_[from] = a;
        go_on();
    }

    /// Reports that a member is suspected to be dead.
    void suspect(std::size_t member)
    {
        dead_[member] = true;
        if (!decision())
            go_on();
    }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& number_& rule_& phase_& commit_& answers_& dead_;
    }

private:
    void go_on()
    {
        if (phase_ == three_phase_order::kind::propose) {
            if (has_enough())
                decide(commit_);
        } else if (number_ == 1) { // Others propose a commit only after this one has.
            if (std::ranges::all_of(answers_, [](auto const& a) { return a.has_value(); }))
                propose(true);
            else if (std::ranges::any_of(dead_, [](bool d) { return d; }))
                decide(false);
        } else if (has_enough()) {
            std::optional<three_phase_answer> last;
            for (auto const& a : answers_)
                if (a && (!last || a->proposed > last->proposed))
                    last = a;
            propose(last && last->at == place::to_commit);
        }
    }

    bool has_enough() const
    {
        std::size_t answered = 0, silent = 0;
        for (std::size_t i = 0; i != answers_.size(); ++i) {
            answered += answers_[i].has_value();
            silent += !answers_[i] && !dead_[i];
        }
        return rule_ == three_phase_rule::majority ? answered > answers_.size() / 2
                                                   : answered != 0 && silent == 0;
    }

    void propose(bool commit)
    {
        BOOST_ASSERT(phase_ == three_phase_order::kind::ask);
        phase_ = three_phase_order::kind::propose;
        commit_ = commit;
        std::ranges::fill(answers_, std::nullopt);
    }
    void decide(bool commit)
    {
        BOOST_ASSERT(!decision());
        phase_ = three_phase_order::kind::decide;
        commit_ = commit;
    }

    std::uint32_t number_;
    three_phase_rule rule_;
    three_phase_order::kind phase_ = three_phase_order::kind::ask;
    bool commit_ = false;
    std::vector<std::optional<three_phase_answer>> answers_; // to this phase
    std::vector<bool> dead_;
};

} // namespace perdure

#endif
