// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_LIFE_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_LIFE_HPP

#include <perdure/wal/detail/write/log_files.hpp>
#include <perdure/wal/detail/write/log_segments.hpp>

#include <boost/assert.hpp>

#include <cstdint>
#include <mutex>
#include <utility>

namespace perdure::detail {

// How a log_state begins and ends.

/// The steps of an opening that one file job does.
enum class opening_steps : std::uint8_t { both, read, write };

/// Returns the job of an opening that the core has begun. It runs as a file job, or on the calling
/// thread.
template <class Log>
auto log_opening_job(Log& log, opening_steps steps)
{
    std::lock_guard lock(log.mutex);
    auto const& world = log.world();
    opening_entropy entropy;
    if (steps != opening_steps::write) {
        auto places = world.blocking_files();
        log.options.directory = absolute_path(places, log.options.directory);
        entropy = {{world.entropy(), world.entropy()}, world.entropy()};
    }
    return [shared = log.disk, options = log.options, entropy, steps,
            now = log.now_ms()](any_files& fs, error_code& ec) mutable {
        auto const disk = std::exchange(shared, {});
        if (steps == opening_steps::read)
            return disk->read(fs, options, entropy, true, ec);
        if (steps == opening_steps::write)
            return disk->begin_writing(fs, now, ec);
        return disk->open(fs, options, entropy, now, ec);
    };
}

template <class Log>
recovery_report log_opened(Log& log, opening_steps steps, error_code& ec, opened_log&& found)
{
    completion_batch at_once(*log.completions);
    {
        std::lock_guard lock(log.mutex);
        if (!log.core.is(log_core::status::opening))
            ec = asio::error::operation_aborted; // Destroyed meanwhile.
        else if (ec)
            log.core.not_opened(steps != opening_steps::write);
        if (ec) {
            if (log.core.is(log_core::status::closed))
                log.disk.reset(); // A job that was cancelled has not released the lock.
            finish(log.closers, errc::closed);
            return std::move(found.report);
        }
        if (steps == opening_steps::read) {
            log.core.read(found);
            log.collector.expect(found.last + 1);
        } else {
            accept_appends(log, found, at_once);
        }
        if (!log.closers.empty())
            begin_closing_log(log, at_once);
    }
    at_once.post();
    log.watch.set();
    return std::move(found.report);
}

// -- under the log's lock

template <class Log>
void accept_appends(Log& log, opened_log& found, completion_batch& at_once)
{
    log.core.opened(found, log.world().now());
    log.tell_owner();
    log.tell_readers();
    auto const& writing = log.core.writing();
    log.collector.open(writing.active().header, writing.written() + 1);
    if (log.core.failure())
        return log.collector.refuse(log.core.failure(), at_once);
    if (!writing.is_begun())
        return;
    // On a tiny volume, other logs may still need that space for their first segments.
    prepare_next_segment(log, has_default_segments(log.options) ? 4 * segment_bytes_min : 0);
    seal_if_trimmed(log);
}

template <class Log>
void log_closed(Log& log, error_code const& ec)
{
    BOOST_ASSERT(log.core.is(log_core::status::closing) || log.core.is(log_core::status::closed));
    log.core.closed();
    log.tell_readers();
    if (log.core.failure())
        log.disk.reset();
    finish(log.closers, ec);
    log.watch.post();
}

/// Acts on a close that the core has accepted, unless it must wait for a job of the opening.
template <class Log>
void begin_closing_log(Log& log, completion_batch& at_once)
{
    if (log.core.is_between_steps()) {
        log.core.not_opened(false);
        log.disk.reset();
        return log_closed(log, {});
    }
    if (log.core.is(log_core::status::opening))
        return;
    log.pump.stop_waiting_for_space();
    log.collector.close(errc::closed, at_once);
    if (log.core.failure())
        log_closed(log, log.options.read_only ? error_code() : log.core.failure());
    else
        log.pump.want_seal();
}

/// Closes the log on disk. Precondition: all records are written.
template <class Log>
void write_log_end(Log& log)
{
    auto const footer = log.core.plan_closing(log.world().now(), log.now_ms());
    if (!footer) {
        log.disk.reset();
        return log_closed(log, errc::no_space);
    }
    log.world().file_job(
        [disk = log.disk, footer = *footer,
         used = log.core.writing().active().used_bytes](any_files&, error_code& ec) mutable {
            std::exchange(disk, {})->close(used, footer, ec);
        },
        [self = log.shared_from_this()](error_code ec) {
            std::lock_guard lock(self->mutex);
            log_closed(*self, ec);
        });
}

/// Fails the log permanently, and with it all waiting operations.
template <class Log>
void fail_log(Log& log, error_code const& cause, completion_batch& done)
{
    BOOST_ASSERT(log.core.writes() || log.core.is(log_core::status::closed));
    log.core.fail(cause);
    auto const& ec = log.core.failure();
    done.add(log.collector.land(), ec);
    log.collector.refuse(ec, done);
    finish(log.trims, ec);
    finish(log.cuts, ec);
    log.tell_readers();
    if (log.core.is(log_core::status::closing))
        log_closed(log, ec);
}

} // namespace perdure::detail

#endif
