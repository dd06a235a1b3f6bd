// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_LOG_SEGMENTS_HPP
#define PERDURE_WAL_DETAIL_LOG_SEGMENTS_HPP

#include <perdure/wal/detail/completions.hpp>
#include <perdure/wal/detail/log_core.hpp>
#include <perdure/world/any_files.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace perdure::detail {

// The segments of a log_state: makes the next one, and removes those that were trimmed. All under the log's lock.

/// Creates the next segment in advance. If that fails now, the switch to it tries again and reports
/// the error.
template <class Log>
void prepare_next_segment(Log& log)
{
    log.world().file_job(
        [disk = log.disk, header = log.core.name_next(log.world().entropy(), log.now_ms())](
            any_files& fs, error_code& ec) mutable {
            std::exchange(disk, {})->prepare(fs, header, ec);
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
    prepare_next_segment(log);
    log.core.retain(log.now_ms());
    seal_if_trimmed(log);
}

/// Removes trimmed segments, once the group whose seal records the trim is durable.
template <class Log>
void remove_trimmed(Log& log)
{
    // Trims that came since the group was taken wait for the next one.
    auto const count = (std::min)(log.core.flight().trims, log.trims.size());
    auto gone = log.core.take_trimmed();
    if (gone.empty() && count == 0)
        return;
    std::vector<plain_waiter> done;
    for (std::size_t i = 0; i != count; ++i)
        done.push_back(std::move(log.trims[i]));
    log.trims.erase(log.trims.begin(), log.trims.begin() + static_cast<std::ptrdiff_t>(count));
    log.world().file_job(
        [disk = log.disk, gone = std::move(gone)](any_files& fs, error_code& ec) mutable {
            std::exchange(disk, {})->remove(fs, gone, ec);
        },
        [alive = log.shared_from_this(), done = std::move(done)](error_code ec) mutable {
            finish(done, ec);
        });
}

} // namespace perdure::detail

#endif
