// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_STATE_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_STATE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/wal/detail/recover/opening_error.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/detail/write/log_expiry.hpp>
#include <perdure/wal/detail/write/log_pump.hpp>
#include <perdure/wal/detail/write/log_replay.hpp>
#include <perdure/wal/detail/write/log_watch.hpp>
#include <perdure/world/attachment.hpp>
#include <perdure/world/concepts.hpp>
#include <perdure/world/detail/caller_gate.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A log on a World: log_core decides, this has it done.
 *
 * Here is what all parts share, and who hands them their work. The parts are log_pump.hpp, log_watch.hpp, log_expiry.hpp, log_segments.hpp,
 * log_life.hpp, log_cutting.hpp, log_calls.hpp and log_replay.hpp.
 */
template <class World>
class log_state final : public log_engine,
                        public context_attachment,
                        public std::enable_shared_from_this<log_state<World>> {
    using status = log_core::status;

    World world_;
    asio::any_io_executor executor_;

public:
    log_state(World world, wal_options given)
        : context_attachment(asio::query(world.get_executor(), asio::execution::context)),
          world_(std::move(world)),
          executor_(world_.get_executor()),
          options(std::move(given))
    {
        if (options.owner.empty())
            options.owner = world_.process_name();
    }
    static log_state& of(log_engine& engine) noexcept { return static_cast<log_state&>(engine); }

    // -- opening and closing

    void defer_writing() override { first_steps_ = opening_steps::read; }
    void drop_uncertain() override { disk->drop_uncertain(); }
    void open(open_handler handler, asio::any_io_executor ex) override
    {
        run_opening(first_steps_, std::move(handler), std::move(ex));
    }
    void begin_writing(open_handler handler, asio::any_io_executor ex) override
    {
        run_opening(opening_steps::write, std::move(handler), std::move(ex));
    }
    /// Returns why the steps cannot begin.
    error_code begin_opening(opening_steps steps)
    {
        std::lock_guard lock(mutex);
        return steps == opening_steps::write ? core.begin_writing() : core.begin_opening();
    }

    void close(plain_handler handler, asio::any_io_executor ex) override
    {
        completion_batch at_once(*completions);
        std::unique_lock lock(mutex);
        plain_waiter w{std::move(handler), std::move(ex)};
        if (auto const ec = core.begin_closing())
            return finish(w, ec);
        closers.push_back(std::move(w));
        begin_closing_log(*this, at_once);
        lock.unlock();
        at_once.post();
    }

    void abandon() override
    {
        completion_batch at_once(*completions);
        {
            std::lock_guard lock(mutex);
            stopped_ = true;
            core.closed();
            collector.refuse(asio::error::operation_aborted, at_once);
            collector.cancel_flying(at_once);
            for (auto* const waiters : {&closers, &trims, &cuts})
                finish(*waiters, asio::error::operation_aborted);
            if (disk)
                disk->end(options.directory);
            disk.reset();
        }
        at_once.post();
        readers_.cancel_all();
        watch.cancel();
        expiry.cancel();
        pump.cancel();
    }

    // -- appending and reading

    void listen(std::weak_ptr<log_listener> l) override { pump.listen(std::move(l)); }
    void set_witness(std::shared_ptr<log_witness> w) override
    {
        std::lock_guard lock(mutex);
        if (disk)
            disk->witness = std::move(w);
    }
    void append(record_list records, error_code& ec) override
    {
        log_waiter nobody;
        completion_batch at_once(*completions);
        pump.act(collector.append(records, nobody, at_once, ec));
    }
    bool append_in_place(record_source const& records) override
    {
        auto const duty = collector.append_in_place(records);
        if (duty)
            pump.act(*duty);
        return duty.has_value();
    }
    void release_spare() override
    {
        std::lock_guard lock(mutex);
        if (core.refusal())
            return;
        world_.file_job(
            [shared = disk](any_files& fs, error_code& ec) mutable {
                std::exchange(shared, {})->release_spare(fs, ec);
            },
            [](error_code) {});
    }
    void keep_last_space() override
    {
        std::lock_guard lock(mutex);
        core.keep_last_space();
    }
    void use_last_space() override
    {
        std::lock_guard lock(mutex);
        core.use_last_space();
    }
    void stop_waiting_for_space() override
    {
        std::lock_guard lock(mutex);
        pump.stop_waiting_for_space();
    }

    void replay(position from, std::unique_ptr<record_visitor> visitor, position_handler handler,
                asio::any_io_executor ex) override
    {
        new_shared<log_replay<log_state>>(this->shared_from_this(), from, std::move(visitor),
                                          std::move(handler), std::move(ex))
            ->start();
    }

    // -- trimming

    void trim(position up_to, plain_handler handler, asio::any_io_executor ex) override
    {
        std::lock_guard lock(mutex);
        plain_waiter w{std::move(handler), std::move(ex)};
        if (auto const ec = core.trim(up_to); ec || !(core.wants_removal() || removal_failed))
            return finish(w, ec);
        trims.push_back(std::move(w));
        pump.want_seal();
    }

    log_holds::id hold(position from, std::string who, error_code& ec) override
    {
        std::lock_guard lock(mutex);
        ec = core.refusal_to_hold(from, collector.next());
        return ec ? 0 : core.hold(from, std::move(who));
    }
    void move_hold(log_holds::id n, position from) override
    {
        std::lock_guard lock(mutex);
        core.move_hold(n, from);
        seal_if_trimmed(*this);
    }
    void release(log_holds::id n) override
    {
        std::lock_guard lock(mutex);
        core.release(n);
        seal_if_trimmed(*this);
    }

    // -- queries

    /// The core, locked until the end of the expression.
    struct locked_core {
        std::lock_guard<std::mutex> lock;
        log_core const* core;
        log_core const* operator->() const noexcept { return core; }
    };
    locked_core locked() const { return {std::lock_guard(mutex), &core}; }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::string const& directory() const noexcept override { return options.directory; }
    bool is_open() const override { return locked()->is_open(); }
    wal_format::log_id id() const override { return locked()->writing().id(); }
    position front() const override { return locked()->keeping().front(); }
    position next() const override { return collector.next(); }
    position durable() const override { return locked()->writing().durable(); }
    std::uint64_t newest_segment() const override
    {
        auto const all = chain();
        return all.empty() ? 0 : all.back().header.sequence;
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
        auto const held = locked();
        for (auto const& segment : held->writing().chain())
            add(segment.header);
        add(held->writing().next_header());
        return ids;
    }
    error_code failure() const override { return locked()->cause(); }
    std::optional<wal_event> trouble() const override { return locked()->trouble(world_.now()); }
    position trim_wanted() const override { return locked()->keeping().wanted(); }
    bool is_full() const override
    {
        std::lock_guard lock(mutex);
        return pump.is_full();
    }

    // -- for those who read beside it

    World const& world() const noexcept { return world_; }
    log_packing const& packing() const noexcept { return options.packing; }
    /// Whether the log's owner is gone.
    bool is_stopped() const noexcept { return stopped_; }
    /// Between the steps of an opening: the source of the records that chain() lacks. Else null.
    std::shared_ptr<log_reading<any_files>> unwritten() const
    {
        std::lock_guard lock(mutex);
        return core.is_between_steps() ? disk->reading() : nullptr;
    }
    bool refuses_to_read(position from, error_code& ec) const
    {
        ec = locked()->refusal_to_read(from, collector.next());
        return ec.failed();
    }
    /// Copies.
    log_keeping keeping() const { return locked()->keeping(); }
    std::vector<chain_segment> chain() const { return locked()->writing().chain(); }

    waiter_queue<void(error_code)>& readers() noexcept { return readers_; }
    /// Completes the readers once more is on disk than `known`, or the log was cut more than `known_cuts` times.
    void check_readers(position known, std::size_t known_cuts)
    {
        std::lock_guard lock(mutex);
        read_ = false;
        if (auto const ec = core.news(known, known_cuts))
            readers_.complete_all(*ec);
        else
            watch.retry_for_readers();
    }
    /// Has all who wait for something to read look again.
    void wake_readers() { readers_.complete_all(error_code()); }

    // -- for its parts

    /// Under the lock. The readers wait on the executor, and this may be another thread.
    void tell_readers()
    {
        if (!std::exchange(read_, true))
            post([this] { wake_readers(); });
    }
    /// Under the lock.
    void tell_owner()
    {
        for (auto& event : core.take_events())
            post([this, event = std::move(event)] {
                if (!locked()->is(status::closed))
                    options.on_event(event);
            });
    }
    template <class F>
    void post(F f)
    {
        run_on(executor_, [alive = this->shared_from_this(), f = std::move(f)] { f(); });
    }
    /// 0 without a clock. The objects that the clock uses may be gone with the log's owner.
    std::uint64_t now_ms() const
    {
        return options.unix_time_ms && !stopped_ ? options.unix_time_ms() : 0;
    }

    wal_options options;
    log_watch<log_state> watch{*this};
    log_expiry<log_state> expiry{*this};
    log_pump<log_state> pump{*this};
    std::shared_ptr<completion_queue> completions =
        new_shared<completion_queue>(executor_); // May outlive *this.
    log_collector collector{options.waiting_bytes_max, options.record_bytes_max, options.checksum};
    // Other threads post to the loop, which Asio forbids during its shutdown. loop_thread::join closes
    // the first gate while the loop still runs, because a blocking call may wait for a cut.
    std::shared_ptr<caller_gate> const blocking_calls =
        asio::use_service<gate_service>(asio::query(executor_, asio::execution::context)).gate;
    caller_gate pump_posts;

    mutable std::mutex mutex; // Guards what follows.
    // What jobs work on. They share it until they have run: the directory is free when the last one has, whether or not
    // the loop has heard of it.
    std::shared_ptr<log_files<typename World::files>> disk =
        new_shared<log_files<typename World::files>>(options.directory, options.packing);
    log_core core{options};
    fifo<plain_waiter> closers, trims, cuts;
    bool removal_failed = false; // The next trim tries again, and reports the error.
    std::optional<time_point> removal_due; // From then on, the next sync tries again too.
    void (*cut)(log_state&) =
        nullptr; // Set with the first of `cuts`, so that only programs that cut compile it.

private:
    void run_opening(opening_steps steps, open_handler handler, asio::any_io_executor ex)
    {
        if (auto const ec = begin_opening(steps))
            return run_on(ex, [handler = std::move(handler), ec]() mutable {
                handler(ec, recovery_report());
            });
        auto const slot = handler.cancellation_slot();
        auto done = [self = this->shared_from_this(), steps, handler = std::move(handler),
                     ex = std::move(ex)](error_code ec, opened_log found) mutable {
            auto report = log_opened(*self, steps, ec, std::move(found));
            ec = opening_error(ec, self->options.directory, report);
            dispatch_to(ex, [weak = self->weak_from_this(), handler = std::move(handler), ec,
                             report = std::move(report)]() mutable {
                handler(ec, std::move(report));
                if (auto const log = weak.lock(); log && !ec)
                    retain_after_opening(*log);
            });
        };
        world_.file_job(log_opening_job(*this, steps), std::move(done), slot);
    }

    void detach() noexcept override
    {
        auto const keep = this->weak_from_this().lock();
        pump_posts.close();
        pump.detach();
        fifo<plain_waiter> abandoned[3]; // Destroyed without the lock.
        {
            std::lock_guard lock(mutex);
            core.closed();
            abandoned[0] = closers.take_all();
            abandoned[1] = trims.take_all();
            abandoned[2] = cuts.take_all();
        }
        // In this order, or another thread's refused append would post during the shutdown.
        auto const completing = completions->abandon();
        auto const waiters = collector.abandon();
    }

    opening_steps first_steps_ = opening_steps::both;
    std::atomic<bool> stopped_ = false; // The log's owner is gone.
    bool read_ = true; // Nobody has come to wait for something to read since they were told.

    waiter_queue<void(error_code)> readers_{
        executor_}; // Who follows the log. On the executor only.
};

} // namespace perdure::detail

#endif
