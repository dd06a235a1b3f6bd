// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_LIBRARY_FUNCTIONS_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_LIBRARY_FUNCTIONS_HPP

#include <perdure/simulation/detail/kernel/name_lookup.hpp>
#include <perdure/simulation/detail/kernel/program_start.hpp>
#include <perdure/simulation/detail/kernel/system_call.hpp>

#include <array>
#include <atomic>
#include <bit>
#include <cerrno>
#include <cstdarg>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <dlfcn.h>
#include <err.h>
#include <netdb.h>
#include <pthread.h>
#include <random>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace perdure::simulation::detail::kernel {

// The executable defines these functions, so all libraries call them instead of the C library's.
// They are the few whose work Linux would not hand back: they make no system call, or keep state for
// the whole real process. The test itself, and its other threads, get the C library's own.

inline bool is_simulated() noexcept
{
    return the_host && the_host->is_called_by_program();
}
inline process& caller() noexcept
{
    return *the_host->running;
}

/// The C library's function that `Ours` replaces.
template <auto Ours>
auto original(char const* name, char const* version = nullptr) noexcept
{
    static std::atomic<void*> found = nullptr;
    if (!found.load(std::memory_order_relaxed))
        found = version ? ::dlvsym(RTLD_NEXT, name, version) : ::dlsym(RTLD_NEXT, name);
    return reinterpret_cast<decltype(Ours)>(found.load(std::memory_order_relaxed));
}

template <class T>
long word_of(T value) noexcept
{
    if constexpr (std::is_pointer_v<T>)
        return std::bit_cast<long>(value);
    else
        return static_cast<long>(value);
}
/// Returns -1 and sets errno, as the C library does.
template <class... A>
long simulate(long number, A... arguments)
{
    auto const result = system_call(number, {word_of(arguments)...});
    if (result < 0)
        errno = static_cast<int>(-result);
    return result < 0 ? -1 : result;
}

inline void maybe_preempt()
{
    if (!is_simulated())
        return;
    trapping_scope const real(false);
    caller().maybe_preempt();
}

// Their names in C++ differ, so that the C library's macros and inline functions leave them alone.
#define PERDURE_REPLACES(symbol, result, name, ...)                                                \
    result name(__VA_ARGS__) __asm__(symbol);                                                      \
    [[gnu::weak, gnu::visibility("default")]] result name(__VA_ARGS__)

