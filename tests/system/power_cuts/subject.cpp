// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The program that loses power: subject KIND DIRECTORY NOTES COUNT close|kill ABSENT UNSYNCED
 *
 * It recovers and checks items 1 to N, prints "has N", and adds COUNT more. It writes the number of
 * each acknowledged item to the file NOTES. A group runs without its member ABSENT. Controls leave
 * out the syncs of the paths that match the pattern UNSYNCED.
 *
 * Exit status: 0 right, 1 wrong contents, 2 perdure has reported an error.
 */

#include "items.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/snapshot.hpp>
#include <perdure/wal.hpp>
#include <perdure/world/loop_thread.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <fnmatch.h>
#include <fstream>
#include <future>
#include <iostream>
#include <span>
#include <string>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <thread>
#include <type_traits>
#include <unistd.h>
#include <vector>

namespace {

using namespace power_cuts;
using namespace std::chrono_literals;
using boost::asio::use_future;

std::string unsynced;
bool claims_more_space = true;

int sync_call(long call, int file)
{
    auto const path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(file));
    bool const is_left_out = fnmatch(unsynced.c_str(), path.c_str(), 0) == 0;
    return is_left_out ? 0 : static_cast<int>(syscall(call, file));
}

/// One run of the program. Its objects are never destroyed, because the loop runs until the exit.
struct life {
    perdure::loop_thread::executor_type executor;
    perdure::durable_options options;
    std::ofstream notes;
    long count = 0;
    bool is_killed = false;

    /// Adds the items after `n` in bursts of 1 to 3. `add` returns a future.
    void work(long n, auto add)
    {
        std::cout << "has " << n << std::endl;
        notes << n << std::flush; // Items that a program has read must stay too.
        for (long const last = n + count; n < last;) {
            std::vector<decltype(add(n))> burst;
            for (long i = 1; i <= 1 + n * n % 7 % 3; ++i)
                burst.push_back(add(n + i));
            for (auto& answer : burst) {
                answer.get();
                notes << ++n << std::flush;
            }
            if (n % 31 == 0 && n < last)
                std::this_thread::sleep_for(120ms); // For the idle seal.
        }
        require(notes.good(), "the notes cannot be written");
        if (!is_killed)
            return;
        auto const unanswered = add(n + 1);
        std::this_thread::sleep_for(n * 37 % 400 * 1us);
        std::raise(SIGKILL);
    }

    template <class State>
    void execute_on(auto& state)
    {
        work(state.async_query(&State::checked, use_future).get(),
             [&](long n) { return state.async_execute(item(n), use_future); });
    }

    /// It repeats a refused command before it sends the next, so that the items stay in order.
    void execute_on_small_volume(auto& state)
    {
        work(state.async_query(&with_ballast::checked, use_future).get(), [&](long n) {
            auto const text = item(n) + std::string(with_ballast::padding, 'p');
            for (auto const end = std::chrono::steady_clock::now() + 60s;;) {
                auto answer = state.async_execute(text, use_future).share();
                try {
                    answer.get();
                    return answer;
                } catch (boost::system::system_error const& e) {
                    if (e.code() != perdure::errc::no_space ||
                        std::chrono::steady_clock::now() > end)
                        throw;
                }
                std::this_thread::sleep_for(10ms);
            }
        });
    }

    template <class State>
    void run_state()
    {
        auto& state = *new perdure::durable<State, std::string>(executor, options);
        auto const report = state.async_open(use_future).get();
        std::cout << report << '\n';
        for (auto const& snapshot : report.snapshots.passed)
            require(snapshot.crashed_before, "a snapshot is damaged");
        if constexpr (std::is_same_v<State, with_ballast>)
            execute_on_small_volume(state);
        else
            execute_on<State>(state);
        state.async_close(use_future).get();
    }

    /// Only default options share a volume. cuts.py aims at the note "drop".
    void run_on_small_volume(std::string const& notes_path)
    {
        options = perdure::durable_options{.directory = options.directory};
        options.on_event = [notes_path](perdure::durable_event const& e) {
            if (e.detail.find("only the newest snapshot") != std::string::npos)
                std::ofstream(notes_path, std::ios::in) << "drop";
        };
        run_state<with_ballast>();
    }

    /// All members lose power together. If another one was absent before, only one has the newest items.
    void run_group(unsigned long absent)
    {
        using member = perdure::replicated<in_memory, std::string>;
        perdure::replicated_options group{
            .members = {{1, "127.0.0.1:7001"}, {2, "127.0.0.1:7002"}, {3, "127.0.0.1:7003"}},
            .patience = 60s,
            .storage = options};
        group.consensus.election_timeout = 100ms;
        group.consensus.bytes_kept = 20'000; // So that an absent member needs a snapshot.
        std::vector<member*> members;
        for (group.self = 1; group.self <= 3; ++group.self) {
            if (group.self == absent)
                continue;
            group.directory = options.directory + '/' + std::to_string(group.self);
            members.push_back(new member(executor, group));
            auto const report = members.back()->async_open(use_future).get();
            std::cout << report.log << '\n' << report << '\n';
            // The others would repair it, and so hide the loss.
            require(report.log.outcome != perdure::recovery_outcome::damaged, "a log is damaged");
        }
        for (auto* const m : members)
            m->async_query(&in_memory::checked, use_future).get();
        execute_on<in_memory>(*members.front());
        for (auto* const m : members)
            m->async_close(use_future).get();
    }

