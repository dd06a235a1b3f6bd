// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_EXPIRY_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_EXPIRY_HPP

#include <perdure/world/detail/background_alarm.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <utility>

namespace perdure::detail {

/// The timer that applies a retention by age to a quiet log_state. It never keeps the loop running.
template <class Log>
class log_expiry {
public:
    explicit log_expiry(Log& log) : log_(log) {}

    /// On any thread, under the log's lock.
    void set_soon()
    {
        if (log_.core.next_expiry_ms() == due_ || std::exchange(is_posted_, true))
            return;
        log_.post([this] {
            std::lock_guard lock(log_.mutex);
            is_posted_ = false;
            set(false);
        });
    }
    /// On the executor, once the log is closed.
    void cancel() { alarm_.reset(); }

private:
    using milliseconds = std::chrono::milliseconds;

    void set(bool has_tried)
    {
        due_ = log_.core.next_expiry_ms();
        if (!due_)
            return cancel();
        // The log's clock may jump, and work may fail for lack of space. So it looks again.
        auto const pause = std::clamp<milliseconds>(log_.options.retention.age_max / 16,
                                                    std::chrono::seconds(1), std::chrono::hours(1));
        auto const now = log_.now_ms();
        auto const left = *due_ > now ? *due_ - now : 0;
        bool const pauses = left == 0 ? has_tried : std::cmp_greater(left, pause.count());
        if (!alarm_)
            alarm_.emplace(log_.world());
        alarm_->set(pauses ? pause : milliseconds(static_cast<milliseconds::rep>(left)), false,
                    [this, weak = log_.weak_from_this()] {
                        if (auto const alive = weak.lock())
                            ring();
                    });
    }

    void ring()
    {
        std::lock_guard lock(log_.mutex);
        if (log_.core.refusal())
            return;
        auto const now = log_.now_ms();
        log_.core.expire(now);
        auto const due = log_.core.next_expiry_ms();
        if (log_.core.wants_removal() || (due && *due <= now))
            log_.pump.want_seal();
        set(true);
    }

    Log& log_;
    std::optional<background_alarm> alarm_; // On the executor.
    std::optional<std::uint64_t> due_;      // These two under the log's lock.
    bool is_posted_ = false;
};

} // namespace perdure::detail

#endif
