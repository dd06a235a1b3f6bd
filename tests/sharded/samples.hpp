// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SHARDED_SAMPLES_HPP
#define PERDURE_TESTS_SHARDED_SAMPLES_HPP

#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

// A map and a report in which each field has its own value.
namespace sharded_tests {

inline perdure::detail::shard_map sample_map()
{
    return {.identity = 0x1122,
            .version = 3,
            .nodes_version = 4,
            .copies = 1,
            .is_restored = true,
            .misplaced = 1,
            .nodes = {{{1, "a:1", "x", 1.5}, true, false, true, {2, 0x40}}, {{2, "b:1"}}},
            .keepers = {{0x33, 5, {1}}, {1}, 1},
            .shards = {{{0x44, 6, {1}, {2}, {1}}, {2}, 1, 2}}};
}

inline perdure::detail::node_report sample_report()
{
    return {.clock = 7,
            .identity = 0x1122,
            .version = 3,
            .is_current = true,
            .founding = 9,
            .facts = {1, 2},
            .copies = {{0, 1, {0x44, 6, {1}, {2}}, 0x50}},
            .changes = {{perdure::detail::node_request::kind::drain, {.id = 2}, 4}}};
}

} // namespace sharded_tests

#endif
