// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_LINEARIZATION_SEARCH_HPP
#define PERDURE_SIMULATION_DETAIL_LINEARIZATION_SEARCH_HPP

#include <perdure/simulation/history.hpp>
#include <perdure/simulation/trace.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <iterator>
#include <numeric>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::simulation::detail {

/* Looks for an order of operations in which a state machine gives the results that were recorded.
 *
 * It builds orders from the front, depth first: an operation may come next if it was called before
 * the earliest outstanding return [Wing and Gong, Testing and Verifying Concurrent Objects, 1993].
 * Of prefixes with the same operations and the same state, one is continued [Lowe, Testing for
 * Linearizability, 2017]. Here a prefix is a value, not a place in a list that the search changes
 * as it goes, so it may be continued at any time.
 *
 * These rules shorten the search, and change no verdict:
 * - A read that fits is placed at once, because it cannot affect other operations.
 * - An open operation, that is one of unknown outcome, needs no place. So a prefix is pointless beside one that does with fewer of
 *   them; equal ones are placed in the order of their calls; and two in a row are tried when nothing else is left.
 */
template <class State, class Command, class Result>
class linearization_search {
public:
    using operation = typename history<Command, Result>::operation;

    // Judges those of `all` that `which` names. Both outlive it.
    linearization_search(std::vector<operation> const& all, std::span<std::size_t const> which)
        : all_(all)
    {
        std::ranges::copy_if(which, std::back_inserter(operations_),
                             [&](std::size_t i) { return all[i].outcome == outcome::returned; });
        returned_ = static_cast<index>(operations_.size());
        std::ranges::copy_if(which, std::back_inserter(operations_), [&](std::size_t i) {
            return all[i].outcome == outcome::unknown && !reads(all[i].command);
        });
        auto const open = operations_.begin() + returned_;
        auto const called = [&](std::size_t i) { return all[i].called; };
        std::ranges::stable_sort(operations_.begin(), open, {}, called);
        std::ranges::stable_sort(open, operations_.end(), {}, called);
        find_twins();
        table_.assign(64, none);
    }

    // Whether there is such an order. It also returns false if steps() reaches `steps_max` first.
    bool run(std::size_t steps_max)
    {
        if (visit(none, none))
            return true;
        while (steps_ < steps_max) {
            if (moves_.empty()) {
                if (later_.empty())
                    return false;
                push_open_moves(later_.front());
                later_.pop_front();
                continue;
            }
            auto const [from, next] = moves_.back();
            moves_.pop_back();
            auto const& p = prefixes_[from];
            state_ = p.state;
            if (!fits(next))
                continue;
            below_ = p.below;
            placed_ = p.placed;
            exceptions_.assign(exceptions_of(p).begin(), exceptions_of(p).end());
            place(next);
            if (visit(from, next))
                return true;
        }
        return false;
    }

    // Commands that were applied, and prefixes that were compared.
    std::size_t steps() const noexcept { return steps_; }

    /* The counterexample, after run() has found no order: the first return that no prefix got past,
     * and the longest prefix that got that far. No operation that may come next fits there.
     */
    std::size_t misfit() const
    {
        auto const& p = prefixes_[furthest_];
        index i = 0;
        while (at(i).ended != p.limit || has(p, i))
            ++i;
        return operations_[i];
    }
    std::vector<std::size_t> order() const
    {
        std::vector<std::size_t> backwards;
        for (auto const* p = &prefixes_[furthest_]; p != nullptr;) {
            auto const* const before = p->before == none ? nullptr : &prefixes_[p->before];
            // Adds the reads that this prefix has and the previous one lacks. They follow `last`.
            auto const add = [&](index i) {
                if (i != p->last && has(*p, i))
                    backwards.push_back(operations_[i]);
            };
            for (auto i = p->below; i-- != (before ? before->below : 0);)
                add(i);
            if (before) {
                auto const open = exceptions_of(*before);
                for (auto i = open.size(); i-- != 0;)
                    if (!is_open(open[i]))
                        add(open[i]);
                backwards.push_back(operations_[p->last]);
            }
            p = before;
        }
        return {backwards.rbegin(), backwards.rend()};
    }
    State const& state() const { return prefixes_[furthest_].state; }

private:
    using index = std::uint32_t; // Of an operation in operations_, or of a prefix.
    static constexpr index none = static_cast<index>(-1);

