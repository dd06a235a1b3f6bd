// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_ALARM_HPP
#define PERDURE_WORLD_DETAIL_ALARM_HPP

#include <perdure/error.hpp>
#include <perdure/time.hpp>

#include <cstdint>
#include <memory>
#include <utility>

namespace perdure::detail {

/// Converts a time of now_with_suspend() to the clock of timers, which may stand still during a
/// suspend. So a timer may ring late: a promise must read the clock, and never rely on a timer.
template <class World>
time_point timer_time(World const& world, time_point with_suspend)
{
    if (with_suspend == (time_point::max)())
        return with_suspend;
    auto const now = world.now_with_suspend();
    return with_suspend <= now ? world.now() : after(world.now(), with_suspend - now);
}

/// A timer for one thing at a time. If it is set anew, cancelled or destroyed, the earlier call is dropped, even if it is already queued.
template <class World>
class alarm {
public:
    explicit alarm(World const& world) : timer_(world) {}

    /// Calls `f()` at that time, on the World's executor.
    template <class F>
    void set(time_point at, F f)
    {
        setting_->at = at;
        timer_.expires_at(at);
        timer_.wait([weak = std::weak_ptr(setting_), number = ++setting_->number,
                     f = std::move(f)](error_code ec) mutable {
            auto const current = weak.lock();
            if (ec || !current || current->number != number)
                return;
            current->at = never;
            f();
        });
    }

    bool is_set() const noexcept { return setting_->at != never; }
    /// Whether it rings no later than `at`. Ringing early and finding nothing to do costs less than setting it for every event.
    bool rings_by(time_point at) const noexcept { return setting_->at <= at; }

    void cancel()
    {
        *setting_ = {never, setting_->number + 1};
        timer_.cancel();
    }

private:
    static constexpr time_point never = (time_point::max)();
    struct setting {
        time_point at = never;
        std::uint64_t number = 0;
    };

    typename World::timer timer_;
    std::shared_ptr<setting> setting_ =
        std::make_shared<setting>(); ///< A wait may outlive the alarm.
};

} // namespace perdure::detail

#endif
