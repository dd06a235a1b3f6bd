// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_COMMAND_OUTPUT_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_COMMAND_OUTPUT_HPP

#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <stdexcept>
#include <string>
#include <system_error>

#if !defined(_WIN32)
#include <csignal>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

extern "C" char**
    environ; // NOLINT(readability-redundant-declaration): only some systems declare it.
#endif

namespace perdure::detail {

/** Runs a command line with the shell, and returns its standard output. Blocks.
 *
 *  @param timeout  ends the command and its children. Windows has none.
 *  @throws std::runtime_error if it fails, takes too long, or prints more than 64 KiB.
 */
inline std::string command_output(std::string command,
                                  [[maybe_unused]] std::chrono::seconds timeout)
{
    constexpr std::size_t bytes_max = 65'536;
    std::string text(bytes_max + 1, '\0');
    std::size_t size = 0;
    int status = 0;
#if defined(_WIN32)
    command = '"' + command + '"'; // cmd.exe removes the outer quotes.
    auto* const pipe = ::_popen(command.c_str(), "rb");
    if (pipe == nullptr)
        throw std::system_error(errno, std::generic_category(), "it cannot be started");
    size = std::fread(text.data(), 1, text.size(), pipe);
    status = ::_pclose(pipe);
#else
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0)
        throw std::system_error(errno, std::generic_category(), "it cannot be started");
    for (int const end : ends)
        ::fcntl(end, F_SETFD, FD_CLOEXEC);
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    ::posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
    ::posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
    posix_spawnattr_t attributes;
    ::posix_spawnattr_init(&attributes);
    sigset_t none; // The calling thread may block all signals.
    sigemptyset(&none);
    ::posix_spawnattr_setsigmask(&attributes, &none);
    ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK);
    std::string shell = "/bin/sh", flag = "-c";
    std::array<char*, 4> words{shell.data(), flag.data(), command.data(), nullptr};
    pid_t child = 0;
    int const refused =
        ::posix_spawn(&child, shell.c_str(), &actions, &attributes, words.data(), environ);
    ::posix_spawnattr_destroy(&attributes);
    ::posix_spawn_file_actions_destroy(&actions);
    ::close(ends[1]);

    // The command's end counts, not the pipe's, because a child of it may keep the pipe open.
    auto const deadline = std::chrono::steady_clock::now() + timeout;
    bool has_ended = refused != 0;
    for (pollfd output{ends[0], POLLIN, 0}; size <= bytes_max;) {
        if (::poll(&output, 1, has_ended ? 0 : 10) > 0) {
            if (auto const n = ::read(ends[0], text.data() + size, text.size() - size); n > 0)
                size += static_cast<std::size_t>(n);
            else if (n == 0 || errno != EINTR)
                output.fd = -1;
        } else if (has_ended || std::chrono::steady_clock::now() >= deadline) {
            break;
        } else {
            has_ended = ::waitpid(child, &status, WNOHANG) != 0;
        }
    }
    ::close(ends[0]);
    if (refused != 0)
        throw std::system_error(refused, std::generic_category(), "it cannot be started");
    if (!has_ended) {
        ::kill(-child, SIGKILL);
        while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
        }
        if (size <= bytes_max)
            throw std::runtime_error("it has not ended in " + std::to_string(timeout.count()) +
                                     " s");
    }
    status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
#endif
    if (size > bytes_max)
        throw std::runtime_error("it prints more than 64 KiB");
    if (status != 0)
        throw std::runtime_error("its exit code is " + std::to_string(status));
    text.resize(size);
    return text;
}

} // namespace perdure::detail

#endif
