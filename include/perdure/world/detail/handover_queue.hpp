// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_HANDOVER_QUEUE_HPP
#define PERDURE_WORLD_DETAIL_HANDOVER_QUEUE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/cancellation_relay.hpp>
#include <perdure/world/detail/run_on.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>
#include <boost/assert.hpp>

#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <variant>

namespace perdure::detail {

/* The callers that wait for items which exist only once, such as events and messages.
 *
 * A waiter completes with a claim, and the item stays on a shelf. Just before the handler runs, the claim
 * takes the oldest item. If the wait was cancelled meanwhile, the next caller gets the claim instead. So
 * a lost race neither drops an item nor changes the order.
 *
 * Use it on the driver's executor. Claims end on their handlers' executors, so the shelf has a mutex.
 *
 * Invariant: each item on the shelf has one claim, or counts as unclaimed.
 */
template <class Item>
class handover_queue {
    struct shelf;

    class claim {
    public:
        claim() = default;
        explicit claim(std::shared_ptr<shelf> s) noexcept : shelf_(std::move(s)) {}
        claim(claim&&) noexcept = default;
        claim& operator=(claim&& other) noexcept
        {
            shelf_.swap(other.shelf_);
            return *this;
        }
        ~claim() { release(); }

        explicit operator bool() const noexcept { return shelf_ != nullptr; }

        Item take()
        {
            auto const s = std::exchange(shelf_, nullptr);
            std::scoped_lock const lock(s->mutex);
            BOOST_ASSERT(s->items.size() > s->unclaimed);
            auto item = std::move(s->items.front());
            s->items.pop_front();
            return item;
        }
        /// Leaves the item to another caller, who may be waiting already.
        void pass_on()
        {
            auto const s = release();
            run_on(s->executor, [s] {
                if (auto const all = s->waiters.lock())
                    serve(*all, s, [] { return std::optional<Item>(); });
            });
        }

    private:
        std::shared_ptr<shelf> release() noexcept
        {
            if (shelf_) {
                std::scoped_lock const lock(shelf_->mutex);
                ++shelf_->unclaimed;
            }
            return std::exchange(shelf_, nullptr);
        }

        std::shared_ptr<shelf> shelf_;
    };

    using queue = waiter_queue<void(error_code, claim)>;

public:
    /// For start_wait.
    using waiter_type = waiter<std::monostate, claim>;

    explicit handover_queue(asio::any_io_executor const& executor)
        : waiters_(std::make_shared<queue>(executor)),
          shelf_(std::make_shared<shelf>(executor, waiters_))
    {
    }

    /// Turns a handler of `void(error_code, Item)` into one for push(). Any thread may call it.
    template <class Handler>
    static auto claiming(Handler handler)
    {
        return with_interest(std::move(handler),
                             [](Handler&& h, caller_interest interest, error_code ec, claim c) {
                                 if (c && interest == caller_interest::withdrawn) {
                                     c.pass_on();
                                     ec = asio::error::operation_aborted;
                                 }
                                 std::move(h)(error_code(ec), c ? c.take() : Item());
                             });
    }

    bool has_waiters() const noexcept { return !waiters_->empty(); }

    /// Adds a result of claiming(). Call deliver() afterwards.
    template <class Handler>
    void push(Handler&& handler)
    {
        waiters_->push(std::forward<Handler>(handler));
    }

    /// Completes waiters while there are items. `next()` returns the driver's next item, if it has one.
    template <class Next>
    void deliver(Next next)
    {
        serve(*waiters_, shelf_, next);
    }

    /// The oldest item, for a caller that does not wait. Nothing if the waiters need all items.
    template <class Next>
    std::optional<Item> poll(Next next)
    {
        if (shelf_->is_empty())
            return next();
        auto c = claim_one(shelf_, next);
        return c ? std::optional(c.take()) : std::nullopt;
    }

    /// Precondition: has_waiters().
    void fail_front(error_code ec) { waiters_->complete_front(ec, claim()); }
    void fail_all(error_code ec)
    {
        while (has_waiters())
            fail_front(ec);
    }
    void cancel_all() { waiters_->cancel_all(); }

private:
    struct shelf {
        shelf(asio::any_io_executor e, std::weak_ptr<queue> w)
            : executor(std::move(e)), waiters(std::move(w))
        {
        }
        bool is_empty()
        {
            std::scoped_lock const lock(mutex);
            return items.empty();
        }

        asio::any_io_executor executor;
        std::weak_ptr<queue> waiters;
        std::mutex mutex; // Guards the following.
        std::deque<Item> items;
        std::size_t unclaimed = 0;
    };

    template <class Next>
    static claim claim_one(std::shared_ptr<shelf> const& s, Next& next)
    {
        if (std::scoped_lock const lock(s->mutex); s->unclaimed != 0) {
            --s->unclaimed;
            return claim(s);
        }
        auto item = next();
        if (!item)
            return {};
        std::scoped_lock const lock(s->mutex);
        s->items.push_back(std::move(*item));
        return claim(s);
    }

    template <class Next>
    static void serve(queue& all, std::shared_ptr<shelf> const& s, Next next)
    {
        while (!all.empty()) {
            auto c = claim_one(s, next);
            if (!c)
                return;
            all.complete_front(error_code(), std::move(c));
        }
    }

    std::shared_ptr<queue> waiters_;
    std::shared_ptr<shelf> shelf_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
