// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_MESSAGE_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/versions/group_classes.hpp>
#include <perdure/replicated/peer_link_options.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The messages between a client and a member, as docs/formats/replicated.md describes them.
// Decoding starts after the first byte.

namespace perdure::detail::client_message {

using group_message::kind;

/// Whether a client may send it.
constexpr bool is_from_client(kind k) noexcept
{
    return k == kind::hello || k == kind::command || k == kind::query || k == kind::probe ||
           k == kind::cancel;
}

/// Probes and their responses must not wait behind requests and answers, which use channel 0.
inline constexpr std::uint8_t probe_channel = 1;

/// Identifies a configuration. Both fields are 0 while a member belongs to no group.
struct configuration_id {
    std::uint64_t group = 0;
    std::uint64_t index = 0;
};
/// The answer to `hello`: this member serves clients. It is sent again when the members or the leader change.
struct welcome {
    member_id leader = 0;
    std::vector<member_address> members{};
    command_forms forms{}; ///< The schema versions that its program reads.
    configuration_id configuration{};
    std::string type{};      ///< See durable_options::type.
    group_classes classes{}; ///< perdure 0.8 sends neither.
};
/// A command or a query. The client has chosen its number.
struct request {
    kind what = kind::command;
    std::uint64_t number = 0;
    std::string_view state{};           ///< Of a query.
    std::uint32_t query = 0;            ///< See listed_queries.hpp.
    std::span<std::byte const> bytes{}; ///< The command's record, or the query's arguments.

    static void fields(auto& io, auto& r)
    {
        io(r.number);
        if (r.what == kind::query)
            io(r.state, r.query);
        io(r.bytes);
    }
};
struct answer {
    std::uint64_t number = 0;
    member_id leader = 0;
    error_code ec{}; ///< None, or one of perdure's.
    std::span<std::byte const> result{};
};
/// Asks a member whether the client's calls are worth waiting for.
struct probe {
    std::uint64_t clock = 0;   ///< Only the client interprets it.
    bool has_timeouts = false; ///< A command of this client has just timed out.
};
struct probe_response {
    std::uint64_t clock = 0; ///< Of the probe.
    bool can_serve = false;
    /// The client's queries that the database is executing. They need nothing more from the group.
    std::vector<std::uint64_t> running{};
    bool is_querying = false; ///< The database is executing a query of any client.
};
/// The client no longer waits for this query.
struct cancel {
    std::uint64_t number = 0;
    static void fields(auto& io, auto& c) { io(c.number); }
};

inline std::vector<std::byte> encode(welcome const& w)
{
    auto bytes =
        encode_fields(kind::welcome, w.leader, static_cast<std::uint32_t>(w.members.size()));
    byte_writer out(bytes);
    for (auto const& m : w.members)
        field_writer<byte_writer>{out}(m.id, m.address);
    out.sized_bytes(detail::encode(w.forms));
    // Readers skip the third field.
    field_writer<byte_writer>{out}(w.configuration.group, w.configuration.index, true);
    if (!w.type.empty() || !w.classes.empty()) {
        out.sized_text(w.type);
        w.classes.encode(out);
    }
    return bytes;
}
inline std::optional<welcome> decode_welcome(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    welcome w{.leader = in.u32()};
    for (auto count = in.u32(); count != 0 && in.ok(); --count) {
        auto const id = in.u32();
        w.members.push_back({id, std::string(in.sized_text(255))});
    }
    auto forms = decode_command_forms(in.sized_bytes(in.remaining()));
    w.configuration = {.group = in.u64(), .index = in.u64()};
    if (in.remaining() > 1) {
        in.u8();
        w.type = in.sized_text(in.remaining());
        w.classes = group_classes::decode(in);
    }
    if (!in.ok() || !forms)
        return std::nullopt;
    w.forms = std::move(*forms);
    return w;
}

inline std::vector<std::byte> encode(request const& r)
{
    return encode_fields(r.what, r);
}
inline std::optional<request> decode_request(kind what, std::span<std::byte const> bytes)
{
    return decode_fields(bytes, request{.what = what});
}

inline std::vector<std::byte> encode(answer const& a)
{
    auto bytes = encode_fields(kind::answer, a.number, a.leader,
                               static_cast<std::uint16_t>(a.ec.value()), a.result);
    if (auto const limit = limit_of(a.ec))
        bytes.push_back(static_cast<std::byte>(*limit));
    return bytes;
}
inline std::optional<answer> decode_answer(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    answer a{.number = in.u64(), .leader = in.u32()};
    if (auto const error = in.u16(); error != 0)
        a.ec = error_code(error, category());
    a.result = in.bytes(in.remaining());
    if (a.ec == errc::overloaded && !a.result.empty()) {
        auto const limit = std::exchange(a.result, {}).front();
        if (static_cast<std::size_t>(limit) < command_limit_texts.size())
            a.ec = overloaded_by(static_cast<command_limit>(limit));
    }
    return in.ok() ? std::optional(a) : std::nullopt;
}

inline std::vector<std::byte> encode(probe const& p)
{
    return p.has_timeouts ? encode_fields(kind::probe, p.clock, true)
                          : encode_fields(kind::probe, p.clock);
}
inline std::optional<probe> decode_probe(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    probe const p{.clock = in.u64(), .has_timeouts = in.remaining() != 0 && in.boolean()};
    return in.ok() ? std::optional(p) : std::nullopt;
}

inline std::vector<std::byte> encode(probe_response const& r)
{
    auto bytes = encode_fields(kind::probe_response, r.clock, r.can_serve,
                               static_cast<std::uint32_t>(r.running.size()));
    byte_writer out(bytes);
    for (auto const number : r.running)
        out.u64(number);
    if (r.is_querying)
        out.u8(1);
    return bytes;
}
inline std::optional<probe_response> decode_probe_response(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    probe_response r{.clock = in.u64(), .can_serve = in.boolean()};
    for (auto count = in.u32(); count != 0 && in.ok(); --count)
        r.running.push_back(in.u64());
    r.is_querying = in.remaining() != 0 && in.boolean();
    return in.ok() ? std::optional(std::move(r)) : std::nullopt;
}

} // namespace perdure::detail::client_message

#endif
