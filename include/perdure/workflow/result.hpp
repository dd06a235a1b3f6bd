// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_RESULT_HPP
#define PERDURE_WORKFLOW_RESULT_HPP

#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/steps.hpp>

#include <string>
#include <utility>

namespace perdure {

/// The outcome of a workflow, as basic_workflows::async_result reports it.
/// @par Thread safety  Distinct objects: safe. Shared objects: safe to read.
class workflow_result {
public:
    workflow_result() = default;
    /// Wraps the outcome that the journals kept.
    explicit workflow_result(detail::workflow_outcome o) : outcome_(std::move(o)) {}

    /// Whether an exception left the workflow. Its steps have then been undone.
    bool failed() const noexcept { return outcome_.failed; }
    /// The exception's text, followed by the errors of undos that failed.
    std::string const& error() const noexcept { return outcome_.error; }
    /// The workflow's return value. @throws step_failed if it failed, and std::logic_error if it has another type than T.
    template <class T>
    T get() const
    {
        if (outcome_.failed)
            throw step_failed(outcome_.error);
        return detail::from_archive<T>(outcome_.result, "the result", outcome_.type);
    }

private:
    detail::workflow_outcome outcome_{};
};

} // namespace perdure

#endif
