// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_PROCESS_CALLS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_PROCESS_CALLS_HPP

#include <perdure/simulation/detail/kernel/call_table.hpp>
#include <perdure/simulation/detail/kernel/time_calls.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <linux/futex.h>
#include <map>
#include <sched.h>
#include <span>
#include <string>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

namespace perdure::simulation::detail::kernel {

/// The calls for threads, and for information about a process and its machine.
namespace process_calls {

/// The settings of a process's threads, by their ids. A new thread inherits its creator's.
struct thread_settings {
    /// Every machine has four processors, so that a seed replays on any real one.
    static constexpr unsigned char all_processors = 0xf;
    struct entry {
        unsigned char processors = all_processors;
        std::string name{};
    };

    explicit thread_settings(process&) {}
    static entry& of(process& p, int id = 0)
    {
        return p.state<thread_settings>().all[id != 0 ? id : p.current().id];
    }

    std::map<int, entry> all;
};

inline long clone(process& p, unsigned long flags, void* stack, int* id, int* id_word,
                  pthread_t handle)
{
    constexpr unsigned long of_pthread_create =
        CLONE_THREAD | CLONE_SETTLS | CLONE_PARENT_SETTID | CLONE_CHILD_CLEARTID;
    if ((flags & of_pthread_create) == of_pthread_create) {
        *id = p.add_thread(stack, handle, id_word).id;
        thread_settings::of(p, *id) = thread_settings::of(p);
        return *id;
    }
    // fork() holds the locks of the allocator, which all processes need. It must return first.
    p.note_failure("called fork, system or posix_spawn; a simulated machine has only one process");
    return -EPERM;
}

inline long futex(process& p, int* word, int operation, int value, timespec const* t)
{
    auto const what = operation & FUTEX_CMD_MASK;
    if (what == FUTEX_WAKE || what == FUTEX_WAKE_BITSET)
        return p.wake(word, value);
    if (what != FUTEX_WAIT && what != FUTEX_WAIT_BITSET)
        p.refuse("futex with operation " + std::to_string(what));
    if (*word != value)
        return -EAGAIN;
    auto const clock = (operation & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    auto const until = t ? deadline((std::max)(deadline_of(p, *t, what == FUTEX_WAIT_BITSET, clock),
                                               p.now() + std::chrono::microseconds(1)))
                         : deadline();
    auto const outcome = p.wait(word, until);
    if (outcome == waited::interrupted)
        return t ? -EINTR : restartable;
    return outcome == waited::woken ? 0 : -ETIMEDOUT;
}

inline long sched_yield(process& p)
{
    p.sleep(std::chrono::microseconds(10));
    return 0;
}

inline long sched_getaffinity(process& p, int id, std::size_t size, unsigned char* processors)
{
    std::memset(processors, 0, size);
    processors[0] = thread_settings::of(p, id).processors;
    return 8;
}
inline long sched_setaffinity(process& p, int id, std::size_t size, unsigned char const* processors)
{
    if (size == 0 || (processors[0] & thread_settings::all_processors) == 0)
        return -EINVAL;
    thread_settings::of(p, id).processors = processors[0] & thread_settings::all_processors;
    return 0;
}
/// Each thread stays on one of its processors.
inline long getcpu(process& p, unsigned* processor, unsigned* node)
{
    unsigned const allowed = thread_settings::of(p).processors;
    auto chosen = static_cast<unsigned>(p.current().id - p.id()) % 4;
    while ((allowed >> chosen & 1U) == 0)
        chosen = (chosen + 1) % 4;
    if (processor)
        *processor = chosen;
    if (node)
        *node = 0;
    return 0;
}

inline long getrandom(process& p, std::byte* to, std::size_t size)
{
    random_stream(p.life()->entropy()).fill({to, size});
    return static_cast<long>(size);
}

inline long uname(process& p, utsname* names)
{
    // perdure::detail::is_in_simulator looks for this version.
    *names = {"Linux", "", "6.1.0", "perdure", "x86_64", ""};
    p.machine().name.copy(names->nodename, sizeof names->nodename - 1);
    return 0;
}

inline long sysinfo(process& p, struct sysinfo* s)
{
    *s = {};
    s->uptime = timespec_of(p.age()).tv_sec;
    s->totalram = s->freeram = 16UL << 30;
    s->mem_unit = 1;
    return 0;
}

inline long prlimit(process& p, int, int what, rlimit const* wanted, rlimit* old)
{
    auto& limits = p.state<resource_limits>();
    auto const before = limits.of(what);
    if (wanted) {
        if (wanted->rlim_cur > wanted->rlim_max)
            return -EINVAL;
        if (what == RLIMIT_NOFILE && wanted->rlim_max > descriptors_max)
            return -EPERM;
        // No core is dumped anyway, and the C library itself applies the stack's limit to threads.
        if (what != RLIMIT_NOFILE && what != RLIMIT_CORE && what != RLIMIT_STACK &&
            wanted->rlim_cur != RLIM_INFINITY)
            p.refuse("setrlimit (prlimit64) for resource " + std::to_string(what));
        limits.changed[what] = *wanted;
    }
    if (old)
        *old = before;
    return 0;
}

inline long prctl(process& p, int what, char* name)
{
    auto& own = thread_settings::of(p).name;
    if (what == PR_GET_NAME)
        name[(own.empty() ? p.machine().name : own).copy(name, 15)] = '\0';
    else if (what == PR_SET_NAME)
        own.assign(name, ::strnlen(name, 15));
    else if (what != PR_CAPBSET_READ && what != PR_SET_DUMPABLE && what != PR_SET_TIMERSLACK)
        p.refuse("prctl with option " + std::to_string(what));
    return 0;
}

inline void add_to(call_table& calls)
{
    calls.add(SYS_clone, clone);
    calls.answer<-ENOSYS>(SYS_clone3); // The C library then calls clone.
    calls.add(
        SYS_exit, +[](process& p) -> long {
            p.state<thread_settings>().all.erase(p.current().id);
            p.end_thread();
        });
    calls.add(
        SYS_exit_group, +[](process& p, int status) -> long { p.exit(status & 255); });
    calls.add(SYS_futex, futex);
    calls.add(SYS_sched_yield, sched_yield);
    calls.add(SYS_sched_getaffinity, sched_getaffinity);
    calls.add(SYS_sched_setaffinity, sched_setaffinity);
    calls.add(SYS_getcpu, getcpu);
    calls.add(
        SYS_getpid, +[](process& p) -> long { return p.id(); });
    calls.add(
        SYS_gettid, +[](process& p) -> long { return p.current().id; });
    calls.answer<1>(SYS_getppid);
    calls.answer<-ECHILD>(SYS_wait4);
    calls.add(SYS_getrandom, getrandom);
    calls.add(SYS_uname, uname);
    calls.add(SYS_sysinfo, sysinfo);
    calls.add(SYS_prlimit64, prlimit);
    calls.add(SYS_prctl, prctl);
    calls.add(
        SYS_getrusage, +[](process&, int, rusage* used) { return *used = {}, 0L; });
    for (long const number :
         {SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid, SYS_rseq, SYS_set_robust_list,
          SYS_setpriority, SYS_membarrier, SYS_mlock, SYS_munlock, SYS_mlockall})
        calls.answer<0>(number);
}

} // namespace process_calls

} // namespace perdure::simulation::detail::kernel

#endif
