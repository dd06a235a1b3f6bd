// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_LEDGER_NODES_HPP
#define PERDURE_TESTS_RELEASED_DATA_LEDGER_NODES_HPP

#include "ledger.hpp"
#include "members.hpp"
#include <perdure/secret.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <chrono>
#include <cstdint>
#include <string>

using ledger_node = perdure::sharded<ledger, booking>;

constexpr std::uint32_t ledger_shards = 6;

/// A cluster of all three processes. They have a secret, as nearly every real one does.
inline perdure::sharded_options node_options(std::string const& directory,
                                             unsigned first_port = 7000)
{
    auto const group = group_options(directory, first_port);
    perdure::sharded_options o;
    o.directory = group.directory;
    o.self = group.self;
    for (auto const& member : group.members)
        o.nodes.push_back({member.id, member.address});
    o.shards = ledger_shards;
    o.patience = group.patience;
    o.consensus = group.consensus;
    o.storage.snapshot_every_bytes = 2000;

    auto const secret = group.directory + "-secret";
    write_file(secret, perdure::as_bytes(std::string(32, 's')));
    o.network.security = perdure::secret(secret);
    return o;
}

inline auto backup_in(std::string const& directory)
{
    return [directory](std::string const& shard) {
        return perdure::directory_backend(perdure::posix_files<>(), directory + "/backup/" + shard);
    };
}

/// Books a cent to this process's account, in each shard in turn, and counts that in a file.
inline boost::asio::awaitable<void> book_next(ledger_node& node, std::string directory)
{
    auto const self = std::to_string(this_member().self);
    auto const acknowledged = directory + "/acknowledged-" + self;
    auto const count = read_count(acknowledged);
    auto const shard = static_cast<std::uint32_t>(count % ledger_shards);
    auto const balance = co_await node.async_execute(perdure::shard_key::of_shard(shard), self, 1U);
    expect(balance == count / ledger_shards + 1, "a command is lost or was done twice");
    write_count(acknowledged, count + 1);
}

/// The shards must have exactly what book_next() has counted in all processes.
inline boost::asio::awaitable<void> compare_accounts(ledger_node& node, std::string directory)
{
    for (unsigned id = 1; id <= members; ++id) {
        auto const account = std::to_string(id);
        auto const count = read_count(directory + "/acknowledged-" + account);
        auto const all = co_await node.async_query_all(&ledger::balance, account);
        for (std::uint32_t n = 0; n != ledger_shards; ++n)
            expect(!all.at(n).error &&
                       all[n].value == (count + ledger_shards - 1 - n) / ledger_shards,
                   "shard " + std::to_string(n) + " differs from the acknowledged commands");
    }
}

#endif
