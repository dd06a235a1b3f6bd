// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A small state logs 50 KB a second for a simulated month. How much history does its backup keep,
// and how much does a restore download? The default sizes and keep_for are scaled down with the load.

#include "support/measure.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
namespace simulation = perdure::simulation;

constexpr std::uint64_t scale = 1024; ///< One simulated byte stands for so many.
constexpr std::chrono::milliseconds hour = 24s;
constexpr std::uint64_t hour_ms = hour.count();
constexpr std::uint64_t bytes_an_hour = std::uint64_t{50'000} * 3600;

struct counter {
    long value = 0;
    void apply(std::string const&) { ++value; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

struct counting_backend : perdure::memory_backend {
    struct object {
        memory_backend::object inner;
        std::uint64_t* downloaded = nullptr;

        std::uint64_t size(error_code& ec) const { return inner.size(ec); }
        std::size_t read_at(std::uint64_t at, std::span<std::byte> to, error_code& ec) const
        {
            auto const count = inner.read_at(at, to, ec);
            *downloaded += count;
            return count;
        }
    };
    static void open(error_code& ec) { ec = {}; } // The backup keeps the lock.
    object find(std::string const& name, error_code& ec) const
    {
        return {memory_backend::find(name, ec), downloaded};
    }

    std::uint64_t* downloaded;
};

constexpr auto check = [](error_code ec, auto const&...) {
    if (ec) {
        std::fprintf(stderr, "%s\n", ec.what().c_str());
        std::_Exit(1);
    }
};

std::uint64_t download_for(perdure::memory_backend storage, std::uint64_t unix_ms)
{
    std::uint64_t bytes = 0;
    counting_backend from{std::move(storage), &bytes};
    simulation::cluster elsewhere(2);
    elsewhere.add("b", [](simulation::world const&) {});
    error_code ec;
    perdure::restore_backup(from, "state", {.unix_ms = unix_ms}, 1, ec,
                            simulation::disk_files(elsewhere.disk("b")));
    check(ec);
    return bytes * scale;
}

} // namespace

int main(int argc, char** argv)
{
    int const hours = benchmark::settings::from(argc, argv).smoke ? 80 : 30 * 24;
    simulation::cluster cluster(1);
    cluster.add("a", [](simulation::world const&) {});
    cluster.run_for(1s);
    auto const now_ms = [&] { return static_cast<std::uint64_t>(cluster.now() / 1ms); };

    perdure::durable_options of_state{.directory = "state"};
    of_state.snapshot_every_bytes /= scale;
    of_state.log.segment_bytes /= scale;
    perdure::basic_durable<counter, std::string, simulation::world> state(cluster.world_of("a"),
                                                                          of_state);
    state.async_open(check);
    cluster.run_for(1s);

    perdure::backup_options options{.unix_time_ms = now_ms};
    options.keep_for = options.keep_for / 1h * std::chrono::floor<std::chrono::seconds>(hour);
    options.keep_bytes /= scale;
    options.part_bytes /= scale;
    auto const objects = std::make_shared<perdure::memory_objects>();
    perdure::basic_backup<simulation::world> backup(cluster.world_of("a"), state,
                                                    perdure::memory_backend(objects), options);
    backup.async_open(check);

    auto shortest_ms = ~std::uint64_t{0};
    std::uint64_t largest = 0;
    for (int h = 1; h <= hours; ++h) {
        for (auto left = hour / 1s; left != 0; --left) {
            state.async_execute(std::string(bytes_an_hour / scale / (hour / 1s), 'x'), check);
            cluster.run_for(1s);
        }
        if (h * hour <= options.keep_for)
            continue;
        shortest_ms = std::min(shortest_ms, now_ms() - backup.status().first_unix_ms);
        largest = std::max(largest,
                           download_for(perdure::memory_backend(objects), now_ms() - 6 * hour_ms));
    }
    std::printf("| shortest history | largest download for a restore to six hours ago |\n"
                "|---|---|\n| %.1f hours | %.2f GB |\n",
                static_cast<double>(shortest_ms) / hour_ms, static_cast<double>(largest) / 1e9);
}
