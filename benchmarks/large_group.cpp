// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A group whose state has 2 GB: what its snapshots cost, and a member with an empty disk that gets all of it. The state is a std::map that
 * offers slices().
 *
 *   longest wait:  of commands, one at a time, while the only member takes a snapshot, and while the new member fetches one. Floor: the
 *                  longest sync of a few bytes while another thread copies the snapshot's file
 *   memory:        the new member's process at its peak, without what its state takes in the end
 *   the rest:      floor: copying as many bytes from file to file
 *
 * Both processes share this machine's processors and disk, which two machines would not.
 *
 *     benchmark_large_group [--smoke]
 */

#include "support/measure.hpp"
#include "wal/setup.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/snapshot/slices.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <string>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>

namespace {

namespace asio = boost::asio;
using benchmark::seconds_since;
using benchmark::steady;
using perdure::error_code;
using perdure::member_id;

constexpr std::size_t value_bytes = std::size_t{16} * 1024;
constexpr std::uint64_t snapshot_every_bytes = 1 << 20;

/// Makes some values anew.
struct fill {
    std::uint64_t first = 0, count = 0;
    std::string note{}; ///< What is long in the log makes a snapshot due.
    void serialize(auto& archive, unsigned) { archive& first& count& note; }
};
struct table {
    static constexpr bool replay_is_idempotent = true;
    std::map<std::uint64_t, std::string> values;
    std::uint64_t apply(fill const& f)
    {
        for (auto key = f.first; key != f.first + f.count; ++key)
            values[key].assign(value_bytes, static_cast<char>('a' + key % 26));
        return f.first;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const { return perdure::ordered_slices(values, 8); }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, values); }
};
using group = perdure::replicated<table, fill>;

void check(error_code ec, char const* what)
{
    if (!ec)
        return;
    std::fprintf(stderr, "%s failed: %s\n", what, ec.message().c_str());
    std::exit(1);
}

perdure::member_address address(member_id id, std::string const& port)
{
    return {id, "127.0.0.1:" + port};
}

perdure::replicated_options options(std::string const& directory, member_id self,
                                    std::string const& port, std::string const& other)
{
    perdure::replicated_options o;
    o.directory = directory + "/" + std::to_string(self);
    o.self = self;
    o.members = {address(self, port)};
    if (self != 1)
        o.members.push_back(address(1, other));
    o.patience = std::chrono::minutes(10); // Until the new member votes.
    o.storage.snapshot_every_bytes = snapshot_every_bytes;
    o.consensus.bytes_kept = 0; // A member that lags needs a snapshot.
    return o;
}

/// In MB, of /proc/<process>/status.
double memory(pid_t process, std::string const& field)
{
    std::ifstream in("/proc/" + std::to_string(process) + "/status");
    for (std::string line; std::getline(in, line);)
        if (line.starts_with(field))
            return std::strtod(line.c_str() + field.size() + 1, nullptr) / 1024;
    return 0;
}

int be_member(char** argv)
{
    asio::io_context io;
    group g(io, options(argv[2], 2, argv[3], argv[4]));
    g.async_open([](error_code ec, perdure::replicated_report const&) { check(ec, "opening"); });
    io.run();
    return 0;
}

} // namespace

