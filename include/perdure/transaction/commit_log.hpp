// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_COMMIT_LOG_HPP
#define PERDURE_TRANSACTION_COMMIT_LOG_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/recent_hashes.hpp>
#include <perdure/transaction/detail/change_fingerprint.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {
struct decision_notes;
}

/// A participant's vote on a transaction.
enum class vote : std::uint8_t {
    no,      ///< It has changed nothing, and does not hear of the transaction again.
    yes,     ///< It is prepared, and will follow the decision despite any crash.
    nothing, ///< A read-only vote. It has nothing to change, so it needs no decision.
};

/** The votes of one transaction, until it is decided. Lost in a crash, which aborts the transaction.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class vote_count {
public:
    /// Counts the votes of these participants, each named once.
    explicit vote_count(std::vector<std::string> participants) : waiting_(std::move(participants))
    {
    }

    /// Only a participant's first vote counts.
    void handle(std::string_view from, vote v)
    {
        auto const at = std::find(waiting_.begin(), waiting_.end(), from);
        if (at == waiting_.end())
            return;
        if (v == vote::yes)
            prepared_.insert(std::upper_bound(prepared_.begin(), prepared_.end(), *at), *at);
        refused_ = refused_ || v == vote::no;
        waiting_.erase(at);
    }
    /// Votes no for the silent participants. Do not call it while the decision to commit is being
    /// written.
    void give_up() { refused_ = true; }

    /// Whether all participants agree. Then record that in a commit_log, and only then tell them.
    bool unanimous() const { return waiting_.empty() && !refused_; }
    /// Whether the transaction is aborted, which needs no record.
    bool refused() const { return refused_; }
    /// Whether all participants have voted.
    bool complete() const { return waiting_.empty(); }

    /// The participants that must hear of a commit. An abort should also go to the silent ones.
    std::vector<std::string> const& prepared() const { return prepared_; }
    /// The participants that have not voted.
    std::vector<std::string> const& waiting() const { return waiting_; }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& waiting_& prepared_& refused_;
    }

private:
    std::vector<std::string> waiting_, prepared_;
    bool refused_ = false;
};

/// A command that changes a commit_log.
struct commit_command {
    /// The operation. Each may be repeated.
    enum class kind : std::uint8_t {
        /// A coordinator starts a new incarnation. Transactions that its previous one did not
        /// commit are aborted.
        begin,
        commit, ///< The decision. It is made when this is on disk.
        end,    ///< All participants have confirmed the decision.
        /// In a group, from the coordinator: no earlier try with the same id will be committed.
        abort,
        /// In a group, from another member: the transaction was in doubt for too long, and will not
        /// be committed.
        fence,
    };
    kind what = kind::begin; ///< The operation.
    /// The transaction's key; see commit_log::key. For begin: the coordinator's name.
    std::string key{};
    /// For commit: the participants that must hear of it. For end and abort: nothing, or one decimal
    /// number, which says how many more committed ids to remember as hashes.
    std::vector<std::string> participants{};
    /// For begin: 64 random bits. For commit: `decisions()` when the transaction began, or commit_log::alone. For end and abort: how many ids to remember.
    std::uint64_t number = 0;

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& what& key& participants& number;
    }
};

/// The result of a commit_command.
struct commit_answer {
    std::uint64_t life = 0; ///< For begin: the number of the new incarnation.
    /// For other commands: this transaction is committed. If it is not, abort and fence ensure that
    /// it never will be.
    bool committed = false;
    bool id_committed = false; ///< Its id is committed, by this transaction or by another one.
};

/** The coordinators' decision log. It keeps each committed transaction until all its participants
 *  have confirmed it.
 *
 *  It uses presumed abort: a transaction that is not in the log, and whose votes no coordinator
 *  counts, is aborted. So with a single coordinator an abort costs no write, and a commit waits for
 *  one write.
 *
 *  If several coordinators share the log, a slow one cannot be told from a dead one. So a
 *  coordinator fences another's transaction before it ends it. After that, the other coordinator
 *  can commit neither that transaction nor any that it began earlier.
 *
 *  It is a state_machine, for a `durable` or `replicated`.
 *
 *  Invariants:
 *    1. the id of an untold transaction is committed;
 *    2. each known id is either untold or finished;
 *    3. only decisions that were made are forgotten;
 *    4. a decision to commit never changes.
 *
 *  @par Determinism    Pure: no clock, no randomness, no input or output.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 *  @par Source         Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed
 *                      Database Management System", 1986.
 */
class commit_log {
public:
    /// For commit_command::number, where there is one coordinator.
    static constexpr std::uint64_t alone = ~std::uint64_t(0);

