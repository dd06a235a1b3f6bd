// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_MESSAGE_HPP
#define PERDURE_SHARDED_DETAIL_NODE_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/sharded/detail/node_request.hpp>
#include <perdure/sharded/detail/shard_map.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

// The map and the messages between nodes, as docs/formats/sharded.md describes them.

namespace perdure::detail {

/// A node's report on one of its copies.
struct copy_report {
    group_number group = 0;
    member_id leader = 0;
    /// Only from a leader, and not while it removes a member. Until a quorum has stored that
    /// removal, the group may still need the removed member.
    group_facts facts{};

    friend bool operator==(copy_report const&, copy_report const&) = default;
};

/// A node's heartbeat to the keepers. A client's has no copies.
struct node_report {
    std::int64_t clock = 0;     ///< Only the sender interprets it.
    std::uint64_t identity = 0; ///< Of its map; 0: it has none.
    std::uint64_t version = 0;  ///< Of its map.
    bool is_current = false;    ///< A planner has confirmed that map lately.
    /// The digest of the cluster that it would found; 0: it would found none.
    std::uint64_t founding = 0;
    bool is_closing = false;
    node_facts facts{};
    std::vector<copy_report> copies{};
    std::vector<node_request> changes{};

    friend bool operator==(node_report const&, node_report const&) = default;
};

/// The answer to a report. The planner sends it again whenever it has written the map.
struct map_answer {
    std::int64_t clock = 0;  ///< Of the report.
    bool confirms = false;   ///< The sender is the planner, so the receiver has the newest map now.
    bool may_change = false; ///< The planner accepts the receiver's changes of the nodes.
    std::span<std::byte const> map{}; ///< Empty if the receiver has it already.
};

namespace node_message {

/// The first byte of a message, and of the map.
enum class kind : std::uint8_t { map = 1, report = 2, answer = 3 };

template <class T, class U>
concept is = std::same_as<std::remove_const_t<T>, U>;

void fields(auto& io, is<sharded_node> auto& n)
{
    io(n.id, n.address, n.zone, n.weight);
}
void fields(auto& io, is<node_facts> auto& f)
{
    io(f.founders, f.problems);
}
void fields(auto& io, is<mapped_node> auto& n)
{
    io(n.id, n.address, n.zone, n.weight, n.is_draining, n.is_silent, n.is_lost, n.facts);
}
void fields(auto& io, is<group_facts> auto& g)
{
    io(g.identity, g.configuration, g.voters, g.learners, g.lagging);
}
void fields(auto& io, is<mapped_group> auto& g)
{
    io(g.identity, g.configuration, g.voters, g.learners, g.lagging, g.wanted, g.leader,
       g.successor);
}
void fields(auto& io, is<shard_map> auto& m)
{
    io(m.identity, m.version, m.nodes_version, m.copies, m.has_own_group, m.is_restored,
       m.misplaced, m.nodes, m.keepers, m.shards);
}
void fields(auto& io, is<node_request> auto& c)
{
    io(c.what, c.node, c.based_on);
}
void fields(auto& io, is<copy_report> auto& c)
{
    io(c.group, c.leader, c.facts);
}
void fields(auto& io, is<node_report> auto& r)
{
    io(r.clock, r.identity, r.version, r.is_current, r.founding, r.is_closing, r.facts, r.copies,
       r.changes);
}
void fields(auto& io, is<map_answer> auto& a)
{
    io(a.clock, a.confirms, a.may_change, a.map);
}

// The facts about backups follow all fields of perdure 0.8, which ignores them.
inline constexpr std::uint8_t backup_tag = 0x42;
void backup_fields(auto& io, is<node_report> auto& r)
{
    io(r.facts.has_backup, r.facts.backup_age_s);
}
void backup_fields(auto& io, is<shard_map> auto& m)
{
    for (auto& n : m.nodes)
        io(n.facts.has_backup, n.facts.backup_age_s);
}
inline bool has_backup_fields(node_facts const& f)
{
    return f.has_backup || f.backup_age_s != 0;
}
inline bool has_backup_fields(node_report const& r)
{
    return has_backup_fields(r.facts);
}
inline bool has_backup_fields(shard_map const& m)
{
    return std::ranges::any_of(m.nodes, [](auto const& n) { return has_backup_fields(n.facts); });
}

// These two add lists and reals to the fields of detail/fields.hpp.
struct writer {
    byte_writer out;

    void operator()(auto const&... all) { (put(all), ...); }
    template <class T>
    void put(std::vector<T> const& all)
    {
        out.u16(static_cast<std::uint16_t>(all.size()));
        for (auto const& one : all)
            put(one);
    }
    template <class T>
    void put(T const& v)
    {
        if constexpr (std::same_as<T, double>)
            out.u64(std::bit_cast<std::uint64_t>(v));
        else if constexpr (requires { fields(*this, v); })
            fields(*this, v);
        else
            field_writer<byte_writer>{out}(v);
    }
};
struct reader {
    byte_reader in;

    void operator()(auto&... all) { (get(all), ...); }
    template <class T>
    void get(std::vector<T>& all)
    {
        for (auto count = in.u16(); count != 0 && in.ok(); --count)
            get(all.emplace_back());
    }
    template <class T>
    void get(T& v)
    {
        if constexpr (std::same_as<T, double>)
            v = in.f64();
        else if constexpr (requires { fields(*this, v); })
            fields(*this, v);
        else
            field_reader{in}(v);
    }
};

template <class T>
inline constexpr kind kind_of = std::same_as<T, shard_map>     ? kind::map
                                : std::same_as<T, node_report> ? kind::report
                                                               : kind::answer;

template <class T>
std::vector<std::byte> encode(T const& value)
{
    std::vector<std::byte> bytes;
    writer io{byte_writer(bytes)};
    io(kind_of<T>, value);
    if constexpr (!std::same_as<T, map_answer>)
        if (has_backup_fields(value)) {
            io(backup_tag);
            backup_fields(io, value);
        }
    return bytes;
}

inline bool is_valid(shard_map const& m)
{
    return m.is_valid() &&
           std::ranges::all_of(m.nodes, [](auto const& n) { return flaw_of(n).empty(); });
}
/// The planner copies these lists into the map, which must stay valid.
inline bool is_valid(node_report const& r)
{
    for (auto const& c : r.copies)
        for (auto const* const ids : {&c.facts.voters, &c.facts.learners, &c.facts.lagging})
            if (std::ranges::adjacent_find(*ids, std::ranges::greater_equal()) != ids->end())
                return false;
    return true;
}
inline bool is_valid(map_answer const&)
{
    return true;
}

/// Returns nothing if the bytes are of another kind, or malformed. Later bytes are ignored.
template <class T>
std::optional<T> decode(std::span<std::byte const> bytes)
{
    reader io{byte_reader(bytes)};
    if (static_cast<kind>(io.in.u8()) != kind_of<T>)
        return std::nullopt;
    T value;
    io(value);
    if constexpr (!std::same_as<T, map_answer>)
        if (io.in.remaining() != 0 && io.in.u8() == backup_tag)
            backup_fields(io, value);
    return io.in.ok() && is_valid(value) ? std::optional(std::move(value)) : std::nullopt;
}

} // namespace node_message

} // namespace perdure::detail

#endif
