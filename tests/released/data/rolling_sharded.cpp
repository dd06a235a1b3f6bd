// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// As rolling_upgrade.cpp, with the nodes of a sharded state. Each gives its commands to all shards
// in turn.

#include "ledger_nodes.hpp"

#include <cstdint>
#include <filesystem>
#include <string>

namespace asio = boost::asio;

namespace {

asio::awaitable<void> compare(ledger_node& node, std::string directory, std::string account)
{
    auto const count = read_count(directory + "/acknowledged-" + account);
    auto const all = co_await node.async_query_all(&ledger::balance, account);
    for (std::uint32_t n = 0; n != ledger_shards; ++n)
        expect(!all.at(n).error && all[n].value == (count + ledger_shards - 1 - n) / ledger_shards,
               "shard " + std::to_string(n) + " differs from the acknowledged commands");
}

asio::awaitable<void> work(asio::io_context& io, std::string directory)
{
    ledger_node node(io, node_options(directory));
    co_await node.async_open();
    auto const self = std::to_string(this_member().self);
    auto const acknowledged = directory + "/acknowledged-" + self;
    auto const stop = directory + "/stop-" + self;
    auto count = read_count(acknowledged);
    while (!std::filesystem::exists(stop) && !std::filesystem::exists(directory + "/end")) {
        auto const shard = static_cast<std::uint32_t>(count % ledger_shards);
        auto const balance =
            co_await node.async_execute(perdure::shard_key::of_shard(shard), self, 1U);
        expect(balance == count / ledger_shards + 1, "a command is lost or was done twice");
        write_count(acknowledged, ++count);
    }
    if (!std::filesystem::exists(stop)) {
        co_await meet(directory, "idle", {});
        for (unsigned id = 1; id <= members; ++id)
            co_await compare(node, directory, std::to_string(id));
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
