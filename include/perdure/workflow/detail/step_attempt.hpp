// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_STEP_ATTEMPT_HPP
#define PERDURE_WORKFLOW_DETAIL_STEP_ATTEMPT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/commands/later_attempt.hpp>
#include <perdure/retry/backoff.hpp>
#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/step_values.hpp>
#include <perdure/workflow/step_info.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/spawn_cancellable.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace perdure::detail {

struct step_attempt;
using attempt_ptr = std::shared_ptr<step_attempt>;

/// A limit that the program has not set must not cut a first pause that it has set.
inline backoff_options pauses_of(step_retry const& how)
{
    auto o = how.backoff;
    if (o.longest == backoff_options().longest || o.longest == step_retry().backoff.longest)
        o.longest = (std::max)(o.longest, o.first);
    return o;
}

/// A step's action and options.
struct step_work {
    shared_function<void(attempt_ptr const&)> begin;
    std::optional<workflow_change> change{}; ///< In place of begin.
    step_retry retry{.attempts = 1};
    bool once = false;
    std::string undoes{}; ///< See step_info.
    /// It starts when all attempts of the step that it undoes have returned.
    bool comes_last = false;
    /// The time of that step's result, if the epoch that wrote it had no attempt left.
    std::optional<std::int64_t> settled_at{};
    bool has_retry = false;              ///< The program has set `retry`.
    bool is_task = false;                ///< Its attempts run on workers.
    std::uint64_t type = any_type;       ///< The fingerprint of its result.
    std::set<std::uint32_t> failed_on{}; ///< The workers on which attempts have failed.
    /// For a task: whether a worker's result has the step's type. Null if it has no result.
    bool (*reads)(std::vector<std::byte> const&) = nullptr;
};

/// The error of a task whose attempts have all failed.
inline std::string last_failure(std::uint32_t attempts, std::string const& error)
{
    return "failed " + std::to_string(attempts) + " times, at last: " + error;
}

/// The side of an attempt that a work pool holds.
class remote_attempt {
public:
    virtual ~remote_attempt() = default;
    /// Ends the attempt if no worker has had it.
    virtual void withdraw() = 0;
    /// Withdraws the attempt, or tells its workers to stop.
    virtual void stop() = 0;
    /// The answer to step_attempt::ready.
    virtual void proceed() = 0;
    /// Whether it waits for a worker.
    virtual bool is_queued() const = 0;
    /// For people: why the attempt is stuck; else empty.
    virtual std::string obstacle() const = 0;
};

/// One attempt of a step. It lives as long as its function runs, which may refer to its members.
struct step_attempt : attempt_status {
    std::shared_ptr<step_work> work;
    step_info info;
    std::function<void(workflow_entry&&)> ended; ///< Empty once it has been called.
    std::function<void()> returned{}; ///< Called after `ended`, when its function has returned.
    /// If it is set, the pool calls it when a worker is free, and waits for remote_attempt::proceed.
    std::function<void()> ready{};
    std::function<void()> requeued{}; ///< For a once() task: that worker has not begun it.
    asio::cancellation_signal stop{};
    std::unique_ptr<remote_attempt> remote{}; ///< Null if it runs in this process.
    std::shared_ptr<void> watcher{};          ///< The timer that checks its heartbeats.
    std::shared_ptr<void> lent{};             ///< See lasting_call.
    std::optional<later_attempt> later{};     ///< Set if it runs here, and may not be the first.
    bool is_final = false;                    ///< Another attempt would fail in the same way.
    bool is_noted = false;                    ///< The journal lists it as queued: see task_note.

    /// Reports its outcome, although its function may still run.
    void settle(workflow_entry&& e)
    {
        watcher.reset();
        if (auto const f = std::exchange(ended, nullptr))
            f(std::move(e));
    }
    /// Its function has returned.
    void end(workflow_entry&& e)
    {
        settle(std::move(e));
        if (auto const f = std::exchange(returned, nullptr))
            f();
    }
};

/// Tells an attempt to stop, wherever it runs.
inline void signal_stop(attempt_ptr const& a)
{
    if (a->remote)
        return a->remote->stop();
    a->stop.emit(asio::cancellation_type::terminal);
    // co_spawn may pass the signal on in a later turn, through a plain pointer into the attempt.
    run_on(a->info.home->executor, [a] {});
}

/// The entry of a step that ended with an exception.
inline workflow_entry failed_entry(std::exception_ptr const& e)
{
    workflow_entry failed{.failed = true, .error = "an exception"};
    try {
        std::rethrow_exception(e);
    } catch (std::exception const& x) {
        failed.error = x.what();
    } catch (...) {
    }
    return failed;
}

/// A step threw.
inline void end_failed(attempt_ptr const& a, std::exception_ptr const& e)
{
    auto const judge = a->work ? a->work->retry.judge : nullptr; // A worker has no policy.
    try {
        std::rethrow_exception(e);
    } catch (workflow_diverged const& d) {
        a->parked = d.what();
    } catch (boost::system::system_error const& s) {
        a->is_final = judge && judge(s.code()) == verdict::final;
    } catch (std::system_error const& s) {
        a->is_final = judge && judge(s.code()) == verdict::final;
    } catch (...) { // The user's.
    }
    a->end(failed_entry(e));
}

/// Runs a step that is a coroutine.
template <class Result, class Made>
void spawn_step(asio::any_io_executor const& on, Made made, attempt_ptr const& a)
{
    auto const end = [a](std::exception_ptr const& e, auto const&... r) {
        if (e)
            return end_failed(a, e);
        workflow_entry done;
        if constexpr (sizeof...(r) != 0) {
            try {
                done.result = to_archive(r...);
            } catch (...) { // The user's `serialize` may throw.
                return end_failed(a, std::current_exception());
            }
        }
        a->end(std::move(done));
    };
    detail::spawn_cancellable(on, std::move(made), a->stop.slot(), end);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
