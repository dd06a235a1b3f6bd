// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// As rolling_upgrade.cpp, with a state in SQLite. Each command draws random bytes and the time.

#include "members.hpp"
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/replicated.hpp>

#include <cstdint>
#include <string>

namespace asio = boost::asio;

namespace {

struct tables : perdure::sqlite_state {
    tables()
        : sqlite_state(
              {.schema = "CREATE TABLE tokens (member, v)", .hash = perdure::sqlite_row_hash()})
    {
    }
    std::string apply(std::string const& sql) { return value<std::string>(sql).value(); }
};

/// SQL that adds a row, and returns the number of this member's rows.
std::string insert(std::string const& self)
{
    return "INSERT INTO tokens SELECT " + self +
           ", (count(*) + 1) || ' ' || hex(randomblob(8)) || CURRENT_TIMESTAMP "
           "FROM tokens WHERE member = " +
           self + " RETURNING CAST(v AS INTEGER)";
}

void count(std::string const& path, std::string const& rows)
{
    auto const expected = read_count(path) + 1;
    expect(rows == std::to_string(expected),
           path + " differs from the database's " + rows + " rows");
    write_count(path, expected);
}

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    auto options = group_options(directory);
    options.storage.snapshot_every_bytes = 1 << 30; // So an empty member replays all commands.
    perdure::replicated<tables, std::string> group(io, options);
    co_await group.async_open();
    auto const self = std::to_string(this_member().self);
    auto const stop = directory + "/stop-" + self;
    auto const token = insert(self);
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end")) {
        auto const rows = co_await group.async_execute(token);
        count(directory + "/acknowledged-" + self, rows);
    }
    if (!std::filesystem::exists(stop)) {
        std::string const all = "SELECT group_concat(v) FROM tokens";
        co_await meet(directory, "idle", all);
        auto const rows = co_await group.async_execute(all);
        co_await meet(directory, "compared", rows);
    }
    co_await group.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}
