// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_JOURNAL_HPP
#define PERDURE_WORKFLOW_DETAIL_JOURNAL_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/recent_hashes.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/unsaved.hpp>
#include <perdure/workflow/detail/format_rules.hpp>
#include <perdure/workflow/detail/signal_backlog.hpp>
#include <perdure/workflow/detail/signal_index.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iterator>
#include <limits>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

class workflow_state;

/// In format 1, the signals of this journal hold the hashes of ids whose results are forgotten.
inline constexpr std::string_view ended_ids_journal{"\0ended", 6};

/// One event in a workflow's history. Entries are in the order in which the workflow received them.
struct workflow_entry {
    /// The kind of event.
    enum class kind : std::uint8_t {
        step = 1,   ///< A step or a sleep has ended.
        signal = 2, ///< A signal was sent to the workflow.
        cancel = 3, ///< The workflow was cancelled.
    };
    kind what = kind::step;   ///< The kind of event.
    std::string name{};       ///< The name of the step or signal.
    std::uint32_t number = 0; ///< The number of earlier ones with that name.
    std::int64_t time = 0;    ///< Nanoseconds since 1970.
    bool failed = false;      ///< The step failed.
    std::string error{}; ///< Why it failed, for people. For a signal: its sender's idempotency key.
    std::vector<std::byte> result{}; ///< An archive of the result or the signal's value.
    std::uint64_t type = 0;          ///< The fingerprint of that value's type; 0: unknown.

    /// Saves or loads the fields of format 1.
    void serialize(auto& archive, unsigned)
    {
        archive& what& name& number& time& failed& error& result;
        perdure::unsaved(archive, type);
    }
};

/// The attempts of a step that has not ended.
struct workflow_attempts {
    std::string name{};       ///< The step's name.
    std::uint32_t number = 0; ///< The number of earlier steps with that name.
    std::uint32_t begun = 0;  ///< The number of attempts that failed, or whose outcome is unknown.
    std::string error{};      ///< The error of the last attempt.
    std::int64_t next = 0;    ///< When another one begins; nanoseconds since 1970.

    /// Saves or loads it.
    void serialize(auto& archive, unsigned) { archive& name& number& begun& error& next; }
};

/// A change of a state that a program keeps beside the journals.
struct workflow_change {
    std::string state{};            ///< The name under which the state is kept.
    std::uint32_t command = 0;      ///< The index of the command's type among those of the state.
    std::uint16_t version = 1;      ///< The version of that type.
    std::vector<std::byte> bytes{}; ///< The command.

    /// Saves or loads it.
    void serialize(auto& archive, unsigned) { archive& state& command& version& bytes; }
};

/// The result of a workflow_command.
struct workflow_applied {
    /// 0: it had no effect. Else the new epoch for lead, and 1 for other commands.
    std::uint64_t taken = 0;
    std::vector<std::byte> result{}; ///< The encoded result, if the command is a change.
    std::uint64_t seed = 0;          ///< For a signal: the seed of the journal that has it.
    /// For a signal: its place in that journal, from 1. 0 if an earlier round has had it.
    std::uint32_t place = 0;
    error_code refusal{}; ///< For a change: a strong `apply` threw, so it had no effect.
    std::string reason{}; ///< The text of that exception, or why a change has no result.
};

/// How a workflow ended.
struct workflow_outcome {
    bool failed = false;             ///< An exception left it.
    std::string error{};             ///< The exception's text.
    std::vector<std::byte> result{}; ///< An archive of its return value.
    std::uint64_t type = 0;          ///< The fingerprint of that value's type; 0: unknown.

    /// Saves or loads the fields of format 1.
    void serialize(auto& archive, unsigned)
    {
        archive& failed& error& result;
        perdure::unsaved(archive, type);
    }
};

