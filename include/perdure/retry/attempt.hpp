// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_ATTEMPT_HPP
#define PERDURE_RETRY_ATTEMPT_HPP

#include <perdure/time.hpp>

#include <chrono>

namespace perdure {

/** Describes the current attempt. A retried function receives one if it declares it as its first
 *  parameter.
 *
 *  Valid until the attempt ends.
 *
 *  @par Thread safety  use it where the attempt runs.
 */
class attempt {
public:
    /// For the code that runs the call. ask_again_after() stores its pause in `asked`.
    attempt(unsigned number, time_point deadline, std::chrono::nanoseconds& asked)
        : deadline(deadline), number(number), asked_(&asked)
    {
    }

    /// The deadline of the whole call, or the maximum if there is none. Nested calls must finish by
    /// then too.
    time_point deadline;
    unsigned number; ///< The attempt's number, from 1.

    /// Reports that the service asked for this pause before a retry, as with HTTP's Retry-After.
    void ask_again_after(std::chrono::nanoseconds pause) const { *asked_ = pause; }

private:
    std::chrono::nanoseconds* asked_;
};

} // namespace perdure

#endif
