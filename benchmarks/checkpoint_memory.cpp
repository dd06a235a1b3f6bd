// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The peak memory of a process that takes three checkpoints of a table, as a multiple of the table's.
 * Each row is its own process. The last one may use only 1.3 times the table (RLIMIT_DATA).
 *
 *     benchmark_checkpoint_memory [--smoke]
 */

#include "support/measure.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/wal.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace {

using table = std::map<std::string, std::string>;

struct row {
    char const* name;
    bool has_trial;
    bool is_limited;
};

/// A field of /proc/self/status.
double megabytes(std::string const& field)
{
    std::ifstream in("/proc/self/status");
    for (std::string line; std::getline(in, line);)
        if (line.starts_with(field))
            return std::strtod(line.c_str() + field.size(), nullptr) * 1024 / 1e6;
    return 0;
}

int measure(row const& r, std::string const& directory, int keys)
{
    boost::asio::io_context io;
    perdure::wal log(io, {.directory = directory + "/log"});
    perdure::snapshot_options options;
    if (!r.has_trial)
        options.trial_load = [](perdure::byte_source&) {};
    perdure::checkpointer<table> checkpoints(log, directory + "/snapshots", options);
    table values;
    log.open();
    checkpoints.recover(values, [](auto, auto) {});

    double const empty = megabytes("VmRSS:");
    for (int i = 0; i != keys; ++i)
        values.emplace_hint(values.end(), std::to_string(100'000'000 + i), std::string(200, 'x'));
    double const state = megabytes("VmRSS:") - empty;
    if (r.is_limited) {
        auto const bytes = static_cast<rlim_t>((megabytes("VmData:") + 0.3 * state) * 1e6);
        rlimit const limit{bytes, bytes};
        ::setrlimit(RLIMIT_DATA, &limit);
    }

    perdure::error_code failure;
    perdure::snapshot_info saved;
    for (int i = 0; i != 3 && !failure; ++i) {
        checkpoints.async_save(values, 0, [&](perdure::error_code ec, perdure::snapshot_info info) {
            failure = ec;
            saved = std::move(info);
        });
        io.restart();
        io.run();
    }
    std::printf("| %s | %.0f | %.0f | %.2f | %.2f | %s |\n", r.name, state,
                static_cast<double>(saved.raw_size) / 1e6, (megabytes("VmHWM:") - empty) / state,
                (megabytes("VmRSS:") - empty) / state,
                failure                ? failure.message().c_str()
                : saved.detail.empty() ? "saved"
                                       : "saved, trial skipped");
    return failure ? 1 : 0;
}

} // namespace

int main(int argc, char** argv)
{
    bool const smoke = benchmark::settings::from(argc, argv).smoke;
    std::printf(
        "| row | table, MB | encoded, MB | peak / table | afterwards / table | checkpoints |\n"
        "|---|---|---|---|---|---|\n");
    int result = 0;
    // A small table leaves no room for a thread's stack under the limit.
    for (row const r : {row{"default", true, false}, row{"no trial", false, false},
                        row{"limited", true, !smoke}}) {
        std::string directory = "benchmark_checkpoint_memory.XXXXXX";
        if (::mkdtemp(directory.data()) == nullptr)
            return 1;
        std::fflush(stdout);
        if (::fork() == 0) {
            int const status = measure(r, directory, smoke ? 10'000 : 2'800'000);
            std::fflush(stdout);
            ::_exit(status);
        }
        int status = 1;
        ::wait(&status);
        result |= status != 0 ? 1 : 0;
        std::filesystem::remove_all(directory);
    }
    return result;
}
