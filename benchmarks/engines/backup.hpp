// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_ENGINES_BACKUP_HPP
#define PERDURE_BENCHMARKS_ENGINES_BACKUP_HPP

// 10 000 commands of 5 000 bytes a second, with and without a backup of them to S3 meanwhile, in turns: what a command takes at the median.

#include "../support/comparison.hpp"
#include "../support/measure.hpp"
#include "../support/summary.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace benchmark {

namespace backup {

using steady = std::chrono::steady_clock;

struct last_text {
    std::string value;
    std::uint64_t apply(std::string const& v)
    {
        value = v;
        return v.size();
    }
    void serialize(auto& archive, unsigned) { archive& value; }
};

struct run {
    double median_us = 0;
    double behind_ms =
        0;           ///< How old the oldest command was that the backup did not have in the end.
    double sent = 0; ///< Megabytes a second.
};

inline void check(perdure::error_code ec, char const* what)
{
    if (!ec)
        return;
    std::fprintf(stderr, "%s: %s\n", what, ec.message().c_str());
    std::exit(1);
}

inline run measure(char const* endpoint, std::chrono::seconds time, int number)
{
    boost::asio::io_context io;
    std::string const directory = "benchmark-backup";
    std::filesystem::remove_all(directory);
    perdure::durable<last_text, std::string> state(io, {.directory = directory});
    std::optional<perdure::backup> copy;
    bool opened = false;
    state.async_open([&](perdure::error_code ec, auto const&) {
        check(ec, "opening");
        opened = endpoint == nullptr;
        if (opened)
            return;
        copy.emplace(io, state,
                     perdure::object_backend(perdure::s3_client({.endpoint = endpoint,
                                                                 .bucket = "snapshots",
                                                                 .access_key = "test",
                                                                 .secret_key = "testtest"}),
                                             {.prefix = "backup" + std::to_string(number) + "/"}));
        copy->async_open([&](perdure::error_code failed) {
            check(failed, "opening the backup");
            opened = true;
        });
    });
    run_until(io, [&] { return opened; });

    std::string const text(5000, 'x');
    std::vector<double> took;
    auto const begin = steady::now();
    std::size_t given = 0;
    boost::asio::steady_timer pace(io);
    std::function<void()> next = [&] {
        auto const due =
            static_cast<std::size_t>((steady::now() - begin) / std::chrono::microseconds(100));
        for (; given < due; ++given)
            state.async_execute(
                text, [&, from = steady::now()](perdure::error_code ec, std::uint64_t) {
                    check(ec, "a command");
                    took.push_back(
                        std::chrono::duration<double, std::micro>(steady::now() - from).count());
                });
        if (steady::now() - begin > time)
            return io.stop();
        pace.expires_after(std::chrono::milliseconds(1));
        pace.async_wait([&](auto) { next(); });
    };
    io.restart();
    next();
    io.run();
    run r;
    if (copy) {
        r.behind_ms = std::chrono::duration<double, std::milli>(copy->status().age).count();
        r.sent =
            static_cast<double>(copy->status().bytes) / 1e6 / static_cast<double>(time.count());
        copy.reset();
    }
    std::filesystem::remove_all(directory);
    std::ranges::sort(took);
    r.median_us = took[took.size() / 2];
    return r;
}

} // namespace backup

/// Needs PERDURE_S3, as measure_s3.
inline void measure_backup(settings const& s, summary& totals, comparison& picture)
{
    auto const* const endpoint = std::getenv("PERDURE_S3");
    if (endpoint == nullptr)
        return totals.not_run("backup", "PERDURE_S3 names no server");
    std::vector<double> with, without, behind, sent;
    for (int turn = 0; turn != (s.smoke ? 1 : 5); ++turn) {
        auto const time = std::chrono::seconds(s.smoke ? 1 : 4);
        without.push_back(backup::measure(nullptr, time, turn).median_us);
        auto const r = backup::measure(endpoint, time, turn);
        with.push_back(r.median_us);
        behind.push_back(r.behind_ms);
        sent.push_back(r.sent);
    }
    print_row("backup: a command of 5 000 bytes, 10 000 a second", median(with), "us",
              median(without), "without a backup");
    print_row("backup: sent a second", median(sent), "MB");
    print_row("backup: what would be lost, by age", median(behind), "ms");
    picture.add("a command, while a backup is sent", median(with) / 1e3, median(without) / 1e3,
                "ms");
    totals.add("a command with a backup / without", median(with) / median(without), "times");
}

} // namespace benchmark

#endif