    /* The front of an order that fits so far. It has the operations below `below`, and no others, but for a few exceptions: those that
     * returned and were still under way then, and open ones that have a place. So it is small however long the history is.
     */
    struct prefix {
        State state;            // The state after the prefix.
        std::size_t exceptions; // The offset of its exceptions in exceptions_of_all_; they ascend.
        std::uint64_t hash;     // Covers its state and its returned operations.
        std::chrono::nanoseconds limit; // The first return of an operation that has no place yet.
        index count;                    // The number of exceptions.
        index below;
        index placed; // The number of returned operations that it has.
        // The prefix that it extends, and the operation added; reads may follow `last`.
        index before, last;
    };
    struct move {
        index from, next;
    };

    operation const& at(std::size_t i) const { return all_[operations_[i]]; }
    bool is_open(index i) const { return i >= returned_; }

    static bool reads(Command const& c)
    {
        if constexpr (requires { State::reads(c); })
            return State::reads(c);
        else
            return false;
    }

    // Each open operation's twin is the last equal one before it.
    void find_twins()
    {
        twins_.assign(operations_.size(), none);
        if constexpr (std::equality_comparable<Command>)
            for (index i = returned_; i != operations_.size(); ++i)
                for (index k = i; k-- != returned_ && twins_[i] == none;)
                    if (at(i).command == at(k).command)
                        twins_[i] = k;
    }

    // Applies an operation to state_.
    bool fits(index i)
    {
        ++steps_;
        auto const& o = at(i);
        if constexpr (std::is_void_v<decltype(state_.apply(o.command))>) {
            state_.apply(o.command);
            return true;
        } else {
            auto const result = state_.apply(o.command);
            return !o.result || *o.result == result;
        }
    }

    // ---- which operations a prefix has

    std::span<index const> exceptions_of(prefix const& p) const
    {
        return std::span(exceptions_of_all_).subspan(p.exceptions, p.count);
    }
    bool has(prefix const& p, index i) const
    {
        return (i < p.below) != std::ranges::binary_search(exceptions_of(p), i);
    }

    // Adds an operation to the current prefix.
    void place(index i)
    {
        auto const found = std::ranges::lower_bound(exceptions_, i);
        if (i < below_) {
            exceptions_.erase(found);
        } else if (is_open(i)) {
            exceptions_.insert(found, i);
        } else {
            auto const passed = exceptions_.insert(found, i - below_, 0);
            std::iota(passed, passed + (i - below_), below_);
            below_ = i + 1;
        }
        placed_ += !is_open(i);
    }

    // Calls f(i) for each returned operation that may come next: those called before the first
    // return. Returns the time of that return.
    std::chrono::nanoseconds for_next(auto f)
    {
        auto limit = (std::chrono::nanoseconds::max)();
        auto const next = [&](index i) {
            limit = (std::min)(limit, at(i).ended);
            f(i);
        };
        for (std::size_t k = 0; k != exceptions_.size() && !is_open(exceptions_[k]); ++k)
            next(exceptions_[k]);
        for (auto i = below_; i != returned_ && at(i).called <= limit; ++i)
            next(i);
        return limit;
    }

    // ---- the search

