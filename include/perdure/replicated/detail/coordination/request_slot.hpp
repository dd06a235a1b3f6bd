// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_REQUEST_SLOT_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_REQUEST_SLOT_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <utility>

namespace perdure::detail {

/* A request's claim on a semaphore. The earliest deadline goes first, so urgent renewals and the
 * later requests of a call overtake new calls.
 *
 * Invariant: requests wait only while no slot is free.
 */
class request_slot {
    using queue = std::multimap<time_point, request_slot*>;

public:
    /// It is shared, because a loop that shuts down may destroy its owner before the requests.
    struct pool {
        explicit pool(std::size_t size) : unused(size) {}
        std::size_t unused;
        queue waiters;
    };

    request_slot(std::shared_ptr<pool> from, time_point deadline)
        : pool_(std::move(from)), is_granted_(pool_->unused != 0)
    {
        if (is_granted_)
            --pool_->unused;
        else
            place_ = pool_->waiters.emplace(deadline, this);
    }
    request_slot(request_slot const&) = delete;
    request_slot& operator=(request_slot const&) = delete;
    ~request_slot()
    {
        if (!is_granted_)
            pool_->waiters.erase(place_);
        else if (pool_->waiters.empty())
            ++pool_->unused;
        else
            pool_->waiters.begin()->second->grant();
    }

    bool is_granted() const noexcept { return is_granted_; }

    /// Waits until the slot is granted, at most until `latest`.
    asio::awaitable<void> wait(any_world const& world, time_point latest)
    {
        auto& timer = timer_.emplace(world);
        timer.expires_at(latest);
        error_code woken;
        while (!is_granted_ && world.now() < latest)
            co_await timer.async_wait(asio::redirect_error(asio::use_awaitable, woken));
    }

private:
    void grant()
    {
        pool_->waiters.erase(place_);
        is_granted_ = true;
        if (timer_)
            timer_->cancel();
    }

    std::shared_ptr<pool> pool_;
    bool is_granted_;
    queue::iterator place_{};
    std::optional<any_world::timer> timer_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
