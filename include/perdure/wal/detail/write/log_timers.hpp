// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_TIMERS_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_TIMERS_HPP

#include <perdure/time.hpp>
#include <perdure/wal/detail/write/log_core.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/background_alarm.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Keeps four timers in step with a log_core:
 *
 *   deadline   detects a stalled disk, and requests the seal of an idle log
 *   expiry     applies a retention by age to a quiet log, and never keeps the loop running
 *   retry      requests the seal that a reader needs after an opening on a full disk
 *   look       follows the places of consumers, and never keeps the loop running
 *
 * The runner holds its lock for each call but cancel(). Only the executor may set a timer, so
 * other threads ask whether they must post that.
 */
template <class World>
class log_timers {
    using milliseconds = std::chrono::milliseconds;

public:
    log_timers(World const& world, log_core const& core)
        : world_(world), core_(core), deadline_(world), retry_(world)
    {
    }

    void cancel()
    {
        deadline_.cancel();
        retry_.cancel();
        expiry_.reset();
        look_.reset();
    }

    bool must_post_deadline()
    {
        auto const next = core_.next_deadline();
        return next && (!due_ || *next < *due_) && !std::exchange(is_deadline_posted_, true);
    }
    /// A timer that rings too early is set again, which costs less than setting it for each group.
    bool is_deadline_outdated() const
    {
        auto const next = core_.next_deadline();
        return next ? !due_ || *next < *due_ : due_ && !core_.is_working();
    }
    /// `callback(when)` returns the timer's handler, which must call take_deadline(when).
    template <class Callback>
    void set_deadline(Callback callback)
    {
        is_deadline_posted_ = false;
        if (!is_deadline_outdated())
            return;
        due_ = core_.next_deadline();
        if (!due_)
            return deadline_.cancel(); // A pending timer would keep the loop running.
        deadline_.expires_at(*due_);
        deadline_.wait(callback(*due_));
    }
    /// Returns false if the timer was set again meanwhile.
    bool take_deadline(time_point when)
    {
        if (due_ != when)
            return false;
        due_.reset();
        return true;
    }

    bool must_post_expiry()
    {
        return core_.next_expiry_ms() != expiry_ms_ && !std::exchange(is_expiry_posted_, true);
    }
    /// `has_rung`: the expiry has just done its work. Else this is the call that was posted.
    template <class Handler>
    void set_expiry(milliseconds age_max, std::uint64_t now_ms, bool has_rung, Handler handler)
    {
        is_expiry_posted_ = is_expiry_posted_ && has_rung;
        expiry_ms_ = core_.next_expiry_ms();
        if (!expiry_ms_)
            return expiry_.reset();
        // The log's clock may jump, and work may fail for lack of space. So it looks again.
        auto const pause =
            std::clamp<milliseconds>(age_max / 16, std::chrono::seconds(1), std::chrono::hours(1));
        auto const left = *expiry_ms_ > now_ms ? *expiry_ms_ - now_ms : 0;
        bool const pauses = left == 0 ? has_rung : std::cmp_greater(left, pause.count());
        if (!expiry_)
            expiry_.emplace(world_);
        expiry_->set(pauses ? pause : milliseconds(static_cast<milliseconds::rep>(left)), false,
                     std::move(handler));
    }

    /// The handler must call end_retry().
    template <class Handler>
    void set_retry(Handler handler)
    {
        if (std::exchange(is_retrying_, true))
            return;
        retry_.expires_after(std::chrono::seconds(1)); // Each try recovers the log again.
        retry_.wait(std::move(handler));
    }
    void end_retry() noexcept { is_retrying_ = false; }

    template <class Handler>
    void set_look(Handler handler)
    {
        if (!look_)
            look_.emplace(world_);
        look_->set(std::chrono::seconds(1), false, std::move(handler));
    }

private:
    World const& world_;
    log_core const& core_;
    any_world::timer deadline_, retry_;
    std::optional<background_alarm> expiry_, look_;
    std::optional<time_point> due_;
    std::optional<std::uint64_t> expiry_ms_;
    bool is_deadline_posted_ = false;
    bool is_expiry_posted_ = false;
    bool is_retrying_ = false;
};

} // namespace perdure::detail

#endif
