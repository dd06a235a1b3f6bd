// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_SEED_SEARCH_HPP
#define PERDURE_SIMULATION_SEED_SEARCH_HPP

#include <perdure/config.hpp>

#include <cerrno>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <fstream>
#include <functional>
#include <iostream>
#include <ostream>
#include <stdexcept>
#include <string>
#include <sys/wait.h>
#include <system_error>
#include <type_traits>
#include <unistd.h>

namespace perdure::simulation {

/// The result of search_seeds().
struct seed_report {
    std::uint64_t tried = 0; ///< How many seeds ran.
    std::uint64_t seed = 0;  ///< The last of them, which is the one that failed, if any did.
    std::string failure;     ///< The description of the failure; empty if there was none.
    std::string replay;      ///< A shell command that runs this executable with that seed alone.
    std::string debug;       ///< The same command under gdb.

    /// Whether every seed passed.
    bool ok() const noexcept { return failure.empty(); }

    /// Prints one line, or the failure with both commands.
    friend std::ostream& operator<<(std::ostream& out, seed_report const& r)
    {
        if (r.ok())
            return out << "nothing found in " << r.tried << " seeds";
        return out << "seed " << r.seed << ": " << r.failure << "\nreplay: " << r.replay
                   << "\ndebug:  " << r.debug;
    }
};

namespace detail {

inline std::uint64_t number_from_environment(char const* name, std::uint64_t otherwise)
{
    auto const* const text = std::getenv(name);
    if (!text)
        return otherwise;
    std::string const digits = text;
    if (digits.empty() || digits.size() > 19 ||
        digits.find_first_not_of("0123456789") != digits.npos)
        throw std::invalid_argument(std::string("simulation::search_seeds: ") + name + " is '" +
                                    digits + "'; allowed is a number of up to 19 digits");
    return std::stoull(digits);
}

/// The command that started this executable, quoted for a shell.
inline std::string own_command()
{
    std::ifstream words("/proc/self/cmdline");
    std::string command;
    for (std::string word; std::getline(words, word, '\0');) {
        command += " '";
        for (auto const c : word)
            command += c == '\'' ? std::string("'\\''") : std::string(1, c);
        command += '\'';
    }
    return command.empty() ? " <this test>" : command;
}

inline std::string failure_of(std::function<std::string()> const& run)
{
    try {
        return run();
    } catch (std::exception const& e) {
        return *e.what() ? e.what() : "an exception without a text";
    } catch (...) {
        return "an assertion failed, or the test threw something that is no std::exception";
    }
}

inline std::string failure_in_child(std::function<std::string()> const& run)
{
    auto const flush = [] {
        std::cout.flush();
        std::fflush(nullptr);
    };
    flush();
    int ends[2];
    if (::pipe(ends) != 0)
        throw std::system_error(errno, std::generic_category(), "simulation::search_seeds: pipe");
    auto const child = ::fork();
    auto const error = errno;
    if (child == 0) {
        // The first byte distinguishes a finished test from one that called exit(0).
        auto const answer = '.' + failure_of(run);
        flush();
        ::_exit(::write(ends[1], answer.data(), answer.size()) < 0);
    }
    ::close(ends[1]);
    std::string answer;
    char part[4096];
    for (::ssize_t n = 0; (n = ::read(ends[0], part, sizeof part)) != 0;)
        if (n > 0)
            answer.append(part, static_cast<std::size_t>(n));
        else if (errno != EINTR)
            break;
    ::close(ends[0]);
    if (child < 0)
        throw std::system_error(error, std::generic_category(), "simulation::search_seeds: fork");
    int status = 0;
    while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (WIFSIGNALED(status))
        return "the test ended by signal " + std::to_string(WTERMSIG(status));
    return answer.empty() ? "the test exited before its end" : answer.substr(1);
}

} // namespace detail

/** Calls `test(seed)` for the seeds 1 to `count`, until one fails.
 *
 *  `test` fails if it throws, crashes or returns a text that is not empty. Each seed runs in a child
 *  process (POSIX only), which frees the memory of killed programs. So `test` cannot change the
 *  caller's variables, and a test framework does not count the assertions in it.
 *
 *  The environment variables PERDURE_SEED and PERDURE_SEEDS replace the first seed and `count`. A
 *  single seed runs in this process, where a debugger sees it.
 *
 *  @throws std::invalid_argument if one of these variables is no number, or the count is 0; std::system_error if the
 *          system refuses a child process.
 *  @par Thread safety  Call it while the test has no other threads.
 */
template <std::invocable<std::uint64_t> Test>
[[nodiscard]] seed_report search_seeds(std::uint64_t count, Test test)
{
    auto const first = detail::number_from_environment("PERDURE_SEED", 1);
    count = detail::number_from_environment("PERDURE_SEEDS", count);
    if (count == 0)
        throw std::invalid_argument(
            "simulation::search_seeds: the number of seeds is 0; at least 1");
    seed_report report;
    std::function<std::string()> const run = [&]() -> std::string {
        if constexpr (std::is_void_v<std::invoke_result_t<Test&, std::uint64_t>>) {
            test(report.seed);
            return {};
        } else {
            return test(report.seed);
        }
    };
    while (report.ok() && report.tried != count) {
        report.seed = first + report.tried++;
        report.failure = count == 1 ? detail::failure_of(run) : detail::failure_in_child(run);
    }
    auto const settings = "PERDURE_SEED=" + std::to_string(report.seed) + " PERDURE_SEEDS=1";
    report.replay = settings + detail::own_command();
    // Each system call of a program raises SIGSYS.
    report.debug =
        settings + " gdb -ex 'handle SIGSYS nostop noprint' --args" + detail::own_command();
    return report;
}

} // namespace perdure::simulation

#endif
