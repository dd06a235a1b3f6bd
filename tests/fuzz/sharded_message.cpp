// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The map of a sharded state, and the messages between its nodes. Any bytes are refused, or mean
// something that can be written and read again. The planner turns any map and report into a valid map.
//
// Input: a message, or a map and then a report.

#include "fuzz/fuzz.hpp"
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/shard_planner.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace {

namespace detail = perdure::detail;
namespace message = detail::node_message;

template <class Message>
std::optional<Message> checked(std::span<std::byte const> in)
{
    auto m = message::decode<Message>(in);
    if (!m)
        return m;
    auto const once = message::encode(*m);
    auto const again = message::decode<Message>(once);
    fuzz::require(again && message::encode(*again) == once, "what was written means the same");
    return m;
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    checked<detail::node_report>(in);
    checked<detail::map_answer>(in);
    checked<detail::keeper_view>(in);
    auto const map = checked<detail::shard_map>(in);
    if (!map)
        return 0;
    auto const report = checked<detail::node_report>(in.subspan(message::encode(*map).size()))
                            .value_or(detail::node_report());
    detail::node_reports reports;
    for (auto const& n : map->nodes)
        reports.add(n.id, report);
    auto const next =
        detail::shard_planner(std::chrono::seconds(0), 1).plan(*map, reports, report.changes);
    fuzz::require(message::is_valid(next), "the planner keeps a map valid");
    fuzz::require(detail::status_of(next, true).shards.size() == map->shards.size(),
                  "and its shards");
    return 0;
}
