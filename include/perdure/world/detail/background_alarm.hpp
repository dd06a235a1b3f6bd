// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_BACKGROUND_ALARM_HPP
#define PERDURE_WORLD_DETAIL_BACKGROUND_ALARM_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/simulated_context.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/basic_waitable_timer.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace perdure::detail {

/* One wait that does not keep run() from returning. Destroying it drops the call.
 *
 * Asio counts every wait as work. So this class takes one off the scheduler's count, and puts it
 * back before Asio subtracts the wait. Executors such as strands do not offer that, so it names
 * the scheduler itself. A sleeping thread would avoid this, but would not survive a fork.
 *
 * Construct it in a handler, because the loop stops when the count reaches 0.
 */
class uncounted_wait {
public:
    uncounted_wait(asio::any_io_executor const& executor, std::chrono::nanoseconds time,
                   std::function<void()> f)
        : timer_(bare_executor{&asio::query(executor, asio::execution::context)},
                 after(clock::now(), time)),
          loan_(std::make_shared<loan>(*timer_.get_executor().context)),
          call_(std::make_shared<std::function<void()>>(std::move(f)))
    {
        timer_.async_wait([executor, lent = loan_, weak = std::weak_ptr(call_)](error_code ec) {
            lent->repay();
            if (!ec)
                run_on(executor, [weak] {
                    if (auto const call = weak.lock())
                        (*call)();
                });
        });
        loan_->scheduler.work_finished();
    }
    uncounted_wait(uncounted_wait const&) = delete;
    uncounted_wait& operator=(uncounted_wait const&) = delete;
    ~uncounted_wait() { loan_->repay(); }

private:
    using clock = std::chrono::steady_clock;

    /// It tracks no work, so the wait counts exactly once.
    struct bare_executor {
        asio::execution_context& query(asio::execution::context_t) const noexcept
        {
            return *context;
        }
        template <class F>
        void execute(F f) const
        {
            f();
        }
        bool operator==(bare_executor const&) const noexcept = default;

        asio::execution_context* context;
    };

    struct loan {
        explicit loan(asio::execution_context& context)
            : scheduler(asio::use_service<asio::detail::io_context_impl>(context))
        {
        }
        /// The timer's handler runs outside the strand. It must not return while the destructor is
        /// still repaying, or the count could reach 0.
        void repay()
        {
            std::lock_guard const lock(mutex);
            if (!std::exchange(is_repaid, true))
                scheduler.work_started();
        }

        asio::detail::io_context_impl& scheduler;
        std::mutex mutex;
        bool is_repaid = false;
    };

    asio::basic_waitable_timer<clock, asio::wait_traits<clock>, bare_executor> timer_;
    std::shared_ptr<loan> loan_;
    std::shared_ptr<std::function<void()>> call_;
};

/// An alarm that need not keep the loop running.
class background_alarm {
public:
    explicit background_alarm(any_world const& world) : world_(world), counted_(world) {}

    /// Calls `f()` after that time. Without `is_work`, run() may return before.
    void set(std::chrono::nanoseconds time, bool is_work, std::function<void()> f)
    {
        cancel();
        auto const executor = world_.get_executor();
        // A simulation runs for a given time, not until its work is done.
        if (is_work ||
            asio::has_service<simulated_context>(asio::query(executor, asio::execution::context)))
            counted_.set(after(world_.now(), time), std::move(f));
        else
            uncounted_.emplace(executor, executor, time, std::move(f));
    }
    void cancel()
    {
        counted_.cancel();
        uncounted_.reset();
    }

private:
    any_world world_;
    alarm<any_world> counted_;
    std::optional<attached<uncounted_wait>> uncounted_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
