// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A std::map with millions of rows and default options, beside RocksDB and Redis. See `usage`.

#include "large_state/group.hpp"
#include "large_state/peers.hpp"
#include "large_state/workload.hpp"
#include "support/measure.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/snapshot/slices.hpp>

#include <boost/asio/io_context.hpp>

#include <atomic>
#include <charconv>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <string>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace {

using namespace large_state;
using perdure::error_code;

constexpr char const* usage = R"(benchmark_large_state [--smoke] [KEYS...] [ROW...]
KEYS is 300000 and 3000000 by default. Each row runs in its own process, and all run by default:
  floor      a durable state without snapshots
  whole      the tutorial's state
  restart    whole, then killed as its next snapshot begins, beside a bare load and replay
  replay     the state with snapshots_by_replay
  slices     the state with slices()
  no-trials  the tutorial's state without trial loads
  rocksdb    synced batches
  redis      appendfsync always, pipelined
  group      the longest call of a client while three members save, whole and by replay
  tail       the latency of long commands in a group, with and without snapshots
)";

struct put {
    std::string key, value;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};

/// The next snapshot ends the process, so it leaves the longest log.
std::atomic<bool> ends_at_snapshot = false;

/// A row's process leaves its results here, in memory that it shares with the main one.
struct results {
    figures writing;
    double encoding = 0, memory_mb = 0;
    double restart = 0, restart_processor = 0, restart_mb = 0, bare = 0, bare_processor = 0;
    std::uint64_t replayed = 0;
}* shared = nullptr;

struct table {
    std::map<std::string, std::string> rows;
    bool apply(put const& c) { return rows.insert_or_assign(c.key, c.value).second; }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        if (Archive::is_saving::value && ends_at_snapshot) {
            double size = 0, resident = 0;
            std::ifstream("/proc/self/statm") >> size >> resident;
            shared->memory_mb = resident * ::getpagesize() / 1e6;
            std::_Exit(0);
        }
        archive& rows;
    }
};

struct replayed_table : table {
    static constexpr bool snapshots_by_replay = true;
};

struct sliced_table : table {
    static constexpr bool replay_is_idempotent = true;
    auto slices() const { return perdure::ordered_slices(rows); }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, rows); }
};

/// An archive's bytes without checksums. A file that is not open drops them.
struct bare_file final : perdure::byte_sink, perdure::byte_source {
    std::span<std::byte> exchange(std::size_t filled) override
    {
        file.write(buffer.data(), static_cast<std::streamsize>(filled));
        return std::as_writable_bytes(std::span(buffer));
    }
    std::span<std::byte const> next() override
    {
        auto const count = std::min<std::size_t>(left, buffer.size());
        file.read(buffer.data(), static_cast<std::streamsize>(count));
        left -= count;
        return std::as_bytes(std::span(buffer).first(count));
    }
    std::uint64_t rest() const override { return left; }

    std::fstream file;
    std::uint64_t left = 0;
    std::vector<char> buffer = std::vector<char>(1 << 20);
};

char const* const directory = "benchmark-large-state";

/// Runs `work` in a new process. Large states call _Exit themselves, to skip their destructors.
void in_process(std::function<void()> const& work, bool keeps_files = false)
{
    if (!keeps_files)
        std::filesystem::remove_all(directory);
    std::filesystem::create_directory(directory);
    std::fflush(stdout);
    pid_t const child = ::fork();
    if (child == 0) {
        std::filesystem::current_path(directory);
        work();
        std::fflush(stdout);
        std::_Exit(0);
    }
    int status = 1;
    ::waitpid(child, &status, 0);
    require(status == 0, "a row has failed");
}

