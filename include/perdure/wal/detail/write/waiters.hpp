// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_WAITERS_HPP
#define PERDURE_WAL_DETAIL_WRITE_WAITERS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/waiting_word.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/operation_memory.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/cancellation_state.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/recycling_allocator.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/assert.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/// False if the handler accepts any fallback. One trial could be of the type of its own executor.
template <class Handler>
concept has_own_executor =
    !std::same_as<asio::associated_executor_t<Handler, asio::system_executor>, asio::system_executor> ||
    !std::same_as<asio::associated_executor_t<Handler, asio::any_io_executor>, asio::any_io_executor>;

/** A completion handler of any type, in memory of its associated allocator.
 *
 *  Unlike asio::any_completion_handler it forgets the handler's executor, which costs the compiler a fifth as much.
 */
template <class Signature>
class erased_handler;

template <class... Results>
class erased_handler<void(Results...)> {
public:
    erased_handler() = default;
    template <class Handler>
        requires(!std::same_as<Handler, erased_handler>)
    erased_handler(Handler handler)
        : kept_(&make_operation<kept_as<Handler>, recycled>(std::move(handler)))
    {
    }
    erased_handler(erased_handler&& other) noexcept : kept_(std::exchange(other.kept_, nullptr)) {}
    erased_handler& operator=(erased_handler other) noexcept
    {
        std::swap(kept_, other.kept_);
        return *this;
    }
    ~erased_handler()
    {
        if (kept_)
            kept_->destroy();
    }

    explicit operator bool() const noexcept { return kept_ != nullptr; }
    asio::cancellation_slot cancellation_slot() const noexcept
    {
        return kept_ ? kept_->cancellation.slot() : asio::cancellation_slot();
    }
    /// The call may destroy *this.
    void operator()(Results... results)
    {
        BOOST_ASSERT(kept_ && "a handler is called once");
        std::exchange(kept_, nullptr)->call(std::move(results)...);
    }

private:
    using recycled = asio::recycling_allocator<void>;

    struct kept {
        virtual void call(Results&&...) = 0; // frees *this first
        virtual void destroy() noexcept = 0;
        asio::cancellation_state cancellation;

    protected:
        ~kept() = default;
    };
    template <class Handler>
    struct kept_as final : kept {
        explicit kept_as(Handler&& h) : handler(std::move(h))
        {
            this->cancellation = asio::cancellation_state(
                asio::get_associated_cancellation_slot(handler), asio::enable_total_cancellation());
        }
        void call(Results&&... r) override
        {
            release_operation<recycled>(*this, handler)(std::move(r)...);
        }
        void destroy() noexcept override { release_operation<recycled>(*this, handler); }
        Handler handler;
    };

    kept* kept_ = nullptr;
};

/// Who asked a log for something but an append.
struct plain_waiter {
    erased_handler<void(error_code)> handler;
    asio::any_io_executor executor;
    position last = 0; ///< Of a cut.
};

/// A thread that waits inside a blocking call. It sleeps on its own word, so that waking it wakes no other.
class thread_waiter {
public:
    enum class word {
        lead, ///< The thread is to write the next group, for all.
        done,
    };

    /// Sleeps until told something: `lead` once each time, then `done` for good.
    word wait() noexcept
    {
        state_.wait(0, std::memory_order_acquire);
        return state_.fetch_and(~leads, std::memory_order_acquire) & leads ? word::lead : word::done;
    }
    /// It will lead, also if it is completed meanwhile. Call wake() next.
    void lead() noexcept { state_.fetch_or(leads, std::memory_order_release); }
    void wake() noexcept { state_.notify_all(); } // Uses the address only.
    /// The thread may return, and *this be gone, at any time from here on.
    void complete(error_code const& ec, position at) noexcept
    {
        BOOST_ASSERT((state_.load() & is_done) == 0 && "a thread is completed once");
        ec_ = ec;
        at_ = at;
        state_.fetch_or(is_done, std::memory_order_release);
        wake();
    }

    error_code const& ec() const noexcept { return ec_; }
    position at() const noexcept { return at_; }

private:
    static constexpr int leads = 1;
    static constexpr int is_done = 2;

    waiting_word<int> state_{0};
    error_code ec_;
    position at_ = 0;
};

/// Who waits for a position to be as durable as wanted: a handler or a thread.
struct log_waiter {
    using handler_type = erased_handler<void(error_code, position)>;

    /// While the record has no place in the log yet: the one that it must get, or 0 for any.
    position at = 0;
    durability how = durability::disk;
    std::uint64_t id = 0; ///< For its cancellation; 0 if it cannot be cancelled.
    handler_type handler;
    asio::any_io_executor executor; ///< The handler's; empty if it is the log's.
    thread_waiter* thread = nullptr;

    /// False if it was completed already.
    bool waits() const noexcept { return thread || handler; }
};

/** Waiters in order, in pieces that are never moved again: a list of many grows without a pause, and
 *  each piece is completed in one turn of the loop.
 */
class waiter_list {
public:
    /// With handlers of a few hundred nanoseconds, a piece takes some tens of microseconds.
    static constexpr std::size_t piece_size = 128;
    using piece = std::vector<log_waiter>;

    log_waiter& push_back(log_waiter&& w)
    {
        BOOST_ASSERT(!(w.thread && w.handler));
        if (pieces_.empty() || pieces_.back()->size() == piece_size) {
            pieces_.push_back(std::make_shared<piece>());
            pieces_.back()->reserve(piece_size);
        }
        threads_ = threads_ || w.thread;
        executors_ = executors_ || w.executor;
        return pieces_.back()->emplace_back(std::move(w));
    }
    bool has_threads() const noexcept { return threads_; }
    /// Whether a handler has an executor other than the log's.
    bool has_executors() const noexcept { return executors_; }
    bool empty() const noexcept { return pieces_.empty(); }
    std::size_t size() const noexcept
    {
        return empty() ? 0 : (pieces_.size() - 1) * piece_size + pieces_.back()->size();
    }
    void clear() noexcept { *this = {}; }

    template <class F>
    void for_each(F f)
    {
        for (auto const& p : pieces_)
            for (auto& w : *p)
                f(w);
    }
    template <class F>
    bool all_of(F f) const
    {
        for (auto const& p : pieces_)
            if (!std::all_of(p->begin(), p->end(), f))
                return false;
        return true;
    }
    fifo<std::shared_ptr<piece>>& pieces() noexcept { return pieces_; }

private:
    fifo<std::shared_ptr<piece>> pieces_;
    bool threads_ = false;
    bool executors_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
