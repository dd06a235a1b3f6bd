// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_SEGMENTS_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_SEGMENTS_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/wal/detail/write/completions.hpp>
#include <perdure/wal/detail/write/log_core.hpp>
#include <perdure/world/detail/any_files.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <utility>

namespace perdure::detail {

// The segments of a log_state: makes the next one, and removes those that were trimmed. All under the log's lock.

/// Creates the next segment in advance. If that fails now, the switch to it tries again and reports
/// the error.
/// @param free_min  with less free space than this, it leaves the segment to the switch
template <class Log>
void prepare_next_segment(Log& log, std::uint64_t free_min = 0)
{
    log.world().file_job(
        [disk = log.disk, free_min,
         header = log.core.name_next(log.world().entropy(), log.now_ms())](any_files& fs,
                                                                           error_code& ec) mutable {
            auto const files = std::exchange(disk, {});
            if (free_min == 0 || files->free_space(fs) >= free_min)
                files->prepare(fs, header, ec);
        },
        [alive = log.shared_from_this()](error_code) {});
}

template <class Log>
void seal_if_trimmed(Log& log)
{
    if (log.core.wants_removal())
        log.pump.want_seal();
}

/// The log has switched to another segment.
template <class Log>
void segment_entered(Log& log)
{
    log.core.retain(log.now_ms());
    prepare_next_segment(log);
    seal_if_trimmed(log);
}

/// Applies the retention once the program has had its turn to renew its holds. Any thread, without
/// the lock.
template <class Log>
void retain_after_opening(Log& log)
{
    if (log.options.retention.empty())
        return;
    log.post([&log] {
        std::lock_guard lock(log.mutex);
        if (log.core.refusal())
            return;
        log.core.retain(log.now_ms());
        seal_if_trimmed(log);
        log.expiry.set_soon();
    });
}

/// Takes the trims that the group in flight serves. Later ones wait for the next group.
template <class Log>
fifo<plain_waiter> take_trims(Log& log)
{
    auto const count = (std::min)(std::exchange(log.core.flight().trims, 0), log.trims.size());
    fifo<plain_waiter> done;
    for (; done.size() != count; log.trims.pop_front())
        done.push_back(std::move(log.trims.front()));
    return done;
}

template <class Log>
void segments_removed(Log& log, fifo<plain_waiter> trims, error_code const& ec, bool has_left)
{
    log.removal_failed = ec.failed();
    // A retention may free no other segment for a long time.
    if (has_left)
        log.removal_due = after(log.world().now(), std::chrono::seconds(10));
    finish(trims, ec);
}

/// Removes trimmed segments, once the group whose seal records the trim is durable.
template <class Log>
void remove_trimmed(Log& log)
{
    auto done = take_trims(log);
    auto gone = log.core.take_trimmed();
    bool const is_due = log.removal_due && log.world().now() >= *log.removal_due;
    if (gone.empty() && done.empty() && !is_due)
        return;
    log.removal_due.reset();
    log.world().file_job(
        [disk = log.disk, gone = std::move(gone)](any_files& fs, error_code& ec) mutable {
            return std::exchange(disk, {})->remove(fs, gone, ec);
        },
        [self = log.shared_from_this(), done = std::move(done)](error_code ec, bool left) mutable {
            std::lock_guard lock(self->mutex);
            segments_removed(*self, std::move(done), ec, left);
        });
}

} // namespace perdure::detail

#endif
