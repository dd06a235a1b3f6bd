// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPAIR_DETAIL_MESSAGE_HPP
#define PERDURE_REPAIR_DETAIL_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/repair/copy.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

/// The request and response messages of repair; see docs/formats/repair.md.
namespace perdure::detail::repair_format {

/// The kind of data that a question requests.
enum class kind : std::uint8_t {
    digests = 1, ///< Digests of pieces of the ranges.
    heads = 2,   ///< Keys, versions and digests of the items.
    items = 3,   ///< The items.
};

inline constexpr std::uint8_t major_version = 1;
inline constexpr std::size_t ranges_max = 1024; ///< The most ranges in one question.

/// A question about ranges, which rise and do not overlap.
struct question {
    kind wants = kind::digests;
    /// The size limit of the answer, which still holds at least one entry.
    std::uint32_t answer_bytes = 0;
    std::uint32_t piece_bytes = 0; ///< For digests: the bytes that each one covers.
    std::vector<key_range> ranges{};
    friend bool operator==(question const&, question const&) = default;
};

/// A piece with its digest, or an item.
struct entry {
    std::string key{};         ///< An item's key, or a piece's end (empty: the end of all keys).
    std::uint64_t version = 0; ///< An item's version.
    std::uint64_t digest = 0;  ///< The digest of a piece, or of an item's bytes in a head.
    std::span<std::byte const> bytes{}; ///< An item's bytes, as a view of the message.
};

/// An answer to the question of the same kind.
struct answer {
    kind has = kind::digests;
    std::string until{}; ///< The answer stops before this key; empty if it is complete.
    std::vector<entry> entries{};
};

/// Integers of seven bits a byte, the lowest first; a byte with the eighth bit is not the last one.
inline void put_short(byte_writer& to, std::uint64_t v)
{
    for (; v >= 0x80; v >>= 7)
        to.u8(static_cast<std::uint8_t>(v | 0x80));
    to.u8(static_cast<std::uint8_t>(v));
}
inline std::uint64_t get_short(byte_reader& from)
{
    std::uint64_t v = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        auto const b = from.u8();
        v |= std::uint64_t{b & 0x7fu} << shift;
        if (b < 0x80) {
            if (shift == 63 && b > 1)
                break;
            return v;
        }
    }
    from.fail();
    return 0;
}

/// Prefix compression: encodes each key as the length that it shares with the previous key, and the
/// rest.
class key_chain {
public:
    void put(byte_writer& to, std::string_view key)
    {
        auto const most = (std::min)({key.size(), last_.size(), std::size_t{255}});
        auto const shared = static_cast<std::size_t>(
            std::mismatch(key.begin(), key.begin() + static_cast<std::ptrdiff_t>(most),
                          last_.begin())
                .first -
            key.begin());
        to.u8(static_cast<std::uint8_t>(shared));
        put_short(to, key.size() - shared);
        to.bytes(as_bytes(key.substr(shared)));
        last_ = key;
    }
    std::string get(byte_reader& from)
    {
        std::size_t const shared = from.u8();
        if (shared > last_.size())
            from.fail();
        auto const rest = as_text(from.bytes(get_short(from)));
        if (from.ok())
            last_.replace(shared, last_.npos, rest);
        return last_;
    }

private:
    std::string last_;
};

/// The question's bytes.
inline std::vector<std::byte> encode(question const& q)
{
    std::vector<std::byte> out;
    byte_writer to(out);
    to.u8(major_version);
    to.u8(static_cast<std::uint8_t>(q.wants));
    to.u32(q.answer_bytes);
    to.u32(q.piece_bytes);
    key_chain keys;
    for (auto const& range : q.ranges) {
        keys.put(to, range.from);
        keys.put(to, range.to);
    }
    return out;
}

/// Reads the version and kind with which both messages begin.
/// @par Errors  unsupported_version, malformed.
inline kind decode_kind(byte_reader& from, error_code& ec)
{
    ec = {};
    auto const version = from.u8();
    auto const k = from.u8();
    if (from.ok() && version != major_version)
        ec = errc::unsupported_version;
    else if (k < 1 || k > 3)
        ec = errc::malformed;
    return static_cast<kind>(k);
}

/// @par Errors  unsupported_version; malformed, which includes ranges that do not ascend.
inline question decode_question(std::span<std::byte const> message, error_code& ec)
{
    question q;
    byte_reader from(message);
    q.wants = decode_kind(from, ec);
    q.answer_bytes = from.u32();
    q.piece_bytes = from.u32();
    key_chain keys;
    while (!ec && from.remaining() != 0) {
        key_range r;
        r.from = keys.get(from);
        r.to = keys.get(from);
        bool const follows = q.ranges.empty() || q.ranges.back().ends_before(r.from);
        if (!from.ok() || !follows || r.ends_before(r.from) || q.ranges.size() == ranges_max)
            ec = errc::malformed;
        q.ranges.push_back(std::move(r));
    }
    if (!ec && (!from.ok() || q.ranges.empty()))
        ec = errc::malformed;
    return q;
}

/// Writes an answer, entry by entry.
class answer_writer {
public:
    explicit answer_writer(kind k) : kind_(k) {}
    void add(entry const& e)
    {
        byte_writer to(body_);
        keys_.put(to, e.key);
        if (kind_ != kind::digests)
            put_short(to, e.version);
        if (kind_ != kind::items)
            return to.u64(e.digest);
        put_short(to, e.bytes.size());
        to.bytes(e.bytes);
    }
    /// The encoded size of the entries so far.
    std::size_t size() const noexcept { return body_.size(); }
    std::vector<std::byte> finish(std::string_view until) const
    {
        std::vector<std::byte> out;
        out.reserve(body_.size() + until.size() + 16);
        byte_writer to(out);
        to.u8(major_version);
        to.u8(static_cast<std::uint8_t>(kind_));
        put_short(to, until.size());
        to.bytes(as_bytes(until));
        to.bytes(body_);
        return out;
    }

private:
    kind kind_;
    key_chain keys_;
    std::vector<std::byte> body_;
};

/// @par Errors  unsupported_version, malformed.
inline answer decode_answer(std::span<std::byte const> message, error_code& ec)
{
    answer a;
    byte_reader from(message);
    a.has = decode_kind(from, ec);
    a.until = as_text(from.bytes(get_short(from)));
    key_chain keys;
    while (!ec && from.remaining() != 0) {
        entry e;
        e.key = keys.get(from);
        if (a.has != kind::digests)
            e.version = get_short(from);
        if (a.has != kind::items)
            e.digest = from.u64();
        else
            e.bytes = from.bytes(get_short(from));
        a.entries.push_back(std::move(e));
    }
    if (!ec && !from.ok())
        ec = errc::malformed;
    return a;
}

} // namespace perdure::detail::repair_format

#endif
