// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The bytes of docs/formats/sharded.md.

#include "samples.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/sharded/detail/node_directory.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/roll_message.hpp>
#include <perdure/sharded/key.hpp>

#include <cstddef>
#include <span>
#include <string>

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
    CHECK(hex(report).starts_with(
        "020700000000000000221100000000000003000000000000000109000000000000000001020000000000"
        "000001000000000001000000440000000000000006000000000000000100010000000100020000000000"
        "010002020000000000000000000000000000000000f03f0400000000000000"));
    CHECK(hex(message::encode(perdure::detail::map_answer{7, true, false, map})) ==
          "0307000000000000000100" + hex(map));
    CHECK(hex(perdure::detail::node_directory::encode_map_file(2, map))
              .starts_with("504453484152443102000000c6000000" + hex(map)));
    CHECK(message::decode<shard_map>(map) == sample_map());
    CHECK(message::decode<node_report>(report) == sample_report());
}

TEST_CASE("sharded format: version 2 only appends, and reads version 1")
{
    namespace detail = perdure::detail;
    auto map = sample_map();
    map.has_additions = true;
    map.placement = detail::placement_version::even;
    map.drained = {7};
    map.awaited = {2};
    map.stopped = {0};
    map.nodes[0].own_address = "c:1";
    map.nodes[0].stamp = 9;
    map.nodes[0].has_rival = true;
    map.nodes[1].facts.has_backup = true;
    map.nodes[1].facts.backup_age_s = 12;
    map.has_forgotten_drains = true;
    map.recoveries = {{0, 2, 0x44, 0x55}};
    CHECK(hex(message::encode(map)) ==
          hex(message::encode(sample_map())) +
              "8202010007000000010002000000010000000000"
              "03000000633a310900000000000000010000000000"
              "00000000000000000000000000010c000000"
              "010100000000000200000044000000000000005500000000000000");
    CHECK(message::decode<shard_map>(message::encode(map)) == map);

    auto report = sample_report();
    constexpr std::size_t first_version_bytes = 115;
    CHECK(message::decode<node_report>(
              std::span<std::byte const>(message::encode(report)).first(first_version_bytes))
              .value()
              .changes == report.changes);
    report.wants = detail::wanted_view::details;
    report.address = "c:1";
    report.stamp = 9;
    report.stopped = {3};
    report.rivals = {5};
    report.facts.has_backup = true;
    report.facts.backup_age_s = 12;
    report.details = {9000, 4,  5, true, {{perdure::problem_kind::stopped, "x"}}, {{6, "y", true}},
                      {7},  {8}};
    std::string const details = "282300000405000000000000000101000301000000780100060000000100000079"
                                "01010007000000010008000000";
    CHECK(hex(message::encode(report))
              .ends_with("820203000000633a310900000000000000010003000000010005000000"
                         "010c000000" +
                         details + "50000000"));
    CHECK(message::decode<node_report>(message::encode(report)) == report);
    CHECK(
        hex(message::encode(detail::keeper_view{{{1, report.facts, report.details}}, {4}, {0}})) ==
        "04010001000000010200000000000000010c000000" + details + "010004000000010000000000");
}

TEST_CASE("sharded format: a roll call and a recovery keep their bytes")
{
    namespace detail = perdure::detail;
    auto const check = []<class T>(T const& value, std::string const& expected) {
        auto const bytes = detail::roll_message::encode(value);
        CHECK(hex(bytes) == expected);
        CHECK(detail::roll_message::encode(detail::roll_message::decode<T>(bytes).value()) ==
              bytes);
        for (std::size_t size = 0; size != bytes.size(); ++size)
            CHECK(!detail::roll_message::decode<T>(std::span(bytes).first(size)));
    };
    check(detail::roll_call{3, 4}, "0503000000000000000400000000000000");
    check(detail::roll_answer{4, 9, true, {{1, 0x44, 6, true, {{7, 2}, 8, 9, true, false, {2}}}}},
          "0604000000000000000900000000000000010100"
          "010000004400000000000000060000000000000001"
          "070000000000000002000000080000000000000009000000000000000100010002000000");
    check(detail::recovery_request{4, {1}, true}, "07040000000000000001000100000001");
    check(detail::recovery_verdict{4, "x", 5, {6}, {7}},
          "08040000000000000001000000780500000000000000010006000000010007000000");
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
