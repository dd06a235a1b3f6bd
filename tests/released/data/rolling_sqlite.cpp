// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Since 0.5.0.

// As rolling_upgrade.cpp, with a state in SQLite. Every second command has SQL that 0.5.0 refuses,
// and `tokens-N` counts those that have succeeded. The variable FORMAT_1 keeps the old format.

#include "members.hpp"
#include <perdure/durable/sqlite.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/redirect_error.hpp>

#include <cstdint>
#include <cstdlib>
#include <string>

namespace asio = boost::asio;

namespace {

template <class Options = perdure::sqlite_options>
Options table_options()
{
    Options options{.schema = "CREATE TABLE plain (member, v); CREATE TABLE tokens (member, v)"};
    if constexpr (requires { options.format; })
        if (std::getenv("FORMAT_1"))
            options.format = 1;
#if __has_include(<perdure/durable/detail/sqlite/row_hash.hpp>)
    options.hash = perdure::sqlite_row_hash();
#endif
    return options;
}

struct tables : perdure::sqlite_state {
    tables() : sqlite_state(table_options()) {}
    std::string apply(std::string const& sql) { return value<std::string>(sql).value(); }
};

/// SQL that adds a row, and returns the number of this member's rows.
std::string insert(std::string const& table, std::string const& value)
{
    auto const self = std::to_string(this_member().self);
    return "INSERT INTO " + table + " SELECT " + self + ", (count(*) + 1) || ' ' || " + value +
           " FROM " + table + " WHERE member = " + self + " RETURNING CAST(v AS INTEGER)";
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
    options.stops_when_different = true;
    perdure::replicated<tables, std::string> group(io, options);
    co_await group.async_open();
    auto const self = std::to_string(this_member().self);
    auto const stop = directory + "/stop-" + self;
    auto const plain = insert("plain", "''");
    auto const token = insert("tokens", "hex(randomblob(8)) || CURRENT_TIMESTAMP");
    perdure::error_code ec;
    auto to_ec = asio::redirect_error(asio::use_awaitable, ec);
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end")) {
        auto rows = co_await group.async_execute(token, to_ec);
        expect(!ec || ec == perdure::sqlite_error(SQLITE_AUTH), ec.what());
        if (!ec)
            count(directory + "/tokens-" + self, rows);
        rows = co_await group.async_execute(plain, to_ec);
        expect(!ec, ec.what());
        count(directory + "/acknowledged-" + self, rows);
    }
    if (!std::filesystem::exists(stop)) {
        std::string const all =
            "SELECT group_concat(v) FROM (SELECT v FROM plain UNION ALL SELECT v FROM tokens)";
        co_await meet(directory, "idle", all);
        auto const rows = co_await group.async_execute(all, to_ec);
        expect(!ec, ec.what());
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
