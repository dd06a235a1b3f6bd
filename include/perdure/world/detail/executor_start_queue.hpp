// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_EXECUTOR_START_QUEUE_HPP
#define PERDURE_WORLD_DETAIL_EXECUTOR_START_QUEUE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/world/attachment.hpp>
#include <perdure/world/detail/caller_directory.hpp>
#include <perdure/world/detail/caller_gate.hpp>
#include <perdure/world/detail/entry_check.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/start_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>
#include <typeinfo>
#include <utility>

namespace perdure::detail {

/// The start_queue of a real executor. It has its own file, because it needs Asio's executors.
class executor_start_queue final : public start_queue,
                                   public std::enable_shared_from_this<executor_start_queue>,
                                   private context_attachment {
public:
    executor_start_queue(asio::any_io_executor executor, asio::execution_context& context)
        : context_attachment(context),
          executor_(std::move(executor)),
          gate_(asio::use_service<gate_service>(context).gate),
          has_ended_(!attached())
    {
        recognise<asio::io_context::executor_type>();
        recognise<asio::thread_pool::executor_type>();
        recognise<asio::strand<asio::io_context::executor_type>>();
        recognise<asio::strand<asio::thread_pool::executor_type>>();
        recognise<asio::strand<asio::any_io_executor>>();
    }

    // Clang 16 may keep a thread's identity if this is inlined into a coroutine.
    [[gnu::noinline]] turn enter() override
    {
        if (has_ended_)
            return turn::never;
        if (!runs_here_(target_)) {
            if (entries_.is_inside())
                return turn::nested;
            return gate_->enter() ? turn::later : turn::never;
        }
        start_all();
        return entries_.enter() ? turn::now : turn::nested;
    }
    void leave(turn t) noexcept override
    {
        if (t == turn::now)
            entries_.leave();
        else if (t == turn::later)
            gate_->leave();
    }

    void push(plain_function f) override
    {
        auto start = append([f = std::move(f), directory = caller_directory::current()]() mutable {
            caller_directory const as_then(directory);
            f();
        });
        // Only a dispatch finds out whether an executor of another type runs on this thread.
        (target_ ? run_on : dispatch_to)(executor_, std::move(start));
    }

    void send(plain_function f) override
    {
        if (!has_ended_ && !has_calls_ && runs_here_(target_))
            return f();
        auto start = append(std::move(f));
        gate_visit const visit(*gate_);
        if (has_ended_ || !visit)
            return;
        run_on(executor_, std::move(start));
    }

    void start_own() override
    {
        if (has_calls_)
            start_through(last_of(std::this_thread::get_id()));
    }
    void start_all() override
    {
        if (has_calls_)
            start_through(last_number_);
    }

private:
    struct call {
        plain_function start;
        std::uint64_t number;
        std::thread::id from;
    };

    /// An erased executor has no running_in_this_thread(), and a dispatch is too slow for each call.
    template <class Executor>
    void recognise() noexcept
    {
        if (executor_.target_type() != typeid(Executor))
            return;
        target_ = executor_.target<Executor>();
        runs_here_ = [](void const* e) {
            return static_cast<Executor const*>(e)->running_in_this_thread();
        };
    }

    /// Returns the function to post for this call.
    plain_function append(plain_function f)
    {
        std::lock_guard const lock(mutex_);
        auto const number = ++last_number_;
        calls_.push_back(call{std::move(f), number, std::this_thread::get_id()});
        has_calls_ = true;
        return [weak = weak_from_this(), number] {
            if (auto const self = weak.lock())
                self->start_through(number);
        };
    }

    /// 0 if no call of this thread is queued.
    std::uint64_t last_of(std::thread::id thread)
    {
        std::lock_guard const lock(mutex_);
        std::uint64_t last = 0;
        for (auto const& c : calls_)
            if (c.from == thread)
                last = c.number;
        return last;
    }

    /// Empty if no call up to this number is left.
    plain_function take(std::uint64_t last)
    {
        std::lock_guard const lock(mutex_);
        if (calls_.empty() || calls_.front().number > last)
            return {};
        auto f = std::move(calls_.front().start);
        calls_.pop_front();
        has_calls_ = !calls_.empty();
        return f;
    }

    void start_through(std::uint64_t last)
    {
        if (entries_.is_inside())
            return;
        auto const self = shared_from_this(); // A query may destroy the object.
        while (auto start = take(last)) {
            entry_check::scope const inside(entries_);
            start();
        }
    }

    void detach() noexcept override
    {
        has_ended_ = true;
        auto const self = weak_from_this().lock(); // A call may own the engine that owns this.
        while (take(last_number_)) {
        }
    }

    asio::any_io_executor const executor_;
    void const* target_ = nullptr; ///< Inside executor_. Null if its type was not recognised.
    bool (*runs_here_)(void const*) = [](void const*) { return false; };
    std::shared_ptr<caller_gate> const gate_;
    std::atomic<bool> has_ended_;
    entry_check entries_;

    std::mutex mutex_; ///< For changes of the members below.
    fifo<call> calls_;
    std::atomic<bool> has_calls_{false};
    std::atomic<std::uint64_t> last_number_{0};
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