    commit_answer apply(commit_command const& c)
    {
        using kind = commit_command::kind;
        std::string const id(id_of(c.key));
        switch (c.what) {
        case kind::begin:
            name_ = name_ != 0 ? name_ : c.number;
            coordinators_[c.key] = {++last_life_, 0};
            return {.life = last_life_};
        case kind::commit:
            if (!has_commit(id) &&
                (c.number == alone || (may_be_committed(c.key) && c.number >= last_decision(id)))) {
                decide(id, true);
                untold_[c.key] = c.participants;
            }
            break;
        case kind::abort:
            if (!has_commit(id)) {
                decide(id, false);
                forget(id, c);
            }
            break;
        case kind::fence:
            for (auto& [name, who] : coordinators_)
                if (auto const [life, number] = birth(c.key); life == who.life)
                    who.fence = (std::max)(who.fence, number);
            break;
        case kind::end:
            if (untold_.erase(c.key) != 0) {
                keep_fingerprint(c);
                forget(id, c);
            }
            break;
        }
        PERDURE_COSTLY_ASSERT(check_invariants(c.key) == 0);
        return {.committed = decided_to_commit(c.key), .id_committed = committed(id)};
    }

    /** The name by which participants know a transaction: a unique prefix, followed by its id. The
     *  prefix differs even from that of an earlier try with the same id, so late messages about
     *  that try do no harm.
     *
     *  @param life    the coordinator's incarnation, as `begin` returned it
     *  @param number  counts from 1 in that life
     *  @param single  see is_single
     */
    std::string key(std::string_view id, std::uint64_t life, std::uint64_t number,
                    bool single = false) const
    {
        return prefix() + std::to_string(life) + '-' + std::to_string(number) +
               (single ? "!/" : "/") + std::string(id);
    }
    /// Whether a key says that one participant decides: see transaction_participant::decides_alone.
    static bool is_single(std::string_view key)
    {
        auto const end = key.find('/');
        return end != key.npos && end != 0 && key[end - 1] == '!';
    }
    /// Whether a key belongs to these coordinators. They must not decide other keys.
    bool owns(std::string_view key) const { return key.starts_with(prefix()); }
    /// Whether its coordinator may still commit it, as far as is known here. If not, and it is not decided_to_commit, it is aborted.
    bool may_be_committed(std::string_view key) const
    {
        auto const [life, number] = birth(key);
        if (life > last_life_)
            return true; // It began later than this copy of the log ends.
        // Backwards, because notes sort before the coordinators.
        return std::any_of(coordinators_.rbegin(), coordinators_.rend(), [&](auto const& c) {
            return c.second.life == life && c.second.fence < number;
        });
    }
    /// The id in a key.
    static std::string_view id_of(std::string_view key) { return key.substr(key.find('/') + 1); }

    /// Whether the decision is commit. Use it for keys that it owns() and whose votes no
    /// coordinator counts.
    bool decided_to_commit(std::string const& key) const { return untold_.contains(key); }
    /// Committed transactions by their keys, with the participants that may not know.
    std::map<std::string, std::vector<std::string>> const& untold() const { return untold_; }
    /// Whether a transaction with this id was committed, as far as is remembered.
    bool committed(std::string const& id) const
    {
        return has_commit(id) || hashes_.contains(hash(id));
    }
    /// The number of decisions so far.
    std::uint64_t decisions() const { return decisions_; }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        // The hashes travel as coordinators that never lived, because version 1.0 has no field for them.
        auto coordinators = coordinators_;
        save_hashes(hashes_, "ids", coordinators);
        save_hashes(fingerprints_, "fingerprints", coordinators);
        ar& name_& last_life_& coordinators& untold_& known_& ended_& decisions_& forgotten_;
        if constexpr (requires { requires Archive::is_loading::value; }) {
            hashes_ = take_hashes("ids", coordinators);
            fingerprints_ = take_hashes("fingerprints", coordinators);
            coordinators_ = std::move(coordinators);
        }
    }