    // Visits the current prefix. Returns whether it is a complete order.
    bool visit(index from, index last)
    {
        std::chrono::nanoseconds limit{};
        for (index read = 0; read != none;) {
            read = none;
            limit = for_next([&](index i) {
                if (read == none && reads(at(i).command) && fits(i))
                    read = i;
            });
            if (read != none)
                place(read);
        }
        if (limit == (std::chrono::nanoseconds::max)())
            return true;
        if (!remember(from, last, limit))
            return false;

        auto const here = static_cast<index>(prefixes_.size() - 1);
        auto const reached = [this](index i) {
            return std::pair(prefixes_[i].limit, prefixes_[i].placed);
        };
        if (reached(here) > reached(furthest_))
            furthest_ = here;
        if (from != none && is_open(last))
            later_.push_back(here);
        else
            push_open_moves(here);
        auto const begin = static_cast<std::ptrdiff_t>(moves_.size());
        for_next([&](index i) {
            if (!reads(at(i).command))
                moves_.push_back({here, i});
        });
        // The operation that returns first is tried first, so it goes to the back.
        std::ranges::sort(moves_.begin() + begin, moves_.end(), std::greater(),
                          [this](move m) { return at(m.next).ended; });
        return false;
    }
    void push_open_moves(index from)
    {
        auto const& p = prefixes_[from];
        for (auto i = returned_; i != operations_.size() && at(i).called <= p.limit; ++i)
            if (!has(p, i) && (twins_[i] == none || has(p, twins_[i])))
                moves_.push_back({from, i});
    }

    // Stores the current prefix, unless a stored one is at least as good.
    bool remember(index from, index last, std::chrono::nanoseconds limit)
    {
        std::uint64_t hash = below_;
        for (std::size_t i = 0; i != exceptions_.size() && !is_open(exceptions_[i]); ++i)
            hash = mix(hash, exceptions_[i]);
        if constexpr (requires { hash_value(state_); })
            hash = mix(hash, hash_value(state_));
        hash ^= hash >> 32;
        if (prefixes_.size() * 2 >= table_.size())
            grow_table();
        auto slot = hash & (table_.size() - 1);
        for (; table_[slot] != none; slot = (slot + 1) & (table_.size() - 1))
            if (auto const& p = prefixes_[table_[slot]]; p.hash == hash && does_as_well(p))
                return false;
        table_[slot] = static_cast<index>(prefixes_.size());
        prefixes_.push_back({state_, exceptions_of_all_.size(), hash, limit,
                             static_cast<index>(exceptions_.size()), below_, placed_, from, last});
        exceptions_of_all_.insert(exceptions_of_all_.end(), exceptions_.begin(), exceptions_.end());
        return true;
    }
    // Whether it has the same operations but for some open ones, and the same state.
    bool does_as_well(prefix const& p)
    {
        ++steps_;
        auto const open = [this](std::span<index const> s) {
            return std::ranges::lower_bound(s, returned_);
        };
        auto const theirs = exceptions_of(p);
        std::span<index const> const ours = exceptions_;
        return p.below == below_ &&
               std::equal(theirs.begin(), open(theirs), ours.begin(), open(ours)) &&
               std::includes(open(ours), ours.end(), open(theirs), theirs.end()) &&
               p.state == state_;
    }
    void grow_table()
    {
        table_.assign(table_.size() * 2, none);
        for (std::size_t i = 0; i != prefixes_.size(); ++i) {
            auto slot = prefixes_[i].hash & (table_.size() - 1);
            while (table_[slot] != none)
                slot = (slot + 1) & (table_.size() - 1);
            table_[slot] = static_cast<index>(i);
        }
    }

    std::vector<operation> const& all_;
    std::vector<std::size_t>
        operations_; // Indices into all_: returned operations by call time, then open ones.
    index returned_ = 0;
    std::vector<index> twins_;

    // The current prefix; see the fields of `prefix`.
    State state_{};
    index below_ = 0, placed_ = 0;
    std::vector<index> exceptions_;

    std::vector<prefix> prefixes_;
    std::vector<index> exceptions_of_all_;
    std::vector<index> table_; // Prefixes by their hash; open addressing.
    std::vector<move> moves_;  // To be tried, from the back.
    std::deque<index>
        later_; // Prefixes that end with an open operation, to be continued with another one.
    index furthest_ = 0;
    std::size_t steps_ = 0;
};

} // namespace perdure::simulation::detail

#endif
