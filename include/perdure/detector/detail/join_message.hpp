// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_JOIN_MESSAGE_HPP
#define PERDURE_DETECTOR_DETAIL_JOIN_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detector/authentication.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/error.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

// The message by which nodes learn each other's addresses: docs/protocols/heartbeat.md.
namespace perdure::detail {

/// A UDP endpoint, without Asio.
struct node_address {
    std::array<unsigned char, 16> ip{}; ///< IPv4 has the form ::ffff:a.b.c.d.
    std::uint16_t port = 0;

    bool is_v4() const
    {
        return std::count(ip.begin(), ip.begin() + 10, 0) == 10 && ip[10] == 0xff && ip[11] == 0xff;
    }
    bool is_unspecified() const
    {
        return std::count(ip.begin(), ip.end(), 0) == (is_v4() ? 14 : 16);
    }
    /// An unspecified address stands for the source of the node's datagram. Nothing if the node does not
    /// listen there, because it has only IPv4.
    std::optional<node_address> seen_from(node_address const& source) const
    {
        if (!is_unspecified())
            return *this;
        if (is_v4() && !source.is_v4())
            return std::nullopt;
        return node_address{source.ip, port};
    }
    /// Whether it has a port, and is neither multicast nor broadcast.
    bool is_valid() const
    {
        bool const is_group = is_v4() ? ip[12] >> 4 == 0xe || ip[12] == 0xff : ip[0] == 0xff;
        return port != 0 && !is_group;
    }

    friend bool operator==(node_address const&, node_address const&) = default;
};

/// The output function of SplitMix64, which is a permutation. It is part of the protocols.
constexpr std::uint64_t mix_id(std::uint64_t x)
{
    x += 0x9e3779b97f4a7c15;
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
    x = (x ^ x >> 27) * 0x94d049bb133111eb;
    return x ^ x >> 31;
}

struct located_node {
    node_id node = 0;
    node_address at{};

    friend bool operator==(located_node const&, located_node const&) = default;
};

enum class join_kind : std::uint8_t {
    hello = 1, ///< Asks for a reply.
    query,     ///< The same, and for the receiver's nodes if its digest differs.
    reply,
};

struct join_message {
    static constexpr std::uint32_t magic = 0x6e6a6470; // "pdjn"
    static constexpr std::uint8_t version = 1;
    static constexpr std::size_t header_size = 66, node_size = 26, nodes_max = 40;
    static_assert(header_size + nodes_max * node_size + tag_size_max + 4 <= heartbeat_size_max);

    join_kind kind = join_kind::hello;
    cluster_id cluster = 0;
    boot_id boot = 0;
    std::uint64_t sequence = 0; ///< Rises with each join message of this boot.
    std::uint64_t digest = 0;
    located_node sender{};
    std::vector<located_node> nodes{};

    friend bool operator==(join_message const&, join_message const&) = default;
};

inline bool is_join_message(std::span<std::byte const> bytes)
{
    return byte_reader(bytes).u32() == join_message::magic;
}

/// Precondition: the message has at most nodes_max nodes.
inline std::span<std::byte const> encode_join_message(join_message const& m,
                                                      authentication const& keys,
                                                      std::span<std::byte, heartbeat_size_max> room)
{
    span_writer out(room);
    auto const write = [&](located_node const& n) {
        out.u64(n.node);
        out.bytes(std::as_bytes(std::span(n.at.ip)));
        out.u16(n.at.port);
    };
    out.u32(join_message::magic);
    out.u8(join_message::version);
    out.u8(static_cast<std::uint8_t>(m.kind));
    out.u8(static_cast<std::uint8_t>(m.nodes.size()));
    out.u8(static_cast<std::uint8_t>(keys.tag_size()));
    out.u64(m.cluster);
    out.u64(m.boot);
    out.u64(m.sequence);
    out.u64(m.digest);
    write(m.sender);
    for (auto const& n : m.nodes)
        write(n);
    return seal_datagram(out, keys);
}

/// Has the errors of decode_heartbeat. It allocates only after it has checked the tag.
inline join_message decode_join_message(std::span<std::byte const> from, authentication const& keys,
                                        error_code& ec)
{
    auto const refuse = [&](errc why) {
        ec = why;
        return join_message{};
    };
    if (auto const why = check_datagram(from, join_message::magic, join_message::version,
                                        join_message::header_size))
        return refuse(*why);
    auto const content = from.first(from.size() - 4);
    byte_reader in(content.subspan(5));

    join_message m;
    m.kind = static_cast<join_kind>(in.u8());
    std::size_t const count = in.u8();
    std::size_t const tag_size = in.u8();
    auto const signed_size = join_message::header_size + count * join_message::node_size;
    if (content.size() != signed_size + tag_size)
        return refuse(errc::malformed);
    if (!keys.verify(content.first(signed_size), content.last(tag_size)))
        return refuse(errc::not_authentic);
    if (m.kind < join_kind::hello || m.kind > join_kind::reply ||
        count > (m.kind == join_kind::reply ? join_message::nodes_max : 0))
        return refuse(errc::malformed);

    auto const read = [&](located_node& n) {
        n.node = in.u64();
        for (auto& byte : n.at.ip)
            byte = in.u8();
        n.at.port = in.u16();
        return n.at.is_valid();
    };
    m.cluster = in.u64();
    m.boot = in.u64();
    m.sequence = in.u64();
    m.digest = in.u64();
    if (!read(m.sender))
        return refuse(errc::malformed);
    m.nodes.resize(count);
    for (auto& n : m.nodes)
        if (!read(n) || n.at.is_unspecified())
            return refuse(errc::malformed);
    ec = {};
    return m;
}

} // namespace perdure::detail

#endif
