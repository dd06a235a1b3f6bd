// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_GROUP_MESSAGE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_NETWORK_GROUP_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/consensus/entry.hpp>
#include <perdure/replicated/detail/consensus/message.hpp>
#include <perdure/replicated/detail/group/membership/change_request.hpp>
#include <perdure/replicated/detail/group/result_comparison.hpp>
#include <perdure/replicated/detail/link/process_heartbeats.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

/* The messages between the drivers of a group. Numbers are little-endian, and the first byte is the
 * kind:
 *
 *   1 consensus      a message of the replicas: message_codec.hpp
 *   2 snapshot_ask   8 index that it has to reach, 8 offset, and twice a byte 1: send me your newest snapshot from there on
 *   4 change         8 number, 1 kind, 4 member, 1 role, 4 size of the address, and the address: asks the leader for a configuration change
 *                    8, if present: the index of the only configuration that it may change
 *   5 refusal        8 number of a configuration change that the leader refuses; if present, 4 size and the reason
 *   6 results        2 size of the rest, and the fields of a result_digest: this is what my commands came to
 *   7 results_ask    the same, without a sum: what did yours come to?
 *   8 announcement   my schema versions, group and limits: see announcement in group_settings.hpp
 *   9 to 13, 30 to 32  between clients and members: client_message.hpp
 *   14 and 15        between perdure-ctl and members: admin_message.hpp
 *   16 checked_part  8 digest of the sender's file, 4 CRC-32C of the bytes, 8 index of the snapshot, 8 its size, 8 offset, and the bytes from there on
 *   17 snapshot_turn 1 request, wait or grant, 8 index at which my snapshot became due: see snapshot_turns
 *   18 held_entries, 19 tail_part  a long promise or sync in parts: see tail_exchange.hpp
 *   20 clock         8 my wall time: see group_clock.hpp
 *   25 data_hash     the fields of a hash_report: see hash_comparison.hpp
 *   26 verdict       1 I am outvoted, 1 I want to fetch the state, 8 index of the snapshot that has replaced mine: see majority_verdict
 *   28 burst         nothing: many entries follow, so my next responses may be late
 *   29 filler        bytes without meaning: see link_measurement.hpp
 *
 * A reader skips unknown kinds, and bytes that a newer version appends to kinds 2, 4 to 8, 17 and 26.
 */
namespace perdure::detail::group_message {

enum class kind : std::uint8_t {
    consensus = 1,
    snapshot_ask,
    change = 4,
    refusal,
    results,
    results_ask,
    announcement,
    hello,
    welcome,
    command,
    query,
    answer,
    admin_request,
    admin_answer,
    checked_part,
    snapshot_turn,
    held_entries,
    tail_part,
    clock = 20,
    data_hash = 25,
    verdict,
    burst = 28,
    filler,
    probe = 30,
    probe_response,
    cancel
};

/// Whether the response to this kind would tell of the receiver's state.
constexpr bool reads_state(kind k) noexcept
{
    return k == kind::snapshot_ask || k == kind::results || k == kind::results_ask ||
           k == kind::data_hash;
}

/// Snapshots and entries have their own channels, so that they do not delay heartbeats.
inline constexpr std::uint8_t bulk_channel = 1;
inline constexpr std::uint8_t log_channel = 2;

/// The channel of a replica's message. Messages that may carry entries share one channel with those
/// that must not overtake them.
constexpr std::uint8_t channel_of(message_kind k) noexcept
{
    switch (k) {
    case message_kind::promise:
    case message_kind::sync:
    case message_kind::accept:
    case message_kind::learned:
    case message_kind::submit:
    case message_kind::hand_over:
        return log_channel;
    default:
        return 0;
    }
}

struct snapshot_ask {
    log_index reaching = 0;
    std::uint64_t offset = 0;
    static void fields(auto& io, auto& a) { io(a.reaching, a.offset); }
};
struct snapshot_part {
    log_index index = 0;
    std::uint64_t size = 0;
    std::uint64_t offset = 0;
    std::span<std::byte const> bytes{};
    static void fields(auto& io, auto& p) { io(p.index, p.size, p.offset, p.bytes); }
};
/// A part with the proof that it is intact, and of one file with the others.
struct checked_part {
    std::uint64_t digest = 0;
    std::uint32_t checksum = 0;
    snapshot_part part{};
    static void fields(auto& io, auto& p) { io(p.digest, p.checksum, p.part); }
};
struct snapshot_turn {
    enum class verb : std::uint8_t { request = 1, wait, grant };
    verb what = verb::request;
    log_index due_at = 0; ///< 0 unless it is a request.

    static void fields(auto& io, auto& t) { io(t.what, t.due_at); }
};

struct verdict {
    bool is_outvoted = false;
    bool wants_state = false;
    log_index fetched_at = 0;