template <class State>
void write_rows(perdure::durable_options const& options, std::uint64_t keys, bool until_snapshot)
{
    boost::asio::io_context io;
    perdure::durable<State, put> state(io, options);
    meter m;
    std::uint64_t started = 0, done = 0;
    auto const finish = [&] {
        shared->writing = m.end(done);
        if (!until_snapshot)
            std::_Exit(0);
        bare_file nowhere;
        auto const from = now();
        perdure::portable_codec().encode(state.state(), nowhere);
        shared->encoding = now() - from;
        ends_at_snapshot = true;
    };
    std::function<void()> next = [&] {
        auto const i = started++;
        state.async_execute(put{key_of(i % keys), value_of(i)}, [&](error_code ec, bool) {
            check(ec);
            m.completed();
            if (++done == 2 * keys)
                finish();
            next();
        });
    };
    state.async_open([&](error_code ec, perdure::durable_report const&) {
        check(ec);
        m = {};
        while (started != in_flight)
            next();
    });
    io.run();
}

/// Opens the killed state, and then writes the same rows and commands for load_bare().
void restart(perdure::durable_options const& options, std::uint64_t keys)
{
    boost::asio::io_context io;
    auto const from = now();
    perdure::durable<table, put> state(io, options);
    state.async_open([&](error_code ec, perdure::durable_report const& report) {
        check(ec);
        shared->restart = now() - from;
        shared->restart_processor = processor_seconds();
        shared->restart_mb = static_cast<double>(own_usage().ru_maxrss) * 1024 / 1e6;
        shared->replayed = report.commands_replayed;
        require(report.loaded.position > keys, "the last snapshot lacks some keys; use more");
        bare_file out;
        out.file.open("bare", std::ios::out | std::ios::binary);
        perdure::portable_oarchive ar(out);
        ar << state.state();
        for (std::uint64_t n = 0, i = report.loaded.position - 1; n != shared->replayed; ++n, ++i) {
            put const command{key_of(i % keys), value_of(i)};
            ar << command.key << command.value;
        }
        ar.flush();
        out.file.close();
        std::_Exit(0);
    });
    io.run();
}

void load_bare()
{
    auto const from = now();
    bare_file in;
    in.file.open("bare", std::ios::in | std::ios::binary);
    in.left = std::filesystem::file_size("bare");
    perdure::portable_iarchive ar(in);
    table t;
    for (ar >> t; ar.remaining() != 0;) {
        put command;
        ar >> command.key >> command.value;
        t.apply(command);
    }
    benchmark::keep(t.rows.size());
    shared->bare = now() - from;
    shared->bare_processor = processor_seconds();
    std::_Exit(0);
}

std::string measure_restart(perdure::durable_options const& options, std::uint64_t keys)
{
    double disk_mb = 0;
    for (auto const& f : std::filesystem::recursive_directory_iterator(directory))
        disk_mb += f.is_regular_file() ? static_cast<double>(f.file_size()) / 1e6 : 0;
    in_process([&] { restart(options, keys); }, true);
    in_process(load_bare, true);
    auto const& r = *shared;
    char text[512];
    std::snprintf(
        text, sizeof text,
        "whole: a bare encoding %.2f s, the longest pause %.2f times that; before a "
        "snapshot %.0f MB of memory and %.0f MB of files\nrestart with %.0f commands: %.2f "
        "s, %.2f times a bare load and replay; processor %.2f s, %.2f times; peak %.0f MB\n",
        r.encoding, r.writing.longest_pause / r.encoding, r.memory_mb, disk_mb,
        static_cast<double>(r.replayed), r.restart, r.restart / r.bare, r.restart_processor,
        r.restart_processor / r.bare_processor, r.restart_mb);
    return text;
}

void print_ratios(std::map<std::string, figures> const& all)
{
    std::printf("\n| ratio | writes a second | processor | bytes written | peak memory |\n"
                "|---|---|---|---|---|\n");
    for (auto const* const ours : {"whole", "replay", "slices", "no-trials"})
        for (auto const* const other : {"floor", "rocksdb", "redis"})
            if (all.contains(ours) && all.contains(other)) {
                auto const &a = all.at(ours), &b = all.at(other);
                std::printf("| %s / %s | %.2f | %.2f | %.2f | %.2f |\n", ours, other,
                            a.rate / b.rate, a.processor_us / b.processor_us, a.written / b.written,
                            a.peak_mb / b.peak_mb);
            }
}