/// A workflow's history: all that it needs to resume in another process.
struct workflow_journal {
    std::string function{};                ///< The name under which its function was added.
    std::uint32_t version = 0;             ///< That function's version when the workflow began.
    std::uint64_t seed = 0;                ///< The seed of its random numbers.
    std::int64_t begun = 0;                ///< When it began, in nanoseconds since 1970.
    std::vector<std::byte> arguments{};    ///< An archive of its arguments.
    std::vector<workflow_entry> entries{}; ///< The events since it began.
    /// Counts its restarts by continue-as-new; see steps::again. A workflow that needs unique keys
    /// in format 1 counts from a random number, because the round is part of its keys.
    std::uint32_t round = 0;
    /// How many processes have resumed it since one of its steps last ended. Format 2 does not
    /// raise it: see workflow_journals::fruitless.
    std::uint32_t fruitless = 0;
    /// How many of them died in a row while only this workflow had begun its steps.
    std::uint32_t deaths = 0;
    std::int64_t last_death = 0; ///< When the last of them died, in nanoseconds since 1970.
    std::vector<workflow_attempts> attempts{}; ///< The attempts of steps that have not ended.
    std::uint64_t arguments_type = 0; ///< The fingerprint of the arguments' types; 0: unknown.
    /// A random number that stays the same in all rounds. 0 in format 1.
    std::uint64_t identity = 0;
    std::uint64_t epoch = 0;  ///< The epoch in which its first round began. 0 in format 1.
    std::uint8_t format = 1;  ///< The format whose rules this round follows.
    bool unique_keys = false; ///< The keys of its steps contain `identity`.
    /// The epoch in which it began, or in which one of its steps last ended. 0 in format 1.
    std::uint64_t last_progress = 0;
    /// @cond
    // Only inside the engine: signals of earlier rounds, which precede `entries`. Null if there
    // are none. They are saved and loaded as entries.
    std::shared_ptr<detail::signal_backlog<workflow_entry>> backlog{};
    std::uint32_t backlog_size() const noexcept { return backlog ? backlog->size() : 0; }
    /// @endcond

    /// The attempts of a step. Null if none were recorded, as for most steps.
    workflow_attempts const* attempts_of(std::string const& name, std::uint32_t number) const
    {
        auto const at =
            std::find_if(attempts.begin(), attempts.end(), [&](workflow_attempts const& a) {
                return a.number == number && a.name == name;
            });
        return at == attempts.end() ? nullptr : &*at;
    }

    /// Saves or loads the fields of format 1.
    void serialize(auto& archive, unsigned)
    {
        auto all = backlog ? backlog->followed_by(entries) : std::vector<workflow_entry>();
        auto& stored = backlog ? all : entries;
        archive& function& version& seed& begun& arguments& stored& round& fruitless& deaths&
            last_death& attempts;
        perdure::unsaved(archive, entries, arguments_type, identity, epoch, format, unique_keys,
                         last_progress);
    }
    /// Saves or loads the fields that format 2 adds, after those of format 1.
    void serialize_format_2(auto& archive)
    {
        archive& arguments_type& identity& epoch& format& unique_keys& last_progress;
        if (backlog)
            for (auto& e : backlog->followed_by({}))
                archive& e.type;
        for (auto& e : entries)
            archive& e.type;
    }
};

