// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_PROGRAM_HPP
#define PERDURE_SIMULATION_PROGRAM_HPP

#include <perdure/config.hpp>

#include <chrono>
#include <concepts>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::simulation {

/** The main function of an ordinary program, for cluster::add_program().
 *
 *  Any function or lambda converts to it that takes `(int argc, char** argv)` or nothing, and returns
 *  an exit status or nothing. Each start of the program gets a new copy of the lambda.
 *  The paragraphs below describe the machine that the program sees, and its limits.
 *
 *  @par Network
 *  TCP and UDP over IPv4 and IPv6, and Unix sockets. The first machine is `10.0.0.1` and `fd00::1`,
 *  and `getaddrinfo` resolves the names of machines. Other machines cannot reach a server that
 *  listens on `127.0.0.1`. Keepalive, `TCP_USER_TIMEOUT`, `TCP_NOTSENT_LOWAT` and `SO_LINGER`
 *  work as on Linux.
 *  @par Waiting
 *  epoll, `poll`, `select`, pipes, `eventfd`, `timerfd` and `signalfd`. A signal handler runs at
 *  the thread's next system call.
 *  @par Files
 *  The machine's disk, with `/` as the working directory. Calls take time and can fail, and `mmap`
 *  can read files. The real `/etc`, `/usr` and `/lib` are readable, unless a simulated file hides
 *  them. `/proc` and `/sys` are empty.
 *  @par Time and chance
 *  The wall clock begins in 2030. Code takes no time, but a loop that polls lets time pass.
 *  `std::random_device`, `getrandom`, `/dev/urandom` and OpenSSL follow the seed.
 *  @par Threads
 *  Four processors, and all synchronisation except priority inheritance. Threads switch where one
 *  waits or locks a mutex, in an order that the seed chooses.
 *  @par The kernel
 *  Only memory management and reads of the system's files reach the kernel.
 *  @par Refused by name
 *  `fork`, `system` and `exec`, because a machine has one process. Also io_uring, raw sockets,
 *  multicast, passing descriptors, links, inotify, `getifaddrs`, setting a file's times, two
 *  sockets on one port, `TCP_CORK`, `TCP_DEFER_ACCEPT`, limits other than
 *  those for descriptors, stacks and cores, and `mmap` to write to a file. SQLite's WAL mode needs
 *  that `mmap` unless you first set `PRAGMA locking_mode=EXCLUSIVE`.
 *  @par Cannot work
 *  A statically linked C library or allocator, Valgrind, and the address and thread sanitizers.
 *  @par Not found
 *  Data races between two places where threads switch. Nor a missing sync in a file that also gets
 *  writes with `O_SYNC` or `O_DSYNC`, because such a write syncs the whole file.
 *  @par Not replayed
 *  Decisions that depend on addresses, `cpuid`, `rdtsc`, `rdrand` or the names from `mkstemp`. To
 *  check your program, compare `trace().hash()` of two runs. RocksDB writes addresses into its
 *  files, so its hashes differ.
 *  @par Shared by all programs
 *  The environment, the C locale, the state of `drand48`, the globals of libraries from `dlopen`,
 *  and the heap. A program that corrupts the heap can crash the test, and a killed one's memory
 *  stays allocated until the seed ends.
 *  @par Simplified
 *  Files have no owners, permissions or times. Closed TCP ports are free at once, and closed UDP
 *  ports send no error. Hints about buffers, delays, priorities and caches have no effect.
 *  Functions with the attribute `destructor` do not run.
 *  @par Cost
 *  Each switch between programs copies their global variables, so large static arrays make a run
 *  slow. Only one thread of a test may run programs, and its other threads must not use globals
 *  meanwhile.
 *  @par Thread safety  Distinct objects: safe. Shared objects: as the function that it holds.
 */
class program {
public:
    /// Keeps a copy of `main`.
    template <class Main>
        requires std::invocable<Main&> || std::invocable<Main&, int, char**> ||
                 std::invocable<Main&, int, char const**>
    program(Main main)
        : main_([main = std::move(main)](int argc, char** argv) mutable {
              if constexpr (std::invocable<Main&>)
                  return status_of(main);
              else if constexpr (std::invocable<Main&, int, char**>)
                  return status_of(main, argc, argv);
              else
                  return status_of(main, argc, const_cast<char const**>(argv));
          })
    {
    }

    /// Calls the main function.
    int operator()(int argc, char** argv) const { return main_(argc, argv); }

private:
    template <class Main, class... Arguments>
    static int status_of(Main& main, Arguments... arguments)
    {
        if constexpr (std::is_void_v<std::invoke_result_t<Main&, Arguments...>>) {
            main(arguments...);
            return 0;
        } else {
            return main(arguments...);
        }
    }

    std::function<int(int, char**)> main_;
};

/// How cluster::add_program() runs a program.
struct program_options {
    std::string input{};    ///< The program's standard input at each start.
    bool input_ends = true; ///< If false, a read after `input` waits, as at a terminal.
    /// A thread that uses this much real processor time without waiting once fails the run.
    /// Too high: an endless loop is noticed late. Too low: a long calculation fails the run.
    std::chrono::milliseconds spin_limit = std::chrono::seconds(10);
    /// The wall-clock time when the cluster begins: 1 January 2030. Choose a date at which your
    /// certificates are valid.
    std::chrono::sys_seconds date{std::chrono::seconds(1'893'456'000)};
};

/** A program has crashed, aborted or spun, or has made a call that is not simulated.
 *
 *  cluster::run_for() throws it. `what()` has the machine, the time, the seed and a stack trace. The
 *  process is down afterwards. The cluster can run on, and restart it.
 */
class program_error : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

namespace detail {

namespace kernel {
class process;
}

/// The data of a program that survive its restarts.
struct installed_program {
    simulation::program main;
    std::vector<std::string> arguments; // with its name in front
    program_options options;
    /// Called when it has ended by itself; the text is empty unless it failed.
    std::function<void(std::string const&)> ended{};
    std::string output{};
    std::optional<int> status{};
    kernel::process* running = nullptr;
};

} // namespace detail
} // namespace perdure::simulation

#endif
