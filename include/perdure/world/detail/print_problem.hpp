// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_PRINT_PROBLEM_HPP
#define PERDURE_WORLD_DETAIL_PRINT_PROBLEM_HPP

#include <algorithm>
#include <cstdio>
#include <string>

#if !defined(_WIN32)
#include <fcntl.h>
#endif

namespace perdure::detail {

/// Whether problems without a hook are printed. They are not in the simulator, whose World has one
/// thread, because faults are normal there. `World` is any_world.
template <class World>
bool prints_problems(World const& world)
{
    return world.lets_threads_wait();
}

/// Writes one line to standard error. Thread-safe.
inline void print_problem(std::string const& subject, std::string const& text)
{
#if !defined(_WIN32)
    // If a daemon has closed standard error, a log or a socket may have that descriptor now. Those
    // of perdure have FD_CLOEXEC, which an inherited one never has.
    if (::fcntl(2, F_GETFD) != 0)
        return;
#endif
    auto line = "perdure: " + subject + ": " + text;
    std::replace(line.begin(), line.end(), '\n', ' ');
    line += '\n';
    static_cast<void>(std::fputs(line.c_str(), stderr));
}

} // namespace perdure::detail

#endif
