// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_CUTTING_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_CUTTING_HPP

#include <perdure/wal/detail/write/log_state.hpp>

#include <boost/assert.hpp>

#include <mutex>
#include <utility>

namespace perdure::detail {

// Cuts off the end of a log_state.

template <class Log>
void end_cut(Log& log, error_code const& ec)
{
    BOOST_ASSERT(!log.cuts.empty());
    auto waiter = std::move(log.cuts.front());
    log.cuts.pop_front();
    auto const& writing = log.core.writing();
    log.collector.resume(writing.active().header, writing.written() + 1);
    finish(waiter, ec);
}

template <class Log>
void was_cut(Log& log, error_code const& ec, cut_plan plan)
{
    completion_batch done(*log.completions);
    {
        std::lock_guard lock(log.mutex);
        bool const failed = plan.failed;
        log.core.cut(ec, std::move(plan), log.world().now());
        if (log.core.is(log_core::status::closed))
            return;
        if (failed) {
            fail_log(log, ec, done);
        } else {
            if (!ec) {
                log.tell_readers();
                prepare_next_segment(log);
                log.expiry.set_soon();
            }
            end_cut(log, ec);
        }
        log.tell_owner();
    }
    done.post();
    log.pump.give_back(true);
}

/// The pump calls it with the writer lock (the collector's baton) and the log's mutex. All earlier
/// appends are written.
template <class Log>
void begin_cut(Log& log)
{
    BOOST_ASSERT(!log.cuts.empty());
    error_code ec;
    auto const& world = log.world();
    auto plan =
        log.core.plan_cut(log.cuts.front().last, world.now(), world.entropy(), log.now_ms(), ec);
    if (!plan) {
        end_cut(log, ec);
        return log.pump.give_back(true);
    }
    world.file_job(
        [disk = log.disk, plan = std::move(*plan)](any_files& fs, error_code& e) mutable {
            std::exchange(disk, {})->truncate(fs, plan, e);
            return std::move(plan);
        },
        [self = log.shared_from_this()](error_code e, cut_plan done) {
            was_cut(*self, e, std::move(done));
        });
}

template <class World>
void log_calls<World>::truncate(position last, log_engine::plain_handler handler,
                                asio::any_io_executor ex) const
{
    auto& log = log_state<World>::of(engine);
    std::lock_guard lock(log.mutex);
    plain_waiter w{std::move(handler), std::move(ex), last};
    if (auto const ec = log.core.refusal_to_cut(last))
        return finish(w, ec);
    log.cut = &begin_cut<log_state<World>>;
    log.cuts.push_back(std::move(w));
    // Earlier appends are written before the cut, and later ones after it.
    log.collector.pause();
    log.pump.want_seal();
}

} // namespace perdure::detail

#endif
