// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_LINEARIZABILITY_HPP
#define PERDURE_SIMULATION_LINEARIZABILITY_HPP

#include <perdure/simulation/detail/linearization_search.hpp>
#include <perdure/simulation/history.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <ostream>
#include <span>
#include <sstream>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::simulation {

/// Whether a single copy that applies one command at a time could have produced a history.
enum class linearizability : std::uint8_t {
    holds,     ///< There is an order of the operations that explains every result.
    violated,  ///< There is none.
    undecided, ///< None was found, and not all were tried.
};

/// The result of check_linearizability().
struct linearizability_report {
    linearizability verdict = linearizability::holds; ///< The verdict on the whole history.
    std::size_t operations = 0;                       ///< The number of operations in the history.
    std::size_t steps = 0;                            ///< The number of steps that the search took.

    // These are set only for a violation. Numbers are indices into history::operations().
    std::vector<std::size_t>
        order;              ///< The longest order that fits, up to the operation that has no place.
    std::size_t misfit = 0; ///< That operation.
    /// Describes both, and the answer that the state machine would have given.
    std::string explanation;

    /// Whether the history is linearizable.
    bool ok() const noexcept { return verdict == linearizability::holds; }

    friend std::ostream& operator<<(std::ostream& out, linearizability_report const& r)
    {
        if (r.verdict == linearizability::violated)
            return out << "not linearizable: " << r.explanation;
        return out << (r.ok() ? "linearizable: " : "undecided: ") << r.operations << " operations, "
                   << r.steps << " steps";
    }
};

/// Describes the report in a few lines.
inline std::string to_string(linearizability_report const& r)
{
    std::ostringstream out;
    out << r;
    return std::move(out).str();
}

namespace detail {

template <class State, class Command, class Result>
void explain(linearizability_report& r, history<Command, Result> const& h, State state)
{
    constexpr std::size_t shown = 10;
    std::ostringstream out;
    auto const& misfit = h.operations()[r.misfit];
    out << "nothing explains\n  " << misfit << '\n';
    if (!r.order.empty()) {
        out << "after " << r.order.size() << " operations"
            << (r.order.size() > shown ? ", the last of them" : "") << '\n';
        for (auto i = r.order.size() - (std::min)(shown, r.order.size()); i != r.order.size(); ++i)
            out << "  " << h.operations()[r.order[i]] << '\n';
    }
    if constexpr (!std::is_void_v<decltype(state.apply(misfit.command))>) {
        out << "where the answer is ";
        print_value(out, state.apply(misfit.command));
    }
    r.explanation = std::move(out).str();
}

} // namespace detail

/** Checks that a service behaved like its state machine, as seen by its clients. The state machine
 *  applies one command at a time, each at some moment between its call and its return [Herlihy and
 *  Wing 1990].
 *
 *      auto const report = simulation::check_linearizability<counter>(history);
 *      INFO(report);
 *      CHECK(report.ok());
 *
 *  `State` is the state machine of `perdure::durable`, compared by `==`. Queries count as commands
 *  here. `State` may provide the following, which shortens the search, often by orders of
 *  magnitude:
 *
 *  | expression      | meaning                                                                             |
 *  |-----------------|-------------------------------------------------------------------------------------|
 *  | `State::key(c)` | the key of `c`, compared by `<`; commands with different keys are independent, so each key is checked separately |
 *  | `State::reads(c)` | true: `c` leaves every state as it is                                             |
 *  | `hash_value(s)` | found by argument-dependent lookup; equal states have equal ones                    |
 *
 *  Operations that had no effect are left out. Those of unknown outcome take effect at any time after their call, or never.
 *
 *  @par Complexity  exponential in the number of operations that are under way together under one key, and in those of unknown
 *                   outcome. `steps_max` limits the search of each key: commands applied and states compared, so that
 *                   the verdict is the same on every machine. A step may keep a copy of the state.
 */
template <class State, class Command, class Result>
    requires std::default_initializable<State> && std::copyable<State> &&
             std::equality_comparable<State> && requires(State& s, Command const& c) { s.apply(c); }
linearizability_report check_linearizability(history<Command, Result> const& h,
                                             std::size_t steps_max = 2'000'000)
{
    auto const& all = h.operations();
    std::vector<std::size_t> which(all.size());
    std::iota(which.begin(), which.end(), std::size_t(0));
    auto const before = [&](std::size_t a, std::size_t b) {
        if constexpr (requires { State::key(all[a].command); })
            return State::key(all[a].command) < State::key(all[b].command);
        else
            return false;
    };
    std::ranges::stable_sort(which, before);

    linearizability_report report;
    report.operations = all.size();
    for (auto begin = which.begin(); begin != which.end();) {
        auto const end = std::upper_bound(begin, which.end(), *begin, before);
        detail::linearization_search<State, Command, Result> search(all, std::span(begin, end));
        bool const found = search.run(steps_max);
        report.steps += search.steps();
        if (!found && search.steps() >= steps_max) {
            report.verdict = linearizability::undecided;
        } else if (!found) {
            report.verdict = linearizability::violated;
            report.order = search.order();
            report.misfit = search.misfit();
            detail::explain(report, h, search.state());
            break;
        }
        begin = end;
    }
    return report;
}

} // namespace perdure::simulation

#endif
