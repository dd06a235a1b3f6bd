// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_PUMP_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_PUMP_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/wal/detail/write/collector.hpp>
#include <perdure/wal/detail/write/group_job.hpp>
#include <perdure/wal/detail/write/offered_job.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <utility>

namespace perdure::detail {

/// The result of a group, for the pump and for the records that have no waiters.
struct group_report {
    error_code ec;
    position first = 0;
    std::size_t count = 0;
    bool waits_for_space = false;
};

/// All that a log_pump may ask of its runner. The caller of a function that returns a job holds the
/// writer lock.
class group_source {
public:
    using job = group_job<any_files>;

    /// Plans the records that were collected, if there are any.
    virtual std::optional<job> take_group() = 0;
    /// Returns the next job for the same group. Without one, it has completed the group's waiters,
    /// unless the group waits for space.
    virtual std::optional<job> job_ended(write_result&, group_report&) = 0;
    /// Plans the group that has waited for space. Returns nothing once the log has ended.
    virtual std::optional<job> try_again() = 0;
    /// Blocks the thread for that long, or until the log stops waiting for space.
    virtual void sleep(std::chrono::milliseconds) = 0;

    /// Begins a cut or the close, if one is due. That task then keeps the writer lock.
    virtual bool begin_task() = 0;
    /// Whether a task is due, or a timer must be set.
    virtual bool has_work_for_loop() = 0;
    /// A thread has finished its turn as the writer. Returns whether a task is due.
    virtual bool end_lead() = 0;
    /// On the executor.
    virtual void set_deadline() = 0;
    virtual std::shared_ptr<void> keep_alive() = 0;

protected:
    ~group_source() = default;
};

/* Runs the jobs that write a log's groups, on the loop's behalf or in a thread that waits.
 *
 *     append() --post--> write() --file job--> job_ended() --post--> waiters
 *                          ^_____________post_______/
 *
 * The next group is collected while one is in flight. write() runs after the completions of the
 * group before, so clients that append again when they are resumed share the next sync.
 *
 * If nobody is writing, a thread in a blocking append takes the collector's writer lock. It runs
 * the job itself, in lead(), and completes everybody whose records it wrote.
 *
 * Invariants:
 *   1. one group is in flight at a time;
 *   2. no new group is taken while one waits for space.
 */
template <class World>
class log_pump {
    using job = group_source::job;
    using duty = log_collector::duty;

public:
    log_pump(group_source& source, World const& world, asio::any_io_executor const& executor,
             log_collector& collector, completion_queue& completions)
        : source_(source),
          world_(world),
          executor_(executor),
          collector_(collector),
          completions_(completions),
          pause_(world)
    {
        if (runs_files_on_loop(world))
            files_on_loop_.emplace(world.blocking_files());
    }

    void listen(std::weak_ptr<log_listener> l) { listener_ = std::move(l); }

    void act(duty d)
    {
        if (d == duty::wake)
            run_on(executor_, writing(d));
        else if (d == duty::wake_behind)
            completions_.push(writing(d));
        else if (d == duty::wake_later)
            completions_.defer(writing(d));
    }
    void want_seal() { act(collector_.want_seal()); }

    /// Releases the writer lock.
    void give_back(bool wake_anyway)
    {
        auto const next = collector_.release(wake_anyway);
        if (next.thread)
            next.thread->wake();
        else
            act(next.duty);
    }

    /// A thread that waits writes for all, or finishes the group that the loop has begun.
    void lead()
    {
        auto fs = world_.blocking_files();
        auto const begun = std::exchange(offered_, {});
        std::optional<job> next;
        if (!begun && !report_.waits_for_space) {
            // Threads that the last group woke are about to append again, and may share this one.
            for (int i = 0; i != 16 && !collector_.others_are_in(); ++i)
                any_world::yield_thread();
            next = source_.take_group();
        }
        while (admit_some()) {
        }
        if (begun) {
            begun->run(fs);
            auto result = begun->take_result({});
            next = source_.job_ended(result, report_);
        }
        while (next || (report_.waits_for_space && (next = wait_here()))) {
            auto result = (*next)(fs);
            next = source_.job_ended(result, report_);
        }
        give_back(source_.end_lead());
    }

