// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A counter with default options runs on a small volume, alone or as the only member of a group.
// The volume is a tmpfs that only this process sees. Commands of 8 bytes are numbers.
// Exit status: 0 no command was refused or lost, 1 otherwise, 2 wrong usage, 77 mounts are refused.

#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/world.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <iostream>
#include <string>
#include <variant>
#include <vector>

#ifdef __linux__
#include <sched.h>
#include <sys/mount.h>
#endif

namespace {

using perdure::error_code;
using command = std::variant<long, std::string>;

struct counter {
    long value = 0;
    long apply(command const&) { return ++value; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

struct workload {
    std::string volume;
    command each;
    long count = 0;
    long callers = 1;
};

/// Call it before any thread starts.
bool mount_privately([[maybe_unused]] std::string const& path, [[maybe_unused]] long mebibytes)
{
#ifdef __linux__
    auto const size = "size=" + std::to_string(mebibytes) + "m";
    return ::unshare(CLONE_NEWNS) == 0 &&
           ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
           ::mount("none", path.c_str(), "tmpfs", 0, size.c_str()) == 0;
#else
    return false;
#endif
}

/// Opens the state, and counts up to `until`. @returns whether all commands have succeeded.
template <class State, class Options>
bool live(Options const& options, workload const& load, long from, long until)
{
    boost::asio::io_context io;
    State state(perdure::system_world(io, io.get_executor()), options);
    long given = from;
    long value = from;
    error_code failure;
    std::function<void()> next = [&] {
        if (given++ >= until)
            return;
        state.async_execute(load.each, [&](error_code ec, long result) {
            value = std::max(value, result);
            if (ec)
                failure = ec;
            else
                next();
        });
    };
    state.async_open([&](error_code ec, auto const&) {
        failure = ec;
        for (long i = 0; !ec && i != load.callers; ++i)
            next();
    });
    while (!failure && value < until && io.run_one_for(std::chrono::minutes(1)) != 0) {
    }
    std::cout << "counted to " << value << " with "
              << (std::filesystem::space(load.volume).available >> 20)
              << " MiB free: " << failure.message() << '\n';
    return !failure && value == until;
}

template <class State, class Options>
bool live_twice(Options const& options, workload const& load)
{
    return live<State>(options, load, 0, load.count / 2) &&
           live<State>(options, load, load.count / 2, load.count);
}

} // namespace

int main(int argc, char** argv)
{
    std::string const kind = argc == 6 ? argv[1] : "";
    std::vector<long> numbers;
    for (int i = 2; i < argc; ++i)
        numbers.push_back(std::strtol(argv[i], nullptr, 10));
    if ((kind != "alone" && kind != "member") || std::ranges::min(numbers) < 1) {
        std::cerr << "usage: small_volume alone|member MEBIBYTES COMMANDS BYTES CALLERS\n";
        return 2;
    }
    workload const load{std::filesystem::temp_directory_path().string(),
                        numbers[2] == 8
                            ? command(1L)
                            : command(std::string(static_cast<std::size_t>(numbers[2]), 'x')),
                        numbers[1], numbers[3]};
    if (!mount_privately(load.volume, numbers[0])) {
        std::cout << "skipped: this process may not mount a tmpfs\n";
        return 77;
    }
    auto const directory = load.volume + "/counter";
    perdure::durable_options const alone{.directory = directory};
    perdure::replicated_options const member{
        .directory = directory, .self = 1, .members = {{1, ""}}};
    if (kind == "alone" ? !live_twice<perdure::durable<counter, command>>(alone, load)
                        : !live_twice<perdure::replicated<counter, command>>(member, load))
        return 1;
    std::cout << load.count << " commands, 0 refusals\n";
}
