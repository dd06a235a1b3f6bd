// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Logs that end at awkward moments: destroyed or closed while they open, replay or write, and opened anew at once.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/group_packing.hpp>
#include <perdure/wal/detail/recover/opening.hpp>
#include <perdure/wal/detail/recover/segment_frames.hpp>
#include <perdure/world/faulty_calls.hpp>
#include <perdure/world/loop_thread.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <sstream>
#include <map>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <system_error>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

using namespace perdure;
using perdure::detail::write_opening;
namespace asio = boost::asio;

namespace {

wal_options options_in(std::string directory)
{
    wal_options o;
    o.directory = std::move(directory);
    o.segment_bytes = 16 * 1024;
    o.idle_seal_after = {};
    return o;
}

void fill(std::string const& directory, int records)
{
    asio::io_context io;
    wal log(io, options_in(directory));
    log.open();
    for (int i = 0; i != records; ++i)
        log.append(as_bytes(std::to_string(i) + std::string(2000, '.')));
}

/// Has a gap, and then a record whose bytes nobody may read.
struct guarded_rewriter {
    void for_each_rewritten(auto&& record, auto&& gap, error_code&) const
    {
        constexpr std::size_t size = 4096;
        void* const page = ::mmap(nullptr, size, PROT_NONE, MAP_PRIVATE | MAP_ANON, -1, 0);
        REQUIRE(page != MAP_FAILED);
        gap(position_range{1, 1});
        record(position{2}, std::span(static_cast<std::byte const*>(page), size));
        ::munmap(page, size);
    }
};

} // namespace

TEST_CASE("wal: closing after a full disk met the first group of a new segment leaves a log that opens", "[wal][asio]")
{
    temporary_directory d;
    using world = basic_system_world<faulty_calls>;
    bool marked = false;
    {
        asio::io_context io;
        auto const faults = std::make_shared<call_faults>();
        basic_wal<world> log(world(io, faulty_calls({faults})), options_in(d / "log"));
        log.open();
        std::vector<std::byte> const record(5000);
        for (int i = 0; i != 2; ++i)
            log.append(record);
        faults->fail(system_call::pwritev, ENOSPC, 2); // After the footer of the segment before.
        error_code appended, closed;
        log.async_append(record, [&](error_code ec, position) { appended = ec; });
        log.async_close([&](error_code ec) { closed = ec; });
        io.run();
        CHECK(faults->all_happened());
        CHECK(appended == errc::no_space);
        CHECK((closed == errc::no_space || !closed)); // Unless there was room for a seal, it cannot be marked as closed.
        CHECK(!log.is_open());
        marked = !closed;
    }
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    auto const report = log.open();
    INFO(report);
    CHECK(report.outcome == (marked ? recovery_outcome::clean : recovery_outcome::recovered));
    CHECK(log.next_position() == 3);
}

TEST_CASE("wal: a log that was destroyed is opened anew, whether or not the loop runs meanwhile", "[wal][asio]")
{
    temporary_directory d;
    asio::io_context io;
    for (int life = 0; life != 5; ++life) {
        std::optional<wal> log(std::in_place, io, options_in(d / "log"));
        log->open(); // What it had begun when it was destroyed, the disk ends first.
        wal second(io, options_in(d / "log"));
        error_code ec;
        second.open(ec);
        CHECK(ec == errc::locked); // It does not wait for a log that is in use.
        CHECK(log->next_position() == static_cast<position>(life + 1));
        log->append(as_bytes("life"));
    }
}

TEST_CASE("wal: a log stays where it was opened when the working directory changes", "[wal][asio]")
{
    temporary_directory d;
    std::filesystem::create_directories(d / "home");
    std::filesystem::create_directories(d / "elsewhere");
    auto const before = std::filesystem::current_path();
    std::filesystem::current_path(d / "home");
    {
        asio::io_context io;
        wal log(io, options_in("log"));
        log.open();
        std::filesystem::current_path(d / "elsewhere");
        for (int i = 0; i != 30; ++i) // Some segments.
            log.append(std::string(2000, '.'));
        int read = 0;
        log.replay([&](position, std::span<std::byte const>) { ++read; });
        CHECK(read == 30);
        error_code trimmed = errc::closed;
        log.async_trim(20, [&](error_code ec) { trimmed = ec; });
        io.run();
        CHECK(!trimmed);
    }
    std::filesystem::current_path(before);
    CHECK(std::filesystem::is_empty(d / "elsewhere"));
    asio::io_context io;
    wal log(io, options_in(d / "home/log"));
    CHECK(log.open().recovered.last == 30);
}

