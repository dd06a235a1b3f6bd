// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_SYSTEM_CALL_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_SYSTEM_CALL_HPP

#include <perdure/simulation/detail/kernel/call_names.hpp>
#include <perdure/simulation/detail/kernel/descriptor_calls.hpp>
#include <perdure/simulation/detail/kernel/file_calls.hpp>
#include <perdure/simulation/detail/kernel/memory_calls.hpp>
#include <perdure/simulation/detail/kernel/polling_calls.hpp>
#include <perdure/simulation/detail/kernel/process_calls.hpp>
#include <perdure/simulation/detail/kernel/signal_calls.hpp>
#include <perdure/simulation/detail/kernel/socket_calls.hpp>
#include <perdure/simulation/detail/kernel/time_calls.hpp>

#include <cerrno>
#include <cstring>
#include <exception>
#include <string>
#include <sys/syscall.h>
#include <unistd.h>

namespace perdure::simulation::detail::kernel {

inline call_table const* make_call_table()
{
    auto* const calls = new call_table;
    descriptor_calls::add_to(*calls);
    file_calls::add_to(*calls);
    memory_calls::add_to(*calls);
    polling_calls::add_to(*calls);
    process_calls::add_to(*calls);
    signal_calls::add_to(*calls);
    socket_calls::add_to(*calls);
    time_calls::add_to(*calls);
    return calls;
}

/// The allocator may be locked during these.
constexpr bool manages_memory(long number) noexcept
{
    return number == SYS_brk || number == SYS_madvise || number == SYS_msync ||
           number == SYS_mmap || number == SYS_munmap || number == SYS_mremap ||
           number == SYS_mprotect;
}

inline void show_call(process& p, long number, call_arguments const& a, long result)
{
    auto const* const error = result < 0 ? ::strerrorname_np(static_cast<int>(-result)) : nullptr;
    show(p.machine(), "thread " + std::to_string(p.current().id - p.id()) + ": " +
                          std::string(call_name(number)) + the_host->calls->text(number, a) +
                          " = " + (error ? error : std::to_string(result)));
}

inline long execute(process& p, long number, call_arguments const& a)
{
    if (number == SYS_brk)
        return real_result(::syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]));
    if (p.has_failed() && !manages_memory(number))
        p.exit(1);
    if (!the_host->calls->contains(number))
        p.refuse(call_name(number));
    try {
        return (*the_host->calls)(number, p, a);
    } catch (call_error const& e) {
        return -e.number;
    } catch (std::exception const& e) { // No memory, or from a listener of the test.
        p.fail("made a system call that threw: ", e.what());
    }
}

/// The one way from a program into the simulator. @returns the result, or -errno.
inline long system_call(long number, call_arguments const& a)
{
    trapping_scope const real(false);
    auto& p = *the_host->running;
    auto const error = errno;
    for (;;) {
        auto const result = execute(p, number, a);
        // Neither a line of text nor a handler may need the allocator while it is locked. Before the
        // first thread exists, no handler has a stack.
        auto const is_plain =
            !manages_memory(number) && !p.has_failed() && the_host->is_in_process();
        if (is_plain && the_host->shows_calls)
            show_call(p, number, a, result);
        if (is_plain && handle_signals(p) && result == restartable)
            continue;
        errno = error;
        return result == restartable ? -EINTR : result;
    }
}

} // namespace perdure::simulation::detail::kernel

#endif
