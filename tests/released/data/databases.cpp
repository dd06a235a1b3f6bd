// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// States in SQLite and RocksDB: notes, a checkpoint, the log after it, and a copy in a backup.

#include "data.hpp"
#include "run.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/durable/rocksdb.hpp>
#include <perdure/durable/sqlite.hpp>
#include <perdure/snapshot/directory_backend.hpp>

#include <chrono>
#include <string>

namespace asio = boost::asio;

namespace {

struct in_sqlite : perdure::sqlite_state {
    static constexpr bool exactly_once = true;
    in_sqlite() : sqlite_state({.schema = "CREATE TABLE sales (cents)", .foreign_keys = true}) {}

    long apply(long cents)
    {
        execute("INSERT INTO sales VALUES (?)", cents);
        return value<long>("SELECT sum(cents) FROM sales").value_or(0);
    }
};

struct in_rocksdb : perdure::rocksdb_state {
    static constexpr bool exactly_once = true;

    long apply(long cents)
    {
        auto const sum = std::stol(get("sum").value_or("0")) + cents;
        batch().Put("sum", std::to_string(sum));
        return sum;
    }
};

constexpr long commands = 200;

auto storage(std::string const& directory)
{
    return perdure::directory_backend(perdure::posix_files<>(), directory + "-storage");
}

// The writer and the reader give the same commands, and get the same results.
template <class State>
asio::awaitable<void> sell(asio::io_context& io, std::string directory, bool again)
{
    perdure::durable<State, long> state(io,
                                        {.directory = directory, .log = {.segment_bytes = 8192}});
    co_await state.async_open();
    auto const before = co_await state.async_execute(0L);
    expect(before == (again ? commands : 0), directory + " has " + std::to_string(before));
    for (long n = 1; n <= commands; ++n) {
        auto const key = "sale " + std::to_string(n);
        auto const sum = co_await state.async_execute_once(key, 1L);
        expect(sum == n, key + " has another result");
        if (n % 60 == 0) // The log is trimmed, so the backup needs a copy of the database.
            co_await state.async_snapshot();
    }
    perdure::backup copy(io, state, storage(directory), {.every = std::chrono::milliseconds(1)});
    co_await copy.async_open();
    co_await copy.async_reach(state.applied());
    co_await state.async_snapshot();
    std::string const last = "last";
    // If the key were lost, the reader's command would take effect. Older keys have no fingerprint.
    try {
        auto const sum = co_await state.async_execute_once(last, again ? 1L : 0L);
        expect(sum == commands, "the command after the checkpoint has another result");
    } catch (boost::system::system_error const& e) {
        expect(again && e.code() == perdure::errc::key_reused, e.what());
    }
    co_await copy.async_reach(state.applied());
}

template <class State>
void check(std::string const& directory)
{
    auto from = storage(directory);
    perdure::error_code ec;
    perdure::restore_backup(from, directory + "-restored", {}, 1, ec);
    expect(!ec, "restoring: " + ec.message());
    for (auto const& each : {directory, directory + "-restored"})
        run([&](asio::io_context& io) { return sell<State>(io, each, true); });
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return sell<in_sqlite>(io, directory + "/sqlite", false); });
    run([&](asio::io_context& io) { return sell<in_rocksdb>(io, directory + "/rocksdb", false); });
}

void read(std::string const& directory)
{
    check<in_sqlite>(directory + "/sqlite");
    check<in_rocksdb>(directory + "/rocksdb");
}
