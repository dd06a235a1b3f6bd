// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_OPTIONS_HPP
#define PERDURE_RETRY_OPTIONS_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/retry/backoff.hpp>
#include <perdure/retry/circuit_breaker.hpp>
#include <perdure/retry/event.hpp>
#include <perdure/retry/retry_budget.hpp>
#include <perdure/retry/verdict.hpp>
#include <perdure/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

namespace perdure {

/// The retry policy for one service. Most programs set only `attempts` and `deadline`.
struct retry_options {
    /// The total number of attempts; 1 disables retries.
    /// Too high: a hopeless call takes longer, and uses up the budget.
    /// Too low: brief failures reach the caller.
    unsigned attempts = 3;
    /// The timeout of a whole call, including its pauses. 0 or the maximum duration means none.
    /// Too high: callers wait long in an outage. Too low: slow calls fail with an unknown outcome.
    std::chrono::nanoseconds deadline{0};
    /// The timeout of each attempt, after which it is cancelled. With 0, only the deadline applies.
    /// Too high: a hanging attempt leaves no time for another.
    /// Too low: slow attempts are cancelled with an unknown outcome.
    std::chrono::nanoseconds attempt_longest{0};
    /// Repeating a call has no further effect, so calls that may have taken effect are retried too.
    bool idempotent = false;

    backoff_options backoff{};         ///< The pauses.
    retry_budget_options budget{};     ///< Limits the retries of all calls together.
    circuit_breaker_options breaker{}; ///< Stops all calls while the service is failing.

    /** Hedging: a second attempt starts once the first has run longer than this quantile of recent
     *  calls, such as 0.95. The first answer counts. It requires `idempotent`; 0 disables it.
     *
     *  Too high: few slow calls are helped. Too low: many calls run twice.
     */
    double hedge_after{0};

    /// The limit of concurrent attempts; 0: no limit.
    /// Too high: a slow service piles up attempts.
    /// Too low: calls wait or are refused, although the service has room.
    std::size_t running_max = 0;
    /// The limit of calls that wait because of `running_max`. Further calls fail with
    /// errc::overloaded. Under overload, calls with too little time left are overtaken or refused.
    /// Too high: calls wait long under overload. Too low: bursts are refused.
    std::size_t waiting_max = 0;
    /// The limit of attempts per second; 0: no limit.
    /// Too high: the service may be overloaded. Too low: calls wait or are refused.
    double per_second = 0;
    /// The number of attempts that may start at once.
    /// Too high: the service gets peaks. Too low: calls wait although the average rate is low.
    double burst = 1;
    /// Calls that would wait longer for `per_second` are refused with errc::overloaded.
    /// Too high: calls wait long under overload. Too low: bursts are refused.
    std::chrono::nanoseconds wait_longest = std::chrono::seconds(1);

    /// The retry predicate, which classifies errors. If it is empty, perdure::judge is used.
    std::function<verdict(error_code)> judge{};
    /// Called for each retry, and with the reason when there is none. It costs nothing if empty.
    /// If it throws, the call continues, and the exception leaves the event loop in a later turn.
    std::function<void(retry_event const&)> on_event{};
};

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(retry_options const& o)
{
    detail::option_check const require{"retry_options::"};
    auto const not_negative = [&](char const* field, std::chrono::nanoseconds t) {
        require(t.count() >= 0, field, t.count(), "nanoseconds, at least 0");
    };
    require(o.attempts != 0, "attempts", o.attempts, "at least 1");
    not_negative("deadline", o.deadline);
    not_negative("attempt_longest", o.attempt_longest);
    not_negative("backoff.first", o.backoff.first);
    not_negative("backoff.after_overload", o.backoff.after_overload);
    not_negative("backoff.longest", o.backoff.longest);
    require(o.backoff.factor >= 1, "backoff.factor", o.backoff.factor, "at least 1");
    require(o.budget.share >= 0, "budget.share", o.budget.share, "at least 0");
    require(o.budget.reserve >= 0, "budget.reserve", o.budget.reserve, "at least 0");
    require(o.breaker.failures > 0, "breaker.failures", o.breaker.failures,
            "above 0, or the first call would open it");
    require(o.breaker.probes != 0, "breaker.probes", o.breaker.probes, "at least 1");
    not_negative("breaker.window", o.breaker.window);
    not_negative("breaker.open_first", o.breaker.open_first);
    require(o.hedge_after >= 0 && o.hedge_after < 1, "hedge_after", o.hedge_after,
            "a share of calls, from 0 to less than 1");
    require(o.hedge_after == 0 || o.idempotent, "hedge_after", o.hedge_after,
            "0 unless idempotent: it makes calls twice");
    require(o.per_second >= 0, "per_second", o.per_second, "at least 0");
    not_negative("wait_longest", o.wait_longest);
}

/// Options for a single call, in addition to those of the retry object.
struct call_options {
    /// The call must finish by this time, and within retry_options::deadline. In a nested call,
    /// pass attempt::deadline.
    time_point deadline = (time_point::max)();
    bool idempotent = false; ///< Repeating the call has no further effect.
};

/// The current activity of a retry object.
struct retry_status {
    std::size_t running = 0; ///< Running attempts.
    std::size_t waiting = 0; ///< Calls that wait for their turn, or pause before a retry.
    /// Whether calls are made at all.
    circuit_breaker::state breaker = circuit_breaker::state::closed;
    double budget = 0; ///< The number of retries that the budget still allows.
};

/// Counts a retry object's calls and attempts since its construction. Each call that has ended
/// counts in one of the first four fields.
struct retry_counters {
    std::uint64_t succeeded = 0; ///< Calls that succeeded.
    std::uint64_t failed = 0;    ///< Calls that ended with an error after at least one attempt.
    std::uint64_t refused = 0;   ///< Calls that the breaker, a limit or the deadline ended first.
    std::uint64_t cancelled = 0; ///< Calls that were cancelled and did not succeed.
    std::uint64_t attempts = 0;  ///< Attempts that were started.
    std::uint64_t retries = 0;   ///< Those that were not the first of their call, hedges included.
};

} // namespace perdure

#endif
