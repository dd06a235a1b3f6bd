// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_FORMAT_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_FORMAT_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/replicated/detail/link/message_parts.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

/* The wire format of a peer link, as docs/formats/peer_link.md describes it. Each side sends a
 * greeting (the handshake), and then frames.
 *
 *     greeting   0  4  magic "pdpl"            12  4  sender's member id
 *                4  1  major version           16  4  receiver's member id
 *                5  1  minor version           20  4  longest message that the sender accepts
 *                6  2  size of the greeting    24  8  boot id
 *                8  1  answer                  32  C  name of the cluster
 *                9  1  1: a guest              ..  8  identity of the cluster, since 1.1
 *               10  2  size C                  ..     fields of later minor versions
 *                                              ..  4  CRC-32C over all earlier bytes
 *
 *     frame      0  4  CRC-32C over the rest of the frame
 *                4  2  size S of the payload
 *                6  1  kind
 *                7  1  channel
 *                8  S  payload
 */
namespace perdure::detail::peer_format {

inline constexpr std::uint32_t magic = 0x6c706470; // "pdpl"
inline constexpr std::uint8_t major_version = 1;
inline constexpr std::uint8_t minor_version = 0;
inline constexpr std::uint8_t minor_with_identity = 1; ///< Written only if there is an identity.

inline constexpr std::size_t greeting_start = 8; ///< The prefix that all versions share.
inline constexpr std::size_t greeting_fixed = 32;
inline constexpr std::size_t greeting_bytes_max = 1024;
inline constexpr std::size_t cluster_bytes_max = 255;

inline constexpr std::size_t frame_header = 8;
inline constexpr std::size_t frame_bytes_max = frame_header + 0xffff;
inline constexpr std::uint32_t message_bytes_limit = 1U << 30; ///< No field may claim more.
inline constexpr std::size_t channels = 8;

/// The result of a handshake, which the accepting side sends in its greeting.
enum class answer : std::uint8_t {
    welcome = 0,          ///< Accepted. The dialling side's greeting has this value too.
    later = 1,            ///< The two may already have a connection; try again.
    other_version = 2,    ///< The accepting side does not support the major version.
    other_cluster = 3,    ///< The accepting side belongs to another cluster.
    other_member = 4,     ///< The accepting side is not the member that was dialled.
    unknown_member = 5,   ///< The accepting side does not know the dialling member.
    duplicate_member = 6, ///< Another process uses the dialling member's id.
    other_role = 7,       ///< The dialling member's certificate does not allow its id.
};

struct greeting {
    std::uint8_t minor = minor_version;
    peer_format::answer answer = answer::welcome;
    member_id from = 0;
    member_id to = 0;
    std::uint32_t message_bytes_max = 0;
    std::uint64_t boot = 0;
    std::string_view cluster{};
    bool guest = false;         ///< See peer_link_options::guest.
    std::uint64_t identity = 0; ///< See peer_engine::set_identity.
};

enum class kind : std::uint8_t {
    heartbeat = 0, ///< Carries the cluster's identity, if the sender knows it.
    message = 1,   ///< A whole message.
    first = 2,     ///< The size of a message in four bytes, and its first part.
    more = 3,      ///< Its next part.
};

struct frame {
    std::uint8_t kind = 0; ///< A kind of a later version is skipped.
    std::uint8_t channel = 0;
    std::span<std::byte const> payload{};
};

/// @returns the written part of `to`, which has greeting_bytes_max bytes.
inline std::span<std::byte const> encode(greeting const& g, std::span<std::byte> to)
{
    BOOST_ASSERT(g.cluster.size() <= cluster_bytes_max);
    span_writer out(to);
    out.u32(magic);
    out.u8(major_version);
    out.u8(g.identity == 0 ? g.minor : (std::max)(g.minor, minor_with_identity));
    std::size_t const identity_bytes = g.identity == 0 ? 0 : sizeof g.identity;
    out.u16(static_cast<std::uint16_t>(greeting_fixed + g.cluster.size() + identity_bytes + 4));
    out.u8(static_cast<std::uint8_t>(g.answer));
    out.u8(g.guest ? 1 : 0);
    out.u16(static_cast<std::uint16_t>(g.cluster.size()));
    out.u32(g.from);
    out.u32(g.to);
    out.u32(g.message_bytes_max);
    out.u64(g.boot);
    out.bytes(as_bytes(g.cluster));
    if (g.identity != 0)
        out.u64(g.identity);
    out.u32(crc32c(out.written()));
    return out.written();
}

/** Reads the greeting at the front of `bytes`. `to` then refers to those bytes.
 *
 *  @returns its size; 0 if more bytes are needed, or with an error: bad_magic,
 *  unsupported_version, malformed, checksum_mismatch. Four bytes suffice to refuse another
 *  protocol.
 */
inline std::size_t decode(std::span<std::byte const> bytes, greeting& to, error_code& ec)
{
    ec = {};
    if (bytes.size() >= 4 && load_little<std::uint32_t>(bytes.data()) != magic)
        ec = errc::bad_magic;
    if (ec || bytes.size() < greeting_start)
        return 0;
    byte_reader in(bytes);
    in.skip(4);
    auto const major = in.u8();
    to.minor = in.u8();
    std::size_t const size = in.u16();
    if (major != major_version)
        ec = errc::unsupported_version;
    else if (size < greeting_fixed + 4 || size > greeting_bytes_max)
        ec = errc::malformed;
    if (ec || bytes.size() < size)
        return 0;
    auto const checked = bytes.first(size - 4);
    if (crc32c(checked) != load_little<std::uint32_t>(bytes.data() + checked.size())) {
        ec = errc::checksum_mismatch;
        return 0;
    }
    in = byte_reader(checked.subspan(greeting_start));
    to.answer = static_cast<answer>(in.u8());
    to.guest = (in.u8() & 1) != 0;
    auto const cluster_bytes = in.u16();
    to.from = in.u32();
    to.to = in.u32();
    to.message_bytes_max = in.u32();
    to.boot = in.u64();
    to.cluster = as_text(in.bytes(cluster_bytes));
    bool const has_identity =
        to.minor >= minor_with_identity && in.remaining() >= sizeof to.identity;
    to.identity = has_identity ? in.u64() : 0;
    if (!in.ok() || cluster_bytes > cluster_bytes_max || to.from == 0) {
        ec = errc::malformed;
        return 0;
    }
    return size;
}

/// The identity in a heartbeat; 0: the frame has none.
inline std::uint64_t identity_in(frame const& f) noexcept
{
    bool const has = static_cast<kind>(f.kind) == kind::heartbeat && f.payload.size() >= 8;
    return has ? load_little<std::uint64_t>(f.payload.data()) : 0;
}

/// Writes the header for a payload of `size` bytes that starts at `frame + frame_header`, and
/// continues with `elsewhere`.
inline void put_header(std::byte* frame, kind k, std::uint8_t channel, std::size_t size,
                       message_parts elsewhere = {}) noexcept
{
    store_little(frame + 4, static_cast<std::uint16_t>(size + total_size(elsewhere)));
    frame[6] = static_cast<std::byte>(k);
    frame[7] = static_cast<std::byte>(channel);
    auto crc = crc32c({frame + 4, frame_header - 4 + size});
    for (auto const part : elsewhere)
        crc = crc32c(part, crc);
    store_little(frame, crc);
}

/// The size of the frame that has this header, including the header.
inline std::size_t frame_size(std::byte const* header) noexcept
{
    return frame_header + load_little<std::uint16_t>(header + 4);
}

/** Reads the frame at the front of `bytes`. `to` then refers to those bytes.
 *
 *  @returns its size; 0 if more bytes are needed or its checksum is wrong.
 */
inline std::size_t decode(std::span<std::byte const> bytes, frame& to, error_code& ec)
{
    ec = {};
    if (bytes.size() < frame_header)
        return 0;
    auto const size = frame_size(bytes.data());
    if (bytes.size() < size)
        return 0;
    if (crc32c(bytes.first(size).subspan(4)) != load_little<std::uint32_t>(bytes.data())) {
        ec = errc::checksum_mismatch;
        return 0;
    }
    to.kind = static_cast<std::uint8_t>(bytes[6]);
    to.channel = static_cast<std::uint8_t>(bytes[7]);
    to.payload = bytes.first(size).subspan(frame_header);
    return size;
}

} // namespace perdure::detail::peer_format

#endif
