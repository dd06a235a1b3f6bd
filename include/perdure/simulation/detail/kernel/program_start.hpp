// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_PROGRAM_START_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_PROGRAM_START_HPP

#include <perdure/simulation/detail/kernel/devices.hpp>
#include <perdure/simulation/detail/kernel/system_call.hpp>

#include <cstdio>
#include <cstdlib>
#include <dlfcn.h>
#include <memory>
#include <stdio_ext.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// As fflush(nullptr). That one would wait for the disk while it holds a lock of all processes.
inline int flush_files()
{
    auto result = 0;
    for (auto* file = the_host->image.open_files(); file; file = file->_chain)
        if (::__fpending(file) != 0 && std::fflush(file) != 0)
            result = EOF;
    return result;
}

/// Like exit(), with the functions that this process has registered.
[[noreturn]] inline void exit_program(process& p, int status)
{
    if (auto* const destroy_thread_locals = ::dlsym(RTLD_NEXT, "__call_tls_dtors"))
        reinterpret_cast<void (*)()>(destroy_thread_locals)();
    while (!p.library.at_exit.empty()) {
        auto const last = p.library.at_exit.back();
        p.library.at_exit.pop_back();
        last.call(last.object);
    }
    flush_files();
    ::_exit(status);
}

// OpenSSL mixes addresses into its random numbers, and those differ from run to run.
inline void seed_openssl()
{
    struct method { // RAND_METHOD
        int (*seed)(void const*, int);
        int (*bytes)(unsigned char*, int);
        void (*cleanup)();
        int (*add)(void const*, int, double);
        int (*pseudo_bytes)(unsigned char*, int);
        int (*status)();
    };
    constexpr auto draw = [](unsigned char* to, int n) {
        return int{::getrandom(to, static_cast<std::size_t>(n), 0) == n};
    };
    static constexpr method simulated{nullptr, draw, nullptr, nullptr, draw, [] { return 1; }};
    if (auto* const set = ::dlsym(RTLD_DEFAULT, "RAND_set_rand_method"))
        reinterpret_cast<int (*)(method const*)>(set)(&simulated);
    ::dlerror();
}

/// The first thread of a process: from the initialisers of global variables to exit().
inline void* run_program(void* started)
{
    auto& p = *static_cast<process*>(started);
    auto const standard = std::make_shared<console>(p);
    for (int i = 0; i != 3; ++i)
        add_descriptor(p, standard);
    std::vector<char*> argv;
    for (auto& argument : p.arguments())
        argv.push_back(argument.data());
    auto const argc = static_cast<int>(argv.size());
    argv.push_back(nullptr);
    auto& library = p.library;
    ::initstate_r(1, library.random_state.data(), library.random_state.size(), &library.random);
    the_host->image.initialise(argc, argv.data());
    seed_openssl();
    exit_program(p, p.main()(argc, argv.data()));
}

} // namespace perdure::simulation::detail::kernel

#endif
