// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_VOLUME_HPP
#define PERDURE_DETAIL_VOLUME_HPP

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace perdure::detail {

/* One measurement of a volume, and the shares that follow from it. No other code turns free space
 * into a limit.
 *
 *     a state with its own log               a shared log, of the room that the snapshots leave
 *     1/4   records after the snapshot       1/8   records that only snapshots can free
 *     1/16  records that wait for the disk   1/8   dead records between those
 *     rest  older records, and snapshots     1/32  each segment, and the commands in memory
 *                                            1/4   at most, stays free for its next trim
 *
 * So ten times a state's encoded size leaves its snapshots at their usual pace, and three times
 * still fits the next snapshot beside the newest. Consumers and backups get no share. They may hold
 * records only while the state does not need that space.
 */
struct volume {
    static constexpr std::uint64_t kib = 1024, mib = 1024 * kib;
    /// A World that does not know its free space reports the largest number.
    static constexpr std::uint64_t unlimited = std::uint64_t{1} << 62;

    std::uint64_t free = unlimited;
    std::uint64_t taken = 0; ///< By files that the owner of the shares can delete.

    constexpr std::uint64_t room() const noexcept
    {
        return (std::min)(free, unlimited) + (std::min)(taken, unlimited);
    }

    // -- any log

    /// The largest segment that an opening makes. The owner has not yet said what its snapshots need.
    constexpr std::uint64_t first_segment_max() const noexcept { return free / 32; }
    /// Whether an opening may make this segment in advance. On a tiny volume, other logs may still
    /// need the space for their first ones.
    constexpr bool fits_spare(std::uint64_t bytes) const noexcept
    {
        return bytes <= mib ? free >= mib : bytes <= first_segment_max();
    }
    /// Whether a consumer that lags so far may keep its records.
    constexpr bool fits_lag(std::uint64_t bytes) const noexcept { return bytes <= free; }

    // -- a state

    /// The most bytes of records after the newest snapshot.
    constexpr std::uint64_t recent_max() const noexcept { return room() / 4; }
    /// Whether a snapshot must begin, so that it ends before the records exceed recent_max().
    constexpr bool nears_recent_max(std::uint64_t recent) const noexcept
    {
        return recent > free / 8;
    }
    /// The most bytes of a member's records that wait for the disk. They must fit before any trim,
    /// and may be written twice.
    constexpr std::uint64_t backlog_max() const noexcept { return (std::max)(room() / 16, mib); }
    /// Whether a backup leaves room for two more snapshots, even if the state doubles.
    constexpr bool fits_snapshots(std::uint64_t newest) const noexcept { return free / 4 > newest; }

    // -- a shared log. Its files stay below twice needed_max() plus five segments.

    /// The most bytes of records that only snapshots can free. While they may be as long as the
    /// states, a command costs the same in a state of any size.
    constexpr std::uint64_t needed_max(std::uint64_t states) const noexcept
    {
        return (std::max)((std::min)(states + 48 * mib, room() / 8), 64 * kib);
    }
    constexpr std::uint64_t segment_max() const noexcept
    {
        return std::clamp(room() / 32, 256 * kib, 24 * mib);
    }
    /// The bytes that stay free until a trim needs them: snapshots, marks and moves all write first.
    constexpr std::uint64_t reserve(std::uint64_t largest_state) const noexcept
    {
        return room() < 4 * mib ? 0 : (std::min)(room() / 4, 2 * largest_state + 4 * segment_max());
    }
    /// The default memory_budget of a node. It also limits the commands that wait for the disk.
    constexpr std::uint64_t memory_max() const noexcept
    {
        return std::clamp(room() / 32, 64 * kib, 256 * mib);
    }

    /// Writers are slowed so that they cannot fill the free space sooner.
    static constexpr std::chrono::seconds fill_time{4};
    /// How long a write of this size delays the next. Snapshots, moves and trims need that time.
    constexpr std::chrono::nanoseconds delay_after(std::uint64_t bytes) const noexcept
    {
        auto const share =
            bytes >= free ? 1 : static_cast<double>(bytes) / static_cast<double>(free);
        return std::chrono::duration_cast<std::chrono::nanoseconds>(
            std::chrono::nanoseconds(fill_time) * share);
    }
};

} // namespace perdure::detail

#endif