private:
    friend struct detail::decision_notes;

    /// Among the coordinators: lives up to its life or its fence may have made lost decisions.
    static std::string restored_note() { return {"\0restored", 9}; }
    friend void takes_only_own_commands(commit_log*) {} // So none is ever skipped.
    // A restored group calls this. It takes no life, so the log gives the same answers without it.
    friend void raise_fencing_tokens(commit_log& log, std::uint64_t)
    {
        log.coordinators_[restored_note()].fence = log.last_life_;
    }

    struct decision {
        bool committed = false;
        std::uint64_t number = 0; // among all
        void serialize(auto& archive, unsigned) { archive& committed& number; }
    };

    struct coordinator {
        std::uint64_t life = 0;  // the present one
        std::uint64_t fence = 0; // It commits no transactions up to this number.
        void serialize(auto& archive, unsigned) { archive& life& fence; }
    };

    /// The incarnation in which a transaction began, and its number there.
    std::pair<std::uint64_t, std::uint64_t> birth(std::string_view key) const
    {
        std::pair<std::uint64_t, std::uint64_t> result;
        auto const* const end = key.data() + key.size();
        auto const* const at = key.data() + (std::min)(prefix().size(), key.size());
        if (auto const life = std::from_chars(at, end, result.first); life.ptr != end)
            std::from_chars(life.ptr + 1, end, result.second);
        return result;
    }

    std::string prefix() const
    {
        std::string hex(16, '0');
        auto rest = name_;
        for (auto at = hex.rbegin(); at != hex.rend(); ++at, rest /= 16)
            *at = "0123456789abcdef"[rest % 16];
        return hex + '-';
    }

    static std::uint64_t hash(std::string_view id) { return xxh3_64(id.data(), id.size()) | 1; }
    static std::string hashes_name(char const* kind, std::size_t generation)
    {
        return std::string(1, '\0') + kind + ' ' + std::to_string(generation) + ' ';
    }
    static void save_hashes(detail::recent_hashes const& all, char const* kind,
                            std::map<std::string, coordinator>& to)
    {
        for (std::size_t g = 0; g != detail::recent_hashes::generations && !all.empty(); ++g) {
            auto name = hashes_name(kind, g);
            all.save(g, name);
            to.try_emplace(std::move(name));
        }
    }
    static detail::recent_hashes take_hashes(char const* kind,
                                             std::map<std::string, coordinator>& from)
    {
        detail::recent_hashes all;
        for (std::size_t g = 0; g != detail::recent_hashes::generations; ++g) {
            auto const name = hashes_name(kind, g);
            auto const at = from.lower_bound(name);
            if (at == from.end() || !at->first.starts_with(name))
                continue;
            all.load(g, std::string_view(at->first).substr(name.size()));
            from.erase(at);
        }
        return all;
    }
    /// The number of ids that an `end` or `abort` keeps as hashes.
    static std::uint64_t hashes_limit(commit_command const& c)
    {
        std::uint64_t limit = 0;
        if (!c.participants.empty()) {
            auto const& text = c.participants.front();
            std::from_chars(text.data(), text.data() + text.size(), limit);
        }
        return limit;
    }

    void keep_fingerprint(commit_command const& end)
    {
        if (auto const f = detail::transaction_fingerprint::in_key(end.key); f && end.number != 0)
            fingerprints_.add(f->with_id(id_of(end.key)), end.number + hashes_limit(end));
    }

    /// Decisions must not depend on the hashes, because a stored log may lack them. They
    /// need not: a try that began before its id was forgotten is refused, see last_decision.
    bool has_commit(std::string const& id) const
    {
        auto const at = known_.find(id);
        return at != known_.end() && at->second.committed;
    }

    void decide(std::string const& id, bool commit)
    {
        auto& d = known_[id];
        BOOST_ASSERT(!d.committed);
        ended_.erase(d.number);
        d = {commit, ++decisions_};
    }
    /// The number of an id's last decision. For an unknown id, that of the last forgotten decision.
    std::uint64_t last_decision(std::string const& id) const
    {
        auto const at = known_.find(id);
        return at != known_.end() ? at->second.number : forgotten_;
    }
    /// Marks an id's decision as finished. The command says for how long ids are remembered.
    void forget(std::string const& id, commit_command const& c)
    {
        ended_.emplace(known_.at(id).number, id);
        for (; ended_.size() > c.number; ended_.erase(ended_.begin())) {
            auto const& [number, oldest] = *ended_.begin();
            forgotten_ = (std::max)(forgotten_, number);
            if (!c.participants.empty() && has_commit(oldest)) {
                if (auto const limit = hashes_limit(c); limit == 0)
                    hashes_ = {};
                else
                    hashes_.add(hash(oldest), limit);
            }
            known_.erase(oldest);
        }
    }

    /// The number of the first invariant that does not hold after a command for `key`, or 0.
    int check_invariants(std::string const& key) const
    {
        if (decided_to_commit(key) && !committed(std::string(id_of(key))))
            return 1;
        if (known_.size() != untold_.size() + ended_.size())
            return 2;
        return forgotten_ > decisions_ ? 3 : 0;
    }

    std::uint64_t name_ = 0; // of these coordinators among all that share a participant
    std::uint64_t last_life_ = 0;
    std::map<std::string, coordinator> coordinators_;
    std::map<std::string, std::vector<std::string>> untold_;
    std::map<std::string, decision> known_;      // by ids
    std::map<std::uint64_t, std::string> ended_; // ids that can be forgotten, by their decisions
    std::uint64_t decisions_ = 0;
    std::uint64_t forgotten_ = 0;  // the last of those decisions
    detail::recent_hashes hashes_; // the ids of forgotten commits
    /// Of finished commits. No answer depends on them, because a member of perdure 0.7 adds none.
    detail::recent_hashes fingerprints_;
};

} // namespace perdure

#endif