TEST_CASE("wal: an append fails if the directory was removed, but not if it was renamed",
          "[wal][asio]")
{
    auto const how = GENERATE(durability::disk, durability::os);
    temporary_directory d;
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    log.open();
    io.run(); // Makes the next segment.
    log.append("before", how);
    std::filesystem::rename(d / "log", d / "moved");
    error_code ec;
    CHECK(log.append("renamed", durability::disk, ec) == 2);
    CHECK(!ec);
    std::filesystem::remove_all(d / "moved");
    std::this_thread::sleep_for(std::chrono::milliseconds(2)); // Unsynced writes check less often.
    log.append("removed", how, ec);
    CHECK(ec == errc::log_failed);
    CHECK_THAT(log.failure().what(), Catch::Contains("was removed"));
}

TEST_CASE("wal: a log opens wherever its last write was cut short", "[wal][asio]")
{
    namespace fs = std::filesystem;
    temporary_directory d;
    constexpr std::size_t size = 40'000; // More than a segment was made for: the file grows with the write.
    auto const largest_in = [](fs::path const& directory) {
        std::pair<std::uintmax_t, fs::path> largest;
        for (auto const& file : fs::directory_iterator(directory))
            largest = std::max(largest, {file.file_size(), file.path()});
        return largest.second;
    };
    auto const opened = [&](std::string const& directory) {
        asio::io_context io;
        wal log(io, options_in(directory));
        error_code ec;
        auto const report = log.open(ec);
        INFO(report);
        CHECK(report.recovered.last == 1);
        return ec;
    };
    for (char const filling : {'x', '\0'}) {
        auto const home = d / (filling == 'x' ? "text" : "zeros");
        fill(home, 1);
        asio::io_context io;
        wal log(io, options_in(home));
        log.open();
        log.append(std::string(size, filling));
        for (std::error_code changed = std::make_error_code(std::errc::io_error); changed;) {
            fs::remove_all(d / "written"); // The log renames files in the background.
            fs::copy(home, d / "written", changed);
        }
        fs::resize_file(d / "written/wal-lock", 512); // That write had no sync, and so no end note.
        auto const whole = fs::file_size(largest_in(d / "written"));
        for (std::uint64_t missing = 1; missing < 500; missing += missing < 16 ? 1 : 13) {
            CAPTURE(filling, missing);
            fs::remove_all(d / "cut");
            fs::copy(d / "written", d / "cut");
            fs::resize_file(largest_in(d / "cut"), whole - missing);
            REQUIRE(!opened(d / "cut"));
        }
        fs::remove_all(d / "written");
    }
}

