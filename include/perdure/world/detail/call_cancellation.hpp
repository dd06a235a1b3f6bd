// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CALL_CANCELLATION_HPP
#define PERDURE_WORLD_DETAIL_CALL_CANCELLATION_HPP

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>

namespace perdure::detail {

/// Lets another thread end the blocking calls of a client. Copies share the cancellation, but not
/// the grace. A default-constructed one is never cancelled.
class call_cancellation {
public:
    static call_cancellation make()
    {
        call_cancellation made;
        made.cancelled_at_ = std::make_shared<std::atomic<clock::time_point>>(never);
        return made;
    }

    /// Any thread may call it.
    void cancel() const noexcept
    {
        if (auto expected = never; cancelled_at_)
            cancelled_at_->compare_exchange_strong(expected, clock::now());
    }

    /// The later calls release a lock, so they get a few seconds after a cancellation. They get a
    /// moment even if their thread has come late.
    void begin_grace() noexcept { grace_began_ = clock::now(); }

    bool may_end_calls() const noexcept { return cancelled_at_ != nullptr; }
    bool ends_calls() const noexcept
    {
        constexpr std::chrono::milliseconds grace(3000), grace_min(500);
        auto const at = cancelled_at_ ? cancelled_at_->load() : never;
        return at != never && (grace_began_ == never ||
                               clock::now() >= (std::max)(at + grace, grace_began_ + grace_min));
    }

private:
    using clock = std::chrono::steady_clock;
    static constexpr clock::time_point never = (clock::time_point::max)();

    std::shared_ptr<std::atomic<clock::time_point>> cancelled_at_;
    clock::time_point grace_began_ = never;
};

} // namespace perdure::detail

#endif