/// A command that changes workflow_journals.
struct workflow_command {
    /// The operation.
    enum class kind : std::uint8_t {
        begin = 1, ///< A new workflow, with `journal`.
        add = 2,   ///< `entry` happened.
        end = 3,  ///< It ended with `outcome`; of those that ended, the last `kept` are remembered.
        lead = 4, ///< Another process runs all workflows from now on.
        again = 5, ///< Continue-as-new with `journal`, and the signals that it has not `heard`.
        /// This workflow is the only suspect whose steps may begin. Without an id, no suspect's
        /// may.
        alone = 6,
        /// The process that ran them stops in good order. With a `round` of 1, a later process has
        /// stopped waiting for that.
        rest = 7,
        /// An attempt of the step `entry` failed, or the only attempt of a once() step begins.
        attempt = 8,
        change = 9, ///< Changes a state beside the journals. With an id, the step `entry` does it.
        terminate = 10, ///< Format 2: an operator ends the workflow with `outcome`.
        probe = 11,     ///< A member asks whether any process runs the workflows.
        present = 12,   ///< The process that runs them answers.
        take_over = 13, ///< Format 2: as lead, but only if `epoch` is vacant.
    };
    kind what = kind::add;      ///< Decides which of the fields below are used.
    std::string id{};           ///< The workflow's id.
    workflow_journal journal{}; ///< For begin and again.
    workflow_entry entry{};     ///< For add, attempt and change.
    workflow_change change{};   ///< For change.
    workflow_outcome outcome{}; ///< For end.
    /// For end and terminate: how many outcomes to remember. A command that upgrades the journals
    /// has it too.
    std::uint64_t kept = 0;
    /// For again: how many signals of each name the workflow has consumed.
    std::map<std::string, std::uint32_t> heard{};
    /// The epoch of the process that runs the workflows. Commands that only this process may give
    /// have no effect unless it is the present epoch.
    std::uint64_t epoch = 0;
    /// The workflow's round. For a step's entry, attempt, change, end and again, it must be the
    /// present one.
    std::uint32_t round = 0;
    std::int64_t time = 0; ///< lead: nanoseconds since 1970.
    /// The first command of format 2 upgrades the journals. Format 1 has none of the fields below,
    /// and no fingerprints.
    std::uint8_t format = 1;
    std::uint64_t ids_kept = 0; ///< For end and terminate: how many more ids to remember.
    /// For end: the number of entries that the coroutine received before it ended.
    std::uint32_t received = 0;

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        constexpr unsigned format_flag = 0x80, kept_flag = 0x40;
        auto const has_outcome = [this] { return what == kind::end || what == kind::terminate; };
        auto tag = static_cast<std::uint8_t>(what);
        if (detail::rules_of(format).has_extensions) {
            tag |= format_flag;
            if (kept != 0 && !has_outcome())
                tag |= kept_flag;
        }
        archive& tag& id& epoch& round;
        // Each kind and format saves only the fields that it uses.
        perdure::unsaved(archive, what, journal, entry, change, outcome, kept, heard, time, format,
                         ids_kept, received);
        if constexpr (std::remove_reference_t<decltype(archive)>::is_loading::value) {
            what = static_cast<kind>(tag & ~(format_flag | kept_flag));
            format = (tag & format_flag) == 0 ? 1 : 2;
            // Format 1 stores a probe and its answer as the rest of an impossible epoch.
            if (format == 1 && what == kind::rest &&
                (round == static_cast<unsigned>(kind::probe) ||
                 round == static_cast<unsigned>(kind::present))) {
                what = static_cast<kind>(std::exchange(round, 0));
                epoch = ~epoch;
            }
        }
        bool const has_journal = what == kind::begin || what == kind::again;
        bool const has_entry = what == kind::add || what == kind::attempt || what == kind::change;
        if (has_journal)
            archive& journal;
        if (has_entry)
            archive& entry;
        if (has_outcome())
            archive& outcome& kept;
        if (what == kind::again)
            archive& heard;
        if (what == kind::change)
            archive& change;
        if (what == kind::lead || what == kind::take_over)
            archive& time;
        if (!detail::rules_of(format).has_extensions)
            return;
        if (has_journal)
            journal.serialize_format_2(archive);
        if (has_entry)
            archive& entry.type;
        if (has_outcome())
            archive& outcome.type& ids_kept& received;
        if ((tag & kept_flag) != 0)
            archive& kept;
    }
};

