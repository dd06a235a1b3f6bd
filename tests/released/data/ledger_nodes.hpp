// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_LEDGER_NODES_HPP
#define PERDURE_TESTS_RELEASED_DATA_LEDGER_NODES_HPP

#include "ledger.hpp"
#include "members.hpp"
#include <perdure/secret.hpp>
#include <perdure/sharded/sharded.hpp>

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

#endif
