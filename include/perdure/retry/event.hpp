// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_EVENT_HPP
#define PERDURE_RETRY_EVENT_HPP

#include <perdure/error.hpp>

#include <chrono>
#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>

namespace perdure {

/// The decision after a failed or slow attempt, or the reason why a call was not made.
enum class retry_event_kind : std::uint8_t {
    again,             ///< Another attempt follows, after `pause`.
    hedged,            ///< A second attempt runs alongside the first.
    final,             ///< The error shows that retrying does not help.
    not_idempotent,    ///< The call may have taken effect, and is not safe to repeat.
    attempts_used,     ///< The call has used all its attempts.
    budget_used,       ///< The retry budget is exhausted, because too many calls fail.
    no_time,           ///< The deadline comes before another attempt could.
    circuit_open,      ///< Most calls fail, so the circuit breaker refuses this one.
    too_much_under_way ///< The call would wait too long for its turn.
};

/// Returns a short description, for display.
constexpr std::string_view to_string(retry_event_kind k) noexcept
{
    switch (k) {
    case retry_event_kind::again:
        return "tries again";
    case retry_event_kind::hedged:
        return "takes long, and is tried a second time";
    case retry_event_kind::final:
        return "gives up: the error is final";
    case retry_event_kind::not_idempotent:
        return "gives up: it may have taken effect";
    case retry_event_kind::attempts_used:
        return "gives up: no attempts are left";
    case retry_event_kind::budget_used:
        return "gives up: too many calls fail";
    case retry_event_kind::no_time:
        return "gives up: no time is left";
    case retry_event_kind::circuit_open:
        return "is not made: most calls fail";
    case retry_event_kind::too_much_under_way:
        return "is not made: too much is under way";
    }
    return "unknown event";
}

/// The argument of retry_options::on_event.
struct retry_event {
    retry_event_kind kind = retry_event_kind::again; ///< The decision.
    unsigned attempt = 0;                            ///< The number of attempts so far.
    error_code cause{};                              ///< The error of the last attempt.
    std::chrono::nanoseconds pause{0};               ///< The pause before the next attempt.
};

/// On one line: "attempt 1 failed (Connection refused): tries again after 31 ms".
inline std::string to_string(retry_event const& e)
{
    std::string out = e.attempt == 0 ? "the call " : "attempt " + std::to_string(e.attempt);
    if (e.attempt != 0)
        out += e.cause ? " failed (" + e.cause.message() + "): " : " ";
    out += to_string(e.kind);
    if (e.kind == retry_event_kind::again)
        out +=
            " after " +
            std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(e.pause).count()) +
            " ms";
    return out;
}
inline std::ostream& operator<<(std::ostream& out, retry_event const& e)
{
    return out << to_string(e);
}

} // namespace perdure

#endif