/** The journals of all workflows that live, and how the last ones ended: the state that `workflows` keeps.
 *
 *  Invariants:
 *    1. no workflow both lives and has ended;
 *    2. order() names each workflow of ended() once;
 *    3. each change has its own revision;
 *    4. the format never decreases, and no journal has a newer one than the state.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class workflow_journals {
public:
    /// A workflow begins once, and nothing happens to one that has ended.
    /// @param is_id_shared  for `begin`: other journals of the group may have had this id
    workflow_applied apply(workflow_command const& c, bool is_id_shared = false)
    {
        using kind = workflow_command::kind;
        if (c.format > format_)
            upgrade(c.kept);
        auto const at = living_.find(c.id);
        if (!takes(c, at))
            return {};
        workflow_applied done{1};
        switch (c.what) {
        case kind::lead:
        case kind::take_over:
            return {lead(c.time)};
        case kind::probe:
        case kind::present:
            probed_ = c.what == kind::probe;
            return done;
        case kind::alone:
            if (auto const last = living_.find(alone_); last != living_.end()) { // It did no harm.
                note_progress(last->second);
                last->second.deaths = 0;
            }
            alone_ = c.id;
            rested_ = false;
            return done;
        case kind::rest:
            active_.erase(c.epoch);
            if (c.round == 0)
                withdraw_death(c.epoch);
            if (c.epoch == epoch_) {
                alone_.clear();
                rested_ = true;
            }
            return done;
        case kind::begin:
            living_.emplace(c.id, new_round(c, c.journal.seed, epoch_,
                                            is_id_shared || ended_ids_.may_have_forgotten()));
            break;
        default:
            happen(at, c, done);
        }
        changed(c.id);
        PERDURE_COSTLY_ASSERT(check_invariants(c.id) == 0);
        return done;
    }

    /// Whether a command would have an effect. Only the process that runs the workflows may add the
    /// results of their steps.
    bool takes(workflow_command const& c) const { return takes(c, living_.find(c.id)); }

    /// False only if it is certain that no workflow has had this id.
    bool may_have_had(std::string const& id) const
    {
        return living_.contains(id) || ended_.contains(id) || ended_ids_.may_have_forgotten() ||
               ended_ids_.contains(hash(id)) ||
               living_.contains(std::string(detail::ended_ids_journal)) || may_have_lost_ids(0);
    }
    /// Whether journals of format 1 may have forgotten an id with its result, as release 0.2 did.
    /// That happens only once they hold all the results that they may.
    /// @param results_kept  see workflow_options; 0: it is not known
    bool may_have_lost_ids(std::uint64_t results_kept) const noexcept
    {
        return !rules().remembers_ids && (order_.size() >= usual_results_kept ||
                                          (results_kept != 0 && order_.size() >= results_kept));
    }

    /// The journals of live workflows, by id.
    std::map<std::string, workflow_journal> const& living() const noexcept { return living_; }
    /// The outcomes of the workflows that ended last, by id.
    std::map<std::string, workflow_outcome> const& ended() const noexcept { return ended_; }
    /// Their ids, in the order in which they ended.
    std::deque<std::string> const& order() const noexcept { return order_; }

    /// The only suspect of crashing the process whose steps may begin; usually empty.
    std::string const& alone() const noexcept { return alone_; }
    /// How many processes have died since a step of this workflow last ended. Format 2 remembers
    /// only the last 16.
    std::uint32_t fruitless(workflow_journal const& j) const
    {
        return j.fruitless + static_cast<std::uint32_t>(
                                 std::distance(dead_.lower_bound(j.last_progress), dead_.end()));
    }
    /// The epoch of the process that runs the workflows. It grows with each lead.
    std::uint64_t epoch() const noexcept { return epoch_; }
    /// The format of the journals: 1 or 2.
    std::uint8_t format() const noexcept { return format_; }
    /// Whether the process that ran the workflows has stopped, or has not answered a probe.
    bool is_vacant() const noexcept { return rested_ || probed_; }
    /// Whether a member waits for the answer to a probe. A snapshot of format 1 forgets that.
    bool is_probed() const noexcept { return probed_; }
    /// The epochs whose processes may still run attempts. Format 1 does not record them.
    std::set<std::uint64_t> const& active_epochs() const noexcept { return active_; }
    /// Whether a workflow that has just ended did so before it received the signal with this answer.
    bool has_missed(workflow_applied const& signal) const
    {
        auto const end = std::find_if(last_ends_.rbegin(), last_ends_.rend(),
                                      [&](auto const& e) { return e.first == signal.seed; });
        return end != last_ends_.rend() && end->second < signal.place;
    }
    /// How many changes there were.
    std::uint64_t revision() const noexcept { return revision_; }
    /// The workflow that changed with this revision; null if that is too long ago to be known, or has not happened.
    std::string const* change(std::uint64_t revision) const
    {
        auto const age = revision_ - revision;
        return age < changes_.size() ? &changes_[changes_.size() - 1 - age] : nullptr;
    }

    /// Saves or loads the fields of format 1.
    void serialize(auto& archive, unsigned)
    {
        archive& epoch_& rested_& alone_& revision_& living_& ended_& order_;
        if constexpr (std::remove_reference_t<decltype(archive)>::is_loading::value) {
            changes_.clear();
            signal_indexes_.clear();
        }
    }
    /// Saves or loads the fields that format 2 adds, after those of format 1.
    void serialize_format_2(auto& archive)
    {
        archive& format_& probed_& active_& ids_kept_& ended_ids_& signal_keys_& dead_;
        for (auto& [id, journal] : living_)
            journal.serialize_format_2(archive);
        for (auto& [id, outcome] : ended_)
            archive& outcome.type;
    }

private:
    friend class detail::workflow_state;

    friend void takes_only_own_commands(workflow_journals*) {} // So none is ever skipped.
    // After a restore, later epochs must exceed those that the lost group gave out.
    friend void raise_fencing_tokens(workflow_journals& j, std::uint64_t floor)
    {
        j.epoch_ = (std::max)(j.epoch_, floor);
    }

    static constexpr std::size_t changes_kept = 65'536;
    static constexpr std::size_t deaths_kept = 16;
    static constexpr std::size_t indexed_min = 16; ///< Shorter journals keep no signal_index.
    static constexpr std::uint64_t signal_keys_kept = 1'000'000;
    static constexpr std::size_t usual_results_kept = 10'000; ///< The default in format 1.

    detail::format_rules rules() const noexcept { return detail::rules_of(format_); }
    static bool is_extended(workflow_command const& c) noexcept
    {
        return detail::rules_of(c.format).has_extensions;
    }

    static std::uint64_t hash(std::string const& text) { return xxh3_64(text.data(), text.size()); }
    static std::uint64_t hash_of_key(workflow_journal const& j, workflow_entry const& signal)
    {
        return hash(std::to_string(j.identity) + ' ' + std::to_string(signal.name.size()) + ' ' +
                    signal.name + signal.error);
    }

    void upgrade(std::uint64_t results_kept)
    {
        if (may_have_lost_ids(results_kept))
            ended_ids_.forget_old();
        format_ = 2;
        probed_ = false; // Format 1 does not store it, so members may differ.
        if (!rested_)
            active_.insert(epoch_);
        auto const ids = living_.extract(std::string(detail::ended_ids_journal));
        if (!ids)
            return;
        if (ids.mapped().round != 0)
            ended_ids_.forget_old();
        for (auto const& e : ids.mapped().entries)
            if (auto const some =
                    archive_command_codec<std::vector<std::uint64_t>>::decode(e.result))
                for (auto const id : *some)
                    ended_ids_.add(id, ids_kept_);
    }

    /// The journal that a command of kind begin or again starts.
    workflow_journal new_round(workflow_command const& c, std::uint64_t identity,
                               std::uint64_t epoch, bool needs_unique_keys) const
    {
        auto j = c.journal;
        j.format = format_;
        j.identity = rules().has_identities ? identity : 0;
        j.epoch = rules().tracks_epochs ? epoch : 0;
        j.last_progress = rules().tracks_epochs ? epoch_ : 0;
        if (!is_extended(c)) { // Other members get the command without these fields.
            j.arguments_type = 0;
            j.unique_keys = false;
            for (auto& e : j.entries)
                e.type = 0;
        } else {
            j.round = 0; // A sender with 0.7.0 may have expected format 1.
        }
        j.unique_keys |= needs_unique_keys && rules().has_identities;
        return j;
    }

    bool takes(workflow_command const& c,
               std::map<std::string, workflow_journal>::const_iterator at) const
    {
        using kind = workflow_command::kind;
        switch (c.what) {
        case kind::lead:
            return true;
        case kind::take_over:
            return c.epoch == epoch_ && is_vacant();
        case kind::begin:
            return at == living_.end() && !ended_.contains(c.id) &&
                   (!rules().remembers_ids ||
                    (c.id != detail::ended_ids_journal && !ended_ids_.contains(hash(c.id))));
        case kind::rest:
            return c.epoch == epoch_ || active_.contains(c.epoch) || dead_.contains(c.epoch);
        case kind::alone:
        case kind::probe:
        case kind::present:
            return c.epoch == epoch_;
        default:
            break;
        }
        return at != living_.end() &&
               (!by_runner(c) || (c.epoch == epoch_ && c.round == at->second.round));
    }

    std::uint64_t lead(std::int64_t now)
    {
        if (!std::exchange(rested_, false))
            presume_death();
        if (auto const at = living_.find(alone_); at != living_.end()) {
            ++at->second.deaths;
            at->second.last_death = now;
        }
        alone_.clear();
        probed_ = false;
        if (rules().tracks_epochs)
            active_.insert(epoch_ + 1);
        return ++epoch_;
    }

    /// The present epoch ends without a rest. Format 2 visits no journal, because with a million
    /// of them that would block every member for longer than an election timeout.
    void presume_death()
    {
        if (!rules().tracks_epochs) {
            for (auto& [id, journal] : living_)
                ++journal.fruitless;
            return;
        }
        dead_[epoch_] = alone_;
        if (dead_.size() > deaths_kept)
            dead_.erase(dead_.begin());
    }

    /// At a hand-over, the next epoch begins before the former one can rest.
    void withdraw_death(std::uint64_t epoch)
    {
        auto const death = dead_.extract(epoch);
        auto const blamed = death ? living_.find(death.mapped()) : living_.end();
        if (blamed == living_.end() || blamed->second.deaths == 0)
            return;
        --blamed->second.deaths;
        changed(blamed->first);
    }

    void note_progress(workflow_journal& journal) const
    {
        journal.fruitless = 0;
        journal.last_progress = rules().tracks_epochs ? epoch_ : 0;
    }

    static bool by_runner(workflow_command const& c)
    {
        if (c.what == workflow_command::kind::terminate)
            return false;
        return c.what != workflow_command::kind::add || c.entry.what == workflow_entry::kind::step;
    }

    void happen(std::map<std::string, workflow_journal>::iterator at, workflow_command const& c,
                workflow_applied& done)
    {
        BOOST_ASSERT(at != living_.end());
        BOOST_ASSERT(!by_runner(c) || (c.epoch == epoch_ && c.round == at->second.round));
        using kind = workflow_command::kind;
        auto& journal = at->second;
        journal.deaths = 0;
        if (by_runner(c)) {
            note_progress(journal);
            if (c.id == alone_)
                alone_.clear();
        }
        if (c.what == kind::add)
            return add_new(journal, c, done);
        if (c.what == kind::attempt)
            return add_attempt(journal.attempts, c.entry);
        signal_indexes_.erase(c.id);
        if (c.what == kind::again)
            return again(journal, c);
        if (c.what == kind::end && is_extended(c) &&
            c.received < journal.backlog_size() + journal.entries.size()) {
            last_ends_.emplace_back(journal.seed, c.received);
            if (last_ends_.size() > changes_kept)
                last_ends_.pop_front();
        }
        living_.erase(at);
        end(c);
    }

    void add_new(workflow_journal& journal, workflow_command const& c, workflow_applied& done)
    {
        auto e = c.entry;
        if (!is_extended(c))
            e.type = 0;
        done.seed = journal.seed;
        if (!rules().remembers_signal_keys || !has_key(e) ||
            !signal_keys_.contains(hash_of_key(journal, e)))
            done.place = add(c.id, journal, std::move(e));
    }

    void again(workflow_journal& journal, workflow_command const& c)
    {
        auto const identity = journal.identity != 0 ? journal.identity : journal.seed;
        auto old =
            std::exchange(journal, new_round(c, identity, journal.epoch, journal.unique_keys));
        journal.round = old.round + 1;
        if (keeps_backlogs_ && rules().orders_signals)
            pass_backlog_on(old, journal, c);
        for (auto& e : old.entries) {
            if (e.what == workflow_entry::kind::step || has_heard(c, e))
                remember_key(journal, e);
            else if (journal.backlog && journal.entries.empty() &&
                     e.what == workflow_entry::kind::signal)
                journal.backlog->push_back(std::move(e));
            else
                add(c.id, journal, std::move(e));
        }
        if (journal.backlog_size() == 0)
            journal.backlog.reset();
    }

    /// The entries of the command are signals that the last round has skipped.
    void pass_backlog_on(workflow_journal& from, workflow_journal& to, workflow_command const& c)
    {
        to.backlog = from.backlog ? std::move(from.backlog)
                                  : std::make_shared<detail::signal_backlog<workflow_entry>>();
        BOOST_ASSERT(to.backlog.use_count() == 1);
        for (auto const& [place, e] : to.backlog->begin_round(to.begun, c.heard))
            remember_key(to, e);
        for (; !to.entries.empty(); to.entries.pop_back())
            to.backlog->push_front(std::move(to.entries.back()));
    }

    void remember_key(workflow_journal const& journal, workflow_entry const& e)
    {
        if (rules().remembers_signal_keys && has_key(e))
            signal_keys_.add(hash_of_key(journal, e), signal_keys_kept);
    }

    void end(workflow_command const& c)
    {
        auto& outcome = ended_[c.id] = c.outcome;
        if (!is_extended(c))
            outcome.type = 0;
        else
            ids_kept_ = c.ids_kept;
        order_.push_back(c.id);
        for (; order_.size() > c.kept; order_.pop_front()) {
            if (rules().remembers_ids)
                ended_ids_.add(hash(order_.front()), ids_kept_);
            ended_.erase(order_.front());
        }
    }

    static bool has_key(workflow_entry const& e)
    {
        return e.what == workflow_entry::kind::signal && !e.error.empty();
    }

    static void add_attempt(std::vector<workflow_attempts>& all, workflow_entry const& e)
    {
        workflow_attempts a{.name = e.name, .number = e.number};
        std::erase_if(all, [&](workflow_attempts const& old) {
            bool const same = old.number == e.number && old.name == e.name;
            if (same)
                a.begun = old.begun;
            return same;
        });
        ++a.begun;
        a.error = e.error;
        a.next = e.time;
        all.push_back(std::move(a));
    }

    /// Returns workflow_applied::place. A repeated signal has the place of the first one.
    std::uint32_t add(std::string const& id, workflow_journal& journal, workflow_entry&& e)
    {
        if (e.what == workflow_entry::kind::step && !journal.attempts.empty())
            std::erase_if(journal.attempts, [&](workflow_attempts const& a) {
                return a.number == e.number && a.name == e.name;
            });
        e.time = (std::max)(e.time, journal.begun);
        if (e.what == workflow_entry::kind::signal) {
            if (journal.backlog && journal.backlog->has_key_of(e))
                return 0;
            detail::signal_index temporary;
            auto& index = journal.entries.size() < indexed_min ? temporary : signal_indexes_[id];
            index.update(journal.entries);
            if (auto const first_place = index.place_of(e.name, e.error); first_place != 0)
                return journal.backlog_size() + first_place;
            e.number = index.next_number(e.name);
            if (e.number == 0 && journal.backlog)
                e.number = journal.backlog->count(e.name);
        }
        journal.entries.push_back(std::move(e));
        return journal.backlog_size() + static_cast<std::uint32_t>(journal.entries.size());
    }

    static bool has_heard(workflow_command const& c, workflow_entry const& e)
    {
        auto const at = c.heard.find(e.name);
        return e.what == workflow_entry::kind::signal && at != c.heard.end() &&
               e.number < at->second;
    }

    void changed(std::string const& id)
    {
        ++revision_;
        changes_.push_back(id);
        if (changes_.size() > changes_kept)
            changes_.pop_front();
    }

    /// The number of the first invariant that does not hold after a change of `id`, or 0.
    int check_invariants(std::string const& id) const
    {
        if (living_.contains(id) && ended_.contains(id))
            return 1;
        if (order_.size() != ended_.size())
            return 2;
        if (auto const at = living_.find(id); at != living_.end() && at->second.format > format_)
            return 4;
        return changes_.size() > revision_ ? 3 : 0;
    }

    std::uint64_t epoch_ = 0; ///< Of the process that runs the workflows.
    bool rested_ = true;      ///< That process stopped in good order.
    std::string alone_;       ///< The suspect whose steps it has begun last.
    std::uint64_t revision_ = 0;
    std::deque<std::string> changes_; ///< The last ones; not stored.
    std::map<std::string, workflow_journal> living_;
    std::map<std::string, workflow_outcome> ended_;
    std::deque<std::string> order_; ///< Of those that ended.
    /// The seeds and workflow_command::received of the last ends that left entries; not stored.
    std::deque<std::pair<std::uint64_t, std::uint32_t>> last_ends_;
    std::map<std::string, detail::signal_index> signal_indexes_; ///< By id; not stored.
    /// The engine sets it. Other users find all signals in workflow_journal::entries.
    bool keeps_backlogs_ = false;

    std::uint8_t format_ = 1;
    bool probed_ = false;
    std::set<std::uint64_t> active_;
    /// The last epochs whose processes have not rested, each with the suspect that was alone.
    std::map<std::uint64_t, std::string> dead_;
    std::uint64_t ids_kept_ = (std::numeric_limits<std::uint64_t>::max)();
    detail::recent_hashes ended_ids_;   ///< Of workflows whose results are forgotten.
    detail::recent_hashes signal_keys_; ///< Of signals that earlier rounds have taken.
};

} // namespace perdure::detail

#endif
