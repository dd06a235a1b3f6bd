// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_JOURNAL_HPP
#define PERDURE_WORKFLOW_JOURNAL_HPP

#include <perdure/detail/invariant.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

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

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        archive& what& name& number& time& failed& error& result;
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
};

/// How a workflow ended.
struct workflow_outcome {
    bool failed = false;             ///< An exception left it.
    std::string error{};             ///< The exception's text.
    std::vector<std::byte> result{}; ///< An archive of its return value.

    /// Saves or loads it.
    void serialize(auto& archive, unsigned) { archive& failed& error& result; }
};

/// A workflow's history: all that it needs to resume in another process.
struct workflow_journal {
    std::string function{};                ///< The name under which its function was added.
    std::uint32_t version = 0;             ///< That function's version when the workflow began.
    std::uint64_t seed = 0;                ///< The seed of its random numbers.
    std::int64_t begun = 0;                ///< When it began, in nanoseconds since 1970.
    std::vector<std::byte> arguments{};    ///< An archive of its arguments.
    std::vector<workflow_entry> entries{}; ///< The events since it began.
    std::uint32_t round = 0; ///< How often it has restarted by continue-as-new; see steps::again.
    /// How many processes have resumed it since one of its steps last ended.
    std::uint32_t fruitless = 0;
    /// How many of them died in a row while only this workflow had begun its steps.
    std::uint32_t deaths = 0;
    std::int64_t last_death = 0; ///< When the last of them died, in nanoseconds since 1970.
    std::vector<workflow_attempts> attempts{}; ///< The attempts of steps that have not ended.

    /// The attempts of a step. Null if none were recorded, as for most steps.
    workflow_attempts const* attempts_of(std::string const& name, std::uint32_t number) const
    {
        auto const at =
            std::find_if(attempts.begin(), attempts.end(), [&](workflow_attempts const& a) {
                return a.number == number && a.name == name;
            });
        return at == attempts.end() ? nullptr : &*at;
    }

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        archive& function& version& seed& begun& arguments& entries& round& fruitless& deaths&
            last_death& attempts;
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
        rest = 7, ///< The process that ran them stops in good order.
        /// An attempt of the step `entry` failed, or the only attempt of a once() step begins.
        attempt = 8,
        change = 9, ///< Changes a state beside the journals. With an id, the step `entry` does it.
    };
    kind what = kind::add;      ///< Decides which of the fields below are used.
    std::string id{};           ///< The workflow's id.
    workflow_journal journal{}; ///< For begin and again.
    workflow_entry entry{};     ///< For add, attempt and change.
    workflow_change change{};   ///< For change.
    workflow_outcome outcome{}; ///< For end.
    std::uint64_t kept = 0;     ///< For end: how many outcomes to remember.
    /// For again: how many signals of each name the workflow has consumed.
    std::map<std::string, std::uint32_t> heard{};
    /// The epoch of the process that runs the workflows. Commands that only this process may give
    /// have no effect unless it is the present epoch.
    std::uint64_t epoch = 0;
    /// The workflow's round. For a step's entry, attempt, change, end and again, it must be the
    /// present one.
    std::uint32_t round = 0;
    std::int64_t time = 0; ///< lead: nanoseconds since 1970.

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        archive& what& id& epoch& round;
        if (what == kind::begin)
            archive& journal;
        else if (what == kind::again)
            archive& journal& heard;
        else if (what == kind::lead)
            archive& time;
        else if (what == kind::add || what == kind::attempt)
            archive& entry;
        else if (what == kind::change)
            archive& entry& change;
        else if (what == kind::end)
            archive& outcome& kept;
    }
};