TEST_CASE("wal: a process that becomes a daemon goes on with its log, and keeps it", "[wal][asio]")
{
    temporary_directory d;
    int from_daemon[2], to_daemon[2];
    REQUIRE((::pipe(from_daemon) == 0 && ::pipe(to_daemon) == 0));
    pid_t const starter = ::fork();
    if (starter == 0) {
        asio::io_context io;
        std::optional<wal> log(std::in_place, io, options_in(d / "log"));
        log->open();
        log->append("before");
        io.notify_fork(asio::execution_context::fork_prepare);
        if (::fork() != 0) {
            log.reset(); // Some destroy what they have before they end.
            ::_exit(0);
        }
        io.notify_fork(asio::execution_context::fork_child);
        for (int i = 0; i != 20; ++i) {
            log->async_append(std::string(2000, '.'), [](error_code ec, position) {
                if (ec)
                    ::_exit(1);
            });
            io.restart();
            io.run();
        }
        char c = 'a';
        if (::write(from_daemon[1], &c, 1) == 1 && ::read(to_daemon[0], &c, 1) == 1)
            log->async_close([](error_code ec) { ::_exit(ec ? 1 : 0); });
        io.restart();
        io.run();
        ::_exit(1);
    }
    int status = -1;
    CHECK(::waitpid(starter, &status, 0) == starter);
    CHECK(status == 0);
    ::close(from_daemon[1]);
    char c = 0;
    REQUIRE(::read(from_daemon[0], &c, 1) == 1);
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    error_code ec;
    log.open(ec);
    CHECK(ec == errc::locked);
    REQUIRE(::write(to_daemon[1], &c, 1) == 1);
    CHECK(::read(from_daemon[0], &c, 1) == 0); // It has ended.
    auto const report = log.open();
    CHECK(report.outcome == recovery_outcome::clean);
    CHECK(report.recovered == position_range{1, 21});
    ::close(from_daemon[0]);
    ::close(to_daemon[0]);
    ::close(to_daemon[1]);
}

TEST_CASE("wal: blocking calls leave nothing behind for a loop that does not run", "[wal][asio]")
{
    temporary_directory d;
    asio::io_context io;
    auto o = options_in(d / "log");
    o.segment_bytes = 1 << 20;
    o.idle_seal_after = std::chrono::milliseconds(100);
    o.on_event = [](wal_event const&) {};
    wal log(io, o);
    log.open();
    for (int i = 0; i != 500; ++i)
        log.append("record", durability::os);
    CHECK(io.poll() < 10);
}

TEST_CASE("wal: a blocking append finishes the write of a loop that has stopped", "[wal][asio]")
{
    using world = basic_system_world<faulty_calls>;
    bool const is_full = GENERATE(false, true);
    // The write is posted, then in its file job, and then done or waiting for space.
    int const turns = GENERATE(0, 1, 2);
    CAPTURE(is_full, turns);
    temporary_directory const d;
    asio::io_context io;
    auto const faults = std::make_shared<call_faults>();
    auto o = options_in(d / "log");
    o.waits_for_space = true;
    basic_wal<world> log(world(io, faulty_calls({faults})), o);
    log.open();
    io.run();
    io.restart();
    if (is_full)
        faults->fail(system_call::pwritev, ENOSPC);
    log.append("a", durability::memory);
    for (int i = 0; i != turns; ++i)
        io.run_one();
    CHECK(log.append("b") == 2);
    CHECK(faults->all_happened());

    // The loop's late completion must not end its next write.
    log.async_append("c", [](error_code, position) {});
    io.restart();
    io.run();
    std::string all;
    log.replay([&](position, std::span<std::byte const> r) { all += as_text(r); });
    CHECK(all == "abc");
}

TEST_CASE("wal: blocking appends return when their loop is joined", "[wal][asio]")
{
    using world = basic_system_world<faulty_calls>;
    bool const is_full = GENERATE(false, true);
    temporary_directory const d;
    auto o = options_in(d / "log");
    o.waits_for_space = true;
    std::atomic<position> acknowledged = 0;
    {
        loop_thread loop;
        auto const faults = std::make_shared<call_faults>();
        basic_wal<world> log(world(loop.get_executor(), faulty_calls({faults})), o);
        log.open();
        std::vector<std::thread> threads;
        for (int i = 0; i != 4; ++i)
            threads.emplace_back([&] {
                for (error_code ec; !ec; acknowledged += ec ? 0 : 1) {
                    log.async_append("other", [](error_code, position) {});
                    log.append("blocking", durability::disk, ec);
                }
            });
        while (acknowledged < 100)
            std::this_thread::yield();
        if (is_full)
            faults->fail(system_call::pwritev, ENOSPC, 1, call_faults::for_ever);
        while (!faults->all_happened())
            std::this_thread::yield();
        loop.join();
        for (auto& t : threads)
            t.join();
        error_code ec;
        CHECK(log.append("late", durability::disk, ec) == 0);
        CHECK(ec == asio::error::operation_aborted);
        log.wait_durable(100, ec);
        CHECK(!ec);
    }
    asio::io_context io;
    wal log(io, o);
    log.open();
    position found = 0;
    log.replay([&](position, std::span<std::byte const> r) {
        found += as_text(r) == "blocking" ? 1U : 0U;
    });
    CHECK(found == acknowledged.load());
}