void run_row(std::string const& row, perdure::durable_options options, std::uint64_t keys,
             bool restarts)
{
    if (row == "floor")
        options.snapshot_every_bytes = 0;
    if (row == "no-trials")
        options.trials.every = 0;
    if (row == "rocksdb")
        shared->writing = with_rocksdb(keys);
    else if (row == "redis")
        shared->writing = with_redis(keys);
    else if (row == "replay")
        write_rows<replayed_table>(options, keys, false);
    else if (row == "slices")
        write_rows<sliced_table>(options, keys, false);
    else
        write_rows<table>(options, keys, restarts);
}

void measure(std::uint64_t keys, perdure::durable_options const& options,
             std::function<bool(std::string const&)> const& wanted)
{
    std::printf(
        "\n| %s keys | writes a second | processor us a write | longest pause, s | in pauses "
        "above 0.1 s | bytes written, to the commands' | peak MB |\n"
        "|---|---|---|---|---|---|---|\n",
        std::to_string(keys).c_str());
    std::map<std::string, figures> all;
    std::string notes;
    for (std::string const row :
         {"floor", "whole", "replay", "slices", "no-trials", "rocksdb", "redis"}) {
        bool const restarts = row == "whole" && wanted("restart");
        if (!wanted(row) && !restarts)
            continue;
        *shared = {};
        in_process([&] { run_row(row, options, keys, restarts); });
        if (shared->writing.rate == 0) {
            std::printf("| %s | not run: it is not installed, or does not start |\n", row.c_str());
            continue;
        }
        auto const& f = all[row] = shared->writing;
        std::printf("| %s | %.0f | %.2f | %.3f | %.0f %% | %.2f | %.0f |\n", row.c_str(), f.rate,
                    f.processor_us, f.longest_pause, 100 * f.paused, f.written, f.peak_mb);
        if (restarts)
            notes = measure_restart(options, keys);
    }
    if (all.size() > 1)
        print_ratios(all);
    std::printf("\n%s", notes.c_str());
    if (!wanted("group"))
        return;
    in_process([&] { print_longest_call<shared_table>("whole", keys, options); });
    in_process([&] { print_longest_call<replayed_shared_table>("replay", keys, options); });
}

} // namespace

int main(int argc, char** argv)
{
    bool const smoke = benchmark::settings::from(argc, argv).smoke;
    std::vector<std::uint64_t> sizes;
    std::vector<std::string> rows;
    for (std::string const word : std::span(argv + 1, argv + argc)) {
        std::uint64_t keys = 0;
        if (*std::from_chars(word.data(), word.data() + word.size(), keys).ptr == 0 && keys != 0)
            sizes.push_back(keys);
        else if (std::string(usage).find("\n  " + word + ' ') != std::string::npos)
            rows.push_back(word);
        else
            require(word == "--smoke", usage);
    }
    if (sizes.empty() && smoke)
        sizes = {10'000};
    else if (sizes.empty())
        sizes = {300'000, 3'000'000};
    auto const wanted = [&](std::string const& row) {
        return rows.empty() || std::ranges::count(rows, row) != 0;
    };
    shared = static_cast<results*>(::mmap(nullptr, sizeof(results), PROT_READ | PROT_WRITE,
                                          MAP_SHARED | MAP_ANONYMOUS, -1, 0));
    perdure::durable_options options{.directory = "state"};
    // A row must not hide that a snapshot has failed, or that it was not made as the row says.
    options.on_event = [](perdure::durable_event const& e) {
        if (e.kind != perdure::durable_event_kind::option_ignored)
            std::cerr << e << '\n';
    };
    if (smoke)
        options.snapshot_every_bytes = 3'000'000;
    for (auto const keys : sizes)
        measure(keys, options, wanted);
    if (wanted("tail"))
        for (auto const bytes : {options.snapshot_every_bytes, std::uint64_t{0}}) {
            options.snapshot_every_bytes = bytes;
            in_process([&] { print_tail(smoke ? 100 : 6000, options); });
        }
    std::filesystem::remove_all(directory);
}