/** The journals of all workflows that live, and how the last ones ended: the state that `workflows` keeps.
 *
 *  Invariants:
 *    1. no workflow both lives and has ended;
 *    2. order() names each workflow of ended() once;
 *    3. each change has its own revision.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class workflow_journals {
public:
    /// A workflow begins once, and nothing happens to one that has ended.
    workflow_applied apply(workflow_command const& c)
    {
        using kind = workflow_command::kind;
        if (c.what == kind::lead)
            return {lead(c.time)};
        auto const at = living_.find(c.id);
        if (!takes(c, at))
            return {};
        switch (c.what) {
        case kind::begin:
            living_.emplace(c.id, c.journal);
            break;
        case kind::alone:
        case kind::rest:
            if (auto const last = living_.find(alone_);
                c.what == kind::alone && last != living_.end()) // It did no harm.
                last->second.fruitless = last->second.deaths = 0;
            alone_ = c.id;
            rested_ = c.what == kind::rest;
            return {1};
        default:
            happen(at, c);
        }
        changed(c.id);
        PERDURE_COSTLY_ASSERT(check_invariants(c.id) == 0);
        return {1};
    }

    /// Whether a command would have an effect. Only the process that runs the workflows may add the
    /// results of their steps.
    bool takes(workflow_command const& c) const { return takes(c, living_.find(c.id)); }

    /// The journals of live workflows, by id.
    std::map<std::string, workflow_journal> const& living() const noexcept { return living_; }
    /// The outcomes of the workflows that ended last, by id.
    std::map<std::string, workflow_outcome> const& ended() const noexcept { return ended_; }
    /// Their ids, in the order in which they ended.
    std::deque<std::string> const& order() const noexcept { return order_; }

    /// The only suspect of crashing the process whose steps may begin; usually empty.
    std::string const& alone() const noexcept { return alone_; }
    /// The epoch of the process that runs the workflows. It grows with each lead.
    std::uint64_t epoch() const noexcept { return epoch_; }
    /// How many changes there were.
    std::uint64_t revision() const noexcept { return revision_; }
    /// The workflow that changed with this revision; null if that is too long ago to be known, or has not happened.
    std::string const* change(std::uint64_t revision) const
    {
        auto const age = revision_ - revision;
        return age < changes_.size() ? &changes_[changes_.size() - 1 - age] : nullptr;
    }

    /// Saves or loads it.
    void serialize(auto& archive, unsigned)
    {
        archive& epoch_& rested_& alone_& revision_& living_& ended_& order_;
        if constexpr (std::remove_reference_t<decltype(archive)>::is_loading::value)
            changes_.clear();
    }

private:
    static constexpr std::size_t changes_kept = 65'536;

    bool takes(workflow_command const& c,
               std::map<std::string, workflow_journal>::const_iterator at) const
    {
        using kind = workflow_command::kind;
        if (c.what == kind::begin)
            return at == living_.end() && !ended_.contains(c.id);
        if (c.what == kind::alone || c.what == kind::rest)
            return c.epoch == epoch_;
        return at != living_.end() &&
               (!by_runner(c) || (c.epoch == epoch_ && c.round == at->second.round));
    }

    std::uint64_t lead(std::int64_t now)
    {
        if (!std::exchange(rested_, false))
            for (auto& [id, journal] : living_)
                ++journal.fruitless;
        if (auto const at = living_.find(alone_); at != living_.end()) {
            ++at->second.deaths;
            at->second.last_death = now;
        }
        alone_.clear();
        return ++epoch_;
    }

    static bool by_runner(workflow_command const& c)
    {
        return c.what != workflow_command::kind::add || c.entry.what == workflow_entry::kind::step;
    }

    void happen(std::map<std::string, workflow_journal>::iterator at, workflow_command const& c)
    {
        BOOST_ASSERT(at != living_.end());
        BOOST_ASSERT(!by_runner(c) || (c.epoch == epoch_ && c.round == at->second.round));
        using kind = workflow_command::kind;
        auto& journal = at->second;
        journal.deaths = 0;
        if (by_runner(c)) {
            journal.fruitless = 0;
            if (c.id == alone_)
                alone_.clear();
        }
        if (c.what == kind::add)
            return add(journal, c.entry);
        if (c.what == kind::attempt)
            return add_attempt(journal.attempts, c.entry);
        if (c.what == kind::again) {
            auto const old = std::exchange(journal, c.journal);
            journal.round = old.round + 1;
            for (auto const& e : old.entries)
                if (e.what != workflow_entry::kind::step && !has_heard(c, e))
                    add(journal, e);
            return;
        }
        living_.erase(at);
        ended_[c.id] = c.outcome;
        order_.push_back(c.id);
        for (; order_.size() > c.kept; order_.pop_front())
            ended_.erase(order_.front());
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

    static void add(workflow_journal& journal, workflow_entry e)
    {
        if (e.what == workflow_entry::kind::step && !journal.attempts.empty())
            std::erase_if(journal.attempts, [&](workflow_attempts const& a) {
                return a.number == e.number && a.name == e.name;
            });
        e.time = (std::max)(e.time, journal.begun);
        if (e.what == workflow_entry::kind::signal) {
            e.number = 0; // The first signal goes to the first wait.
            for (auto const& other : journal.entries) {
                if (other.what != e.what || other.name != e.name)
                    continue;
                if (!e.error.empty() && other.error == e.error)
                    return; // The sender repeated it.
                ++e.number;
            }
        }
        journal.entries.push_back(std::move(e));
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
};

} // namespace perdure

#endif