#if defined(__linux__)
TEST_CASE("wal: removing the lock file admits no second writer", "[wal][asio]")
{
    temporary_directory const d;
    // Neither the program's own lock on the directory nor a store's may keep the log out.
    posix_file<> const own({}, ::open(d.path().c_str(), O_RDONLY));
    REQUIRE(::flock(own.native_handle(), LOCK_EX) == 0);
    posix_files<> files;
    error_code ec;
    auto const of_store =
        detail::directory_lock::take(files, d.path(), detail::directory_use::snapshots, ec);

    asio::io_context io;
    wal first(io, options_in(d.path())), second(io, options_in(d.path()));
    first.open();
    first.append("before");
    REQUIRE(std::filesystem::remove(d / "wal-lock"));
    second.open(ec);
    REQUIRE(ec == errc::locked);
    first.append("after");
    first.async_close([](error_code) {});
    io.run();
    CHECK(second.open().recovered.last == 2);
}

TEST_CASE("wal: the locks of directories give way when descriptors are scarce", "[wal][asio]")
{
    temporary_directory const d;
    rlimit usual{};
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
    posix_files<> files;
    error_code ec;
    auto const take = [&](detail::directory_use use) {
        return detail::directory_lock::take(files, d.path(), use, ec);
    };
    auto const first = take(detail::directory_use::log);
    posix_file<> const highest({}, ::open(d.path().c_str(), O_RDONLY));
    rlimit few = usual;
    few.rlim_cur = static_cast<rlim_t>(highest.native_handle()) + 2;

    // A lock that is held still counts.
    ::setrlimit(RLIMIT_NOFILE, &few);
    take(detail::directory_use::log);
    auto const while_held = ec;
    auto const second = take(detail::directory_use::snapshots);
    ::setrlimit(RLIMIT_NOFILE, &usual);
    CHECK(while_held == errc::locked);
    CHECK(!ec);
    for (auto const use : {detail::directory_use::log, detail::directory_use::snapshots}) {
        take(use);
        CHECK(!ec);
    }
}

TEST_CASE("wal: a copy by hard links is a log of its own", "[wal][asio]")
{
    namespace fs = std::filesystem;
    temporary_directory const d;
    bool const was_closed = GENERATE(false, true);
    {
        asio::io_context io;
        wal log(io, options_in(d / "a"));
        log.open();
        log.append("both");
        if (was_closed)
            log.async_close([](error_code) {});
        io.run();
    }
    fs::copy(d / "a", d / "b", fs::copy_options::create_hard_links | fs::copy_options::recursive);
    auto const bytes_in = [&](std::string const& directory) {
        std::map<fs::path, std::string> all;
        for (auto const& entry : fs::directory_iterator(directory))
            all[entry] = (std::ostringstream() << std::ifstream(entry.path()).rdbuf()).str();
        return all;
    };
    auto const before = bytes_in(d / "b");

    asio::io_context io;
    wal a(io, options_in(d / "a")), b(io, options_in(d / "b"));
    a.open();
    a.append("only in a");
    io.run();
    CHECK((bytes_in(d / "b") == before));
    CHECK(b.open().recovered.last == 1);
    CHECK(b.append("only in b") == 2);

    // The new lock file keeps out even those who see no lock on the directory.
    error_code ec;
    posix_files<>().open(d / "a/wal-lock", open_mode::read, ec).lock(ec);
    CHECK(ec == errc::locked);
}
#endif

