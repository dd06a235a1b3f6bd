// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_PREPARED_STATE_HPP
#define PERDURE_TRANSACTION_PREPARED_STATE_HPP

#include <perdure/durable/detail/commands/versions.hpp>
#include <perdure/transaction/detail/surplus_reservations.hpp>

#include <concepts>
#include <cstdint>
#include <map>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace perdure {

/** A state whose changes can be prepared first, and committed or aborted later.
 *
 *  | expression     | meaning                                                                             |
 *  |----------------|-------------------------------------------------------------------------------------|
 *  | `s.prepare(c)` | whether the change can be made. If so, reserves what it needs against other changes |
 *  | `s.commit(c)`  | makes a change that was prepared. Cannot refuse                                     |
 *  | `s.abort(c)`   | aborts one: releases the reservation                                                |
 *
 *  All three are deterministic, as `apply` of a state_machine is.
 *
 *  A repeated transaction must have the same changes, and perdure compares their bytes. If they hold
 *  a time or a new id, write `S::fingerprint(c)`, or set `S::compares_commands` to
 *  false, as for a state_machine.
 */
template <class S, class Change>
concept prepares = requires(S& s, Change const& c) {
    {
        s.prepare(c)
    } -> std::convertible_to<bool>;
    s.commit(c);
    s.abort(c);
};

namespace detail {

template <class State, class Change, class Store>
class state_in_transactions;

template <class S, class Change>
inline constexpr bool prepares_all = prepares<S, Change>;
template <class S, class... Changes>
inline constexpr bool prepares_all<S, std::variant<Changes...>> = (prepares<S, Changes> && ...);

template <class F, class Change>
auto with_alternative(F f, Change const& c)
{
    return f(c);
}
template <class F, class... Changes>
auto with_alternative(F f, std::variant<Changes...> const& c)
{
    return std::visit(f, c);
}

/// An archive that only saves need not define is_loading.
template <class Archive>
inline constexpr bool loads = requires { requires Archive::is_loading::value; };

/// Stores each value with its version, so that the user's types can follow has_previous_version.
template <class Archive, class T>
void with_version(Archive& ar, T& value)
{
    auto version = version_of<std::remove_const_t<T>>();
    ar& version;
    if constexpr (loads<Archive>) {
        auto read = [&ar](auto& v) { ar& v; };
        value = read_version<T>(version, read);
    } else {
        ar& value;
    }
}
template <class Archive, class T>
void with_versions(Archive& ar, std::vector<T>& values)
{
    auto count = static_cast<std::uint64_t>(values.size());
    ar& count;
    if constexpr (loads<Archive>)
        values.clear();
    for (std::uint64_t i = 0; i != count; ++i) {
        if constexpr (loads<Archive>)
            values.emplace_back(); // One at a time, so a wrong count fails when the bytes end.
        with_version(ar, values[i]);
    }
}

} // namespace detail

/// The status of a prepared change that is in doubt.
enum class doubt : std::uint8_t {
    open,             ///< It waits for the decision.
    forced_to_commit, ///< An operator committed it before the decision was known.
    forced_to_abort,  ///< An operator aborted it before the decision was known.
    /// The decision contradicted the operator's. The states differ until an operator repairs them.
    contradicted,
    made, ///< It was made at once, and its coordinator may not know.
};

/// A command that changes a prepared_state.
template <class Change>
struct prepared_command {
    /// The operation. All but at_once may be repeated.
    enum class kind : std::uint8_t {
        prepare,      ///< Asks for a vote.
        commit,       ///< The coordinator decided to commit.
        abort,        ///< The coordinator decided to abort.
        force_commit, ///< An operator commits (a heuristic decision).
        force_abort,  ///< An operator aborts (a heuristic decision).
        forget,       ///< An operator has seen a forced decision, and made any repairs.
        at_once, ///< A change of this state alone. With a key it is remembered until its coordinator says commit.
    };
    kind what = kind::prepare; ///< The operation.
    std::string key{};         ///< The transaction's key; empty outside a transaction.
    std::vector<Change>
        changes{}; ///< For prepare and at_once: all or none, each after those before it.

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        ar& what& key;
        detail::with_versions(ar, changes);
    }
};

/** A participant of transactions: a state of the user's, and the changes that it has promised to
 *  make.
 *
 *  It is a state_machine, so a `durable` or `replicated` keeps it: a vote is on disk before it is
 *  reported, and prepared changes survive a crash.
 *
 *  @tparam Change      the type of change that State prepares, or a std::variant of such types
 *  @par Model          One prepare reaches it for each key, perhaps none; decisions come late,
 *                      repeatedly, in any order, or after the other side has forgotten the
 *                      transaction.
 *  @par Determinism    Pure: no clock, no randomness, no input or output.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 *  @par Source         Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed
 *                      Database Management System", 1986.
 */
