// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_CHECK_RESULT_HPP
#define PERDURE_DETECTOR_CHECK_RESULT_HPP

#include <perdure/error.hpp>

#include <chrono>
#include <cstdint>
#include <ostream>

namespace perdure {

/// The verdict of a health check.
enum class health : std::uint8_t {
    alive,       ///< The target answered as expected.
    refused,     ///< The machine is up, but nothing listens: the process is gone.
    silent,      ///< No answer came in time. The target may be dead, slow, or cut off.
    unreachable, ///< There is no route to the target, or no such host.
    unwell,      ///< The target answered, but reported that it cannot work.
};

/// Attempts and timeout of a health check. After an early failure, the next attempt waits until the
/// timeout has passed, which gives the target time to recover.
struct check_options {
    /// The maximum number of attempts; at least 1.
    /// Too high: the check of a dead service takes long. Too low: one lost packet fails the check.
    std::uint32_t attempts = 3;
    /// The timeout of each attempt.
    /// Too high: the check of a silent service takes long. Too low: a slow service counts as dead.
    std::chrono::nanoseconds timeout = std::chrono::milliseconds(200);
};

/// The verdict of a health check, and its evidence.
struct check_result {
    health found = health::silent; ///< The verdict.
    /// The duration of the successful attempt, or of the whole check if none succeeded.
    std::chrono::nanoseconds took{};
    std::uint32_t attempts = 0;    ///< The number of attempts made.
    std::uint32_t http_status = 0; ///< 0 if the check did not use HTTP, or no answer came.
    error_code cause{};            ///< The last error that the system reported.

    /// Whether the target answered as expected.
    bool alive() const noexcept { return found == health::alive; }

    /// "alive after 1.2 ms", "refused: nobody listens", "silent for 600 ms, 3 attempts"
    friend std::ostream& operator<<(std::ostream& out, check_result const& r)
    {
        auto const hundredths = r.took.count() / 10'000;
        auto const ms = static_cast<double>(hundredths) / 100;
        switch (r.found) {
        case health::alive:
            return out << "alive after " << ms << " ms";
        case health::refused:
            return out << "refused: nobody listens";
        case health::silent:
            return out << "silent for " << ms << " ms, " << r.attempts
                       << (r.attempts == 1 ? " attempt" : " attempts");
        case health::unreachable:
            return out << "unreachable: " << r.cause.message();
        case health::unwell:
            return r.http_status != 0 ? out << "unwell: answers " << r.http_status
                                      : out << "unwell: " << r.cause.message();
        }
        return out;
    }
};

} // namespace perdure

#endif
