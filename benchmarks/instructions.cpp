// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Counts the instructions of a command and of a workflow's step, with 1 024 in flight. Unlike a
 * time, the count hardly depends on other work of the machine.
 *
 * The program runs itself under callgrind, which counts all threads but not the kernel. Each figure
 * is the difference between a long run and a short one, so the opening does not count. The profiles
 * of the long runs stay in the directory, for callgrind_annotate.
 *
 *     benchmark_instructions [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/standby/primary.hpp>
#include <perdure/standby/standby.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using perdure::error_code;

constexpr std::size_t in_flight = 1024;
std::string const directory = "build/instructions/";

struct put {
    std::uint64_t key = 0;
    std::string value;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};
struct counter {
    std::uint64_t bytes = 0;
    std::uint64_t apply(std::string const& command) { return bytes += command.size(); }
    std::uint64_t apply(put const& command) { return apply(command.value); }
    void serialize(auto& archive, unsigned) { archive& bytes; }
};

int same(int i)
{
    return i;
}
perdure::workflow<void> take_steps(perdure::steps& run, int count)
{
    for (int i = 0; i != count; ++i)
        co_await run("count", same, i);
}

void check(error_code ec)
{
    if (!ec)
        return;
    std::fprintf(stderr, "benchmark_instructions: %s\n", ec.message().c_str());
    std::exit(1);
}

/// One process that is measured.
struct job {
    std::string program, role, command;
    int rounds = 0; ///< Of `in_flight` commands or steps. A single round runs without callgrind.
    std::string primary = "none";

    std::string profile() const { return directory + role + "-" + command + ".callgrind"; }
    std::string data() const { return directory + "data/" + role; }
    std::string command_line() const
    {
        // callgrind would count each byte of a long copy as an instruction.
        std::string const counted = "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0xfffffff:"
                                    "glibc.cpu.x86_rep_stosb_threshold=0xfffffff "
                                    "valgrind -q --tool=callgrind --vgdb=no --callgrind-out-file=" +
                                    profile();
        return (rounds == 1 ? "" : counted) + " '" + program + "' " + role + " " + command + " " +
               std::to_string(rounds) + " " + primary;
    }
    job as(std::string other_role) const
    {
        return {program, std::move(other_role), command, rounds};
    }
};

void open(asio::io_context& io, auto& object)
{
    bool is_open = false;
    object.async_open([&](error_code ec, auto const&) {
        check(ec);
        is_open = true;
    });
    benchmark::run_until(io, [&] { return is_open; });
}

/// It ends when the primary closes its input.
template <class Command>
void follow(asio::io_context& io, job const& j)
{
    perdure::standby_options options;
    options.directory = j.data();
    options.primary = j.primary;
    options.storage.snapshot_every_bytes = 0;
    perdure::standby<counter, Command> copy(io, options);
    open(io, copy);
    asio::posix::stream_descriptor input(io, 0);
    input.async_wait(input.wait_read, [&](error_code) { io.stop(); });
    io.run();
}

template <class Command>
void execute(asio::io_context& io, job const& j, Command const& command)
{
    if (j.role == "standby")
        return follow<Command>(io, j);
    perdure::durable<counter, Command> state(io,
                                             {.directory = j.data(), .snapshot_every_bytes = 0});
    open(io, state);
    std::optional<perdure::primary> primary;
    std::FILE* standby = nullptr;
    if (j.role == "primary") {
        perdure::primary_options options;
        options.listen = "127.0.0.1:0";
        open(io, primary.emplace(io, state, options));
        auto other = j.as("standby");
        other.primary = primary->address();
        standby = ::popen(other.command_line().c_str(), "w");
        benchmark::run_until(io, [&] { return primary->status().standbys[0].following; });
    }
    std::size_t const count = in_flight * static_cast<std::size_t>(j.rounds);
    std::size_t given = 0, ended = 0;
    std::function<void()> const give = [&] {
        ++given;
        state.async_execute(command, [&](error_code ec, std::uint64_t) {
            check(ec);
            ++ended;
            if (given != count)
                give();
        });
    };
    while (given != in_flight)
        give();
    benchmark::run_until(io, [&] { return ended == count; });
    if (standby && ::pclose(standby) != 0)
        std::exit(1);
}

void run_workflows(asio::io_context& io, job const& j)
{
    perdure::workflows all(io, {.directory = j.data()});
    all.add("steps", 1, take_steps);
    open(io, all);
    std::size_t ended = 0;
    for (std::size_t i = 0; i != in_flight; ++i)
        all.async_start(std::to_string(i), take_steps, j.rounds)([&, i](error_code ec, bool) {
            check(ec);
            all.async_result(std::to_string(i), [&](error_code e, perdure::workflow_result const&) {
                check(e);
                ++ended;
            });
        });
    benchmark::run_until(io, [&] { return ended == in_flight; });
}

double total_in(std::string const& profile)
{
    std::ifstream in(profile);
    for (std::string line; std::getline(in, line);)
        if (line.starts_with("summary: "))
            return std::stod(line.substr(line.find(' ')));
    return 0;
}

/// Runs the job, and prints a row for each of the roles that take part.
void measure(job j, std::vector<std::string> const& roles, bool is_smoke)
{
    constexpr int few = 20, many = 120;
    std::vector<double> each(roles.size());
    j.role = roles.front();
    for (int const rounds : {few, many}) {
        j.rounds = is_smoke ? 1 : rounds;
        std::filesystem::create_directories(directory + "data");
        if (std::system(j.command_line().c_str()) != 0)
            std::exit(1);
        std::filesystem::remove_all(directory + "data");
        for (std::size_t i = 0; i != roles.size(); ++i)
            each[i] = total_in(j.as(roles[i]).profile()) - each[i];
    }
    for (std::size_t i = 0; i != roles.size(); ++i)
        std::printf("| %s, %s | %.0f |\n", roles[i].c_str(), j.command.c_str(),
                    each[i] / (many - few) / in_flight);
}

} // namespace

int main(int argc, char** argv)
{
    if (argc == 5) {
        job const j{argv[0], argv[1], argv[2], std::stoi(argv[3]), argv[4]};
        asio::io_context io(1);
        auto const work = asio::make_work_guard(io);
        std::string const value(256, 'v');
        if (j.role == "workflow")
            run_workflows(io, j);
        else if (j.command == "string")
            execute(io, j, value);
        else
            execute(io, j, put{1, value});
        return 0;
    }
    bool const is_smoke = benchmark::settings::from(argc, argv).smoke;
    std::filesystem::remove_all(directory);
    std::printf("| measure | perdure |\n|---|---|\n");
    for (auto const* const command : {"string", "struct"}) {
        measure({argv[0], "", command}, {"durable"}, is_smoke);
        measure({argv[0], "", command}, {"primary", "standby"}, is_smoke);
    }
    measure({argv[0], "", "step"}, {"workflow"}, is_smoke);
}
