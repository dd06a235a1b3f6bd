// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_STEP_INFO_HPP
#define PERDURE_WORKFLOW_STEP_INFO_HPP

#include <perdure/retry/backoff.hpp>
#include <perdure/workflow/detail/step_home.hpp>
#include <perdure/workflow/detail/task_messages.hpp>

#include <boost/core/demangle.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <typeinfo>

namespace perdure {

namespace detail {

/// The part of an attempt that its function reaches through step_info.
struct attempt_status {
    std::uint32_t number = 1;
    std::atomic<std::uint64_t> signs = 0; ///< Counts heartbeats, which any thread may send.
    std::string parked{};                 ///< Why this program cannot do the step; empty if it can.
};

} // namespace detail

/// The retry policy of a step.
struct step_retry {
    /// The most attempts in all. The largest number means until it succeeds.
    /// Too high: a hopeless step delays the failure of its workflow.
    /// Too low: an outage of its service fails the step.
    std::uint32_t attempts = 3;
    /// The pauses between attempts. A restart of the process does not shorten them.
    /// If you leave `longest` at its default, a longer `first` raises it.
    backoff_options backoff{.first = std::chrono::seconds(1), .longest = std::chrono::minutes(5)};
    /// The heartbeat timeout. An attempt that shows no sign of life for this long is stopped, and
    /// has failed: see step_info::alive. 0: no limit.
    /// Too high: a hanging attempt is stopped late. Too low: slow attempts fail.
    std::chrono::nanoseconds silence_max{};
    /// The retry predicate, such as perdure::judge. It gets the code of a `system_error`, Boost's or
    /// the standard's, that the step's function throws in this process. With verdict::final the step
    /// fails at once. All other failures are retried, and so are those of tasks. It must not throw.
    verdict (*judge)(error_code) = nullptr;
};

/// Information about a running step. A step's function gets it if it takes it as its first
/// parameter.
struct step_info {
    /// The idempotency key, which is unique to the step and the same in every attempt. Pass it to a
    /// service that must not act twice.
    std::string key;
    /// The fencing token, which grows when another process takes the workflows over. A service that
    /// has seen a higher one may refuse the call.
    std::uint64_t epoch = 0;
    /// For service().
    std::shared_ptr<detail::step_home const> home{};
    /// For alive() and attempt().
    std::weak_ptr<detail::attempt_status> running{};
    /// In an undo: the `key` of the step that it undoes. Empty in other steps.
    std::string undoes{};
    /// The text of steps::set_context when this attempt started.
    std::string context{};

    /// The attempt's number, from 1: one more than have failed.
    std::uint32_t attempt() const noexcept
    {
        auto const a = running.lock();
        return a ? a->number : 1;
    }
    /// Sends a heartbeat, for step_retry::silence_max.
    void alive() const noexcept
    {
        if (auto const a = running.lock())
            ++a->signs;
    }

    /// The service that the program gave to basic_workflows::provide. @throws std::logic_error if
    /// it gave none of this type. The workflow is then parked. In a once() step, use require().
    template <class T>
    T& service() const
    {
        return find<T>("");
    }
    /// As service(), for the start of a once() step. If the service is missing, the step counts as
    /// not begun, and the right program runs it. So the step must have no effect before this call,
    /// or after it has thrown.
    template <class T>
    T& require() const
    {
        return find<T>(detail::not_begun_remark);
    }

private:
    template <class T>
    T& find(char const* remark) const
    {
        auto const at = home->services.find(typeid(T));
        if (at == home->services.end()) {
            auto const why = "no service of type " + boost::core::demangle(typeid(T).name()) +
                             " was provided to the workflows; call provide() before opening" +
                             remark;
            if (auto const a = running.lock()) // The step may catch the exception.
                a->parked = why;
            throw std::logic_error(why);
        }
        return *static_cast<T*>(at->second);
    }
};

/// Thrown by `co_await` of a step that failed.
struct step_failed : std::runtime_error {
    using std::runtime_error::runtime_error;
};
/// Thrown by the next `co_await` of a workflow that was cancelled. After that, the workflow can
/// wait again, to clean up.
struct workflow_cancelled : std::runtime_error {
    workflow_cancelled() : runtime_error("the workflow was cancelled") {}
};

} // namespace perdure

#endif
