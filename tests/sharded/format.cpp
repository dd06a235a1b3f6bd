// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The bytes of docs/formats/sharded.md.

#include "samples.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/key.hpp>

#include <cstddef>
#include <span>

namespace {

using namespace sharded_tests;
namespace message = perdure::detail::node_message;
using perdure::detail::node_report, perdure::detail::shard_map;

} // namespace

TEST_CASE("sharded format: the map and the messages keep their bytes")
{
    auto const map = message::encode(sample_map()), report = message::encode(sample_report());
    CHECK(hex(map) ==
          "012211000000000000030000000000000004000000000000000100000001010100000002000100000003"
          "000000613a310100000078000000000000f83f0100010240000000000000000200000003000000623a31"
          "00000000000000000000f03f000000000000000000000000330000000000000005000000000000000100"
          "010000000000000001000100000001000000000000000100440000000000000006000000000000000100"
          "010000000100020000000100010000000100020000000100000002000000");
    CHECK(hex(report) ==
          "020700000000000000221100000000000003000000000000000109000000000000000001020000000000"
          "000001000000000001000000440000000000000006000000000000000100010000000100020000000000"
          "010002020000000000000000000000000000000000f03f040000000000000050000000");
    CHECK(hex(message::encode(perdure::detail::map_answer{7, true, false, map})) ==
          "0307000000000000000100" + hex(map));
    CHECK(hex(perdure::detail::node_directory::encode_map_file(2, map))
              .starts_with("504453484152443102000000c6000000" + hex(map)));
    CHECK(message::decode<shard_map>(map) == sample_map());
    CHECK(message::decode<node_report>(report) == sample_report());

    auto without_sizes = sample_report(); // As perdure 0.8 sends it.
    without_sizes.copies[0].kib = 0;
    CHECK(message::decode<node_report>(std::span(report).first(report.size() - 4)) ==
          without_sizes);
}

TEST_CASE("sharded format: a key keeps its shard")
{
    // XXH3 of no bytes is 0x2d06800538d394c2.
    CHECK(perdure::shard_key("").shard(64) == 2);
    CHECK(perdure::shard_key("").shard(1000) == 0x2d06800538d394c2 % 1000);
}

TEST_CASE("sharded format: a short or impossible map is refused")
{
    auto const bytes = message::encode(sample_map());
    for (std::size_t size = 0; size != bytes.size(); ++size)
        CHECK(!message::decode<shard_map>(std::span(bytes).first(size)));
    auto const is_refused = [](auto change) {
        auto map = sample_map();
        change(map);
        return !message::decode<shard_map>(message::encode(map));
    };
    CHECK(is_refused([](auto& m) { m.shards.clear(); }));
    CHECK(is_refused([](auto& m) { m.shards[0].wanted = {3}; }));
    CHECK(is_refused([](auto& m) { m.shards[0].voters = {2, 1}; }));
    CHECK(is_refused([](auto& m) { m.nodes[0].weight = -1; }));
}
