// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Stamps that ask for fresh statistics: a replay plans each command as the writer did.

#include "data.hpp"
#include "run.hpp"
#include "sql_state.hpp"

#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

perdure::durable_options options(std::string const& directory)
{
    return {.directory = directory + "/state", .log = {.segment_bytes = 8192}};
}

asio::awaitable<void> create(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    std::string const tables =
        "CREATE TABLE t (a, b, c); CREATE INDEX up ON t (a, c); CREATE INDEX down ON t (b, c DESC);"
        "INSERT INTO t VALUES (1, 1, 1), (1, 1, 2), (1, 1, 3); ANALYZE";
    co_await state.async_execute(tables);
    co_await state.async_close();
}

/// SQLite does not notice writes to its statistics. Without the stamps' request, it would use the
/// same index twice.
asio::awaitable<void> copy_by_each_index(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    std::string const copy = "INSERT INTO drawn (number) SELECT c FROM t WHERE a = 1 AND b = 1";
    for (auto const* index : {"up", "down"}) {
        auto const prefer = "UPDATE sqlite_stat1 SET stat = iif(idx = '" + std::string(index) +
                            "', '1000 1 1', '1000 1000 1')";
        co_await state.async_execute(prefer);
        co_await state.async_execute(copy);
    }
}

asio::awaitable<void> replay(asio::io_context& io, std::string directory)
{
    durable_sql state(io, options(directory));
    co_await state.async_open();
    auto const rows = co_await state.async_execute(sql_state::look);
    std::string expected;
    for (auto const number : {1, 2, 3, 3, 2, 1})
        expected += std::to_string(number) + "  0.00000000 \n";
    expect(rows == expected, "the rows are\n" + rows);
}

} // namespace

void write(std::string const& directory)
{
    // The database loses its last commands, as in a power cut, so the reader must plan them again.
    auto const database = directory + "/state/database", earlier = directory + "/earlier";
    run([&](asio::io_context& io) { return create(io, directory); });
    std::filesystem::copy(database, earlier, std::filesystem::copy_options::recursive);
    run([&](asio::io_context& io) { return copy_by_each_index(io, directory); });
    std::filesystem::remove_all(database);
    std::filesystem::rename(earlier, database);
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return replay(io, directory); });
}
