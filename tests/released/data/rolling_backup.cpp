// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Sharded nodes whose backup runs while their release changes. rolling_backup.py says how many commands
// each must have given. `read` restores the backup, and compares it with those commands.

#include "ledger_nodes.hpp"
#include <perdure/sharded/backup.hpp>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

/// Marks the shards that this node leads, once their backup has all commands from before the request.
asio::awaitable<void> confirm(ledger_node& node, perdure::sharded_backup const& copy,
                              std::string directory, std::uint64_t request)
{
    co_await node.async_query_all(&ledger::balance, std::string()); // Its copies catch up.
    for (auto const& [shard, status] : copy.status())
        if (status.last != 0 && status.age.count() == 0)
            write_file(directory + "/copied-" + std::to_string(request) + '-' +
                           std::to_string(shard) + '-' + std::to_string(this_member().self),
                       {});
}

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    auto how = node_options(directory);
    how.storage.snapshot_every_bytes = 1
                                       << 30; // A snapshot would take commands out of the journal.
    ledger_node node(io, how);
    perdure::sharded_backup const copy(io, node, backup_in(directory),
                                       {.every = std::chrono::milliseconds(200)});
    co_await node.async_open();
    auto const self = std::to_string(this_member().self);
    while (!std::filesystem::exists(directory + "/stop-" + self)) {
        if (read_count(directory + "/acknowledged-" + self) < read_count(directory + "/wanted")) {
            co_await book_next(node, directory);
            continue;
        }
        if (auto const request = read_count(directory + "/request"); request != 0)
            co_await confirm(node, copy, directory, request);
        co_await pause_for(std::chrono::milliseconds(100));
    }
    co_await node.async_close();
}

asio::awaitable<void> restore(asio::io_context& io, std::string directory)
{
    std::filesystem::remove_all(directory + "/restored");
    std::filesystem::create_directories(directory + "/restored");
    auto how = node_options(directory + "/restored");
    how.nodes = {{how.self, this_member().host + ":0"}};
    perdure::restore_shards(io, how, backup_in(directory));
    ledger_node node(io, how);
    co_await node.async_open();
    co_await compare_accounts(node, directory);
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return restore(io, directory); });
}