// NOLINTBEGIN(misc-definitions-in-headers): weak definitions may repeat.
namespace replaced {

// ---- time and chance, which Linux provides without a system call

PERDURE_REPLACES("clock_gettime", int, read_clock, clockid_t clock, timespec* t)
{
    return is_simulated() ? static_cast<int>(simulate(SYS_clock_gettime, clock, t))
                          : original<read_clock>("clock_gettime")(clock, t);
}
PERDURE_REPLACES("clock_getres", int, clock_resolution, clockid_t clock, timespec* t)
{
    return is_simulated() ? static_cast<int>(simulate(SYS_clock_getres, clock, t))
                          : original<clock_resolution>("clock_getres")(clock, t);
}
PERDURE_REPLACES("gettimeofday", int, time_of_day, timeval* t, void* zone)
{
    return is_simulated() ? static_cast<int>(simulate(SYS_gettimeofday, t))
                          : original<time_of_day>("gettimeofday")(t, zone);
}
PERDURE_REPLACES("time", std::time_t, seconds, std::time_t* t)
{
    return is_simulated() ? simulate(SYS_time, t) : original<seconds>("time")(t);
}
PERDURE_REPLACES("timespec_get", int, get_timespec, timespec* t, int base)
{
    return base == TIME_UTC && read_clock(CLOCK_REALTIME, t) == 0 ? base : 0;
}
PERDURE_REPLACES("clock", std::clock_t, processor_time, void)
{
    timespec t{};
    read_clock(CLOCK_PROCESS_CPUTIME_ID, &t);
    return t.tv_sec * 1'000'000 + t.tv_nsec / 1000;
}
PERDURE_REPLACES("getrandom", ssize_t, random_bytes, void* to, std::size_t size, unsigned flags)
{
    return ::syscall(SYS_getrandom, to, size, flags);
}
// std::random_device, which would ask the processor.
PERDURE_REPLACES("_ZNSt13random_device9_M_getvalEv", unsigned, device_value, void*)
{
    unsigned value = 0;
    random_bytes(&value, sizeof value, 0);
    return value;
}
PERDURE_REPLACES("random", long, next_random, void)
{
    if (!is_simulated())
        return original<next_random>("random")();
    std::int32_t value = 0;
    ::random_r(&caller().library.random, &value);
    return value;
}
PERDURE_REPLACES("srandom", void, seed_random, unsigned seed)
{
    if (is_simulated())
        ::srandom_r(seed, &caller().library.random);
    else
        original<seed_random>("srandom")(seed);
}
PERDURE_REPLACES("rand", int, next_rand, void)
{
    return static_cast<int>(next_random());
}
PERDURE_REPLACES("srand", void, seed_rand, unsigned seed)
{
    seed_random(seed);
}

PERDURE_REPLACES("getaddrinfo", int, address_info, char const* name, char const* service,
                 addrinfo const* hints, addrinfo** found)
{
    if (!is_simulated())
        return original<address_info>("getaddrinfo")(name, service, hints, found);
    trapping_scope const real(false);
    return look_up(caller(), name, service, hints ? *hints : addrinfo(), found);
}

// ---- facts about the real machine, which the C library knows without a system call

PERDURE_REPLACES("getcpu", int, processor_and_node, unsigned* processor, unsigned* node)
{
    return is_simulated() ? static_cast<int>(simulate(SYS_getcpu, processor, node))
                          : original<processor_and_node>("getcpu")(processor, node);
}
PERDURE_REPLACES("sched_getcpu", int, current_processor, void)
{
    if (!is_simulated())
        return original<current_processor>("sched_getcpu")();
    unsigned processor = 0;
    processor_and_node(&processor, nullptr);
    return static_cast<int>(processor);
}
PERDURE_REPLACES("sysconf", long, system_setting, int name)
{
    // The size, the ways and the line of each cache, from the first level's instructions to the fourth level.
    static constexpr std::array<long, 15> caches{32 << 10, 8,  64, 32 << 10, 8, 64, 1 << 20, 16, 64,
                                                 32 << 20, 16, 64, 0,        0, 0};
    auto const cache = static_cast<std::size_t>(name - _SC_LEVEL1_ICACHE_SIZE);
    if (is_simulated() && cache < caches.size())
        return caches[cache];
    if (is_simulated() && (name == _SC_NPROCESSORS_CONF || name == _SC_NPROCESSORS_ONLN))
        return 4;
    return original<system_setting>("sysconf")(name);
}
PERDURE_REPLACES("getauxval", unsigned long, start_value, unsigned long type)
{
    if (type != AT_RANDOM || !is_simulated())
        return original<start_value>("getauxval")(type);
    struct random_at_start {
        explicit random_at_start(process& p) : words{p.life()->entropy(), p.life()->entropy()} {}
        std::array<std::uint64_t, 2> words;
    };
    trapping_scope const real(false);
    return std::bit_cast<unsigned long>(caller().state<random_at_start>().words.data());
}

// ---- places where another thread may come first

PERDURE_REPLACES("pthread_mutex_lock", int, lock_mutex, pthread_mutex_t* m)
{
    maybe_preempt();
    return original<lock_mutex>("pthread_mutex_lock")(m);
}
PERDURE_REPLACES("pthread_cond_wait", int, wait_for_condition, pthread_cond_t* c,
                 pthread_mutex_t* m)
{
    maybe_preempt();
    return original<wait_for_condition>("pthread_cond_wait", "GLIBC_2.3.2")(c, m);
}
PERDURE_REPLACES("pthread_cond_clockwait", int, wait_with_deadline, pthread_cond_t* c,
                 pthread_mutex_t* m, clockid_t clock, timespec const* t)
{
    maybe_preempt();
    return original<wait_with_deadline>("pthread_cond_clockwait")(c, m, clock, t);
}

// ---- state that must end with the simulated process

PERDURE_REPLACES("exit", void, exit_process, int status)
{
    if (is_simulated())
        exit_program(caller(), status);
    original<exit_process>("exit")(status);
}
// These two would call the C library's own exit(), and so the test's destructors.
PERDURE_REPLACES("err", void, exit_with_errno, int status, char const* format, ...)
{
    std::va_list arguments;
    va_start(arguments, format);
    ::vwarn(format, arguments);
    va_end(arguments);
    exit_process(status);
}
PERDURE_REPLACES("errx", void, exit_with_text, int status, char const* format, ...)
{
    std::va_list arguments;
    va_start(arguments, format);
    ::vwarnx(format, arguments);
    va_end(arguments);
    exit_process(status);
}
PERDURE_REPLACES("fflush", int, flush, std::FILE* file)
{
    return !file && is_simulated() ? flush_files() : original<flush>("fflush")(file);
}
PERDURE_REPLACES("__cxa_atexit", int, at_exit, void (*f)(void*), void* object, void* library)
{
    // The simulator's code and the test's listeners also make objects among a process's variables.
    if (!the_host || !the_host->is_in_process())
        return original<at_exit>("__cxa_atexit")(f, object, library);
    if (!the_host->image.is_loaded_later(library)) // Other processes still use its variables.
        caller().library.at_exit.push_back({f, object});
    return 0;
}
PERDURE_REPLACES("__register_atfork", int, at_fork, void* before, void* parent, void* child,
                 void* library)
{
    return is_simulated() ? 0
                          : original<at_fork>("__register_atfork")(before, parent, child, library);
}
PERDURE_REPLACES("pthread_key_create", int, create_key, pthread_key_t* key, void (*destroy)(void*))
{
    auto const error = original<create_key>("pthread_key_create")(key, destroy);
    if (error == 0 && is_simulated())
        caller().library.keys.push_back(*key);
    return error;
}
PERDURE_REPLACES("pthread_key_delete", int, delete_key, pthread_key_t key)
{
    if (is_simulated())
        std::erase(caller().library.keys, key);
    return original<delete_key>("pthread_key_delete")(key);
}

} // namespace replaced
// NOLINTEND(misc-definitions-in-headers)

#undef PERDURE_REPLACES

} // namespace perdure::simulation::detail::kernel

#endif