int main(int argc, char** argv)
{
    if (argc == 5)
        return be_member(argv);
    auto const s = benchmark::settings::from(argc, argv);
    auto const values = std::uint64_t{64} * (s.smoke ? 8 : 2048);
    std::string const directory = "benchmark-large-group";
    std::filesystem::remove_all(directory);
    std::filesystem::create_directory(directory);

    asio::io_context io;
    auto const work = asio::make_work_guard(io);
    std::string ports[2];
    {
        asio::ip::tcp::acceptor one(io, {asio::ip::address_v4::loopback(), 0});
        asio::ip::tcp::acceptor two(io, {asio::ip::address_v4::loopback(), 0});
        ports[0] = std::to_string(one.local_endpoint().port());
        ports[1] = std::to_string(two.local_endpoint().port());
    }
    auto own = options(directory, 1, ports[0], ports[1]);
    {
        group founder(io, own);
        bool is_closed = false;
        founder.async_open([&](error_code ec, perdure::replicated_report const&) {
            check(ec, "founding");
            founder.async_execute({}, [&](error_code failed, std::uint64_t) {
                check(failed, "the first command");
                own.joins = founder.status().identity; // A lone founder needs it to grow.
                founder.async_close([&](error_code) { is_closed = true; });
            });
        });
        benchmark::run_until(io, [&] { return is_closed; });
    }
    group here(io, own);
    bool open = false;
    here.async_open([&](error_code ec, perdure::replicated_report const&) {
        check(ec, "opening");
        open = true;
    });
    benchmark::run_until(io, [&] { return open; });

    /// Milliseconds.
    auto const execute = [&](fill command) {
        bool done = false;
        auto const from = steady::now();
        here.async_execute(std::move(command), [&](error_code ec, std::uint64_t) {
            check(ec, "a command");
            done = true;
        });
        benchmark::run_until(io, [&] { return done; });
        return 1e3 * seconds_since(from);
    };
    execute({});
    double const before = memory(::getpid(), "VmRSS:");
    for (std::uint64_t first = 0; first != values; first += 64)
        execute({first, 64});
    double const state = memory(::getpid(), "VmRSS:") - before;

    /// The longest of commands that change one value each.
    auto const longest_until = [&](std::function<bool()> const& ended) {
        double longest = 0;
        for (std::uint64_t i = 0; !ended(); ++i)
            longest = std::max(longest, execute({i * 7919 % values, 1}));
        return longest;
    };
    auto const newest = [&] {
        std::string name;
        for (auto const& f : std::filesystem::directory_iterator(directory + "/1/snapshots"))
            if (f.path().filename().string().starts_with("snapshot-"))
                name = std::max(name, f.path().string());
        return name;
    };
    auto const first = newest();
    execute({0, 0, std::string(snapshot_every_bytes, '.')});
    auto from = steady::now();
    auto const while_taken = longest_until([&] { return newest() != first; });
    auto const taken = seconds_since(from);

    from = steady::now();
    std::atomic<bool> ended = false;
    std::thread copying([&] {
        std::filesystem::copy_file(newest(), directory + "/copy");
        auto const file = ::open((directory + "/copy").c_str(), O_RDONLY);
        ::fsync(file);
        ::close(file);
        ended = true;
    });
    double sync = 0;
    for (benchmark::raw_file small(directory); !ended;)
        sync = std::max(sync, 1e3 * small.cycle(64, 1));
    copying.join();
    auto const copied = seconds_since(from);
    std::filesystem::remove(directory + "/copy");

    pid_t const child = fork();
    if (child == 0) {
        ::close_range(3, ~0U, 0);
        ::execl("/proc/self/exe", "member", "--member", directory.c_str(), ports[1].c_str(),
                ports[0].c_str(), nullptr);
        std::_Exit(1);
    }
    from = steady::now();
    here.async_add_member(address(2, ports[1]), perdure::member_role::voter,
                          [](error_code ec) { check(ec, "adding a member"); });
    auto const votes = [&] {
        auto const members = here.status().members;
        return members.size() == 2 && members[1].role == perdure::member_role::voter &&
               members[1].lag < 100;
    };
    auto const while_sent = longest_until(votes);
    auto const sent = seconds_since(from);

    benchmark::print_header();
    benchmark::print_row("state", state, "MB");
    benchmark::print_row("snapshot", taken, "s", 0, "", copied);
    benchmark::print_row("a new member has a vote after", sent, "s", 0, "", copied);
    benchmark::print_row("longest wait of a command meanwhile", while_sent, "ms", 0, "", sync);
    benchmark::print_row("longest wait of a command during a snapshot", while_taken, "ms", 0, "",
                         sync);
    benchmark::print_row("memory of the new member beyond the state, at its peak",
                         memory(child, "VmHWM:") - state, "MB");
    ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);
    std::filesystem::remove_all(directory);
}
