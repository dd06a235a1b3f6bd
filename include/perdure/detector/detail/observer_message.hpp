// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_OBSERVER_MESSAGE_HPP
#define PERDURE_DETECTOR_DETAIL_OBSERVER_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detector/authentication.hpp>
#include <perdure/detector/detail/encoded_description.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/detail/join_message.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/error.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

// The messages of nodes with observers: docs/protocols/observers.md.
namespace perdure::detail {

/// Each ring gives a node one observer.
inline constexpr std::size_t observer_rings = 4;

/// Orders the facts about one node. Only that node raises it.
struct node_version {
    std::uint64_t incarnation = 0;
    boot_id boot = 0;

    friend auto operator<=>(node_version const&, node_version const&) = default;
};

/// For one version, a later state replaces an earlier one.
enum class fact_state : std::uint8_t { up = 1, silent, port_closed, left };

/// The state of one node, as the fleet passes it on.
struct node_fact {
    node_id node = 0;
    node_version version{};
    fact_state state = fact_state::up;
    node_address at{};
    std::string description{}; ///< Encoded. Messages have it only for a node that is up.

    /// Whether it is the finding of observers, which the node can refute.
    bool is_verdict() const
    {
        return state == fact_state::silent || state == fact_state::port_closed;
    }
    bool is_newer_than(node_fact const& other) const
    {
        return std::pair(version, state) > std::pair(other.version, other.state);
    }
    /// In a message.
    std::size_t size() const { return 30 + (at.is_v4() ? 4U : 16U) + description.size(); }

    friend bool operator==(node_fact const&, node_fact const&) = default;
};

enum class observer_kind : std::uint8_t {
    heartbeat = 1,
    probe,     ///< Has the sender's fact, and perhaps its record of the receiver.
    answer,    ///< The same, in reply.
    ask,       ///< Asks a witness to probe the node of its one fact.
    testimony, ///< The witness's reply.
    news,      ///< Facts that have just changed.
    pull,      ///< Asks for the facts of the buckets whose digests differ.
    page,      ///< Some of these facts, or those that are newer than a message's.
};

/// Whether the kind shows that its sender also hears. A deaf node still sends probes, asks and news,
/// but it gives no replies, and stops its heartbeats.
constexpr bool proves_hearing(observer_kind kind)
{
    return kind == observer_kind::heartbeat || kind == observer_kind::answer ||
           kind == observer_kind::testimony;
}

enum class witness_finding : std::uint8_t { undecided, alive, silent, port_closed };

struct observer_message {
    static constexpr std::uint32_t magic = 0x626f6470; // "pdob"
    static constexpr std::uint8_t format = 1;
    static constexpr std::size_t header_min = 52, header_max = 72, buckets_max = 256;
    /// The room for facts beside the longest header, tag and other fields.
    static constexpr std::size_t fact_bytes_max =
        heartbeat_size_max - header_max - 9 - tag_size_max - 4;
    static_assert(46 + encoded_description_max + 46 <= fact_bytes_max, "a probe fits");
    static_assert(2 + 4 * buckets_max <= fact_bytes_max, "a pull fits");

    observer_kind kind = observer_kind::heartbeat;
    cluster_id cluster = 0;
    node_id node = 0;
    node_version version{};
    std::uint64_t sequence = 0; ///< Rises with each message of this boot.
    std::uint32_t digest = 0;   ///< Of the nodes for which the sender vouches.
    node_address at{};

    std::uint8_t ring = 0;                   ///< heartbeat
    std::optional<work_progress> progress{}; ///< heartbeat
    std::uint64_t slot = 0;    ///< heartbeat with progress: the sender's time in intervals
    std::uint32_t inquiry = 0; ///< ask, testimony
    node_id subject = 0;       ///< testimony
    witness_finding finding{}; ///< testimony
    /// pull: the first key that is wanted; none for all. page: the key at which to pull again.
    std::optional<std::uint64_t> cursor{};
    std::vector<std::uint32_t> digests{}; ///< pull
    std::vector<node_fact> facts{};