TEST_CASE("wal: a small log takes little of the disk, and opening it reads little", "[wal][asio]")
{
    temporary_directory d;
    wal_options o;
    o.directory = d / "log";
    auto const length = [&] {
        std::uintmax_t n = 0;
        for (auto const& e : std::filesystem::directory_iterator(o.directory))
            n += e.file_size();
        return n;
    };
    auto const bytes_read = [] {
        std::ifstream file("/proc/self/io");
        std::string name;
        std::uint64_t n = 0;
        file >> name >> n;
        return n;
    };
    for (int life = 0; life != 3; ++life) {
        asio::io_context io;
        wal log(io, o);
        log.open();
        log.append("record");
        io.run();
        CHECK(length() < 3'000'000);
    }
    {
        asio::io_context io;
        wal log(io, o);
        log.open();
        for (int i = 0; i != 30; ++i)
            log.append(std::string(1 << 20, '.'), durability::os);
        CHECK(log.counters().segments <= 5); // They grow.
    }
    o.directory = d / "large";
    o.segment_bytes = 48 << 20;
    for (int life = 0; life != 2; ++life) {
        asio::io_context io;
        wal log(io, o);
        auto const before = bytes_read();
        auto const report = log.open();
        CHECK(bytes_read() - before < 4'000'000);
        CHECK(report.bytes == (life == 0 ? 0u : 2u * (48u << 20)));
        log.append("record");
        io.run();
    }
}

TEST_CASE("wal: a record is whatever has bytes", "[wal][asio]")
{
    temporary_directory d;
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    log.open();
    std::string const text = "string";
    std::vector<unsigned char> const numbers{'n', 'u', 'm'};
    std::vector<std::byte> const bytes(3, std::byte{'b'});
    int failed = 0;
    auto const done = [&](error_code ec, position) { failed += ec.failed(); };
    log.async_append("literal", done);
    log.async_append(text, durability::os, done);
    log.async_append(std::string_view(text).substr(1), done);
    log.async_append(numbers, done);
    log.async_append(bytes, done);
    log.async_append(asio::buffer(text, 3), done);
    log.async_append("with\0zero", done);
    io.run();
    error_code ec;
    log.append("thread", durability::disk, ec);
    log.append(text.c_str());
    std::vector<std::string> read;
    log.replay([&](position, std::span<std::byte const> b) { read.emplace_back(as_text(b)); });
    CHECK(read == std::vector<std::string>{"literal", "string", "tring", "num", "bbb", "str", std::string("with\0zero", 9),
                                           "thread", "string"});
    CHECK(failed == 0);
}

TEST_CASE("wal: destroying a log ends its replay", "[wal][asio]")
{
    temporary_directory d;
    fill(d / "log", 600);
    asio::io_context io;
    std::optional<wal> log(std::in_place, io, options_in(d / "log"));
    log->open();
    int visited = 0;
    std::optional<error_code> result;
    log->async_replay(
        1,
        [&](position, std::span<std::byte const>) {
            CHECK(log);
            ++visited;
        },
        [&](error_code ec, position) { result = ec; });
    while (visited == 0)
        io.run_one();
    log.reset();
    auto const before = visited;
    io.run();
    CHECK(result == error_code(asio::error::operation_aborted));
    CHECK(visited == before);
    CHECK(visited < 600);
}

TEST_CASE("wal: an opening that the log does not outlive is aborted", "[wal][asio]")
{
    temporary_directory d;
    fill(d / "log", 3);
    asio::io_context io;
    std::optional<wal> log(std::in_place, io, options_in(d / "log"));
    std::optional<error_code> result;
    log->async_open([&](error_code ec, recovery_report const&) { result = ec; });
    log.reset();
    io.run();
    CHECK(result == error_code(asio::error::operation_aborted));
}

TEST_CASE("wal: a log that is closed while it opens is closed when it has opened", "[wal][asio]")
{
    temporary_directory d;
    fill(d / "log", 3);
    {
        asio::io_context io;
        wal log(io, options_in(d / "log"));
        std::optional<error_code> opened, closed;
        log.async_open([&](error_code ec, recovery_report const&) { opened = ec; });
        log.async_close([&](error_code ec) { closed = ec; });
        io.run();
        CHECK(opened == error_code());
        CHECK(closed == error_code());
        CHECK(!log.is_open());
    }
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    CHECK(log.open().outcome == recovery_outcome::clean);
}

