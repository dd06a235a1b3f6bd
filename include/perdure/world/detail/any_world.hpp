// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ANY_WORLD_HPP
#define PERDURE_WORLD_DETAIL_ANY_WORLD_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/time.hpp>
#include <perdure/world/detail/any_files.hpp>
#include <perdure/world/detail/initiation.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/deferred.hpp>

#include <chrono>
#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <type_traits>
#include <utility>

namespace perdure::detail {

class any_datagram_socket;
class any_stream;
class any_acceptor;

struct datagrams_inside;
struct streams_inside;

/// A pending operation of some World: its handler, with the handler's executor and cancellation
/// slot.
struct world_operation {
    asio::any_io_executor executor;
    asio::cancellation_slot slot;

    virtual ~world_operation() = default;
    /// The blocking side of a file job.
    virtual void run(any_files&, error_code&) {}
    /// Frees *this, then calls the handler.
    virtual void complete(error_code) = 0;
};

/// The handler of such an operation, of one type for all.
class world_completion {
public:
    /// Owns the operation from now on.
    world_completion(world_operation* o, asio::any_io_executor executor,
                     asio::cancellation_slot slot)
        : operation_(o)
    {
        o->executor = std::move(executor);
        o->slot = slot;
    }

    using executor_type = asio::any_io_executor;
    executor_type get_executor() const noexcept { return operation_->executor; }
    using cancellation_slot_type = asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept { return operation_->slot; }

    void operator()(error_code ec) { operation_.release()->complete(ec); }

private:
    std::unique_ptr<world_operation> operation_;
};

/// A timer of some World.
struct timer_inside {
    virtual ~timer_inside() = default;
    virtual void expires_at(time_point) = 0;
    virtual void expires_after(std::chrono::nanoseconds) = 0;
    virtual time_point expiry() const = 0;
    virtual void cancel() = 0;
    virtual void wait(world_completion) = 0;
};

/// Some World.
struct world_inside {
    virtual ~world_inside() = default;
    virtual time_point now() const = 0;
    virtual time_point now_with_suspend() const = 0;
    virtual std::uint64_t entropy() const = 0;
    virtual std::string process_name() const = 0;
    virtual any_files blocking_files() const = 0;
    /// The completion owns the operation, and is there as long as the job is.
    virtual void run_file_job(world_operation&, world_completion) const = 0;
    virtual std::unique_ptr<timer_inside> make_timer() const = 0;
    virtual bool lets_threads_wait() const = 0;
    /// Whether file jobs block the World's own executor, so that a driver may as well call them.
    virtual bool blocks_loop() const { return false; }
    /// The same World with independent file jobs; null if the World does not support that.
    virtual std::shared_ptr<world_inside const> apart() const = 0;
};

template <class Handler>
struct wait_operation final : world_operation {
    explicit wait_operation(Handler h) : handler(std::move(h)) {}
    void complete(error_code ec) override
    {
        Handler h = std::move(handler);
        delete this;
        std::move(h)(ec);
    }
    Handler handler;
};

/// Wraps the handler of a wait. A handler without an executor is called on `home`.
template <class Handler>
world_completion make_completion(Handler handler, asio::any_io_executor const& home)
{
    asio::any_io_executor executor = asio::get_associated_executor(handler, home);
    asio::cancellation_slot const slot = asio::get_associated_cancellation_slot(handler);
    return {new wait_operation(std::move(handler)), std::move(executor), slot};
}

template <class Job, class Handler>
struct job_operation final : world_operation {
    using result = std::invoke_result_t<Job&, any_files&, error_code&>;
    struct nothing {};
    using stored = std::conditional_t<std::is_void_v<result>, nothing, result>;

    job_operation(Job j, Handler h) : job(std::move(j)), handler(std::move(h)) {}
    void run(any_files& files, error_code& ec) override
    {
        if constexpr (std::is_void_v<result>)
            job(files, ec);
        else
            value = job(files, ec);
    }
    void complete(error_code ec) override
    {
        Handler h = std::move(handler);
        [[maybe_unused]] stored v = std::move(value);
        delete this;
        if constexpr (std::is_void_v<result>)
            std::move(h)(ec);
        else
            std::move(h)(ec, std::move(v));
    }

    Job job;
    Handler handler;
    [[no_unique_address]] stored value{};
};

template <class Result>
struct job_signature {
    using type = void(error_code, Result);
};
template <>
struct job_signature<void> {
    using type = void(error_code);
};

/** A type-erased World with time, entropy and files. Drivers run on it, so they are compiled once
 *  for all Worlds.
 *
 *  Models has_time, has_entropy and has_files, and has_datagrams and has_streams if it was made with them. Handlers keep
 *  their executor and cancellation slot; an operation takes its memory from the heap.
 *
 *  @par Thread safety  As that of the wrapped object.
 */
class any_world {
public:
    using executor_type = asio::any_io_executor;
    using files = any_files;       ///< See has_files.
    using stream = any_stream;     ///< See has_streams, and include any_streams.hpp.
    using acceptor = any_acceptor; ///< See has_streams, and include any_streams.hpp.
    using datagram_socket =
        any_datagram_socket; ///< See has_datagrams, and include any_datagrams.hpp.
    static constexpr bool blocks_threads = true; ///< See lets_threads_wait.
    /// Lets other threads run.
    static void yield_thread() noexcept { std::this_thread::yield(); }

