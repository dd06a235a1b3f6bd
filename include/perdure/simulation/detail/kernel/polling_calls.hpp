// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_POLLING_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_POLLING_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/descriptor.hpp>
#include <perdure/simulation/detail/kernel/signal_calls.hpp>
#include <perdure/simulation/detail/kernel/time_calls.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <poll.h>
#include <span>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <vector>

namespace perdure::simulation::detail::kernel {

class epoll_set final : public descriptor {
public:
    using descriptor::descriptor;

    unsigned ready() override
    {
        return std::any_of(listed_.begin(), listed_.end(),
                           [](auto const& w) { return !w.expired() && events_of(*w.lock()) != 0; })
                   ? unsigned(EPOLLIN)
                   : 0;
    }
    void notice(std::shared_ptr<watch> const& w) override
    {
        if (events_of(*w) == 0)
            return;
        if (!std::exchange(w->is_listed, true))
            listed_.push_back(w);
        changed();
    }
    /// Reports the descriptors that have changed, and those still ready that were added without
    /// EPOLLET.
    long take(std::span<epoll_event> events)
    {
        std::size_t n = 0;
        for (auto left = listed_.size(); left != 0 && n != events.size(); --left) {
            auto const w = listed_.front().lock();
            listed_.pop_front();
            if (!w)
                continue;
            auto const found = events_of(*w);
            if (found != 0)
                events[n++] = {found, w->asked.data};
            if (found != 0 && (w->asked.events & EPOLLONESHOT) != 0)
                w->asked.events = 0;
            w->is_listed = found != 0 && (w->asked.events & EPOLLET) == 0;
            if (w->is_listed)
                listed_.push_back(w);
        }
        return static_cast<long>(n);
    }

private:
    static unsigned events_of(watch const& w) { return w.target->ready() & w.asked.events; }

