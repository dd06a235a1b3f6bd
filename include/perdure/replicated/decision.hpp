// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DECISION_HPP
#define PERDURE_REPLICATED_DECISION_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/on_disk.hpp>
#include <perdure/replicated/quorum.hpp>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace perdure {

/** Single-decree Paxos: a group decides one value, which never changes.
 *
 *  Value must be copyable, comparable and default constructible. The roles exchange these
 *  messages:
 *
 *      proposer::begin    -> prepare    to every member
 *      acceptor::handle   -> answer     a promise, once it is on disk
 *      proposer::handle   -> proposal   to every member, once enough have promised
 *      acceptor::handle   -> answer     an acceptance, once it is on disk
 *      learner::handle    -> decided()  once enough have accepted
 *
 *  Give every answer to both proposer and learner: each ignores answers that do not concern it.
 *  Any number of learners may get the answers.
 *
 *  @par Model          Members crash and come back with their disks; messages are lost, repeated,
 *                      delayed and reordered. No two members decide differently. A value is decided
 *                      once a proposer has no competitor for two round trips to a quorum. Members
 *                      that lie, or lost their disk, are not tolerated.
 *  @par Determinism    Pure: no clock, no randomness, no input or output. Equal inputs give equal
 *                      outputs.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 *  @par Source         Lamport, "Paxos Made Simple", 2001. An answer reports the acceptor's whole
 *                      state, so that promise, acceptance and refusal are one message.
 */
template <class Value>
struct decision {
    /// The state that an acceptor must not forget. It is a plain value, so perdure::save can store
    /// it.
    struct state {
        ballot promised; ///< It takes part in no lower ballot.
        ballot accepted; ///< The ballot whose value it accepted last, or the default.
        Value value{};   ///< That value; without meaning if there is none.

