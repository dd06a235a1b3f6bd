// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOT_SCHEDULE_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOT_SCHEDULE_HPP

#include <perdure/detail/entry_memory.hpp>
#include <perdure/durable/detail/failure_history.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/* When the next snapshot is due: by bytes, or by the optimum of Young for a state that is also
 * logged, from what was measured: how long a snapshot takes, how often the process fails, and how fast
 * the log is written and replayed.
 *
 * The bytes grow with the last snapshot while the disk has room. A failed snapshot is due again after a backoff.
 */
class snapshot_schedule {
public:
    using seconds = std::chrono::duration<double>;

    explicit snapshot_schedule(durable_options const& options)
        : every_bytes_(options.snapshot_every_bytes), guess_(options.mean_time_between_failures),
          segment_bytes_(options.log.segment_bytes),
          grows_(options.snapshot_interval_grows && every_bytes_ == default_bytes)
    {
    }

    /// The default of durable_options::snapshot_every_bytes.
    static constexpr std::uint64_t default_bytes = 64U << 20;

    /// The log cannot be long, because it stays in memory.
    void keep_interval() noexcept { grows_ = false; }

    /// The state was loaded from a snapshot of this encoded size, or saved to one.
    void measured(std::uint64_t bytes) noexcept
    {
        last_bytes_ = bytes;
        unsaved_ = 0;
    }
    /// An estimate of the next snapshot's size, if each command has added its bytes to the state.
    std::uint64_t next_bytes() const noexcept { return last_bytes_ + unsaved_ + logged_; }

    /// Whether the caller must find the disk's free space now, for has_space(). Others may fill the disk, so it asks repeatedly.
    bool asks_for_space() noexcept
    {
        if (interval_bytes() == every_bytes_ || counted() < next_space_check_)
            return false;
        next_space_check_ = counted() + every_bytes_ / 4;
        return true;
    }
    /// A long log stays until the second snapshot from now, so both must fit, with the commands between them.
    void has_space(std::uint64_t bytes) noexcept { is_short_of_space_ = bytes / 2 < next_bytes() + 2 * every_bytes_; }

    /// `log_bytes` is what the log takes on the disk.
    void opened(time_point now, failure_history history, bool after_failure, std::uint64_t log_bytes)
    {
        log_is_long_ = every_bytes_ != 0 &&
                       log_bytes > 2 * (std::min)(interval_bytes(), std::uint64_t{1} << 62) + 4 * segment_bytes_;
        history_ = history;
        history_.failures += after_failure ? 1 : 0;
        opened_ = begun_ = now;
    }

    /// How fast the log was replayed.
    void replayed(std::uint64_t bytes, std::chrono::nanoseconds took)
    {
        if (bytes >= 65536 && took.count() > 0)
            replay_rate_ = static_cast<double>(bytes) / seconds(took).count();
        logged_ = bytes;
    }

    void logged(std::uint64_t bytes) noexcept { logged_ += bytes; }
    /// The log holds this many more commands in memory, until the next snapshot.
    void held(std::uint64_t count) noexcept { held_ += count; }
    /// Whether the log takes more than its commands explain: every life begins a segment of its own, so many short
    /// lives make a long log of few commands.
    bool log_is_long() const noexcept { return log_is_long_; }

    void begun(time_point now)
    {
        auto const since = seconds(now - begun_).count();
        if (since > 0)
            log_rate_ = static_cast<double>(logged_) / since;
        begun_ = now;
        unsaved_ += logged_;
        logged_ = held_ = next_space_check_ = 0;
        log_is_long_ = is_short_of_space_ = false;
        retry_at_.reset();
    }

    void ended(time_point now, bool saved)
    {
        if (saved) {
            cost_ = (std::max)(seconds(now - begun_), seconds(1e-6));
            backoff_ = backoff_min;
        } else if (every_bytes_ != 0 || guess_.count() > 0) {
            // Commands may wait during each attempt, so attempts get at most a tenth of the time.
            retry_at_ = after(now, std::max<std::chrono::nanoseconds>(backoff_, 10 * (now - begun_)));
            backoff_ = (std::min)(2 * backoff_, backoff_max);
        }
    }

    /// The next snapshot is due then, even without commands, unless the program wants none.
    void repeat_at(time_point at) noexcept
    {
        if (every_bytes_ != 0)
            retry_at_ = at;
    }

    /// When the snapshot that has failed is due again.
    std::optional<time_point> retry_at() const noexcept { return retry_at_; }

    failure_history history(time_point now) const
    {
        auto h = history_;
        h.up_ns += static_cast<std::uint64_t>(std::max<std::int64_t>(
            0, std::chrono::duration_cast<std::chrono::nanoseconds>(now - opened_).count()));
        return h;
    }

    /// Nothing where bytes decide, or no snapshot was measured yet.
    std::optional<seconds> interval(time_point now) const
    {
        if (guess_.count() <= 0 || !cost_)
            return std::nullopt;
        // The guess counts as one life that ended in a failure.
        auto const h = history(now);
        seconds const between =
            (seconds(1e-9) * static_cast<double>(h.up_ns) + guess_) / (1.0 + double(h.failures));
        // Replaying one second of logged work; as long as it took, where that was not measured.
        double const replay =
            replay_rate_ > 0 && log_rate_ > 0 ? std::clamp(log_rate_ / replay_rate_, 1e-4, 10.0) : 1;
        // This is availability::snapshot_interval, without the 500 lines that come with it.
        return seconds(std::sqrt(2 * cost_->count() * between.count() / replay));
    }

    bool due(time_point now) const
    {
        if (retry_at_ && now >= *retry_at_)
            return true;
        if (logged_ == 0)
            return false;
        if (guess_.count() > 0) {
            if (!cost_)
                return logged_ >= std::uint64_t{1} << 16; // Measures the first one early.
            if (auto const every = interval(now); every && now - begun_ >= *every)
                return true;
        }
        return every_bytes_ != 0 && counted() >= interval_bytes();
    }

private:
    static constexpr std::chrono::seconds backoff_min{5}, backoff_max{30};

    std::uint64_t counted() const noexcept { return memory_of_entries(held_, logged_); }
    std::uint64_t interval_bytes() const noexcept
    {
        return grows_ && !is_short_of_space_ ? (std::max)(every_bytes_, last_bytes_) : every_bytes_;
    }

    std::uint64_t every_bytes_;
    seconds guess_;
    std::uint64_t segment_bytes_;
    bool grows_;
    bool is_short_of_space_ = false;
    std::uint64_t next_space_check_ = 0; // a value of counted()
    std::uint64_t last_bytes_ = 0;       // the encoded size of the last snapshot
    std::uint64_t unsaved_ = 0;          // logged between that one and the last attempt
    std::chrono::seconds backoff_ = backoff_min;
    std::optional<time_point> retry_at_;
    bool log_is_long_ = false;
    failure_history history_;
    time_point opened_{}, begun_{};
    std::uint64_t logged_ = 0; // since the last snapshot began
    std::uint64_t held_ = 0;   // the number of those commands that are in memory
    double log_rate_ = 0, replay_rate_ = 0; // bytes a second
    std::optional<seconds> cost_;
};

} // namespace perdure::detail

#endif
