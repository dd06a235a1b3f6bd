// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_PUMP_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_PUMP_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/wal/detail/write/collector.hpp>
#include <perdure/wal/detail/write/group_job.hpp>
#include <perdure/wal/detail/write/log_life.hpp>
#include <perdure/wal/detail/write/log_segments.hpp>
#include <perdure/wal/detail/write/offered_job.hpp>

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace perdure::detail {

/* Writes the groups of a log_state.
 *
 *     append() --post--> write() --file job--> written() --post--> waiters
 *                          ^____________post______/
 *
 * While a group is under way the next one is collected. write() comes behind the completions of the group before, so that
 * clients which append again when they are resumed share the next sync.
 *
 * A thread that appends and waits goes no such way if nobody is writing: it takes the collector's baton, does the file job
 * itself, in lead(), and completes everybody whose records it wrote. So whatever belongs to writing is touched by the baton's
 * holder, and under the lock, because the executor may look at it; the lock is never held for input or output.
 *
 * Invariants:
 *   1. one group is in flight at a time;
 *   2. a waiter succeeds only once its record is as durable as it asked for;
 *   3. a group is put behind a seal only after it has found no space;
 *   4. a shortage fails the log only if the log may not wait any more.
 */
template <class Log>
class log_pump {
    using job = group_job<any_files>;
    using duty = log_collector::duty;
    using status = log_core::status;
    using task = log_core::task;
    using outcome = log_core::outcome;

public:
    explicit log_pump(Log& log) : log_(log), pause_(log.world())
    {
        if (runs_files_on_loop(log.world()))
            files_on_loop_.emplace(log.world().blocking_files());
    }

    void listen(std::weak_ptr<log_listener> l) { listener_ = std::move(l); }

    void act(duty d)
    {
        if (d == duty::wake)
            run_on(log_.executor(), writing());
        else if (d == duty::wake_behind)
            log_.completions->push(writing());
    }
    void want_seal() { act(log_.collector.want_seal()); }

    void give_back(bool wake_anyway)
    {
        auto const next = log_.collector.release(wake_anyway);
        if (next.thread)
            next.thread->wake();
        else
            act(next.duty);
    }

    /// A thread that waits writes for all, or finishes the group that the loop has begun.
    void lead()
    {
        auto fs = log_.world().blocking_files();
        auto const begun = std::exchange(offered_, {});
        std::optional<job> next;
        if (!begun && !full_) {
            // Threads that the last group woke are about to append again, and may share this one.
            for (int i = 0; i != 16 && !log_.collector.others_are_in(); ++i)
                any_world::yield_thread();
            next = take_group();
        }
        while (admit_some()) {
        }
        error_code ec;
        if (begun) {
            begun->run(fs, ec);
            next = written(ec, begun->take_result());
        }
        while (next || (full_ && (next = wait_here()))) {
            auto r = (*next)(fs, ec);
            next = written(ec, std::move(r));
        }
        bool others = false;
        {
            std::lock_guard lock(log_.mutex);
            log_.watch.set_soon();
            // Only the pump closes and cuts; the seal that was to wake it may be in this group.
            others = log_.core.next(!log_.cuts.empty()) != task::none;
        }
        give_back(others);
    }

    void cancel() { pause_.cancel(); }
    /// The context shuts down. A job that never ran must not keep the log's files and its lock.
    void detach() { offered_.reset(); }

    // -- under the log's lock

    bool is_full() const noexcept { return full_; }
    void stop_waiting_for_space()
    {
        may_wait_ = false;
        if (!full_)
            return;
        pause_.cancel();
        stopped_waiting_.notify_all();
    }

private:
    auto writing()
    {
        return [this, alive = log_.shared_from_this()] { write(); };
    }

    // On the executor, whenever there may be something to do.
    void write()
    {
        if (!log_.collector.begin_pump())
            return; // Whoever writes comes back here.
        if (files_on_loop_ ? write_group_here() : write_group())
            return;
        {
            std::lock_guard lock(log_.mutex);
            auto const next = log_.core.next(!log_.cuts.empty());
            if (next == task::cut)
                return log_.cut(log_); // Keeps the baton.
            if (next == task::close)
                return write_log_end(log_); // Keeps the baton.
        }
        give_back(false);
        log_.watch.set();
    }

    // Whether write() has something to do even if nothing was collected.
    bool has_other_work()
    {
        if (log_.collector.has_blocked())
            return true;
        std::lock_guard lock(log_.mutex);
        return log_.core.next(!log_.cuts.empty()) != task::none || log_.watch.is_outdated();
    }

    // By the baton's holder, who keeps it if there was anything.
    bool write_group()
    {
        auto next = take_group();
        if (!next)
            return false;
        submit(std::move(*next));
        admit();
        return true;
    }

    // The same if a file job would block the loop anyway. This saves two turns.
    bool write_group_here()
    {
        auto next = take_group();
        if (!next)
            return false;
        admit();
        error_code ec;
        // As in a file job, an exception ends the process. The log could never finish this write.
        auto r = [&]() noexcept { return (*next)(*files_on_loop_, ec); }();
        end_job(ec, std::move(r));
        return true;
    }

    // What was collected, if anything was.
    std::optional<job> take_group()
    {
        completion_batch at_once(*log_.completions);
        std::optional<job> next;
        {
            std::lock_guard lock(log_.mutex);
            auto& flight = log_.core.flight();
            BOOST_ASSERT(!log_.core.is_working());
            BOOST_ASSERT(!log_.core.writes() || (!full_ && !behind_seal_));
            if (log_.core.writes() &&
                log_.collector.take(flight.group, flight.sync, direct_offset(), at_once))
                next = plan();
        }
        at_once.post();
        return next;
    }

    std::optional<std::uint64_t> direct_offset() const
    {
        auto const& chain = log_.core.writing().chain();
        if (!log_.options.direct_io.value_or(false) || chain.empty())
            return std::nullopt;
        return chain.back().used_bytes;
    }

    job plan()
    {
        log_.core.flight().trims = log_.trims.size();
        job next{log_.core.plan(log_.world().now(), log_.now_ms()), log_.disk};
        log_.watch.set_soon();
        return next;
    }

    // Appends that wait for room are let in piece by piece, so that the loop gets to its other work.
    void admit()
    {
        if (admit_some())
            log_.post([this] { admit(); });
    }
    bool admit_some()
    {
        completion_batch at_once(*log_.completions);
        bool const more = log_.collector.admit(at_once);
        at_once.post();
        return more;
    }

    void submit(job j)
    {
        auto const begun = offered_ = new_shared<offered_job>(std::move(j));
        log_.world().file_job(
            [begun](any_files& fs, error_code& ec) { begun->run(fs, ec); },
            [this, alive = log_.shared_from_this(), offer = log_.collector.offer()](error_code ec) {
                if (!log_.collector.reclaim(offer))
                    return log_.watch.set(); // The job's timer must not keep the loop running.
                auto r = std::exchange(offered_, {})->take_result();
                end_job(ec, std::move(r));
            });
    }

    void end_job(error_code const& ec, write_result r)
    {
        if (auto again = written(ec, std::move(r)))
            return submit(std::move(*again));
        if (full_)
            return wait_for_space();
        auto const news = std::exchange(news_, {});
        bool const writes = log_.collector.has_much() && write_group();
        // The listener's next appends share the next sync.
        if (auto const to = news.count != 0 || news.ec ? listener_.lock() : nullptr)
            to->written(news.ec, news.first, news.count);
        if (!writes)
            give_back(has_other_work());
    }

    // Returns what is to be written next of the same group. Else whoever waits for it is told.
    std::optional<job> written(error_code const& ec, write_result r)
    {
        auto& core = log_.core;
        completion_batch done(*log_.completions);
        waiter_list landed;
        {
            std::lock_guard lock(log_.mutex);
            may_count_ = may_count_ || r.may_count;
            auto const became = core.written(ec, r, log_.world().now());
            if (r.rotated || became == outcome::again) {
                log_.tell_readers();
                log_.collector.enter(core.writing().active().header);
                if (!core.is(status::closed))
                    segment_entered(log_);
            }
            if (became == outcome::again || (became == outcome::no_space && make_room(r)))
                return plan();
            if (behind_seal_ && core.writes() && became == outcome::written) {
                core.flight().group = *std::exchange(behind_seal_, std::nullopt);
                synced(); // The next write comes behind the removal of segments.
                return plan();
            }
            bool const waited = std::exchange(full_, false);
            if (became == outcome::written) {
                if (r.synced)
                    synced();
                may_count_ = false;
                landed = log_.collector.land();
                PERDURE_COSTLY_ASSERT(are_served(landed));
                news_ = {{}, core.flight().first, core.flight().records};
                expire();
                if (core.wants_smaller_next())
                    prepare_next_segment(log_);
            } else if (became == outcome::no_space && give_up(done)) {
                core.gave_up(ec);
            } else if (became == outcome::no_space && may_wait_) {
                full_ = true;
                if (!waited)
                    core.gave_up(ec);
            } else if (became != outcome::dropped) {
                fail_log(log_, ec, done);
                news_.ec = core.failure();
            }
            log_.tell_owner();
        }
        done.add(std::move(landed), {});
        done.post();
        return std::nullopt;
    }

    // After a shortage: whether a trim or a smaller segment makes the next job worth trying.
    bool make_room(write_result const& r)
    {
        auto& core = log_.core;
        auto& flight = core.flight();
        bool const was_seal = behind_seal_.has_value();
        if (was_seal)
            flight.group = *std::exchange(behind_seal_, std::nullopt);
        if (r.removed)
            segments_removed(log_, take_trims(log_), r.removal, r.removal.failed());
        if (r.lacks_next) // The full segment counts towards the retention now.
            core.retain(log_.now_ms());
        if (r.removed || flight.front != core.keeping().front())
            return true;
        if (r.lacks_next && core.shrink_next(log_.world().entropy(), log_.now_ms()))
            return true;
        if (flight.ends_early && !r.rotated) {
            core.keep_segment(log_.world().now());
            return true;
        }
        if (!core.has_trimmed()) {
            finish(log_.trims, {});
            return false;
        }
        if (was_seal || !core.writing().is_begun() || flight.group.records() == 0)
            return false;
        // A seal that says what was trimmed needs little space, and may give much back.
        behind_seal_ = std::exchange(flight.group, {});
        flight.group.begin(core.writing().active().header, behind_seal_->first());
        flight.sync = true;
        return true;
    }

    // After a shortage: refuses the group, unless it is to wait, it may be whole on the disk, or an
    // append to memory has already been given one of its positions.
    bool give_up(completion_batch& done)
    {
        if ((may_wait_ && log_.options.waits_for_space) || may_count_ ||
            !log_.collector.roll_back(log_.core.flight().first, done))
            return false;
        finish(log_.trims, errc::no_space);
        news_.ec = errc::no_space;
        return true;
    }

    // Records age even if no segment fills up.
    void expire()
    {
        if (log_.options.retention.age_max.count() == 0)
            return;
        log_.expiry.set_soon();
        if (log_.core.flight().records == 0)
            return;
        log_.core.expire(log_.now_ms());
        seal_if_trimmed(log_);
    }

    bool are_served(waiter_list const& waiters) const
    {
        auto const& log = log_.core.writing();
        return waiters.all_of([&](log_waiter const& w) {
            return w.at <= (w.how == durability::disk ? log.durable() : log.written());
        });
    }

    void synced()
    {
        log_.tell_readers();
        if (!log_.core.is(status::closed))
            remove_trimmed(log_);
    }

    // Keeps the baton: what is collected comes behind.
    void wait_for_space()
    {
        pause_.expires_after(pause_when_full);
        auto const offer = log_.collector.offer();
        pause_.wait([this, alive = log_.shared_from_this(), offer](error_code) {
            if (!log_.collector.reclaim(offer))
                return;
            std::unique_lock lock(log_.mutex);
            auto again = try_again();
            lock.unlock();
            if (again)
                submit(std::move(*again));
        });
        if (auto const to = listener_.lock())
            to->postponed();
    }
    // The same for a thread that leads.
    std::optional<job> wait_here()
    {
        std::unique_lock lock(log_.mutex);
        if (may_wait_)
            stopped_waiting_.wait_for(lock, pause_when_full);
        return try_again();
    }
    // Nothing once the log has ended.
    std::optional<job> try_again()
    {
        if (!log_.core.writes())
            return std::nullopt;
        BOOST_ASSERT(full_);
        may_wait_ = may_wait_ && !log_.blocking_calls->is_closed(); // A join waits for those calls.
        BOOST_ASSERT(!behind_seal_ && !log_.core.is_working());
        return plan();
    }

    // What became of the records that have no waiters.
    struct group_news {
        error_code ec;
        position first = 0;
        std::size_t count = 0;
    };
    static constexpr std::chrono::milliseconds pause_when_full{200};

    Log& log_;
    any_world::timer pause_;
    std::optional<any_files> files_on_loop_; // Empty if file jobs run elsewhere.
    std::weak_ptr<log_listener> listener_;
    group_news news_;        // By the baton's holder.
    bool may_count_ = false; // The same; see write_result.
    std::shared_ptr<offered_job> offered_; // The same. Null unless the group is in a file job.

    // Under the log's lock. Only the baton's holder changes `full_`, so it reads that without the lock.
    bool may_wait_ = true;                     // Until the log closes, or its owner is in a hurry.
    bool full_ = false;                        // The group in flight waits for space.
    std::optional<group_builder> behind_seal_; // That group, while a seal is written before it.
    std::condition_variable stopped_waiting_;
};

} // namespace perdure::detail

#endif
