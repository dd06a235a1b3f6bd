// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_OUTCOME_HPP
#define PERDURE_TESTS_SEARCH_OUTCOME_HPP

#include "search/run.hpp"
#include "support/sanitized.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <exception>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#ifdef __GLIBC__
#include <malloc.h>
#endif

namespace search {

/// Plays one seed, and ends it with fail() if perdure breaks a promise.
using service = void (*)(run const&);

/// All that one run has reported.
struct outcome {
    std::vector<std::string> choices; ///< Shrinking takes these away.
    std::set<std::string> used;       ///< Options with their values, and kinds of action.
    std::map<std::string, std::uint64_t> reached;
    std::string schedule;
    std::string failure; ///< Empty if the run passed.

    /// The kind of failure, without the numbers and details that change while it shrinks.
    std::string symptom() const
    {
        auto words = failure.substr(0, failure.find_first_of(";\n"));
        std::erase_if(words, [](unsigned char c) { return std::isdigit(c) != 0; });
        return words;
    }
};

[[noreturn]] inline void play_in_child(service play, run const& r)
{
    for (int const number : {SIGABRT, SIGSEGV, SIGFPE, SIGILL, SIGINT, SIGTERM})
        std::signal(number, SIG_DFL); // Catch2 has handlers for them.
    // A sound seed can take 10 seconds on a slow processor.
    rlim_t const seconds = sanitized ? 120 : 30, bytes = rlim_t(2) << 30;
    rlimit const time{seconds, seconds + 1}, memory{bytes, bytes}, none{0, 0};
    ::setrlimit(RLIMIT_CPU, &time);
    ::setrlimit(RLIMIT_CORE, &none);
    if (!sanitized)
        ::setrlimit(RLIMIT_AS, &memory);
#ifdef __GLIBC__
    // Freed memory stays, because new pages take a fifth of a run's time.
    ::mallopt(M_MMAP_THRESHOLD, 32 << 20);
    ::mallopt(M_TRIM_THRESHOLD, 1 << 30);
#endif
    try {
        play(r);
    } catch (std::exception const& e) {
        fail("an exception escaped: ", e.what());
    }
    std::_Exit(0);
}

/// Plays a run in a process of its own, so that an assertion, a crash or an endless loop is a failure like any other.
inline outcome attempt(service play, run const& r)
{
    std::array<int, 2> ends{};
    std::fflush(nullptr);
    auto const child = ::pipe(ends.data()) == 0 ? ::fork() : -1;
    if (child < 0)
        throw std::runtime_error(text("the search cannot start a process: ", std::strerror(errno)));
    if (child == 0) {
        ::dup2(ends[1], STDOUT_FILENO);
        ::dup2(ends[1], STDERR_FILENO);
        play_in_child(play, r);
    }
    ::close(ends[1]);
    std::stringstream lines;
    std::array<char, 65536> buffer{};
    for (ssize_t n = 0; (n = ::read(ends[0], buffer.data(), buffer.size())) > 0;)
        lines.write(buffer.data(), n);
    ::close(ends[0]);
    int status = 0;
    ::waitpid(child, &status, 0);

    outcome o;
    std::string crash;
    for (std::string line; std::getline(lines, line);) {
        auto const rest = line.empty() ? line : line.substr(1);
        switch (static_cast<report>(line[0])) {
        case report::choice:
            if (std::ranges::find(o.choices, rest) == o.choices.end())
                o.choices.push_back(rest);
            break;
        case report::used:
            o.used.insert(rest);
            break;
        case report::note:
            o.schedule += rest + '\n';
            break;
        case report::reached:
            ++o.reached[rest];
            break;
        case report::failure:
            o.failure = rest;
            break;
        default:
            crash += line + '\n';
        }
    }
    if (status == 0 || !o.failure.empty())
        return o;
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU)
        o.failure = "the process spins";
    else if (crash.find("Assertion") != crash.npos) // A known crash must not hide it.
        o.failure = "an assertion failed: " + crash.substr(0, 4000);
    else
        o.failure = "the process crashed\n" + crash.substr(0, 4000);
    return o;
}

/// Takes choices away while the symptom stays, first in large parts and then singly [Zeller and Hildebrandt, Simplifying and
/// Isolating Failure-Inducing Input, IEEE TSE 28, 2002].
inline outcome shrink(service play, std::uint64_t seed, outcome failed)
{
    auto tries = failed.failure == "the process spins" ? 12 : 600;
    for (auto part = failed.choices.size() / 2; part != 0;) {
        auto const before = failed.choices.size();
        for (std::size_t from = 0; from < failed.choices.size() && tries-- > 0;) {
            std::set<std::string> keep;
            for (std::size_t i = 0; i != failed.choices.size(); ++i)
                if (i < from || i >= from + part)
                    keep.insert(failed.choices[i]);
            if (auto other = attempt(play, {seed, keep}); other.symptom() == failed.symptom())
                failed = std::move(other);
            else
                from += part;
        }
        if (part > 1 || failed.choices.size() == before)
            part /= 2;
    }
    return failed;
}

} // namespace search

#endif
