// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_RETENTION_HPP
#define PERDURE_WAL_RETENTION_HPP

#include <perdure/wal/detail/format/chain.hpp>

#include <chrono>
#include <cstdint>
#include <span>
#include <string>

namespace perdure {

/// Who still needs the records of a log, and from where on.
struct hold_info {
    std::string who;   ///< For people: "replica 7", "snapshot in progress".
    position from = 1; ///< This record and all behind it stay.
    friend bool operator==(hold_info const&, hold_info const&) = default;
};

/** How much of a log is kept without anybody asking for it. Zero: no limit.
 *
 *  A log gives back whole segments, so it keeps up to one segment more than a limit says. Holds win
 *  over limits. The log applies them after the handler of its opening has run, when a segment is full,
 *  and when records expire. The timer for that does not keep the loop's run() from returning.
 *
 *  Default segments follow the limits. The log then needs at most twice `bytes_max`, or twice the bytes
 *  that `records_max` records take in its files, plus 2 MiB. That assumes groups below a quarter of
 *  the limit, or below 256 KiB. While the loop runs, records outlive `age_max` by at most a quarter.
 */
struct retention_limits {
    /// Keep the last so many positions.
    /// Too high: the log takes more disk. Too low: a reader without a hold misses records.
    std::uint64_t records_max = 0;
    /// Keep so many bytes of files, overhead included.
    /// Too high: the log takes more disk. Too low: a reader without a hold misses records.
    std::uint64_t bytes_max = 0;
    /// Keep what is younger; needs a clock (unix_time_ms).
    /// Too high: the log takes more disk. Too low: a reader without a hold misses records.
    std::chrono::milliseconds age_max{0};

    bool empty() const noexcept
    {
        return records_max == 0 && bytes_max == 0 && age_max.count() == 0;
    }
    friend bool operator==(retention_limits const&, retention_limits const&) = default;
};

namespace detail {

/// The Unix time after which all records of `s` are older than `age`; 0 if that is unknown.
inline std::uint64_t expiry_ms(chain_segment const& s, chain_segment const& next,
                               std::chrono::milliseconds age) noexcept
{
    auto const written = s.written_ms != 0 ? s.written_ms : next.begun_ms;
    auto const expiry = written + static_cast<std::uint64_t>(age.count());
    return age.count() != 0 && written != 0 && expiry > written ? expiry : 0;
}

/** The first position that the limits keep: the begin of a segment of `chain`.
 *
 *  A segment's age counts from its `written_ms`, or else from the beginning of the next segment.
 *  Segments of unknown time (no clock when they were written, or none now: `now_ms` 0) count as
 *  young. A clock that was set back keeps more.
 *
 *  Complexity: O(segments). Precondition: the chain is in order and not empty.
 */
inline position retention_front(std::span<chain_segment const> chain, retention_limits const& limits,
                                std::uint64_t now_ms)
{
    std::uint64_t bytes = 0;
    if (limits.bytes_max != 0)
        for (auto const& s : chain)
            bytes += s.used_bytes;
    position const last = chain.back().positions.last;
    std::size_t i = 0;
    for (; i + 1 < chain.size(); ++i) {
        auto const& s = chain[i];
        auto const& next = chain[i + 1];
        bool const too_many =
            limits.records_max != 0 && last - s.positions.last >= limits.records_max;
        // Without this segment there are still as many bytes as wanted.
        bool const too_big = limits.bytes_max != 0 && bytes - s.used_bytes >= limits.bytes_max;
        auto const expiry = expiry_ms(s, next, limits.age_max);
        bool const too_old = expiry != 0 && now_ms > expiry;
        if (!too_many && !too_big && !too_old)
            break;
        bytes -= s.used_bytes;
    }
    return chain[i].link.last + 1;
}

} // namespace detail

} // namespace perdure

#endif
