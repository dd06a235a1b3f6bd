// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_READ_PACE_HPP
#define PERDURE_WAL_DETAIL_READ_READ_PACE_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace perdure::detail {

/* Decides when a reader pauses, so that a busy log's records gather.
 *
 * A consumer that follows each write syncs as often as the writer, and on the same disk. So a reader
 * that has caught up pauses while the log has a write in each millisecond, and has had 64 at that
 * rate. A backlog, a short burst and a quiet log never wait. A writer that waits for its reader ends
 * the streak with the first pause.
 */
class read_pace {
    using milliseconds = std::chrono::milliseconds;

public:
    explicit read_pace(milliseconds poll_interval)
        : pause_((std::min)(poll_interval, milliseconds(10)))
    {
    }

    /// A read has found so many groups. `is_at_end`: it has left no others.
    void found(std::uint64_t groups, bool is_at_end, time_point now)
    {
        groups_ += groups;
        is_gathering_ = false;
        if (!is_at_end)
            return;
        auto const n = std::exchange(groups_, 0);
        // Fast writes earn some slack, or a single slow sync would end each streak before 64.
        auto const due = due_ + milliseconds(static_cast<std::int64_t>(n));
        bool const is_fast = now <= due;
        due_ = is_fast ? (std::min)(due, now + slack_max) : now;
        streak_ = is_fast ? streak_ + n : 0;
        is_gathering_ = streak_ >= 64;
        caught_up_ = now;
    }

    /// Whether the next read must wait for next_read(), and should then take all that has gathered.
    bool is_gathering() const noexcept { return is_gathering_; }
    time_point next_read() const { return caught_up_ + pause_; }

private:
    static constexpr milliseconds slack_max{5};

    milliseconds pause_;
    time_point due_ = (time_point::min)(); // The groups so far would have taken until then.
    time_point caught_up_ = (time_point::min)();
    std::uint64_t groups_ = 0; // Since caught_up_.
    std::uint64_t streak_ = 0;
    bool is_gathering_ = false;
};

} // namespace perdure::detail

#endif
