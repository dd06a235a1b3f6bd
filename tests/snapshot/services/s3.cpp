// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* What s3.sh runs against a real server, which ENDPOINT names:
 *
 *     s3 conform ENDPOINT       checks the back end
 *     s3 backup ENDPOINT        restores a running backup, and lets the restored state take its prefix
 *     s3 count ENDPOINT         counts with the manual's backup until it is killed; prints times, values and backed-up values
 *     s3 restore ENDPOINT MS    prints that counter's value at a time
 *     s3 check ENDPOINT FILE    checks that the last snapshot that FILE lists as acknowledged is there and whole
 *     s3 save ENDPOINT FILE     checks that too, then saves snapshots until it is killed, and lists the acknowledged ones
 *     s3 once ENDPOINT FILE     the same, but ends after the first acknowledged one
 *     s3 large ENDPOINT GIB     saves so much, reads it back, and prints how much memory that took at most
 */

#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/snapshot/conformance.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <future>
#include <iostream>
#include <optional>
#include <sstream>
#include <string>
#include <sys/resource.h>
#include <vector>

namespace {

using perdure::error_code;
using backend = perdure::object_backend<perdure::s3_client>;
using catalogue = perdure::detail::snapshot_catalogue<backend>;

backend open(std::string const& endpoint, std::string const& prefix, bool take_over = false,
             std::size_t part_bytes = 1,
             std::chrono::seconds call_timeout = std::chrono::minutes(2))
{
    return {perdure::s3_client(
                {.endpoint = endpoint,
                 .bucket = "snapshots",
                 .access_key = "test",
                 .secret_key = "testtest",
                 .call_timeout = call_timeout,
                 .on_failure = [](std::string_view line) { std::cerr << line << '\n'; }}),
            {.prefix = prefix, .part_bytes = part_bytes, .take_over = take_over}};
}

constexpr std::size_t state_bytes = 36'000'000; // Three pieces.

// What a snapshot holds, in chunks.
std::vector<std::byte> chunk_of(std::uint64_t n)
{
    return std::vector<std::byte>(1'000'000, static_cast<std::byte>(n * 37 + 1));
}

std::uint64_t last_acknowledged(std::string const& file)
{
    std::ifstream in(file);
    std::uint64_t last = 0;
    while (in >> last) {
    }
    return last;
}

// The position of the newest snapshot; 0 if there is none. Ends the program if one is bad.
std::uint64_t load(catalogue& c)
{
    perdure::snapshot_report report;
    error_code ec;
    bool whole = false;
    auto const info = c.load_newest(
        1, [](std::uint32_t) { return true; },
        [&](perdure::detail::snapshot_content const& content, error_code&) {
            std::size_t bytes = 0;
            whole = true;
            for (auto const& piece : content.bytes()) {
                bytes += piece.size();
                whole = whole && std::ranges::equal(piece, chunk_of(content.info().position));
            }
            whole = whole && bytes == state_bytes;
        },
        report, ec);
    if (ec == perdure::errc::no_snapshot)
        return 0;
    if (ec || !whole || !report.passed.empty()) {
        std::cout << "a bad snapshot: " << ec.message() << "; " << report << std::endl;
        std::exit(1);
    }
    return info.position;
}

error_code save(catalogue& c, std::uint64_t n)
{
    error_code ec;
    auto writer = c.begin(n, 1, 1, ec);
    auto const chunk = chunk_of(n);
    for (std::size_t done = 0; done != state_bytes && !ec; done += chunk.size())
        writer->append(chunk, ec);
    if (!ec)
        c.publish(*writer, ec);
    return ec;
}

int save(std::string const& endpoint, std::string const& file, std::uint64_t wanted)
{
    auto const last = last_acknowledged(file);
    // It may be killed while it loads, which is no fault of the snapshot.
    // The short timeout ends the wait for an object that the killed server has lost.
    catalogue c(open(endpoint, "killed/", true, 1, std::chrono::seconds(15)),
                {.load_attempts = 1000});
    auto const found = load(c);
    std::cout << found << " is there, " << last << " was the last one acknowledged" << std::endl;
    if (found < last)
        return 1;
    for (auto n = found + 1; wanted != 0; ++n)
        if (auto const ec = save(c, n)) {
            std::cout << n << ": " << ec.message() << std::endl;
        } else {
            std::ofstream(file, std::ios::app) << n << std::endl;
            --wanted;
        }
    return 0;
}

// Numbers that are made when they are wanted.
struct numbers {
    std::uint64_t left = 0;
    bool operator()(perdure::portable_oarchive& ar)
    {
        std::vector<std::uint64_t> some(std::min<std::uint64_t>(left, 4096));
        for (auto& n : some)
            n = left-- * 0x9e3779b97f4a7c15;
        ar << some;
        return left != 0;
    }
};

int large(std::string const& endpoint, std::uint64_t gib)
{
    using seconds = std::chrono::duration<double>;
    auto const begin = std::chrono::steady_clock::now();
    std::uint64_t read = 0;
    error_code failed;
    boost::asio::io_context io;
    // On ext4, versitygw has room for the sizes of 300 pieces.
    perdure::snapshot_store store(io, open(endpoint, "large/", false, std::size_t{32} << 20),
                                  {.trial_load = [&](perdure::byte_source& source) {
                                      for (auto bytes = source.next(); !bytes.empty();
                                           bytes = source.next())
                                          read += bytes.size();
                                  }});
    store.async_save_in_slices(numbers{gib << 27}, 0, {},
                               [&](error_code ec, perdure::snapshot_info const& info) {
                                   failed = ec;
                                   std::cout << ec.message() << ": " << info << '\n';
                               });
    io.run();
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    std::cout << read << " bytes read back, " << used.ru_maxrss / 1024 << " MiB of memory at most, "
              << seconds(std::chrono::steady_clock::now() - begin).count() << " s\n";
    return failed || read < gib << 30;
}

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

int back_up(std::string const& endpoint)
{
    boost::asio::io_context io;
    auto const expect = [&io](char const* what, auto operation, error_code const& right = {}) {
        std::optional<error_code> result;
        std::move(operation)([&result](error_code ec, auto const&...) { result = ec; });
        for (io.restart(); !result;)
            io.run_one();
        if (*result != right) {
            std::cout << what << ": " << result->what() << std::endl;
            std::_Exit(1);
        }
    };
    auto const storage = [&] { return open(endpoint, "backup/", true); };
    auto const restore = [&](char const* directory, perdure::restore_point const& to) {
        auto from = storage();
        error_code ec;
        auto const done = perdure::restore_backup(from, directory, to, 7, ec);
        std::cout << directory << ": " << ec.message() << ", position " << done.records.last
                  << '\n';
        return ec || !done.damaged.empty() ? 0 : done.records.last;
    };
    perdure::durable<counter, long> first(io, {.directory = "first"}),
        second(io, {.directory = "second"});
    expect("opening", first.async_open());
    perdure::backup old(io, first, storage());
    expect("the backup", old.async_open());
    std::future<perdure::position> beside;
    for (int i = 1; i <= 70; ++i) {
        expect("a command", first.async_execute(1L));
        if (i % 10 == 0)
            expect("a snapshot", first.async_snapshot());
        expect("its copy", old.async_reach(first.applied()));
        if (i == 30)
            beside =
                std::async(std::launch::async, [&] { return restore("second", {.last = 25}); });
    }
    if (beside.get() != 25)
        return 1;
    expect("the restored state", second.async_open());
    perdure::backup drill(io, second, storage()), next(io, second, storage(), {.history = 2});
    expect("a drill", drill.async_open(), perdure::errc::wrong_log);
    expect("the next history", next.async_open());
    expect("its copy", next.async_reach(second.applied()));
    expect("a late command", first.async_execute(1L));
    expect("the old writer", old.async_reach(first.applied()), perdure::errc::locked);
    return second.state().value != 25 || restore("new", {}) != 25 ||
           restore("old", {.history = 1}) != 70;
}

int count(std::string const& endpoint)
{
    using namespace std::chrono_literals;
    boost::asio::io_context io;
    perdure::durable<counter, long> total(io, {.directory = "counter"});
    total.async_open([](error_code, auto const&) {});
    io.run();
    io.restart();
    perdure::backup copy(io, total, open(endpoint, "counter/"));
    copy.async_open([](error_code ec) { std::cerr << "the backup: " << ec.message() << '\n'; });
    for (auto const work = boost::asio::make_work_guard(io);;) {
        error_code result = boost::asio::error::in_progress;
        total.async_execute(1L, [&](error_code ec, long) { result = ec; });
        while (result == boost::asio::error::in_progress)
            io.run_one();
        if (result)
            return 1;
        io.run_for(100ms); // A backup's times are not exact.
        std::cout << std::chrono::system_clock::now().time_since_epoch() / 1ms << ' '
                  << total.state().value << ' ' << copy.status().last << std::endl;
        io.run_for(100ms);
    }
}

int restore_counter(std::string const& endpoint, std::string const& unix_ms)
{
    auto from = open(endpoint, "counter/");
    error_code ec;
    perdure::restore_backup(from, unix_ms, {.unix_ms = std::stoull(unix_ms)}, 7, ec);
    boost::asio::io_context io;
    perdure::durable<counter, long> total(io, {.directory = unix_ms});
    if (!ec)
        total.async_open([&](error_code failed, auto const&) { ec = failed; });
    io.run();
    std::cout << (ec ? ec.what() : std::to_string(total.state().value)) << '\n';
    return ec ? 1 : 0;
}

} // namespace

int main(int argc, char** argv)
{
    std::string const what = argc > 2 ? argv[1] : "";
    if (what == "conform") {
        auto const report =
            perdure::check_snapshot_backend([&] { return open(argv[2], "conform/"); });
        std::cout << report << '\n';
        return !report.conforms();
    }
    if (what == "save" && argc == 4)
        return save(argv[2], argv[3], std::uint64_t(-1));
    if ((what == "once" || what == "check") && argc == 4)
        return save(argv[2], argv[3], what == "once" ? 1 : 0);
    if (what == "backup")
        return back_up(argv[2]);
    if (what == "count")
        return count(argv[2]);
    if (what == "restore" && argc == 4)
        return restore_counter(argv[2], argv[3]);
    if (what == "large" && argc == 4)
        return large(argv[2], std::strtoull(argv[3], nullptr, 10));
    std::cerr
        << "usage: s3 conform|backup|count|restore|check|save|once|large ENDPOINT [FILE|MS|GIB]\n";
    return 2;
}