    /// Ends the pause of a group that waits for space.
    void cancel() { pause_.cancel(); }
    /// The context shuts down. A job that never ran must not keep the log's files and its lock.
    void detach() { offered_.reset(); }

private:
    auto writing(duty why)
    {
        return [this, why, alive = source_.keep_alive()] { write(why); };
    }

    // On the executor, whenever there may be something to do.
    void write(duty why)
    {
        if (!collector_.begin_pump(why))
            return; // The holder of the writer lock comes back here.
        if ((files_on_loop_ ? write_group_here() : write_group()) || source_.begin_task())
            return;
        give_back(false);
        source_.set_deadline();
    }

    // Keeps the writer lock if there was a group.
    bool write_group()
    {
        auto next = source_.take_group();
        if (!next)
            return false;
        submit(std::move(*next));
        admit();
        return true;
    }

    // The same if a file job would block the loop anyway. This saves two turns.
    bool write_group_here()
    {
        auto next = source_.take_group();
        if (!next)
            return false;
        admit();
        // As in a file job, an exception ends the process. The log could never finish this write.
        auto result = [&]() noexcept { return (*next)(*files_on_loop_); }();
        end_job(result);
        return true;
    }

    // Admits blocked appends piece by piece, so that the loop gets to its other work.
    void admit()
    {
        if (admit_some())
            run_on(executor_, [this, alive = source_.keep_alive()] { admit(); });
    }
    bool admit_some()
    {
        completion_batch at_once(completions_);
        bool const more = collector_.admit(at_once);
        at_once.post();
        return more;
    }

    void submit(job j)
    {
        BOOST_ASSERT(!offered_);
        auto const begun = offered_ = new_shared<offered_job>(std::move(j));
        world_.file_job(
            [begun](any_files& fs, error_code&) { begun->run(fs); },
            [this, alive = source_.keep_alive(), offer = collector_.offer()](error_code ec) {
                if (!collector_.reclaim(offer))
                    return source_.set_deadline(); // The job's timer must not keep the loop running.
                auto result = std::exchange(offered_, {})->take_result(ec);
                end_job(result);
            });
    }

    void end_job(write_result& result)
    {
        if (auto again = source_.job_ended(result, report_))
            return submit(std::move(*again));
        if (report_.waits_for_space)
            return wait_for_space();
        auto const report = std::exchange(report_, {});
        bool const writes = collector_.has_much() && write_group();
        // The listener's next appends share the next sync.
        if (auto const to = report.count != 0 || report.ec ? listener_.lock() : nullptr)
            to->written(report.ec, report.first, report.count);
        if (!writes)
            give_back(collector_.has_blocked() || source_.has_work_for_loop());
    }

    // Keeps the writer lock, so later groups wait too.
    void wait_for_space()
    {
        pause_.expires_after(pause_when_full);
        pause_.wait([this, alive = source_.keep_alive(), offer = collector_.offer()](error_code) {
            if (!collector_.reclaim(offer))
                return;
            if (auto again = source_.try_again())
                submit(std::move(*again));
        });
        if (auto const to = listener_.lock())
            to->postponed();
    }
    // The same for a thread that leads.
    std::optional<job> wait_here()
    {
        source_.sleep(pause_when_full);
        return source_.try_again();
    }

    static constexpr std::chrono::milliseconds pause_when_full{200};

    group_source& source_;
    World const& world_;
    asio::any_io_executor const& executor_;
    log_collector& collector_;
    completion_queue& completions_;
    any_world::timer pause_;
    std::optional<any_files> files_on_loop_; // Empty if file jobs run elsewhere.
    std::weak_ptr<log_listener> listener_;

    // Only the holder of the writer lock touches these.
    group_report report_;
    std::shared_ptr<offered_job> offered_; // Null unless the group is in a file job.
};

} // namespace perdure::detail

#endif
