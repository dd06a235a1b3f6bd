// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// RocksDB, as its binary library, keeps all synced writes through power cuts.

#include <perdure/simulation/programs.hpp>

#include <chrono>
#include <cstdint>
#include <fcntl.h>
#include <iostream>
#include <memory>
#include <rocksdb/db.h>
#include <string>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

namespace {

namespace simulation = perdure::simulation;
using namespace std::chrono_literals;

struct outcome {
    int written = 0;
    int openings = 0;
    std::string failure{};
};

void keep_writing(outcome& o)
{
    // RocksDB does not sync the name of its directory, so a power cut could take all of it.
    ::mkdir("/db", 0700);
    ::fsync(::open("/", O_RDONLY));

    rocksdb::Options options;
    options.create_if_missing = true;
    options.write_buffer_size = 64 << 10; // So that it flushes and compacts.
    rocksdb::DB* opened = nullptr;
    auto status = rocksdb::DB::Open(options, "/db", &opened);
    std::unique_ptr<rocksdb::DB> const db(opened);
    ++o.openings;
    auto const value_of = [](int i) { return std::string(2000, static_cast<char>('a' + i % 26)); };
    for (int i = 0; i != o.written && status.ok(); ++i) {
        std::string value;
        status = db->Get({}, std::to_string(i), &value);
        if (status.ok() && value != value_of(i))
            status = rocksdb::Status::Corruption("a value has changed");
    }
    rocksdb::WriteOptions synced;
    synced.sync = true;
    while (status.ok()) {
        status = db->Put(synced, std::to_string(o.written), value_of(o.written));
        o.written += status.ok() ? 1 : 0;
        std::this_thread::sleep_for(10ms);
    }
    o.failure = status.ToString();
}

outcome run(std::uint64_t seed)
{
    outcome o;
    simulation::cluster machines(seed);
    machines.add_program("a", [&o] { keep_writing(o); });
    for (int cut = 0; cut != 4; ++cut) {
        machines.run_for(2s);
        machines.crash("a");
        machines.restart("a");
    }
    machines.run_for(2s);
    return o;
}

} // namespace

int main()
{
    for (std::uint64_t seed = 1; seed != 11; ++seed) {
        auto const o = run(seed);
        std::cout << "seed " << seed << ": " << o.written << " writes, " << o.openings
                  << " openings " << o.failure << '\n';
        if (!o.failure.empty() || o.written < 200 || o.openings != 5)
            return 1;
    }
}