    std::deque<std::weak_ptr<watch>> listed_;
};

/// epoll, poll and select.
namespace polling_calls {

/// Repeats `look()` whenever one of `descriptors` changes, until it finds something or time is up.
template <class Look>
long wait_for_events(process& p, std::span<void const* const> descriptors, deadline until,
                     Look look)
{
    p.count_polling();
    for (auto outcome = waited::woken;; outcome = p.wait(descriptors, until)) {
        if (auto const found = look(); found != 0 || (until && *until <= p.now()))
            return found;
        if (outcome == waited::interrupted)
            return -EINTR;
    }
}
inline deadline after_milliseconds(process& p, int n)
{
    return n < 0 ? deadline() : p.now() + std::chrono::milliseconds(n);
}

inline long epoll_create(process& p, int flags)
{
    return add_descriptor(p, std::make_shared<epoll_set>(p), flags);
}

inline long epoll_ctl(process& p, int set_number, int what, int number, epoll_event const* event)
{
    auto const set = get<epoll_set>(p, set_number);
    auto const target = get(p, number);
    if (target->is_file() || target == set)
        return target == set ? -EINVAL : -EPERM;
    auto& all = target->watches;
    auto w = std::find_if(all.begin(), all.end(), [&](auto const& other) {
        return other->number == number && other->set.lock() == set;
    });
    if (what != EPOLL_CTL_ADD && what != EPOLL_CTL_MOD && what != EPOLL_CTL_DEL)
        return -EINVAL;
    if ((what == EPOLL_CTL_ADD) != (w == all.end()))
        return what == EPOLL_CTL_ADD ? -EEXIST : -ENOENT;
    if (what == EPOLL_CTL_DEL) {
        all.erase(w);
        return 0;
    }
    if (what == EPOLL_CTL_ADD)
        w = all.insert(w, std::make_shared<descriptor::watch>(
                              descriptor::watch{set, target.get(), number, {}}));
    (*w)->asked = {event->events | EPOLLERR | EPOLLHUP, event->data};
    set->notice(*w);
    return 0;
}

inline long epoll_pwait(process& p, int number, epoll_event* events, int room, int milliseconds,
                        signal_set const* mask)
{
    auto const set = get<epoll_set>(p, number);
    if (room <= 0)
        return -EINVAL;
    block_during_call(p, mask);
    void const* const address = static_cast<descriptor*>(set.get());
    return wait_for_events(p, {&address, 1}, after_milliseconds(p, milliseconds), [&] {
        return set->take({events, static_cast<std::size_t>(room)});
    });
}
inline long epoll_wait(process& p, int number, epoll_event* events, int room, int milliseconds)
{
    return epoll_pwait(p, number, events, room, milliseconds, nullptr);
}

inline long poll_until(process& p, std::span<pollfd> all, deadline until)
{
    std::vector<void const*> descriptors;
    for (auto const& one : all)
        if (auto const* const d = find_descriptor(p, one.fd))
            descriptors.push_back(d);
    return wait_for_events(p, descriptors, until, [&] {
        long found = 0;
        for (auto& one : all) {
            auto* const d = find_descriptor(p, one.fd);
            auto ready = d ? d->ready() : one.fd < 0 ? 0u : POLLNVAL;
            ready |= ((ready & POLLIN) != 0 ? POLLRDNORM : 0u) |
                     ((ready & POLLOUT) != 0 ? POLLWRNORM : 0u);
            one.revents = static_cast<short>(
                ready & static_cast<unsigned>(one.events | POLLERR | POLLHUP | POLLNVAL));
            found += one.revents != 0 ? 1 : 0;
        }
        return found;
    });
}
inline long poll(process& p, pollfd* all, std::size_t count, int milliseconds)
{
    return poll_until(p, {all, count}, after_milliseconds(p, milliseconds));
}
inline long ppoll(process& p, pollfd* all, std::size_t count, timespec const* t,
                  signal_set const* mask)
{
    block_during_call(p, mask);
    return poll_until(p, {all, count}, deadline_after(p, t));
}

inline long pselect(process& p, int count, fd_set* reads, fd_set* writes, fd_set* errors,
                    timespec* t, signal_set const* const* mask)
{
    struct question {
        int number;
        fd_set* set;
        unsigned events;
    };
    if (count < 0 || count > FD_SETSIZE)
        return -EINVAL;
    std::vector<question> questions;
    std::vector<void const*> descriptors;
    for (int number = 0; number != count; ++number)
        for (auto const& q :
             {question{number, reads, POLLIN | POLLHUP | POLLERR},
              question{number, writes, POLLOUT | POLLERR}, question{number, errors, POLLPRI}})
            if (q.set && FD_ISSET(number, q.set)) {
                questions.push_back(q);
                descriptors.push_back(get(p, number).get());
            }
    block_during_call(p, mask ? *mask : nullptr);
    auto const is_ready = [&](question const& q) {
        return (get(p, q.number)->ready() & q.events) != 0;
    };
    auto const until = deadline_after(p, t);
    auto const found = wait_for_events(p, descriptors, until, [&] {
        return std::count_if(questions.begin(), questions.end(), is_ready);
    });
    for (auto const& q : questions)
        if (found >= 0 && !is_ready(q))
            FD_CLR(q.number, q.set);
    if (until)
        *t = timespec_of(*until - p.now());
    return found;
}

inline void add_to(call_table& calls)
{
    calls.add(SYS_epoll_create1, epoll_create);
    calls.add(
        SYS_epoll_create, +[](process& p) { return epoll_create(p, 0); });
    calls.add(SYS_epoll_ctl, epoll_ctl);
    calls.add(SYS_epoll_wait, epoll_wait);
    calls.add(SYS_epoll_pwait, epoll_pwait);
    calls.add(SYS_poll, poll);
    calls.add(SYS_ppoll, ppoll);
    calls.add(SYS_pselect6, pselect); // select() calls it too.
}

} // namespace polling_calls

} // namespace perdure::simulation::detail::kernel

#endif