    static void fields(auto& io, auto& v) { io(v.is_outvoted, v.wants_state, v.fetched_at); }
};

struct forwarded_change {
    std::uint64_t number = 0;
    change_request request{};
    static void fields(auto& io, auto& w)
    {
        io(w.number, w.request.what, w.request.who, w.request.role, w.request.address);
    }
};

/// On shared connections, a process's groups by the numbers that it has given them: see shared_link.
using group_list = std::map<std::string, std::uint32_t>;

inline std::vector<std::byte> encode(group_list const& all)
{
    std::vector<std::byte> bytes;
    byte_writer out(bytes);
    for (auto const& [name, number] : all) {
        out.u32(number);
        out.sized_text(name);
    }
    return bytes;
}
/// Nothing if it is malformed.
inline std::optional<group_list> decode_groups(std::span<std::byte const> bytes)
{
    group_list all;
    byte_reader in(bytes);
    while (in.ok() && in.remaining() != 0) {
        auto const number = in.u32();
        all.emplace(in.sized_text(255), number);
        if (number == 0)
            return std::nullopt;
    }
    return in.ok() ? std::optional(std::move(all)) : std::nullopt;
}

/// On shared connections, the heartbeat of a process: see process_heartbeats.
struct process_heartbeat {
    std::int64_t sent_at = 0; ///< Nanoseconds of the sender's clock.
    std::int64_t backoff = 0; ///< Nanoseconds.
    static void fields(auto& io, auto& h) { io(h.sent_at, h.backoff); }
};

struct process_response {
    struct change {
        std::uint32_t group = 0; ///< The number that the receiver has given it.
        idle_point at{};
        static void fields(auto& io, auto& c) { io(c.group, c.at); }
    };
    std::int64_t sent_at = 0;      ///< Copied from the heartbeat.
    std::vector<change> changes{}; ///< All since the last response.
};

inline std::vector<std::byte> encode(process_response const& r)
{
    auto bytes = encode_fields(r.sent_at, static_cast<std::uint32_t>(r.changes.size()));
    byte_writer out(bytes);
    for (auto const& c : r.changes)
        field_writer<byte_writer>{out}(c);
    return bytes;
}

/// Nothing if it is malformed.
inline std::optional<process_response> decode_process_response(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    process_response r;
    std::uint32_t count = 0;
    field_reader{in}(r.sent_at, count);
    while (in.ok() && r.changes.size() != count)
        field_reader{in}(r.changes.emplace_back());
    return in.ok() ? std::optional(std::move(r)) : std::nullopt;
}

inline std::vector<std::byte> begin(kind k)
{
    return {static_cast<std::byte>(k)};
}

inline std::vector<std::byte> encode(snapshot_ask const& a)
{
    // Readers skip the last two bytes.
    return encode_fields(kind::snapshot_ask, a, true, true);
}
inline std::vector<std::byte> encode(checked_part const& p)
{
    return encode_fields(kind::checked_part, p);
}
inline std::vector<std::byte> encode(forwarded_change const& w)
{
    return w.request.based_on == 0 ? encode_fields(kind::change, w)
                                   : encode_fields(kind::change, w, w.request.based_on);
}
inline std::vector<std::byte> encode(snapshot_turn const& t)
{
    return encode_fields(kind::snapshot_turn, t);
}

/// Every member can receive a message of this size, so longer filler travels in several.
inline constexpr std::size_t filler_part_bytes = std::size_t{64} << 10;
inline std::vector<std::byte> encode_filler(std::size_t size)
{
    auto bytes = begin(kind::filler);
    bytes.resize(1 + size);
    return bytes;
}

/// A change_request::probe() whose outcome nobody waits for.
inline std::vector<std::byte> encode_probe(configuration const& members)
{
    auto probe = change_request::probe();
    probe.who = unused_id(members);
    probe.based_on = members.index;
    return encode(forwarded_change{0, std::move(probe)});
}

inline std::vector<std::byte> encode_refusal(std::uint64_t number, std::string const& reason = {})
{
    return reason.empty() ? encode_fields(kind::refusal, number)
                          : encode_fields(kind::refusal, number, reason);
}

/// @param k  results or results_ask
inline std::vector<std::byte> encode(kind k, result_digest const& d)
{
    auto bytes = begin(k);
    byte_writer out(bytes);
    put_fields(out, d);
    return bytes;
}

// The decoders take the bytes after the kind, and return nothing if these are malformed.

inline std::optional<result_digest> decode_results(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    auto const d = get_fields<result_digest>(in);
    return in.ok() && d.after < d.up_to ? std::optional(d) : std::nullopt;
}

/// The group that an announcement names; 0: none.
inline std::uint64_t decode_group(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    in.sized_bytes(in.remaining());
    in.sized_bytes(in.remaining());
    auto const group = in.u64();
    return in.ok() ? group : 0;
}

inline std::optional<snapshot_ask> decode_ask(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    snapshot_ask a;
    field_reader{in}(a);
    return in.ok() ? std::optional(a) : std::nullopt;
}
inline std::optional<snapshot_turn> decode_turn(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    snapshot_turn t;
    field_reader{in}(t);
    using verb = snapshot_turn::verb;
    return in.ok() && t.what >= verb::request && t.what <= verb::grant ? std::optional(t)
                                                                       : std::nullopt;
}

inline bool is_valid(snapshot_part const& p)
{
    return p.size != 0 && p.offset <= p.size && p.bytes.size() <= p.size - p.offset;
}
inline std::optional<checked_part> decode_checked_part(std::span<std::byte const> bytes)
{
    auto const p = decode_fields<checked_part>(bytes);
    return p && is_valid(p->part) ? p : std::nullopt;
}
inline std::optional<forwarded_change> decode_change(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    std::optional<forwarded_change> w(std::in_place);
    field_reader{in}(*w);
    if (in.remaining() >= sizeof(log_index))
        w->request.based_on = in.u64();
    auto const is_known = [](auto e) { return e >= decltype(e){1} && e <= decltype(e){3}; };
    if (!in.ok() || !is_known(w->request.what) || !is_known(w->request.role) || w->request.who == 0)
        w.reset();
    return w;
}

} // namespace perdure::detail::group_message

#endif