    /// Wraps a type-erased World. Drivers use it for the World that they were given.
    any_world(executor_type executor, std::shared_ptr<detail::world_inside const> inside)
        : executor_(std::move(executor)), inside_(std::move(inside))
    {
    }

    executor_type get_executor() const noexcept { return executor_; }
    time_point now() const { return inside_->now(); } ///< See has_time.
    /// The clock for leases and other promises, because it counts the time that the machine sleeps.
    /// Compare it only with itself. It is now() if the wrapped World lacks has_suspend_clock.
    time_point now_with_suspend() const { return inside_->now_with_suspend(); }
    /// See has_entropy.
    std::uint64_t entropy() const { return inside_->entropy(); }
    /// The name for display; empty if the World has none.
    std::string process_name() const { return inside_->process_name(); }
    files blocking_files() const { return inside_->blocking_files(); }
    /// Whether the wrapped World models the concept blocks_threads.
    bool lets_threads_wait() const { return inside_->lets_threads_wait(); }
    /// The same World, whose file jobs do not delay other jobs; *this if the World does not support
    /// that.
    any_world apart() const
    {
        any_world result(*this);
        if (auto other = inside_->apart())
            result.inside_ = std::move(other);
        return result;
    }

    /// The same World with streams added. Only code that asks for streams compiles them; see
    /// detail::streams_of.
    any_world with(std::shared_ptr<detail::streams_inside const> streams) const
    {
        any_world result(*this);
        result.streams_ = std::move(streams);
        return result;
    }
    /// Null if the World was made without streams.
    std::shared_ptr<detail::streams_inside const> const& streams() const noexcept
    {
        return streams_;
    }

    /// The same World with datagrams added. Only code that asks for datagrams compiles them.
    any_world with(std::shared_ptr<detail::datagrams_inside const> datagrams) const
    {
        any_world result(*this);
        result.datagrams_ = std::move(datagrams);
        return result;
    }
    /// Null if the World was made without datagrams.
    std::shared_ptr<detail::datagrams_inside const> const& datagrams() const noexcept
    {
        return datagrams_;
    }

    /// See has_files.
    template <class Job, class Token = asio::deferred_t>
    [[nodiscard]] auto async_file_job(Job&& job, Token&& token = {}) const
    {
        using result = std::invoke_result_t<std::decay_t<Job>&, files&, error_code&>;
        using signature = typename detail::job_signature<result>::type;
        return asio::async_initiate<Token, signature>(
            detail::initiation(
                *this,
                [](auto handler, any_world const& w, std::decay_t<Job> j) {
                    executor_type const executor =
                        asio::get_associated_executor(handler, w.executor_);
                    auto const slot = asio::get_associated_cancellation_slot(handler);
                    w.start(new detail::job_operation(std::move(j), std::move(handler)), executor,
                            slot);
                }),
            token, std::forward<Job>(job));
    }

    /// async_file_job with a plain function, which is called on get_executor(). It costs the compiler a fifth of that.
    template <class Job, class Done>
    void file_job(Job job, Done done, asio::cancellation_slot slot = {}) const
    {
        start(new detail::job_operation(std::move(job), std::move(done)), executor_, slot);
    }

    /// See has_time.
    class timer {
    public:
        explicit timer(any_world const& w)
            : executor_(w.executor_), inside_(w.inside_->make_timer())
        {
        }
        executor_type get_executor() const noexcept { return executor_; }
        void expires_at(time_point at) { inside_->expires_at(at); }
        void expires_after(std::chrono::nanoseconds d) { inside_->expires_after(d); }
        time_point expiry() const { return inside_->expiry(); }
        void cancel() { inside_->cancel(); }

        template <class Token = asio::deferred_t>
        [[nodiscard]] auto async_wait(Token&& token = {})
        {
            return asio::async_initiate<Token, void(error_code)>(
                detail::initiation(this,
                                   [](auto handler, timer* t) {
                                       t->inside_->wait(detail::make_completion(std::move(handler),
                                                                                t->executor_));
                                   }),
                token);
        }
        /// async_wait with a plain function; see file_job.
        template <class Done>
        void wait(Done done)
        {
            inside_->wait({new detail::wait_operation(std::move(done)), executor_, {}});
        }

    private:
        executor_type executor_;
        std::unique_ptr<detail::timer_inside> inside_;
    };

private:
    // A template, because a derived World may have its own file jobs.
    template <std::same_as<any_world> World>
    friend bool runs_files_on_loop(World const& w)
    {
        return w.inside_->blocks_loop();
    }

    void start(detail::world_operation* o, executor_type const& e, asio::cancellation_slot s) const
    {
        inside_->run_file_job(*o, {o, e, s});
    }

    executor_type executor_;
    std::shared_ptr<detail::world_inside const> inside_;
    std::shared_ptr<detail::streams_inside const> streams_;
    std::shared_ptr<detail::datagrams_inside const> datagrams_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
