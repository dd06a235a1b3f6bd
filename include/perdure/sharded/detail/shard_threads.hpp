// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_SHARD_THREADS_HPP
#define PERDURE_SHARDED_DETAIL_SHARD_THREADS_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/commands/skip_record.hpp>
#include <perdure/durable/detail/durable_types.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/detail/state_core.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_lender.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/error.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// One of sharded_options::threads, as the node's loop sees it. It borrows a thread of the system
/// while it has work.
template <class World>
struct shard_thread {
    World world; ///< Its file jobs run one at a time, and apart from all others.
    std::size_t copies = 0;
    std::uint64_t backlog = 0; ///< The memory of the decided commands that wait in these copies.
};

/* Lends the state of one copy to its shard_thread. state_lender has the protocol.
 *
 * The thread applies stand-ins that it decodes from the log's records, because a caller may leave
 * and take its command along.
 *
 * Invariants:
 *   1. the thread touches the state only while it has the mutex of a run that is not recalled;
 *   2. a run ends at the first command that breaks or halts the state;
 *   3. the next run begins only when all results of the last one are reported.
 */
template <class World>
class thread_lender final : public state_lender {
public:
    /// `parts` own this object, and are not open yet.
    thread_lender(state_parts<durable_types>& parts, std::shared_ptr<shard_thread<World>> thread)
        : parts_(parts), core_(*parts.storage->host.core), thread_(std::move(thread))
    {
        ++thread_->copies;
        core_.begin_offers();
    }
    thread_lender(thread_lender const&) = delete;
    thread_lender& operator=(thread_lender const&) = delete;
    ~thread_lender() override { abandon(); }

    void lend() override
    {
        if (is_overloaded() || !parts_.state.may_lend())
            return;
        auto const r = new_shared<run>();
        core_.for_offered([&](std::span<decided_command const> batch) { return add(*r, batch); });
        if (std::ranges::all_of(r->tasks, [](task const& t) { return t.decided.record.empty(); }))
            return;
        BOOST_ASSERT(!running_ && !finished_);
        parts_.state.lend();
        core_.lend();
        running_ = r;
        lent_at_ = thread_->world.now();
        thread_->world.file_job(
            [this, r](auto&, error_code&) {
                std::lock_guard const lock(r->mutex);
                while (r->applied != r->tasks.size() && !r->is_recalled && perform(*r)) {
                }
            },
            [this, r](error_code) {
                if (r->is_recalled) // This object may be gone.
                    return;
                auto const owner = parts_.lifetime.lock();
                recall();
                parts_.storage->host.step();
            });
    }

    void recall() override
    {
        auto r = std::exchange(running_, nullptr);
        if (!r)
            return;
        r->is_recalled = true;
        std::unique_lock lock(r->mutex);
        auto const applied = r->applied;
        lock.unlock();
        parts_.state.take_back();
        core_.on_returned(applied);
        if (applied != 0)
            finished_ = std::move(r);
    }

    void before(std::span<decided_command const> batch) override
    {
        // The state notes a skip at once. Under overload the loop slows down, as without threads.
        auto const is_skip = [](auto const& c) { return skip_record_of(c.record).has_value(); };
        if (std::ranges::any_of(batch, is_skip) || (!batch.empty() && is_overloaded()))
            recall();
    }

    std::exception_ptr apply(decided_command const& c, any_command* own) override
    {
        if (!finished_)
            return parts_.storage->apply(c, own);
        auto const t = std::move(finished_->tasks[finished_->reported++]);
        BOOST_ASSERT(t.decided.at == c.at);
        bool const is_last = finished_->reported == finished_->applied;
        if (is_last && finished_->is_refused)
            parts_.halt_at(c, t.ec, finished_->reason);
        else if (!c.record.empty() && !(is_last && parts_.state.broken()))
            parts_.report_result(c.at, t.result_digest, t.ec, true, t.state_digest);
        if (is_last)
            finished_ = nullptr;
        if (own && !t.ec)
            parts_.codec.types.move_result(*t.stand_in, *own);
        if (own)
            own->conclude(t.ec);
        return t.thrown;
    }

    void on_step() override
    {
        if (thread_)
            thread_->backlog += core_.backlog() - std::exchange(backlog_, core_.backlog());
    }

    /// A command that hangs no longer stops the loop, so nothing else would show it.
    void add_problem(std::vector<health_problem>& all) const
    {
        auto const limit = 10 * parts_.options.log.stall_after;
        if (!running_ || limit.count() == 0)
            return;
        if (auto const waited = thread_->world.now() - lent_at_; waited >= limit)
            all.push_back({.kind = problem_kind::database_stalled,
                           .text = "has a thread that does not finish its commands",
                           .remedy = "look for a slow `apply`, in any shard of that thread",
                           .lasted = waited - limit});
    }