        friend bool operator==(state const&, state const&) = default;
        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& promised& accepted& value;
        }
    };

    /// Phase 1a: asks for the promise to take part in no lower ballot.
    struct prepare {
        ballot at; ///< The proposer's ballot.

        friend bool operator==(prepare const&, prepare const&) = default;
        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& at;
        }
    };

    /// Phase 2a: asks to accept a value.
    struct proposal {
        ballot at;     ///< The proposer's ballot.
        Value value{}; ///< The proposed value.

        friend bool operator==(proposal const&, proposal const&) = default;
        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& at& value;
        }
    };

    /// Phases 1b and 2b: the state of an acceptor after a prepare or a proposal. It is a refusal if
    /// `promised` is above `to`, an acceptance if `accepted` equals `to`, and else a promise.
    struct answer : state {
        ballot to; ///< The ballot that it answers.

        friend bool operator==(answer const&, answer const&) = default;
        template <class Archive>
        void serialize(Archive& ar, unsigned version)
        {
            state::serialize(ar, version);
            ar& to;
        }
    };

    /// The Paxos acceptor. Every member has one, and keeps its state on disk.
    class acceptor {
    public:
        /// For a member that never took part.
        acceptor() = default;
        /// For a member that restarts, with the state that it kept.
        explicit acceptor(state kept) : state_(std::move(kept)) {}

        /// The state to persist. Write it to disk whenever an answer waits for that write; see
        /// after_write.
        state const& kept() const { return state_; }

        /// Handles a prepare or a proposal. The answer reports the outcome.
        after_write<answer> handle(prepare const& p)
        {
            if (p.at > state_.promised) {
                state_.promised = p.at;
                ++changes_;
            }
            return {{state_, p.at}, changes_};
        }
        after_write<answer> handle(proposal const& p)
        {
            // An acceptance is also a promise. Otherwise a lower ballot could still succeed later.
            if (p.at && p.at >= state_.promised && p.at != state_.accepted) {
                state_ = {p.at, p.at, p.value};
                ++changes_;
            }
            return {{state_, p.at}, changes_};
        }

    private:
        state state_;
        std::uint64_t changes_ = 0;
    };

    /// The Paxos proposer. It proposes its own value, or the one that may have been decided before.
    ///
    /// Invariant: a ballot proposes once, with the promise that completes its quorum.
    class proposer {
    public:
        /// @throws std::invalid_argument if `self` is 0. A proposer need not be a member.
        proposer(member_id self, quorum_system group, Value value)
            : self_(self), group_(std::move(group)), proposal_{{}, std::move(value)}
        {
            if (self == 0)
                throw std::invalid_argument("perdure::decision: the proposer is 0; ids begin at 1");
        }

        /** Begins a ballot: the first, or another one when there was no decision for a while or
         *  the last was overtaken(). First wait a random time that grows with each attempt, because
         *  two proposers that always begin together never finish.
         *
         *  `own` ensures that no ballot is used twice, even after a restart.
         *  Pass this member's acceptor. A proposer that is not a member keeps an acceptor for this
         *  purpose.
         */
        after_write<prepare> begin(acceptor& own)
        {
            proposal_.at = (std::max)(own.kept().promised, highest_seen_).next(self_);
            preparing_ = true;
            promised_.clear();
            adopted_ = {};
            prepare const p{proposal_.at};
            return {p, own.handle(p).change()};
        }

        /// @returns the proposal to send to every member now, if this answer completes the
        /// promises; else null. It may be sent again, until the next begin().
        proposal const* handle(member_id from, answer const& a)
        {
            if (!group_.members().contains(from))
                return nullptr;
            highest_seen_ = (std::max)(highest_seen_, a.promised);
            if (!preparing_ || a.to != proposal_.at || a.promised != a.to ||
                !promised_.insert(from))
                return nullptr;
            // If a lower ballot decided a value, it is the latest accepted value in any quorum.
            if (a.accepted > adopted_) {
                adopted_ = a.accepted;
                proposal_.value = a.value;
            }
            if (!group_.enough_promises(promised_))
                return nullptr;
            BOOST_ASSERT(promised_.size() == group_.sizes().promises);
            preparing_ = false;
            return &proposal_;
        }

        /// Whether a member has promised a higher ballot, so that this one may fail.
        bool overtaken() const { return highest_seen_ > proposal_.at; }

        /// Archives every field in which proposers of one group can differ, as simulation::explore
        /// requires.
        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& proposal_& highest_seen_& adopted_& promised_& preparing_;
        }

    private:
        member_id self_;
        quorum_system group_;
        proposal proposal_;
        ballot highest_seen_; // the highest that any member has promised
        ballot adopted_;      // the ballot of proposal_.value, if a promise reported it
        member_set promised_;
        bool preparing_ = false;
    };

    /// The Paxos learner: finds out which value was decided.
    ///
    /// Invariant: a value is decided once, with the acceptance that completes its quorum.
    class learner {
    public:
        /// Learns what this group decides.
        explicit learner(quorum_system group) : group_(std::move(group)) {}

        /// @returns whether this answer completes the decision.
        bool handle(member_id from, answer const& a)
        {
            if (!a.accepted || a.accepted < at_ || !group_.members().contains(from))
                return false;
            if ((decided_ || a.accepted == at_) && a.value != value_) {
                contradicted_ = true;
                return false;
            }
            if (decided_)
                return false;
            if (a.accepted != at_) {
                at_ = a.accepted;
                value_ = a.value;
                accepted_.clear();
            }
            accepted_.insert(from);
            decided_ = group_.enough_acceptances(accepted_);
            BOOST_ASSERT(accepted_.size() <= group_.sizes().acceptances);
            return decided_;
        }

        /// The decided value; null while this learner does not know it. The learner counts only the
        /// acceptances of the highest ballot that it has seen. If ballots overlap, it may need
        /// another one.
        Value const* decided() const { return decided_ ? &value_ : nullptr; }

        /// Whether the answers contradict each other. Then a member has forgotten its promises
        /// because its disk was lost or set back, or two members have the same id. The result of
        /// decided() does not change.
        bool contradicted() const { return contradicted_; }

    private:
        quorum_system group_;
        ballot at_; // the highest ballot with an acceptance, and its value
        Value value_{};
        member_set accepted_;
        bool decided_ = false;
        bool contradicted_ = false;
    };
};

} // namespace perdure

#endif
