// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_TASK_MESSAGES_HPP
#define PERDURE_WORKFLOW_DETAIL_TASK_MESSAGES_HPP

#include <perdure/workflow/detail/journal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// The messages between a work pool and its workers. docs/formats/workflow.md describes them.
namespace perdure::detail {

/// A worker names this among its functions, to show that it understands the next three names.
inline constexpr std::string_view attempts_protocol{"\0attempts", 9};
/// As the function of a worker_task: its argument is an archive of a task_attempt.
inline constexpr std::string_view attempt_message{"\0attempt", 8};
/// As the function of a worker_task: the worker must stop the task of this lease.
inline constexpr std::string_view stop_message{"\0stop", 5};
/// As the only function of a worker_report: a heartbeat of the task of this lease.
inline constexpr std::string_view alive_message{"\0alive", 6};
/// Among the functions of a worker_report: the worker asks which pool it has reached. As the
/// function of a worker_task: the answer, whose lease is a random number of that pool.
inline constexpr std::string_view identity_message{"\0pool", 5};

/// Why a worker has the wrong program for a task.
enum class task_misfit : std::uint8_t {
    none,
    not_begun, ///< It has other types, or step_info::require has failed.
    service,   ///< Its function has begun, and may have had an effect.
};

/// Ends the error of step_info::require.
inline constexpr char const* not_begun_remark = "; the step has not begun";

inline std::string other_result_type(std::string const& function)
{
    return "the worker's '" + function + "' returns another type";
}

/// These errors are part of the protocol, because workers report a misfit only by them.
inline task_misfit misfit_of(workflow_outcome const& o, std::string const& function)
{
    if (!o.failed)
        return task_misfit::none;
    if (o.error == other_result_type(function) ||
        o.error == "the argument has another type than when it was written")
        return task_misfit::not_begun;
    if (!o.error.starts_with("no service of type "))
        return task_misfit::none;
    return o.error.ends_with(not_begun_remark) ? task_misfit::not_begun : task_misfit::service;
}

/// From the pool to a worker.
struct worker_task {
    std::uint64_t lease = 0;
    std::string key{}; ///< See step_info.
    std::string function{};
    std::vector<std::byte> argument{};

    void serialize(auto& archive, unsigned) { archive& lease& key& function& argument; }
};

/// A task's call, and the rest of its step_info.
struct task_attempt {
    std::string function{};
    std::vector<std::byte> argument{};
    std::uint64_t argument_type = 0, result_type = 0; ///< Fingerprints.
    std::uint64_t epoch = 0;
    std::uint32_t number = 1;
    std::string context{};
    std::int64_t silence_max = 0; ///< In nanoseconds. 0: the pool wants no heartbeats.

    void serialize(auto& archive, unsigned)
    {
        archive& function& argument& argument_type& result_type& epoch& number& context&
            silence_max;
    }
};

/// From a worker to the pool: its functions, and how its last task ended.
struct worker_report {
    std::vector<std::string> functions{}; ///< None any more: it leaves.
    std::uint64_t lease = 0;              ///< 0: it has had none since it connected.
    workflow_outcome outcome{};

    void serialize(auto& archive, unsigned) { archive& functions& lease& outcome; }
};

/// Whether its sender could not run any task.
inline bool is_too_old(worker_report const& r)
{
    return !r.functions.empty() && std::ranges::none_of(r.functions, [](std::string_view name) {
        return name == attempts_protocol || name == alive_message;
    });
}

} // namespace perdure::detail

#endif
