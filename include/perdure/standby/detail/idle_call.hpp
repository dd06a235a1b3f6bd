// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_IDLE_CALL_HPP
#define PERDURE_STANDBY_DETAIL_IDLE_CALL_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>
#include <tuple>
#include <utility>

namespace perdure::detail {

/// Posts a function after a delay, unless it is destroyed before. It waits on a thread, because
/// each timer of Asio keeps the loop running. It must not outlive the executor's context.
class idle_call {
public:
    /// @throws std::system_error if no thread can be started.
    idle_call(asio::any_io_executor const& executor, std::chrono::nanoseconds delay,
              plain_function f)
    {
        [[maybe_unused]] quiet_thread const guard;
        wait_->thread = std::thread([w = wait_.get(), executor, delay, f = std::move(f)]() mutable {
            std::unique_lock lock(w->mutex);
            if (!w->changed.wait_for(lock, delay, [w] { return w->is_cancelled; }))
                run_on(executor, std::move(f));
        });
    }
    idle_call(idle_call const&) = delete;
    idle_call& operator=(idle_call const&) = delete;
    ~idle_call()
    {
        if (process_ != process_id()) { // The child of a fork lacks the thread.
            std::ignore = wait_.release();
            return;
        }
        {
            std::lock_guard const lock(wait_->mutex);
            wait_->is_cancelled = true;
        }
        wait_->changed.notify_one();
        wait_->thread.join();
    }

private:
    struct wait_state {
        std::mutex mutex;
        std::condition_variable changed;
        bool is_cancelled = false;
        std::thread thread;
    };

    std::unique_ptr<wait_state> wait_ = std::make_unique<wait_state>();
    int process_ = process_id();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
