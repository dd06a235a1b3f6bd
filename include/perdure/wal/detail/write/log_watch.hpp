// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_WATCH_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_WATCH_HPP

#include <perdure/time.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <chrono>
#include <mutex>
#include <optional>
#include <utility>

namespace perdure::detail {

/// The timers of a log_state. They detect a stalled disk, and request a seal when the log is idle
/// or a reader needs one.
template <class Log>
class log_watch {
public:
    explicit log_watch(Log& log) : log_(log), timer_(log.world()), retry_(log.world()) {}

    /// On any thread, under the log's lock. The timer is the loop's.
    void set_soon()
    {
        auto const next = log_.core.next_deadline();
        if (next && (!due_ || *next < *due_) && !std::exchange(posted_, true))
            post();
    }
    void post()
    {
        log_.post([this] { set(); });
    }
    void cancel()
    {
        timer_.cancel();
        retry_.cancel();
    }

    /// On the executor, under the log's lock. An opening on a full disk can leave recovered records
    /// that only the next write makes durable. No append may come, so seals are tried while a
    /// reader waits.
    void retry_for_readers()
    {
        if (!readers_need_seal() || std::exchange(is_retrying_, true))
            return;
        retry_.expires_after(retry_pause);
        retry_.wait([this, weak = log_.weak_from_this()](error_code ec) {
            if (auto const alive = weak.lock(); alive && !ec)
                retry();
        });
    }

    /// Under the log's lock: whether set() would change the timer.
    bool is_outdated() const
    {
        auto const next = log_.core.next_deadline();
        return next ? !due_ || *next < *due_ : due_ && !log_.core.is_working();
    }

    /// A timer that is set too early finds nothing to do and is set anew, which costs less than setting it for every group.
    void set()
    {
        std::lock_guard lock(log_.mutex);
        posted_ = false;
        if (!is_outdated())
            return;
        auto const next = due_ = log_.core.next_deadline();
        if (!next)
            return timer_.cancel(); // A pending timer would keep the loop running.
        timer_.expires_at(*next);
        timer_.wait([this, weak = log_.weak_from_this(), when = *next](error_code ec) {
            if (auto const alive = weak.lock(); alive && !ec)
                timed_out(when);
        });
    }

private:
    static constexpr std::chrono::seconds retry_pause{1}; // Each try recovers the log again.

    bool readers_need_seal() const
    {
        auto const& writing = log_.core.writing();
        return !writing.is_begun() && writing.durable() < writing.written() &&
               !log_.core.refusal() && !log_.readers().empty();
    }

    void retry()
    {
        std::lock_guard lock(log_.mutex);
        is_retrying_ = false;
        if (readers_need_seal() && !log_.core.is_working() && !log_.pump.is_full())
            log_.pump.want_seal();
        retry_for_readers();
    }

    void timed_out(time_point when)
    {
        {
            std::lock_guard lock(log_.mutex);
            if (due_ != when)
                return; // It was set anew.
            due_.reset();
            bool const wants_seal = log_.core.timeout(log_.world().now());
            log_.tell_owner();
            if (wants_seal)
                return log_.pump.want_seal();
        }
        set();
    }

    Log& log_;
    any_world::timer timer_, retry_;
    std::optional<time_point> due_; // These three under the log's lock.
    bool posted_ = false;
    bool is_retrying_ = false;
};

} // namespace perdure::detail

#endif
