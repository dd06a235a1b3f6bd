// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_WRITE_THROTTLE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_WRITE_THROTTLE_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace perdure::detail {

/* Slows the members of a shared log while their volume runs out (backpressure).
 *
 * A full shared log cannot free itself, because snapshots, moves and trims all write. They need time
 * before that. So members hear of their writes late if these would fill the free space within
 * `fill_time`. Each delay is bounded, so a volume that stays small is only a slow disk to them.
 */
class write_throttle {
public:
    /// @param interval  the bytes after which the free space is measured again
    explicit write_throttle(std::uint64_t interval) : interval_(interval) {}

    /// The log has stored so many more bytes. @returns when its members may hear of them.
    time_point on_stored(std::uint64_t bytes, time_point now)
    {
        unmeasured_ += bytes;
        free_ -= (std::min)(free_ - 1, bytes);
        std::chrono::duration<double> const cost =
            fill_time * (static_cast<double>(bytes) / static_cast<double>(free_));
        auto const due = (std::max)(ready_at_, now);
        ready_at_ = (std::min)(
            now + delay_max, due + std::chrono::duration_cast<std::chrono::nanoseconds>(
                                       (std::min<std::chrono::duration<double>>)(cost, delay_max)));
        is_delaying_ = due != now;
        return due;
    }

    /// Whether the caller must measure now, for on_measured(). A trim may have ended the need for a delay.
    bool asks_for_space() noexcept
    {
        if (is_measuring_ || (unmeasured_ < interval_ && !is_delaying_))
            return false;
        unmeasured_ = 0;
        return is_measuring_ = true;
    }
    void on_measured(std::uint64_t free) noexcept
    {
        is_measuring_ = false;
        free_ = (std::max<std::uint64_t>)(free, 1);
    }

private:
    static constexpr std::chrono::seconds fill_time{4};
    static constexpr std::chrono::nanoseconds delay_max = std::chrono::seconds(4);

    std::uint64_t interval_;
    std::uint64_t free_ = ~std::uint64_t{0}; ///< An estimate; at least 1.
    std::uint64_t unmeasured_ = 0;
    time_point ready_at_ = (time_point::min)(); ///< The earlier writes are paid for then.
    bool is_delaying_ = false, is_measuring_ = false;
};

} // namespace perdure::detail

#endif
