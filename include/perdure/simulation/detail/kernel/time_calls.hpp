// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_TIME_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_TIME_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/callback.hpp>
#include <perdure/simulation/detail/kernel/descriptor.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <functional>
#include <memory>
#include <span>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <utility>

namespace perdure::simulation::detail::kernel {

/// At most 190 years, so that sums of times cannot overflow.
inline duration duration_of(timespec const& t)
{
    if (t.tv_sec < 0 || t.tv_nsec < 0 || t.tv_nsec >= 1'000'000'000)
        throw call_error{EINVAL};
    return std::chrono::seconds(std::min<std::time_t>(t.tv_sec, 6'000'000'000)) +
           duration(t.tv_nsec);
}
inline duration duration_of(timeval const& t)
{
    return duration_of(timespec{t.tv_sec, t.tv_usec * 1000});
}
inline timespec timespec_of(duration d)
{
    d = (std::max)(d, duration());
    return {d.count() / 1'000'000'000, d.count() % 1'000'000'000};
}
inline timeval timeval_of(duration d)
{
    auto const t = timespec_of(d);
    return {t.tv_sec, t.tv_nsec / 1000};
}

/// The clocks of processor time show the age of the process.
inline duration read_clock(process& p, clockid_t clock)
{
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
    case CLOCK_TAI:
        return p.wall_clock();
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_MONOTONIC_RAW:
        return p.now().time_since_epoch();
    case CLOCK_BOOTTIME:
        return p.life()->now_with_suspend().time_since_epoch();
    default:
        if (clock > CLOCK_BOOTTIME)
            throw call_error{EINVAL};
        return p.age();
    }
}

/// `t` is a time of `clock` if `absolute`, and else counts from now.
inline time_point deadline_of(process& p, timespec const& t, bool absolute = false,
                              clockid_t clock = CLOCK_MONOTONIC)
{
    return p.now() + (duration_of(t) - (absolute ? read_clock(p, clock) : duration()));
}
/// A null pointer means never.
inline deadline deadline_after(process& p, timespec const* t)
{
    return t ? deadline(deadline_of(p, *t)) : deadline();
}

/// Rings once, or again and again.
class interval_timer {
public:
    /// `ring` gets the number of intervals that have passed.
    interval_timer(process& p, std::function<void(std::uint64_t)> ring)
        : owner_(p), due_(p, [this, ring = std::move(ring)] {
              auto const repeats = interval_ != duration();
              auto const n = repeats ? 1 + (owner_.now() - at_) / interval_ : 1;
              if (repeats)
                  due_.set(at_ += n * interval_);
              ring(static_cast<std::uint64_t>(n));
          })
    {
    }

    /// An empty `first` stops it.
    void set(deadline first, duration interval)
    {
        interval_ = interval;
        if (first)
            due_.set(at_ = *first);
        else
            due_.cancel();
    }
    duration left() const { return due_.is_set() ? at_ - owner_.now() : duration(); }
    duration interval() const { return interval_; }

private:
    process& owner_;
    callback due_;
    time_point at_{};
    duration interval_{};
};

class timer_descriptor final : public descriptor {
public:
    timer_descriptor(process& p, clockid_t clock)
        : descriptor(p), clock_(clock), timer_(p, [this](std::uint64_t n) {
              expirations_ += n;
              changed();
          })
    {
    }

    unsigned ready() override { return expirations_ != 0 ? unsigned(EPOLLIN) : 0; }
    long read(std::span<std::byte> to, transfer&) override
    {
        if (to.size() < sizeof expirations_ || expirations_ == 0)
            return to.size() < sizeof expirations_ ? -EINVAL : -EAGAIN;
        auto const n = std::exchange(expirations_, 0);
        return static_cast<long>(copy_bytes(std::as_bytes(std::span(&n, 1)), to));
    }
    void set(itimerspec const& t, bool absolute)
    {
        auto const stops = duration_of(t.it_value) == duration();
        timer_.set(stops ? deadline() : deadline_of(owner, t.it_value, absolute, clock_),
                   duration_of(t.it_interval));
        expirations_ = 0;
    }
    itimerspec setting() const
    {
        return {timespec_of(timer_.interval()), timespec_of(timer_.left())};
    }

private:
    clockid_t clock_;
    interval_timer timer_;
    std::uint64_t expirations_ = 0;
};

namespace time_calls {

struct alarm_clock : interval_timer {
    explicit alarm_clock(process& p) : interval_timer(p, [&p](std::uint64_t) { p.send(SIGALRM); })
    {
    }
};

inline long clock_gettime(process& p, clockid_t clock, timespec* t)
{
    p.count_polling();
    *t = timespec_of(read_clock(p, clock));
    return 0;
}
inline long gettimeofday(process& p, timeval* t)
{
    p.count_polling();
    if (t)
        *t = timeval_of(p.wall_clock());
    return 0;
}
inline long time(process& p, std::time_t* t)
{
    timeval now{};
    gettimeofday(p, &now);
    return t ? *t = now.tv_sec : now.tv_sec;
}
inline long clock_nanosleep(process& p, clockid_t clock, int flags, timespec const* t,
                            timespec* left)
{
    // As on Linux, even the shortest sleep takes some time.
    auto const until = (std::max)(deadline_of(p, *t, (flags & TIMER_ABSTIME) != 0, clock),
                                  p.now() + std::chrono::microseconds(50));
    if (p.wait(nullptr, until) != waited::interrupted)
        return 0;
    if (left)
        *left = timespec_of(until - p.now());
    return -EINTR;
}
inline long nanosleep(process& p, timespec const* t, timespec* left)
{
    return clock_nanosleep(p, CLOCK_MONOTONIC, 0, t, left);
}

inline long timerfd_create(process& p, clockid_t clock, int flags)
{
    return add_descriptor(p, std::make_shared<timer_descriptor>(p, clock), flags);
}
inline long timerfd_gettime(process& p, int number, itimerspec* t)
{
    *t = get<timer_descriptor>(p, number)->setting();
    return 0;
}
inline long timerfd_settime(process& p, int number, int flags, itimerspec const* t, itimerspec* old)
{
    auto const timer = get<timer_descriptor>(p, number);
    auto const before = timer->setting();
    timer->set(*t, (flags & TFD_TIMER_ABSTIME) != 0);
    if (old)
        *old = before;
    return 0;
}

inline long setitimer(process& p, int which, itimerval const* t, itimerval* old)
{
    if (which != ITIMER_REAL)
        p.refuse("setitimer for processor time");
    auto& alarm = p.state<alarm_clock>();
    itimerval const before{timeval_of(alarm.interval()), timeval_of(alarm.left())};
    auto const first = t ? duration_of(t->it_value) : duration();
    if (first == duration())
        alarm.set({}, {});
    else
        alarm.set(p.now() + first, duration_of(t->it_interval));
    if (old)
        *old = before;
    return 0;
}
inline long alarm(process& p, unsigned seconds)
{
    itimerval const t{{}, {seconds, 0}};
    itimerval old{};
    setitimer(p, ITIMER_REAL, &t, &old);
    return old.it_value.tv_sec + (old.it_value.tv_usec != 0 ? 1 : 0);
}

inline void add_to(call_table& calls)
{
    calls.add(
        SYS_clock_getres, +[](process&, int, timespec* resolution) {
            if (resolution)
                *resolution = {0, 1};
            return 0L;
        });
    calls.add(SYS_clock_gettime, clock_gettime);
    calls.add(SYS_gettimeofday, gettimeofday);
    calls.add(SYS_time, time);
    calls.add(SYS_clock_nanosleep, clock_nanosleep);
    calls.add(SYS_nanosleep, nanosleep);
    calls.add(SYS_timerfd_create, timerfd_create);
    calls.add(SYS_timerfd_gettime, timerfd_gettime);
    calls.add(SYS_timerfd_settime, timerfd_settime);
    calls.add(SYS_setitimer, setitimer);
    calls.add(SYS_alarm, alarm);
}

} // namespace time_calls

} // namespace perdure::simulation::detail::kernel

#endif
