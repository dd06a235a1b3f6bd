// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// As rolling_upgrade.cpp, with the nodes of a sharded state. Each gives its commands to all shards
// in turn.

#include "ledger_nodes.hpp"

#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    ledger_node node(io, node_options(directory));
    co_await node.async_open();
    auto const stop = directory + "/stop-" + std::to_string(this_member().self);
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end"))
        co_await book_next(node, directory);
    if (!std::filesystem::exists(stop)) {
        co_await meet(directory, "idle", {});
        co_await compare_accounts(node, directory);
        co_await meet(directory, "compared", {});
    }
    co_await node.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return work(io, directory); });
}

void read(std::string const& directory)
{
    write(directory);
}
