// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_RUNNER_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_RUNNER_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/wal/detail/recover/opening_error.hpp>
#include <perdure/wal/detail/write/log_callers.hpp>
#include <perdure/wal/detail/write/log_core.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/detail/write/log_files.hpp>
#include <perdure/wal/detail/write/log_pump.hpp>
#include <perdure/wal/detail/write/log_replay.hpp>
#include <perdure/wal/detail/write/log_timers.hpp>
#include <perdure/world/attachment.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A log on a World: log_core decides, and this class acts.
 *
 *     log_callers --> log_collector --> log_pump --> take_group() --> group_job --> job_ended()
 *
 * It alone has the log's lock, and never holds it for input or output. A private function that
 * needs the lock takes it as its first argument. Rare calls are not virtual, so only programs that
 * make them compile them.
 *
 * Invariants (check_invariants):
 *   1. an open log that writes has its files;
 *   2. a close waits only while the log opens or closes;
 *   3. no trim or cut waits for a log that has failed;
 *   4. a waiter succeeds only once its record is as durable as it asked for (are_served).
 */
template <class World>
class log_runner final : public log_engine,
                         public context_attachment,
                         public std::enable_shared_from_this<log_runner<World>>,
                         group_source {
    using status = log_core::status;
    using task = log_core::task;
    using outcome = log_core::outcome;
    using duty = log_collector::duty;
    using guard = std::lock_guard<std::mutex>;

    /// The steps of an opening that one file job does.
    enum class opening_steps : std::uint8_t { both, read, write };

public:
    log_runner(World world, wal_options options)
        : context_attachment(asio::query(world.get_executor(), asio::execution::context)),
          world_(std::move(world)),
          executor_(world_.get_executor()),
          options_(std::move(options))
    {
        if (options_.owner.empty())
            options_.owner = world_.process_name();
    }
    static log_runner& of(log_engine& engine) noexcept { return static_cast<log_runner&>(engine); }

    // -- opening and closing

    void defer_writing() override { first_steps_ = opening_steps::read; }
    void drop_uncertain() override { disk_->drop_uncertain(); }
    void open(open_handler handler, asio::any_io_executor ex) override
    {
        run_opening(first_steps_, std::move(handler), std::move(ex));
    }
    void begin_writing(open_handler handler, asio::any_io_executor ex) override
    {
        run_opening(opening_steps::write, std::move(handler), std::move(ex));
    }
    recovery_report open_blocking(error_code& ec)
    {
        for (;;) {
            ec = begin_opening(opening_steps::both);
            if (ec)
                return {};
            auto opening = opening_job(opening_steps::both);
            auto files = world_.blocking_files();
            auto const ending = ending_owners::last(directory());
            auto found = opening(files, ec);
            auto report = opened(opening_steps::both, ec, std::move(found));
            if (!ec)
                retain_after_opening();
            // A log of this process that was destroyed may still end on the disk.
            if (ec != errc::locked || ending == 0 || !world_.lets_threads_wait() ||
                !ending_owners::wait(directory(), ending, std::chrono::seconds(10)))
                return report;
        }
    }

    void close(plain_handler handler, asio::any_io_executor ex) override
    {
        completion_batch at_once(*completions_);
        {
            guard const lock(mutex_);
            plain_waiter w{std::move(handler), std::move(ex)};
            if (auto const ec = core_.begin_closing())
                return finish(w, ec);
            closers_.push_back(std::move(w));
            begin_closing(lock, at_once);
        }
        at_once.post();
    }

    void abandon() override
    {
        completion_batch at_once(*completions_);
        {
            guard const lock(mutex_);
            is_stopped_ = true;
            core_.closed();
            collector_.refuse(asio::error::operation_aborted, at_once);
            collector_.cancel_in_flight(at_once);
            for (auto* const waiters : {&closers_, &trims_, &cuts_})
                finish(*waiters, asio::error::operation_aborted);
            if (disk_)
                disk_->end(options_.directory);
            disk_.reset();
        }
        at_once.post();
        readers_.cancel_all();
        timers_.cancel();
        pump_.cancel();
    }

    // -- appending

    void listen(std::weak_ptr<log_listener> l) override { pump_.listen(std::move(l)); }
    void set_witness(std::shared_ptr<log_witness> w) override
    {
        guard const lock(mutex_);
        if (disk_)
            disk_->witness = std::move(w);
    }
    void note_rarely() override
    {
        guard const lock(mutex_);
        core_.note_rarely();
    }
    void append(record_list records, error_code& ec) override
    {
        log_waiter nobody;
        completion_batch at_once(*completions_);
        pump_.act(collector_.append(records, nobody, at_once, ec));
    }
    bool append_in_place(record_source const& records) override
    {
        auto const next = collector_.append_in_place(records);
        if (next)
            pump_.act(*next);
        return next.has_value();
    }
    void append(record_list records, log_waiter& waiter)
    {
        callers_.wait_on_loop(waiter, appending(records));
    }
    position append_blocking(record_list records, durability how, error_code& ec)
    {
        return callers_.wait_here(how, 0, ec, appending(records));
    }
    void wait_durable(log_waiter& waiter) { callers_.wait_on_loop(waiter, until_durable()); }
    void wait_durable_blocking(position at, error_code& ec)
    {
        // Records stay durable after the loop's end.
        if (auto const known = locked()->answer(at, collector_.next()))
            ec = *known;
        else
            callers_.wait_here(durability::disk, at, ec, until_durable());
    }

    // -- a full disk

    void release_spare() override
    {
        guard const lock(mutex_);
        if (core_.refusal())
            return;
        world_.file_job(
            [disk = disk_](any_files& fs, error_code& ec) mutable {
                std::exchange(disk, {})->release_spare(fs, ec);
            },
            [](error_code) {});
    }
    void keep_last_space() override
    {
        guard const lock(mutex_);
        core_.space().keep_last_space();
    }
    void use_last_space() override
    {
        guard const lock(mutex_);
        core_.space().use_last_space();
    }
    void share_volume(std::optional<saved_snapshots> const& saved) override
    {
        guard const lock(mutex_);
        core_.space().share_volume(saved);
        if (core_.space().is_waiting()) // The new share may have room for the group.
            pump_.cancel();
    }
    void stop_waiting_for_space() override { stop_waiting_for_space(guard(mutex_)); }

    // -- trimming and cutting

    void trim(position up_to, plain_handler handler, asio::any_io_executor ex) override
    {
        guard const lock(mutex_);
        plain_waiter w{std::move(handler), std::move(ex)};
        await_removal(lock, w, core_.trim(up_to));
    }
    void trim_after_look(position up_to, plain_handler handler, asio::any_io_executor ex)
    {
        guard const lock(mutex_);
        plain_waiter w{std::move(handler), std::move(ex)};
        if (auto const ec = core_.refusal())
            return finish(w, ec);
        auto const gate = core_.close_gate();
        if (auto const ec = core_.trim(up_to)) {
            core_.open_gate(gate);
            return finish(w, ec);
        }
        ++looking_trims_;
        look(lock, gate, [this, w = std::move(w)](guard const& again, error_code ec) mutable {
            --looking_trims_;
            if (!core_.writes())
                return finish(w, is_stopped_ ? asio::error::operation_aborted : core_.refusal());
            await_removal(again, w, ec);
            if (core_.is(status::closing))
                pump_.want_seal();
        });
    }
    std::vector<consumer_status> consumers()
    {
        guard const lock(mutex_);
        if (!core_.consumers().is_watching())
            look_again(lock);
        auto const& log = core_.writing();
        return core_.consumers().all(log.chain(), log.durable(), world_.now());
    }

    log_holds::id hold(position from, std::string who, error_code& ec) override
    {
        guard const lock(mutex_);
        ec = core_.refusal_to_hold(from, collector_.next());
        return ec ? 0 : core_.hold(from, std::move(who));
    }
    void move_hold(log_holds::id n, position from) override
    {
        guard const lock(mutex_);
        core_.move_hold(n, from);
        seal_if_trimmed(lock);
    }
    void release(log_holds::id n) override
    {
        guard const lock(mutex_);
        core_.release(n);
        seal_if_trimmed(lock);
    }

    void truncate(position last, plain_handler handler, asio::any_io_executor ex)
    {
        guard const lock(mutex_);
        plain_waiter w{std::move(handler), std::move(ex), last};
        if (auto const ec = core_.refusal_to_cut(last))
            return finish(w, ec);
        begin_cut_ = &log_runner::begin_cut;
        cuts_.push_back(std::move(w));
        // Earlier appends are written before the cut, and later ones after it.
        collector_.pause();
        pump_.want_seal();
    }

    // -- queries

    /// The core for reading, locked until the end of the expression.
    struct locked_core {
        guard lock;
        log_core const* core;
        log_core const* operator->() const noexcept { return core; }
    };
    locked_core locked() const { return {guard(mutex_), &core_}; }

    World const& world() const noexcept { return world_; }
    wal_options const& options() const noexcept { return options_; }
    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string const& directory() const noexcept override { return options_.directory; }
    /// Whether the log's owner is gone.
    bool is_stopped() const noexcept { return is_stopped_; }
    bool is_open() const override { return locked()->is_open(); }
    wal_format::log_id id() const override { return locked()->writing().id(); }
    position front() const override { return locked()->keeping().first(); }
    position next() const override { return collector_.next(); }
    position durable() const override { return locked()->writing().durable(); }
    /// A copy.
    std::vector<chain_segment> chain() const { return locked()->writing().chain(); }
    std::uint64_t newest_segment() const override
    {
        auto const core = locked();
        return core->writing().chain().empty() ? 0 : core->writing().active().header.sequence;
    }
    wal_counters counters() const override { return locked()->writing().counters(); }
    latency_histogram sync_times() const override { return locked()->sync_times(); }
    std::set<std::uint32_t> needed_keys() const override
    {
        std::set<std::uint32_t> ids;
        auto const add = [&ids](wal_format::segment_header const& h) {
            if (h.encryption != wal_format::encryption_kind::none)
                ids.insert(h.key_id);
        };
        auto const core = locked();
        for (auto const& segment : core->writing().chain())
            add(segment.header);
        add(core->writing().next_header());
        return ids;
    }
    error_code failure() const override { return locked()->cause(); }
    std::optional<wal_event> trouble() const override { return locked()->trouble(world_.now()); }
    std::vector<std::string> stuck_consumers() const override
    {
        return locked()->consumers().stuck();
    }
    position trim_wanted() const override { return locked()->keeping().wanted(); }
    bool is_full() const override { return locked()->space().is_waiting(); }

    // -- reading

    void replay(position from, std::unique_ptr<record_visitor> visitor, position_handler handler,
                asio::any_io_executor ex) override
    {
        new_shared<log_replay<log_runner>>(this->shared_from_this(), from, std::move(visitor),
                                           std::move(handler), std::move(ex))
            ->start();
    }
    /// Between the steps of an opening: the source of the records that chain() lacks. Else null.
    std::shared_ptr<log_reading<any_files>> unwritten() const
    {
        guard const lock(mutex_);
        return core_.is_between_steps() ? disk_->reading() : nullptr;
    }
    bool refuses_to_read(position from, error_code& ec) const
    {
        ec = locked()->refusal_to_read(from, collector_.next());
        return ec.failed();
    }

    /// These two as in log_view.
    waiter_queue<void(error_code)>& readers() noexcept { return readers_; }
    void check_readers(position known, std::size_t known_cuts)
    {
        guard const lock(mutex_);
        are_readers_told_ = false;
        if (auto const ec = core_.news(known, known_cuts))
            readers_.complete_all(*ec);
        else
            retry_for_readers(lock);
    }

private:
    // -- waiting

    auto appending(record_list records)
    {
        return [this, records](log_waiter& w, completion_batch& at_once) {
            return collector_.append(records, w, at_once);
        };
    }
    auto until_durable()
    {
        return [this](log_waiter& w, completion_batch& at_once) {
            guard const lock(mutex_);
            auto const at = w.at;
            auto const ec = core_.answer(at, collector_.next());
            if (!ec)
                return collector_.wait(std::move(w));
            at_once.add(std::move(w), *ec, at);
            return duty::none;
        };
    }

    // -- opening

    // Returns why the steps cannot begin.
    error_code begin_opening(opening_steps steps)
    {
        guard const lock(mutex_);
        return steps == opening_steps::write ? core_.begin_writing() : core_.begin_opening();
    }

    // It runs as a file job, or on the calling thread.
    auto opening_job(opening_steps steps)
    {
        guard const lock(mutex_);
        opening_entropy entropy;
        if (steps != opening_steps::write) {
            auto places = world_.blocking_files();
            options_.directory = absolute_path(places, options_.directory);
            entropy = {{world_.entropy(), world_.entropy()}, world_.entropy()};
        }
        return [shared = disk_, options = options_, entropy, steps, now = now_ms(),
                look = core_.request_look()](any_files& fs, error_code& ec) mutable {
            auto const disk = std::exchange(shared, {});
            if (steps == opening_steps::read)
                return disk->read(fs, options, entropy, true, ec);
            auto log = steps == opening_steps::write ? disk->begin_writing(fs, now, ec)
                                                     : disk->open(fs, options, entropy, now, ec);
            look.start = {log.front - 1, log.log};
            if (!ec)
                look.run(fs);
            log.look = std::move(look);
            return log;
        };
    }

    void run_opening(opening_steps steps, open_handler handler, asio::any_io_executor ex)
    {
        if (auto const ec = begin_opening(steps))
            return run_on(ex, [handler = std::move(handler), ec]() mutable {
                handler(ec, recovery_report());
            });
        auto const slot = handler.cancellation_slot();
        auto done = [self = this->shared_from_this(), steps, handler = std::move(handler),
                     ex = std::move(ex)](error_code ec, opened_log found) mutable {
            auto report = self->opened(steps, ec, std::move(found));
            ec = opening_error(ec, self->directory(), report);
            dispatch_to(ex, [weak = self->weak_from_this(), handler = std::move(handler), ec,
                             report = std::move(report)]() mutable {
                handler(ec, std::move(report));
                if (auto const log = weak.lock(); log && !ec)
                    log->retain_after_opening();
            });
        };
        world_.file_job(opening_job(steps), std::move(done), slot);
    }

    recovery_report opened(opening_steps steps, error_code& ec, opened_log&& found)
    {
        completion_batch at_once(*completions_);
        {
            guard const lock(mutex_);
            if (!core_.is(status::opening))
                ec = asio::error::operation_aborted; // Destroyed meanwhile.
            else if (ec)
                core_.not_opened(steps != opening_steps::write);
            if (ec) {
                if (core_.is(status::closed))
                    disk_.reset(); // A job that was cancelled has not released the lock.
                finish(closers_, errc::closed);
                return std::move(found.report);
            }
            if (steps == opening_steps::read) {
                core_.read(found);
                collector_.expect(found.last + 1);
            } else {
                accept_appends(lock, found, at_once);
            }
            if (!closers_.empty())
                begin_closing(lock, at_once);
            PERDURE_COSTLY_ASSERT(check_invariants(lock) == 0);
        }
        at_once.post();
        set_deadline();
        return std::move(found.report);
    }

    void accept_appends(guard const& lock, opened_log& found, completion_batch& at_once)
    {
        core_.opened(found, world_.now());
        looked(lock, std::move(found.look));
        tell_owner(lock);
        tell_readers(lock);
        auto const& writing = core_.writing();
        collector_.open(writing.active().header, writing.written() + 1);
        if (core_.failure())
            return collector_.refuse(core_.failure(), at_once);
        if (!writing.is_begun())
            return;
        prepare_next_segment(lock, true);
        seal_if_trimmed(lock);
    }

    // Applies the retention once the program has had its turn to renew its holds. Any thread.
    void retain_after_opening()
    {
        if (options_.retention.empty())
            return;
        post([this] {
            guard const lock(mutex_);
            if (core_.refusal())
                return;
            core_.retain(now_ms());
            seal_if_trimmed(lock);
            post_expiry(lock);
        });
    }

    // -- closing and failing

    // Acts on a close that the core has accepted, unless it must wait for a job of the opening.
    void begin_closing(guard const& lock, completion_batch& at_once)
    {
        if (core_.is_between_steps()) {
            core_.not_opened(false);
            disk_.reset();
            return closed(lock, {});
        }
        if (core_.is(status::opening))
            return;
        stop_waiting_for_space(lock);
        collector_.close(errc::closed, at_once);
        if (core_.failure())
            closed(lock, options_.read_only ? error_code() : core_.failure());
        else
            pump_.want_seal();
    }

    // Precondition: all records are written.
    void write_footer(guard const& lock)
    {
        auto const footer = core_.plan_closing(world_.now(), now_ms());
        if (!footer) {
            disk_.reset();
            return closed(lock, errc::no_space);
        }
        world_.file_job(
            [disk = disk_, footer = *footer,
             used = core_.writing().active().used_bytes](any_files& fs, error_code& ec) mutable {
                disk->forget_loss(fs);
                std::exchange(disk, {})->close(used, footer, ec);
            },
            [self = this->shared_from_this()](error_code ec) {
                self->closed(guard(self->mutex_), ec);
            });
    }

    void closed(guard const& lock, error_code const& ec)
    {
        BOOST_ASSERT(core_.is(status::closing) || core_.is(status::closed));
        core_.closed();
        tell_readers(lock);
        if (core_.failure())
            disk_.reset();
        finish(closers_, ec);
        post([this] { set_deadline(); });
    }

    // Fails the log permanently, and with it all waiting operations.
    void fail(guard const& lock, error_code const& cause, completion_batch& done)
    {
        BOOST_ASSERT(core_.writes() || core_.is(status::closed));
        core_.fail(cause);
        auto const& ec = core_.failure();
        done.add(collector_.take_in_flight(), ec);
        collector_.refuse(ec, done);
        finish(trims_, ec);
        finish(cuts_, ec);
        tell_readers(lock);
        if (core_.is(status::closing))
            closed(lock, ec);
    }

    void detach() noexcept override
    {
        auto const keep = this->weak_from_this().lock();
        callers_.detach();
        pump_.detach();
        fifo<plain_waiter> abandoned[3]; // Destroyed without the lock.
        {
            guard const lock(mutex_);
            core_.closed();
            abandoned[0] = closers_.take_all();
            abandoned[1] = trims_.take_all();
            abandoned[2] = cuts_.take_all();
        }
        // In this order, or another thread's refused append would post during the shutdown.
        auto const completing = completions_->abandon();
        auto const waiters = collector_.abandon();
    }

    // -- writing groups: see group_source

    std::optional<job> take_group() override
    {
        completion_batch at_once(*completions_);
        std::optional<job> next;
        {
            guard const lock(mutex_);
            BOOST_ASSERT(!core_.is_working() && !(core_.writes() && core_.has_unfinished_group()));
            auto& taken = core_.in_flight();
            if (core_.writes() &&
                collector_.take(taken.group, taken.sync, core_.direct_offset(), at_once))
                next = plan(lock);
        }
        at_once.post();
        return next;
    }

    job plan(guard const& lock)
    {
        core_.in_flight().trims = trims_.size();
        auto const now = now_ms();
        job next{core_.plan(world_.now(), now), disk_};
        // The retention follows at once, and a program whose threads block may have no loop for a job.
        if (!options_.retention.empty() && (next.next || next.begins || is_expiry_due(lock, now)))
            next.look = new_shared<consumer_look>(core_.request_look());
        post_deadline(lock);
        return next;
    }

    std::optional<job> job_ended(write_result& result, group_report& report) override
    {
        completion_batch done(*completions_);
        waiter_list served;
        {
            guard const lock(mutex_);
            auto const became = core_.written(result, world_.now());
            if (result.look)
                looked(lock, std::move(*result.look));
            if (result.rotated || result.outcome == job_outcome::begun)
                segment_entered(lock);
            switch (became) {
            case outcome::again:
                if (result.synced) // The next write comes after the removal of segments.
                    synced(lock);
                return plan(lock);
            case outcome::written:
                served = group_written(lock, result.synced, result.look != nullptr);
                report = {{}, core_.in_flight().first, core_.in_flight().records};
                break;
            case outcome::no_space:
                if (answer_shortage(lock, result, report, done))
                    return plan(lock);
                break;
            case outcome::failed:
                fail(lock, result.cause, done);
                report.ec = core_.failure();
                break;
            case outcome::dropped:
                break;
            }
            report.waits_for_space = core_.space().is_waiting();
            tell_owner(lock);
            PERDURE_COSTLY_ASSERT(check_invariants(lock) == 0);
        }
        done.add(std::move(served), {});
        done.post();
        return std::nullopt;
    }

    // Returns the group's waiters.
    waiter_list group_written(guard const& lock, bool is_synced, bool has_looked)
    {
        if (is_synced)
            synced(lock);
        auto waiters = collector_.take_in_flight();
        PERDURE_COSTLY_ASSERT(are_served(lock, waiters));
        if (options_.retention.age_max.count() != 0) { // Records age even if no segment fills up.
            post_expiry(lock);
            if (core_.in_flight().records != 0 && has_looked) {
                core_.expire(now_ms());
                seal_if_trimmed(lock);
            }
        }
        if (core_.wants_smaller_next())
            prepare_next_segment(lock);
        return waiters;
    }

    void synced(guard const& lock)
    {
        tell_readers(lock);
        if (!core_.is(status::closed))
            remove_trimmed(lock);
    }

    // Returns whether to plan the group again at once.
    bool answer_shortage(guard const& lock, write_result const& result, group_report& report,
                         completion_batch& done)
    {
        if (auto const& removal = result.shortage.removal)
            segments_removed(lock, take_trims(lock), *removal, removal->failed());
        auto answer = core_.answer_shortage(result, world_.now(), now_ms());
        if (answer == space_answer::shrink)
            core_.shrink_next(world_.entropy(), now_ms());
        if (writes_at_once(answer))
            return true;
        if (!core_.has_trimmed())
            finish(trims_, {});
        if (answer == space_answer::refuse && !collector_.roll_back(core_.in_flight().first, done))
            answer = core_.space().answer_without_refusal();
        if (answer == space_answer::fail) {
            fail(lock, result.cause, done);
            report.ec = core_.failure();
            return false;
        }
        if (answer == space_answer::refuse) {
            finish(trims_, errc::no_space);
            report.ec = errc::no_space;
        }
        core_.not_written(answer, result.cause);
        return false;
    }

    std::optional<job> try_again() override
    {
        guard const lock(mutex_);
        if (!core_.writes())
            return std::nullopt;
        BOOST_ASSERT(core_.space().is_waiting() && !core_.is_working());
        if (callers_.is_joined()) // A join waits for those calls.
            core_.space().stop_waiting();
        return plan(lock);
    }
    void sleep(std::chrono::milliseconds pause) override
    {
        std::unique_lock lock(mutex_);
        if (core_.space().may_wait())
            stopped_waiting_.wait_for(lock, pause);
    }
    void stop_waiting_for_space(guard const&)
    {
        core_.space().stop_waiting();
        if (!core_.space().is_waiting())
            return;
        pump_.cancel();
        stopped_waiting_.notify_all();
    }

    task next_task(guard const&) const noexcept
    {
        auto const next = core_.next(!cuts_.empty());
        return next == task::close && looking_trims_ != 0 ? task::none : next;
    }
    bool begin_task() override
    {
        guard const lock(mutex_);
        auto const next = next_task(lock);
        if (next == task::cut)
            (this->*begin_cut_)(lock);
        else if (next == task::close)
            write_footer(lock);
        return next != task::none;
    }
    bool has_work_for_loop() override
    {
        guard const lock(mutex_);
        return next_task(lock) != task::none || timers_.is_deadline_outdated();
    }
    bool end_lead() override
    {
        guard const lock(mutex_);
        post_deadline(lock);
        // Only the loop closes and cuts, and the seal that should wake it may be in this group.
        return next_task(lock) != task::none;
    }
    std::shared_ptr<void> keep_alive() override { return this->shared_from_this(); }

    // -- segments

    // If that fails now, the switch to the segment tries again and reports the error.
    void prepare_next_segment(guard const&, bool is_opening = false)
    {
        auto const& header = core_.name_next(world_.entropy(), now_ms());
        world_.file_job(
            [disk = disk_, is_optional = is_opening && has_default_segments(options_), header,
             share = core_.space().share(core_.writing().chain(), 0)](any_files& fs,
                                                                      error_code& ec) mutable {
                auto const files = std::exchange(disk, {});
                if ((!is_optional ||
                     volume{files->free_space(fs)}.fits_spare(header.allocated_bytes)) &&
                    !files->exceeded_share(fs, header, share))
                    files->prepare(fs, header, ec);
            },
            [alive = this->shared_from_this()](error_code) {});
    }

    void segment_entered(guard const& lock)
    {
        tell_readers(lock);
        collector_.enter(core_.writing().active().header);
        if (core_.is(status::closed))
            return;
        core_.retain(now_ms());
        prepare_next_segment(lock);
        seal_if_trimmed(lock);
    }

    void seal_if_trimmed(guard const&)
    {
        if (core_.wants_removal())
            pump_.want_seal();
    }

    void await_removal(guard const&, plain_waiter& w, error_code const& ec)
    {
        if (ec || !(core_.has_trimmed() || removal_failed_))
            return finish(w, ec);
        trims_.push_back(std::move(w));
        pump_.want_seal();
    }

    // Takes the trims that the group in flight serves. Later ones wait for the next group.
    fifo<plain_waiter> take_trims(guard const&)
    {
        auto const count = (std::min)(std::exchange(core_.in_flight().trims, 0), trims_.size());
        fifo<plain_waiter> done;
        for (; done.size() != count; trims_.pop_front())
            done.push_back(std::move(trims_.front()));
        return done;
    }

    // Removes trimmed segments, once the group whose seal records the trim is durable.
    void remove_trimmed(guard const& lock)
    {
        auto done = take_trims(lock);
        auto gone = core_.take_trimmed();
        bool const is_due = removal_due_ && world_.now() >= *removal_due_;
        if (gone.empty() && done.empty() && !is_due)
            return;
        removal_due_.reset();
        world_.file_job(
            [disk = disk_, gone = std::move(gone)](any_files& fs, error_code& ec) mutable {
                return std::exchange(disk, {})->remove(fs, gone, ec);
            },
            [self = this->shared_from_this(), done = std::move(done)](error_code ec,
                                                                      bool left) mutable {
                self->segments_removed(guard(self->mutex_), std::move(done), ec, left);
            });
    }

    void segments_removed(guard const&, fifo<plain_waiter> trims, error_code const& ec,
                          bool has_left)
    {
        removal_failed_ = ec.failed();
        // A retention may free no other segment for a long time.
        if (has_left)
            removal_due_ = after(world_.now(), std::chrono::seconds(10));
        finish(trims, ec);
    }

    // -- consumers: see consumer_holds

    // Opens `gate` afterwards, and calls `then(lock, error)`.
    template <class Then>
    void look(guard const&, log_holds::id gate, Then then)
    {
        world_.file_job(
            [request = core_.request_look()](any_files& fs, error_code&) mutable {
                request.run(fs);
                return std::move(request);
            },
            [self = this->shared_from_this(), gate,
             then = std::move(then)](error_code ec, consumer_look found) mutable {
                guard const lock(self->mutex_);
                if (ec) { // The job has not run.
                    found = self->core_.request_look();
                    found.error = ec;
                }
                ec = found.error;
                self->looked(lock, std::move(found));
                self->core_.open_gate(gate);
                then(lock, ec);
            });
    }
    void look_again(guard const& lock, log_holds::id gate = 0)
    {
        if (!core_.is_open() || (gate == 0 && std::exchange(is_looking_, true)))
            return;
        look(lock, gate, [this, gate](guard const& again, error_code const&) {
            is_looking_ = is_looking_ && gate != 0;
            seal_if_trimmed(again);
        });
    }

    // Any thread.
    void looked(guard const&, consumer_look&& found)
    {
        if (core_.is(status::closed))
            return;
        for (auto const& c : core_.looked(std::move(found), world_.now()))
            post([this, event = wal_event{wal_event_kind::consumer_stuck,
                                          core_.writing().durable(),
                                          {},
                                          c.error,
                                          options_.directory,
                                          c.lag_bytes,
                                          c.name}] {
                if (!options_.on_event)
                    std::fprintf(stderr, "perdure: %s\n", to_string(event).c_str());
                else if (!locked()->is(status::closed))
                    options_.on_event(event);
            });
        if (core_.consumers().is_watching() && !std::exchange(is_look_due_, true))
            post([this] { set_look(guard(mutex_)); });
    }
    void set_look(guard const&)
    {
        if (!core_.is_open())
            return;
        timers_.set_look([weak = this->weak_from_this()] {
            if (auto const self = weak.lock()) {
                guard const lock(self->mutex_);
                self->is_look_due_ = false;
                self->look_again(lock);
            }
        });
    }

    // -- cutting off the end

    // With the writer lock too. All earlier appends are written.
    void begin_cut(guard const& lock)
    {
        BOOST_ASSERT(!cuts_.empty());
        error_code ec;
        auto cut = core_.plan_cut(cuts_.front().last, world_.now(), world_.entropy(), now_ms(), ec);
        if (!cut) {
            end_cut(lock, ec);
            return pump_.give_back(true);
        }
        world_.file_job(
            [disk = disk_, cut = std::move(*cut)](any_files& fs, error_code& e) mutable {
                std::exchange(disk, {})->truncate(fs, cut, e);
                return std::move(cut);
            },
            [self = this->shared_from_this()](error_code e, cut_plan done) {
                self->was_cut(e, std::move(done));
            });
    }

    void was_cut(error_code const& ec, cut_plan cut)
    {
        completion_batch done(*completions_);
        {
            guard const lock(mutex_);
            bool const failed = cut.failed;
            core_.cut(ec, std::move(cut), world_.now());
            if (core_.is(status::closed))
                return;
            if (failed) {
                fail(lock, ec, done);
            } else {
                if (!ec) {
                    tell_readers(lock);
                    prepare_next_segment(lock);
                    post_expiry(lock);
                }
                end_cut(lock, ec);
            }
            tell_owner(lock);
            PERDURE_COSTLY_ASSERT(check_invariants(lock) == 0);
        }
        done.post();
        pump_.give_back(true);
    }

    void end_cut(guard const&, error_code const& ec)
    {
        BOOST_ASSERT(!cuts_.empty());
        auto waiter = std::move(cuts_.front());
        cuts_.pop_front();
        collector_.resume(core_.writing().active().header, core_.writing().written() + 1);
        finish(waiter, ec);
    }

    // -- timers

    void post_deadline(guard const&)
    {
        if (timers_.must_post_deadline())
            post([this] { set_deadline(); });
    }
    void set_deadline() override
    {
        guard const lock(mutex_);
        timers_.set_deadline([this](time_point when) {
            return [weak = this->weak_from_this(), when](error_code ec) {
                if (auto const self = weak.lock(); self && !ec)
                    self->deadline_passed(when);
            };
        });
    }
    void deadline_passed(time_point when)
    {
        {
            guard const lock(mutex_);
            if (!timers_.take_deadline(when))
                return;
            bool const wants_seal = core_.timeout(world_.now());
            tell_owner(lock);
            if (wants_seal)
                return pump_.want_seal();
        }
        set_deadline();
    }

    void post_expiry(guard const&)
    {
        if (timers_.must_post_expiry())
            post([this] { set_expiry(guard(mutex_), false); });
    }
    void set_expiry(guard const&, bool has_rung)
    {
        timers_.set_expiry(options_.retention.age_max, now_ms(), has_rung,
                           [weak = this->weak_from_this()] {
                               if (auto const self = weak.lock())
                                   self->expire();
                           });
    }
    void expire()
    {
        guard const lock(mutex_);
        if (core_.refusal())
            return;
        auto const now = now_ms();
        if (is_expiry_due(lock, now)) {
            auto const gate = core_.close_gate();
            core_.expire(now);
            look_again(lock, gate);
        }
        if (core_.wants_removal() || is_expiry_due(lock, now))
            pump_.want_seal();
        set_expiry(lock, true);
    }
    bool is_expiry_due(guard const&, std::uint64_t now) const
    {
        auto const due = core_.next_expiry_ms();
        return due && *due <= now;
    }

    // On the executor. No append may come, so seals are tried while a reader waits for one.
    void retry_for_readers(guard const&)
    {
        if (!core_.has_unsynced_recovery() || readers_.empty())
            return;
        timers_.set_retry([weak = this->weak_from_this()](error_code ec) {
            if (auto const self = weak.lock(); self && !ec)
                self->seal_for_readers();
        });
    }
    void seal_for_readers()
    {
        guard const lock(mutex_);
        timers_.end_retry();
        if (core_.has_unsynced_recovery() && !readers_.empty() && !core_.is_working() &&
            !core_.space().is_waiting())
            pump_.want_seal();
        retry_for_readers(lock);
    }

    // -- helpers

    // The readers wait on the executor, and this may be another thread.
    void tell_readers(guard const&)
    {
        if (!std::exchange(are_readers_told_, true))
            post([this] { readers_.complete_all(error_code()); });
    }
    void tell_owner(guard const&)
    {
        for (auto& event : core_.take_events())
            post([this, event = std::move(event)] {
                if (!locked()->is(status::closed))
                    options_.on_event(event);
            });
    }
    template <class F>
    void post(F f)
    {
        run_on(executor_, [alive = this->shared_from_this(), f = std::move(f)] { f(); });
    }
    // 0 without a clock. The objects that the clock uses may be gone with the log's owner.
    std::uint64_t now_ms() const
    {
        return options_.unix_time_ms && !is_stopped_ ? options_.unix_time_ms() : 0;
    }

    // The number of the first invariant that does not hold, 0 if all do.
    int check_invariants(guard const&) const
    {
        if (core_.is(status::open) && core_.writes() && !disk_)
            return 1;
        if (!closers_.empty() && !core_.is(status::opening) && !core_.is(status::closing))
            return 2;
        return core_.failure() && !(trims_.empty() && cuts_.empty()) ? 3 : 0;
    }
    bool are_served(guard const&, waiter_list const& waiters) const
    {
        auto const& log = core_.writing();
        return waiters.all_of([&](log_waiter const& w) {
            return w.at <= (w.how == durability::disk ? log.durable() : log.written());
        });
    }

    // Any thread.
    World world_;
    asio::any_io_executor executor_;
    wal_options options_;
    // It may outlive *this.
    std::shared_ptr<completion_queue> completions_ = new_shared<completion_queue>(executor_);
    log_collector collector_{options_.waiting_bytes_max, options_.record_bytes_max,
                             options_.checksum};
    log_pump<World> pump_{*this, world_, executor_, collector_, *completions_};
    log_callers<World> callers_{*this, executor_, collector_, pump_, *completions_};
    std::atomic<bool> is_stopped_ = false;

    // Under the lock.
    mutable std::mutex mutex_;
    std::condition_variable stopped_waiting_;
    // Jobs share the files until they have run. So the directory is free after the last job, even if
    // the loop has not heard of its end.
    std::shared_ptr<log_files<typename World::files>> disk_ =
        new_shared<log_files<typename World::files>>(options_.directory, options_.packing);
    log_core core_{options_};
    log_timers<World> timers_{world_, core_};
    fifo<plain_waiter> closers_, trims_, cuts_;
    // Set with the first cut, so that only programs that cut compile it.
    void (log_runner::*begin_cut_)(guard const&) = nullptr;
    bool removal_failed_ = false;           // The next trim tries again, and reports the error.
    std::optional<time_point> removal_due_; // From then on, the next sync tries again too.
    std::size_t looking_trims_ = 0;         // They wait for a look, and a close waits for them.
    bool is_looking_ = false;               // A job of look_again() is under way, without a gate.
    bool is_look_due_ = false;              // The timer for the next one is set or posted.
    bool are_readers_told_ = true;          // No reader has begun to wait since the last news.

    // On the executor.
    opening_steps first_steps_ = opening_steps::both;
    waiter_queue<void(error_code)> readers_{executor_};
};

} // namespace perdure::detail

#endif