    void run_store()
    {
        auto& store = *new perdure::snapshot_store(executor, options.directory);
        auto const loaded = store.load_newest<in_memory>();
        std::cout << loaded.report << '\n';
        auto all = loaded.value.value_or(in_memory());
        work(all.checked(), [&](long n) {
            all.apply(item(n));
            return store.async_save(all, use_future);
        });
    }

    /// Each item has `padding` more bytes.
    void run_log(bool is_direct, std::size_t padding = 0)
    {
        auto const item = [padding](long n) {
            return power_cuts::item(n) + std::string(padding, 'p');
        };
        options.log.directory = options.directory;
        options.log.direct_io = is_direct;
        auto& log = *new perdure::wal(executor, options.log);
        std::cout << log.open() << '\n';
        long const trimmed = static_cast<long>(log.first_position()) - 1;
        long last = trimmed;
        log.replay([&](perdure::position at, std::span<std::byte const> record) {
            require(static_cast<long>(at) == ++last, "a record is missing");
            require(perdure::as_text(record) == item(last), "a record is wrong");
        });
        // A trim may overtake its burst.
        require(trimmed == 0 || trimmed <= last + 3 - items_kept, "too much was trimmed");
        work(last, [&](long n) {
            if (n % 20 == 0 && n > items_kept)
                post(executor, [&log, up_to = static_cast<perdure::position>(n - items_kept)] {
                    log.async_trim(up_to,
                                   [](perdure::error_code ec) { require(!ec, "a trim fails"); });
                });
            return log.async_append(item(n), use_future);
        });
        post(executor, use_future([&] { return log.async_close(use_future); })).get().get();
    }

    /// An item counts once a consumer has committed it. Only that consumer keeps records in the log.
    void run_queue()
    {
        auto const on_loop = [this](auto start) { post(executor, use_future(start)).get().get(); };
        options.log.directory = options.directory;
        options.log.retention.records_max = 1;
        options.log.consumers = {{"mailer"}};
        auto& log = *new perdure::wal(executor, options.log);
        std::cout << log.open() << '\n';
        auto& reader = *new perdure::log_consumer(executor, {options.directory, "mailer"});
        on_loop([&] { return reader.async_open(use_future); });
        work(static_cast<long>(reader.place().last), [&](long n) {
            auto const at = static_cast<perdure::position>(n);
            if (log.next_position() == at)
                log.async_append(item(n), use_future).get();
            require(log.next_position() > at, "the log ends before the consumer's place");
            while (reader.place().last < at)
                on_loop([&] { return reader.async_next(use_future); });
            auto const records = reader.records();
            auto const& record = records.at(at - records.at(0).at);
            require(perdure::as_text(record.bytes) == item(n), "a record is wrong");
            auto const commit = [&] { return reader.async_commit(record.place, use_future); };
            return post(executor, use_future(commit)).get();
        });
    }

    /// Its segments are large enough to be freed in steps.
    void run_large_log()
    {
        options.log.segment_bytes = 5 << 20;
        run_log(false, 150'000);
    }
};

} // namespace

// These replace the C library's functions, even for SQLite and RocksDB.
extern "C" int fsync(int file)
{
    return sync_call(SYS_fsync, file);
}
extern "C" int fdatasync(int file)
{
    return sync_call(SYS_fdatasync, file);
}

// The gradual remover rests on a small volume, so this one claims more space.
extern "C" int fstatfs(int file, struct statfs* volume) noexcept
{
    auto const result = static_cast<int>(syscall(SYS_fstatfs, file, volume));
    if (claims_more_space)
        volume->f_bavail += 1 << 20;
    return result;
}
// cuts.py requires this line, as proof that its cuts have met the gradual remover.
extern "C" int ftruncate(int file, off_t size) noexcept
{
    if (struct stat found{}; fstat(file, &found) == 0 && found.st_nlink == 0)
        dprintf(STDOUT_FILENO, "\nshortens a removed file\n");
    return static_cast<int>(syscall(SYS_ftruncate, file, size));
}

int main(int argc, char** argv)
{
    require(argc == 8, "usage: subject KIND DIRECTORY NOTES COUNT close|kill ABSENT UNSYNCED");
    std::vector<std::string> const words(argv, argv + argc);
    auto const& kind = words[1];
    unsynced = words[7];
    claims_more_space = kind != "small-volume";
    perdure::loop_thread loop;
    life l{loop.get_executor(),
           {.directory = words[2]},
           std::ofstream(words[3], std::ios::in),
           std::stol(words[4]),
           words[5] == "kill"};
    l.options.snapshot_every_bytes = 25'000;
    l.options.log.segment_bytes = 32'768;
    in_memory::snapshots_by_replay = kind.ends_with("-replay");
    try {
        if (kind == "log" || kind == "log-direct")
            l.run_log(kind == "log-direct");
        else if (kind == "log-large")
            l.run_large_log();
        else if (kind == "queue")
            l.run_queue();
        else if (kind == "store")
            l.run_store();
        else if (kind == "state" || kind == "state-replay")
            l.run_state<in_memory>();
        else if (kind == "small-volume")
            l.run_on_small_volume(words[3]);
        else if (kind == "sqlite")
            l.run_state<in_sqlite>();
        else if (kind == "rocksdb")
            l.run_state<in_rocksdb>();
        else if (kind == "group" || kind == "group-replay")
            l.run_group(std::stoul(words[6]));
        else
            require(false, "KIND is none of log, log-direct, log-large, queue, store, state, "
                           "state-replay, small-volume, sqlite, rocksdb, group and group-replay");
    } catch (std::exception const& e) {
        std::cout << e.what() << std::endl;
        std::_Exit(2);
    }
    std::_Exit(0);
}
