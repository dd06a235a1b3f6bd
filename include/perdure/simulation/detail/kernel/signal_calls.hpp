// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_SIGNAL_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_SIGNAL_CALLS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/descriptor.hpp>
#include <perdure/simulation/detail/kernel/time_calls.hpp>

#include <csignal>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <utility>

namespace perdure::simulation::detail::kernel {

constexpr signal_set unblockable = signal_bit(SIGKILL) | signal_bit(SIGSTOP);

/// The running thread blocks other signals until its present call has ended.
inline void block_during_call(process& p, signal_set const* mask)
{
    if (mask)
        p.current().blocked_before = std::exchange(p.current().blocked, *mask & ~unblockable);
}

/// Runs the handlers of the signals that wait for the running thread.
/// @returns whether an interrupted call is repeated after them.
inline bool handle_signals(process& p)
{
    auto& t = p.current();
    auto const before = std::exchange(t.blocked_before, std::nullopt);
    auto restarts = true;
    while (auto const number = p.take_signal(~t.blocked)) {
        auto const action = p.signals.action(number);
        if (action.ignores(number))
            continue;
        if (action.handler == SIG_DFL && (p.signals.from_test & signal_bit(number)) != 0)
            p.exit(128 + number);
        if (action.handler == SIG_DFL) {
            auto const* const name = ::sigabbrev_np(number);
            p.fail("was ended by SIG", name ? name : "RT", 128 + number);
        }
        if ((action.flags & SA_RESETHAND) != 0)
            p.signals.action(number) = {};
        restarts = restarts && (action.flags & SA_RESTART) != 0;
        auto const blocked = t.blocked;
        t.blocked |= action.mask | ((action.flags & SA_NODEFER) != 0 ? 0 : signal_bit(number));
        siginfo_t info{};
        info.si_signo = number;
        info.si_code = SI_TKILL;
        info.si_pid = p.id();
        ucontext_t context{};
        {
            // On x86-64, Linux too passes all three arguments to both kinds of handlers.
            trapping_scope const trapped(true);
            std::bit_cast<void (*)(int, siginfo_t*, void*)>(action.handler)(number, &info,
                                                                            &context);
        }
        t.blocked = blocked;
    }
    if (before)
        t.blocked = *before;
    return restarts;
}

class signal_descriptor final : public descriptor {
public:
    using descriptor::descriptor;

    unsigned ready() override
    {
        return (owner.pending_signals() & wanted) != 0 ? unsigned(EPOLLIN) : 0;
    }
    long read(std::span<std::byte> to, transfer&) override
    {
        signalfd_siginfo info{};
        if (to.size() < sizeof info)
            return -EINVAL;
        info.ssi_signo = static_cast<unsigned>(owner.take_signal(wanted));
        return info.ssi_signo == 0
                   ? -EAGAIN
                   : static_cast<long>(copy_bytes(std::as_bytes(std::span(&info, 1)), to));
    }

    signal_set wanted = 0;
};

namespace signal_calls {

inline long sigaction(process& p, int number, signal_action const* action, signal_action* old)
{
    if (!is_signal(number) || (action && (unblockable & signal_bit(number)) != 0))
        return -EINVAL;
    auto const before = p.signals.action(number);
    if (action)
        p.signals.action(number) = *action;
    if (action && number == cancellation_signal)
        the_host->cancellation = *action;
    if (old)
        *old = before;
    return 0;
}

inline long sigprocmask(process& p, int how, signal_set const* set, signal_set* old)
{
    auto const before = p.current().blocked;
    if (set && how != SIG_BLOCK && how != SIG_UNBLOCK && how != SIG_SETMASK)
        return -EINVAL;
    if (set)
        p.current().blocked = ~unblockable & (how == SIG_BLOCK     ? before | *set
                                              : how == SIG_UNBLOCK ? before & ~*set
                                                                   : *set);
    if (old)
        *old = before;
    return 0;
}

inline long sigpending(process& p, signal_set* set)
{
    *set = p.signals.pending | p.current().pending;
    return 0;
}

inline long sigsuspend(process& p, signal_set const* mask)
{
    block_during_call(p, mask);
    p.wait(nullptr, {});
    return -EINTR;
}

inline long sigtimedwait(process& p, signal_set const* wanted, siginfo_t* info, timespec const* t)
{
    for (auto const until = deadline_after(p, t);;) {
        if (auto const number = p.take_signal(*wanted)) {
            if (info) {
                *info = {};
                info->si_signo = number;
            }
            return number;
        }
        if (auto const outcome = p.wait(&p.signals, until); outcome != waited::woken)
            return outcome == waited::timed_out ? -EAGAIN : -EINTR;
    }
}

inline long kill(process& p, int id, int number)
{
    if (id != 0 && id != p.id())
        return -ESRCH;
    if (is_signal(number))
        p.send(number);
    return is_signal(number) || number == 0 ? 0 : -EINVAL;
}

inline long tgkill(process& p, int, int id, int number)
{
    auto* const target = p.find_thread(id);
    if (!target)
        return -ESRCH;
    if (number == cancellation_signal)
        p.signals.action(number) = the_host->cancellation;
    if (is_signal(number))
        p.send(number, target);
    return is_signal(number) || number == 0 ? 0 : -EINVAL;
}

inline long signalfd(process& p, int number, signal_set const* wanted, std::size_t, int flags)
{
    auto const d =
        number < 0 ? std::make_shared<signal_descriptor>(p) : get<signal_descriptor>(p, number);
    d->wanted = *wanted;
    if (number >= 0)
        return number;
    p.signals.listeners.emplace_back([weak = std::weak_ptr(d)] {
        if (auto const alive = weak.lock())
            alive->changed();
    });
    return add_descriptor(p, d, flags);
}

inline long sigaltstack(process&, stack_t const*, stack_t* old)
{
    if (old)
        *old = {nullptr, SS_DISABLE, 0};
    return 0;
}

inline void add_to(call_table& calls)
{
    calls.add(SYS_rt_sigaction, sigaction);
    calls.add(SYS_rt_sigprocmask, sigprocmask);
    calls.add(SYS_rt_sigpending, sigpending);
    calls.add(SYS_rt_sigsuspend, sigsuspend);
    calls.add(
        SYS_pause, +[](process& p) { return sigsuspend(p, nullptr); });
    calls.add(SYS_rt_sigtimedwait, sigtimedwait);
    calls.add(SYS_kill, kill);
    calls.add(SYS_tgkill, tgkill);
    calls.add(SYS_signalfd4, signalfd);
    calls.add(SYS_sigaltstack, sigaltstack);
}

} // namespace signal_calls

} // namespace perdure::simulation::detail::kernel

#include <perdure/detail/restore_qt_macros.hpp>

#endif
