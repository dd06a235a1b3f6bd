// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_TIME_NEEDED_HPP
#define PERDURE_RETRY_DETAIL_TIME_NEEDED_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>

namespace perdure::detail {

/* Estimates the time that a waiting call must have left for an attempt.
 *
 * Under overload, a queue grows until its oldest call is about to expire. If that call always came
 * next, the service would work only on attempts that are cancelled.
 *
 * The estimate is like TCP's retransmission timeout: a moving mean and deviation of the answers'
 * times, and a doubling after a timeout. It may be wrong, so it applies only for a minute after
 * waiting has made a call fail. Otherwise, any time is enough.
 */
class time_needed {
    /// Floating point, because multiples of a long time would overflow.
    using seconds = std::chrono::duration<double>;

public:
    /// The service has answered an attempt.
    void answered(time_point begun, time_point now) noexcept
    {
        seconds const took = now - begun;
        if (answered_at_ == (time_point::min)()) {
            mean_ = took;
            deviation_ = took / 2;
        }
        deviation_ += (std::chrono::abs(took - mean_) - deviation_) / 16;
        mean_ += (took - mean_) / 16;
        answered_at_ = now;
        in_vain_ = {};
        is_silent_ = false;
    }

    /// The deadline has ended an attempt of a call that began to wait at `queued`.
    void cut_short(time_point queued, time_point begun, time_point now) noexcept
    {
        in_vain_ = (std::max)(in_vain_, seconds(now - begun));
        is_silent_ |= answered_at_ < queued;
        missed(now);
    }

    /// Waiting has left a call too little time.
    void missed(time_point now) noexcept { applies_until_ = after(now, std::chrono::minutes(1)); }

    /// Whether an attempt that has the time `left` very likely gets its answer.
    bool is_enough(seconds left, time_point now) const noexcept
    {
        return now >= applies_until_ || left > (std::max)(mean_ + 4 * deviation_, 2 * in_vain_);
    }

    /// Whether it very likely gets none. With a silent service, this soon holds for all calls that
    /// wait. New calls then start at once, and their timeouts can open the circuit breaker.
    bool is_hopeless(seconds left, time_point now) const noexcept
    {
        return now < applies_until_ &&
               (left <= mean_ - deviation_ || (is_silent_ && left <= 2 * in_vain_));
    }

private:
    seconds mean_{}, deviation_{};
    seconds in_vain_{};      ///< The longest attempt that was cut short since the last answer.
    bool is_silent_ = false; ///< A call has waited and run out of time since the last answer.
    time_point answered_at_ = (time_point::min)();
    time_point applies_until_ = (time_point::min)();
};

} // namespace perdure::detail

#endif
