// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_SEGMENT_SIZES_HPP
#define PERDURE_WAL_DETAIL_RECOVER_SEGMENT_SIZES_HPP

#include <perdure/detail/volume.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/detail/format/chain.hpp>
#include <perdure/wal/options.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>

/* The sizes of default segments. A size that the user chose is never changed.
 *
 * Beside its records, a log takes the rest of the segment in use and all of the next one. So each of
 * the two may be as large as the records that the log keeps, and gets half of that, so that a few
 * trims do not make it too large. Only a busy log gets more, because each new segment costs it a pause.
 */
namespace perdure::detail {

inline constexpr std::uint64_t segment_bytes_min = std::uint64_t{256} * 1024;
inline constexpr std::uint64_t any_segment_size = ~std::uint64_t{0};

inline bool has_default_segments(wal_options const& o) noexcept
{
    return o.segment_bytes == wal_options::segments_that_grow;
}

/// The size of the segment that follows one with `before` bytes. See also segment_limit().
inline std::uint64_t segment_size(wal_options const& o, std::uint64_t before,
                                  std::uint64_t limit = any_segment_size) noexcept
{
    if (!has_default_segments(o))
        return o.segment_bytes;
    auto const grown = (std::min)(before, o.segment_bytes) * 4;
    return std::clamp((std::min)(grown, limit / wal_format::page_bytes * wal_format::page_bytes),
                      segment_bytes_min, o.segment_bytes);
}

/// The newest records of a log, as they were written.
struct kept_records {
    std::uint64_t bytes = 0;
    std::uint64_t count = 0;

    /// Those from `front` on. It counts no further segments once it has `enough` bytes.
    kept_records(std::span<chain_segment const> chain, position front,
                 std::uint64_t enough = any_segment_size) noexcept
    {
        for (auto s = chain.rbegin();
             s != chain.rend() && s->positions.last >= front && bytes < enough; ++s) {
            auto const all = s->positions.last - s->link.last;
            auto const kept = (std::min)(all, s->positions.last - front + 1);
            bytes += kept == all ? s->used_bytes : s->used_bytes / all * kept;
            count += kept;
        }
    }
};

/// The most bytes that a new segment may have.
inline std::uint64_t segment_limit(retention_limits const& retention, kept_records const& kept,
                                   bool is_busy) noexcept
{
    auto may_keep = retention.bytes_max != 0 ? retention.bytes_max : any_segment_size;
    if (auto const each = kept.count != 0 ? kept.bytes / kept.count : 0;
        each != 0 && retention.records_max != 0 && retention.records_max < may_keep / each)
        may_keep = retention.records_max * each;
    // A rotation has four segments beyond the retention: the oldest, one that is yet to be removed,
    // the one in use and the next. A log that holds keep far longer must not get countless files.
    auto const limit = (std::max)(may_keep / 4, kept.bytes / 16);
    return is_busy ? limit : (std::min)(limit, kept.bytes / 2 + std::uint64_t{384} * 1024);
}

/// Whether a log that is not busy should give up a segment with so many allocated bytes.
inline bool is_oversized(std::uint64_t allocated, std::span<chain_segment const> chain,
                         position front) noexcept
{
    constexpr std::uint64_t slack = std::uint64_t{480} * 1024;
    return allocated > slack && allocated > kept_records(chain, front, allocated).bytes + slack;
}

/* The part of a volume that a log may take, if it can be trimmed only after a snapshot.
 *
 * The records after the newest snapshot get volume::recent_max(). The older snapshot and the records
 * before the newest one can go at any time. So the next snapshot fits, however fast records arrive.
 */
struct volume_share {
    std::uint64_t recent = 0;    ///< The segments that no trim up to the newest snapshot removes.
    std::uint64_t others = 0;    ///< The other segments, and the snapshots.
    std::uint64_t waiting = 0;   ///< The group that needs the next segment, and may lengthen it.
    bool is_one_segment = false; ///< Only a next segment lets the recent one go.
    std::uint64_t reserve = 0;   ///< So many bytes must stay free.

    /// The most bytes that the next segment may have; 0 if the log must wait for a snapshot.
    std::uint64_t next_max(std::uint64_t free) const noexcept
    {
        if (reserve != 0 && free < reserve + waiting + segment_bytes_min)
            return 0;
        auto const share = volume{free, recent + others}.recent_max();
        auto const room = share - (std::min)(share, recent + waiting);
        if (room < segment_bytes_min) // A short log is not worth a snapshot.
            return is_one_segment || recent < 8 * segment_bytes_min ? segment_bytes_min : 0;
        // A trim frees only whole segments, so the share must hold several.
        auto const unreserved = reserve != 0 ? free - reserve - waiting : any_segment_size;
        return (std::max)((std::min)({room, share / 4, unreserved}), segment_bytes_min);
    }
};

/// A log is busy for a minute after it has written a megabyte within a second.
class write_rate {
public:
    void add(std::uint64_t bytes, time_point now) noexcept
    {
        if (now >= second_ends_) {
            second_ends_ = after(now, std::chrono::seconds(1));
            bytes_ = 0;
        }
        bytes_ += bytes;
        if (bytes_ >= 1'000'000)
            busy_until_ = after(now, std::chrono::minutes(1));
        is_busy_ = now < busy_until_;
    }
    /// As of the last add().
    bool is_busy() const noexcept { return is_busy_; }

private:
    time_point second_ends_ = (time_point::min)();
    time_point busy_until_ = (time_point::min)();
    std::uint64_t bytes_ = 0;
    bool is_busy_ = false;
};

/// The Unix time at which a retention by age ends the segment in use, so that its records can go.
inline std::optional<std::uint64_t> segment_end_ms(wal_options const& o,
                                                   chain_segment const& active) noexcept
{
    auto const age = static_cast<std::uint64_t>(o.retention.age_max.count());
    if (age == 0 || !has_default_segments(o) || active.positions.empty() || active.begun_ms == 0)
        return std::nullopt;
    return active.begun_ms + (age + 7) / 8;
}

} // namespace perdure::detail

#endif
