// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The map of a sharded state, and the messages between its nodes. Any bytes are refused, or mean
// something that can be written and read again. The planner turns any map and report into a valid map.
//
// Input: a message, or a map and then a report or the answer to a roll call.

#include "fuzz/fuzz.hpp"
#include <perdure/sharded/detail/map_status.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/node_reports.hpp>
#include <perdure/sharded/detail/recovery_plan.hpp>
#include <perdure/sharded/detail/roll_message.hpp>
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

template <class Message>
std::optional<Message> checked_roll(std::span<std::byte const> in)
{
    auto m = detail::roll_message::decode<Message>(in);
    fuzz::require(!m || detail::roll_message::decode<Message>(detail::roll_message::encode(*m)),
                  "what was written can be read");
    return m;
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    checked<detail::node_report>(in);
    checked<detail::map_answer>(in);
    checked<detail::keeper_view>(in);
    checked_roll<detail::roll_call>(in);
    checked_roll<detail::roll_answer>(in);
    checked_roll<detail::recovery_request>(in);
    checked_roll<detail::recovery_verdict>(in);
    auto const map = checked<detail::shard_map>(in);
    if (!map)
        return 0;
    auto const rest = in.subspan(message::encode(*map).size());
    if (auto const answer = checked_roll<detail::roll_answer>(rest)) {
        detail::recovery_plan const plan(*map, {}, {{map->nodes[0].id, answer->copies}}, 1);
        fuzz::require(message::is_valid(plan.map), "a recovery keeps a map valid");
    }
    auto const report = checked<detail::node_report>(rest).value_or(detail::node_report());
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
