// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_REQUEST_HPP
#define PERDURE_SHARDED_DETAIL_NODE_REQUEST_HPP

#include <perdure/sharded/node.hpp>

#include <cstdint>

namespace perdure::detail {

/// An operator's change of the nodes. node_changes.hpp has its rules.
struct node_request {
    enum class kind : std::uint8_t { add = 1, drain = 2, set_weight = 3, rebalance = 4 };

    kind what = kind::add;
    sharded_node node{};
    /// The only shard_map::nodes_version that it may change. A late repetition could otherwise undo
    /// a later change.
    std::uint64_t based_on = 0;
    bool names_weight = false; ///< Even if it is the default. See completed_from; it is not sent.

    friend bool operator==(node_request const&, node_request const&) = default;
};

} // namespace perdure::detail

#endif