    void abandon() override
    {
        recall();
        if (auto const t = std::exchange(thread_, nullptr)) {
            --t->copies;
            t->backlog -= backlog_;
        }
    }

private:
    /// A follower's commands come at the leader's pace, and no memory_budget counts them here.
    static constexpr std::uint64_t backlog_max = 16 << 20;
    /// A longer run would delay the results of its first commands, and the thread's other copies.
    static constexpr std::size_t commands_a_run = 256;

    struct task {
        decided_command decided;
        std::unique_ptr<any_command> stand_in{}; ///< If a caller waits for the result.
        error_code ec{};
        std::exception_ptr thrown{};
        std::uint64_t result_digest = 0, state_digest = 0;
    };

    struct run {
        std::atomic<bool> is_recalled = false;
        std::mutex mutex; ///< The thread has it while it works, so that recall() can wait.
        std::vector<task> tasks;
        std::size_t applied = 0, reported = 0;
        bool is_refused = false; ///< The last applied task, for this reason.
        std::string reason;
    };

    bool is_overloaded() const { return thread_->backlog > backlog_max; }

    /// Takes all of the batch or nothing. Returns whether another one may follow.
    bool add(run& r, std::span<decided_command const> batch) const
    {
        auto const fits = [this](decided_command const& c) {
            return c.ec ||
                   (parts_.state.accepts_lent(c.at, c.record) && !(c.awaited && c.record.empty()));
        };
        if (!std::ranges::all_of(batch, fits))
            return false;
        for (auto const& c : batch)
            if (!c.ec)
                r.tasks.push_back({c});
        return r.tasks.size() < commands_a_run;
    }

    /// Applies the next task, on the thread. Returns whether another one may follow.
    bool perform(run& r) noexcept
    {
        auto& t = r.tasks[r.applied++];
        auto& state = parts_.state;
        char const* reason = "";
        error_code refused;
        bool continues = false;
        try {
            auto& command = command_for(t);
            continues =
                state.apply_lent(command, t.decided.at, t.decided.record, t.ec, reason, refused);
            t.thrown = state.thrown();
            if (continues && !t.decided.record.empty()) {
                t.result_digest = t.ec ? 0 : command.plain().digest();
                t.state_digest = state.digest();
            }
            if (refused)
                r.reason = reason;
        } catch (...) { // Not from `apply`: memory has run out, or State::digest has thrown.
            refused = code_of(std::current_exception(), errc::apply_threw);
            r.reason = "threw: " + text_of(std::current_exception());
            t.thrown = nullptr;
        }
        r.is_refused = refused.failed();
        if (refused)
            t.ec = refused;
        return continues && !refused;
    }

    any_command& command_for(task& t)
    {
        auto const& types = parts_.codec.types;
        if (t.decided.awaited) {
            t.stand_in.reset(types.new_command());
            t.stand_in->stands_in = true;
        }
        auto& command = t.stand_in ? *t.stand_in : spare_commands_(types, t.decided.record);
        command.archives = &archives_;
        return command;
    }

    // These belong to the loop.
    state_parts<durable_types>& parts_;
    state_core& core_;
    std::shared_ptr<shard_thread<World>> thread_; ///< Null after abandon().
    std::uint64_t backlog_ = 0;                   ///< This copy's part of the thread's.
    std::shared_ptr<run> running_;
    time_point lent_at_{};
    std::shared_ptr<run> finished_; ///< Until its last result is reported.

    // These belong to the thread. The loop encodes new commands with its own archives meanwhile.
    command_archives archives_;
    other_commands<durable_types> spare_commands_;
};

/// Divides a node's copies among its threads.
template <class World>
class shard_threads {
public:
    shard_threads(World world, std::uint32_t count) : world_(std::move(world)), count_(count) {}

    /// Gives a copy to the thread that has the fewest. A node has any subset of the shards, so their
    /// numbers would not spread evenly.
    void take(state_host& copy)
    {
        if (all_.size() < count_)
            all_.push_back(new_shared<shard_thread<World>>(shard_thread<World>{world_.apart()}));
        auto const& least = *std::ranges::min_element(all_, {}, &shard_thread<World>::copies);
        auto& parts = *copy.unopened_parts();
        auto lender = std::make_unique<thread_lender<World>>(parts, least);
        copy.add_problem_source([&own = *lender](std::vector<health_problem>& all) {
            own.add_problem(all);
            return true;
        });
        parts.lender = std::move(lender);
    }

private:
    World world_;
    std::uint32_t count_;
    std::vector<std::shared_ptr<shard_thread<World>>> all_;
};

} // namespace perdure::detail

#endif
