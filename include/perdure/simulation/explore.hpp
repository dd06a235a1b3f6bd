// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_EXPLORE_HPP
#define PERDURE_SIMULATION_EXPLORE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/seen_states.hpp>

#include <cstddef>
#include <cstdint>
#include <ostream>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace perdure::simulation {

/// How far explore() goes.
struct explore_options {
    /// A model with more states fails; at most 4 * 10^9. Each state takes about 30 bytes, plus its
    /// own size until it has been explored.
    /// Too high: a large model can exhaust the memory. Too low: larger models fail.
    std::size_t states_max = 10'000'000;
};

/// The result of explore().
struct explore_report {
    std::size_t states = 0; ///< The number of distinct states.
    /// All generated states, including duplicates and the initial state.
    std::size_t generated = 0;
    std::size_t depth = 0; ///< The number of states on the longest of the shortest paths.

    std::string failure;            ///< The check's message; empty if it never failed.
    std::vector<std::string> trace; ///< The steps of a shortest path to the failure.

    /// Whether every state was met, and passed.
    bool ok() const noexcept { return failure.empty(); }

    friend std::ostream& operator<<(std::ostream& out, explore_report const& r)
    {
        if (r.ok())
            return out << "nothing found in " << r.states << " states";
        out << r.failure;
        for (std::size_t i = 0; i != r.trace.size(); ++i)
            out << "\n  " << i + 1 << ". " << r.trace[i];
        return out;
    }
};

/// Returns one line, or the failure and the steps that lead to it.
inline std::string to_string(explore_report const& r)
{
    std::ostringstream out;
    out << r;
    return std::move(out).str();
}

/// The object that explore() passes to `next`. Call it with every successor state.
/// @par Thread safety  Belongs to the call of explore().
template <class State>
class state_emitter {
public:
    /// `label` describes the step. Its pieces are joined only for a trace, with `<<` or
    /// to_string().
    template <class... Label>
    void operator()(State to, Label const&... label)
    {
        auto const state = archive_.fingerprint(to);
        if (!wanted_) {
            ++generated_;
            if (seen_.insert(state, from_))
                new_.push_back(std::move(to));
        } else if (new_.empty() && state == *wanted_) {
            new_.push_back(std::move(to));
            std::ostringstream text;
            (put(text, label), ...);
            label_ = std::move(text).str();
        }
    }

private:
    template <class S, class Next, class Check>
    friend explore_report explore(S const&, Next&&, Check&&, explore_options);

    /// The labels on the way to a state, by which it was met first.
    template <class Next>
    std::vector<std::string> way(State at, std::uint32_t to, Next& next)
    {
        std::vector<std::uint32_t> states;
        for (; to != 0; to = seen_.before(to))
            states.push_back(to);
        std::vector<std::string> labels;
        for (; !states.empty(); states.pop_back()) {
            auto const wanted = seen_.fingerprint(states.back());
            wanted_ = &wanted;
            new_.clear();
            next(std::as_const(at), *this);
            if (new_.empty()) {
                labels.emplace_back("(unknown, since `next` did not repeat what it did before)");
                break;
            }
            at = std::move(new_.front());
            labels.push_back(std::move(label_));
        }
        return labels;
    }

    template <class Piece>
    static void put(std::ostream& out, Piece const& piece)
    {
        if constexpr (requires { out << piece; })
            out << piece;
        else
            out << to_string(piece);
    }

    detail::fingerprint_archive archive_;
    detail::seen_states seen_;
    std::vector<State> new_;
    std::size_t generated_ = 0;
    std::uint32_t from_ = 0;
    hash128 const* wanted_ = nullptr; // while a trace is made: the only state of interest
    std::string label_;
};

/** A model checker: tries every order of events, and finds the shortest path to a state that fails
 *  the check.
 *
 *      struct state { int a = 0, b = 0; };                        // two counters, meant to stay together
 *      auto const found = simulation::explore(
 *          state{},
 *          [](state const& s, auto& emit) {
 *              if (s.a < 3) emit(state{s.a + 1, s.b}, "a counts");
 *              if (s.b < 3) emit(state{s.a, s.b + 1}, "b counts");
 *          },
 *          [](state const& s) -> std::string { return s.a > s.b + 1 ? "a ran ahead" : ""; });
 *      std::cout << found;                                        // a ran ahead, 1. a counts, 2. a counts
 *
 *  Made for cores: a state holds some, with the messages in flight and the contents of the disks,
 *  and a step lets one of them handle an input. Small instances (three members, two values) show
 *  nearly every mistake of a protocol.
 *
 *  @param next   next(state, emit) calls emit(other, label...) for everything that can happen in a state. It is called
 *                again for a trace, and must do the same then.
 *  @param check  returns a description of the state's fault, or an empty string
 *
 *  States are copied. They are compared by a 128-bit hash of the values that `serialize` writes to
 *  an archive, as for Boost.Serialization; collisions are not to be expected. A struct of integers
 *  without padding needs no `serialize`. The search is breadth first, and the first state that
 *  fails the check ends the search.
 *
 *  @par Complexity  one copy and one hash a generated state; memory see explore_options
 */
template <class State, class Next, class Check>
explore_report explore(State const& initial, Next&& next, Check&& check,
                       explore_options options = {})
{
    explore_report report;
    state_emitter<State> emit;
    emit(initial);
    std::uint32_t here = 0; // States are numbered as they are met, and looked at in that order.
    for (std::vector<State> level; report.ok() && !emit.new_.empty(); level.clear()) {
        ++report.depth;
        level.swap(emit.new_);
        for (auto const& state : level) {
            report.failure = check(state);
            if (!report.ok()) {
                report.trace = emit.way(initial, here, next);
                break;
            }
            if (emit.seen_.size() > options.states_max) {
                report.failure = "there are more than " + std::to_string(options.states_max) +
                                 " states, and only " + std::to_string(here) +
                                 " were looked at; make the model smaller or raise states_max";
                break;
            }
            emit.from_ = here++;
            next(state, emit);
        }
    }
    report.states = emit.seen_.size();
    report.generated = emit.generated_;
    return report;
}

} // namespace perdure::simulation

#include <perdure/detail/restore_qt_macros.hpp>

#endif