TEST_CASE("wal: opening keeps the handler's own loop at work", "[wal][asio]")
{
    temporary_directory d;
    asio::io_context io, other;
    wal log(io, options_in(d / "log"));
    bool done = false;
    log.async_open(asio::bind_executor(other, [&](error_code ec, recovery_report const&) { done = !ec; }));
    std::thread thread([&] { io.run(); });
    other.run(); // Returns when the handler was called, and not before.
    thread.join();
    CHECK(done);
}

TEST_CASE("wal: a replay that was prepared before the log was moved reads the log", "[wal][asio]")
{
    temporary_directory d;
    fill(d / "log", 3);
    asio::io_context io;
    std::optional<wal> log(std::in_place, io, options_in(d / "log"));
    log->open();
    int visited = 0;
    auto replay = log->async_replay(1, [&](position, std::span<std::byte const>) { ++visited; });
    wal moved(std::move(*log));
    log.reset();
    std::move(replay)([](error_code ec, position) { CHECK(!ec); });
    io.run();
    CHECK(visited == 3);
}

TEST_CASE("wal: a segment with a number that no log reaches is refused", "[wal][asio]")
{
    temporary_directory d;
    fill(d / "log", 3);
    auto const stray = d / "log/wal-18446744073709551615.seg";
    std::ofstream(stray) << std::string(8192, '\0');
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    error_code ec;
    auto const report = log.open(ec);
    CHECK(ec == errc::malformed);
    CHECK(report.detail == "wal-18446744073709551615.seg has a number that no log reaches; move it away if it is not "
                           "the log's");
    std::filesystem::remove(stray);
    CHECK(log.open().recovered == position_range{1, 3});
}

TEST_CASE("wal: an opening collects no records after a failed write", "[wal][core]")
{
    guarded_rewriter rewriter;
    wal_options const options;
    perdure::detail::group_packer packer(options.packing);
    error_code ec;
    int writes = 0;
    auto const sink = [&](std::span<std::byte const>) {
        if (++writes == 2)
            ec = errc::no_space;
    };
    write_opening(rewriter, {}, detail::header_for(options, {7, 8}, 0), 0, packer, sink, ec);
    CHECK(ec == errc::no_space);
    CHECK(writes == 2);
}

TEST_CASE("wal: a destroyed log does not read the program's clock", "[wal][asio]")
{
    for (int turns = 0; turns != 5; ++turns) {
        temporary_directory d;
        asio::io_context io;
        std::uint64_t reads = 0;
        auto options = options_in(d / "log");
        options.retention.age_max = std::chrono::hours(1);
        options.unix_time_ms = [&] { return ++reads; };
        std::optional<wal> log(std::in_place, io, options);
        log->open();
        io.run();
        io.restart();
        log->async_append(as_bytes("record"), [](error_code, position) {});
        for (int i = 0; i != turns; ++i)
            io.run_one();
        log.reset();
        auto const before = reads;
        io.run();
        CHECK(reads == before);
    }
}

TEST_CASE("wal: a truncation ends a replay at the cut", "[wal][asio]")
{
    position const last = GENERATE(1U, 52U, 55U);
    temporary_directory d;
    fill(d / "log", 70);
    asio::io_context io;
    wal log(io, options_in(d / "log"));
    log.open();
    bool is_cut = false;
    position visited = 0;
    std::optional<error_code> result;
    log.async_replay(
        1,
        [&](position p, std::span<std::byte const>) {
            CHECK((!is_cut || p <= last));
            visited = p;
            if (p == 2)
                log.async_truncate(last, [&](error_code ec) { is_cut = !ec; });
        },
        [&](error_code ec, position next) {
            result = ec;
            CHECK(next == visited + 1);
        });
    io.run();
    CHECK(is_cut);
    CHECK(visited >= last);
    CHECK(result.value() == (visited > last ? make_error_code(errc::log_truncated) : error_code()));
}
