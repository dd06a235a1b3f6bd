// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_LOOP_THREAD_HPP
#define PERDURE_WORLD_LOOP_THREAD_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/world/detail/caller_gate.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <stdexcept>
#include <thread>

namespace perdure {

/** An event loop with its own thread, for programs that have no Asio loop.
 *
 *      perdure::loop_thread loop;
 *      perdure::durable<counter, long> total(loop.get_executor(), {.directory = "total"});
 *      perdure::loop_thread::join_guard const joins(loop); // After the objects.
 *      total.async_open(asio::use_future).get();
 *      total.async_execute(1, asio::use_future).get(); // On any thread.
 *      total.async_close(asio::use_future).get();
 *
 *  Handlers without an executor run on this thread, so they must not wait for a future of the same
 *  loop. An exception that leaves a handler ends the process, as on any std::thread.
 *
 *  @par Thread safety  get_executor(): safe. join() and the destructor: one thread at a time, and
 *                      not the loop's.
 */
class loop_thread {
public:
    using executor_type = asio::io_context::executor_type; ///< It needs no strand.

    /// Ends a loop at the end of a scope, even after an exception. Declare it after the objects on
    /// that loop and before their first operation, so that none is destroyed while the loop uses it.
    class join_guard {
    public:
        /// The loop must outlive this object.
        [[nodiscard]] explicit join_guard(loop_thread& loop) noexcept : loop_(loop) {}
        join_guard(join_guard const&) = delete;
        join_guard& operator=(join_guard const&) = delete;
        /// Ends the loop as join() does, so it must not run on the loop's thread.
        ~join_guard() { loop_.end(); }

    private:
        loop_thread& loop_;
    };

    /// Starts the thread, which sleeps while the loop is idle.
    /// @throws std::system_error if the system has no thread left.
    loop_thread() = default;
    loop_thread(loop_thread const&) = delete;
    loop_thread& operator=(loop_thread const&) = delete;
    /// Ends the loop as join() does.
    ~loop_thread() { end(); }

    /// The executor to construct objects from.
    executor_type get_executor() const noexcept { return work_.get_executor(); }

    /** Runs the handlers that are ready, and then ends the loop and its thread. A second call does
     *  nothing. It waits for the current file operation, but not for open objects, so close them first.
     *
     *  The handlers of pending operations are destroyed without being called, so their futures throw
     *  std::future_error (broken_promise). Such a command may have taken effect. Other threads may
     *  keep starting the operations that docs/event_loop.md lists, which end in the same way at once.
     *  A log's blocking appends finish first, but stop waiting for disk space. Later ones fail with
     *  operation_aborted.
     *
     *  @throws std::logic_error on the loop's own thread.
     */
    void join()
    {
        if (get_executor().running_in_this_thread())
            throw std::logic_error("loop_thread::join: a handler cannot wait for its own loop; "
                                   "call it on another thread");
        end();
    }

private:
    struct context : asio::io_context {
        using asio::io_context::shutdown;
    };

    void end()
    {
        if (!thread_.joinable())
            return;
        asio::use_service<detail::gate_service>(static_cast<asio::execution_context&>(io_))
            .gate->close();
        asio::post(get_executor(), [this] { io_.stop(); });
        thread_.join();
        io_.shutdown(); // This destroys all handlers, and leaves executors valid.
    }

    context io_;
    asio::executor_work_guard<executor_type> work_{io_.get_executor()};
    std::thread thread_{[this] { io_.run(); }};
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
