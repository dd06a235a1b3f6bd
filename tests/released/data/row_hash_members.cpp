// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The hash of rows, and the stamps of a group. Each reader gets its hash in another way: member 1
// reads its tables, member 2 has the stored sums, and member 3 replays the log. All must be equal.

#include "members.hpp"
#include "sql_state.hpp"
#include <perdure/replicated/replicated.hpp>

#include <chrono>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

using sql_group = perdure::replicated<sql_state, std::string>;

constexpr int commands = 10; // Of each member.

perdure::replicated_options options(std::string const& directory)
{
    auto o = group_options(directory);
    o.storage.snapshot_every_bytes = 1 << 30; // So an empty member replays all commands.
    return o;
}

/// The first command after which that member is known to have other rows, or 0.
perdure::log_index differs(sql_group const& group, unsigned member)
{
    return group.status().members.at(member - 1).differs;
}

asio::awaitable<void> fill(asio::io_context& io, std::string directory)
{
    sql_group group(io, options(directory));
    co_await group.async_open();
    co_await group.async_execute(sql_state::look);
    co_await meet(directory, "opened", {});
    for (int n = 0; n != commands; ++n)
        co_await group.async_execute(sql_state::draw);
    co_await meet(directory, "drawn", {});
    auto const rows = co_await group.async_execute(sql_state::look);
    if (this_member().self == 1)
        keep_rows(directory, rows);
    co_await meet(directory, "filled", rows);
    co_await group.async_close();
}

// No report of a difference may also mean that nothing was compared. So the members diverge on
// purpose, and must find that they were equal until then.
asio::awaitable<void> compare(asio::io_context& io, std::string directory)
{
    auto const self = this_member().self;
    sql_group group(io, options(directory));
    co_await group.async_open();
    auto const rows = co_await group.async_execute(sql_state::look);
    expect_rows(directory, rows);
    expect(self != 3 || sql_state::draws >= 3 * commands, "the commands were not replayed");
    co_await meet(directory, "reopened", {});
    co_await group.async_execute(sql_state::look);
    auto const equal = group.status().applied;
    co_await meet(directory, "equal", {});
    co_await group.async_execute(sql_state::diverge);
    auto const end = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    for (unsigned other = 1; other <= members; ++other) {
        if (other == self)
            continue;
        auto const name = "member " + std::to_string(other);
        while (differs(group, other) == 0) {
            expect(std::chrono::steady_clock::now() < end, "no hash was compared with " + name);
            co_await pause_for(std::chrono::milliseconds(5));
        }
        expect(differs(group, other) > equal, name + " has another hash for the same rows");
    }
    co_await meet(directory, "compared", {});
}

} // namespace

void write(std::string const& directory)
{
    sql_state::has_hash = this_member().self != 1;
    run([&](asio::io_context& io) { return fill(io, directory); });
}

void read(std::string const& directory)
{
    sql_state::has_hash = true;
    if (this_member().self == 3)
        std::filesystem::remove_all(own_directory(directory));
    run([&](asio::io_context& io) { return compare(io, directory); });
}
