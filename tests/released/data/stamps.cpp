// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Stamps in the log of a SQLite state: a replay gets the same times and random values.

#include "data.hpp"
#include "run.hpp"
#include "sql_state.hpp"

#include <chrono>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

constexpr int commands = 20;

perdure::durable_options options(std::string const& directory)
{
    return {.directory = directory + "/state", .log = {.segment_bytes = 8192}};
}

asio::awaitable<void> create(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    co_await state.async_execute(sql_state::draw);
    co_await state.async_close();
}

asio::awaitable<void> draw(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    for (int n = 0; n != commands; ++n) {
        co_await pause_for(std::chrono::milliseconds(2)); // Each stamp has another time.
        co_await state.async_execute(sql_state::draw);
    }
    std::string const migration = // It needs a stamp too.
        "BEGIN; CREATE TEMP TABLE copy AS SELECT * FROM drawn ORDER BY rowid DESC;"
        "DELETE FROM drawn; INSERT INTO drawn SELECT * FROM copy ORDER BY rowid; COMMIT";
    auto const rows = co_await state.async_execute(migration);
    keep_rows(directory, rows);
}

asio::awaitable<void> replay(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    expect(sql_state::draws >= commands, "the commands were not replayed");
    auto const rows = co_await state.async_execute(sql_state::look);
    expect_rows(directory, rows);
    auto const more = co_await state.async_execute(sql_state::draw);
    expect(more.starts_with(rows) && more != rows, "a new command has added no row");
}

} // namespace

void write(std::string const& directory)
{
    // The database loses its last commands, as in a power cut, so only the log has their values.
    auto const database = directory + "/state/database", earlier = directory + "/earlier";
    run([&](asio::io_context& io) { return create(io, directory); });
    std::filesystem::copy(database, earlier, std::filesystem::copy_options::recursive);
    run([&](asio::io_context& io) { return draw(io, directory); });
    std::filesystem::remove_all(database);
    std::filesystem::rename(earlier, database);
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return replay(io, directory); });
}
