// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_NODE_HPP
#define PERDURE_SHARDED_NODE_HPP

#include <perdure/replicated/ballot.hpp>

#include <string>

namespace perdure {

/// A process that holds copies of a sharded state's shards.
struct sharded_node {
    member_id id = 0;      ///< From 1 to 2^31 - 1. It is the node's member id in all its groups.
    std::string address{}; ///< "10.0.0.1:7001" or "meters-1.example:7001".
    /// Its failure domain, of at most 255 bytes. The copies of a shard go to different zones, as far
    /// as there are enough. Empty: the node is its own zone.
    std::string zone{};
    /// Its share of the copies and leaders is in proportion, as far as the zones allow. From 0.001
    /// to 1 000 000.
    double weight = 1;

    friend bool operator==(sharded_node const&, sharded_node const&) = default;
};

} // namespace perdure

#endif
