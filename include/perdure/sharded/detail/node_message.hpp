// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_MESSAGE_HPP
#define PERDURE_SHARDED_DETAIL_NODE_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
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
#include <string>
#include <string_view>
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
    std::uint32_t kib = 0; ///< Only from a leader: the size of a move, rounded up. 0: not known.

    friend bool operator==(copy_report const&, copy_report const&) = default;
};

/// A health_problem without its cause and duration.
struct reported_problem {
    static constexpr std::size_t text_bytes_max = 1024;

    problem_kind kind = problem_kind::stopped;
    std::string line{}; ///< The text and the remedy.

    friend bool operator==(reported_problem const&, reported_problem const&) = default;
};

struct reported_peer {
    member_id id = 0;
    std::string address{};
    bool is_connected = false;

    friend bool operator==(reported_peer const&, reported_peer const&) = default;
};

/// The facts of a node that only perdure-ctl needs, so the map does not have them.
struct node_details {
    std::uint32_t release = 0; ///< As in admin_message::report; 0: the node sends no details.
    std::uint8_t apply_version = 0;
    std::int64_t certificate_expires = 0; ///< Seconds since 1970; 0: it has no certificate.
    bool is_ready = false;
    std::vector<reported_problem> problems{};
    std::vector<reported_peer> unproved{};    ///< See sharded_status::unproved_peers.
    node_ids older{};                         ///< See member_status::older.
    std::vector<std::uint32_t> needed_keys{}; ///< Of its log and snapshots.

    friend bool operator==(node_details const&, node_details const&) = default;
};

/// The keeper_view that a process asks for.
enum class wanted_view : std::uint8_t { none, facts, details };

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

    // Version 1 of the format ends here.
    wanted_view wants = wanted_view::none;
    std::string address{};               ///< The one in its own options.
    std::uint64_t stamp = 0;             ///< See mapped_node::stamp; 0: its disk has no map.
    std::vector<group_number> stopped{}; ///< Its copies that have stopped, or cannot be opened.
    node_ids rivals{}; ///< It has refused a second process with each of these ids.
    node_details details{};

    friend bool operator==(node_report const&, node_report const&) = default;
};

/// The answer to a report. The planner sends it again whenever it has written the map.
struct map_answer {
    std::int64_t clock = 0;  ///< Of the report.
    bool confirms = false;   ///< The sender is the planner, so the receiver has the newest map now.
    bool may_change = false; ///< The planner accepts the receiver's changes of the nodes.
    std::span<std::byte const> map{}; ///< Empty if the receiver has it already.
};

/// What one keeper hears now. It stands in for a map that no planner confirms.
struct keeper_view {
    struct heard_node {
        member_id id = 0;
        node_facts facts{};
        node_details details{}; ///< Only for wanted_view::details.
    };

    std::vector<heard_node> nodes{};
    std::vector<member_id> leaders{};    ///< By shard; 0: none.
    std::vector<group_number> stopped{}; ///< See shard_map::stopped.
};

namespace node_message {

/// The first byte of a message, and of the map.
enum class kind : std::uint8_t { map = 1, report = 2, answer = 3, view = 4 };
/// Precedes the fields that version 2 of the format has appended.
inline constexpr std::uint8_t additions_mark = 0x82;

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

void fields(auto& io, is<reported_peer> auto& p)
{
    io(p.id, p.address, p.is_connected);
}
void fields(auto& io, is<node_details> auto& d)
{
    io(d.release, d.apply_version, d.certificate_expires, d.is_ready, d.problems, d.unproved,
       d.older, d.needed_keys);
}
void fields(auto& io, is<keeper_view::heard_node> auto& n)
{
    io(n.id, n.facts, n.facts.has_backup, n.facts.backup_age_s, n.details);
}
void fields(auto& io, is<keeper_view> auto& v)
{
    io(v.nodes, v.leaders, v.stopped);
}

void fields(auto& io, is<group_recovery> auto& r)
{
    io(r.group, r.heir, r.former, r.identity);
}

void additions(auto& io, is<shard_map> auto& m)
{
    io(m.placement, m.drained, m.awaited, m.stopped);
    for (auto& n : m.nodes)
        io(n.own_address, n.stamp, n.has_rival, n.facts.has_backup, n.facts.backup_age_s);
    io(m.has_forgotten_drains, m.recoveries);
}
void additions(auto& io, is<node_report> auto& r)
{
    io(r.wants, r.address, r.stamp, r.stopped, r.rivals, r.facts.has_backup, r.facts.backup_age_s,
       r.details);
    for (auto& c : r.copies)
        io(c.kib);
}

// These two add lists, reals and problems to the fields of detail/fields.hpp.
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
    void put(reported_problem const& p)
    {
        put(p.kind);
        out.sized_text(std::string_view(p.line).substr(0, reported_problem::text_bytes_max));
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
    void get(reported_problem& p)
    {
        get(p.kind);
        p.line = in.sized_text(reported_problem::text_bytes_max);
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
                                : std::same_as<T, map_answer>  ? kind::answer
                                                               : kind::view;

template <class T>
std::vector<std::byte> encode(T const& value)
{
    std::vector<std::byte> bytes;
    writer io{byte_writer(bytes)};
    io(kind_of<T>, value);
    if constexpr (std::same_as<T, shard_map>)
        if (!value.has_additions)
            return bytes;
    if constexpr (requires { additions(io, value); }) {
        io(additions_mark);
        additions(io, value);
    }
    return bytes;
}

inline bool is_valid(shard_map const& m)
{
    return m.is_valid() && m.placement >= placement_version::hashed &&
           m.placement <= placement_version::even &&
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
inline bool is_valid(keeper_view const&)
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
    if constexpr (requires { additions(io, value); })
        if (io.in.remaining() != 0 && io.in.u8() == additions_mark) {
            additions(io, value);
            if constexpr (std::same_as<T, shard_map>)
                value.has_additions = true;
        }
    return io.in.ok() && is_valid(value) ? std::optional(std::move(value)) : std::nullopt;
}

} // namespace node_message

} // namespace perdure::detail

#endif
