// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_HOST_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_HOST_HPP

#include <perdure/simulation/detail/kernel/program_image.hpp>
#include <perdure/simulation/detail/kernel/signals.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <new>
#include <pthread.h>
#include <stdexcept>

namespace perdure::simulation::detail::kernel {

class call_table;
class process;
class traps;

/** The real process, which lends its thread to the simulated ones. There is one, on the heap.
 *
 *  While `trapping` is set, Linux executes no system call of that thread and raises SIGSYS instead
 *  (Syscall User Dispatch, Linux 5.11). So no library can reach the real system unnoticed. The flag is
 *  set while a program's code runs, and clear while the simulator's code runs.
 */
struct host {
    /// Whether the caller is a simulated thread, and neither the test's nor another real one.
    bool is_in_process() const noexcept
    {
        return thread_pointer.load(std::memory_order_relaxed) == ::pthread_self();
    }
    /// Whether that thread runs the program's code, and not the simulator's.
    bool is_called_by_program() const noexcept { return is_in_process() && trapping; }

    /// Only the calls of one real thread are trapped.
    void require_lender() const
    {
        if (lender != ::pthread_self())
            throw std::logic_error(
                "simulation::cluster: another thread runs programs; only one may, "
                "because programs exchange the global variables");
    }

    program_image image;
    pthread_t lender{}; ///< The real thread.
    /// The C library installs its handler for pthread_cancel once for all processes.
    signal_action cancellation{};
    program_image::variables variables = image.pristine(); ///< The test's, while a program runs.
    char volatile trapping = 0;
    call_table const* calls = nullptr;
    process* running = nullptr;
    std::atomic<pthread_t> thread_pointer{}; ///< Of the simulated thread that runs.
    void* simulator = nullptr;               ///< The test's thread, saved while a program runs.
    std::weak_ptr<kernel::traps> traps;
    std::uint64_t switches = 0, switches_at_tick = 0;
    std::chrono::nanoseconds spun{};                ///< Processor time since the last switch.
    bool shows_calls = false, shows_output = false; ///< Set by PERDURE_SHOW.
};

/// Every process sees the same value, because it is set before the variables are copied.
inline host* the_host = nullptr;

inline void make_host()
{
    if (the_host)
        return;
    the_host = static_cast<host*>(::operator new(sizeof(host)));
    new (the_host) host;
}
// The loader calls these before the initialisers of all libraries.
[[gnu::section(".preinit_array"), gnu::used]] static void (*make_host_first)() = make_host;

/// System calls are trapped, or are real, for as long as it exists.
class trapping_scope {
public:
    explicit trapping_scope(bool on) noexcept : before_(the_host->trapping) { set(on ? 1 : 0); }
    trapping_scope(trapping_scope const&) = delete;
    trapping_scope& operator=(trapping_scope const&) = delete;
    ~trapping_scope() { set(before_); }

private:
    static void set(char value) noexcept
    {
        std::atomic_signal_fence(std::memory_order_seq_cst);
        the_host->trapping = value;
        std::atomic_signal_fence(std::memory_order_seq_cst);
    }

    char before_;
};

} // namespace perdure::simulation::detail::kernel

#endif
