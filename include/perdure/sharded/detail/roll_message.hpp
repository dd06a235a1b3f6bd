// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_ROLL_MESSAGE_HPP
#define PERDURE_SHARDED_DETAIL_ROLL_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/replicated/detail/group/membership/log_reach.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

// The messages of a roll call and of a recovery, as docs/formats/sharded.md describes them.

namespace perdure::detail {

/// The facts that one open copy knows of its group.
struct copy_standing {
    group_number group = 0;
    std::uint64_t identity = 0;
    log_index configuration = 0;
    bool leads = false;
    log_reach reach{};

    friend bool operator==(copy_standing const&, copy_standing const&) = default;
};

struct roll_call {
    static constexpr std::uint8_t kind = 5;

    std::uint64_t version = 0; ///< Of the caller's map.
    std::uint64_t survey = 0;  ///< Identifies a call that asks for the copies; else 0.
};

struct roll_answer {
    static constexpr std::uint8_t kind = 6;

    std::uint64_t survey = 0; ///< Of the call.
    std::uint64_t stamp = 0;  ///< The highest one that the caller's disk is known to have had.
    bool is_planner = false;
    std::vector<copy_standing> copies{};
    node_ids connected{}; ///< In a survey: the nodes that the sender reaches, of any release.
    std::span<std::byte const> map{}; ///< Empty unless it is newer than the caller's.
};

struct recovery_request {
    static constexpr std::uint8_t kind = 7;

    std::uint64_t number = 0; ///< Random; a repetition has the same one.
    node_ids lost{};
    bool applies = false; ///< Otherwise it only asks what would happen.
};

struct recovery_verdict {
    static constexpr std::uint8_t kind = 8;

    std::uint64_t number = 0;  ///< Of the request.
    std::string refusal{};     ///< Empty if there is none.
    std::uint64_t version = 0; ///< Of the map that has the recovery; 0: nothing has changed.
    std::vector<group_number> continued{}; ///< They continue from one copy. The map's may be last.
    std::vector<group_number> missing{};   ///< They have no copy left.
};

// The reader and the writer of node_message find these by their first argument.
namespace node_message {

void fields(auto& io, is<copy_standing> auto& c)
{
    auto& r = c.reach;
    io(c.group, c.identity, c.configuration, c.leads);
    io(r.accepted, r.chosen, r.length, r.is_listed, r.votes, r.voters);
}
void fields(auto& io, is<roll_call> auto& c)
{
    io(c.version, c.survey);
}
void fields(auto& io, is<roll_answer> auto& a)
{
    io(a.survey, a.stamp, a.is_planner, a.copies, a.connected, a.map);
}
void fields(auto& io, is<recovery_request> auto& r)
{
    io(r.number, r.lost, r.applies);
}
void fields(auto& io, is<recovery_verdict> auto& v)
{
    io(v.number, v.refusal, v.version, v.continued, v.missing);
}

} // namespace node_message

namespace roll_message {

template <class T>
std::vector<std::byte> encode(T const& value)
{
    std::vector<std::byte> bytes;
    node_message::writer{byte_writer(bytes)}(T::kind, value);
    return bytes;
}

/// Returns nothing if the bytes are of another kind, or malformed. Later bytes are ignored.
template <class T>
std::optional<T> decode(std::span<std::byte const> bytes)
{
    node_message::reader io{byte_reader(bytes)};
    if (io.in.u8() != T::kind)
        return std::nullopt;
    T value;
    io(value);
    return io.in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

} // namespace roll_message

} // namespace perdure::detail

#endif
