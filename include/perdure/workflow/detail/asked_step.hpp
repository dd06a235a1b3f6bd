// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_ASKED_STEP_HPP
#define PERDURE_WORKFLOW_DETAIL_ASKED_STEP_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/step_attempt.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace perdure::detail {

/// The engine's progress with a step that has not ended.
enum class step_phase : std::uint8_t {
    idle,
    held,      ///< It waits for attempts of a former epoch, or of the step that it undoes.
    pausing,   ///< It waits for the time of its next attempt.
    queued,    ///< It waits for room: see workflow_options::running_max.
    running,   ///< It has an attempt.
    recording, ///< An entry is on its way to the journal.
};

/// A step, sleep or signal that a workflow asked for.
struct asked_step {
    std::string const* name = nullptr;
    std::uint32_t number = 0; ///< Of those with this name.
    entry_place place = 0;    ///< Of its entry; 0: it has not ended.
    /// Null for sleeps and signals, and once the step has ended.
    std::shared_ptr<step_work> work{};
    /// Whether a signal has the type that is waited for; null for all but signals.
    bool (*reads)(workflow_entry const&) = nullptr;
    /// See newer_version; null for all but signals with a value.
    std::string (*is_newer)(std::vector<std::byte> const&, std::uint64_t type) = nullptr;
    /// The longest pause of its retries. It outlives `work`, because the undo needs it.
    std::chrono::nanoseconds pause_max = (std::chrono::nanoseconds::max)();
    std::uint64_t attempt = 0; ///< The serial number of the attempt that it waits for; 0: none.
    step_phase phase = step_phase::idle;
    bool is_raced = false;     ///< The workflow has passed it to steps::first.
    bool is_unwanted = false;  ///< Its attempt must stop, and no other one follows.
    bool is_inherited = false; ///< A process of a former epoch may have begun it.
    bool may_overlap = false;  ///< One attempt may succeed while another one still runs.
    bool is_change = false;    ///< It has no attempts that could outlive it: see steps::apply.
};

/// A sleep's end in nanoseconds since 1970, and its length.
struct sleep_time {
    std::int64_t until = 0, length = 0;
};

/// A step's compensation.
struct step_undo {
    shared_function<void()> ask; ///< Asks for the undo as a step. Call it only once.
    bool even_if_failed = false;
};

/// The value of a step without a result.
struct no_value {};

/// Which `co_await` of a workflow throws workflow_cancelled.
enum class cancelled {
    none,
    next,  ///< And then those of `waits`, or in format 2 of `done`.
    done,  ///< Only that of steps::again.
    waits, ///< Those for sleeps and signals alone, as in journals of format 1.
    all,   ///< Every one, as in the oldest journals.
};

/// Adds a name to a key, in which '/' stands between parts.
inline void add_part(std::string& key, std::string const& name)
{
    if (name.find('/') == std::string::npos && name.find('%') == std::string::npos) {
        key += name;
        return;
    }
    for (char const c : name)
        if (c == '/' || c == '%')
            key += c == '/' ? "%2F" : "%25";
        else
            key += c;
}

/// The function and arguments of a continue-as-new.
struct next_round {
    void (*function)() = nullptr;
    std::vector<std::byte> arguments{};
    std::uint64_t type = any_type; ///< The fingerprint of the arguments.
};

} // namespace perdure::detail

#endif
