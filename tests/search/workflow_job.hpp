// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_WORKFLOW_JOB_HPP
#define PERDURE_TESTS_SEARCH_WORKFLOW_JOB_HPP

#include "search/run.hpp"
#include "search/workflow_script.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

// The records that the outside world keeps about one workflow.
namespace search::workflow {

/// Orders the events of a run, from 1. 0 means "not yet".
using moment = std::uint64_t;

inline bool precedes(moment a, moment b)
{
    return a != 0 && a < b;
}

struct signal {
    std::string name{};
    bool fits = true; ///< It has the type that workflows wait for.
    bool has_key = false;
    moment sent = 0, acknowledged = 0;
    bool is_refused = false;
    std::optional<long> heard_in_round{};
};

/// The mistake of a new program, at a place that the journal has passed, or where it waits.
struct program_change {
    enum kind { throws, returns, begins_again, asks_for_another_step, expects_another_type };
    kind what = throws;
    long round = 0;
    std::size_t place = 0;
};

struct job;

/// One step, sleep or wait for a signal that a workflow has asked for.
struct request {
    static constexpr long failed = -1; ///< An outcome. For a signal, it means a timeout.

    job* of = nullptr;
    instruction const* how = nullptr;
    long round = 0;
    std::size_t place = 0;
    moment asked = 0;
    std::optional<long> outcome{}; ///< As the workflow saw it.

    std::uint64_t life = 0;        ///< Of the last object that asked for it.
    moment reached = 0;            ///< When that object first did.
    std::optional<duration> due{}; ///< That object must have begun it by then.

    int begun = 0, running = 0;
    int failures = 0; ///< Attempts that threw, or that were slow enough to be stopped.
    int refusals = 0; ///< Attempts that found another one in progress.
    std::map<long, std::uint64_t> results{}; ///< Of attempts that returned, with their epochs.
    std::string key{}, undo_key{};
    int undos_begun = 0;
    bool is_undone = false;
    std::uint64_t undo_epoch = 0;
};

/// One workflow.
struct job {
    long number = 0;
    std::size_t set = 0; ///< Which of a process's `workflows` objects has it.
    std::string id{};
    script program{};
    std::optional<program_change> change{};

    // -- the callers
    moment started = 0, cancelled = 0; ///< When the call was acknowledged.
    int starts = 0;                    ///< Calls that reported that it began now.
    int start_calls = 0;               ///< All calls, with or without an answer.
    bool may_be_cancelled = false;
    std::set<std::string> given_up{}; ///< The steps and undos that async_give_up was called for.
    bool may_be_terminated = false;   ///< A call was made, and no other end is known.
    std::optional<duration> terminated{}; ///< When that call was acknowledged.
    std::map<long, signal> signals{};     ///< By their values.
    int next_call = 0, next_signal = 0;   ///< After the faults: when callers try again.
    bool is_over = false;                 ///< async_result has answered.

    // -- its coroutine
    std::map<long, std::uint64_t> seeds{}; ///< The first random number of each round.
    std::map<std::tuple<long, std::size_t, int>, long> requests{}; ///< By round, place and turn.
    long round = 0;
    bool is_reborn = false; ///< Its id was forgotten, and has started another workflow.
    bool saw_cancellation = false;
    std::optional<duration> woken{}; ///< When a signal ended a wait in which it had nothing to do.
    bool has_failed_late = false;    ///< It was cancelled while it waited for its last steps.
    bool is_outcome_known = false;
    std::optional<long> result{};
    std::optional<std::string> error{};
    std::optional<duration> left_by_cancellation{};
    std::string idle_signal{}; ///< It returned because no signal of this name came.
    moment ended = 0;          ///< When its coroutine first returned or threw.
    std::string failing_step{};

    bool has_ended() const { return result || error; }
    /// A signal that was acknowledged before `limit`, and that no wait has taken. 0 if there is none.
    long unheard(std::string const& name, moment limit = ~moment()) const
    {
        for (auto const& [value, s] : signals)
            if (s.name == name && s.fits && precedes(s.acknowledged, limit) && !s.heard_in_round)
                return value;
        return 0;
    }
};

} // namespace search::workflow

#endif