template <class State, class Change>
class prepared_state {
    static_assert(detail::prepares_all<State, Change>,
                  "State needs prepare, commit and abort for each type of change; see prepares");

public:
    using command = prepared_command<Change>; ///< Its type of commands.
    using wrapped_state = State;              ///< Its name identifies the program's directory.

    /// The changes that were prepared for one transaction.
    struct prepared {
        std::vector<Change> changes{}; ///< The changes, in order.
        doubt is = doubt::open;        ///< Their status.

        template <class Archive>
        void serialize(Archive& ar, unsigned /*version*/)
        {
            ar& is;
            detail::with_versions(ar, changes);
        }
    };

    /// @returns for prepare: the vote. For at_once: whether the change was made. For a decision:
    /// false if an operator had decided otherwise. For force_commit and force_abort: whether there
    /// was something to decide.
    bool apply(command const& c)
    {
        using kind = typename command::kind;
        auto const at = all_.find(c.key);
        bool const known = at != all_.end();
        switch (c.what) {
        case kind::prepare:
            if (known)
                return true;
            if (!prepare(c.changes)) {
                surplus_.refused();
                return false;
            }
            all_[c.key].changes = c.changes;
            surplus_.reserved(c.key);
            return true;
        case kind::at_once:
            if (!prepare(c.changes))
                return false;
            end(c.changes, true);
            if (!c.key.empty())
                all_[c.key].is = doubt::made;
            return true;
        case kind::commit:
        case kind::abort:
            return !known || decide(at, c.what == kind::commit);
        case kind::force_commit:
        case kind::force_abort:
            if (!known || at->second.is != doubt::open)
                return false;
            release(at, c.what == kind::force_commit);
            at->second.is =
                c.what == kind::force_commit ? doubt::forced_to_commit : doubt::forced_to_abort;
            return true;
        case kind::forget:
            return known && at->second.is != doubt::open && (all_.erase(at), true);
        }
        return false;
    }

    /// A decision must take effect, so it is never skipped if the user's code throws.
    friend bool is_own_command(prepared_state*, command const& c) noexcept
    {
        return c.what != command::kind::prepare && c.what != command::kind::at_once;
    }

    /// The user's state, including the reservations of prepared changes.
    State const& value() const noexcept { return value_; }

    /// The changes whose transaction is not finished here, by its key. Operators and coordinators
    /// use it to resolve them.
    std::map<std::string, prepared> const& in_doubt() const noexcept { return all_; }

    template <class Archive>
    void serialize(Archive& ar, unsigned /*version*/)
    {
        detail::with_version(ar, value_);
        ar& all_;
        if constexpr (detail::loads<Archive>) {
            surplus_ = {};
            for (auto const& [key, p] : all_)
                if (p.is == doubt::open)
                    surplus_.reserved(key);
        }
    }

private:
    template <class, class, class>
    friend class detail::state_in_transactions;

    using place = typename std::map<std::string, prepared>::iterator;

    bool prepare(std::vector<Change> const& changes)
    {
        for (auto at = changes.begin(); at != changes.end(); ++at)
            if (!detail::with_alternative([&](auto const& c) { return bool(value_.prepare(c)); },
                                          *at)) {
                while (at != changes.begin())
                    end(*--at, false);
                return false;
            }
        return true;
    }
    void end(std::vector<Change> const& changes, bool commit)
    {
        for (auto const& c : changes)
            end(c, commit);
    }
    void end(Change const& change, bool commit)
    {
        detail::with_alternative(
            [&](auto const& c) {
                if (commit)
                    value_.commit(c);
                else
                    value_.abort(c);
            },
            change);
    }
    void release(place at, bool commit)
    {
        end(at->second.changes, commit);
        surplus_.released(at->first, commit);
    }
    bool decide(place at, bool commit)
    {
        auto& is = at->second.is;
        if (is == doubt::open)
            release(at, commit);
        else if (is != (commit ? doubt::forced_to_commit : doubt::forced_to_abort) &&
                 is != doubt::made) {
            is = doubt::contradicted; // Stays, so that no crash hides it.
            return false;
        }
        all_.erase(at);
        return true;
    }

    State value_{};
    std::map<std::string, prepared> all_;
    detail::surplus_reservations surplus_;
};

} // namespace perdure

#endif