    friend bool operator==(observer_message const&, observer_message const&) = default;
};

inline bool is_observer_message(std::span<std::byte const> bytes)
{
    return byte_reader(bytes).u32() == observer_message::magic;
}

// Heartbeats are nearly all of the traffic, so their incarnation is a short distance from the boot id.
inline void write_short_number(span_writer& out, std::uint64_t number)
{
    out.u8(static_cast<std::uint8_t>((std::bit_width(number) + 7) / 8));
    for (; number != 0; number >>= 8)
        out.u8(static_cast<std::uint8_t>(number));
}

inline std::uint64_t read_short_number(byte_reader& in)
{
    auto const bytes = in.bytes(in.u8());
    if (bytes.size() > 8 || (!bytes.empty() && bytes.back() == std::byte{0}))
        in.fail();
    std::uint64_t number = 0;
    for (auto at = bytes.rbegin(); at != bytes.rend(); ++at)
        number = number << 8 | std::to_integer<std::uint64_t>(*at);
    return number;
}

inline void write_address(span_writer& out, node_address const& at)
{
    std::uint8_t const size = at.is_v4() ? 4 : 16;
    out.u8(size);
    out.bytes(std::as_bytes(std::span(at.ip).last(size)));
    out.u16(at.port);
}

inline node_address read_address(byte_reader& in)
{
    node_address at;
    auto const size = in.u8();
    bool const is_v4 = size == 4;
    at.ip[10] = at.ip[11] = 0xff;
    for (auto& byte : std::span(at.ip).last(is_v4 ? 4 : 16))
        byte = in.u8();
    at.port = in.u16();
    if (size != (at.is_v4() ? 4 : 16) || !at.is_valid())
        in.fail();
    return at;
}

/// Precondition: the facts have at most fact_bytes_max bytes, and the digests fit buckets_max.
inline std::span<std::byte const>
encode_observer_message(observer_message const& m, authentication const& keys,
                        std::span<std::byte, heartbeat_size_max> room)
{
    using enum observer_kind;
    span_writer out(room);
    out.u32(observer_message::magic);
    out.u8(observer_message::format);
    out.u8(static_cast<std::uint8_t>(m.kind));
    out.u8(static_cast<std::uint8_t>(m.facts.size()));
    out.u8(static_cast<std::uint8_t>(keys.tag_size()));
    for (auto const number : {m.cluster, m.node, m.version.boot, m.sequence})
        out.u64(number);
    out.u32(m.digest);
    write_short_number(out, m.version.incarnation - m.version.boot);
    write_address(out, m.at);

    if (m.kind == observer_kind::heartbeat) {
        out.u8(static_cast<std::uint8_t>(m.ring + (m.progress ? observer_rings : 0)));
        if (m.progress) {
            out.u64(m.progress->done);
            out.u64(m.progress->pending);
            out.u64(m.slot);
        }
    }
    if (m.kind == ask || m.kind == testimony)
        out.u32(m.inquiry);
    if (m.kind == testimony) {
        out.u64(m.subject);
        out.u8(static_cast<std::uint8_t>(m.finding));
    }
    if (m.kind == pull || m.kind == page) {
        out.boolean(m.cursor.has_value());
        if (m.cursor)
            out.u64(*m.cursor);
    }
    if (m.kind == pull) {
        out.u16(static_cast<std::uint16_t>(m.digests.size()));
        for (auto const digest : m.digests)
            out.u32(digest);
    }
    for (auto const& f : m.facts) {
        for (auto const number : {f.node, f.version.boot, f.version.incarnation})
            out.u64(number);
        out.u8(static_cast<std::uint8_t>(f.state));
        write_address(out, f.at);
        out.u16(static_cast<std::uint16_t>(f.description.size()));
        out.bytes(perdure::as_bytes(f.description));
    }
    return seal_datagram(out, keys);
}

/// Fails the reader unless the fields are those of the message's kind.
inline void read_observer_fields(byte_reader& in, observer_message& m)
{
    using enum observer_kind;
    bool is_valid = m.kind >= observer_kind::heartbeat && m.kind <= page;
    if (m.kind == observer_kind::heartbeat) {
        auto const bits = in.u8();
        is_valid = bits < 2 * observer_rings;
        m.ring = static_cast<std::uint8_t>(bits % observer_rings);
        if (bits >= observer_rings) {
            m.progress = work_progress{in.u64(), in.u64()};
            m.slot = in.u64();
        }
    }
    if (m.kind == ask || m.kind == testimony)
        m.inquiry = in.u32();
    if (m.kind == testimony) {
        m.subject = in.u64();
        m.finding = static_cast<witness_finding>(in.u8());
        is_valid = m.finding <= witness_finding::port_closed;
    }
    if ((m.kind == pull || m.kind == page) && in.boolean())
        m.cursor = in.u64();
    if (m.kind == pull) {
        std::size_t const buckets = in.u16();
        is_valid = buckets >= 1 && buckets <= observer_message::buckets_max;
        while (is_valid && in.ok() && m.digests.size() != buckets)
            m.digests.push_back(in.u32());
    }
    if (!is_valid)
        in.fail();
}

inline node_fact read_fact(byte_reader& in, node_id sender)
{
    node_fact f;
    f.node = in.u64();
    f.version.boot = in.u64();
    f.version.incarnation = in.u64();
    f.state = static_cast<fact_state>(in.u8());
    f.at = read_address(in);
    f.description = as_text(in.bytes(in.u16()));
    bool const has_state =
        f.state == fact_state::up ||
        (f.state > fact_state::up && f.state <= fact_state::left && f.description.empty());
    if (!has_state || !is_description(f.description) || (f.at.is_unspecified() && f.node != sender))
        in.fail();
    return f;
}

inline bool allows_facts(observer_kind kind, std::size_t count)
{
    using enum observer_kind;
    if (kind == probe || kind == answer)
        return count == 1 || count == 2;
    return kind == news || kind == page || count == (kind == ask ? 1U : 0U);
}

/// Has the errors of decode_heartbeat. It allocates only after it has checked the tag.
inline observer_message decode_observer_message(std::span<std::byte const> from,
                                                authentication const& keys, error_code& ec)
{
    auto const refuse = [&](errc why) {
        ec = why;
        return observer_message{};
    };
    if (auto const why = check_datagram(from, observer_message::magic, observer_message::format,
                                        observer_message::header_min))
        return refuse(*why);
    auto const content = from.first(from.size() - 4);
    auto const tag_size = static_cast<std::size_t>(content[7]);
    if (content.size() < observer_message::header_min + tag_size)
        return refuse(errc::malformed);
    auto const signed_part = content.first(content.size() - tag_size);
    if (!keys.verify(signed_part, content.last(tag_size)))
        return refuse(errc::not_authentic);

    observer_message m;
    byte_reader in(signed_part.subspan(5));
    m.kind = static_cast<observer_kind>(in.u8());
    std::size_t const facts = in.u8();
    in.skip(1);
    for (auto* const number : {&m.cluster, &m.node, &m.version.boot, &m.sequence})
        *number = in.u64();
    m.digest = in.u32();
    m.version.incarnation = m.version.boot + read_short_number(in);
    m.at = read_address(in);
    read_observer_fields(in, m);
    while (in.ok() && m.facts.size() != facts)
        m.facts.push_back(read_fact(in, m.node));
    if (!in.finished() || !allows_facts(m.kind, facts))
        return refuse(errc::malformed);
    ec = {};
    return m;
}

} // namespace perdure::detail

#endif
