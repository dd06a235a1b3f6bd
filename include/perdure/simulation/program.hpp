// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_PROGRAM_HPP
#define PERDURE_SIMULATION_PROGRAM_HPP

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
 *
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
