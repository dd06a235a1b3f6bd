// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_WRITE_THROTTLE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_WRITE_THROTTLE_HPP

#include <perdure/detail/volume.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Slows the members of a shared log while their volume runs out (backpressure).
 *
 * Snapshots, moves and trims all write before they free space, and need time for that. So members
 * hear of their writes late, by volume::delay_after(). No delay is longer than volume::fill_time, so a
 * volume that stays small is only a slow disk to them.
 */
class write_throttle {
public:
    /// The log has stored so many more bytes. They delay the later ones.
    void on_stored(std::uint64_t bytes, time_point now)
    {
        unmeasured_ += bytes;
        free_ -= (std::min)(free_ - step_, bytes);
        due_ = due_.value_or(ready_at_);
        ready_at_ = (std::min)((std::max)(ready_at_, now) + volume{free_}.delay_after(bytes),
                               now + volume::fill_time);
    }

    /// When to ask again; nothing if the members may hear of all writes now.
    std::optional<time_point> delay(time_point now)
    {
        if (due_ <= now)
            due_.reset();
        return due_ ? std::optional((std::min)(*due_, now + check_interval)) : std::nullopt;
    }

    /// Whether its estimate needs a measurement. During a delay, space may return.
    bool asks_for_space() const noexcept { return unmeasured_ >= step_ || due_; }
    /// @param step  It asks again after so many bytes. So many also count as free in any case,
    ///              because the log has allocated the rest of its segment.
    void on_measured(std::uint64_t free, std::uint64_t step, time_point now)
    {
        unmeasured_ = 0;
        step_ = step;
        auto const before = std::exchange(free_, (std::max)(free, step_));
        auto const shorten = [&](time_point& at) {
            if (at > now && free_ > before)
                at = now +
                     scaled(at - now, static_cast<double>(before) / static_cast<double>(free_));
        };
        shorten(ready_at_);
        if (due_)
            shorten(*due_);
    }

private:
    using duration = std::chrono::nanoseconds;

    static constexpr std::chrono::milliseconds check_interval{100};

    static duration scaled(duration d, double factor)
    {
        return std::chrono::duration_cast<duration>(d * factor);
    }

    std::uint64_t step_ = 0;
    std::uint64_t free_ = ~std::uint64_t{0}; ///< An estimate; at least step_.
    std::uint64_t unmeasured_ = 0;
    time_point ready_at_ = (time_point::min)(); ///< The earlier writes delay the next until then.
    std::optional<time_point> due_;             ///< Of the oldest write that is delayed.
};

} // namespace perdure::detail

#endif
